//! SHA-256 (FIPS 180-4) of several messages at once, each in a lane of an x86-64 processor's vectors.
//!
//! A single message can't be spread over lanes, since each step needs the result of the step before. The code replaces
//! a library that would add minutes to every build of the workspace.

use core::arch::x86_64::__m256i;

use pulp::bytemuck::{cast, cast_slice, cast_slice_mut};
use pulp::x86::{V3, V4};
use pulp::{Simd, WithSimd};

use crate::sha256::single::Digest;

/// The vector instructions of a processor.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Lanes {
    /// Eight lanes.
    Avx2(V3),
    /// Sixteen lanes. Instructions for rotations and for logic with three inputs halve the work, also for eight lanes.
    Avx512(V4),
}

impl Lanes {
    /// The kinds that this processor has, the fastest first.
    pub(crate) fn available() -> impl Iterator<Item = Self> {
        [V4::try_new().map(Self::Avx512), V3::try_new().map(Self::Avx2)].into_iter().flatten()
    }

    /// The number of lanes, and so of messages hashed at once.
    pub(crate) const fn count(self) -> usize {
        match self {
            Self::Avx2(_) => V3::U32_LANES,
            Self::Avx512(_) => V4::U32_LANES,
        }
    }

    /// Whether the messages take less time as a group than one after the other. A group takes as long as its longest
    /// message does in a lane, which is longer than hashing that message alone.
    pub(crate) fn pays(self, messages: &[&[u8]]) -> bool {
        let lengths = || messages.iter().map(|message| message.len());
        let longest = lengths().max().unwrap_or(0);
        let bytes_min = match self {
            Self::Avx512(_) if messages.len() <= V3::U32_LANES => longest.saturating_add(longest / 2),
            Self::Avx512(_) | Self::Avx2(_) => longest.saturating_mul(3),
        };
        bytes_min <= lengths().sum()
    }

    /// The digests of at most [`count`](Self::count) messages, in order.
    pub(crate) fn of_group(self, messages: &[&[u8]]) -> Vec<Digest> {
        match self {
            Self::Avx2(avx2) => Simd::vectorize(avx2, Group { vectors: avx2, avx2, messages }),
            // The short vectors are faster, and don't lower the processor's clock as much.
            Self::Avx512(avx512) if messages.len() <= V3::U32_LANES => {
                Simd::vectorize(avx512, Group { vectors: *avx512, avx2: *avx512, messages })
            }
            Self::Avx512(avx512) => Simd::vectorize(avx512, Group { vectors: avx512, avx2: *avx512, messages }),
        }
    }
}

/// Messages to be hashed in `vectors`, with all instructions that the caller of [`WithSimd`] enables.
struct Group<'a, S> {
    vectors: S,
    avx2: V3,
    messages: &'a [&'a [u8]],
}

/// A message in blocks. The last one or two hold the end of the message, the padding and the length.
struct Padded<'a> {
    whole: &'a [Block],
    end: [Block; 2],
    end_blocks: usize,
}

type Block = [u8; 64];

impl<'a> Padded<'a> {
    fn new(message: &'a [u8]) -> Self {
        let (whole, rest) = message.as_chunks();
        let mut end = [0; 128];
        for (byte, of_message) in end.iter_mut().zip(rest.iter().chain(&[0x80])) {
            *byte = *of_message;
        }
        let end_blocks = if rest.len() < 56 { 1 } else { 2 };
        let bits = (8 * message.len() as u64).to_be_bytes();
        for (byte, of_length) in end.iter_mut().take(64 * end_blocks).rev().zip(bits.iter().rev()) {
            *byte = *of_length;
        }
        let (blocks, _) = end.as_chunks();
        let end = [blocks.first().copied().unwrap_or([0; 64]), blocks.last().copied().unwrap_or([0; 64])];
        Self { whole, end, end_blocks }
    }

    fn blocks(&self) -> usize {
        self.whole.len() + self.end_blocks
    }

    fn block(&self, number: usize) -> Option<&Block> {
        let at_end = || self.end.iter().take(self.end_blocks).nth(number - self.whole.len());
        self.whole.get(number).or_else(at_end)
    }
}

impl<S: Simd> WithSimd for Group<'_, S> {
    type Output = Vec<Digest>;

    #[inline(always)]
    fn with_simd<Enabled: Simd>(self, _: Enabled) -> Vec<Digest> {
        let simd = self.vectors;
        let messages: Vec<Padded<'_>> = self.messages.iter().map(|message| Padded::new(message)).collect();
        let zero = simd.splat_u32s(0);
        let mut state = STATE.map(|word| simd.splat_u32s(word));
        for number in 0..messages.iter().map(Padded::blocks).max().unwrap_or(0) {
            // The state of a finished message no longer changes.
            let mut goes_on = [zero];
            let mut blocks = [&[0; 64]; V4::U32_LANES];
            let lanes = blocks.iter_mut().zip(cast_slice_mut::<_, u32>(&mut goes_on));
            for ((block, goes_on), message) in lanes.zip(&messages) {
                if let Some(found) = message.block(number) {
                    (*block, *goes_on) = (found, u32::MAX);
                }
            }
            let [goes_on] = goes_on;
            let mut words = [zero; 16];
            let parts = S::U32_LANES / 8;
            for (part, blocks) in blocks.as_chunks().0.iter().take(parts).enumerate() {
                let of_part = cast_slice_mut::<_, [u32; 8]>(&mut words).iter_mut().skip(part).step_by(parts);
                for (word, found) in of_part.zip(transposed(self.avx2, blocks)) {
                    *word = cast(found);
                }
            }
            let changes = compress(simd, state, words);
            for (word, change) in state.iter_mut().zip(changes) {
                *word = simd.add_u32s(*word, simd.and_u32s(change, goes_on));
            }
        }
        let mut digests = vec![[0; 32]; messages.len()];
        for (number, word) in state.iter().enumerate() {
            for (digest, word) in digests.iter_mut().zip(cast_slice::<_, u32>(std::slice::from_ref(word))) {
                digest[4 * number..4 * number + 4].copy_from_slice(&word.to_be_bytes());
            }
        }
        digests
    }
}

/// The sixteen big-endian words of eight blocks, each block in a lane.
#[inline(always)]
fn transposed(simd: V3, blocks: &[&Block; 8]) -> [__m256i; 16] {
    let avx2 = simd.avx2;
    let big_endian: __m256i = cast([[3_u8, 2, 1, 0, 7, 6, 5, 4, 11, 10, 9, 8, 15, 14, 13, 12]; 2]);
    let mut words = [big_endian; 16];
    for (quarter, words) in words.as_chunks_mut().0.iter_mut().enumerate() {
        // The instructions below treat the halves of a vector separately, so a row has four words of two blocks.
        let mut rows = [big_endian; 4];
        for (lane, row) in rows.iter_mut().enumerate() {
            let halves = [blocks[lane].as_chunks::<16>().0[quarter], blocks[lane + 4].as_chunks().0[quarter]];
            *row = avx2._mm256_shuffle_epi8(cast(halves), big_endian);
        }
        let [a, b, c, d] = rows;
        let (early_ab, late_ab) = (avx2._mm256_unpacklo_epi32(a, b), avx2._mm256_unpackhi_epi32(a, b));
        let (early_cd, late_cd) = (avx2._mm256_unpacklo_epi32(c, d), avx2._mm256_unpackhi_epi32(c, d));
        *words = [
            avx2._mm256_unpacklo_epi64(early_ab, early_cd),
            avx2._mm256_unpackhi_epi64(early_ab, early_cd),
            avx2._mm256_unpacklo_epi64(late_ab, late_cd),
            avx2._mm256_unpackhi_epi64(late_ab, late_cd),
        ];
    }
    words
}

/// The values that a block of each message adds to its state.
#[inline(always)]
fn compress<S: Simd>(simd: S, state: [S::u32s; 8], mut words: [S::u32s; 16]) -> [S::u32s; 8] {
    let add = |one, other| simd.add_u32s(one, other);
    let and = |one, other| simd.and_u32s(one, other);
    let xor = |one, two, three| simd.xor_u32s(simd.xor_u32s(one, two), three);
    let shift = |word, by| simd.wrapping_dyn_shr_u32s(word, simd.splat_u32s(by));
    let rotate =
        |word, by: u32| simd.or_u32s(shift(word, by), simd.wrapping_dyn_shl_u32s(word, simd.splat_u32s(32 - by)));
    let [mut a, mut b, mut c, mut d, mut e, mut f, mut g, mut h] = state;
    // Written out, so that all words stay in registers.
    macro_rules! rounds {
        ($is_first:literal, $constants:expr; $($round:literal)*) => {$(
            if !$is_first {
                let (early, late) = (words[($round + 1) % 16], words[($round + 14) % 16]);
                let early = xor(rotate(early, 7), rotate(early, 18), shift(early, 3));
                let late = xor(rotate(late, 17), rotate(late, 19), shift(late, 10));
                words[$round] = add(add(words[$round], early), add(words[($round + 9) % 16], late));
            }
            let choice = simd.xor_u32s(g, and(e, simd.xor_u32s(f, g)));
            let of_e = xor(rotate(e, 6), rotate(e, 11), rotate(e, 25));
            let constant = simd.splat_u32s($constants[$round]);
            let first = add(add(add(h, of_e), choice), add(words[$round], constant));
            let majority = simd.xor_u32s(and(a, b), and(c, simd.xor_u32s(a, b)));
            let second = add(xor(rotate(a, 2), rotate(a, 13), rotate(a, 22)), majority);
            (h, g, f, e) = (g, f, e, add(d, first));
            (d, c, b, a) = (c, b, a, add(first, second));
        )*};
    }
    let [first, others @ ..] = &ROUNDS;
    rounds!(true, first; 0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15);
    for constants in others {
        rounds!(false, constants; 0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15);
    }
    [a, b, c, d, e, f, g, h]
}

/// The first 32 bits of the fractional parts of the square roots of the first 8 primes.
const STATE: [u32; 8] =
    [0x6a09e667, 0xbb67ae85, 0x3c6ef372, 0xa54ff53a, 0x510e527f, 0x9b05688c, 0x1f83d9ab, 0x5be0cd19];

/// The first 32 bits of the fractional parts of the cube roots of the first 64 primes.
const ROUNDS: [[u32; 16]; 4] = [
    [
        0x428a2f98, 0x71374491, 0xb5c0fbcf, 0xe9b5dba5, 0x3956c25b, 0x59f111f1, 0x923f82a4, 0xab1c5ed5, 0xd807aa98,
        0x12835b01, 0x243185be, 0x550c7dc3, 0x72be5d74, 0x80deb1fe, 0x9bdc06a7, 0xc19bf174,
    ],
    [
        0xe49b69c1, 0xefbe4786, 0x0fc19dc6, 0x240ca1cc, 0x2de92c6f, 0x4a7484aa, 0x5cb0a9dc, 0x76f988da, 0x983e5152,
        0xa831c66d, 0xb00327c8, 0xbf597fc7, 0xc6e00bf3, 0xd5a79147, 0x06ca6351, 0x14292967,
    ],
    [
        0x27b70a85, 0x2e1b2138, 0x4d2c6dfc, 0x53380d13, 0x650a7354, 0x766a0abb, 0x81c2c92e, 0x92722c85, 0xa2bfe8a1,
        0xa81a664b, 0xc24b8b70, 0xc76c51a3, 0xd192e819, 0xd6990624, 0xf40e3585, 0x106aa070,
    ],
    [
        0x19a4c116, 0x1e376c08, 0x2748774c, 0x34b0bcb5, 0x391c0cb3, 0x4ed8aa4a, 0x5b9cca4f, 0x682e6ff3, 0x748f82ee,
        0x78a5636f, 0x84c87814, 0x8cc70208, 0x90befffa, 0xa4506ceb, 0xbef9a3f7, 0xc67178f2,
    ],
];
