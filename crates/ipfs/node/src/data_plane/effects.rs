//! Performs the data plane's I/O effects, and reports the results back.
//!
//! One task takes all waiting effects and starts them; the data plane limits their number. Small blocks share their
//! reads, writes and transfers.

use core::time::Duration;
use std::sync::Arc;

use blockraft_blocks::store::Lookup;
use blockraft_blocks::{BlockStore, Multihash, ReadError, VouchedBlock, WriteError};
use blockraft_catalog::{CatalogReader, Table};
use blockraft_node_core::member::applied_feed::AppliedEntrySender;
use blockraft_node_core::member::inline_pending::PendingInlineBlocks;
use blockraft_node_core::member::pacing::rounds::SMALL_BYTES_MAX;
use blockraft_node_core::member::snapshot::{SnapshotImportJob, sent_row};
use blockraft_node_core::payloads::effect::WriteSpaceAllowance;
use blockraft_node_core::payloads::input::{PeerReadOutcome, PushOutcome, StoreFailure};
use blockraft_node_core::payloads::message::{BulkTransferHeader, ExchangeMessage};
use blockraft_node_core::payloads::payload::BlockDescriptor;
use blockraft_node_core::payloads::ticket::{CatalogQueryId, SnapshotExportId};
use blockraft_node_core::payloads::{ExchangeEffect, ExchangeInput, SnapshotChunk};
use blockraft_node_core::tiering::TieringState;
use blockraft_protocol::snapshot::{SnapshotRow, encode_rows};
use blockraft_transport::{Bulk, Transport};
use blockraft_types::frames::frame::EncodeError;
use blockraft_types::{BodyDigest, NodeId, RemoteRequestId};
use bytes::Bytes;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout};
use tracing::{debug, error, trace, warn};

use crate::data_plane::block_writes::{write_one, write_together};
use crate::data_plane::deferred_stores::DeferredBlockWrites;
use crate::data_plane::effect_queue::{EffectReceiver, PeerBatch, PeerBlockReadJob, QueuedEffects};
use crate::data_plane::exchange_frame::{self, BlockDeliveryReason, GROUP_MEMBERS_MAX};
use crate::data_plane::group_gate::InputBatch;
use crate::data_plane::snapshot_tasks::OpenSnapshotExports;
use crate::driver::NodeDriver;
use crate::runtime;
use crate::scrub::state::ScrubState;
use crate::waiters::{PayloadWaiters, RepairOutcome};
use crate::work_tracker::DiskWorkGuard;
use crate::write::put_timer::PutTimer;

/// Performs the data plane's effects. Cheap to clone: every task gets a clone.
#[derive(Clone, Debug)]
pub(crate) struct EffectExecutor {
    pub(crate) driver: NodeDriver,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) blocks: Arc<dyn BlockStore>,
    pub(crate) rows: CatalogReader<Arc<dyn Table>>,
    pub(crate) inline: Arc<PendingInlineBlocks>,
    pub(crate) deferred: Arc<DeferredBlockWrites>,
    pub(crate) waiting: Arc<PayloadWaiters>,
    pub(crate) applied_feed: Arc<AppliedEntrySender<VouchedBlock>>,
    pub(crate) exports: Arc<OpenSnapshotExports>,
    /// Jobs for the snapshot import task. The data plane requests one job at a time.
    pub(crate) imports: mpsc::UnboundedSender<SnapshotImportJob>,
    pub(crate) put_timer: Arc<PutTimer>,
    pub(crate) gauge: Arc<TieringState>,
    /// Notifies the scrub of damaged copies, and of a snapshot that was installed without some of its blocks.
    pub(crate) scrub: watch::Sender<ScrubState>,
    /// Marks disk work as in progress. Declared last, so that all storage handles are dropped before it.
    #[expect(dead_code, reason = "it is held, by each effect that is performed, and never read")]
    pub(crate) work_token: DiskWorkGuard,
}

impl EffectExecutor {
    /// Performs effects until the data plane is dropped.
    pub(crate) async fn run(self, mut effects: EffectReceiver) {
        while let Some(QueuedEffects { peer_batches, stores, stats, deletes, ready, others }) = effects.take().await {
            others.into_iter().for_each(|effect| self.perform(effect));
            for names in in_groups(stats, STATS_TOGETHER_MAX) {
                self.spawn(|executor| async move { executor.stat_together(names).await });
            }
            if !deletes.is_empty() {
                self.spawn(|executor| async move { executor.delete(deletes).await });
            }
            ready.iter().for_each(|op| self.waiting.puts.settle(op, Ok(())));
            for (to, peer_batch) in peer_batches {
                self.send_peer_batch(to, peer_batch);
            }
            in_groups(stores, STORED_TOGETHER_MAX).for_each(|blocks| self.store_small(blocks));
        }
    }

    /// Starts one write for all the blocks, except for inlined blocks whose write can be deferred.
    fn store_small(&self, mut blocks: Vec<VouchedBlock>) {
        let mut deferred: Vec<_> = blocks.extract_if(.., |block| self.inline.may_wait(block.multihash())).collect();
        if !deferred.is_empty() && !self.inline.has_space() {
            // The buffer of inlined blocks is full, which blocks applying log entries, so write the deferred blocks
            // now.
            blocks.extend(self.deferred.take());
            blocks.append(&mut deferred);
        }
        if !blocks.is_empty() {
            self.spawn(|executor| async move { executor.store_together(blocks).await });
        }
        if self.deferred.add(deferred) {
            self.spawn(|executor| async move { executor.store_deferred().await });
        }
    }

    /// Performs one effect, without batching.
    fn perform(&self, effect: ExchangeEffect<VouchedBlock>) {
        match effect {
            ExchangeEffect::Store { payload, space, .. } => {
                self.spawn(|executor| async move { executor.store(payload, space).await });
            }
            ExchangeEffect::Stat { name } => self.spawn(|executor| async move { executor.stat(name).await }),
            ExchangeEffect::Delete { name } => self.spawn(|executor| async move { executor.delete(vec![name]).await }),
            ExchangeEffect::ListStore { after, limit } => {
                self.spawn(|executor| async move { executor.list(after, limit).await });
            }
            ExchangeEffect::CheckRows { ticket, names } => {
                let executor = self.clone();
                drop(runtime::spawn_blocking(move || executor.check_rows(ticket, names)));
            }
            ExchangeEffect::Send { to, message } => self.send(to, &message),
            ExchangeEffect::Push { to, ticket, payload } => {
                self.spawn(|executor| async move { executor.push(to, ticket, &payload).await });
            }
            ExchangeEffect::Serve { to, serve, ticket, name } => {
                self.serve_alone(to, PeerBlockReadJob { id: serve, ticket, name });
            }
            ExchangeEffect::InlineStored { index, name } => self.inline.stored(index, &name),
            ExchangeEffect::PutReady { op, .. } => self.waiting.puts.settle(&op, Ok(())),
            ExchangeEffect::PutFailed { op, reason } => self.waiting.puts.settle(&op, Err(reason)),
            ExchangeEffect::Repaired { name } => {
                trace!("repair_done");
                self.waiting.repairs.settle(&name, RepairOutcome::Done);
            }
            ExchangeEffect::RepairFailed { name } => self.waiting.repairs.settle(&name, RepairOutcome::Failed),
            ExchangeEffect::OpenExport { export } => {
                self.exports.begin(export, self.driver.clone());
            }
            ExchangeEffect::SendChunk { to, export, remote, after, rows_max, payload_bytes_max } => {
                self.spawn(|executor| async move {
                    let chunk = executor.exports.read(export, after, rows_max, payload_bytes_max).await;
                    executor.send_chunk(to, export, remote, chunk).await;
                });
            }
            ExchangeEffect::CloseExport { export } => self.exports.close(export),
            ExchangeEffect::ImportChunk { chunk } => self.import(SnapshotImportJob::Import(chunk)),
            ExchangeEffect::SealImport { manifest } => self.import(SnapshotImportJob::Seal(manifest)),
            ExchangeEffect::ClearImport => self.import(SnapshotImportJob::Clear),
            ExchangeEffect::SnapshotStuck { name, position } => {
                if self.rows.state().position.index < position.index {
                    error!(%name, %position, "snapshot_lacks_block");
                } else {
                    self.scrub.send_modify(|state| state.is_search_due = true);
                }
            }
            // Nothing to do here: the `AppendGate` passes these effects directly to the Raft driver.
            ExchangeEffect::GateMoved
            | ExchangeEffect::ProposalReady { .. }
            | ExchangeEffect::ProposalRefused { .. }
            | ExchangeEffect::SnapshotComplete { .. } => {}
        }
    }

    fn spawn<F: Future<Output = ()> + Send + 'static>(&self, work: impl FnOnce(Self) -> F) {
        drop(runtime::spawn(work(self.clone())));
    }

    /// Looks up blocks in the catalog for the data plane. This is a method so that a closure captures all of `self`:
    /// one that used only some fields would drop the work token before the work is done.
    fn check_rows(&self, ticket: CatalogQueryId, names: Vec<Multihash>) {
        self.applied_feed.check_rows(&self.rows, ticket, names);
    }

    fn import(&self, job: SnapshotImportJob) {
        // If the snapshot import task has exited, it has already stopped the node.
        let _ = self.imports.send(job);
    }

    fn tell(&self, inputs: impl Into<InputBatch>) {
        // If the driver has stopped, there is no data plane to notify.
        let _ = self.driver.gate(inputs.into());
    }

    /// Reports the end of a push to the data plane. Wakes the consensus loop only after a failure: a success can wait
    /// until the peer's acknowledgement wakes it.
    fn tell_pushed(&self, outcome: PushOutcome, inputs: InputBatch) {
        let _ = self.driver.gate_quietly(inputs);
        if outcome != PushOutcome::Sent {
            self.driver.wake();
        }
    }

    async fn store(&self, block: VouchedBlock, space: WriteSpaceAllowance) {
        let name = *block.multihash();
        let length = block.bytes().len();
        let begun = Instant::now();
        let result = write_one(self.blocks.as_ref(), block, space).await.inspect(|()| self.gauge.stored(length as u32));
        self.put_timer.block_write.end(begun);
        let result = result.map_err(|error| self.store_failure("put", name, error));
        self.tell(ExchangeInput::Stored { name, result });
    }

    /// Stores blocks with one write. If that fails, each block is retried separately, so that one that doesn't fit
    /// doesn't fail the others.
    async fn store_together(&self, blocks: Vec<VouchedBlock>) {
        if blocks.is_empty() {
            return;
        }
        let begun = Instant::now();
        let together = write_together(self.blocks.as_ref(), &blocks).await.is_ok();
        self.put_timer.block_write.end(begun);
        if together {
            blocks.iter().for_each(|block| self.gauge.stored(block.bytes().len() as u32));
            return self.tell(InputBatch::each(blocks, |block| ExchangeInput::Stored {
                name: *block.multihash(),
                result: Ok(()),
            }));
        }
        for block in blocks {
            self.store(block, WriteSpaceAllowance::Common).await;
        }
    }

    /// Stores the deferred blocks once they are due or needed. If the node stops first, its shutdown stores them before
    /// it closes the store.
    async fn store_deferred(&self) {
        tokio::select! {
            biased;
            _ = self.driver.stopped() => return,
            () = self.inline.wanted() => {}
            () = self.deferred.due() => {}
        }
        self.store_together(self.deferred.take()).await;
    }

    async fn stat(&self, name: Multihash) {
        let length = match self.blocks.stat(name).await {
            Ok(length) => length,
            Err(error) => {
                unreadable("stat", &error);
                None
            }
        };
        self.tell(ExchangeInput::Statted { name, length });
    }

    /// Looks up blocks with one call. If that fails, each block is retried separately.
    async fn stat_together(&self, names: Vec<Multihash>) {
        if let Ok(lengths) = self.blocks.stat_many(&names).await {
            let found = names.into_iter().zip(lengths);
            return self.tell(InputBatch::each(found, |(name, length)| ExchangeInput::Statted { name, length }));
        }
        for name in names {
            self.stat(name).await;
        }
    }

    /// Deletes blocks with one write. A failure is reported for all of them, since any of them may remain.
    async fn delete(&self, names: Vec<Multihash>) {
        let Some(&first) = names.first() else { return };
        let result = self.blocks.delete_many(&names).await.map(drop);
        let result = result.map_err(|error| self.store_failure("delete", first, error));
        self.tell(InputBatch::each(names, move |name| ExchangeInput::Removed { name, result }));
    }

    /// Classifies a write error. If the store is full, the node waits for space. Any other error stops the node: a
    /// leader that can't store payloads would block the members that can.
    fn store_failure(&self, attempt: &'static str, name: Multihash, error: WriteError) -> StoreFailure {
        match error {
            WriteError::Full { .. } | WriteError::TooManyFiles => {
                // Log each refused block only at debug level: `DataPlaneAppendGate` warns once that the store is full.
                debug!(%name, attempt, error = &error as &dyn std::error::Error, "no_room");
                StoreFailure::Full
            }
            error => {
                error!(%name, attempt, error = &error as &dyn std::error::Error, "block_store_failed");
                self.driver.fail_gate(Arc::new(error));
                StoreFailure::Poisoned
            }
        }
    }

    async fn list(&self, after: Option<Multihash>, limit: usize) {
        match self.blocks.list(after, limit).await {
            Ok(page) => {
                let entries = page
                    .entries
                    .iter()
                    .map(|listed| BlockDescriptor { name: listed.multihash, length: listed.length })
                    .collect();
                self.tell(ExchangeInput::StoreListed { entries, next: page.next });
            }
            Err(error) => {
                // The store's blocks couldn't be listed, so report an empty listing. The cleanup of orphaned blocks is
                // best effort: orphans from an earlier run then stay until the next start.
                warn!(error = &error as &dyn std::error::Error, "store_listing_failed");
                self.tell(ExchangeInput::StoreListed { entries: Vec::new(), next: None });
            }
        }
    }

    /// Sends a batch to one peer: small blocks share transfers, and messages share a frame.
    fn send_peer_batch(&self, to: NodeId, PeerBatch { messages, pushes, serves }: PeerBatch) {
        if messages.len() > 1 {
            for group in in_groups(messages, GROUP_MEMBERS_MAX) {
                self.send_frame(to, exchange_frame::encode_messages(group));
            }
        } else {
            messages.iter().for_each(|message| self.send(to, message));
        }
        for group in in_groups(pushes, GROUP_MEMBERS_MAX) {
            self.spawn(|executor| async move {
                match group.as_slice() {
                    [(ticket, payload)] => executor.push(to, *ticket, payload).await,
                    _ => executor.push_together(to, group).await,
                }
            });
        }
        for group in in_groups(serves, GROUP_MEMBERS_MAX) {
            match group.as_slice() {
                [serve] => self.serve_alone(to, *serve),
                _ => self.spawn(|executor| async move { executor.serve_by_length(to, group).await }),
            }
        }
    }

    async fn push_together(&self, to: NodeId, pushes: Vec<(RemoteRequestId, VouchedBlock)>) {
        let outcome = match exchange_frame::encode_blocks(BlockDeliveryReason::Push, &pushes) {
            Ok((header, body)) => self.transfer(to, Bulk { header, body }).await,
            Err(_) => PushOutcome::Failed,
        };
        self.tell_pushed(
            outcome,
            InputBatch::each(pushes, move |(ticket, _)| ExchangeInput::PushEnded { to, ticket, outcome }),
        );
    }

    fn send(&self, to: NodeId, message: &ExchangeMessage) {
        self.send_frame(to, exchange_frame::encode_message(message));
    }

    fn send_frame(&self, to: NodeId, frame: Result<Bytes, EncodeError>) {
        let sent = frame.map(|frame| self.transport.send(to, frame));
        if !matches!(sent, Ok(Ok(()))) {
            debug!(peer = to.0, "data_plane_message_dropped");
        }
    }

    async fn push(&self, to: NodeId, ticket: RemoteRequestId, block: &VouchedBlock) {
        let header = BulkTransferHeader::Push { ticket, name: *block.multihash() };
        let outcome = self.bulk(to, &header, block.bytes().clone(), Some(block.checksum())).await;
        self.tell_pushed(outcome, ExchangeInput::PushEnded { to, ticket, outcome }.into());
    }

    async fn send_chunk(
        &self,
        to: NodeId,
        export: SnapshotExportId,
        remote: RemoteRequestId,
        chunk: Option<SnapshotChunk>,
    ) {
        if let Some(SnapshotChunk { after, rows, rest, clients }) = chunk {
            let rows: Vec<SnapshotRow> = rows.iter().map(sent_row).collect();
            let body = Bytes::from(encode_rows(&rows, &clients));
            let header = BulkTransferHeader::Chunk { export: remote, after, rest, digest: BodyDigest::of(&body) };
            self.bulk(to, &header, body, None).await;
        }
        self.tell(ExchangeInput::ChunkSent { export });
    }

    /// Groups the small stored blocks into shared transfers, and serves all other blocks separately.
    async fn serve_by_length(&self, to: NodeId, serves: Vec<PeerBlockReadJob>) {
        let names: Vec<Multihash> = serves.iter().map(|serve| serve.name).collect();
        let mut lengths = self.blocks.stat_many(&names).await.unwrap_or_default().into_iter();
        let mut group = Vec::new();
        let mut bytes = 0;
        for serve in serves {
            match lengths.next().flatten().map(|length| length as usize) {
                Some(length) if length <= SMALL_BYTES_MAX => {
                    if bytes + length > SERVED_BYTES_MAX {
                        let full = core::mem::take(&mut group);
                        self.spawn(|executor| async move { executor.serve_together(to, full).await });
                        bytes = 0;
                    }
                    group.push(serve);
                    bytes += length;
                }
                Some(_) | None => self.serve_alone(to, serve),
            }
        }
        if !group.is_empty() {
            self.serve_together(to, group).await;
        }
    }

    /// Serves small blocks with one read and one transfer. A block that the read doesn't return is retried separately.
    async fn serve_together(&self, to: NodeId, serves: Vec<PeerBlockReadJob>) {
        let names: Vec<Multihash> = serves.iter().map(|serve| serve.name).collect();
        let mut found = self.blocks.get_many(&names).await.unwrap_or_default().into_iter();
        let mut blocks = Vec::new();
        let mut sent = Vec::new();
        for serve in serves {
            if let Some(Lookup::Present(block)) = found.next() {
                blocks.push((serve.ticket, VouchedBlock::from(block)));
                sent.push(serve.id);
            } else {
                self.serve_alone(to, serve);
            }
        }
        if blocks.is_empty() {
            return;
        }
        let encoded = exchange_frame::encode_blocks(BlockDeliveryReason::Fetched, &blocks);
        // Free the blocks before the transfer: the encoded body is a copy, and the data plane budgets memory for only
        // one.
        drop(blocks);
        if let Ok((header, body)) = encoded {
            self.transfer(to, Bulk { header, body }).await;
        }
        self.tell(InputBatch::each(sent, |ticket| ExchangeInput::Served { ticket, outcome: PeerReadOutcome::Sent }));
    }

    fn serve_alone(&self, to: NodeId, serve: PeerBlockReadJob) {
        self.spawn(|executor| async move { executor.serve(to, serve).await });
    }

    async fn serve(&self, to: NodeId, PeerBlockReadJob { id, ticket, name }: PeerBlockReadJob) {
        let found = match self.inline.get(&name) {
            Some(block) => Ok(Lookup::Present(block)),
            None => self.blocks.get(name).await,
        };
        let outcome = match found {
            Ok(Lookup::Present(block)) => {
                let checksum = block.checksum();
                self.bulk(to, &BulkTransferHeader::Fetched { ticket, name }, block.into_bytes(), Some(checksum)).await;
                PeerReadOutcome::Sent
            }
            Ok(Lookup::Absent) => PeerReadOutcome::Absent,
            Ok(Lookup::Damaged) => {
                self.scrub.send_modify(|scrub| scrub.record_if_capacity(name));
                PeerReadOutcome::Damaged
            }
            Err(error) => {
                unreadable("get", &error);
                PeerReadOutcome::Damaged
            }
        };
        self.tell(ExchangeInput::Served { ticket: id, outcome });
    }

    async fn bulk(&self, to: NodeId, header: &BulkTransferHeader, body: Bytes, checksum: Option<u32>) -> PushOutcome {
        let Ok(header) = exchange_frame::encode_bulk_header(header, checksum) else {
            return PushOutcome::Failed;
        };
        self.transfer(to, Bulk { header, body }).await
    }

    async fn transfer(&self, to: NodeId, bulk: Bulk) -> PushOutcome {
        match timeout(BULK_TIMEOUT, self.transport.bulk(to, bulk)).await {
            Ok(Ok(())) => PushOutcome::Sent,
            Ok(Err(error)) => {
                debug!(peer = to.0, error = &error as &dyn std::error::Error, "bulk_transfer_failed");
                PushOutcome::Failed
            }
            Err(_) => {
                debug!(peer = to.0, "bulk_transfer_timed_out");
                PushOutcome::Failed
            }
        }
    }
}

/// Divides `items` into groups of at most `items_max`, in order.
fn in_groups<T>(items: Vec<T>, items_max: usize) -> impl Iterator<Item = Vec<T>> {
    let mut items = items.into_iter();
    core::iter::from_fn(move || match items.len() {
        0 => None,
        // Collect the last group from the iterator itself, so that it reuses the original vector's allocation.
        left if left <= items_max => Some(core::mem::take(&mut items).collect()),
        _ => Some(items.by_ref().take(items_max).collect()),
    })
}

fn unreadable(attempt: &'static str, error: &ReadError) {
    error!(attempt, error = error as &dyn std::error::Error, "block_store_unreadable");
}

/// The timeout of a transfer, including the wait for earlier transfers. On a 2 Mbit/s link, the largest block takes 270
/// s. Transfers to a peer that is down fail sooner, when the connection closes.
const BULK_TIMEOUT: Duration = Duration::from_secs(300);

/// The maximum number of small blocks in one write.
const STORED_TOGETHER_MAX: usize = 1_024;

/// The maximum number of blocks in one lookup, which may run on the runtime's thread.
const STATS_TOGETHER_MAX: usize = 512;

/// The maximum number of bytes of fetched blocks in one transfer: half a second on a 2 Mbit/s link, well within the
/// fetch timeout.
const SERVED_BYTES_MAX: usize = 128 << 10;

#[cfg(test)]
mod tests {
    use super::in_groups;

    #[test]
    fn groups_are_full_but_for_the_last_and_never_empty() {
        for count in 0..8 {
            let items: Vec<u8> = (0..count).collect();
            assert!(in_groups(items.clone(), 3).eq(items.chunks(3)), "{count}");
        }
    }
}
