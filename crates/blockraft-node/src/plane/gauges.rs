//! Facts of the data plane that its released status has no fields for.

use std::sync::atomic::{AtomicU64, Ordering};

use blockraft_member::snapshot::{Job, block_rows};
use blockraft_types::NodeId;
use parking_lot::Mutex;

#[derive(Debug, Default)]
pub(crate) struct Gauges {
    /// The peers that reported a full store, as of the last tick.
    pub(crate) full_peers: Mutex<Vec<NodeId>>,
    snapshot_blocks: AtomicU64,
}

impl Gauges {
    /// The blocks taken from the latest snapshot.
    pub(crate) fn snapshot_blocks(&self) -> u64 {
        self.snapshot_blocks.load(Ordering::Relaxed)
    }

    /// Counts the rows of a job; for the one task that imports snapshots.
    pub(crate) fn count(&self, job: &Job) {
        let blocks = match job {
            Job::Import(chunk) => chunk.after.map_or(0, |_| self.snapshot_blocks()) + block_rows(chunk).count() as u64,
            Job::Seal(manifest) => manifest.blocks,
            Job::Clear => 0,
        };
        self.snapshot_blocks.store(blocks, Ordering::Relaxed);
    }
}
