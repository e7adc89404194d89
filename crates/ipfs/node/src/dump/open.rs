//! The catalog dumps that backup clients are reading. Each has a thread that owns a view of the catalog, and a *hold*
//! that delays log compaction.
//!
//! The hold keeps the payloads of blocks that are deleted during a backup. A backup is correct even without the hold: a
//! client that misses a block opens a newer dump. So the hold ends as soon as it costs the node too much.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;

use blockraft_catalog::{CatalogReader, ReadRowError, Table};
use blockraft_node_core::payloads::ExchangeStatus;
use blockraft_node_core::payloads::status::StoreStatus;
use blockraft_types::LogIndex;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use crate::data_plane::log_holds::LogCompactionHolds;
use crate::read::read_error::ReadError;
use crate::runtime;
use crate::work_tracker::DiskWorkGuard;

/// The catalog dumps that are open for backups on one node.
#[derive(Debug)]
pub(crate) struct OpenDumps {
    rows: CatalogReader<Arc<dyn Table>>,
    holds: LogCompactionHolds,
    status: watch::Receiver<ExchangeStatus>,
    /// The open dumps; `None` once the node stops.
    running: Mutex<Option<RunningDumps>>,
}

#[derive(Debug)]
struct RunningDumps {
    /// Each dump's id and request channel, least recently used first.
    dumps: VecDeque<(u64, SyncSender<DumpWorkerRequest>)>,
    work_token: DiskWorkGuard,
}

/// A backup client's request to the thread that serves its dump.
#[derive(Debug)]
pub(crate) enum DumpWorkerRequest {
    Page { number: u64, reply: oneshot::Sender<Result<Bytes, ReadRowError>> },
    KeepOpen,
}

impl OpenDumps {
    pub(crate) fn new(
        work_token: DiskWorkGuard,
        rows: CatalogReader<Arc<dyn Table>>,
        holds: LogCompactionHolds,
        status: watch::Receiver<ExchangeStatus>,
    ) -> Self {
        Self { rows, holds, status, running: Mutex::new(Some(RunningDumps { dumps: VecDeque::new(), work_token })) }
    }

    /// Opens a dump of the present state. Beyond [`DUMPS_MAX`], the least recently used dump ends.
    pub(crate) fn open(&self, dump: u64) -> Result<(), ReadError> {
        let mut running = self.running.lock();
        let RunningDumps { dumps, work_token } = running.as_mut().ok_or(ReadError::Stopping)?;
        let (sender, calls) = sync_channel(1);
        // Start retaining the log before the view is opened, so that no later delete is compacted and its block
        // reclaimed.
        let hold = Some(self.holds.hold(self.rows.state().position.index));
        let rows = self.rows.clone();
        let status = self.status.clone();
        let work_token = work_token.clone();
        let server = DumpWorker { calls, hold, since: Instant::now(), rows, status, _work_token: work_token };
        let spawned = runtime::spawn_thread("dump", move || server.run());
        spawned.map_err(|error| ReadError::Storage { what: format!("starting a thread: {error}") })?;
        dumps.retain(|(id, _)| *id != dump);
        dumps.push_back((dump, sender));
        dumps.drain(..dumps.len().saturating_sub(DUMPS_MAX));
        Ok(())
    }

    /// Passes a request to the dump's thread. Drops the request if the dump is closed or its thread is busy.
    pub(crate) fn call(&self, dump: u64, call: DumpWorkerRequest) {
        if let Some(RunningDumps { dumps, .. }) = self.running.lock().as_mut()
            && let Some(used) = dumps.iter().position(|(id, _)| *id == dump).and_then(|index| dumps.remove(index))
        {
            let _ended_or_busy = used.1.try_send(call);
            dumps.push_back(used);
        }
    }

    pub(crate) fn close(&self, dump: u64) {
        self.running.lock().iter_mut().for_each(|running| running.dumps.retain(|(id, _)| *id != dump));
    }

    /// Ends all dumps, and refuses new ones.
    pub(crate) fn stop(&self) {
        *self.running.lock() = None;
    }
}

/// The thread of one dump.
struct DumpWorker {
    calls: Receiver<DumpWorkerRequest>,
    hold: Option<Arc<LogIndex>>,
    since: Instant,
    rows: CatalogReader<Arc<dyn Table>>,
    status: watch::Receiver<ExchangeStatus>,
    // Declared last, so that the storage handles are dropped before this guard reports the disk work as finished.
    _work_token: DiskWorkGuard,
}

impl DumpWorker {
    async fn run(mut self) {
        if self.send_pages().await.is_some() {
            while self.hold.is_some() && self.next_call().await.is_some() {}
        }
    }

    /// Serves pages until the client has all of them; `None` if the dump ends earlier. The catalog view is dropped when
    /// the call returns.
    async fn send_pages(&mut self) -> Option<()> {
        let rows = self.rows.clone();
        let (export, error) = rows.export().map_or_else(|error| (None, Some(error)), |export| (Some(export), None));
        let pages = error.map(Err).into_iter().chain(export.iter().flat_map(|export| export.dump()));
        let pages = pages.map(|page| page.map(|page| page.encode())).chain([Ok(Bytes::new())]);
        for (next, page) in (0..).zip(pages) {
            let DumpWorkerRequest::Page { number, reply } = self.next_call().await? else { return None };
            let is_intact = page.is_ok();
            if number != next || reply.send(page).is_err() || !is_intact {
                return None;
            }
        }
        Some(())
    }

    /// Waits for the client's next request, and meanwhile stops retaining the log if that has become too costly.
    /// Returns `None` once the dump is closed, or the client has been silent for too long.
    async fn next_call(&mut self) -> Option<DumpWorkerRequest> {
        let silent_since = Instant::now();
        while silent_since.elapsed() < SILENCE_MAX {
            if self.is_hold_too_costly() {
                self.hold = None;
            }
            match runtime::recv_timeout(&self.calls, COST_CHECKED_EVERY).await {
                Err(RecvTimeoutError::Timeout) => {}
                call => return call.ok(),
            }
        }
        None
    }

    fn is_hold_too_costly(&self) -> bool {
        let applied = self.rows.state().position.index;
        let status = self.status.borrow();
        status.store == StoreStatus::Full
            || status.names > NAMES_MAX
            || self.since.elapsed() > HOLD_TIME_MAX
            || self.hold.as_ref().is_some_and(|hold| applied.since(**hold) > status.bounds.pinned_entries_max)
    }
}

const DUMPS_MAX: usize = 4;

/// How long a dump stays open without a request. Long enough for the client to upload a pack over a slow link.
const SILENCE_MAX: Duration = Duration::from_secs(5 * 60);

const HOLD_TIME_MAX: Duration = Duration::from_secs(60 * 60);

/// A dump stops retaining the log once the data plane tracks more blocks than this. That limits memory use, since each
/// deleted block is tracked until the log is compacted.
const NAMES_MAX: usize = 500_000;

const COST_CHECKED_EVERY: Duration = Duration::from_secs(1);
