//! The results and errors of garbage collection on request.

use blockraft_blocks::Multihash;
use blockraft_node_core::member::write_error::WriteError;
use thiserror::Error;

use crate::read::read_error::ReadError;

/// The result of collecting one page of unpinned blocks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GcPage {
    /// The number of blocks removed from the catalog.
    pub blocks: u64,
    /// The total size of these blocks in bytes.
    pub bytes: u64,
    /// Start of the next page; `None` after the last page.
    pub next: Option<Multihash>,
}

/// Why garbage collection of a page of blocks failed, or was only partly done.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum GcPageError {
    /// GC is paused because an open import may need any block. Try again later.
    #[error("an open import may need any block: garbage collection is paused until the import has ended")]
    Held,
    /// GC is paused while a large pin is still acquiring its blocks, which may have no other protection.
    /// [`Node::gc_pause`](crate::Node::gc_pause) identifies the pin.
    #[error("a DAG is being pinned: nothing is collected until the pin is complete, or has stalled for two minutes")]
    Pinning,
    /// A [catalog audit](crate::Node::catalog_audit) has found that the members' catalogs differ or have wrong counts.
    #[error("garbage collection is stopped: the members' catalogs differ or have wrong counts; see `blockraft status`")]
    Suspect,
    /// A GC command failed, so it may be unknown whether a block was deleted.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// The blocks couldn't be listed.
    #[error(transparent)]
    Read(#[from] ReadError),
}
