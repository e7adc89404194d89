//! Refuses writes once the stopping voters are about to break the quorum, because no restore point could include those
//! writes.

use core::time::Duration;
use std::collections::BTreeMap;

use blockraft_catalog::tiering::{RestorePointHistory, TierPhase};
use blockraft_catalog::{AnyCommand, DagCommand, Request, RequestCommand};
use blockraft_node_core::tiering::TieringCatalog;
use blockraft_types::{Incarnation, NodeId};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::driver::NodeDriver;

/// The instant at which this node learned that stopping voters will break the quorum.
#[derive(Debug, Default)]
pub(crate) struct QuorumShutdownGate(Mutex<Option<Instant>>);

impl QuorumShutdownGate {
    pub(crate) fn is_closed(&self, rows: &TieringCatalog, driver: &NodeDriver) -> bool {
        let ends = history(rows).is_some_and(|it| ends_quorum(&it, driver));
        let mut since = self.0.lock();
        *since = ends.then(|| since.unwrap_or_else(Instant::now));
        since.is_some_and(|since| since.elapsed() < CLOSED_MAX)
    }
}

/// Whether the command is allowed while the `QuorumShutdownGate` refuses writes. Tiering commands are allowed, because
/// they end that refusal. So is raising the cluster version, because tiering commands wait for it.
pub(crate) const fn passes(request: &Request) -> bool {
    matches!(
        request.command,
        AnyCommand::Dag(DagCommand::Cold(_) | DagCommand::Request(RequestCommand::RaiseVersion(_)))
    )
}

/// The cluster's restore point history; `None` unless the cluster is currently saving restore points to a bucket.
pub(crate) fn history(rows: &TieringCatalog) -> Option<RestorePointHistory> {
    rows.tier().ok()?.value.filter(|tier| tier.phase == TierPhase::Attached && !tier.is_moving())?.history
}

/// Whether too few voters remain for a quorum, not counting those that have announced their stop.
pub(crate) fn ends_quorum(history: &RestorePointHistory, driver: &NodeDriver) -> bool {
    let ends = |half: &BTreeMap<NodeId, Incarnation>| {
        !half.is_empty() && half.len() <= 2 * half.keys().filter(|node| history.is_stopping(**node)).count()
    };
    let memberships = driver.memberships();
    let in_force = memberships.borrow();
    ends(&in_force.membership.voters) || ends(&in_force.membership.outgoing)
}

/// The maximum time for which the `QuorumShutdownGate` refuses writes; longer than a shutdown takes. Without this
/// limit, a restarted voter that fails to withdraw its stop notice, for example on a full disk, could block writes
/// indefinitely.
const CLOSED_MAX: Duration = Duration::from_secs(30);
