//! A durable block store with one file per block, in the layout of Kubo's `blocks` directory (flatfs).
//!
//! # Dependencies
//!
//! [`Flatfs`] implements the `CidStore` trait of `blockraft-blocks`.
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
//! _OWNER            one line that names the group and the member that use the store
//! X3/CIQF…X3Y.data  a block; its key is the multihash in upper-case base32 without padding
//! .temp/            files that are being written; deleted at each open
//! .lock             locked while the store is open, which also keeps out other machines on NFS
//! diskUsage.cache   Kubo's record of the total size; deleted before the first change, so that Kubo computes it again
//! ```
//!
//! Kubo has used multihashes as keys since version 0.12. CIDs with the same multihash share one file. All shard
//! directories must be writable, and on the same mount as `SHARDING`. On Unix, [`Flatfs::open`] checks that.
//!
//! A member writes `_OWNER` when it claims the store, and Kubo ignores the file. By this label, the member notices a volume
//! that isn't mounted, and refuses the store of another group. To reuse a store for another group, stop its member, and
//! start the new one with `Builder::take_over_store`, or delete `_OWNER`. A read-only store keeps the label that
//! it has.
//!
//! # Durability
//!
//! Puts and deletes aren't durable until a flush. After a power cut, a block that wasn't flushed may be absent, or its file may have the
//! wrong content. An empty file counts as absent, unless its name is the hash of no bytes or uses a hash function that
//! isn't built in. So does a file that is shorter than its identity CID. Other damage shows only in the hash, which the
//! store doesn't verify: `has` and `get` report such a file as it is. Another put of the block replaces it.
//!
//! `flush` makes all blocks durable, including those that other programs wrote before the store was opened.
//!
//! | file system | a flush is |
//! |---|---|
//! | ext4, XFS, Btrfs, F2FS or tmpfs on Linux | one `syncfs`. It also waits for all other unsynced data on the volume, and reports write errors only since Linux 5.8. A put or delete flushes by itself once 16,384 files have changed, which keeps each flush short. |
//! | any other, such as FUSE, NFS, ZFS, OverlayFS, APFS or NTFS | one `fsync` for each changed file and directory, which the file system must honour. The first flush after an open syncs every block, so its time grows with the store. |
//!
//! # After a failed flush
//!
//! All later flushes fail until the store is reopened. The system may still have the unwritten bytes in its cache, so a
//! file that reads back intact needn't be on the disk. The store therefore distrusts every file from before the open:
//!
//! - On Linux, the first read of such a file evicts it from the page cache, so that `get` and `put_many` see the disk.
//! - On the file systems of the second row, a put also writes the file again, and syncs it before it replaces the old one.
//!   A `get` may still be served from a cache that the store can't reach, such as that of the disk below a FUSE mount.
//!   Remount that disk before you reopen the store.
//!
//! On the file systems of the first row, opening a store for writing syncs the volume and discards its earlier write
//! errors. A flush therefore reports only failures since the open, and one restart is enough after a repair of the disk.

mod access;
mod changes;
mod directory;
mod file_system;
mod flusher;
mod label;
mod layout;
mod listing;
mod page_cache;
mod repo_lock;
mod root;
mod space;
mod store;
mod truncation;

pub use store::Flatfs;

#[cfg(test)]
mod tests;
