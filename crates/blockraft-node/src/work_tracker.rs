//! Tracks work on a node's disks, so that a stopping node can wait for its end.
//!
//! An aborted task drops its values a moment later, and blocking work can't be aborted at all. The files may be opened
//! again at once, maybe in the same process, and no earlier work may touch them then.

use core::time::Duration;

use tokio::time::timeout;
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;
use tracing::warn;

/// Held by a task for as long as it works on the disks.
#[derive(Clone, Debug)]
pub(crate) struct WorkToken {
    _token: TaskTrackerToken,
}

/// Waits until all tokens are dropped.
#[derive(Debug)]
pub(crate) struct WorkTracker {
    tokens: TaskTracker,
}

impl WorkToken {
    /// Runs `work`, and holds the token until the work has ended or is dropped.
    pub(crate) async fn at<T>(self, work: impl Future<Output = T>) -> T {
        work.await
    }
}

impl WorkTracker {
    /// Returns the first token, to be cloned for every task, with its tracker.
    pub(crate) fn new() -> (WorkToken, Self) {
        let tokens = TaskTracker::new();
        (WorkToken { _token: tokens.token() }, Self { tokens })
    }

    /// Waits until all tokens are dropped and `others` has ended, for [`PATIENCE`] at most: a disk may never answer.
    pub(crate) async fn end(&self, others: impl Future<Output = ()>) {
        let all_gone = async {
            others.await;
            self.tokens.close();
            self.tokens.wait().await;
        };
        if timeout(PATIENCE, all_gone).await.is_err() {
            warn!(seconds = PATIENCE.as_secs(), "disks_still_worked_on");
        }
    }
}

/// How long a stopping node waits for work on its disks.
const PATIENCE: Duration = Duration::from_secs(5);
