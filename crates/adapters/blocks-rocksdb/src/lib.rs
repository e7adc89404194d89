//! An IPLD block store on RocksDB that keeps large values in blob files.
//!
//! [`RocksStore`] is a [`BlockStore`](blockraft_blocks::BlockStore) for users who want all their data in RocksDB, and
//! for benchmark comparisons. It uses group commit: one thread writes all pending puts and deletes as a batch, with one
//! sync.
//!
//! # Guarantees
//!
//! All guarantees of [`BlockStore`](blockraft_blocks::BlockStore) apply. A failed write permanently poisons the store.
//!
//! Disk space is reclaimed soon after the deleted data exceeds both 64 MiB and the size of the live data. Reclaiming it
//! temporarily requires enough free space for a second copy of the live data.
//!
//! # Limitations
//!
//! - Every byte is written at least twice: to the write-ahead log, then to a blob file. The default store,
//!   `blockraft-blocks-segment`, writes it once.
//! - RocksDB treats corruption in its write-ahead log as the end of the log, so blocks can be lost silently. To detect
//!   this, the caller must compare the store with its own list of the blocks that it has stored.
//! - No disk space is reserved. When the disk is full, RocksDB fails and so does the store.
//!
//! # Threads
//!
//! `blocks-rocksdb-write` writes, `blocks-rocksdb-read` reads blocks, and `blocks-rocksdb-reclaim` reclaims space. Size
//! lookups and listings run on the caller's thread. All other threads belong to RocksDB.
//!
//! # Dependencies
//!
//! The crate is built on `blockraft-blocks`, and needs no async runtime.
//!
//! # Example
//!
//! ```
//! use blockraft_blocks::{Block, BlockStore, HashCode, Lookup};
//! use blockraft_blocks_rocksdb::RocksStore;
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let directory = tempfile::tempdir()?;
//! let store = RocksStore::open(directory.path().join("blocks"))?;
//! # futures::executor::block_on(async {
//! let block = Block::hash(HashCode::Sha2_256, "hello world");
//! store.put(block.clone()).await?;
//! assert_eq!(store.get(*block.multihash()).await?, Lookup::Present(block));
//! store.close().await?;
//! # Ok(())
//! # })
//! # }
//! ```

mod database;
mod reclaimer;
mod store;
mod writer;

pub use database::OpenError;
pub use store::RocksStore;

#[cfg(test)]
mod tests;
