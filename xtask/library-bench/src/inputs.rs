//! Blocks, blobs and keys that follow from a seed, so that any process can verify them without keeping them.

use std::ops::Range;

use blockraft::blocks::{Bytes, Cid, cid_of};

#[derive(Clone, Copy, Debug)]
pub(crate) struct Inputs {
    pub(crate) seed: u64,
}

impl Inputs {
    /// A part of the endless content with this number. No two parts repeat each other.
    pub(crate) fn content(self, number: u64, range: Range<u64>) -> Bytes {
        let origin = self.random(number);
        let first = range.start / 8;
        let words = (first..range.end.div_ceil(8)).map(|word| mix(origin.wrapping_add(word)).to_le_bytes());
        let bytes = Bytes::from(Vec::from_iter(words).into_flattened());
        bytes.slice((range.start - first * 8) as usize..(range.end - first * 8) as usize)
    }

    /// A block of 32 bytes to 32 KiB. Each power of two is as likely as any other.
    pub(crate) fn mixed_block(self, number: u64) -> Bytes {
        let random = mix(self.random(number));
        let shortest = 32 << (random % 10);
        self.content(number, 0..shortest + (random >> 32) % shortest)
    }

    /// The CIDs of the first `count` [mixed blocks](Self::mixed_block).
    pub(crate) fn mixed_cids(self, count: u64) -> Vec<Cid> {
        (0..count).map(|number| raw_cid(&self.mixed_block(number))).collect()
    }

    /// 32 characters. The keys of consecutive numbers are far apart.
    pub(crate) fn key(self, number: u64) -> String {
        format!("{:016x}{number:016x}", self.random(number))
    }

    pub(crate) const fn random(self, number: u64) -> u64 {
        mix(mix(self.seed).wrapping_add(number))
    }
}

pub(crate) fn raw_cid(bytes: &[u8]) -> Cid {
    cid_of(RAW, bytes)
}

/// The output of SplitMix64 at a position. A generator object couldn't start in the middle of a blob.
const fn mix(position: u64) -> u64 {
    let word = position.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let word = (word ^ (word >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let word = (word ^ (word >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    word ^ (word >> 31)
}

const RAW: u64 = 0x55;

#[cfg(test)]
mod tests {
    use super::Inputs;

    #[test]
    fn a_part_of_a_content_is_the_same_wherever_it_starts_and_depends_on_the_seed() {
        let inputs = Inputs { seed: 1 };
        let whole = inputs.content(7, 0..40);
        for start in 0..40 {
            for end in start..=40 {
                assert_eq!(inputs.content(7, start..end), whole[start as usize..end as usize]);
            }
        }
        assert_ne!(inputs.content(8, 0..40), whole);
        assert_ne!(Inputs { seed: 2 }.content(7, 0..40), whole);
    }
}
