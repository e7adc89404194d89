//! The result of one step of a read: a value, or the blocks that the read needs first.

use blockraft_blocks::{Block, Cid, CidTarget};
use bytes::Bytes;

/// The result of one step of a reader that does no I/O itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step<T> {
    /// The blocks to supply, most urgent first. The read can continue with the first alone; the others save round
    /// trips.
    Need(Vec<Cid>),
    /// A result.
    Ready(T),
}

/// A CID, and the bytes once known.
#[derive(Clone, Debug)]
pub(crate) struct WantedBlock {
    cid: Cid,
    bytes: Option<Bytes>,
}

impl WantedBlock {
    /// Asks for `cid`. Bytes inside of an identity CID are known at once.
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

    /// Takes the bytes of `block` if the CID names the block.
    pub(crate) fn give(&mut self, block: &Block) {
        if self.cid.multihash() == Some(block.multihash()) {
            self.bytes = Some(block.bytes().clone());
        }
    }
}
