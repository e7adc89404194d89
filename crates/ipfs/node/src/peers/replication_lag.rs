//! Watches the replication lag of the members while this node leads.
//!
//! The data plane measures the lag. One warning is logged when too few voters are up to date to tolerate a failure, and
//! one message when enough have caught up again.

use core::time::Duration;
use std::sync::Arc;

use blockraft_catalog::{CatalogReader, Table};
use blockraft_core::Status as CoreStatus;
use blockraft_node_core::payloads::{ExchangeInput, QuorumSafetyMargin, ReplicationLagInputs, reserve};
use blockraft_types::Role;
use tokio::sync::watch;
use tokio::time::{MissedTickBehavior, interval};
use tracing::{info, warn};

use crate::driver::NodeDriver;

/// Checks the replication lag periodically until the driver has stopped.
pub(crate) async fn watch_lag(
    driver: NodeDriver,
    rows: CatalogReader<Arc<dyn Table>>,
    exchange: watch::Receiver<blockraft_node_core::payloads::ExchangeStatus>,
) {
    let mut looks = interval(POLL_PERIOD);
    looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut report = ReplicationLagReporter::default();
    loop {
        looks.tick().await;
        let core = driver.status().core;
        let lags = exchange.borrow().lags.clone();
        let seen = (core.role == Role::Leader && !lags.is_empty()).then(|| reserve(&core.membership, &lags));
        match report.observe(seen.as_ref()) {
            Some(QuorumMarginChange::Short) => {
                warn!(node = core.id.0, reserve = ?seen, debts = ?lags, "too_few_voters_close");
            }
            Some(QuorumMarginChange::Enough) => info!(node = core.id.0, "enough_voters_close"),
            None => {}
        }
        if driver.gate(ExchangeInput::Measured { lag_inputs: measure(&core, rows.state().bytes) }.into()).is_err() {
            return;
        }
    }
}

/// Collects the log indexes and the state size from which the data plane computes each member's lag; `None` unless this
/// node is the leader.
fn measure(core: &CoreStatus, state_bytes: u64) -> Option<ReplicationLagInputs> {
    if core.role != Role::Leader {
        return None;
    }
    let last = core.last.index;
    let compacted = core.anchor.index;
    let others = core.progress.iter().map(|(node, progress)| (*node, progress.match_index));
    Some(ReplicationLagInputs { matched: others.chain([(core.id, last)]).collect(), compacted, last, state_bytes })
}

/// Decides when to log that too few, or again enough, voters are up to date. A change must persist for several checks,
/// because a newly elected leader doesn't know its followers' progress yet.
#[derive(Debug, Default)]
struct ReplicationLagReporter {
    /// Whether the last report said that too few voters are up to date.
    is_reported_short: bool,
    /// The number of consecutive lag checks whose result differs from `is_reported_short`.
    looks: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum QuorumMarginChange {
    Short,
    Enough,
}

impl ReplicationLagReporter {
    fn observe(&mut self, seen: Option<&QuorumSafetyMargin>) -> Option<QuorumMarginChange> {
        let Some(seen) = seen else {
            // Reset the reporter, since there is no lag to report: another member is the leader, or the lag hasn't been
            // measured yet.
            *self = Self::default();
            return None;
        };
        let is_short = matches!(seen, QuorumSafetyMargin::Short { .. });
        self.looks = if is_short == self.is_reported_short { 0 } else { self.looks + 1 };
        if self.looks < LOOKS_MIN {
            return None;
        }
        *self = Self { is_reported_short: is_short, looks: 0 };
        Some(if is_short { QuorumMarginChange::Short } else { QuorumMarginChange::Enough })
    }
}

/// The interval between two lag checks.
const POLL_PERIOD: Duration = Duration::from_secs(1);

/// The number of consecutive lag checks that must agree before a change is logged.
const LOOKS_MIN: u32 = 3;

#[cfg(test)]
mod tests;
