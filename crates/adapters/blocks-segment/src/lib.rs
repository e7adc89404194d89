//! An IPLD block store on append-only segment files that writes each byte once.
//!
//! [`SegmentStore`] implements [`BlockStore`](blockraft_blocks::BlockStore). A put appends a record (a checksummed
//! header and the block data) to the active segment. One sync makes all pending puts durable, and their locations are
//! then added to the index. The data is copied again only by compaction, once half of a segment has been deleted.
//!
//! ```text
//!   put ──▶ queue (64 MiB) ──▶ blocks-write ──append──▶ 0000000000000007.segment (active)
//!                                   │ one sync for all pending puts
//!                                   ▼
//!   put resolves ◀──────────── index: multihash → (segment, offset, length)      LSM tree, rebuildable
//!                                   ▲
//!   get ──▶ blocks-read-0..n ───────┴──read, hash──▶ any segment
//! ```
//!
//! # Guarantees
//!
//! - All guarantees of [`BlockStore`](blockraft_blocks::BlockStore) apply. A put completes, and its block is reported
//!   as present, only after the data is synced.
//! - Recovery distinguishes a torn final write from corruption: see [`recovery`]. A corrupt block is reported as
//!   damaged, never as absent, and putting it again repairs it. A segment with a corrupt live block is not compacted.
//! - A failed write or sync permanently poisons the store, but a full disk does not. While free space is below the
//!   reserve, puts are rejected and deletes and compaction continue. Puts are also rejected if a disk quota prevents
//!   allocating the next extent; in that case the reserve is kept only if the reported free space reflects the quota.
//! - [`SegmentStore::size_limit_bytes`] limits the total size of the segment files.
//! - The number of open files is limited regardless of the number of segments: see [`OpenFileLimits`]. Puts that need a new
//!   segment are rejected for as long as the process is at its file descriptor limit.
//! - You can delete the index while the store is closed; it is rebuilt from the segments on the next open. A store
//!   opened by path also rebuilds its index as soon as a call finds it corrupt. Calls wait for the rebuild, and a write
//!   retried after it may report "already present" or "absent". If the rebuild finds missing segments or gaps, all
//!   calls fail until the store is reopened.
//! - The RocksDB index of an IPFS node or of release 0.7.0 is replaced on the first open, as if you had deleted it. Only
//!   the old index knows the blocks of a segment that was lost or truncated, so they become absent instead of damaged.
//!
//! # Threads
//!
//! `blocks-write` performs all writes, including compaction. The `blocks-read-…` threads read and verify blocks. A store
//! starts with one, and adds more while all are busy: up to one per core, with a limit between 4 and 16. Index lookups
//! (`has`, `stat`, `list`) run on the caller's thread. All other threads belong to the index's table.
//!
//! # Dependencies
//!
//! The crate is built on `blockraft-blocks` and `blockraft-table-lsm`. It is independent of Raft, and needs neither an
//! async runtime nor a C++ compiler.
//!
//! # Platforms
//!
//! Only Linux preallocates segment files. On macOS and Windows, [`Options::reserve_bytes`] alone keeps the disk from
//! filling up, so a quota or another writer that takes the reserve can fail a write and poison the store.
//!
//! # When not to use it
//!
//! The store is inefficient if most blocks are under 200 bytes: each block adds 72 bytes in its segment and about 60 in
//! the index.
//!
//! # Example
//!
//! ```
//! use blockraft_blocks::{Block, BlockStore, HashCode, Lookup};
//! use blockraft_blocks_segment::{Options, SegmentStore};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let directory = tempfile::tempdir()?;
//! # let path = directory.path().join("blocks");
//! let store = SegmentStore::open(&path, Options::default())?;
//! # futures::executor::block_on(async {
//! let block = Block::hash(HashCode::Sha2_256, "hello world");
//! store.put(block.clone()).await?;
//! assert_eq!(store.get(*block.multihash()).await?, Lookup::Present(block));
//! store.close().await?;
//! # Ok(())
//! # })
//! # }
//! ```

mod active;
mod admission;
mod backfill;
mod batch;
mod compaction;
mod compaction_source;
pub mod disk;
mod failure;
mod files;
pub mod format;
mod header_footer;
mod index;
pub mod options;
mod read_threads;
pub mod reader;
mod rebuilder;
pub mod recovery;
pub mod recovery_report;
mod rescue;
mod retrying;
mod scan;
pub mod segments;
mod size_limit;
mod space;
mod staged;
pub mod status;
pub mod store;
pub mod table;
mod writer;

pub use compaction::CompactionThreshold;
pub use disk::{DirectoryDisk, Disk, DiskFile, MemoryDisk};
pub use options::{OpenFileLimits, Options};
pub use recovery::OpenError;
pub use recovery_report::{DamagedBlock, DamagedRange, RecoveryReport};
pub use segments::{Segments, Write, Written};
pub use status::Status;
pub use store::SegmentStore;
pub use table::MemoryTable;

/// Items for blockraft's other crates, which any release may change.
#[doc(hidden)]
pub mod internal {
    pub use crate::table::engine::IndexEngine;
}

#[cfg(test)]
mod tests;
