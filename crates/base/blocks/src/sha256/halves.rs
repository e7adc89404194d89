//! SHA-256 of one message with AVX-512, for processors without instructions for this hash.
//!
//! The rounds of a message are sequential, but two other parts can be vectorized:
//!
//! - The message schedule doesn't depend on the state. So eight blocks get their schedules at once, each in a lane.
//! - A round computes two new words, `e` and `a`, in nearly the same way. They are the two *halves* of a vector.
//!
//! In the terms of FIPS 180-4, with `e[t]` and `a[t]` as the words before round `t`:
//!
//! ```text
//! e[t+1] = Σ1(e[t]) + Ch(e[t], e[t-1], e[t-2])  + e[t-3] + a[t-3] + K[t] + W[t]
//! a[t+1] = Σ0(a[t]) + Maj(a[t], a[t-1], a[t-2]) - a[t-3] + e[t+1]
//! ```
//!
//! The half `a` lags two rounds behind the half `e`, so that a vector holds `e[t]` and `a[t-2]`. The word that each
//! half needs from the other half is then in the second most recent vector, so no round waits for a lane swap.

use core::arch::x86_64::__m128i;

use pulp::bytemuck::cast;
use pulp::x86::{V3, V4};
use pulp::{Simd, WithSimd, u32x8};

use crate::sha256::library::Digest;
use crate::sha256::standard::{PaddedMessage, ROUNDS, STATE, next_word, transposed};

/// Hashes one message.
pub(super) fn of(avx512: V4, message: &[u8]) -> Digest {
    Simd::vectorize(avx512, Avx512HashJob { avx512, message })
}

/// A message to be hashed. [`Simd::vectorize`] has the compiler use AVX-512 for the code of [`WithSimd`].
struct Avx512HashJob<'a> {
    avx512: V4,
    message: &'a [u8],
}

/// `K[t] + W[t]` for each round `t` of eight blocks.
type MessageSchedules = [[u32; 8]; 64];

/// The hash state as six vectors, where vector `t`, from -3 to 2, holds the words `e[t]` and `a[t-2]`. The `e` word is
/// valid in the first four vectors, and the `a` word in the last four.
type StateVectors = [__m128i; 6];

impl WithSimd for Avx512HashJob<'_> {
    type Output = Digest;

    #[inline(always)]
    fn with_simd<Enabled: Simd>(self, _: Enabled) -> Digest {
        let simd = self.avx512;
        let message = PaddedMessage::new(self.message);
        let [a, b, c, d, e, f, g, h] = STATE;
        let mut state: StateVectors =
            [halves(h, 0), halves(g, 0), halves(f, d), halves(e, c), halves(0, b), halves(0, a)];
        let mut schedules = [[0; 8]; 64];
        for first in (0..message.blocks()).step_by(8) {
            schedule(*simd, &message, first, &mut schedules);
            for lane in 0..(message.blocks() - first).min(8) {
                state = compress(simd, state, &schedules, lane);
            }
        }
        let [[h, ..], [g, ..], [f, d, ..], [e, c, ..], [_, b, ..], [_, a, ..]]: [[u32; 4]; 6] = cast(state);
        cast([a, b, c, d, e, f, g, h].map(u32::to_be_bytes))
    }
}

/// Computes the SHA-256 message schedules of eight consecutive 64-byte blocks of `message`, starting at block number
/// `first`.
#[inline(always)]
fn schedule(simd: V3, message: &PaddedMessage<'_>, first: usize, schedules: &mut MessageSchedules) {
    let mut blocks = [&[0; 64]; 8];
    for (number, block) in (first..).zip(&mut blocks) {
        *block = message.block(number).unwrap_or(block);
    }
    let mut words: [u32x8; 16] = cast(transposed(simd, |lane| blocks[lane]));
    let sixteens = schedules.as_chunks_mut::<16>().0.iter_mut().zip(&ROUNDS);
    for (number, (sums, constants)) in sixteens.enumerate() {
        // Unrolls the SHA-256 rounds, so that all state words stay in registers.
        macro_rules! rounds {
            ($($round:literal)*) => {
                if 0 < number {
                    $(words[$round] = next_word(simd, &words, $round);)*
                }
                $(sums[$round] = cast(simd.add_u32s(words[$round], simd.splat_u32s(constants[$round])));)*
            };
        }
        rounds!(0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15);
    }
}

/// Runs the SHA-256 compression function on the block whose message schedule is in `lane`, and returns the new state.
#[inline(always)]
fn compress(simd: V4, state: StateVectors, schedules: &MessageSchedules, lane: usize) -> StateVectors {
    let [fourth, third, second, first, with_b, with_a] = state;
    let mut last = [first, second, third, fourth];
    // Each vector holds SHA-256's working variables `e` and `a`, with `a` two rounds behind. So the first two steps
    // compute only `e` and take `a` from the input state, and the last two steps compute only `a`.
    for (sums, given) in schedules.iter().zip([with_b, with_a]) {
        last = step(simd, last, sums[lane]);
        last[0] = simd.avx2._mm_blend_epi32::<0b10>(last[0], given);
    }
    macro_rules! rounds {
        ($($round:literal)*) => {$(last = step(simd, last, schedules[$round][lane]);)*};
    }
    rounds!(2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24 25 26 27 28 29 30 31 32 33);
    rounds!(34 35 36 37 38 39 40 41 42 43 44 45 46 47 48 49 50 51 52 53 54 55 56 57 58 59 60 61 62 63);
    let [first, second, third, fourth] = last;
    let [with_a, with_b, ..] = step(simd, step(simd, last, 0), 0);
    let mut changed = [fourth, third, second, first, with_b, with_a];
    for (word, before) in changed.iter_mut().zip(state) {
        *word = simd.sse2._mm_add_epi32(*word, before);
    }
    changed
}

/// Runs one SHA-256 round for both words, `e` and `a`. Takes and returns the last four state vectors, the latest first.
#[inline(always)]
fn step(simd: V4, [x, y, z, oldest]: [__m128i; 4], sum: u32) -> [__m128i; 4] {
    let sse2 = simd.sse2;
    let avx512 = simd.avx512f;
    let add = |one, other| sse2._mm_add_epi32(one, other);
    let swapped = sse2._mm_shuffle_epi32::<0b11_10_00_01>(y);
    let signed = simd.ssse3._mm_sign_epi32(oldest, halves(1, u32::MAX));
    let earlier = add(add(signed, halves(sum, 0)), swapped);
    // Maj(x, y, z) equals Ch(x ^ z, y, z), so one Ch operation computes Ch for word `e` and Maj for word `a`.
    let chooser = avx512._mm_ternarylogic_epi32::<{ X ^ (Y & Z) }>(x, z, halves(0, u32::MAX));
    let choice = avx512._mm_ternarylogic_epi32::<{ (X & Y) | (!X & Z) }>(chooser, y, z);
    let sigma = avx512._mm_ternarylogic_epi32::<{ X ^ Y ^ Z }>(
        avx512._mm_rorv_epi32(x, halves(6, 2)),
        avx512._mm_rorv_epi32(x, halves(11, 13)),
        avx512._mm_rorv_epi32(x, halves(25, 22)),
    );
    [add(add(earlier, choice), sigma), x, y, z]
}

#[inline(always)]
fn halves(e: u32, a: u32) -> __m128i {
    cast([e, a, 0, 0])
}

/// The truth tables of the three inputs of a ternary logic instruction.
const X: i32 = 0b1111_0000;
const Y: i32 = 0b1100_1100;
const Z: i32 = 0b1010_1010;
