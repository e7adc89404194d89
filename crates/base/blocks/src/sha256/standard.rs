//! The parts of SHA-256 (FIPS 180-4) that all vector code shares: padding, message schedule and constants.

use core::arch::x86_64::__m256i;

use pulp::Simd;
use pulp::bytemuck::cast;
use pulp::x86::V3;

/// A message split into SHA-256 blocks. The last one or two hold the end of the message, the padding and the length.
pub(super) struct PaddedMessage<'a> {
    pub(super) whole: &'a [MessageBlock],
    end: [MessageBlock; 2],
    end_blocks: usize,
}

pub(super) type MessageBlock = [u8; 64];

impl<'a> PaddedMessage<'a> {
    pub(super) fn new(message: &'a [u8]) -> Self {
        let (whole, rest) = message.as_chunks();
        let mut end = [[0; 64]; 2];
        let bytes = end.as_flattened_mut();
        // `rest` is shorter than a block, so it fits into the two final blocks together with the padding.
        bytes[..rest.len()].copy_from_slice(rest);
        bytes[rest.len()] = 0x80;
        let end_blocks = if rest.len() < 56 { 1 } else { 2 };
        bytes[64 * end_blocks - 8..64 * end_blocks].copy_from_slice(&(8 * message.len() as u64).to_be_bytes());
        Self { whole, end, end_blocks }
    }

    pub(super) fn blocks(&self) -> usize {
        self.whole.len() + self.end_blocks
    }

    pub(super) fn block(&self, number: usize) -> Option<&MessageBlock> {
        let at_end = || self.end.iter().take(self.end_blocks).nth(number - self.whole.len());
        self.whole.get(number).or_else(at_end)
    }
}

/// Loads eight message blocks as sixteen vectors of big-endian words, one block per lane.
#[inline(always)]
pub(super) fn transposed<'a>(simd: V3, block: impl Fn(usize) -> &'a MessageBlock) -> [__m256i; 16] {
    let avx2 = simd.avx2;
    let big_endian: __m256i = cast([[3_u8, 2, 1, 0, 7, 6, 5, 4, 11, 10, 9, 8, 15, 14, 13, 12]; 2]);
    let mut words = [big_endian; 16];
    for (quarter, words) in words.as_chunks_mut().0.iter_mut().enumerate() {
        // The AVX2 instructions below work on each 128-bit half separately, so each row holds four words from each of
        // two blocks.
        let mut rows = [big_endian; 4];
        for (lane, row) in rows.iter_mut().enumerate() {
            let halves = [block(lane).as_chunks::<16>().0[quarter], block(lane + 4).as_chunks().0[quarter]];
            *row = avx2._mm256_shuffle_epi8(cast(halves), big_endian);
        }
        let [a, b, c, d] = rows;
        let early_ab = avx2._mm256_unpacklo_epi32(a, b);
        let late_ab = avx2._mm256_unpackhi_epi32(a, b);
        let early_cd = avx2._mm256_unpacklo_epi32(c, d);
        let late_cd = avx2._mm256_unpackhi_epi32(c, d);
        *words = [
            avx2._mm256_unpacklo_epi64(early_ab, early_cd),
            avx2._mm256_unpackhi_epi64(early_ab, early_cd),
            avx2._mm256_unpacklo_epi64(late_ab, late_cd),
            avx2._mm256_unpackhi_epi64(late_ab, late_cd),
        ];
    }
    words
}

/// The message schedule's word for `round`. `words` holds the previous sixteen words, indexed by round modulo 16.
#[inline(always)]
pub(super) fn next_word<S: Simd>(simd: S, words: &[S::u32s; 16], round: usize) -> S::u32s {
    let early = words[(round + 1) % 16];
    let late = words[(round + 14) % 16];
    let early = simd.add_u32s(words[round % 16], mix(simd, early, [7, 18, 3]));
    simd.add_u32s(early, simd.add_u32s(words[(round + 9) % 16], mix(simd, late, [17, 19, 10])))
}

/// The standard's functions σ0 and σ1.
#[inline(always)]
fn mix<S: Simd>(simd: S, word: S::u32s, [first, second, shift]: [u32; 3]) -> S::u32s {
    let rotated = simd.xor_u32s(rotate(simd, word, first), rotate(simd, word, second));
    simd.xor_u32s(rotated, simd.wrapping_dyn_shr_u32s(word, simd.splat_u32s(shift)))
}

/// Rotates every lane to the right.
#[inline(always)]
pub(super) fn rotate<S: Simd>(simd: S, word: S::u32s, by: u32) -> S::u32s {
    let low = simd.wrapping_dyn_shr_u32s(word, simd.splat_u32s(by));
    simd.or_u32s(low, simd.wrapping_dyn_shl_u32s(word, simd.splat_u32s(32 - by)))
}

/// The initial hash value: the first 32 bits of the fractional parts of the square roots of the first 8 primes.
pub(super) const STATE: [u32; 8] =
    [0x6a09e667, 0xbb67ae85, 0x3c6ef372, 0xa54ff53a, 0x510e527f, 0x9b05688c, 0x1f83d9ab, 0x5be0cd19];

/// The round constants: the first 32 bits of the fractional parts of the cube roots of the first 64 primes.
pub(super) const ROUNDS: [[u32; 16]; 4] = [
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
