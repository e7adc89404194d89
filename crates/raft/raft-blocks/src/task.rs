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
use crate::tracker::StoreJob;

pub(crate) struct StoreTask<B: BlockStoreBackend> {
    replica: Arc<BlockStoreReplica<B>>,
    peers: Arc<Peers>,
    repairs: RepairRunner<B>,
}

impl<B: BlockStoreBackend> StoreTask<B> {
    pub(crate) fn new(replica: Arc<BlockStoreReplica<B>>, peers: Arc<Peers>) -> Self {
        replica.tracker.write().set_has_task(true);
        Self { repairs: RepairRunner::new(Arc::clone(&replica), Arc::clone(&peers)), replica, peers }
    }

    /// Runs the background jobs and repairs. Returns only if the store or the block list has failed.
    pub(crate) async fn run(self) -> io::Error {
        let mut running = FuturesUnordered::new();
        let mut announced = None;
        let error = loop {
            if !self.replica.tracker.read().is_recognised() {
                let has_recognised_peer = self.peers.has_recognised_peer();
                self.replica.tracker.write().set_has_recognised_peer(has_recognised_peer);
            }
            let now = Instant::now();
            running.extend(self.due_jobs(now).into_iter().map(|job| self.run_job(job).left_future()));
            match self.repairs.due_batches() {
                Ok(batches) => running.extend(batches.into_iter().map(|keys| self.repairs.run(keys).right_future())),
                Err(error) => break error,
            }
            let report = self.replica.tracker.read().report();
            let news = Some((report.health.is_complete(), report.health.is_full, report.is_recognised));
            self.peers.announce(core::mem::replace(&mut announced, news) != news);
            self.repairs.log_end(&report);

            let deadline = self.replica.tracker.read().next_deadline(now).unwrap_or(now + TICK).min(now + TICK);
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

    fn due_jobs(&self, now: Instant) -> Vec<StoreJob> {
        let mut tracker = self.replica.tracker.write();
        core::iter::from_fn(|| tracker.begin_job(now)).collect()
    }

    async fn run_job(&self, job: StoreJob) -> io::Result<()> {
        let has_succeeded = self.attempt(job).await?;
        self.replica.tracker.write().end_job(job, !has_succeeded, Instant::now());
        Ok(())
    }

    /// Runs `job` once. Returns false if it should be repeated after a pause. An error stops the member.
    async fn attempt(&self, job: StoreJob) -> io::Result<bool> {
        let replica = &self.replica;
        if matches!(job, StoreJob::Store | StoreJob::Remove | StoreJob::Flush) {
            self.peers.simulated_delay().await;
        }
        match job {
            StoreJob::Store => {
                let mark = replica.tracker.read().pending_mark();
                return replica.spawn(move |replica| replica.store_pending(mark)).await;
            }
            StoreJob::Remove => replica.spawn(BlockStoreReplica::remove_some).await?,
            StoreJob::Flush => replica.spawn(BlockStoreReplica::flush).await?,
            StoreJob::Save => return Ok(save(replica, &self.peers).await),
            StoreJob::Identify => return Ok(is_recorded(replica.spawn(BlockStoreReplica::identify).await)),
            StoreJob::CatchUp => {
                self.peers.caught_up().await;
                replica.tracker.write().caught_up();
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
        let tracker = self.replica.tracker.read();
        let blocks = tracker.list().rows.count(KeySet::Missing);
        let report = tracker.report();
        drop(tracker);
        warn!(blocks, lost = report.health.lost, %example, error = report.error.map(display), "block_store_incomplete");
        if !report.is_recognised && report.unconfirmed_losses > 0 {
            warn!(blocks = report.unconfirmed_losses, "block_store_not_recognised");
        }
    }
}

impl<B: BlockStoreBackend> Drop for StoreTask<B> {
    fn drop(&mut self) {
        self.replica.tracker.write().set_has_task(false);
        self.replica.requests.lock().clear();
    }
}

/// Removes the files of recently deleted blocks before a shutdown. Blocks that aren't in the store yet are written
/// afterwards, when the member saves its state for the last time.
pub(crate) async fn finish<B: BlockStoreBackend>(replica: Arc<BlockStoreReplica<B>>, peers: Arc<Peers>) {
    if replica.tracker.read().list().rows.count(KeySet::Deleted) > 0 {
        if !replica.tracker.read().has_caught_up() && timeout(LAST_CATCH_UP, peers.caught_up()).await.is_ok() {
            replica.tracker.write().caught_up();
        }
        if replica.tracker.read().has_unsaved_deletes() {
            save(&replica, &peers).await;
        }
        // Remove files until none is due. The first call also waits for any removal that the background task has left
        // running.
        while replica.spawn(BlockStoreReplica::remove_some).await.is_ok() && replica.tracker.read().is_removal_due() {}
    }
    if replica.tracker.read().has_stale_rows() {
        save(&replica, &peers).await;
    }
}

async fn save<B: BlockStoreBackend>(replica: &BlockStoreReplica<B>, peers: &Peers) -> bool {
    let save = replica.tracker.write().begin_save();
    match peers.save_state().await {
        Ok(true) => {
            replica.tracker.write().saved(&save);
            return true;
        }
        Ok(false) => {}
        Err(error) => {
            warn!(%error, "snapshot_not_written");
            if is_refusal(&error) {
                replica.tracker.write().save_refused();
            }
        }
    }
    false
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
