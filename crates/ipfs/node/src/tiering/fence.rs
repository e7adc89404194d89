//! Refuses writes once another cluster has taken over this cluster's bucket, since the writes could never be saved
//! there.
//!
//! After a start, writes wait until the member has caught up with the log, and then up to three seconds for a check of
//! the bucket. If the bucket is unreachable, the last result recorded in the catalog applies.

use core::time::Duration;
use std::sync::{Arc, OnceLock, Weak};

use blockraft_catalog::tiering::BucketTier;
use blockraft_catalog::{AnyCommand, DagCommand, Request, batch};
use blockraft_log::LogReader;
use blockraft_node_core::member::write_error::{NotProposedReason, WriteError};
use blockraft_node_core::tiering::{TieringCatalog, TieringState};
use blockraft_types::{GroupId, LogIndex};
use tokio::time::{Instant, timeout, timeout_at};

use crate::runtime;

#[derive(Debug)]
pub(crate) struct BucketFence {
    gauge: Arc<TieringState>,
    /// A weak reference, so that a task that holds a writer and exits shortly after the node doesn't keep the catalog
    /// open.
    rows: Weak<TieringCatalog>,
    /// See [`starts_with_bucket`].
    starts_with_bucket: bool,
    /// When callers stop waiting for the node's first check of the bucket. Set by the first caller that waits.
    deadline: OnceLock<Instant>,
    /// How long a write waits for the node to catch up.
    request_timeout: Duration,
}

impl BucketFence {
    pub(crate) const fn new(
        gauge: Arc<TieringState>,
        rows: Weak<TieringCatalog>,
        starts_with_bucket: bool,
        request_timeout: Duration,
    ) -> Self {
        Self { gauge, rows, starts_with_bucket, deadline: OnceLock::new(), request_timeout }
    }

    /// Fails if another cluster has replaced this one as the bucket's user. Right after a start, this waits until the
    /// node has caught up and checked the bucket. The time of the first attempt to check it doesn't count against the
    /// request timeout.
    pub(crate) async fn pass(&self) -> Result<(), WriteError> {
        let refusal = |within, reason| WriteError::NotProposed { within, reason, leader: None };
        let decide =
            || if self.knows_replaced() { Err(refusal(Duration::ZERO, NotProposedReason::Replaced)) } else { Ok(()) };
        self.await_first_check().await;
        if let Some(informed) = self.gauge.first_result()
            && self.may_have_bucket()
        {
            // If the cluster is already known to be replaced, refuse at once instead of waiting for a quorum.
            decide()?;
            let waited = Box::pin(timeout(self.request_timeout, runtime::ordered(informed))).await;
            waited.map_err(|_| refusal(self.request_timeout, NotProposedReason::NoLeader))?;
        }
        decide()
    }

    /// See [`Node::is_replaced`](crate::Node::is_replaced). Waits for no quorum.
    pub(crate) async fn is_replaced(&self) -> bool {
        self.await_first_check().await;
        if let Some(rows) = self.rows.upgrade() {
            // Reload from the catalog whether another cluster has taken over the bucket. After a read error, the
            // previous result stays in force.
            drop(self.gauge.read_replacement(&rows));
        }
        self.knows_replaced()
    }

    async fn await_first_check(&self) {
        if let Some(checked) = self.gauge.first_check()
            && self.may_have_bucket()
        {
            let deadline = *self.deadline.get_or_init(|| Instant::now() + TieringState::FIRST_CHECK_TIMEOUT);
            drop(Box::pin(timeout_at(deadline, runtime::ordered(checked))).await);
        }
    }

    fn knows_replaced(&self) -> bool {
        self.gauge.replaced_in().is_some_and(|id| Some(id) == self.attachment())
    }

    fn may_have_bucket(&self) -> bool {
        self.starts_with_bucket || self.attachment().is_some()
    }

    fn attachment(&self) -> Option<u64> {
        self.rows.upgrade()?.tier().ok()?.value.filter(BucketTier::is_in_use).map(|tier| tier.id)
    }
}

/// Whether the cluster may have a bucket at startup, according to the catalog or the unapplied log. The catalog alone
/// isn't enough: after a crash it may predate the attachment, and it may pass through a detachment while the log is
/// replayed.
pub(crate) fn starts_with_bucket(rows: &TieringCatalog, log: &dyn LogReader, group: GroupId, last: LogIndex) -> bool {
    if rows.tier().is_ok_and(|tier| tier.value.is_some_and(|tier| tier.is_in_use())) {
        return true;
    }
    let is_cold = |request: &Request| matches!(request.command, AnyCommand::Dag(DagCommand::Cold(_)));
    let mut next = rows.state().position.index.next();
    // A log read error can be ignored here: the driver reads the same entries, and reports it.
    while let Ok(entries) = log.entries(group, next, last, READ_BYTES_MAX)
        && let Some(end) = entries.last()
    {
        if entries.iter().any(|entry| batch::decode(&entry.body).is_ok_and(|batch| batch.iter().any(is_cold))) {
            return true;
        }
        next = end.head.position.index.next();
    }
    false
}

const READ_BYTES_MAX: u64 = 4 << 20;
