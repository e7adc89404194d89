//! The puts of this node whose local write hasn't begun, in the order of their arrival.

use std::collections::BTreeMap;

use blockraft_blocks::Multihash;

use crate::payloads::payload::BlockDescriptor;

#[derive(Debug)]
pub(crate) struct WriteQueue {
    blocks: BTreeMap<QueuePosition, BlockDescriptor>,
    bytes: u64,
}

/// The position of a block in the queue, until the block is removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct QueuePosition(u64);

impl WriteQueue {
    pub(crate) const fn new() -> Self {
        Self { blocks: BTreeMap::new(), bytes: 0 }
    }

    pub(crate) fn push(&mut self, name: Multihash, length: u32) -> QueuePosition {
        let position = QueuePosition(self.blocks.last_key_value().map_or(0, |(last, _)| last.0 + 1));
        self.blocks.insert(position, BlockDescriptor { name, length });
        self.bytes += u64::from(length);
        position
    }

    pub(crate) fn remove(&mut self, position: QueuePosition) {
        if let Some(block) = self.blocks.remove(&position) {
            self.bytes -= u64::from(block.length);
        }
    }

    /// Removes the oldest block, if a store with a backlog of `backlog` bytes has capacity for that block. An idle
    /// store takes any block.
    pub(crate) fn pop(&mut self, backlog: u64, backlog_max: u64) -> Option<Multihash> {
        let (&position, &BlockDescriptor { name, length }) = self.blocks.first_key_value()?;
        if backlog > 0 && backlog + u64::from(length) > backlog_max {
            return None;
        }
        self.remove(position);
        Some(name)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.blocks.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.blocks.len()
    }

    pub(crate) const fn bytes(&self) -> u64 {
        self.bytes
    }
}
