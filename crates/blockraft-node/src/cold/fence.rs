//! Refuses writes in a cluster that was replaced, since it could never save them to the bucket.

use core::time::Duration;
use std::sync::{Arc, OnceLock, Weak};

use blockraft_catalog::cold::Tier;
use blockraft_catalog::{AnyCommand, AnyRequest, GraphCommand, batch};
use blockraft_cold::{Gauge, Rows};
use blockraft_log::LogReader;
use blockraft_member::write_error::{Obstacle, WriteError};
use blockraft_types::{GroupId, LogIndex};
use tokio::time::{Instant, timeout_at};

use crate::peers::releases::Releases;
use crate::runtime;

#[derive(Debug)]
pub(crate) struct Fence {
    gauge: Arc<Gauge>,
    /// Leads to the catalog. Weak, because a task with a writer may end a moment after the node.
    releases: Weak<Releases>,
    /// See [`replays_attachment`].
    replays_attachment: bool,
    /// The end of the wait for the first check of the bucket.
    deadline: OnceLock<Instant>,
}

impl Fence {
    pub(crate) const fn new(gauge: Arc<Gauge>, releases: Weak<Releases>, replays_attachment: bool) -> Self {
        Self { gauge, releases, replays_attachment, deadline: OnceLock::new() }
    }

    /// Fails if the cluster was replaced. Right after a start, this waits briefly until the bucket has been checked.
    pub(crate) async fn pass(&self) -> Result<(), WriteError> {
        let attachment =
            || self.releases.upgrade()?.rows.tier().ok()?.value.filter(Tier::is_in_use).map(|tier| tier.id);
        if let Some(checked) = self.gauge.first_check()
            && (self.replays_attachment || attachment().is_some())
        {
            let deadline = *self.deadline.get_or_init(|| Instant::now() + FIRST_CHECK_TIMEOUT);
            drop(Box::pin(timeout_at(deadline, runtime::ordered(checked))).await);
        }
        if self.gauge.replaced_in().is_some_and(|id| Some(id) == attachment()) {
            return Err(WriteError::NotProposed { within: Duration::ZERO, reason: Obstacle::Replaced, leader: None });
        }
        Ok(())
    }
}

/// Whether only the log shows that the cluster has a bucket: after a crash, the catalog may be older than the attachment.
pub(crate) fn replays_attachment(rows: &Rows, log: &dyn LogReader, group: GroupId, last: LogIndex) -> bool {
    if rows.tier().is_ok_and(|tier| tier.value.is_some_and(|tier| tier.is_in_use())) {
        return false;
    }
    let is_cold = |request: &AnyRequest| matches!(request.command, AnyCommand::Graph(GraphCommand::Cold(_)));
    let mut next = rows.state().position.index.next();
    // The driver reads the same entries, and reports a failure.
    while let Ok(entries) = log.entries(group, next, last, READ_BYTES_MAX)
        && let Some(end) = entries.last()
    {
        if entries.iter().any(|entry| batch::decode_any(&entry.body).is_ok_and(|batch| batch.iter().any(is_cold))) {
            return true;
        }
        next = end.head.position.index.next();
    }
    false
}

const READ_BYTES_MAX: u64 = 4 << 20;

/// A cluster that starts during a bucket outage must still accept writes.
const FIRST_CHECK_TIMEOUT: Duration = Duration::from_secs(3);
