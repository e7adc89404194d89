//! Sends snapshots to one member.

use core::time::Duration;
use std::io;
use std::sync::Arc;

use blockraft_transport::Bulk;
use blockraft_types::{LogIndex, NodeId};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

use crate::app::App;
use crate::message::{Fetch, Message};
use crate::running::Running;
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
        let (index, total) = self.write().await?;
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

    /// Writes the present state to a file. Returns its last entry and its length.
    async fn write(&self) -> io::Result<(LogIndex, u64)> {
        self.running.transfers.holds.lock().insert(self.peer, self.running.driver.applied_index());
        let (state, name) = (Arc::clone(&self.running.state), self.name());
        let write = move |files: &dyn Files| {
            let (mut header, snapshot) = state.freeze()?;
            header.is_installed = true;
            Ok((header.position.index, checked_file::write(files, &name, &header, snapshot)?))
        };
        with_files(&self.files, write).await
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
        let unwanted = async {
            while let Ok(Ok(())) = timeout(SILENCE_MAX, self.requests.changed()).await {
                if *self.requests.borrow() != fetch {
                    return self.requests.mark_changed();
                }
            }
        };
        tokio::select! {
            biased;
            _repeated_if_lost = self.running.transport.bulk(self.peer, transfer) => {}
            () = unwanted => {}
        }
    }

    fn name(&self) -> String {
        temporary(format_args!("for-{}", self.peer))
    }
}

const CHUNK_BYTES_MAX: u64 = 2 << 20;

/// After this time without a request or progress, the snapshot is dropped.
const SILENCE_MAX: Duration = Duration::from_secs(30);

const LOOK_INTERVAL: Duration = Duration::from_millis(200);
const FAILURE_PAUSE: Duration = Duration::from_secs(5);
