//! Refuses writes in a cluster that was replaced, since it could never save them to the bucket.

use core::time::Duration;
use std::sync::{Arc, OnceLock};

use blockraft_catalog::cold::Tier;
use blockraft_cold::{Gauge, Rows};
use blockraft_member::write_error::{Obstacle, WriteError};
use tokio::time::{Instant, timeout_at};

use crate::runtime;

#[derive(Debug)]
pub(crate) struct Fence {
    gauge: Arc<Gauge>,
    rows: Rows,
    /// The end of the wait for the first check of the bucket.
    deadline: OnceLock<Instant>,
}

impl Fence {
    pub(crate) const fn new(gauge: Arc<Gauge>, rows: Rows) -> Self {
        Self { gauge, rows, deadline: OnceLock::new() }
    }

    /// Fails if the cluster was replaced. Right after a start, this waits briefly until the bucket has been checked.
    pub(crate) async fn pass(&self) -> Result<(), WriteError> {
        let attachment = || self.rows.tier().ok()?.value.filter(Tier::is_in_use).map(|tier| tier.id);
        if let Some(checked) = self.gauge.first_check()
            && attachment().is_some()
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

/// A cluster that starts during a bucket outage must still accept writes.
const FIRST_CHECK_TIMEOUT: Duration = Duration::from_secs(3);
