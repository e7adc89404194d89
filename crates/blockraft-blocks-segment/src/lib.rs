//! A store of IPLD blocks in append-only segment files, in which each byte is written once.
//!
//! [`SegmentStore`] is a [`BlockStore`](blockraft_blocks::BlockStore). A put appends a record (a header with a
//! checksum, then the block's bytes) to the active segment; one sync makes all waiting puts durable; then the index
//! learns their locations. The bytes are not copied again, except by compaction, after deletes have left a segment half
//! dead.
//!
//! ```text
//!   put ──▶ queue (64 MiB) ──▶ blocks-write ──append──▶ 0000000000000007.segment (active)
//!                                   │ one sync for all that waited
//!                                   ▼
//!   put resolves ◀──────────── index: multihash → (segment, offset, length)      RocksDB, rebuildable
//!                                   ▲
//!   get ──▶ blocks-read-0..3 ───────┴──read, hash──▶ any segment
//! ```
//!
//! # What it promises
//!
//! - All that [`BlockStore`](blockraft_blocks::BlockStore) promises. A put resolves after the sync that covers its
//!   bytes, and a block is reported as present only then.
//! - Recovery tells a torn tail from damage: see [`recovery`]. Damaged blocks are reported, read as damaged, and
//!   repaired by a put. A segment with a damaged block in use is not compacted, and the block is never reported as
//!   absent.
//! - A failed write or sync poisons the store for good. A full disk doesn't: while less than a reserve is free, puts
//!   are refused, but deletes and compaction go on. Puts are refused in the same way if a quota leaves no room for the
//!   next extent; the reserve is then not kept, unless the reported free space shows the quota.
//! - The segment files can be given a bound on their bytes: see [`SegmentStore::bound_bytes`].
//! - The number of open files is bounded for any number of segments: see [`OpenFiles`]. While the process is at its
//!   limit of open files, puts that need a new segment are refused; later they succeed again.
//! - The index can be deleted at any time while the store is closed: the next opening rebuilds it from the segments.
//!   In a store that was opened by its path, a damaged index is rebuilt as soon as a call meets the damage. Calls wait
//!   meanwhile; a write that is repeated after the rebuild may report "already present" or "absent". If the
//!   rebuild finds segments lost or with gaps, all calls fail until the store is opened anew.
//!
//! # Threads
//!
//! `blocks-write` owns all writing, compaction included. `blocks-read-0` to `blocks-read-3` read and verify. Look-ups
//! in the index (`has`, `stat`, `list`) run on the caller's thread. Now and then `table-write` passes the
//! index's recent changes to RocksDB. All further threads belong to RocksDB.
//!
//! # Where it stands
//!
//! Floor 3, above `blockraft-blocks`. It knows nothing of Raft, and needs no runtime.
//!
//! # When not to use it
//!
//! When most blocks are under 200 bytes: the overhead is 72 bytes per record, and about 60 in the index.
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
mod bound;
mod compaction;
pub mod disk;
mod emptying;
mod ends;
mod failure;
mod files;
pub mod format;
mod index;
pub mod options;
pub mod reader;
mod rebuilder;
pub mod recovered;
pub mod recovery;
mod rescue;
mod retrying;
mod scan;
pub mod segments;
mod space;
mod staged;
pub mod status;
pub mod store;
pub mod table;
mod writer;

pub use compaction::Thoroughness;
pub use disk::{DirectoryDisk, Disk, DiskFile, MemoryDisk};
pub use options::{OpenFiles, Options};
pub use recovered::{DamagedBlock, Gap, Recovered};
pub use recovery::OpenError;
pub use segments::{Segments, Write, Written};
pub use status::Status;
pub use store::SegmentStore;
pub use table::{MemoryTable, RocksTable, Table};

#[cfg(test)]
mod tests;
