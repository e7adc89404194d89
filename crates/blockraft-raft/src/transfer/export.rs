//! Sends snapshots to one member.

use core::pin::pin;
use core::time::Duration;
use std::io::{self, Write};
use std::sync::Arc;

use blockraft_transport::Bulk;
use blockraft_types::{LogIndex, NodeId};
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

use crate::app::App;
use crate::message::{Fetch, Message};
use crate::running::Running;
use crate::schema::items::{SnapshotTypes, observe};
use crate::snapshot::Snapshot;
use crate::storage::checked_file;
use crate::storage::files::{Files, temporary, with_files};

pub(crate) struct Export<A: App> {
    pub(crate) running: Arc<Running<A>>,
    pub(crate) files: Arc<dyn Files>,
    pub(crate) peer: NodeId,
    /// The peer's newest request. The peer repeats it while waiting.
    pub(crate) requests: watch::Receiver<Fetch>,
}

impl<A: App> Export<A> {
    /// Serves one transfer, until the peer has caught up, begins another transfer or falls silent.
    pub(crate) async fn run(mut self) {
        let served = self.serve().await;
        self.running.transfers.holds.lock().remove(&self.peer);
        let name = self.name();
        if let Err(error) = served.and(with_files(&self.files, move |files| files.remove(&name)).await) {
            warn!(peer = self.peer.0, %error, "snapshot_transfer_failed");
            self.running.health.transfer_failed(self.peer, &error);
            sleep(FAILURE_PAUSE).await;
        }
    }

    async fn serve(&mut self) -> io::Result<()> {
        let first = *self.requests.borrow();
        if first.offset != 0 {
            self.send(first, 0, Vec::new()).await;
            return Ok(());
        }
        let Some((index, total, types)) = self.write(first).await? else { return Ok(()) };
        self.running.health.transfer_succeeded(self.peer);
        info!(peer = self.peer.0, index = index.0, bytes = total, "sending_snapshot");
        let (mut matched, mut goal, mut heard) = (index.previous(), None, Instant::now());
        self.requests.mark_changed();
        while heard.elapsed() < SILENCE_MAX {
            if let Ok(asked) = timeout(LOOK_INTERVAL, self.requests.changed()).await {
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
            if let Some(progress) = status.progress.get(&self.peer).filter(|progress| matched < progress.match_index) {
                (matched, heard) = (progress.match_index, Instant::now());
                // The goal is fixed, so that a member that is slower than the writes doesn't hold the log for ever.
                if *goal.get_or_insert(status.last.index) <= matched {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Writes the present state to a file. Returns its last entry, length and types, unless the peer gives up meanwhile.
    async fn write(&mut self, first: Fetch) -> io::Result<Option<(LogIndex, u64, SnapshotTypes)>> {
        self.running.transfers.holds.lock().insert(self.peer, self.running.driver.applied_index());
        let (state, name, (cancelled, wanted)) = (Arc::clone(&self.running.state), self.name(), oneshot::channel());
        let write = move |files: &dyn Files| {
            let (mut header, snapshot) = state.freeze()?;
            header.is_installed = true;
            let (snapshot, items) = observe(snapshot);
            let body = Snapshot::of_bytes(move |out| snapshot.write_to(&mut Cancellable { out, cancelled }));
            Ok((
                header.position.index,
                checked_file::write(files, &name, &header, body)?,
                items().of_file(files, &name)?,
            ))
        };
        let files = Arc::clone(&self.files);
        let mut written = pin!(with_files(&files, write));
        tokio::select! {
            biased;
            written = &mut written => return written.map(Some),
            () = until_unwanted(&mut self.requests, first) => drop(wanted),
        }
        // The next export must not find this one still writing the file.
        let _cancelled = written.await;
        Ok(None)
    }

    async fn read(&self, offset: u64, total: u64) -> io::Result<Vec<u8>> {
        // Even a small snapshot has several chunks, so that every test and simulation takes the path of a large one.
        let length = total.div_ceil(3).min(CHUNK_BYTES_MAX).min(total - offset);
        let (name, mut chunk) = (self.name(), vec![0; length as usize]);
        with_files(&self.files, move |files| files.read_at(&name, offset, &mut chunk).map(|()| chunk)).await
    }

    /// Sends a chunk for as long as the peer asks for it, however slow the link is.
    async fn send(&mut self, fetch: Fetch, total: u64, chunk: Vec<u8>) {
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

/// Waits until the peer asks for something else, or falls silent.
async fn until_unwanted(requests: &mut watch::Receiver<Fetch>, fetch: Fetch) {
    while let Ok(Ok(())) = timeout(SILENCE_MAX, requests.changed()).await {
        if *requests.borrow() != fetch {
            return requests.mark_changed();
        }
    }
}

/// Fails once the receiver of `cancelled` is dropped, so that a large snapshot isn't finished in vain.
struct Cancellable<'a> {
    out: &'a mut dyn Write,
    cancelled: oneshot::Sender<()>,
}

impl Write for Cancellable<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.cancelled.is_closed() {
            Err(io::Error::other("the transfer was cancelled"))
        } else {
            self.out.write(bytes)
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

const CHUNK_BYTES_MAX: u64 = 2 << 20;

/// After this time without a request or progress, the snapshot is dropped.
const SILENCE_MAX: Duration = Duration::from_secs(30);

const LOOK_INTERVAL: Duration = Duration::from_millis(200);
const FAILURE_PAUSE: Duration = Duration::from_secs(5);
