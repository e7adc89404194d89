//! Decodes committed commands with as few copies and hashes as possible.
//!
//! The member that received a put applies the caller's verified block. The others hash the blocks of all puts together.

use blockraft_raft::EncodedCommand;
use bytes::Bytes;

use crate::backend::{BlockEffect, BlockStoreBackend};
use crate::replica::BlockStoreReplica;

impl<B: BlockStoreBackend> BlockStoreReplica<B> {
    /// `None` if a command or a block is invalid.
    pub(crate) fn decode(&self, encoded: impl Iterator<Item = EncodedCommand>) -> Option<Vec<B::Command>> {
        // A `None` in this list is a placeholder for the next put.
        let mut commands = Vec::new();
        let mut puts = Vec::new();
        for EncodedCommand { bytes, original, .. } in encoded {
            commands.push(if let Some(original) = original {
                Some(self.detach(*original.downcast().ok()?)?)
            } else if let Some((id, block)) = B::parse_put(&bytes) {
                puts.push((id, self.extract(&bytes, block)));
                None
            } else {
                Some(decode_whole(&bytes)?)
            });
        }
        let mut puts = B::verify_many(puts).into_iter();
        commands.into_iter().map(|command| command.or_else(|| puts.next()?.map(B::put_command))).collect()
    }

    /// The `block` within `message`.
    pub(crate) fn extract(&self, message: &Bytes, block: &[u8]) -> Bytes {
        if self.may_share(block) { message.slice_ref(block) } else { Bytes::copy_from_slice(block) }
    }

    /// Separates a put from the caller's buffer.
    fn detach(&self, command: B::Command) -> Option<B::Command> {
        match B::split(command.clone()) {
            (_, BlockEffect::Put(block)) if !self.may_share(B::bytes(&block)) => B::copy(block).map(B::put_command),
            _ => Some(command),
        }
    }

    /// Whether a block may be part of a larger buffer, all of which a store would keep in memory with it.
    fn may_share(&self, block: &[u8]) -> bool {
        self.is_durable && block.len() >= SHARED_BYTES_MIN
    }
}

/// `None` if bytes are left over.
pub(crate) fn decode_whole<'a, T: serde::Deserialize<'a>>(bytes: &'a [u8]) -> Option<T> {
    postcard::from_bytes_exact(bytes).ok()
}

const SHARED_BYTES_MIN: usize = 64 << 10;
