//! Runs the background tasks of tiered storage on this node.

use core::any::Any;
use core::time::Duration;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_blocks::{Block, Lookup, Multihash, Page, VouchedBlock};
use blockraft_catalog::tiering::{BucketTier, CommandPosition, TieringCommand};
use blockraft_catalog::{DagCommand, DagOutcome, ReadRowError, ReferenceChange};
use blockraft_node_core::member::config::Identity;
use blockraft_node_core::payloads::PayloadExchange;
use blockraft_node_core::payloads::ticket::CatalogQueryId;
use blockraft_node_core::tiering::{
    BucketPrefix, CheckpointPart, PackSource, TieringCatalog, TieringError, TieringHost, TieringMember, TieringPolicy,
    TieringTasks, checkpoint_parts, increment_parts,
};
use blockraft_types::{ClusterId, LogIndex, NodeId, Role};
use futures::future::join;
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use tokio::sync::{mpsc, oneshot};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};

use crate::audit::records::AuditRecords;
use crate::data_plane::group_gate::InputBatch;
use crate::data_plane::log_holds::LogCompactionHolds;
use crate::read::reader::BlockReader;
use crate::runtime;
use crate::work_tracker::DiskWorkGuard;
use crate::write::writer::CommandWriter;

#[derive(Debug)]
pub(crate) struct NodeTieringHost {
    pub(crate) identity: Identity,
    pub(crate) reader: BlockReader,
    pub(crate) writer: CommandWriter,
    pub(crate) log_holds: LogCompactionHolds,
    // Declared last, so that it is dropped after the fields that use the disks.
    pub(crate) work_token: DiskWorkGuard,
}

impl NodeTieringHost {
    /// Runs the tiering tasks until the node stops.
    pub(crate) async fn run_tiering_tasks(self) {
        let mut roles = runtime::task_roles(self.reader.driver.roles());
        let bucket = Arc::clone(&self.reader.bucket);
        let fence = Arc::clone(&self.reader.removal_fence);
        let writer = self.writer.clone();
        let tasks = TieringTasks::new(Arc::new(self), Arc::clone(&bucket.gauge));
        let lead = async {
            while roles.wait_for(|status| status.role == Role::Leader).await.is_ok() {
                tokio::select! {
                    biased;
                    _ = roles.wait_for(|status| status.role != Role::Leader) => {}
                    // Stop the leader's tasks as soon as the node is fenced, because it steps down only after an
                    // election timeout.
                    () = fence.until(true) => {}
                    () = tasks.lead() => {}
                }
                fence.until(false).await;
            }
        };
        tokio::select! {
            biased;
            () = writer.closed() => {}
            _ = bucket.await_opener().then(|()| join(tasks.serve(), lead)) => {}
        }
    }

    fn parts(&self, since: Option<LogIndex>) -> BoxStream<'static, Result<CheckpointPart, ReadRowError>> {
        let (sender, mut parts) = mpsc::channel(1);
        let held = (self.reader.rows.clone(), self.work_token.clone());
        // The blocking task exits when the returned stream is dropped.
        runtime::spawn_blocking_async(move || async move {
            let held = held;
            let export = match held.0.export() {
                Ok(export) => export,
                Err(error) => return sender.send(Err(error)).await,
            };
            let parts: Box<dyn Iterator<Item = _>> = match since {
                None => Box::new(checkpoint_parts(&export)),
                Some(since) => Box::new(increment_parts(&export, since)),
            };
            for part in parts {
                sender.send(part).await?;
            }
            Ok(())
        });
        stream::poll_fn(move |context| parts.poll_recv(context)).boxed()
    }

    /// Runs `call` on the data plane, inside the consensus loop, and returns its result.
    async fn call<T: Send + 'static>(
        &self,
        call: impl FnOnce(&mut PayloadExchange<VouchedBlock>) -> T + Send + 'static,
    ) -> Result<T, TieringError> {
        let (reply_sender, reply_receiver) = oneshot::channel();
        let call = InputBatch::Call(Box::new(move |exchange| drop(reply_sender.send(call(exchange)))));
        self.reader.driver.gate(call).map_err(of_cluster)?;
        reply_receiver.await.map_err(of_cluster)
    }
}

/// As [`TieringHost::commit`].
pub(crate) async fn commit(
    writer: &CommandWriter,
    reader: &BlockReader,
    command: TieringCommand,
) -> Result<Option<CommandPosition>, TieringError> {
    // Run the tiering command without a write permit: puts that are waiting for space may hold the permits, and these
    // commands free that space.
    let done = writer.run_without_permit(None, DagCommand::Cold(command).into()).await.map_err(of_cluster)?;
    reader.apply_through(done.settled.position.index, reader.deadline()).await.map_err(of_cluster)?;
    Ok(if let Some(DagOutcome::ColdDone { stamp }) = done.dag { Some(stamp) } else { None })
}

#[async_trait]
impl TieringHost for NodeTieringHost {
    fn rows(&self) -> &TieringCatalog {
        &self.reader.rows
    }

    fn policy(&self) -> TieringPolicy {
        *self.reader.bucket.policy.lock()
    }

    fn now(&self) -> Duration {
        self.reader.clock.now()
    }

    fn random(&self) -> u32 {
        runtime::random() as u32
    }

    async fn run_offloaded(&self, work: Box<dyn FnOnce() + Send>) {
        let work_token = self.work_token.clone();
        // A cancellation can be ignored here: the caller notices that `work` didn't finish.
        let _ended = runtime::spawn_blocking(move || (work(), work_token).0).await;
    }

    async fn commit(&self, command: TieringCommand) -> Result<Option<CommandPosition>, TieringError> {
        commit(&self.writer, &self.reader, command).await
    }

    async fn prefix(&self, tier: &BucketTier) -> Result<BucketPrefix, TieringError> {
        self.reader.bucket.prefix(tier).await
    }
}

#[async_trait]
impl TieringMember for NodeTieringHost {
    fn cluster(&self) -> ClusterId {
        self.identity.cluster
    }

    fn node(&self) -> NodeId {
        self.identity.node
    }

    fn members(&self) -> Vec<NodeId> {
        self.reader.driver.memberships().borrow().membership.members().map(|(node, _)| node).collect()
    }

    fn has_trusted_catalog(&self) -> Result<bool, ReadRowError> {
        Ok(AuditRecords::read(self.rows())?.value.trusts(self.node()))
    }

    async fn catch_up(&self) -> Result<(), TieringError> {
        self.reader.catch_up().await
    }

    async fn change_reference(&self, change: ReferenceChange) -> Result<(), TieringError> {
        let command = DagCommand::MoveReference(change).into();
        let done = self.writer.run_without_permit(None, command).await.map_err(of_cluster)?;
        self.reader
            .apply_through(done.settled.position.index, self.reader.deadline())
            .await
            .map(drop)
            .map_err(of_cluster)
    }

    async fn sleep(&self, time: Duration) {
        if time.is_zero() { yield_now().await } else { sleep(time).await }
    }

    async fn copies(&self, names: &[Multihash]) -> Result<Vec<Option<Block>>, TieringError> {
        // Check the in-memory inlined blocks before the store. A block is dropped from memory only once it is in the
        // store, so this order can't miss it.
        let inlined: Vec<_> = names.iter().map(|name| self.reader.inline.get(name)).collect();
        let stored = self.reader.blocks.get_many(names).await.map_err(of_store)?;
        let copy = |(name, (inlined, stored)): (&Multihash, (Option<Block>, Lookup))| match stored {
            Lookup::Present(block) => Some(block),
            Lookup::Absent => inlined,
            Lookup::Damaged => {
                self.reader.scrub.send_modify(|scrub| scrub.record_if_capacity(*name));
                inlined
            }
        };
        Ok(names.iter().zip(inlined.into_iter().zip(stored)).map(copy).collect())
    }

    async fn has_copies(&self, names: &[Multihash]) -> Result<Vec<bool>, TieringError> {
        let inlined: Vec<_> = names.iter().map(|name| self.reader.inline.get(name).is_some()).collect();
        let stored = self.reader.blocks.has_many(names).await.map_err(of_store)?;
        Ok(inlined.into_iter().zip(stored).map(|(inlined, stored)| inlined || stored).collect())
    }

    async fn free_bytes(&self) -> Option<u64> {
        self.reader.blocks.free_bytes().await
    }

    async fn list_copies(&self, after: Option<Multihash>) -> Result<Page, TieringError> {
        self.reader.blocks.list(after, LIST_LIMIT_MAX).await.map_err(of_store)
    }

    async fn ask_peers(&self, name: Multihash, length: u32) -> bool {
        let deadline = Instant::now() + self.policy().beat * PEERS_BEATS;
        self.members().len() > 1 && self.reader.repair(name, length, deadline).await.is_ok()
    }

    async fn is_lost(&self, name: Multihash, length: u32) -> bool {
        // Queue the block for the scrub, whose repair waits longer for the peers than this task does. Even if the scrub
        // has given up on the block, the peers are asked again below: one of them may have been down at the time.
        self.reader.scrub.send_modify(|scrub| scrub.record_if_capacity(name));
        let is_listed = self.reader.scrub.borrow().kept.unrepairable.contains(&name);
        let has_overflowed = self.reader.scrub.borrow().kept.has_overflowed;
        (is_listed || has_overflowed)
            && self.call(|exchange| exchange.can_repair_from_all()).await.unwrap_or(false)
            && !self.ask_peers(name, length).await
    }

    async fn keep(&self, block: Block) -> Result<(), TieringError> {
        self.reader.keep(block, self.reader.deadline()).await.map_err(|_| TieringError::NoSpace)
    }

    async fn begin_eviction(&self, names: Vec<Multihash>) -> Result<u64, TieringError> {
        self.call(move |exchange| exchange.begin_eviction(&names).0).await
    }

    async fn evict(&self, ticket: u64, packed: Vec<(Multihash, LogIndex)>) -> Result<Vec<Multihash>, TieringError> {
        let names = self.call(move |exchange| exchange.evict(CatalogQueryId(ticket), &packed)).await?;
        loop {
            let names = names.clone();
            if !self.call(move |exchange| exchange.is_busy_with(&names)).await? {
                break;
            }
            sleep(DELETION_PAUSE).await;
        }
        Ok(names)
    }

    async fn want_compaction(&self, through: LogIndex) -> Result<LogIndex, TieringError> {
        self.log_holds.give_way(through);
        self.call(move |exchange| exchange.want_compaction(through)).await
    }

    fn hold_log(&self) -> Box<dyn Any + Send> {
        Box::new(self.log_holds.hold(self.reader.rows.state().position.index))
    }

    fn view(&self) -> BoxStream<'static, Result<CheckpointPart, ReadRowError>> {
        self.parts(None)
    }

    fn view_since(&self, since: LogIndex) -> BoxStream<'static, Result<CheckpointPart, ReadRowError>> {
        self.parts(Some(since))
    }
}

fn of_cluster(error: impl ToString) -> TieringError {
    TieringError::Cluster(error.to_string())
}

fn of_store(error: impl ToString) -> TieringError {
    TieringError::Local(error.to_string())
}

/// How long a tiering task waits for a peer to supply a copy, in beats (`TieringPolicy::beat`).
const PEERS_BEATS: u32 = 20;

const DELETION_PAUSE: Duration = Duration::from_millis(2);
