//! The progress of an incomplete pin.

use core::time::Duration;

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_catalog::{GradualPin, MissingDagNodePart, PinId, ReadRowError};

use crate::keeper::host::KeeperCatalog;

/// The progress counters of a pin, and the time of their last change.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PinProgress {
    counts: Option<[u64; 3]>,
    since: Duration,
}

impl PinProgress {
    pub(crate) fn note(&mut self, pin: &GradualPin, now: Duration) {
        let counts = Some([pin.vertices, pin.frontier.ahead, pin.frontier.lacking]);
        if self.counts != counts {
            *self = Self { counts, since: now };
        }
    }

    pub(crate) const fn stall(&self, now: Duration) -> Duration {
        now.saturating_sub(self.since)
    }
}

/// Whether a pin waits only for absent blocks, based on its first `limit` missing DAG nodes.
pub(crate) fn is_stuck(rows: &KeeperCatalog, id: PinId, limit: u64) -> Result<bool, ReadRowError> {
    let Some(GradualPin { frontier, .. }) = rows.gradual_pin(&id)?.value else { return Ok(false) };
    if frontier.ahead != 0 || frontier.lacking == 0 {
        return Ok(false);
    }
    let mut left = frontier.lacking.min(limit) as usize;
    let mut after = None;
    while left > 0 {
        let count = left.min(LIST_LIMIT_MAX);
        let page = rows.lacking(&id, after, count)?.value;
        // The page omits the blocks that have arrived since the pin's last step. So if it lists fewer absent blocks
        // than the pin recorded, the pin can advance and isn't stuck.
        if page.items.iter().filter(|missing| missing.lack == MissingDagNodePart::Block).count() < count {
            return Ok(false);
        }
        (left, after) = (left - count, page.next);
    }
    // Check that the pin hasn't advanced meanwhile: a pinning step between the reads may have found more DAG nodes.
    Ok(rows.gradual_pin(&id)?.value.is_some_and(|pin| pin.frontier == frontier))
}
