//! The events of a run, drawn from a seed.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

/// An event for both clusters, after which no message is on its way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Episode {
    /// Only members in `up` hear each other. All except `candidate` wait until they would grant a vote, and `candidate`
    /// campaigns.
    Election { up: Vec<u64>, candidate: u64 },
    /// Only members in `up` hear each other, and their leader gets `count` commands.
    Writes { up: Vec<u64>, count: u64 },
    /// The leader gets `count` commands and sends them to `to`; no responses arrive.
    NoResponse { to: Vec<u64>, count: u64 },
    /// A member crashes and starts again from its disk.
    Restart { id: u64 },
}

/// An endless schedule for a cluster of `size` members.
#[derive(Debug)]
pub(crate) struct Schedule {
    rng: ChaCha8Rng,
    size: u64,
}

impl Schedule {
    pub(crate) fn new(seed: u64, size: u64) -> Self {
        Self { rng: ChaCha8Rng::seed_from_u64(seed), size }
    }

    pub(crate) fn next(&mut self) -> Episode {
        match self.below(10) {
            0..3 => {
                let up = self.some();
                let candidate = up[self.below(up.len() as u64) as usize];
                Episode::Election { up, candidate }
            }
            3..7 => Episode::Writes { up: self.some(), count: 1 + self.below(4) },
            7..9 => Episode::NoResponse { to: self.some(), count: 1 + self.below(4) },
            _ => Episode::Restart { id: 1 + self.below(self.size) },
        }
    }

    /// Draws a non-empty set of members; half of the time all members.
    fn some(&mut self) -> Vec<u64> {
        let all = (1 << self.size) - 1;
        let mask = if self.below(2) == 0 { all } else { 1 + self.below(all) };
        (1..=self.size).filter(|id| mask & (1 << (id - 1)) != 0).collect()
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.rng.next_u64() % bound
    }
}
