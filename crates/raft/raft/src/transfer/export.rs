//! Sends snapshots to one member.

use core::convert::Infallible;
use core::pin::pin;
use core::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use core::time::Duration;
use std::io;
use std::sync::Arc;

use blockraft_transport::Bulk;
use blockraft_types::{LogIndex, NodeId};
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

use crate::app::App;
use crate::cancellable::cancellable;
use crate::external::lookup::snapshot_for;
use crate::external::store::SnapshotPurpose;
use crate::message::{ChunkRequest, Message};
use crate::running_member::RunningMember;
use crate::schema::MemberTypeSchema;
use crate::schema::notes::SnapshotTypes;
use crate::storage::checked_file;
use crate::storage::delays::StorageWorkKind;
use crate::storage::files::{FileStore, temporary, with_files};

pub(crate) struct SnapshotExport<A: App> {
    pub(crate) running: Arc<RunningMember<A>>,
    pub(crate) files: Arc<dyn FileStore>,
    pub(crate) schema: Arc<MemberTypeSchema>,
    pub(crate) peer: NodeId,
    pub(crate) accepts_list: bool,
    /// The receiving peer's latest chunk request, which it repeats while it waits.
    pub(crate) requests: watch::Receiver<ChunkRequest>,
}

impl<A: App> SnapshotExport<A> {
    /// Serves one transfer, until the peer has caught up, begins another transfer or falls silent.
    pub(crate) async fn run(mut self) {
        let running = Arc::clone(&self.running);
        let peer = self.peer;
        let progress = Arc::<SnapshotExportProgress>::default();
        let served = tokio::select! {
            biased;
            served = self.serve(&progress) => served,
            never = supervise(&running, peer, &progress) => match never {},
        };
        running.transfers.holds.lock().remove(&peer);
        running.transfers.log_limit.set_exported(peer, None, running.driver.status().log_bytes);
        let name = self.name();
        let served = served.and(with_files(&self.files, move |files| files.remove(&name)).await);
        if served.is_err() {
            *running.transfers.export_failure.lock() = Some(Instant::now());
        }
        let is_outrun = progress.is_outrun.load(Ordering::Relaxed);
        if let Some(error) = served.err().or_else(|| is_outrun.then(|| io::Error::other(OUTRUN))) {
            warn!(peer = peer.0, %error, "snapshot_transfer_failed");
            running.health.transfer_failed(peer, &error);
            sleep(FAILURE_PAUSE).await;
        }
    }

    async fn serve(&mut self, progress: &Arc<SnapshotExportProgress>) -> io::Result<()> {
        let first = *self.requests.borrow();
        if first.offset != 0 {
            self.send(first, 0, Vec::new()).await;
            return Ok(());
        }
        let Some((index, total, types)) = self.write(first, progress).await? else { return Ok(()) };
        *self.running.transfers.export_failure.lock() = None;
        self.running.health.transfer_succeeded(self.peer);
        info!(peer = self.peer.0, index = index.0, bytes = total, "sending_snapshot");
        let mut matched = index.previous();
        let mut goal = None;
        let mut heard = Instant::now();
        self.requests.mark_changed();
        while heard.elapsed() < SILENCE_MAX && !progress.is_outrun.load(Ordering::Relaxed) {
            if let Ok(asked) = timeout(CHECK_INTERVAL, self.requests.changed()).await {
                let fetch = *self.requests.borrow_and_update();
                if asked.is_err() || fetch.transfer != first.transfer {
                    break;
                }
                if fetch.offset == 0 {
                    Message::SnapshotTypes(types.clone()).send(self.peer, self.running.transport.as_ref());
                }
                if fetch.offset < total {
                    let chunk = self.read(fetch.offset, total).await?;
                    self.send(fetch, total, chunk).await;
                }
                heard = Instant::now();
            }
            let status = self.running.driver.status().core;
            if let Some(peer) = status.progress.get(&self.peer).filter(|peer| matched < peer.match_index) {
                matched = peer.match_index;
                heard = Instant::now();
                // Stop retaining log entries for the peer once it has caught up to a fixed goal: the log's last index
                // when the peer first made progress. With a moving goal, a peer that is slower than the writes would
                // block log compaction forever.
                if *goal.get_or_insert(status.last.index) <= matched {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Writes a snapshot of the current state to a file. Returns the snapshot's last log index, length and item types,
    /// or `None` if the transfer is abandoned meanwhile.
    async fn write(
        &mut self,
        first: ChunkRequest,
        progress: &Arc<SnapshotExportProgress>,
    ) -> io::Result<Option<(LogIndex, u64, SnapshotTypes)>> {
        self.running.transfers.holds.lock().insert(self.peer, self.running.driver.applied_index());
        let state = Arc::clone(&self.running.state);
        let name = self.name();
        let (cancelled, wanted) = oneshot::channel::<()>();
        let counted = Arc::clone(progress);
        let is_wanted = move |bytes| {
            counted.bytes.fetch_add(bytes as u64, Ordering::Relaxed);
            !cancelled.is_closed() && !counted.is_outrun.load(Ordering::Relaxed)
        };
        let is_list = self.accepts_list;
        let schema = Arc::clone(&self.schema);
        let write = move |files: &dyn FileStore| {
            let list =
                state.freeze_with(|app| is_list.then(|| snapshot_for(app, SnapshotPurpose::CatchUp)).flatten())?;
            let (mut header, snapshot) = list.map_or_else(|| state.freeze(), Ok)?;
            header.is_installed = true;
            let (snapshot, items) = schema.observe(snapshot);
            let length = checked_file::write(files, &name, &header, cancellable(snapshot, is_wanted))?;
            Ok((header.position.index, length, items().of_file(files, &name)?))
        };
        let files = Arc::clone(&self.files);
        let mut written = pin!(async {
            if let Some(delays) = files.delays() {
                delays.wait(StorageWorkKind::Export).await;
            }
            let written = with_files(&files, write).await;
            progress.is_written.store(true, Ordering::Relaxed);
            if progress.is_outrun.load(Ordering::Relaxed) { Ok(None) } else { written.map(Some) }
        });
        tokio::select! {
            biased;
            written = &mut written => return written,
            () = until_unwanted(&mut self.requests, first) => drop(wanted),
        }
        // Wait for the cancelled write to end, so that it can't interfere with the next export, which uses the same
        // file.
        let _cancelled = written.await;
        Ok(None)
    }

    async fn read(&self, offset: u64, total: u64) -> io::Result<Vec<u8>> {
        // Split even a small snapshot into several chunks, so that all tests and simulations exercise the code path of
        // a large one.
        let length = total.div_ceil(3).min(CHUNK_BYTES_MAX).min(total - offset);
        let name = self.name();
        let mut chunk = vec![0; length as usize];
        with_files(&self.files, move |files| files.read_at(&name, offset, &mut chunk).map(|()| chunk)).await
    }

    /// Sends a chunk, without a time limit as long as the peer keeps repeating its request for it, so that a slow link
    /// works.
    async fn send(&mut self, fetch: ChunkRequest, total: u64, chunk: Vec<u8>) {
        let transfer = Bulk { header: Message::Chunk { fetch, total }.encode(), body: chunk.into() };
        tokio::select! {
            biased;
            _repeated_if_lost = self.running.transport.bulk(self.peer, transfer) => {}
            () = until_unwanted(&mut self.requests, fetch) => {}
        }
    }

    fn name(&self) -> String {
        temporary(format_args!("for-{}", self.peer))
    }
}

/// Waits until the peer sends a chunk request other than `fetch`, or sends none for `SILENCE_MAX`.
async fn until_unwanted(requests: &mut watch::Receiver<ChunkRequest>, fetch: ChunkRequest) {
    while let Ok(Ok(())) = timeout(SILENCE_MAX, requests.changed()).await {
        if *requests.borrow() != fetch {
            return requests.mark_changed();
        }
    }
}

/// The progress that the writer of a snapshot shares with [`supervise`].
#[derive(Default)]
struct SnapshotExportProgress {
    bytes: AtomicU64,
    is_written: AtomicBool,
    /// Whether the transfer was abandoned because the log reached its size limit, and so can't retain the entries that
    /// follow the snapshot.
    is_outrun: AtomicBool,
}

/// Runs during an export. Raises the log's size limit as the snapshot grows, and abandons the transfer before the
/// retained log would block writes. Also records a failure if writing the snapshot stalls, so that another member takes
/// over as leader.
async fn supervise<A: App>(running: &RunningMember<A>, peer: NodeId, progress: &SnapshotExportProgress) -> Infallible {
    let applied_bytes = || running.machine.flusher.upgrade().map_or(0, |it| it.applied_bytes.load(Ordering::Relaxed));
    let transfers = &running.transfers;
    let first = applied_bytes();
    let mut grown = (0, Instant::now());
    loop {
        sleep(CHECK_INTERVAL).await;
        let bytes = progress.bytes.load(Ordering::Relaxed);
        let log_bytes = running.driver.status().log_bytes;
        transfers.log_limit.set_exported(peer, Some(bytes), log_bytes);
        let limit = transfers.log_limit.bytes();
        let is_long = log_bytes >= limit / 4 * 3 || running.driver.condition().borrow().is_log_full;
        if is_long && first + limit / 2 <= applied_bytes() {
            progress.is_outrun.store(true, Ordering::Relaxed);
            transfers.holds.lock().remove(&peer);
        }
        if grown.0 < bytes {
            grown = (bytes, Instant::now());
        } else if !progress.is_written.load(Ordering::Relaxed) && grown.1.elapsed() >= SILENCE_MAX {
            *transfers.export_failure.lock() = Some(Instant::now());
        }
    }
}

const OUTRUN: &str =
    "the log reached its limit before the receiver had caught up: check the receiver, or raise `max_log_bytes`";

const CHUNK_BYTES_MAX: u64 = 2 << 20;

/// The transfer is abandoned after this time without a request from the receiver, or progress in its log.
const SILENCE_MAX: Duration = Duration::from_secs(30);

const CHECK_INTERVAL: Duration = Duration::from_millis(200);
const FAILURE_PAUSE: Duration = Duration::from_secs(5);
