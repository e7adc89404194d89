//! A blocked Bloom filter: all bits of a key are in one bucket of 32 bytes, so a look-up costs about one cache miss.

use xxhash_rust::xxh3::xxh3_64;

/// The hash of a key. One hash serves the filters of all files.
#[derive(Clone, Copy)]
pub(crate) struct KeyHash(u64);

impl KeyHash {
    pub(crate) fn of(key: &[u8]) -> Self {
        Self(xxh3_64(key))
    }

    fn bucket(self, buckets: usize) -> usize {
        ((u128::from(self.0) * buckets as u128) >> 64) as usize
    }

    /// Two bits in each word of the bucket. They come from the low 48 bits of the hash, and the bucket from the high.
    fn mask(self, word: usize) -> u64 {
        let bits = self.0 >> (12 * word);
        (1 << (bits & 63)) | (1 << ((bits >> 6) & 63))
    }
}

/// Has at least one bucket.
pub(crate) struct BloomFilter(Vec<[u64; WORDS]>);

impl BloomFilter {
    pub(crate) fn of(keys: &[KeyHash]) -> Self {
        let count = keys.len() * BITS_PER_KEY / (64 * WORDS) + 1;
        let mut buckets = vec![[0; WORDS]; count];
        for key in keys {
            for (word, bits) in buckets[key.bucket(count)].iter_mut().enumerate() {
                *bits |= key.mask(word);
            }
        }
        Self(buckets)
    }

    pub(crate) fn may_contain(&self, key: KeyHash) -> bool {
        let bucket = &self.0[key.bucket(self.0.len())];
        bucket.iter().enumerate().all(|(word, bits)| key.mask(word) & !bits == 0)
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        self.0.as_flattened().iter().for_each(|word| out.extend_from_slice(&word.to_le_bytes()));
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let (words, []) = bytes.as_chunks::<8>() else { return None };
        let (buckets @ [_, ..], []) = words.as_chunks::<WORDS>() else { return None };
        Some(Self(buckets.iter().map(|bucket| bucket.map(u64::from_le_bytes)).collect()))
    }
}

const WORDS: usize = 4;
const BITS_PER_KEY: usize = 12;

#[cfg(test)]
mod tests {
    use crate::filter::{BloomFilter, KeyHash};

    #[test]
    fn a_filter_passes_all_of_its_keys_and_under_one_percent_of_others() {
        let keys = Vec::from_iter((0..100_000_u32).map(|key| KeyHash::of(&key.to_be_bytes())));
        let (present, absent) = keys.split_at(50_000);
        let filter = BloomFilter::of(present);
        assert!(present.iter().all(|key| filter.may_contain(*key)));
        assert!(absent.iter().filter(|key| filter.may_contain(**key)).count() < absent.len() / 100);
    }
}
