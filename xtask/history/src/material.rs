//! Blocks made from a seed: the same seed and number give the same bytes, in any process.

use std::ops::Range;

use blockraft_blocks::{Block, HashCode, Multihash};
use bytes::Bytes;
use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use rand::{Rng, RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::history::Key;

/// An independent generator for one purpose, so that additional draws for another purpose don't change its numbers.
#[must_use]
pub fn generator(seed: u64, purpose: u64) -> ChaCha8Rng {
    let mut generator = ChaCha8Rng::seed_from_u64(seed);
    generator.set_stream(purpose);
    generator
}

/// Block number `number` of `seed`, with a length of `bytes`.
///
/// Blocks of at least 16 bytes all differ.
#[must_use]
pub fn block(seed: u64, number: u64, bytes: usize) -> Block {
    Block::hash(HashCode::Sha2_256, content(seed, number, bytes))
}

/// The same blocks as of [`block`], hashed together.
pub fn blocks(seed: u64, numbers: Range<u64>, bytes: usize) -> Vec<Block> {
    Block::hash_many(HashCode::Sha2_256, numbers.map(|number| content(seed, number, bytes)))
}

/// Distinct blocks that overlap in one random buffer, and so need little memory.
///
/// Returns no blocks if `bytes` is too small for random blocks to differ.
pub fn overlapping_blocks(seed: u64, count: usize, bytes: usize) -> Vec<Block> {
    if count == 0 || bytes < DISTINCT_BYTES_MIN {
        return Vec::new();
    }
    let step = bytes.min(STEP_BYTES_MAX);
    let mut buffer = vec![0_u8; (count - 1) * step + bytes];
    generator(seed, u64::MAX).fill_bytes(&mut buffer);
    let buffer = Bytes::from(buffer);
    let starts = (0..count).map(|number| number * step);
    Block::hash_many(HashCode::Sha2_256, starts.map(|start| buffer.slice(start..start + bytes)))
}

/// The bytes of block `number` of a seed.
pub fn content(seed: u64, number: u64, bytes: usize) -> Vec<u8> {
    let mut content = vec![0; bytes];
    generator(seed ^ number.rotate_left(32), number).fill_bytes(&mut content);
    let name = [seed.to_le_bytes(), number.to_le_bytes()].concat();
    for (byte, own) in content.iter_mut().zip(name) {
        *byte = own;
    }
    content
}

/// Draws a typical block length: mostly small, seldom large, up to 2 MiB.
#[must_use]
pub fn length(generator: &mut impl RngExt) -> usize {
    match generator.random_range(0..1_000_u32) {
        0..450 => generator.random_range(16..1_024),
        450..680 => generator.random_range(1_024..=4_096),
        680..880 => generator.random_range(4_097..65_536),
        880..975 => 256 << 10,
        975..995 => generator.random_range(65_536..1 << 20),
        _ => 2 << 20,
    }
}

/// The key of a block in a history.
#[must_use]
pub fn key(multihash: &Multihash) -> Key {
    HEXLOWER.encode(multihash.as_bytes())
}

/// The multihash of a key in a history, or `None` if the key is invalid.
#[must_use]
pub fn multihash(key: &Key) -> Option<Multihash> {
    Multihash::from_bytes(&HEXLOWER_PERMISSIVE.decode(key.as_bytes()).ok()?).ok()
}

/// Shorter random blocks may be equal by chance.
const DISTINCT_BYTES_MIN: usize = 16;

/// The distance between the starts of overlapping blocks.
const STEP_BYTES_MAX: usize = 256;

#[cfg(test)]
mod tests {
    use super::{block, generator, key, length, multihash};

    #[test]
    fn a_seed_gives_the_same_block_again_and_a_number_another() {
        assert_eq!(block(7, 1, 5_000), block(7, 1, 5_000));
        assert_ne!(block(7, 1, 16), block(7, 2, 16));
        assert_ne!(block(7, 1, 16), block(8, 1, 16));
        assert_eq!(block(7, 1, 0).bytes().len(), 0);
    }

    #[test]
    fn names_survive_the_way_through_text_and_sort_alike() {
        let left = block(1, 1, 100);
        let right = block(1, 2, 100);
        assert_eq!(multihash(&key(left.multihash())), Some(*left.multihash()));
        assert_eq!(key(left.multihash()) < key(right.multihash()), left.multihash() < right.multihash());
        for not_a_name in ["", "12", "122", "zz20", "ää"] {
            assert_eq!(multihash(&not_a_name.to_owned()), None, "{not_a_name}");
        }
    }

    #[test]
    fn lengths_reach_from_a_few_bytes_to_the_limit() {
        let mut generator = generator(1, 1);
        let lengths: Vec<usize> = (0..5_000).map(|_| length(&mut generator)).collect();
        assert!(lengths.iter().min() < Some(&100) && lengths.iter().max() == Some(&(2 << 20)));
    }
}
