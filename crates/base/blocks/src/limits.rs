//! Block size limits: the configurable one for incoming blocks, and the absolute one.

use thiserror::Error;

use crate::block::Block;

/// The size limit for incoming blocks.
///
/// The limit applies only at ingress. Once a cluster has accepted a block, every node continues to accept it, up to
/// [`BLOCK_BYTES_MAX`], so that members with different limits can't block each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockLimits {
    block_bytes_max: u32,
}

/// The error for a block that exceeds a block size limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("a block of {bytes} bytes is over the limit of {bytes_max}")]
pub struct BlockTooLarge {
    /// The block's length in bytes.
    pub bytes: u64,
    /// The block size limit that was exceeded, in bytes.
    pub bytes_max: u32,
}

/// The error for a configured block size limit outside of 1 to [`BLOCK_BYTES_MAX`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the block limit must be 1 to {BLOCK_BYTES_MAX} bytes, not {bytes}")]
pub struct BlockLimitRangeError {
    /// The rejected block size limit, in bytes.
    pub bytes: u64,
}

impl BlockLimits {
    /// Limits incoming blocks to `block_bytes_max` bytes.
    ///
    /// # Errors
    ///
    /// [`BlockLimitRangeError`] unless it is 1 to [`BLOCK_BYTES_MAX`].
    pub const fn new(block_bytes_max: u64) -> Result<Self, BlockLimitRangeError> {
        if block_bytes_max == 0 || block_bytes_max > BLOCK_BYTES_MAX as u64 {
            return Err(BlockLimitRangeError { bytes: block_bytes_max });
        }
        Ok(Self { block_bytes_max: block_bytes_max as u32 })
    }

    /// The maximum size of an incoming block, in bytes.
    #[must_use]
    pub const fn block_bytes_max(self) -> u32 {
        self.block_bytes_max
    }

    /// Checks that an incoming block of length `bytes` is within the limit.
    ///
    /// An empty block is allowed: it represents the empty file.
    ///
    /// # Errors
    ///
    /// [`BlockTooLarge`] if it is over the limit.
    pub const fn check(self, bytes: u64) -> Result<(), BlockTooLarge> {
        if bytes > self.block_bytes_max as u64 {
            return Err(BlockTooLarge { bytes, bytes_max: self.block_bytes_max });
        }
        Ok(())
    }
}

impl Default for BlockLimits {
    /// Limits blocks to 2 MiB, the size that Bitswap and trustless gateways accept.
    fn default() -> Self {
        Self { block_bytes_max: 2 << 20 }
    }
}

/// Checks `block` against the absolute size limit of all stores.
///
/// # Errors
///
/// [`BlockTooLarge`] if it is over [`BLOCK_BYTES_MAX`].
pub fn check_storable(block: &Block) -> Result<(), BlockTooLarge> {
    check_storable_bytes(block.bytes().len() as u64)
}

/// Checks a block length against the absolute size limit of all stores.
///
/// # Errors
///
/// As [`check_storable`].
pub const fn check_storable_bytes(bytes: u64) -> Result<(), BlockTooLarge> {
    BlockLimits { block_bytes_max: BLOCK_BYTES_MAX }.check(bytes)
}

/// The largest block that any store, frame or log entry supports: 64 MiB.
pub const BLOCK_BYTES_MAX: u32 = 64 << 20;
