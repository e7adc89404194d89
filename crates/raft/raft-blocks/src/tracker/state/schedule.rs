//! The kinds of background work, and when each may run.

use core::time::Duration;
use std::collections::BTreeMap;

/// A kind of background work on the store. Batches of repairs run concurrently with these jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum StoreJob {
    /// Put pending blocks into the store.
    Store,
    /// Remove the files of deleted blocks from the store.
    Remove,
    /// Flush the store, and then write the block list's sealed changes to the table.
    Flush,
    /// Have the member save its state.
    Save,
    /// Decide whether an unlabelled store is the member's own, by checking whether it has any of the expected blocks.
    Identify,
    /// Wait until the member has applied what was committed before its start.
    CatchUp,
    /// Check whether the store has the next page of listed blocks, as part of the startup check.
    Check,
    /// Record that the member has joined its group.
    Join,
    /// Label the store as the member's own.
    Claim,
    /// Fetch blocks from peers for reads that timed out in the local store.
    Relay,
    /// Warn of the blocks that no peer has supplied, and ask for them again.
    Retry,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum JobOutcome {
    Done,
    /// The job is repeated after a pause.
    Failed,
}

pub(crate) const JOBS: [StoreJob; 11] = [
    StoreJob::Store,
    StoreJob::Remove,
    StoreJob::Flush,
    StoreJob::Save,
    StoreJob::Identify,
    StoreJob::CatchUp,
    StoreJob::Check,
    StoreJob::Join,
    StoreJob::Claim,
    StoreJob::Relay,
    StoreJob::Retry,
];

/// The timing of the jobs. All times count from the start of the background task.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct JobSchedule {
    /// When each running job began.
    pub(crate) running: BTreeMap<StoreJob, Duration>,
    /// When each job may run again.
    pub(crate) pauses: BTreeMap<StoreJob, Duration>,
    /// The number of consecutive failures of each job.
    pub(crate) failures: BTreeMap<StoreJob, u32>,
}

impl JobSchedule {
    pub(crate) fn end_pause(&mut self, job: StoreJob) {
        self.pauses.remove(&job);
    }

    pub(crate) fn is_free(&self, job: StoreJob, now: Duration) -> bool {
        !self.running.contains_key(&job) && self.pauses.get(&job).is_none_or(|end| *end <= now)
    }

    /// The pause before a retry of `job`, which doubles with each failure.
    pub(crate) fn backoff(&self, job: StoreJob) -> Duration {
        let failures = self.failures.get(&job).copied().unwrap_or(0);
        BACKOFF_MAX.min(BACKOFF_MIN.saturating_mul(2_u32.saturating_pow(failures)))
    }
}

pub(crate) const BACKOFF_MIN: Duration = Duration::from_secs(1);

pub(crate) const BACKOFF_MAX: Duration = Duration::from_secs(30);
