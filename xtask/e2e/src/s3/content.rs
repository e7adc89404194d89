//! The bytes of blocks and files, which follow from a seed and a number.

use std::io::{self, Write};
use std::ops::Range;
use std::sync::Arc;

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng, SeedableRng};

/// An endless series of different blocks: overlapping parts of these random bytes, each with its number in front.
#[derive(Clone)]
pub(crate) struct Content(Arc<[u8]>);

impl Content {
    pub(crate) fn new(seed: u64) -> Self {
        let mut pool = vec![0; POOL_BYTES];
        SplitMix64::seed_from_u64(seed).fill_bytes(&mut pool);
        Self(pool.into())
    }

    /// Writes the bytes of a block. Neighbours don't overlap, so a server can't compress a pack.
    pub(crate) fn write(&self, number: u64, to: &mut impl Write) -> io::Result<()> {
        let begin = (number * (BLOCK_BYTES + 4_099) % (POOL_BYTES as u64 - BLOCK_BYTES)) as usize;
        to.write_all(&number.to_le_bytes())?;
        to.write_all(&self.0[begin + 8..begin + BLOCK_BYTES as usize])
    }

    /// The bytes at these offsets of the series.
    pub(crate) fn bytes(&self, range: &Range<u64>) -> Vec<u8> {
        let mut bytes = Vec::new();
        covering(range).for_each(|number| self.write(number, &mut bytes).expect("a vector takes any bytes"));
        bytes[(range.start % BLOCK_BYTES) as usize..][..(range.end - range.start) as usize].to_vec()
    }
}

/// The numbers of the blocks with these offsets.
pub(crate) const fn covering(range: &Range<u64>) -> Range<u64> {
    range.start / BLOCK_BYTES..range.end.div_ceil(BLOCK_BYTES)
}

pub(crate) const fn blocks(mib: u64) -> u64 {
    (mib << 20) / BLOCK_BYTES
}

/// Also the length of the leaves of `add`.
pub(crate) const BLOCK_BYTES: u64 = 256 << 10;

const POOL_BYTES: usize = 16 << 20;
