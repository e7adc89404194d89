//! Decodes committed commands with as few copies and hashes as possible.
//!
//! The member that received a put applies the caller's verified block. The others hash the blocks of all puts together.

use blockraft_raft::EncodedCommand;
use bytes::Bytes;

use crate::backend::{BlockEffect, BlockStoreBackend};
use crate::replica::BlockStoreReplica;

impl<B: BlockStoreBackend> BlockStoreReplica<B> {
    /// Decodes committed commands and verifies their blocks. Returns `None` if any command or block is invalid.
    pub(crate) fn decode(&self, encoded: impl Iterator<Item = EncodedCommand>) -> Option<Vec<B::Command>> {
        // A `None` in `commands` is a placeholder for a put, which is filled in after all `puts` have been verified
        // together.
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

    /// Returns `block`, a subslice of `message`, as `Bytes`: without copying if it may share the message's buffer,
    /// otherwise as a copy.
    pub(crate) fn extract(&self, message: &Bytes, block: &[u8]) -> Bytes {
        if self.may_share(block) { message.slice_ref(block) } else { Bytes::copy_from_slice(block) }
    }

    /// Copies the block of a put into its own allocation, unless it may share the caller's buffer. Returns other
    /// commands unchanged.
    fn detach(&self, command: B::Command) -> Option<B::Command> {
        match B::split(command.clone()) {
            (_, BlockEffect::Put(block)) if !self.may_share(B::bytes(&block)) => B::copy(block).map(B::put_command),
            _ => Some(command),
        }
    }

    /// Whether `block` may remain a slice of the buffer that it was decoded from, instead of being copied. True only
    /// for large blocks and a durable store, since a store that retains the slice keeps the entire buffer in memory.
    fn may_share(&self, block: &[u8]) -> bool {
        self.is_durable && block.len() >= SHARED_BYTES_MIN
    }
}

/// Decodes a postcard value. Returns `None` if decoding fails or leaves trailing bytes.
pub(crate) fn decode_whole<'a, T: serde::Deserialize<'a>>(bytes: &'a [u8]) -> Option<T> {
    postcard::from_bytes_exact(bytes).ok()
}

const SHARED_BYTES_MIN: usize = 64 << 10;
