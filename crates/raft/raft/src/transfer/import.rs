//! Fetches the snapshots that leaders offer, and hands them to the driver.

use core::time::Duration;
use std::io;
use std::sync::Arc;

use blockraft_core::PositionWithDigest;
use blockraft_driver::{Snapshot, SnapshotOffer};
use blockraft_types::{NodeId, Position};
use bytes::Bytes;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tracing::warn;

use crate::app::App;
use crate::applied::AppliedState;
use crate::message::{ChunkRequest, Message};
use crate::running_member::RunningMember;
use crate::schema::MemberTypeSchema;
use crate::schema::items::checksum;
use crate::storage::checked_file;
use crate::storage::files::{FileStore, RECEIVED, with_files};

pub(crate) struct SnapshotImport<A: App> {
    pub(crate) running: Arc<RunningMember<A>>,
    pub(crate) files: Arc<dyn FileStore>,
    pub(crate) schema: Arc<MemberTypeSchema>,
    pub(crate) chunks: mpsc::Receiver<SnapshotChunk>,
}

/// A part of a snapshot of `total` bytes.
pub(crate) struct SnapshotChunk {
    pub(crate) from: NodeId,
    pub(crate) fetch: ChunkRequest,
    pub(crate) total: u64,
    pub(crate) body: Bytes,
}

impl<A: App> SnapshotImport<A> {
    /// Imports the offered snapshots, one at a time. Transfer ids count up from `transfer`, which should be random.
    pub(crate) async fn run(mut self, mut transfer: u64) {
        let running = Arc::clone(&self.running);
        let offer = &running.transfers.offer;
        let mut offers = offer.subscribe();
        let mut pause = FAILURE_PAUSE;
        let health = &running.health;
        let own = running.driver.node();
        while let Some(SnapshotOffer { from, .. }) =
            offers.wait_for(Option::is_some).await.ok().and_then(|offer| *offer)
        {
            transfer = transfer.wrapping_add(1);
            if let Err(error) = self.import(from, transfer).await.and(self.clear().await) {
                warn!(peer = from.0, %error, "snapshot_transfer_failed");
                health.transfer_failed(own, &error);
                sleep(pause).await;
                pause = FAILURE_PAUSE_MAX.min(2 * pause);
            } else {
                health.transfer_succeeded(own);
                pause = FAILURE_PAUSE;
            }
            // Clear the offer. If the snapshot is still needed, the leader offers it again with its next heartbeat.
            offer.send_replace(None);
        }
    }

    async fn clear(&self) -> io::Result<()> {
        with_files(&self.files, |files| files.remove(RECEIVED)).await
    }

    /// Imports one snapshot from `source`. Also succeeds if the transfer is abandoned for another one.
    async fn import(&mut self, source: NodeId, transfer: u64) -> io::Result<()> {
        self.clear().await?;
        let mut fetch = ChunkRequest { transfer, offset: 0 };
        let last = self.running.driver.status().last();
        let mut first_response = None;
        loop {
            let Some((total, chunk)) = self.fetch(source, fetch, last).await else { return Ok(()) };
            first_response.get_or_insert_with(|| (total, chunk.clone()));
            fetch.offset += chunk.len() as u64;
            with_files(&self.files, move |files| files.append(RECEIVED, &chunk)).await?;
            if total <= fetch.offset {
                break;
            }
        }
        let (applied, checksum) = self.holding_log(source, fetch, with_files(&self.files, verify)).await?;
        // Request the snapshot's item types again if they are missing. They are sent with the first chunk, but on the
        // control lane, which may lose them.
        let mut requests = 0;
        while self.schema.awaits_description(checksum) {
            if requests == DESCRIPTION_REQUESTS_MAX {
                return Err(io::Error::other("the description of the snapshot's types hasn't arrived"));
            }
            // Give up if the first chunk has changed: the source has replaced its snapshot, and will never send the old
            // one's item types.
            if self.fetch(source, ChunkRequest { transfer, offset: 0 }, last).await != first_response {
                return Ok(());
            }
            requests += 1;
            sleep(REPEAT_INTERVAL).await;
        }
        self.holding_log(source, fetch, self.install(applied)).await;
        Ok(())
    }

    /// Runs `work` while repeating the request for the `end` of the snapshot. This keep-alive makes `source` retain the
    /// log entries that follow the snapshot.
    async fn holding_log<T>(&self, source: NodeId, end: ChunkRequest, work: impl Future<Output = T>) -> T {
        let mut work = core::pin::pin!(work);
        loop {
            self.request(source, end);
            if let Ok(result) = timeout(REPEAT_INTERVAL, &mut work).await {
                return result;
            }
        }
    }

    /// Requests a chunk until it arrives, and returns it with the snapshot's total length. Returns `None` if `source`
    /// has dropped the snapshot, or doesn't respond and is no longer the leader.
    ///
    /// Also returns `None` once the local log has grown beyond `last`: another leader has supplied the entries, so no
    /// snapshot is needed.
    async fn fetch(&mut self, source: NodeId, wanted: ChunkRequest, last: Position) -> Option<(u64, Bytes)> {
        let mut silences = 0;
        while silences < SILENCES_MAX || self.running.role().leader.is_none_or(|leader| leader == source) {
            if last < self.running.driver.status().last() {
                return None;
            }
            self.request(source, wanted);
            let response = async {
                loop {
                    let SnapshotChunk { from, fetch, total, body } = self.chunks.recv().await?;
                    if (from, fetch) == (source, wanted) {
                        return (total != 0).then_some((total, body));
                    }
                }
            };
            match timeout(REPEAT_INTERVAL, response).await {
                Ok(response) => return response,
                Err(_) => silences += 1,
            }
        }
        None
    }

    fn request(&self, source: NodeId, fetch: ChunkRequest) {
        let RunningMember { transport, accepts_lists, .. } = self.running.as_ref();
        let message = if *accepts_lists { Message::FetchList(fetch) } else { Message::Fetch(fetch) };
        message.send_with(&self.running.announcement(), source, transport.as_ref());
    }

    async fn install(&self, AppliedState { position, chain, membership, membership_index, .. }: AppliedState) {
        let snapshot = Snapshot { point: PositionWithDigest { position, chain }, membership, membership_index };
        if self.running.driver.gate(Box::new(snapshot)).is_ok() {
            self.running.transfers.offer_decided.notified().await;
        }
    }
}

/// Verifies the received snapshot file, and returns its header and checksum.
fn verify(files: &dyn FileStore) -> io::Result<(AppliedState, u128)> {
    checked_file::verify(files, RECEIVED)?;
    Ok((checked_file::open(files, RECEIVED)?.0, checksum(files, RECEIVED)?))
}

const REPEAT_INTERVAL: Duration = Duration::from_millis(250);

/// The maximum number of requests for a snapshot's item types. The transfer then fails and starts again.
const DESCRIPTION_REQUESTS_MAX: u32 = 20;

/// The number of requests without a response after which a transfer from a former leader is abandoned.
const SILENCES_MAX: u64 = 6;

/// The initial pause after a failed import. It doubles with each consecutive failure, because every attempt makes the
/// leader write a snapshot.
const FAILURE_PAUSE: Duration = Duration::from_secs(5);
const FAILURE_PAUSE_MAX: Duration = Duration::from_secs(120);
