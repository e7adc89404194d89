//! Handles of payloads, and the payload names in log entries.

use core::fmt::Debug;

use blockraft_blocks::{Multihash, VouchedBlock};
use blockraft_types::Position;

/// A handle of a block's bytes, cheap to clone.
///
/// A production node uses [`VouchedBlock`] with shared bytes; for a simulation, a name and a length are enough. The
/// creator of a payload guarantees that the bytes hash to the name: the exchange never reads them.
pub trait Payload: Clone + Debug {
    /// The block's multihash.
    fn name(&self) -> Multihash;

    /// The length in bytes.
    fn length(&self) -> u32;

    /// The name and the length.
    fn named(&self) -> BlockDescriptor {
        BlockDescriptor { name: self.name(), length: self.length() }
    }
}

/// A block as named by a log entry, and the simplest [`Payload`]: without bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BlockDescriptor {
    /// The block's multihash.
    pub name: Multihash,
    /// The length in bytes.
    pub length: u32,
}

/// The payloads needed by an entry: the blocks of its puts, except inlined bodies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EntryBlocks {
    /// Term and index of the entry.
    pub position: Position,
    /// The named blocks; empty for entries without payloads.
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
