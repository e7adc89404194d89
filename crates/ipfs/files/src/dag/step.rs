//! The result of one step of a read: a value, or the blocks that the read needs first.

use blockraft_blocks::{Block, Cid, CidTarget};
use bytes::Bytes;

/// The result of one step of a reader that does no I/O itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step<T> {
    /// The blocks to supply, most urgent first. The read can continue with the first alone; the others save round
    /// trips.
    Need(Vec<Cid>),
    /// The step's result; no more blocks are needed for it.
    Ready(T),
}

/// A block that a reader needs: its CID, and its bytes once they have been supplied.
#[derive(Clone, Debug)]
pub(crate) struct WantedBlock {
    cid: Cid,
    bytes: Option<Bytes>,
}

impl WantedBlock {
    /// Creates a request for `cid`. An identity CID contains its bytes, so they are available immediately.
    pub(crate) fn new(cid: Cid) -> Self {
        let bytes = match cid.target() {
            CidTarget::Stored(_) => None,
            CidTarget::Inline(inline) => Some(inline.clone()),
        };
        Self { cid, bytes }
    }

    pub(crate) const fn cid(&self) -> &Cid {
        &self.cid
    }

    pub(crate) const fn bytes(&self) -> Option<&Bytes> {
        self.bytes.as_ref()
    }

    /// Stores the bytes of `block` if it is the wanted block, and ignores it otherwise.
    pub(crate) fn give(&mut self, block: &Block) {
        if self.cid.multihash() == Some(block.multihash()) {
            self.bytes = Some(block.bytes().clone());
        }
    }
}
