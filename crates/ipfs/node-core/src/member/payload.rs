//! The data plane's handle for a block.

use blockraft_blocks::block::BlockVerifyError;
use blockraft_blocks::{Block, Multihash, VouchedBlock};

use crate::payloads::Payload;

/// A handle that can be made from an inlined block: a [`VouchedBlock`], or a [`BlockPayload`] where every block is
/// hashed.
pub trait MemberPayload: Payload + TryFrom<VouchedBlock> + Send + 'static {}

impl<P: Payload + TryFrom<VouchedBlock> + Send + 'static> MemberPayload for P {}

/// A block with shared bytes.
///
/// The type guarantees that the hash of the bytes matches the name, as the data plane requires of a handle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockPayload(pub Block);

impl Payload for BlockPayload {
    fn name(&self) -> Multihash {
        *self.0.multihash()
    }

    fn length(&self) -> u32 {
        self.0.bytes().len() as u32 // a block is at most 64 MiB
    }
}

impl From<Block> for BlockPayload {
    fn from(block: Block) -> Self {
        Self(block)
    }
}

impl TryFrom<VouchedBlock> for BlockPayload {
    type Error = BlockVerifyError;

    fn try_from(block: VouchedBlock) -> Result<Self, BlockVerifyError> {
        block.verify().map(Self)
    }
}
