//! The random numbers of a run: a separate sequence for every purpose, all from a single seed.

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng, SeedableRng};

/// SplitMix64 (Steele, Lea and Flood 2014).
///
/// Every part of a run has its own sequence, so an additional draw in a part doesn't shift the draws of others.
#[derive(Clone, Debug)]
pub struct SeededRng(SplitMix64);

impl SeededRng {
    /// The sequence of `seed` for a purpose.
    #[must_use]
    pub fn new(seed: u64, purpose: u64) -> Self {
        let mut seeds = SplitMix64::seed_from_u64(seed ^ purpose.wrapping_mul(0xd6e8_feb8_6659_fd93));
        seeds.next_u64();
        Self(SplitMix64::seed_from_u64(seeds.next_u64()))
    }

    /// The next number.
    pub fn draw(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// A number below `end`, or 0 if `end` is 0.
    pub fn below(&mut self, end: u64) -> u64 {
        self.draw() % end.max(1)
    }

    /// A number from `first` to `last`.
    pub fn between(&mut self, first: u64, last: u64) -> u64 {
        first + self.below(last.saturating_sub(first).saturating_add(1))
    }

    /// True `parts` times out of a thousand.
    pub fn permille(&mut self, parts: u64) -> bool {
        parts > 0 && self.below(1_000) < parts
    }

    /// A random item, or `None` if `among` is empty.
    pub fn pick<T: Copy>(&mut self, among: &[T]) -> Option<T> {
        among.get(self.below(among.len() as u64) as usize).copied()
    }

    /// Shuffles the items.
    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for end in (1..items.len()).rev() {
            let other = self.below(end as u64 + 1) as usize;
            items.swap(end, other);
        }
    }
}
