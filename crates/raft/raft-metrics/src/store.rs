//! Turns the status of a member's block store into gauges and a counter.

use blockraft_raft::StoreStatus;
use metrics::{Counter, Gauge};

use crate::registry::MetricsRegistry;

pub(crate) struct StoreMetrics {
    blocks: Gauge,
    missing: Gauge,
    lost: Gauge,
    working: Gauge,
    full: Gauge,
    repaired: Counter,
    /// The number of repairs already added to `repaired`. Only increases are added, so a restarted member continues the
    /// counter of its previous run.
    added: u64,
}

impl StoreMetrics {
    pub(crate) fn new(registry: &MetricsRegistry) -> Self {
        let gauge = |name, help| registry.gauge(name, help, &[]);
        let help = "1 for the block store's current state, 0 for the others.";
        let state = |state| registry.gauge("blockraft_store_state", help, &[("state", state)]);
        let help = "Missing or damaged blocks that were fetched from other members.";
        Self {
            blocks: gauge("blockraft_blocks", "Number of the group's blocks."),
            missing: gauge("blockraft_blocks_missing", "Blocks of which this member has no intact, durable copy."),
            lost: gauge("blockraft_blocks_lost", "Missing blocks that no member has."),
            working: state("working"),
            full: state("full"),
            repaired: registry.counter("blockraft_blocks_repaired_total", help, &[]),
            added: 0,
        }
    }

    pub(crate) fn record(&mut self, status: &StoreStatus) {
        self.blocks.set(status.blocks as f64);
        self.missing.set(status.health.missing.map_or(f64::NAN, |missing| missing as f64));
        self.lost.set(status.health.lost as f64);
        self.working.set(u8::from(!status.health.is_full));
        self.full.set(u8::from(status.health.is_full));
        self.repaired.increment(status.repaired.saturating_sub(self.added));
        self.added = self.added.max(status.repaired);
    }

    pub(crate) fn end(&self) {
        for gauge in [&self.blocks, &self.missing, &self.lost, &self.working, &self.full] {
            gauge.set(f64::NAN);
        }
    }
}
