//! The files, links and folders of a finished tree.

use blockraft_blocks::Cid;
use bytes::Bytes;

/// A finished tree.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AddedTree {
    /// All files, links and folders. A folder comes after its entries.
    pub entries: Vec<AddedEntry>,
    /// What no folder contains. Pins of these CIDs keep all entries.
    pub roots: Vec<Cid>,
}

/// A file, link or folder with its CID.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AddedEntry {
    /// Names with `/` between them; empty for the wrapping folder.
    pub path: Bytes,
    /// The root.
    pub cid: Cid,
    /// The kind.
    pub kind: EntryKind,
    /// Bytes of all blocks, with repeated blocks counted again.
    pub total_size: u64,
}

/// What a folder can hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryKind {
    /// A file.
    File,
    /// A folder.
    Directory,
    /// A symbolic link.
    Link,
}
