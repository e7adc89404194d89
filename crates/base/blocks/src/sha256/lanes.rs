//! SHA-256 (FIPS 180-4) of several messages at once, each in a lane of an x86-64 processor's vectors.
//!
//! The library `tape-sha256` 0.2.2 is as fast for sixteen long messages. For up to eight, its code for AVX-512 takes 1.5
//! times as long.

use core::array::from_fn;

use pulp::bytemuck::{cast, cast_slice, cast_slice_mut};
use pulp::x86::{V3, V4};
use pulp::{Simd, WithSimd};

use crate::sha256::library::Digest;
use crate::sha256::standard::{MessageBlock, PaddedMessage, ROUNDS, STATE, next_word, rotate, transposed};

/// A SIMD instruction set that this processor supports.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SimdSupport {
    /// AVX2, with eight lanes.
    Avx2(V3),
    /// AVX-512, with sixteen lanes. Its rotate and ternary logic instructions halve the work, even if only eight lanes
    /// are used.
    Avx512(V4),
}

/// How the processor hashes a single message, as the baseline for the multi-message SIMD code.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ScalarHasher {
    InSoftware,
    /// A single message is hashed with the processor's SHA instructions.
    InHardware,
}

impl SimdSupport {
    /// The instruction sets that this processor supports, the fastest first.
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

    /// Whether hashing the messages as a group is faster than hashing them one at a time. A group takes as long as its
    /// longest message takes in a lane, which is slower than hashing that message alone.
    pub(crate) fn pays(self, messages: &[&[u8]], scalar: ScalarHasher) -> bool {
        let lengths = || messages.iter().map(|message| message.len());
        let longest = lengths().max().unwrap_or(0);
        let is_narrow = messages.len() <= V3::U32_LANES;
        let bytes_min = match (self, scalar) {
            (Self::Avx512(_), ScalarHasher::InSoftware) if is_narrow => longest.saturating_add(longest / 4 * 3),
            (Self::Avx512(_) | Self::Avx2(_), ScalarHasher::InSoftware) => longest.saturating_mul(3),
            (Self::Avx512(_), ScalarHasher::InHardware) => longest.saturating_mul(if is_narrow { 6 } else { 10 }),
            (Self::Avx2(_), ScalarHasher::InHardware) => return false,
        };
        bytes_min <= lengths().sum()
    }

    /// The digests of at most [`count`](Self::count) messages, in order.
    pub(crate) fn of_group(self, messages: &[&[u8]]) -> Vec<Digest> {
        match self {
            Self::Avx2(avx2) => Simd::vectorize(avx2, SimdMessageBatch { vectors: avx2, avx2, messages }),
            // Use 256-bit vectors for up to eight messages: they are faster, and don't lower the processor's clock as
            // much.
            Self::Avx512(avx512) if messages.len() <= V3::U32_LANES => {
                Simd::vectorize(avx512, SimdMessageBatch { vectors: *avx512, avx2: *avx512, messages })
            }
            Self::Avx512(avx512) => {
                Simd::vectorize(avx512, SimdMessageBatch { vectors: avx512, avx2: *avx512, messages })
            }
        }
    }
}

/// A group of messages to hash with the vector width of `vectors`. The compiler may use all instructions that the
/// caller of [`WithSimd`] enables.
struct SimdMessageBatch<'a, S> {
    vectors: S,
    avx2: V3,
    messages: &'a [&'a [u8]],
}

impl<S: Simd> SimdMessageBatch<'_, S> {
    /// Loads one message block per lane as sixteen vectors, where vector i holds word i of every block.
    #[inline(always)]
    fn words<'a>(&self, block: impl Fn(usize) -> &'a MessageBlock) -> [S::u32s; 16] {
        let mut words = [self.vectors.splat_u32s(0); 16];
        let parts = S::U32_LANES / 8;
        for part in 0..parts {
            let of_part = cast_slice_mut::<_, [u32; 8]>(&mut words).iter_mut().skip(part).step_by(parts);
            for (word, found) in of_part.zip(transposed(self.avx2, |lane| block(8 * part + lane))) {
                *word = cast(found);
            }
        }
        words
    }
}

impl<S: Simd> WithSimd for SimdMessageBatch<'_, S> {
    type Output = Vec<Digest>;

    #[inline(always)]
    fn with_simd<Enabled: Simd>(self, _: Enabled) -> Vec<Digest> {
        let simd = self.vectors;
        let messages: Vec<PaddedMessage<'_>> =
            self.messages.iter().map(|message| PaddedMessage::new(message)).collect();
        let zero = simd.splat_u32s(0);
        let mut state = STATE.map(|word| simd.splat_u32s(word));
        // The complete blocks of each SIMD lane's message; a lane without a message repeats the first one. Until the
        // shortest of these runs out, the loop below needn't check for the end of any message.
        let wholes: [&[MessageBlock]; V4::U32_LANES] =
            from_fn(|lane| messages.get(lane).or(messages.first()).map_or(&[][..], |message| message.whole));
        let shared = wholes.iter().map(|whole| whole.len()).min().unwrap_or(0);
        #[expect(clippy::needless_range_loop, reason = "the number picks a block within each of the lanes")]
        for number in 0..messages.iter().map(PaddedMessage::blocks).max().unwrap_or(0) {
            let (words, active_mask) = if number < shared {
                (self.words(|lane| &wholes[lane][number]), simd.splat_u32s(u32::MAX))
            } else {
                // Mask out the lanes whose message has ended, so that their state no longer changes.
                let mut active_mask = [zero];
                let mut blocks = [&[0; 64]; V4::U32_LANES];
                let lanes = blocks.iter_mut().zip(cast_slice_mut::<_, u32>(&mut active_mask));
                for ((block, active_mask), message) in lanes.zip(&messages) {
                    if let Some(found) = message.block(number) {
                        *block = found;
                        *active_mask = u32::MAX;
                    }
                }
                (self.words(|lane| blocks[lane]), active_mask[0])
            };
            let changes = compress(simd, state, words);
            for (word, change) in state.iter_mut().zip(changes) {
                *word = simd.add_u32s(*word, simd.and_u32s(change, active_mask));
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

/// Runs the 64 rounds on one block per lane, and returns the values to add to the state.
#[inline(always)]
fn compress<S: Simd>(simd: S, state: [S::u32s; 8], mut words: [S::u32s; 16]) -> [S::u32s; 8] {
    let add = |one, other| simd.add_u32s(one, other);
    let and = |one, other| simd.and_u32s(one, other);
    let xor = |one, two, three| simd.xor_u32s(simd.xor_u32s(one, two), three);
    let rotate = |word, by| rotate(simd, word, by);
    let [mut a, mut b, mut c, mut d, mut e, mut f, mut g, mut h] = state;
    // Unrolls the SHA-256 rounds, so that all words stay in registers.
    macro_rules! rounds {
        ($is_first:literal, $constants:expr; $($round:literal)*) => {$(
            if !$is_first {
                words[$round] = next_word(simd, &words, $round);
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
