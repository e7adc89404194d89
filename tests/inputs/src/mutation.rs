//! Property tests for parsers, with seeded mutations of valid samples.

use std::panic::{self, AssertUnwindSafe};

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng, SeedableRng};

use crate::size;

/// Calls `parse` with each sample, and then with 2,000 mutated samples (times `FULL_SIZE_TESTS`).
///
/// `parse` returns whether the parser accepted the input, and asserts what must hold for an accepted one, such as a
/// round trip or a size limit. The inputs are the same in every run. If a checksum or signature protects the format,
/// let `parse` add it to the mutated bytes, or no mutation gets past it.
///
/// # Panics
///
/// If `parse` panics, with the input in the message. Also if a sample is rejected, because its mutations would then
/// test little.
#[track_caller]
pub fn check_parser<S: AsRef<[u8]>>(samples: &[S], mut parse: impl FnMut(&[u8]) -> bool) {
    assert!(!samples.is_empty(), "a parser test needs at least one sample");
    for sample in samples.iter().map(AsRef::as_ref) {
        assert!(parse(sample), "the parser rejects the sample b\"{}\"", sample.escape_ascii());
    }
    for seed in 0..MUTATIONS * u64::from(size::factor().unwrap_or(1)) {
        let input = Mutator(SplitMix64::seed_from_u64(seed)).input(samples);
        let outcome = panic::catch_unwind(AssertUnwindSafe(|| parse(&input)));
        assert!(outcome.is_ok(), "mutation {seed} caused the panic above: b\"{}\"", input.escape_ascii());
    }
}

struct Mutator(SplitMix64);

impl Mutator {
    /// A sample with one to eight changes. Few changes are likelier, since they get further into a parser.
    fn input<S: AsRef<[u8]>>(&mut self, samples: &[S]) -> Vec<u8> {
        let mut bytes = self.pick(samples).as_ref().to_vec();
        let changes_max = 1 << self.below(4);
        for _ in 0..=self.below(changes_max) {
            let other = self.pick(samples).as_ref();
            self.change(&mut bytes, other);
        }
        bytes
    }

    /// Replaces a short range of `bytes`, which may be empty, or cuts off their end.
    fn change(&mut self, bytes: &mut Vec<u8>, other: &[u8]) {
        let start = self.below(bytes.len() + 1);
        let byte = bytes.get(start).copied().unwrap_or(0);
        let (removed, inserted) = match self.below(12) {
            0 | 1 => (1, vec![byte ^ (1 << self.below(8))]),
            2 => (1, vec![*self.pick(&[byte.wrapping_add(1), byte.wrapping_sub(1)])]),
            3 => (self.below(2), vec![self.0.next_u32().to_le_bytes()[0]]),
            4 => (self.short_length(), Vec::new()),
            5 => (*self.pick(&[1, usize::MAX]), Vec::new()),
            6 => (self.below(2), self.pick(SPECIAL).to_vec()),
            7 => {
                let special = self.pick(SPECIAL);
                (special.len(), special.to_vec())
            }
            // A whole number, so that the text around it stays valid.
            8 => (bytes.iter().skip(start).take_while(|byte| byte.is_ascii_digit()).count(), self.number()),
            9 => (self.short_length(), self.piece(other)),
            10 => (0, self.piece(other)),
            _ => {
                let piece: Vec<u8> = bytes.iter().skip(start).take(self.short_length()).copied().collect();
                (0, piece.repeat(1 << self.below(9)))
            }
        };
        bytes.splice(start..start.saturating_add(removed).min(bytes.len()), inserted);
    }

    /// A decimal number at the limit of an integer type.
    fn number(&mut self) -> Vec<u8> {
        let power = 1_u128 << self.pick(&[0, 7, 8, 16, 31, 32, 53, 63, 64, 127]);
        (power - u128::from(self.below(2) == 0)).to_string().into_bytes()
    }

    fn piece(&mut self, bytes: &[u8]) -> Vec<u8> {
        bytes.iter().skip(self.below(bytes.len() + 1)).take(self.short_length()).copied().collect()
    }

    /// From 1 to 64, and mostly small.
    fn short_length(&mut self) -> usize {
        let length_max = 1 << self.below(7);
        1 + self.below(length_max)
    }

    fn pick<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        &items[self.below(items.len())]
    }

    fn below(&mut self, limit: usize) -> usize {
        self.0.next_u32() as usize % limit
    }
}

const MUTATIONS: u64 = 2_000;

/// Extreme lengths and varints, separators, and characters that are longer than a byte or change length with their case.
const SPECIAL: &[&[u8]] = &[
    b"\0",
    b"\x7f",
    b"\x80",
    b"\xff",
    b"\xff\xff",
    b"\0\0\0\0",
    b"\xff\xff\xff\xff",
    b"\xff\xff\xff\xff\x0f",
    b"\0\0\0\0\0\0\0\0",
    b"\xff\xff\xff\xff\xff\xff\xff\xff",
    b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
    b" ",
    b"\n",
    b"\r\n",
    b"\"",
    b"\\",
    b"%",
    b"%00",
    b"/",
    b"/../",
    b"-",
    b"*",
    b":",
    b"=",
    b",",
    b".",
    "é".as_bytes(),
    "İ".as_bytes(),
    "\u{feff}".as_bytes(),
    "🦀".as_bytes(),
];

#[cfg(test)]
mod tests {
    use super::check_parser;

    #[test]
    #[should_panic(expected = "caused the panic above")]
    fn a_length_that_is_not_checked_is_found() {
        check_parser(&[b"\x03abc"], |bytes| {
            bytes.first().is_some_and(|length| bytes[1..=usize::from(*length)] == *b"abc")
        });
    }

    #[test]
    #[should_panic(expected = "caused the panic above")]
    fn a_number_that_overflows_is_found() {
        check_parser(&["12K"], |bytes| {
            let number = str::from_utf8(bytes).ok().and_then(|text| text.strip_suffix('K')?.parse::<u64>().ok());
            number.is_some_and(|number| number.checked_mul(1024).unwrap() > 0)
        });
    }

    #[test]
    #[should_panic(expected = "caused the panic above")]
    fn a_slice_within_a_character_is_found() {
        check_parser(&["ab"], |bytes| str::from_utf8(bytes).is_ok_and(|text| !text.is_empty() && &text[..1] == "a"));
    }

    #[test]
    #[should_panic(expected = "rejects the sample")]
    fn an_invalid_sample_is_refused() {
        check_parser(&["a"], |_| false);
    }

    #[test]
    fn every_run_has_the_same_inputs_and_most_differ_from_the_sample() {
        let run = || {
            let mut inputs = Vec::new();
            check_parser(&["a sample"], |bytes| {
                inputs.extend((inputs.len() < 1_000).then(|| bytes.to_vec()));
                true
            });
            inputs
        };
        assert_eq!(run(), run());
        assert!(run().iter().filter(|input| *input != b"a sample").count() > 900);
    }
}
