//! A durable block store with one file per block, in the layout of Kubo's `blocks` directory (flatfs).
//!
//! # Dependencies
//!
//! Layer 6. [`Flatfs`] implements the `CidStore` trait of `blockraft-raft-blocks`. It needs a Unix system.
//!
//! # Example
//!
//! ```
//! use blockraft_flatfs::Flatfs;
//! use blockraft_raft_blocks::{Bytes, Cid, CidStore};
//! use futures::executor::block_on;
//!
//! let directory = tempfile::tempdir()?;
//! let store = Flatfs::open(directory.path().join("blocks"))?;
//! let empty_directory: Cid = "QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn".parse()?;
//! block_on(store.put_many(&[(empty_directory, Bytes::from_static(b"\x0a\x02\x08\x01"))]))?;
//! block_on(store.flush())?;
//! assert_eq!(store.cids().collect::<Result<Vec<_>, _>>()?, [Flatfs::key(&empty_directory)]);
//! # Ok::<(), Box<dyn std::error::Error + Send + Sync>>(())
//! ```
//!
//! # Layout
//!
//! ```text
//! SHARDING          the function that maps a key to its shard directory
//! X3/CIQF…X3Y.data  a block; its key is the multihash in upper-case base32 without padding
//! .temp/            files that are being written; deleted at each open
//! diskUsage.cache   Kubo's record of the total size; deleted before the first change, so that Kubo computes it again
//! ```
//!
//! Kubo has used multihashes as keys since version 0.12. CIDs with the same multihash share one file. All shard
//! directories must be on the same volume as `SHARDING`.
//!
//! # Durability
//!
//! Puts and deletes don't sync. After a power cut, a block that wasn't flushed may be absent, or its file may have the
//! wrong content. The store doesn't verify hashes, so `has` and `get` report such a file as it is, and another put of
//! the block replaces it.
//!
//! `flush` makes the whole directory durable, including files that other programs wrote before it was opened. On Linux
//! it is one `syncfs`, which also waits for all other unsynced data on the volume, and reports write errors only since
//! Linux 5.8. Elsewhere the first flush syncs every file, and later ones sync those that changed. After a failed flush,
//! all later flushes fail until the store is reopened.

mod directory;
mod flusher;
mod listing;
mod sharding;
mod space;
mod store;

pub use store::Flatfs;

#[cfg(doctest)]
#[doc = include_str!("../../blockraft-raft-blocks/guides/block-store.md")]
#[doc = include_str!("../../blockraft-raft-blocks/guides/block-groups.md")]
mod guides {}
#[cfg(test)]
mod tests;
