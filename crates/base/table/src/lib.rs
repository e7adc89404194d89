//! An ordered key-value table: the [`Table`] trait, an in-memory implementation and a conformance suite.
//!
//! Tables store the catalog's records and the segment store's block index. Both can recover their latest changes, from
//! the log and from the segments respectively. Batches therefore aren't synced, and a crash may lose the latest ones.
//!
//! # Example
//!
//! ```
//! use blockraft_table::{Change, KeyRange, MemoryTable, Table, WriteBatch};
//!
//! let table = MemoryTable::new();
//! let set = |key: &str| Change::Set { key: key.into(), value: b"a value".to_vec() };
//! table.write(WriteBatch { changes: vec![set("b"), set("a"), set("c")] })?;
//! let some = table.view().scan(KeyRange { first: b"a", end: b"c" }, 10)?;
//! assert_eq!(some.len(), 2);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Errors
//!
//! Reading, writing and flushing have separate error types. A failed write or flush is fatal: no write is allowed until
//! the table is reopened.

pub mod key_list;
pub mod memory;
mod page;
mod space;
pub mod suite;
pub mod table;

pub use memory::MemoryTable;
pub use page::PageLimit;
pub use space::TableDiskSpace;
pub use table::{Change, KeyRange, Table, View, WriteBatch};

#[cfg(test)]
mod tests;
