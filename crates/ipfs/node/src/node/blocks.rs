//! Putting, reading, listing and deleting blocks.

use core::sync::atomic::Ordering;
use std::sync::Arc;

use blockraft_blocks::{Block, BlockLimits, Multihash};
use blockraft_catalog::{AnyCommand, Command, DagOutcome, RequestCommand};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::write_error::{NotProposedReason, WriteError};
use blockraft_node_core::member::write_machine::CompletedWrite;
use blockraft_protocol::client::PutStageLatencies;
use blockraft_types::{Position, RequestId, SessionId};
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use tokio::time::timeout;

use crate::node::Node;
use crate::read::batch::ReadBatch;
use crate::read::read_error::ReadError;
use crate::read_response::{BlockCount, ListPage, ReadResponse, Written};
use crate::runtime;
use crate::write::session_register::{OwnSession, PendingSessionWrites};
use crate::write::verifier::HashVerifier;
use crate::write::writer::put_group::CONCURRENCY_MAX;

impl Node {
    /// Puts a block: resolves when bytes and entry are durable on a quorum and the block is visible here or at the
    /// leader.
    ///
    /// If the block is visible already and its local copy is intact, the put costs a read index and a read. If the copy
    /// isn't intact, the bytes are written again, here and wherever they are missing.
    ///
    /// Waits while too much is being put. Retries only if the command was certainly not proposed. Dropping the future
    /// leaves the outcome open: the put may happen or not, and staged bytes are reclaimed unless a log entry refers to
    /// them.
    ///
    /// # Errors
    /// See [`WriteError`], which says whether the put may be repeated.
    #[doc(alias = "append_entry")]
    pub async fn put(&self, block: Block) -> Result<Written, WriteError> {
        let written = self.shared.writer.put(&self.shared.reader, None, block).await?;
        self.shared.reader.freshness.returned(written.position);
        Ok(written)
    }

    /// The verifier for bytes from clients: it hashes the blocks of concurrent requests together.
    #[must_use]
    pub fn verifier(&self) -> &HashVerifier {
        &self.shared.verifier
    }

    /// Puts blocks concurrently, with separate results in the order given.
    pub async fn put_many(&self, blocks: Vec<Block>) -> Vec<Result<Written, WriteError>> {
        self.put_all(None, blocks).await
    }

    async fn put_all(&self, request_id: Option<RequestId>, blocks: Vec<Block>) -> Vec<Result<Written, WriteError>> {
        self.shared.writer.recent_leaves.note(&blocks);
        let results = self.shared.writer.put_many(&self.shared.reader, request_id, blocks).await;
        results.iter().flatten().for_each(|written| self.shared.reader.freshness.returned(written.position));
        results
    }

    /// Opens a session through the log: its commands are carried out once, however often and through whichever nodes
    /// they are sent.
    ///
    /// [`RequestSequencer`](blockraft_types::RequestSequencer) numbers the commands. A [`Session`](crate::Session) does so by itself, and
    /// repeats commands whose outcome is unknown.
    ///
    /// A cluster keeps 4,096 sessions. Opening another one expires the least recently used session. Dropping the future
    /// may leave an unused session.
    ///
    /// # Errors
    /// See [`WriteError`]. The call may be repeated after any error.
    pub async fn open_session(&self) -> Result<SessionId, WriteError> {
        let (written, session) = self.shared.writer.open_session().await?;
        self.shared.reader.freshness.returned(written.position);
        Ok(session)
    }

    /// Commits a command that has neither a session nor a payload. Also returns the command's index within its log
    /// entry.
    pub(crate) async fn command(&self, command: Command) -> Result<(Written, u32), WriteError> {
        let (written, number) = self.shared.writer.command(command).await?;
        self.shared.reader.freshness.returned(written.position);
        Ok((written, number))
    }

    /// Writes any command that has no payload, for the simulator.
    #[doc(hidden)]
    pub async fn submit(
        &self,
        request_id: Option<RequestId>,
        command: AnyCommand,
    ) -> Result<CompletedWrite, WriteError> {
        let done = self.shared.writer.run_in(request_id, command).await?;
        self.shared.reader.freshness.returned(done.settled.position);
        Ok(done)
    }

    /// Puts a block as the command `request_id` of a session.
    ///
    /// The command always goes through the log, so that every replica records its execution. If the block is visible
    /// and intact here, the bytes aren't sent.
    ///
    /// While the outcome is unknown, the command is repeated, until the request times out. A retry with the same
    /// request id, here or at another node, returns the outcome of the first execution. Dropping the future leaves the
    /// outcome open until then.
    ///
    /// # Errors
    /// See [`WriteError`]. After [`Unknown`](WriteError::Unknown) the call may be repeated with the same request id.
    pub async fn put_in(&self, request_id: RequestId, block: Block) -> Result<Written, WriteError> {
        let written = self.shared.writer.put(&self.shared.reader, Some(request_id), block).await?;
        self.shared.reader.freshness.returned(written.position);
        Ok(written)
    }

    /// Puts blocks concurrently as commands of a session: the first has `request_id`, and the others have the following
    /// request ids.
    pub async fn put_many_in(&self, request_id: RequestId, blocks: Vec<Block>) -> Vec<Result<Written, WriteError>> {
        self.put_all(Some(request_id), blocks).await
    }

    /// The block, or `None` if absent at the requested consistency.
    ///
    /// The bytes always hash to the multihash.
    ///
    /// # Errors
    /// See [`ReadError`]; no error ever means that the block is absent.
    pub async fn get(
        &self,
        multihash: Multihash,
        consistency: Consistency,
    ) -> Result<ReadResponse<Option<Block>>, ReadError> {
        self.shared.gets.fetch_add(1, Ordering::Relaxed);
        self.shared.reader.get(multihash, consistency).await
    }

    /// Gets blocks concurrently, in the order requested.
    ///
    /// The presence of all blocks is as of one moment, and costs at most one read index. A present but unreadable block
    /// has an error of its own.
    ///
    /// # Errors
    /// As [`get`](Self::get).
    pub async fn get_many(
        &self,
        multihashes: Vec<Multihash>,
        consistency: Consistency,
    ) -> Result<ReadResponse<Vec<Result<Option<Block>, ReadError>>>, ReadError> {
        let batch = self.batch(multihashes.clone(), consistency).await?;
        let read = batch.read_all().await;
        let ReadResponse { value: present, position } = batch.finish().await?;
        let value = multihashes.into_iter().zip(read).zip(present).map(|((multihash, read), is_present)| match read {
            _ if !is_present => Ok(None),
            Ok(None) => Err(ReadError::NoCopy { multihash }),
            read => read,
        });
        Ok(ReadResponse { value: value.collect(), position })
    }

    /// Looks up several blocks at once; the caller reads their bytes as memory allows.
    ///
    /// See [`ReadBatch`].
    ///
    /// # Errors
    /// As [`get`](Self::get).
    pub async fn batch(&self, multihashes: Vec<Multihash>, consistency: Consistency) -> Result<ReadBatch, ReadError> {
        self.shared.gets.fetch_add(multihashes.len() as u64, Ordering::Relaxed);
        ReadBatch::begin(self.shared.reader.clone(), multihashes, consistency).await
    }

    /// Whether this node's catalog has all the blocks, and its store has a copy of each with the right checksum.
    ///
    /// Reads the copies, but takes no read index: only a [batch](Self::batch) tells whether the blocks are present.
    /// `false` doesn't prove that a copy is damaged: a block may not be stored yet, the store may keep no checksums, or
    /// too many checks may be under way.
    pub async fn has_intact_copies(&self, multihashes: &[Multihash]) -> bool {
        self.shared.reader.has_intact_copies(multihashes).await
    }

    /// Deletes a block: afterwards only `Local` reads may still find the block, and other reads only to the extent that
    /// [`Consistency::Confirmed`] allows.
    ///
    /// The bytes are reclaimed when the log no longer needs them. The content of a reference is never deleted, so in a
    /// cluster with references, the call waits while an incomplete pin may need the block.
    ///
    /// # Errors
    /// As [`put`](Self::put). Dropping the future leaves the outcome open.
    #[doc(alias = "append_entry")]
    pub async fn delete(&self, multihash: Multihash) -> Result<Written, WriteError> {
        self.prepare_deletion(&[multihash]).await?;
        self.delete_prepared(None, multihash).await
    }

    /// Deletes blocks concurrently, with separate results in the order given.
    pub async fn delete_many(&self, multihashes: Vec<Multihash>) -> Vec<Result<Written, WriteError>> {
        if let Err(error) = self.prepare_deletion(&multihashes).await {
            return vec![Err(error); multihashes.len()];
        }
        let delete = |multihash| self.delete_prepared(None, multihash);
        stream::iter(multihashes).map(delete).buffered(CONCURRENCY_MAX).collect().await
    }

    /// Deletes a block as the command `request_id` of a session.
    ///
    /// # Errors
    /// As [`put_in`](Self::put_in).
    pub async fn delete_in(&self, request_id: RequestId, multihash: Multihash) -> Result<Written, WriteError> {
        self.prepare_deletion(&[multihash]).await?;
        self.delete_prepared(Some(request_id), multihash).await
    }

    /// Deletes blocks concurrently as commands of a session, numbered like [`put_many_in`](Self::put_many_in).
    pub async fn delete_many_in(
        &self,
        request_id: RequestId,
        multihashes: Vec<Multihash>,
    ) -> Vec<Result<Written, WriteError>> {
        if let Err(error) = self.prepare_deletion(&multihashes).await {
            return vec![Err(error); multihashes.len()];
        }
        let delete = |(number, multihash)| self.delete_prepared(Some(request_id.plus(number)), multihash);
        stream::iter((0..).zip(multihashes)).map(delete).buffered(CONCURRENCY_MAX).collect().await
    }

    /// Deletes a block after [`prepare_deletion`](Self::prepare_deletion), which a batch needs only once.
    async fn delete_prepared(
        &self,
        request_id: Option<RequestId>,
        multihash: Multihash,
    ) -> Result<Written, WriteError> {
        let written = self.shared.writer.delete(request_id, multihash).await?;
        self.shared.reader.freshness.returned(written.position);
        Ok(written)
    }

    /// A page of at most `limit` (1 to 1,000) visible blocks after `after`, in the order of multihashes.
    ///
    /// A block that is present throughout the listing appears exactly once, but the pages together aren't a snapshot.
    /// Pass a page's log position in the `consistency` of the next call.
    ///
    /// # Errors
    /// As [`get`](Self::get).
    pub async fn list(
        &self,
        after: Option<Multihash>,
        limit: usize,
        consistency: Consistency,
    ) -> Result<ReadResponse<ListPage>, ReadError> {
        self.shared.reader.list(after, limit, consistency).await
    }

    /// How many blocks are visible, and their bytes, as of the response's position.
    ///
    /// # Errors
    /// As [`get`](Self::get).
    pub async fn count(&self, consistency: Consistency) -> Result<ReadResponse<BlockCount>, ReadError> {
        self.shared.reader.count(consistency).await
    }

    /// The latencies of each stage of the client puts at this node since it started.
    ///
    /// `put` is the total time of a put. `room` is the wait caused by backpressure. `copies` ends when a majority has
    /// the bytes on disk (not for inlined blocks), `entry` when a majority has the log entry on disk and this node has
    /// applied it. `block_write` and `log_write` are the node's own synced writes, for puts through any node.
    #[must_use]
    pub fn put_times(&self) -> PutStageLatencies {
        self.shared.put_timer.times()
    }

    /// Sets whether blocks of 513 bytes to 4 KiB are inlined in the log even while 48 or more writes are in flight
    /// through this node.
    ///
    /// Off by default. An inlined block is written three times instead of once, but blocks of about 1 KiB are put faster that
    /// way. `NodeLimits::inline_bytes_max` limits the length in any case.
    pub fn set_inline_under_load(&self, is_on: bool) {
        self.shared.writer.inlining.keep_short(is_on);
    }

    /// A progress counter for slow puts: the approximate number of bytes that peers have received from this node, for
    /// all blocks and not only these. Only an increase is meaningful.
    ///
    /// `None` unless a put of one of these blocks is still waiting for transfers to peers after the request timeout.
    #[must_use]
    pub fn put_progress(&self, multihashes: &[Multihash]) -> Option<u64> {
        let transport = &self.shared.transport;
        self.shared.writer.late_puts.has_any(multihashes).then(|| {
            transport.peers().iter().map(|peer| transport.bulk_bytes_delivered(peer.node)).fold(0, u64::saturating_add)
        })
    }

    /// The number of blocks that callers asked this node for since the start, found or not.
    #[must_use]
    pub fn gets(&self) -> u64 {
        self.shared.gets.load(Ordering::Relaxed)
    }

    /// The length limit for blocks at this node.
    #[must_use]
    pub fn block_limits(&self) -> BlockLimits {
        self.shared.writer.block_limits()
    }
}

// Writes in the node's own sessions, for callers without a session: each takes effect once across a change of leader.
impl Node {
    /// Puts blocks like [`put_many`](Self::put_many), in a session of the node.
    ///
    /// After a change of leader the node repeats the puts, and each takes effect once. An outcome stays
    /// [unknown](WriteError::Unknown) only if no leader responds within the request timeout.
    pub async fn put_many_once(&self, blocks: Vec<Block>) -> Vec<Result<Written, WriteError>> {
        let node = self.clone();
        let count = blocks.len();
        let written = driven(async move { node.put_in_own_session(&node.shared.put_session, blocks).await }).await;
        written.unwrap_or_else(|error| vec![Err(error); count])
    }

    pub(crate) async fn put_in_own_session(
        &self,
        own: &OwnSession,
        blocks: Vec<Block>,
    ) -> Vec<Result<Written, WriteError>> {
        let mut results = vec![Err(WriteError::SessionExpired); blocks.len()];
        for (blocks, results) in blocks.chunks(REQUEST_IDS_MAX).zip(results.chunks_mut(REQUEST_IDS_MAX)) {
            let is_due = |result: &Result<Written, WriteError>| *result == Err(WriteError::SessionExpired);
            while results.iter().any(is_due) {
                let due = blocks.iter().cloned().zip(&mut *results).filter(|(_, result)| is_due(result));
                let (blocks, slots): (Vec<Block>, Vec<_>) = due.unzip();
                let written = match self.own_session(own).await {
                    Ok(register) => {
                        let begun = register.begin(blocks.len()).await;
                        let written = self.put_many_in(begun.request_id(), blocks).await;
                        written
                            .iter()
                            .filter_map(|written| written.as_ref().err())
                            .for_each(|error| register.note(error));
                        written
                    }
                    Err(error) => vec![Err(error); blocks.len()],
                };
                slots.into_iter().zip(written).for_each(|(slot, written)| *slot = written);
            }
        }
        results
    }

    /// Deletes a block like [`delete`](Self::delete), but in a session of the node, like
    /// [`put_many_once`](Self::put_many_once), so that it takes effect once.
    ///
    /// # Errors
    /// See [`WriteError`].
    pub async fn delete_once(&self, multihash: Multihash) -> Result<Written, WriteError> {
        self.prepare_deletion(&[multihash]).await?;
        self.command_once(None, Command::Delete { multihash }).await
    }

    /// Executes a command under the caller's request id, or else under a request id from the node's own session.
    pub(crate) async fn command_once(
        &self,
        request_id: Option<RequestId>,
        command: Command,
    ) -> Result<Written, WriteError> {
        Ok(self.once(request_id, command.into()).await?.settled.into())
    }

    /// Like [`command_once`](Self::command_once), for a `RequestCommand`. If the command moves a reference, also
    /// records the time and pins the new target.
    pub(crate) async fn request(
        &self,
        request_id: Option<RequestId>,
        command: RequestCommand,
    ) -> Result<(DagOutcome, Position), WriteError> {
        let done = self.once(request_id, command.clone().into()).await?;
        if matches!(done.dag, Some(DagOutcome::ReferenceMoved | DagOutcome::Published)) {
            self.record_reference_time(command.clone(), done.settled.position).await;
            self.hold_changed_reference(command).await;
        }
        done.dag.map(|outcome| (outcome, done.settled.position)).ok_or_else(foreign_outcome)
    }

    pub(crate) fn once(
        &self,
        request_id: Option<RequestId>,
        command: AnyCommand,
    ) -> BoxFuture<'_, Result<CompletedWrite, WriteError>> {
        Box::pin(async move {
            let node = self.clone();
            let done = match request_id {
                Some(_) => self.shared.writer.run_in(request_id, command).await?,
                None => driven(async move { node.run_in_own_session(command).await }).await??,
            };
            self.shared.reader.freshness.returned(done.settled.position);
            Ok(done)
        })
    }

    async fn run_in_own_session(&self, command: AnyCommand) -> Result<CompletedWrite, WriteError> {
        loop {
            let register = self.own_session(&self.shared.command_session).await?;
            let begun = register.begin(1).await;
            let done = self.shared.writer.run_in(Some(begun.request_id()), command.clone()).await;
            match done.inspect_err(|error| register.note(error)) {
                Err(WriteError::SessionExpired) => {}
                done => return done,
            }
        }
    }

    /// Returns the node's session in `own`, after opening a new one if there is no usable one.
    pub(crate) async fn own_session(&self, own: &OwnSession) -> Result<Arc<PendingSessionWrites>, WriteError> {
        let mut own = timeout(self.shared.request_timeout, own.lock()).await.map_err(|_| self.unwritten())?;
        if let Some(register) = own.as_ref().filter(|register| register.is_usable()) {
            return Ok(Arc::clone(register));
        }
        match Box::pin(self.open_session()).await {
            Ok(session) => Ok(Arc::clone(own.insert(Arc::new(PendingSessionWrites::new(session))))),
            // Only the outcome of opening the session is unknown. The caller's write hasn't begun, so report it as not
            // proposed.
            Err(WriteError::Unknown { .. }) => Err(self.unwritten()),
            Err(error) => Err(error),
        }
    }

    /// The error for a write that never began, because a preceding read failed.
    pub(crate) fn unread(&self, error: &ReadError) -> WriteError {
        if matches!(error, ReadError::Stopping) { WriteError::Stopping } else { self.unwritten() }
    }

    pub(crate) fn unwritten(&self) -> WriteError {
        let leader = self.current_leader();
        let reason = if leader.is_none() { NotProposedReason::NoLeader } else { NotProposedReason::LeaderChanging };
        WriteError::NotProposed { within: self.shared.request_timeout, reason, leader }
    }
}

/// Runs a write in a task that ends with the caller's future. A caller that isn't polled, such as the request of a slow
/// HTTP client, would otherwise keep its request id open, and soon stall all writes of the session.
pub(crate) async fn driven<T: Send + 'static>(
    write: impl Future<Output = T> + Send + 'static,
) -> Result<T, WriteError> {
    let ended = runtime::spawn(write).abort_on_drop().await;
    ended.map_err(|_| WriteError::Unknown { reason: "the node stopped while the write was under way" })
}

pub(crate) const fn foreign_outcome() -> WriteError {
    WriteError::Unknown { reason: "the response contains the outcome of a different command" }
}

/// The maximum number of request ids that one call's puts use at once: a small fraction of the requests that a session
/// may have open.
const REQUEST_IDS_MAX: usize = 256;
