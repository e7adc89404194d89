//! Performs the writes of the node's clients: drives their [state machines](WriteMachine), and batches waiting commands
//! into one log entry.

mod command_group;
mod fencing;
pub(crate) mod put_group;
mod put_lead;
pub(crate) mod recent_leaves;
mod version_raise;

use core::num::NonZeroU64;
use core::ops::Range;
use core::pin::pin;
use core::sync::atomic::{AtomicU64, Ordering};
use std::sync::Arc;

use blockraft_blocks::{Block, BlockLimits, Multihash};
use blockraft_catalog::batch::BatchLimits;
use blockraft_catalog::{AnyCommand, Command, Request};
use blockraft_node_core::member::config::NodeLimits;
use blockraft_node_core::member::forwarding::BatchOutcome;
use blockraft_node_core::member::freshness::MonotonicTime;
use blockraft_node_core::member::pacing::inlining::InliningPolicy;
use blockraft_node_core::member::pacing::rounds::{SMALL_BYTES_MAX, writes_of};
use blockraft_node_core::member::write_batch::{self, ReadyBatch};
use blockraft_node_core::member::write_error::WriteError;
use blockraft_node_core::member::write_machine::{
    BlockPresenceCheck, CommandOutcome, CompletedWrite, LocalCopyState, NodeView, WriteMachine, WriteStep,
};
use blockraft_node_core::payloads::ExchangeInput;
use blockraft_node_core::payloads::effect::PutFailure;
use blockraft_node_core::payloads::ticket::PutId;
use blockraft_peers::{PendingRequest, RemovalFence, RetrySafety};
use blockraft_types::frames::node::ProposalRejection;
use blockraft_types::{RequestId, SessionId};
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::sync::{Notify, Semaphore, SemaphorePermit, mpsc, oneshot};
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use crate::data_plane::group_gate::InputBatch;
use crate::driver::NodeDriver;
use crate::peers::proposer::BatchProposer;
use crate::peers::stop_gate;
use crate::read::read_error::ReadError;
use crate::read::reader::BlockReader;
use crate::read_response::Written;
use crate::runtime;
use crate::simulation::{TaskEvent, TaskId};
use crate::tiering::fence::BucketFence;
use crate::waiters::PayloadWaiters;
use crate::write::late_puts::LatePuts;
use crate::write::put_timer::{PutTimer, StageHistogram};
use crate::write::round_trip::PeerRoundTrip;
use crate::write::rounds::{WriteRoundGuard, WriteRoundPacer, WriteRounds};
use crate::write::writer::recent_leaves::RecentLeaves;
use crate::write::writer::version_raise::raise_version;

/// A command waiting for the next batch.
pub(crate) type QueuedWrite = write_batch::QueuedCommand<CommandCaller>;

/// The client that waits for the outcome of a queued command.
#[derive(Debug)]
pub(crate) struct CommandCaller {
    outcome: oneshot::Sender<CommandOutcome>,
    /// The block that the command inlines, so that a leader needn't hash the bytes again.
    inlined: Option<Block>,
    /// The submitting task, by which a simulation tells identical commands apart.
    task: TaskId,
}

/// Builds the queue item for a command, and the receiver of its outcome. If the command is a put, `block` is its block.
fn submission(request: Request, block: Option<&Block>) -> (QueuedWrite, oneshot::Receiver<CommandOutcome>) {
    let (command_outcome, receiver) = oneshot::channel();
    let inlines = matches!(request.command, AnyCommand::Basic(Command::Put { inline: Some(_), .. }));
    let caller = CommandCaller {
        outcome: command_outcome,
        inlined: block.filter(|_| inlines).cloned(),
        task: TaskId::current(),
    };
    (QueuedWrite { request, requester: caller }, receiver)
}

/// Carries out writes of the node's clients.
#[derive(Clone, Debug)]
pub(crate) struct CommandWriter {
    limits: NodeLimits,
    driver: NodeDriver,
    waiting: Arc<PayloadWaiters>,
    commands: mpsc::Sender<QueuedWrite>,
    next_put: Arc<AtomicU64>,
    put_bytes: Arc<Semaphore>,
    puts: Arc<Semaphore>,
    /// Cancelled when the writer is closed and refuses all further writes.
    pub(crate) closing: CancellationToken,
    /// The instant from which `MonotonicTime` values are measured.
    started: Instant,
    put_timer: Arc<PutTimer>,
    pub(crate) inlining: Arc<InliningPolicy>,
    /// Batches the replication of small blocks, so that they share transfers and disk syncs.
    transfers: WriteRounds,
    pub(crate) late_puts: Arc<LatePuts>,
    pub(crate) fence: Arc<BucketFence>,
    pub(crate) removal_fence: Arc<RemovalFence>,
    pub(crate) recent_leaves: Arc<RecentLeaves>,
}

/// A block to be put, and the reader used to check whether the node already has it.
#[derive(Clone, Copy, Debug)]
struct PutRequest<'a> {
    block: &'a Block,
    reader: &'a BlockReader,
    /// Notified once the put's command is queued for a log entry.
    queued: Option<&'a Notify>,
}

/// Permission for a write to proceed: one of the limited slots for writes in flight, and the block's share of the limit
/// on bytes in flight.
struct WritePermit<'a> {
    _permit: SemaphorePermit<'a>,
    _bytes: Option<SemaphorePermit<'a>>,
}

impl CommandWriter {
    /// Creates a writer, and the command queue that [`batch_commands`] must serve.
    pub(crate) fn new(
        limits: NodeLimits,
        driver: NodeDriver,
        waiting: Arc<PayloadWaiters>,
        put_timer: Arc<PutTimer>,
        peer_round_trip: PeerRoundTrip,
        (fence, removal_fence): (BucketFence, Arc<RemovalFence>),
    ) -> (Self, mpsc::Receiver<QueuedWrite>) {
        let (commands, queue) = mpsc::channel(limits.puts_max.max(1));
        let writer = Self {
            limits,
            driver,
            waiting,
            commands,
            next_put: Arc::new(AtomicU64::new(NonZeroU64::MIN.get())),
            put_bytes: Arc::new(Semaphore::new(limits.put_bytes_max as usize)),
            puts: Arc::new(Semaphore::new(limits.puts_max)),
            closing: CancellationToken::new(),
            started: Instant::now(),
            put_timer,
            inlining: Arc::default(),
            transfers: WriteRounds::start(peer_round_trip),
            late_puts: Arc::default(),
            fence: Arc::new(fence),
            removal_fence,
            recent_leaves: Arc::default(),
        };
        (writer, queue)
    }

    /// The length limit for blocks.
    pub(crate) const fn block_limits(&self) -> BlockLimits {
        self.limits.blocks
    }

    /// Puts a block. See [`Node::put`](crate::Node::put) and [`Node::put_in`](crate::Node::put_in).
    pub(crate) async fn put(
        &self,
        reader: &BlockReader,
        request_id: Option<RequestId>,
        block: Block,
    ) -> Result<Written, WriteError> {
        self.perform(request_id, PutRequest { block: &block, reader, queued: None }).await
    }

    /// Puts a block under `request_id`, and executes `command` under the next request id. Usually both share a log
    /// entry, but the command may be applied without the put, or before it. The outer error is the put's; after it, the
    /// command's result is no longer awaited.
    pub(crate) async fn put_before(
        &self,
        reader: &BlockReader,
        request_id: RequestId,
        block: Block,
        command: AnyCommand,
    ) -> Result<Result<CompletedWrite, WriteError>, WriteError> {
        let queued = Notify::new();
        let mut put = pin!(self.perform(Some(request_id), PutRequest { block: &block, reader, queued: Some(&queued) }));
        // The command needs no write permit: it adds no load of its own, and the session's request ids limit the number
        // of such commands.
        let next = self.run_without_permit(Some(request_id.plus(1)), command);
        tokio::select! {
            biased;
            put = &mut put => {
                put?;
                Ok(next.await)
            }
            // Send the command as soon as the put is queued, but only if the block is new. For a block that is already
            // in the catalog, wait for the put's result, because the command would succeed even if the put failed.
            () = queued.notified(), if !reader.sees(block.multihash()) => Ok(tokio::try_join!(put, next.map(Ok))?.1),
        }
    }

    async fn perform(&self, request_id: Option<RequestId>, put: PutRequest<'_>) -> Result<Written, WriteError> {
        self.pass_fences().await?;
        let (PutRequest { block, reader, .. }, begun) = (put, Instant::now());
        let (mut machine, step) =
            WriteMachine::put(request_id, block.clone(), reader.sees(block.multihash()), &self.limits);
        machine.divert_above(self.inline_bytes_max_beside(0, 0));
        let done = self.follow((machine, step), Some(put)).await?;
        self.put_timer.put.end(begun);
        Ok(done.settled.into())
    }

    /// Deletes a block. See [`Node::delete`](crate::Node::delete) and [`Node::delete_in`](crate::Node::delete_in).
    pub(crate) async fn delete(
        &self,
        request_id: Option<RequestId>,
        multihash: Multihash,
    ) -> Result<Written, WriteError> {
        Ok(self.run_in(request_id, Command::Delete { multihash }.into()).await?.settled.into())
    }

    /// Opens a session. See [`Node::open_session`](crate::Node::open_session).
    pub(crate) async fn open_session(&self) -> Result<(Written, SessionId), WriteError> {
        let (written, number) = self.command(Command::OpenSession).await?;
        Ok((written, SessionId { opened: written.position.index, number }))
    }

    /// Executes a command that has no session and no payload. Also returns the command's index within its log entry.
    pub(crate) async fn command(&self, command: Command) -> Result<(Written, u32), WriteError> {
        let CompletedWrite { settled, number, .. } = self.run(command).await?;
        Ok((settled.into(), number))
    }

    /// Executes a command that has no payload, outside any client session.
    pub(crate) async fn run(&self, command: impl Into<AnyCommand>) -> Result<CompletedWrite, WriteError> {
        self.run_in(None, command.into()).await
    }

    /// Executes a command that has no payload. With a `request_id`, it runs in that client session.
    pub(crate) async fn run_in(
        &self,
        request_id: Option<RequestId>,
        command: AnyCommand,
    ) -> Result<CompletedWrite, WriteError> {
        self.pass_fences().await?;
        self.follow(WriteMachine::command(request_id, command, &self.limits), None).await
    }

    /// Executes a command without waiting for a write permit. The caller must limit the number of such commands.
    pub(crate) async fn run_urgently(&self, command: Command) -> Result<Written, WriteError> {
        Ok(self.run_without_permit(None, command.into()).await?.settled.into())
    }

    pub(crate) async fn run_without_permit(
        &self,
        request_id: Option<RequestId>,
        command: AnyCommand,
    ) -> Result<CompletedWrite, WriteError> {
        let (mut machine, _admit) = WriteMachine::command(request_id, command, &self.limits);
        let step = machine.admitted(self.now());
        self.follow((machine, step), None).await
    }

    /// Refuses further writes, and fails those that are waiting or certainly weren't proposed.
    pub(crate) fn close(&self) {
        self.close_admission();
        self.closing.cancel();
    }

    /// Refuses further writes, except for those that need no write permit.
    pub(crate) fn close_admission(&self) {
        self.puts.close();
        self.put_bytes.close();
    }

    pub(crate) fn is_admission_closed(&self) -> bool {
        self.puts.is_closed()
    }

    /// Waits until the writer is closed and refuses all further writes.
    pub(crate) async fn closed(&self) {
        self.closing.cancelled().await;
    }

    /// Whether at least half of the write permits or of the byte budget is in use, so that puts through this node may
    /// soon have to wait.
    pub(crate) fn is_busy(&self) -> bool {
        self.puts.available_permits() <= self.limits.puts_max / 2
            || self.put_bytes.available_permits() <= self.limits.put_bytes_max as usize / 2
    }

    /// The maximum size of a block that is inlined in the log under the current load, plus `puts` more puts and `bytes`
    /// more bytes in flight.
    fn inline_bytes_max_beside(&self, puts: usize, bytes: usize) -> u32 {
        let puts = puts + self.limits.puts_max.saturating_sub(self.puts.available_permits());
        let bytes = bytes + (self.limits.put_bytes_max as usize).saturating_sub(self.put_bytes.available_permits());
        let factor = runtime::load_factor();
        let puts = puts * factor;
        let bytes = bytes * factor * factor;
        let bytes_max = self.inlining.bytes_max(self.now(), puts, bytes);
        (bytes_max / factor as u32).min(self.limits.inline_bytes_max)
    }

    /// Drives the write machine until it returns a result.
    fn follow<'a>(
        &'a self,
        (mut machine, mut step): (WriteMachine, WriteStep),
        put: Option<PutRequest<'a>>,
    ) -> BoxFuture<'a, Result<CompletedWrite, WriteError>> {
        Box::pin(async move {
            // The write permit, the round guard and the payload retention guard, which the steps below acquire. They
            // are declared here so that they are held until the write has finished.
            let mut _permit = None;
            let mut _round = None;
            let mut _hold = None;
            let timer = &self.put_timer;
            loop {
                let begun = Instant::now();
                let ended = |stage: &StageHistogram| {
                    if put.is_some() {
                        stage.end(begun);
                    }
                };
                // The futures of rare steps are boxed, or they would enlarge the future of every put.
                step = match step {
                    WriteStep::Confirm => {
                        let (confirmed, view) = Box::pin(self.confirm(put)).await;
                        machine.confirmed(confirmed, view)
                    }
                    WriteStep::CheckCopy => machine.checked(Box::pin(check_copy(put)).await),
                    WriteStep::Admit => {
                        _permit = Some(self.admit(put).await?);
                        ended(&timer.permit_wait);
                        machine.admitted(self.now())
                    }
                    WriteStep::Spread(block) => {
                        if block.bytes().len() <= SMALL_BYTES_MAX {
                            _round = self.transfers.join(1).await;
                        }
                        let name = *block.multihash();
                        let (hold, mut open) = self.open_puts(vec![block], _round.as_deref());
                        let mut open = open.pop().expect("each block gets a put");
                        let (outcome, view) = self.spread(&mut open, &name, Instant::now()).await;
                        _hold = Some(hold);
                        ended(&timer.copies);
                        machine.spread(outcome, view)
                    }
                    WriteStep::Submit(request) => {
                        let (command_outcome, view) = self.submit(request, put, self.instant(machine.deadline())).await;
                        ended(&timer.entry);
                        machine.submitted(command_outcome, view)
                    }
                    WriteStep::Pause { until } => {
                        Box::pin(self.wait_for_news(self.instant(until))).await;
                        machine.resumed(self.view())
                    }
                    WriteStep::Respond(response) => return self.unless_superseded(response),
                };
            }
        })
    }

    async fn confirm(&self, put: Option<PutRequest<'_>>) -> (BlockPresenceCheck, NodeView) {
        let Some(PutRequest { block, reader, .. }) = put else { return (BlockPresenceCheck::Absent, self.view()) };
        let present = tokio::select! {
            biased;
            present = reader.confirmed_present(*block.multihash()) => present,
            () = self.closed() => Err(ReadError::Stopping),
        };
        match present {
            Ok(Some(position)) => (BlockPresenceCheck::Present(position), self.view()),
            // If the local disk is stalled, treat the block as absent: an ordinary put through the log doesn't need
            // this node's disk.
            Err(error) if error.is_disk_stalled() => (BlockPresenceCheck::Absent, self.view()),
            Err(ReadError::NotConfirmed { .. }) => (BlockPresenceCheck::Nothing, self.view()),
            Err(ReadError::Stopping) => (BlockPresenceCheck::Nothing, self.stopping()),
            Ok(None) | Err(ReadError::NoCopy { .. } | ReadError::Bucket { .. } | ReadError::Storage { .. }) => {
                (BlockPresenceCheck::Absent, self.view())
            }
        }
    }

    /// Waits for a write permit, which applies backpressure while too many puts or bytes are in flight.
    async fn admit(&self, put: Option<PutRequest<'_>>) -> Result<WritePermit<'_>, WriteError> {
        let Some(PutRequest { block, reader, .. }) = put else {
            return Ok(WritePermit {
                _permit: self.puts.acquire().await.map_err(|_| WriteError::Stopping)?,
                _bytes: None,
            });
        };
        let length = block.bytes().len() as u32; // a block is at most 64 MiB
        self.limits.blocks.check(length.into())?;
        self.admit_puts(reader, 1, length).await
    }

    /// Waits for a write permit that covers `puts` puts with `bytes` bytes in total. `puts` must not exceed `puts_max`.
    async fn admit_puts(&self, reader: &BlockReader, puts: u32, bytes: u32) -> Result<WritePermit<'_>, WriteError> {
        if reader.bucket.is_nearly_full() {
            Box::pin(self.closing.run_until_cancelled(reader.wait_for_space())).await;
        }
        let _permit = self.puts.acquire_many(puts).await.map_err(|_| WriteError::Stopping)?;
        // Limit the bytes reserved for these puts to the whole budget, `put_bytes_max`, so that a larger block can
        // still be admitted.
        let charge = bytes.clamp(1, self.limits.put_bytes_max);
        let _bytes = Some(self.put_bytes.acquire_many(charge).await.map_err(|_| WriteError::Stopping)?);
        Ok(WritePermit { _permit, _bytes })
    }

    /// Makes the data plane start replicating blocks. Returns a guard that retains the payloads, and a handle for each
    /// block's put, in order.
    ///
    /// Only the last caller of a round (a batch of concurrent writes) wakes the consensus loop, so that the round
    /// shares its transfers and its sync. If a caller was cancelled, the loop's next event or tick takes the puts of
    /// the others.
    fn open_puts(
        &self,
        blocks: Vec<Block>,
        round: Option<&WriteRoundGuard>,
    ) -> (PayloadRetentionGuard<'_>, Vec<OpenPut<'_>>) {
        let first = self.next_put.fetch_add(blocks.len() as u64, Ordering::Relaxed);
        let ops = first..first + blocks.len() as u64;
        let open = |op| OpenPut { op, waiter: Some(self.waiting.puts.wait(op)) };
        let mut open: Vec<OpenPut<'_>> = ops.clone().map(PutId).map(open).collect();
        let put = |(op, block): (u64, Block)| ExchangeInput::Put { op: PutId(op), payload: block.into() };
        if self.driver.gate_quietly(InputBatch::each(ops.clone().zip(blocks), put)).is_err() {
            open.iter_mut().for_each(|put| put.waiter = None);
        }
        if round.is_none_or(WriteRoundGuard::start_caller) {
            self.driver.wake();
        }
        (PayloadRetentionGuard { driver: &self.driver, ops }, open)
    }

    /// Waits until the payload is durable on a commit quorum that includes the leader.
    ///
    /// The data plane times out every put: one request timeout after `begun`, or later if bytes are still being
    /// transferred.
    async fn spread(
        &self,
        open: &mut OpenPut<'_>,
        name: &Multihash,
        begun: Instant,
    ) -> (Option<Result<(), PutFailure>>, NodeView) {
        let op = open.op;
        let usual_time = self.limits.request_timeout.saturating_sub(begun.elapsed());
        let responded = tokio::select! {
            biased;
            responded = open.outcome() => responded,
            () = self.closed() => return (None, self.stopping()),
            never = self.late_puts.list_after(usual_time, op, *name) => match never {},
        };
        match responded {
            Some(outcome) => (Some(outcome), self.view()),
            None => (None, self.stopping()),
        }
    }

    /// Adds a command to the next batch, and waits for its outcome.
    async fn submit(
        &self,
        request: Request,
        put: Option<PutRequest<'_>>,
        deadline: Instant,
    ) -> (CommandOutcome, NodeView) {
        let (submission, command_outcome) = submission(request, put.map(|put| put.block));
        match timeout_at(deadline, self.commands.send(submission)).await {
            Ok(Ok(())) => {}
            Ok(Err(_)) => return (not_proposed(ProposalRejection::Stopping), self.stopping()),
            Err(_) => return (not_proposed(ProposalRejection::Overloaded), self.view()),
        }
        if let Some(queued) = put.and_then(|put| put.queued) {
            queued.notify_one();
        }
        match timeout_at(deadline, command_outcome).await {
            Ok(Ok(command_outcome)) => (command_outcome, self.view()),
            Ok(Err(_)) => (STOPPED, self.stopping()),
            Err(_) => (LATE, self.view()),
        }
    }

    /// Waits until the role, term or leader changes, or until `next_try`.
    async fn wait_for_news(&self, next_try: Instant) {
        let mut roles = self.driver.roles();
        // Ignore the result: after either a change or the timeout, it is time to retry.
        drop(timeout_at(next_try, runtime::ordered(roles.changed())).await);
    }

    fn view(&self) -> NodeView {
        NodeView {
            now: self.now(),
            leader: self.driver.roles().borrow().leader,
            is_stopping: self.closing.is_cancelled(),
        }
    }

    /// The node's state, marked as stopping. Used after a channel has closed, which happens only when the node stops.
    fn stopping(&self) -> NodeView {
        NodeView { is_stopping: true, ..self.view() }
    }

    fn now(&self) -> MonotonicTime {
        MonotonicTime(self.started.elapsed())
    }

    fn instant(&self, moment: MonotonicTime) -> Instant {
        self.started + moment.0
    }
}

const fn not_proposed(reason: ProposalRejection) -> CommandOutcome {
    CommandOutcome::NotProposed { reason, leader: None }
}

/// Returns the state of this node's copy of the block that `put` stores.
async fn check_copy(put: Option<PutRequest<'_>>) -> LocalCopyState {
    let Some(PutRequest { block, reader, .. }) = put else { return LocalCopyState::Doubtful };
    reader.check_copies(&[*block.multihash()]).await.pop().unwrap_or(LocalCopyState::Doubtful)
}

/// Makes the data plane retain the payloads of some puts. Dropping the guard, including by cancellation, closes the
/// puts; a payload that no log entry references is then reclaimed after the grace period.
#[derive(Debug)]
struct PayloadRetentionGuard<'a> {
    driver: &'a NodeDriver,
    ops: Range<u64>,
}

/// A put that waits for the data plane to report whether its block reached a quorum.
#[derive(Debug)]
struct OpenPut<'a> {
    op: PutId,
    /// Receives the data plane's replication result; `None` once it has been received, or if the driver has stopped.
    waiter: Option<PendingRequest<'a, PutId, Result<(), PutFailure>>>,
}

impl OpenPut<'_> {
    /// Waits for the data plane's replication result; `None` if the node is stopping. Cancel-safe.
    async fn outcome(&mut self) -> Option<Result<(), PutFailure>> {
        let outcome = self.waiter.as_mut()?.response().await;
        self.waiter = None;
        outcome
    }
}

impl Drop for PayloadRetentionGuard<'_> {
    fn drop(&mut self) {
        // Ignore the error: a stopped driver retains no payloads. The loop needn't be woken either, because a later put
        // that needs the capacity queues behind this input.
        let _ = self
            .driver
            .gate_quietly(InputBatch::each(self.ops.clone(), |op| ExchangeInput::PutClosed { op: PutId(op) }));
    }
}

/// Proposes the commands from a writer's queue in batches: all waiting commands go into one log entry, and the next
/// ones accumulate while that entry is in flight. Once `closing` is cancelled, refuses the waiting commands and
/// returns.
pub(crate) async fn batch_commands(
    mut queue: mpsc::Receiver<QueuedWrite>,
    proposer: Arc<BatchProposer>,
    limits: BatchLimits,
    peer_round_trip: PeerRoundTrip,
    closing: CancellationToken,
) {
    let mut gathered = Vec::new();
    tokio::select! {
        biased;
        () = closing.cancelled() => {}
        () = propose_batches(&mut queue, &mut gathered, proposer, limits, WriteRoundPacer::new(peer_round_trip)) => {}
    }
    // Explicitly refuse the commands that are still queued. If they were just dropped, their callers would see an
    // unknown outcome, although no log entry contains them.
    queue.close();
    while let Some(submission) = queue.recv().await {
        gathered.push(submission);
    }
    let callers = gathered.into_iter().map(|submission| submission.requester).collect();
    tell(callers, &BatchOutcome::NotProposed { reason: ProposalRejection::Stopping, leader: None });
}

async fn propose_batches(
    queue: &mut mpsc::Receiver<QueuedWrite>,
    gathered: &mut Vec<QueuedWrite>,
    proposer: Arc<BatchProposer>,
    limits: BatchLimits,
    mut pacer: WriteRoundPacer,
) {
    Box::pin(raise_version(queue, gathered, tell, &proposer, limits)).await;
    let batches = Arc::new(Semaphore::new(BATCHES_MAX));
    let writes = |submission: &QueuedWrite| writes_of(&submission.request);
    while let Ok(permit) = Arc::clone(&batches).acquire_owned().await {
        if gathered.is_empty() && pacer.gather(queue, gathered, writes).await.is_none() {
            return;
        }
        // Commands whose callers have given up are not carried out.
        gathered.retain(|submission| !submission.requester.outcome.is_closed());
        // While the cluster is stopping, filter out ordinary writes here. Otherwise the leader would refuse the whole
        // batch, including the commands of the final restore point.
        let passes = |submission: &QueuedWrite| stop_gate::passes(&submission.request);
        if gathered.iter().any(passes)
            && let Some(refusal) = proposer.refusal_before_stop()
        {
            tell(gathered.extract_if(.., |it| !passes(it)).map(|it| it.requester).collect(), &refusal);
        }
        let before: usize = gathered.iter().map(writes).sum();
        let have_request_ids = gathered.iter().all(|submission| submission.request.request_id.is_some());
        let repeat = if have_request_ids { RetrySafety::Safe } else { RetrySafety::Unsafe };
        let ReadyBatch { body, requesters: mut callers, refused } = write_batch::fill(gathered, limits);
        let never = BatchOutcome::NotProposed { reason: ProposalRejection::Invalid, leader: None };
        tell(refused, &never);
        if callers.is_empty() {
            continue;
        }
        let proposer = Arc::clone(&proposer);
        let round = pacer.begin(before - gathered.iter().map(writes).sum::<usize>());
        runtime::spawn(async move {
            let inlined: Vec<Block> = callers.iter_mut().filter_map(|caller| caller.inlined.take()).collect();
            runtime::report(|| TaskEvent::Proposes {
                body: &body,
                submitters: callers.iter().map(|it| it.task).collect(),
            });
            let command_outcome = proposer.commit(body, &inlined, repeat, permit).await;
            drop(round);
            tell(callers, &command_outcome);
        });
    }
}

fn tell(callers: Vec<CommandCaller>, command_outcome: &BatchOutcome) {
    for (number, caller) in (0..).zip(callers) {
        // The client may have stopped waiting.
        let _ = caller.outcome.send(command_outcome.of_command(number));
    }
}

/// The outcome of a command whose batch was cut short because the node stopped.
const STOPPED: CommandOutcome = CommandOutcome::Unknown { reason: "the node stopped during the write" };

/// The outcome of a command that has reached its deadline.
const LATE: CommandOutcome = CommandOutcome::Unknown { reason: "the write is still in progress" };

/// The maximum number of this node's entries in flight. Beyond this limit, commands gather into larger batches. Entries
/// sent to a deposed leader no longer count.
const BATCHES_MAX: usize = 16;
