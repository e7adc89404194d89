//! Tracks work on a node's disks, so that a stopping node can wait for its end.
//!
//! An aborted task drops its values a moment later, and blocking work can't be aborted at all. The files may be opened
//! again at once, maybe in the same process, and no earlier work may touch them then.

use core::time::Duration;

use tokio::time::timeout;
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::{TaskTrackerToken, TrackedFuture};
use tracing::warn;

/// Held by a task for as long as it works on the disks.
#[derive(Clone, Debug)]
pub(crate) struct DiskWorkGuard {
    _token: TaskTrackerToken,
}

/// Lets a stopping node wait until every `DiskWorkGuard` has been dropped.
#[derive(Debug, Default)]
pub(crate) struct DiskWorkTracker {
    tokens: TaskTracker,
}

impl DiskWorkTracker {
    pub(crate) fn token(&self) -> DiskWorkGuard {
        DiskWorkGuard { _token: self.tokens.token() }
    }

    /// Wraps `work` so that it counts as disk work until it has been dropped, even if it was never polled.
    pub(crate) fn track<F: Future>(&self, work: F) -> TrackedFuture<F> {
        self.tokens.track_future(work)
    }

    /// Waits until `others` and all tracked disk work have finished, but at most [`DRAIN_TIMEOUT`], because a disk may
    /// never respond.
    pub(crate) async fn end(&self, others: impl Future<Output = ()>) {
        let all_gone = async {
            others.await;
            self.tokens.close();
            self.tokens.wait().await;
        };
        if timeout(DRAIN_TIMEOUT, all_gone).await.is_err() {
            warn!(seconds = DRAIN_TIMEOUT.as_secs(), "disks_still_worked_on");
        }
    }
}

/// How long a stopping node waits for work on its disks.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
