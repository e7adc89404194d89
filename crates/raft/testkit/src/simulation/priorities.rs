//! Gives the members leader priorities in some runs.

use std::collections::BTreeMap;

use blockraft_raft::{NodeId, Term};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

pub(crate) struct LeaderPriorities {
    /// The members' priorities, indexed by member id modulo the length. `None` in a run without priorities.
    table: Option<[i32; 16]>,
    /// For each target of an explicit leadership transfer, the last term in which it may lead regardless of its
    /// priority.
    pub(crate) overrides: Mutex<BTreeMap<NodeId, Term>>,
}

impl LeaderPriorities {
    /// Draws the priorities, if this run has any. Uses a separate random generator, so that the seed's other choices
    /// are unaffected.
    pub(crate) fn new(seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(!seed);
        let table = rng.random_ratio(1, 4).then(|| core::array::from_fn(|_| rng.random_range(-1..3)));
        Self { table, overrides: Mutex::default() }
    }

    pub(crate) fn of(&self, id: NodeId) -> i32 {
        self.table.map_or(0, |table| table[id.0 as usize % table.len()])
    }
}
