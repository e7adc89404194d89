//! The index of a sorted file: the bounds and checksums of its blocks, and its filter.
//!
//! It is encoded as the numbers of entries, tombstones and blocks; then each block's lower bound, length and checksum;
//! then the filter.

use std::ops::Range;

use crate::encoding::{Decoder, put_bytes, put_checksum, put_size};
use crate::filter::BloomFilter;

pub(crate) struct FileIndex {
    /// The number of entries, including tombstones.
    pub(crate) entries: usize,
    pub(crate) tombstones: usize,
    pub(crate) blocks: BlockIndex,
    pub(crate) filter: BloomFilter,
}

impl FileIndex {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        put_size(out, self.entries);
        put_size(out, self.tombstones);
        put_size(out, self.blocks.len());
        for (number, block) in self.blocks.blocks.iter().enumerate() {
            put_bytes(out, &self.blocks.bounds[block.bound.clone()]);
            put_size(out, self.blocks.position(number).len());
            put_checksum(out, block.checksum);
        }
        self.filter.encode(out);
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut decoder = Decoder(bytes);
        let entries = decoder.size()?;
        let tombstones = decoder.size()?;
        let mut blocks = BlockIndex::default();
        for _ in 0..decoder.size().filter(|count| *count > 0)? {
            let bound = decoder.bytes()?;
            let end = blocks.bytes().checked_add(decoder.size()?)?;
            blocks.push(bound, end, decoder.checksum()?);
        }
        blocks.shrink_to_fit();
        Some(Self { entries, tombstones, blocks, filter: BloomFilter::decode(decoder.0)? })
    }
}

#[derive(Default)]
pub(crate) struct BlockIndex {
    /// The lower bounds of all blocks, concatenated.
    bounds: Vec<u8>,
    blocks: Vec<IndexedBlock>,
}

impl BlockIndex {
    /// Adds the block that ends at the offset `end`. `bound` is at most its first key, and greater than all earlier
    /// keys.
    pub(crate) fn push(&mut self, bound: &[u8], end: usize, checksum: u64) {
        let start = self.bounds.len();
        self.bounds.extend_from_slice(bound);
        self.blocks.push(IndexedBlock { bound: start..self.bounds.len(), end, checksum });
    }

    pub(crate) fn shrink_to_fit(&mut self) {
        self.bounds.shrink_to_fit();
        self.blocks.shrink_to_fit();
    }

    pub(crate) const fn len(&self) -> usize {
        self.blocks.len()
    }

    /// The total size of the blocks.
    pub(crate) fn bytes(&self) -> usize {
        self.blocks.last().map_or(0, |block| block.end)
    }

    /// The number of the only block that may contain `key`.
    pub(crate) fn find(&self, key: &[u8]) -> usize {
        self.blocks.partition_point(|block| &self.bounds[block.bound.clone()] <= key).saturating_sub(1)
    }

    pub(crate) fn bound(&self, number: usize) -> Option<&[u8]> {
        self.blocks.get(number).map(|block| &self.bounds[block.bound.clone()])
    }

    pub(crate) fn position(&self, number: usize) -> Range<usize> {
        number.checked_sub(1).map_or(0, |previous| self.blocks[previous].end)..self.blocks[number].end
    }

    pub(crate) fn checksum(&self, number: usize) -> u64 {
        self.blocks[number].checksum
    }
}

struct IndexedBlock {
    bound: Range<usize>,
    end: usize,
    checksum: u64,
}
