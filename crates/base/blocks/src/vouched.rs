//! Blocks hashed by another member of the cluster, with a checksum of the hashed bytes.

use core::fmt;

use bytes::Bytes;
use thiserror::Error;

use crate::block::{Block, BlockVerifyError};
use crate::multihash::Multihash;

/// A block that a trusted member has hashed.
///
/// This machine has checked the checksum, not the hash. The trusted member takes the checksum (CRC32C) first and hashes
/// the same bytes afterwards. So bytes that still have the checksum are the hashed bytes, except for one change in four
/// billion that a checksum misses. A [`Block`] has been hashed on this machine, so it needs no other member to vouch
/// for it.
///
/// The type is for code that stores and forwards blocks. Only [`verify`](Self::verify) turns the bytes into a readable
/// [`Block`] again.
#[derive(Clone)]
pub struct VouchedBlock(BlockOrigin);

#[derive(Clone)]
enum BlockOrigin {
    Hashed(Block),
    Received { multihash: Multihash, bytes: Bytes, checksum: u32 },
}

/// The error for a block whose bytes changed in transit, and so don't match the checksum sent with them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the bytes have the checksum {found:#010x} instead of {expected:#010x}")]
pub struct ChecksumMismatch {
    /// The checksum sent with the bytes.
    pub expected: u32,
    /// The checksum of the received bytes.
    pub found: u32,
}

impl VouchedBlock {
    /// Accepts received `bytes` without hashing them, if they match `checksum`.
    ///
    /// A trusted member must have computed that checksum, and then hashed the bytes to `multihash`.
    ///
    /// # Errors
    ///
    /// [`ChecksumMismatch`] if the bytes have changed since.
    pub fn receive(multihash: Multihash, bytes: impl Into<Bytes>, checksum: u32) -> Result<Self, ChecksumMismatch> {
        let bytes = bytes.into();
        let found = crc_fast::crc32_iscsi(&bytes);
        if found != checksum {
            return Err(ChecksumMismatch { expected: checksum, found });
        }
        Ok(Self(BlockOrigin::Received { multihash, bytes, checksum }))
    }

    /// Takes the checksum of `bytes`, which a trusted member has hashed to `multihash`.
    ///
    /// Use this for bytes that arrive protected by a different checksum. The caller must check that checksum *after*
    /// this call, and discard the block if the check fails.
    #[must_use]
    pub fn under_other_checksum(multihash: Multihash, bytes: Bytes) -> Self {
        Self(BlockOrigin::Received { multihash, checksum: crc_fast::crc32_iscsi(&bytes), bytes })
    }

    /// The block's multihash.
    #[must_use]
    pub const fn multihash(&self) -> &Multihash {
        match &self.0 {
            BlockOrigin::Hashed(block) => block.multihash(),
            BlockOrigin::Received { multihash, .. } => multihash,
        }
    }

    /// The block's bytes.
    ///
    /// Cloning them shares the buffer instead of copying it.
    #[must_use]
    pub const fn bytes(&self) -> &Bytes {
        match &self.0 {
            BlockOrigin::Hashed(block) => block.bytes(),
            BlockOrigin::Received { bytes, .. } => bytes,
        }
    }

    /// The CRC32C that was taken before the bytes were hashed.
    #[must_use]
    pub const fn checksum(&self) -> u32 {
        match &self.0 {
            BlockOrigin::Hashed(block) => block.checksum(),
            BlockOrigin::Received { checksum, .. } => *checksum,
        }
    }

    /// Converts to a `Block`, verifying the hash unless this machine has already done so.
    ///
    /// # Errors
    ///
    /// [`BlockVerifyError::Mismatch`] if the trusted member was wrong.
    pub fn verify(self) -> Result<Block, BlockVerifyError> {
        match self.0 {
            BlockOrigin::Hashed(block) => Ok(block),
            BlockOrigin::Received { multihash, bytes, .. } => Block::verify(multihash, bytes),
        }
    }
}

impl From<Block> for VouchedBlock {
    fn from(block: Block) -> Self {
        Self(BlockOrigin::Hashed(block))
    }
}

impl fmt::Debug for VouchedBlock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "VouchedBlock({}, {} bytes)", self.multihash(), self.bytes().len())
    }
}

#[cfg(test)]
mod tests;
