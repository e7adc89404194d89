//! The handle through which payload replication refers to a block's bytes.

use blockraft_blocks::block::BlockVerifyError;
use blockraft_blocks::{Block, Multihash, VouchedBlock};

use crate::payloads::Payload;

/// A payload handle that can be created from a block inlined in a log entry: a [`VouchedBlock`], or a [`BlockPayload`]
/// if every block must be hashed on this node.
pub trait MemberPayload: Payload + TryFrom<VouchedBlock> + Send + 'static {}

impl<P: Payload + TryFrom<VouchedBlock> + Send + 'static> MemberPayload for P {}

/// A payload handle for a verified block, cheap to clone.
///
/// The type guarantees that the bytes match the multihash, as the `Payload` trait requires.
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
