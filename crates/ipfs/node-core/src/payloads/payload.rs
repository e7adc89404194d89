//! Payload handles, and the descriptors by which log entries reference payloads.

use core::fmt::Debug;

use blockraft_blocks::{Multihash, VouchedBlock};
use blockraft_types::Position;

/// A handle of a block's bytes, cheap to clone.
///
/// A production node uses [`VouchedBlock`] with shared bytes; for a simulation, a multihash and a length are enough.
/// The creator of a payload guarantees that the bytes match the multihash: the exchange never reads them.
pub trait Payload: Clone + Debug {
    /// The block's multihash.
    fn name(&self) -> Multihash;

    /// The length in bytes.
    fn length(&self) -> u32;

    /// Returns the block's multihash and length.
    fn named(&self) -> BlockDescriptor {
        BlockDescriptor { name: self.name(), length: self.length() }
    }
}

/// A block's multihash and length, by which a log entry references it. Also the simplest [`Payload`], one without
/// bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BlockDescriptor {
    /// The block's multihash.
    pub name: Multihash,
    /// The length in bytes.
    pub length: u32,
}

/// The payloads that must be stored before an entry is appended: the blocks of its puts, except inlined ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EntryBlocks {
    /// Term and index of the entry.
    pub position: Position,
    /// The blocks that the entry references; empty for entries without payloads.
    pub names: Vec<BlockDescriptor>,
}

impl Payload for BlockDescriptor {
    fn name(&self) -> Multihash {
        self.name
    }

    fn length(&self) -> u32 {
        self.length
    }
}

impl Payload for VouchedBlock {
    fn name(&self) -> Multihash {
        *self.multihash()
    }

    fn length(&self) -> u32 {
        self.bytes().len() as u32 // a block is at most 64 MiB
    }
}
