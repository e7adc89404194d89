//! An ordered table of bytes: the trait [`Table`], a table in memory, and a conformance suite for implementations.
//!
//! # Where it stands
//!
//! Floor 0. The catalog keeps its rows in a table, and the segment store its index of blocks. These users first write
//! to a log or to segments, from which the latest changes can be restored. Therefore a batch needs no sync of its own,
//! and a crash may lose the latest batches.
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
//! Reading, writing and flushing have separate error types. A failed write or flush is final: no write is allowed until
//! the table is reopened.

pub mod key_list;
pub mod memory;
pub mod suite;
pub mod table;

pub use memory::MemoryTable;
pub use table::{Change, KeyRange, Table, View, WriteBatch};

#[cfg(test)]
mod tests;
