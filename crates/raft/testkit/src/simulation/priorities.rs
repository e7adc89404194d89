//! Gives the members leader priorities in some runs.

use std::collections::BTreeMap;

use blockraft_raft::{NodeId, Term};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

pub(crate) struct LeaderPriorities {
    /// By id, repeating. `None` in a run without priorities.
    table: Option<[i32; 16]>,
    /// By target of an explicit transfer: the last term for which the transfer may override the priorities.
    pub(crate) overrides: Mutex<BTreeMap<NodeId, Term>>,
}

impl LeaderPriorities {
    /// Uses a random stream of its own, so that it doesn't change the seed's other choices.
    pub(crate) fn new(seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(!seed);
        let table = rng.random_ratio(1, 4).then(|| core::array::from_fn(|_| rng.random_range(-1..3)));
        Self { table, overrides: Mutex::default() }
    }

    pub(crate) fn of(&self, id: NodeId) -> i32 {
        self.table.map_or(0, |table| table[id.0 as usize % table.len()])
    }
}
