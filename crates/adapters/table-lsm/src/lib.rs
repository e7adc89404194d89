//! A durable ordered table in pure Rust for random keys, on a log-structured merge tree (LSM tree).
//!
//! # Dependencies
//!
//! The crate implements the `Table` trait of `blockraft-table`.
//!
//! # Example
//!
//! ```
//! use blockraft_table::{Change, Table, WriteBatch};
//! use blockraft_table_lsm::LsmTable;
//!
//! let directory = tempfile::tempdir()?;
//! let table = LsmTable::open(directory.path().join("table"))?;
//! table.write(WriteBatch { changes: vec![Change::Set { key: b"key".to_vec(), value: vec![] }] })?;
//! table.flush()?;
//! assert_eq!(table.get(b"key")?, Some(vec![]));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Design
//!
//! Batches collect in a write buffer, and a flush writes it to immutable sorted files. There is no write-ahead log,
//! since only a flush promises durability. A background thread merges runs of files of similar size (size-tiered
//! compaction), and exits when it has no work. Each file's Bloom filter and block index stay in memory, so a look-up
//! usually reads one block of 4 KiB, or none if the key is absent.
//!
//! # Guarantees
//!
//! 1. Opening reads only the manifest, the filters and the indexes, also after a crash.
//! 2. Reads don't wait for a batch, a flush or a compaction.
//! 3. Every byte has a checksum, which is verified whenever it is read from a file. Damage, including a missing file,
//!    is an [`io::Error`](std::io::Error) of kind `InvalidData`, from each call that needs the damaged part. If a
//!    compaction finds it, all later writes and flushes fail. A bad sector counts as damage if a compaction fails to
//!    read it four times in a row, although the disk can be written.
//! 4. Reopening after a failed flush is safe, because a file whose sync failed is never read. If a flush can't create a
//!    file for lack of space or file descriptors, the table needn't be reopened: the batches stay in the write buffer,
//!    and the next flush writes new files. Meanwhile, a write fails without effect if it has to wait for a flush.
//! 5. A compaction needs free space for about one file per run, and a file takes at most 8 MiB plus its last entry and
//!    its index, or less on a volume under 4 GiB. Compaction pauses when the volume is nearly full, unless it frees
//!    space. That is no error, and the table also opens on a full volume.
//! 6. Keys and values may have any length. Removing a range takes time independent of the number of its keys.
//!
//! The checksums can't detect that the manifest was replaced by an older copy whose files still exist. There is no
//! repair.
//!
//! # Limits
//!
//! The table's memory is:
//!
//! - 12 bits for each entry, and for each block 32 bytes and the prefix that distinguishes its first key from the
//!   previous key;
//! - the block cache, see [`LsmOptions`];
//! - the write buffer, which is flushed in the background from 4 MiB on. From 8 MiB on, writes wait for the flush, and
//!   the next buffer fills meanwhile. A batch is never split;
//! - one file that is being written.
//!
//! A flush takes four syncs, and may first wait for a compaction to finish one file. If compaction falls behind,
//! flushes take over some of its work.
//!
//! Overwritten and removed entries keep their space until a compaction reaches them. All files are compacted when the
//! newer runs outgrow the oldest, when a quarter of the entries are tombstones that may hide an eighth of the bytes,
//! when scans keep skipping removed entries, and after `count_reusable_space`, which doesn't wait for that. A view
//! keeps its files and write buffers until it is dropped.

mod block;
mod buffer;
mod cache;
mod cursor;
mod directory;
mod encoding;
mod file;
mod filter;
mod index;
mod keys;
mod manifest;
mod merge;
mod options;
mod policy;
mod run;
mod storage;
mod stored;
mod table;
mod tree;
mod worker;

pub use options::LsmOptions;
pub use table::LsmTable;

#[cfg(test)]
mod tests;
