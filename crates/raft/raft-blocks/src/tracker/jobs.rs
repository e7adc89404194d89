//! When each kind of background work is due. Different jobs run at the same time, but only one of each kind.

use core::time::Duration;

use crate::tracker::BlockTracker;
use crate::tracker::effect::{Action, Effect, Effects};
use crate::tracker::queue::RepairQueue;
use crate::tracker::state::schedule::{BACKOFF_MIN, JOBS, JobOutcome, StoreJob};
use crate::tracker::state::{RestorePhase, StartupPhase};

impl<Block: Clone, Waiter> BlockTracker<Block, Waiter> {
    /// Forgets the jobs and repairs of a background task that has stopped, and releases all waiting reads.
    pub(super) fn task_stopped(&mut self, effects: &mut Effects<Block, Waiter>) {
        self.schedule = None;
        let waiters = core::mem::replace(&mut self.queue, RepairQueue::new()).into_waiters();
        effects.push(Effect::WakeReads(waiters));
    }

    /// Whether a repair or a job is waiting for the background task to start it.
    pub(crate) fn has_waiting_work(&self) -> bool {
        let Some(schedule) = &self.schedule else { return false };
        self.has_queued_repairs() || JOBS.iter().any(|job| self.is_due(*job) && !schedule.running.contains_key(job))
    }

    /// Starts the next job that is due, or else says when a pause ends.
    pub(super) fn begin_job(&mut self, now: Duration) -> Option<Action<Block, Waiter>> {
        self.plan_retry(now);
        let schedule = self.schedule.as_ref()?;
        let Some(job) = JOBS.into_iter().find(|job| self.is_due(*job) && schedule.is_free(*job, now)) else {
            return schedule.pauses.values().copied().filter(|end| now < *end).min().map(Action::WaitUntil);
        };
        self.schedule.as_mut()?.running.insert(job, now);
        if job == StoreJob::Retry {
            self.queue.request_pass();
        }
        Some(Action::StartJob(job))
    }

    pub(super) fn end_job(&mut self, job: StoreJob, outcome: JobOutcome, now: Duration) {
        let Some(schedule) = &mut self.schedule else { return };
        let has_failed = outcome == JobOutcome::Failed;
        let duration = schedule.running.remove(&job).map_or(Duration::ZERO, |began| now.saturating_sub(began));
        let pause = match job {
            StoreJob::Retry => None,
            StoreJob::Store if has_failed => Some(BACKOFF_MIN),
            _ if has_failed => Some(schedule.backoff(job)),
            // Pause between write batches, since a store may sync each one. More puts then share each sync, and fewer
            // of the log's syncs have to wait for the disk.
            StoreJob::Store => Some(STORE_PAUSE_MAX.min(16 * duration)),
            // Pause for several times the save's duration: if the replicated block list is kept in memory, each save
            // rewrites all of it, and saves must not keep the disk busy.
            StoreJob::Save => Some(SAVE_PAUSE_MIN.max(4 * duration)),
            // Pause for as long as this step of the startup check took, so that the disk is idle half of the time.
            StoreJob::Check => Some(duration),
            _ => None,
        };
        schedule.pauses.remove(&job);
        schedule.pauses.extend(pause.map(|pause| (job, now + pause)));
        let failures = schedule.failures.entry(job).or_default();
        *failures = if has_failed { failures.saturating_add(1) } else { 0 };
    }

    fn is_due(&self, job: StoreJob) -> bool {
        match job {
            StoreJob::Store => self.pending_writes.count() > 0 && self.may_store(),
            StoreJob::Remove => self.is_removal_due(),
            StoreJob::Flush => self.is_flush_due() || self.unflushed_repairs() > 0 && self.queue.batches() == 0,
            StoreJob::Save => self.is_save_due(),
            StoreJob::Identify => self.is_identification_due(),
            StoreJob::CatchUp => !self.has_caught_up(),
            StoreJob::Check => matches!(self.startup, StartupPhase::Checking { .. }) && !self.ownership.is_undecided(),
            StoreJob::Join => self.ownership.is_joining() && self.startup == StartupPhase::Ready,
            StoreJob::Claim => self.is_claim_due(),
            StoreJob::Relay => self.queue.has_relays(),
            StoreJob::Retry => self.has_unsupplied_blocks(),
        }
    }

    /// Whether blocks are still missing although a repair has been attempted for each of them.
    fn has_unsupplied_blocks(&self) -> bool {
        let is_idle = self.queue.is_idle() && self.queue.batches() == 0 && self.restore == RestorePhase::Finished;
        is_idle && self.counts.missing > 0
    }

    /// Schedules the next attempt to fetch blocks that are still missing. The backoff begins only once the previous
    /// attempt has ended.
    fn plan_retry(&mut self, now: Duration) {
        let is_needed = self.has_unsupplied_blocks();
        let Some(schedule) = &mut self.schedule else { return };
        if self.counts.missing == 0 {
            schedule.pauses.remove(&StoreJob::Retry);
            schedule.failures.remove(&StoreJob::Retry);
        } else if is_needed && !schedule.pauses.contains_key(&StoreJob::Retry) {
            schedule.pauses.insert(StoreJob::Retry, now + schedule.backoff(StoreJob::Retry));
        }
    }
}

const STORE_PAUSE_MAX: Duration = Duration::from_millis(20);

/// The minimum pause between two saves of the member's state. It lets many deletes share one save, but delays freeing
/// their disk space by about this long.
const SAVE_PAUSE_MIN: Duration = Duration::from_secs(1);
