//! The files, links and directories of a finished tree.

use blockraft_blocks::Cid;
use bytes::Bytes;

/// A finished tree.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AddedTree {
    /// All files, links and directories. A directory comes after its entries.
    pub entries: Vec<AddedEntry>,
    /// The entries that no directory contains. Pinning these CIDs protects all entries.
    pub roots: Vec<Cid>,
}

/// A file, link or directory with its CID.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AddedEntry {
    /// The entry's `/`-separated path in the tree; empty for the wrapping directory.
    pub path: Bytes,
    /// The CID of the entry's root block.
    pub cid: Cid,
    /// Whether the entry is a file, a directory or a symlink.
    pub kind: EntryKind,
    /// The total size in bytes of the entry's blocks, counting a repeated block each time.
    pub total_size: u64,
}

/// The kind of a directory entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryKind {
    /// A file.
    File,
    /// A directory.
    Directory,
    /// A symbolic link.
    Link,
}
