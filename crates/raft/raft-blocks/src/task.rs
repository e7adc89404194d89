//! The background task of a member. It starts the jobs that [`BlockTracker`](crate::tracker::BlockTracker) finds due, and reports their end.

use core::time::Duration;
use std::io;
use std::sync::Arc;

use blockraft_raft::Peers;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use tokio::time::{Instant, sleep_until, timeout};
use tracing::{error, warn};

use crate::backend::{BlockStoreBackend, is_refusal};
use crate::repair::RepairRunner;
use crate::replica::{BlockStoreReplica, needs_restart};
use crate::rows::KeySet;
use crate::tracker::effect::Action;
use crate::tracker::event::{Event, SaveResult};
use crate::tracker::state::schedule::{JobOutcome, StoreJob};

pub(crate) struct StoreTask<B: BlockStoreBackend> {
    replica: Arc<BlockStoreReplica<B>>,
    peers: Arc<Peers>,
    repairs: RepairRunner<B>,
    /// The origin of the tracker's times.
    start: Instant,
}

impl<B: BlockStoreBackend> StoreTask<B> {
    pub(crate) fn new(replica: Arc<BlockStoreReplica<B>>, peers: Arc<Peers>) -> Self {
        replica.owner.tell(Event::TaskStarted);
        Self {
            repairs: RepairRunner::new(Arc::clone(&replica), Arc::clone(&peers)),
            replica,
            peers,
            start: Instant::now(),
        }
    }

    /// Runs the background jobs and repairs. Returns only if the store or the block list has failed.
    pub(crate) async fn run(self) -> io::Error {
        let mut running = FuturesUnordered::new();
        let mut announced = None;
        let error = loop {
            if !self.replica.view().status().report.is_recognised {
                let has_recognised_peer = self.peers.has_recognised_peer();
                self.replica.owner.tell(Event::PeersSeen { has_recognised_peer });
            }
            let now = Instant::now();
            let (jobs, deadline) = self.due_jobs(now);
            running.extend(jobs.into_iter().map(|job| self.run_job(job).left_future()));
            match self.repairs.due_batches() {
                Ok(batches) => running
                    .extend(batches.into_iter().map(|(ticket, keys)| self.repairs.run(ticket, keys).right_future())),
                Err(error) => break error,
            }
            let report = self.replica.view().report();
            let news = Some((report.health.is_complete(), report.health.is_full, report.is_recognised));
            self.peers.announce(core::mem::replace(&mut announced, news) != news);
            self.repairs.log_end(&report);

            let result = tokio::select! {
                biased;
                Some(result) = running.next() => result,
                () = self.replica.wake.notified() => Ok(()),
                () = sleep_until(deadline) => Ok(()),
            };
            if let Err(error) = result.and_then(|()| self.replica.check_failure()) {
                break error;
            }
        };
        error!(%error, "block_store_repair_failed");
        needs_restart(error)
    }

    /// Returns the jobs to start now, and the time at which to ask again.
    fn due_jobs(&self, now: Instant) -> (Vec<StoreJob>, Instant) {
        let mut jobs = Vec::new();
        loop {
            let action = self.replica.owner.tell(Event::JobRequested { now: now.duration_since(self.start) });
            if let Some(Action::StartJob(job)) = action {
                jobs.push(job);
            } else if let Some(Action::WaitUntil(end)) = action {
                return (jobs, (self.start + end).min(now + TICK));
            } else {
                return (jobs, now + TICK);
            }
        }
    }

    async fn run_job(&self, job: StoreJob) -> io::Result<()> {
        let outcome = if self.attempt(job).await? { JobOutcome::Done } else { JobOutcome::Failed };
        self.replica.owner.handle(Event::JobEnded { job, outcome, now: self.start.elapsed() }).map(drop)
    }

    /// Runs `job` once. Returns false if it should be repeated after a pause. An error stops the member.
    async fn attempt(&self, job: StoreJob) -> io::Result<bool> {
        let replica = &self.replica;
        if matches!(job, StoreJob::Store | StoreJob::Remove | StoreJob::Flush) {
            self.peers.simulated_delay().await;
        }
        match job {
            StoreJob::Store => {
                let end = replica.view().status().queue_end;
                return replica.spawn(move |replica| replica.store_pending(end)).await;
            }
            StoreJob::Remove => replica.spawn(BlockStoreReplica::remove_some).await?,
            StoreJob::Flush => replica.spawn(BlockStoreReplica::flush).await?,
            StoreJob::Save => return Ok(save(replica, &self.peers).await),
            StoreJob::Identify => return Ok(is_recorded(replica.spawn(BlockStoreReplica::identify).await)),
            StoreJob::CatchUp => {
                self.peers.caught_up().await;
                replica.owner.tell(Event::CaughtUp);
            }
            StoreJob::Check => replica.spawn(BlockStoreReplica::check_page).await?,
            StoreJob::Join => {
                let joined = replica.spawn(|replica| replica.change_record(|record| record.is_joining = false));
                return Ok(is_recorded(joined.await));
            }
            StoreJob::Claim => return Ok(is_recorded(replica.spawn(BlockStoreReplica::claim).await)),
            StoreJob::Relay => self.repairs.relay().await?,
            StoreJob::Retry => {
                self.warn_of_missing_blocks();
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn warn_of_missing_blocks(&self) {
        let Some(example) = self.replica.list(KeySet::Missing, None).next() else { return };
        let blocks = self.replica.view().status().counts.missing;
        let report = self.replica.view().report();
        warn!(blocks, lost = report.health.lost, %example, error = report.error.map(display), "block_store_incomplete");
        if !report.is_recognised && report.unconfirmed_losses > 0 {
            warn!(blocks = report.unconfirmed_losses, "block_store_not_recognised");
        }
    }
}

impl<B: BlockStoreBackend> Drop for StoreTask<B> {
    fn drop(&mut self) {
        self.replica.owner.tell(Event::TaskStopped);
        self.replica.requests.lock().clear();
    }
}

/// Removes the files of recently deleted blocks before a shutdown. Blocks that aren't in the store yet are written
/// afterwards, when the member saves its state for the last time.
pub(crate) async fn finish<B: BlockStoreBackend>(replica: Arc<BlockStoreReplica<B>>, peers: Arc<Peers>) {
    let status = replica.view().status();
    if status.counts.deleted > 0 {
        if !status.has_caught_up && timeout(LAST_CATCH_UP, peers.caught_up()).await.is_ok() {
            replica.owner.tell(Event::CaughtUp);
        }
        if replica.view().status().has_unsaved_deletes {
            save(&replica, &peers).await;
        }
        // Remove files until none is due. The first call also waits for any removal that the background task has left
        // running.
        while replica.spawn(BlockStoreReplica::remove_some).await.is_ok() && replica.view().status().is_removal_due {}
    }
    if replica.view().status().has_stale_rows {
        save(&replica, &peers).await;
    }
}

async fn save<B: BlockStoreBackend>(replica: &BlockStoreReplica<B>, peers: &Peers) -> bool {
    let Some(Action::Save(ticket)) = replica.owner.tell(Event::SaveRequested) else { return false };
    let result = match peers.save_state().await {
        Ok(true) => SaveResult::Saved,
        Ok(false) => SaveResult::Failed,
        Err(error) => {
            warn!(%error, "snapshot_not_written");
            if is_refusal(&error) { SaveResult::NoSpace } else { SaveResult::Failed }
        }
    };
    replica.owner.tell(Event::SaveEnded(ticket, result));
    result == SaveResult::Saved
}

/// Returns whether the store's ownership label and record were updated. An error is only logged, so that the job is
/// retried: the member's directory may be temporarily full.
fn is_recorded(result: io::Result<()>) -> bool {
    result.inspect_err(|error| warn!(%error, "block_store_not_labelled")).is_ok()
}

/// How often the task polls for changes that it isn't notified of, such as a peer's report.
const TICK: Duration = Duration::from_secs(1);

/// How long a shutdown waits for a just-started member to catch up with the log, which it must do before it removes the
/// files of deleted blocks.
const LAST_CATCH_UP: Duration = Duration::from_millis(100);
