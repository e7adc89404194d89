//! A durable ordered table in pure Rust, on redb.
//!
//! # Dependencies
//!
//! The crate implements the `Table` trait of `blockraft-table`.
//!
//! # Example
//!
//! ```
//! use blockraft_table::{Change, Table, WriteBatch};
//! use blockraft_table_redb::RedbTable;
//!
//! let directory = tempfile::tempdir()?;
//! let table = RedbTable::open(directory.path().join("table"))?;
//! table.write(WriteBatch { changes: vec![Change::Set { key: b"key".to_vec(), value: vec![] }] })?;
//! table.flush()?;
//! assert_eq!(table.get(b"key")?, Some(vec![]));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Guarantees
//!
//! 1. Opening after a crash reads only the header and the list of free pages. (With debug assertions, redb walks the
//!    whole tree.)
//! 2. Reads don't wait for a batch or a flush to finish.
//! 3. Every page has a checksum, which is verified whenever the page is read from the file. Damage is an
//!    [`io::Error`](std::io::Error) of kind `InvalidData`, from the first call that reads the damaged page. Later calls
//!    may fail too, until the table is reopened.
//! 4. Reopening after a failed flush is safe. On Linux, opening drops the file from the page cache (see
//!    `blockraft-page-cache`), so the first reads come from the disk.
//!
//! The checksums can't detect that the file was replaced by an older copy, or that the disk lost a synced write of the
//! header, or of both a page and its checksum. The disk must write a sector of 512 bytes atomically. There is no repair.
//!
//! # Limits
//!
//! The cache takes at most 16 MiB. redb also keeps a few bits for each page of the file, and a few words for each page
//! that changed since the last flush.
//!
//! A batch rewrites each page of 4 KiB that it changes, so random keys in a large table cost one to three pages each. The
//! old pages are reused after the next flush, once no older view exists. Removing a range takes time in proportion to
//! its keys. On a nearly full volume, `count_reusable_space` reads the whole file, and writes wait for it.
//! Because of the checksums, other programs can't open the file as a redb database.

mod checksummed_file;
mod file;
mod table;
mod usage;

pub use table::RedbTable;

#[cfg(test)]
mod tests;
