//! The members' storages, and the random choices for damaging them.

use core::ops::Range;
use std::collections::BTreeMap;

use blockraft_raft::{MemoryStorage, NodeId};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

pub(crate) struct SimulatedDisks {
    /// Whether this simulation run injects damage into the members' log entries.
    pub(crate) damages_logs: bool,
    pub(crate) storages: Mutex<BTreeMap<NodeId, MemoryStorage>>,
    rng: Mutex<StdRng>,
}

impl SimulatedDisks {
    /// Decides whether this run damages log entries. Uses a separate random generator, so that the seed's other choices
    /// are unaffected.
    pub(crate) fn new(seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed ^ u64::from_be_bytes(*b"damaging"));
        Self { damages_logs: rng.random_ratio(1, 3), storages: Mutex::default(), rng: Mutex::new(rng) }
    }

    pub(crate) fn draw(&self, range: Range<u64>) -> u64 {
        self.rng.lock().random_range(range)
    }
}
