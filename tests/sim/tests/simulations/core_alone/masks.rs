//! Links that work in one direction, in both or not at all.
//!
//! Wherever enough members hear each other, a member must lead, commit, and continue leading. In the outage of
//! Cloudflare's etcd in 2020, a mask of links left the cluster without a stable leader.

use blockraft_test_inputs::rounds;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use crate::core_alone::cluster::{Cluster, ELECTION_TICKS};
use crate::core_alone::ours::Ours;

/// The open links between members.
#[derive(Clone, Copy, Debug)]
struct Mask {
    size: u64,
    /// A bit for every ordered pair.
    open: u64,
}

impl Mask {
    fn is_open(self, from: u64, to: u64) -> bool {
        // Pairs are numbered by sender, then receiver; members don't send to themselves.
        let pair = (from - 1) * (self.size - 1) + if to < from { to - 1 } else { to - 2 };
        self.open & (1 << pair) != 0
    }

    fn pairs(size: u64) -> u64 {
        size * (size - 1)
    }

    /// Whether a majority is fully connected, with `member` in it if given.
    fn has_quorum(self, member: Option<u64>) -> bool {
        (0..1_u64 << self.size).filter(|some| u64::from(some.count_ones()) * 2 > self.size).any(|some| {
            let ids: Vec<u64> = (1..=self.size).filter(|id| some & (1 << (id - 1)) != 0).collect();
            let connected = ids.iter().all(|one| ids.iter().all(|other| one == other || self.is_open(*one, *other)));
            connected && member.is_none_or(|member| ids.contains(&member))
        })
    }
}

/// A cluster with the links of a mask, and a client that regularly writes to every leader.
///
/// Between two writes, members that hear no other member have logs good enough to win an election.
#[derive(Debug)]
struct Ring {
    cluster: Ours,
    mask: Mask,
    payloads: u64,
    ticks: u32,
}

impl Ring {
    /// Starts with the leader `first` when the mask comes into force, or without any earlier leader.
    fn begin(mask: Mask, first: Option<u64>, seed: u64) -> Self {
        let all = Mask { open: u64::MAX, ..mask };
        let mut ring = Self { cluster: Ours::new(mask.size, seed), mask: all, payloads: 0, ticks: 0 };
        if let Some(first) = first {
            while !ring.cluster.view(first).leads {
                ring.cluster.tick(first);
                ring.deliver();
            }
            ring.live(ELECTION_TICKS / 2);
        }
        Self { mask, ticks: 0, ..ring }
    }

    fn live(&mut self, ticks: u32) {
        for _ in 0..ticks {
            self.ticks += 1;
            for id in 1..=self.mask.size {
                self.cluster.tick(id);
                if self.ticks.is_multiple_of(REQUEST_TICKS) && self.cluster.view(id).leads {
                    self.payloads += 1;
                    self.cluster.propose(id, self.payloads);
                }
            }
            self.deliver();
        }
    }

    /// Delivers the messages sent since the last tick; the responses stay on their way.
    fn deliver(&mut self) {
        for (from, to) in self.cluster.busy() {
            if self.mask.is_open(from, to) {
                self.cluster.deliver(from, to);
            } else {
                self.cluster.lose(from, to);
            }
        }
    }

    /// The highest number of committed entries known to any member.
    fn committed(&self) -> usize {
        (1..=self.mask.size).map(|id| self.cluster.view(id).committed).max().unwrap_or(0)
    }

    fn term(&self) -> u64 {
        (1..=self.mask.size).map(|id| self.cluster.view(id).term).max().unwrap_or(0)
    }
}

/// Puts the mask into force, lets time pass, and checks terms and commits.
fn check(mask: Mask, first: Option<u64>, seed: u64) {
    let mut ring = Ring::begin(mask, first, seed);
    let term = ring.term();
    let committed = ring.committed();
    ring.live(10 * 2 * ELECTION_TICKS);
    let settled = ring.term();
    let progress = ring.committed();
    assert!(settled <= term + TERMS_MAX, "{mask:?} from {first:?}: term {settled} after {term}");
    if first.is_some() && mask.has_quorum(first) {
        assert_eq!(settled, term, "{mask:?} from {first:?}: a leader with a majority was deposed");
    }
    if mask.has_quorum(None) {
        assert!(committed < progress, "{mask:?} from {first:?}: nothing was committed");
        ring.live(10 * 2 * ELECTION_TICKS);
        assert_eq!(ring.term(), settled, "{mask:?} from {first:?}: leaders come and go");
        assert!(progress < ring.committed(), "{mask:?} from {first:?}: commits stopped");
    }
}

#[test]
fn all_masks_of_three_members_have_a_stable_leader_wherever_two_hear_each_other() {
    for open in 0..1 << Mask::pairs(3) {
        let mask = Mask { size: 3, open };
        for first in [None, Some(1), Some(2), Some(3)] {
            (0..SEEDS).for_each(|seed| check(mask, first, seed));
        }
    }
}

#[test]
fn sampled_masks_of_five_members_have_a_stable_leader_wherever_three_hear_each_other() {
    let mut rng = ChaCha8Rng::seed_from_u64(5);
    let mut sampled = 0;
    let mut with_quorum = 0;
    let masks: u64 = rounds(300, 2_000);
    while with_quorum < masks {
        // Links are open with a probability of three quarters: with even odds, few masks have a quorum.
        let mask = Mask { size: 5, open: rng.next_u64() | rng.next_u64() };
        let first = rng.next_u64() % 6;
        check(mask, (first > 0).then_some(first), rng.next_u64());
        sampled += 1;
        with_quorum += u64::from(mask.has_quorum(None));
    }
    assert!(with_quorum < sampled, "some masks have none");
}

/// Longer than any election timeout.
const REQUEST_TICKS: u32 = 3 * ELECTION_TICKS;

const SEEDS: u64 = 4;

/// A few votes may split.
const TERMS_MAX: u64 = 6;
