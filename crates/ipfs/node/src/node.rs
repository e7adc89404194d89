//! A running node: the API for its owner and its clients.

use core::fmt;
use core::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use core::time::Duration;
use std::sync::Arc;

use blockraft_blocks::{Block, BlockLimits, BlockStore, Multihash};
use blockraft_catalog::{AnyCommand, CatalogReader, Command, Table};
use blockraft_driver::high_water::HighWaterMarks;
use blockraft_driver::status::RoleStatus;
use blockraft_driver::{RaftStats, StopReason};
use blockraft_files::internal::MemoryBudget;
use blockraft_node_core::member::config::Identity;
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::inline_pending::InlinePending;
use blockraft_node_core::member::write_course::Done;
use blockraft_node_core::member::write_error::WriteError;
use blockraft_peers::{HeardStarts, RollbackGuard};
use blockraft_protocol::client::PutTimes;
use blockraft_transport::{CertificateEnds, Transport};
use blockraft_types::{NodeId, SessionId, Term, Turn};
use futures::StreamExt;
use futures::stream;
use tokio::sync::{OnceCell, Semaphore, watch};

use crate::answer::{Answer, Count, ListPage, Written};
use crate::audit::reading::Readings;
use crate::driver::{NodeDriver, NodeRequests};
use crate::dump::open::OpenDumps;
use crate::gc::collection_policy::Collection;
use crate::gc::import_watch::Leases;
use crate::peers::cluster_health::ClusterHealth;
use crate::peers::reports::ReportMail;
use crate::plane::block_writes::{close_at_stop, write_at_stop};
use crate::read::batch::ReadBatch;
use crate::read::read_error::ReadError;
use crate::read::reader::Reader;
use crate::scrub::copies::Copies;
use crate::status::Status;
use crate::swarm::attachment::Attachment;
use crate::tasks::{TaskWatch, Tasks};
use crate::write::put_timer::PutTimer;
use crate::write::register::OwnSession;
use crate::write::verifier::Verifier;
use crate::write::writer::Writer;
use crate::write::writer::put_group::SIDE_BY_SIDE_MAX;

/// A handle to a running node.
///
/// Clone the handle freely and use it from any task. Any node takes any request. Dropping handles doesn't stop the
/// node: [`shutdown`](Self::shutdown) does.
#[derive(Clone)]
pub struct Node {
    pub(crate) shared: Arc<Shared>,
}

pub(crate) struct Shared {
    pub(crate) identity: Identity,
    pub(crate) driver: NodeDriver,
    pub(crate) requests: NodeRequests,
    pub(crate) request_timeout: Duration,
    pub(crate) election_ticks_min: u32,
    pub(crate) writer: Writer,
    pub(crate) reader: Reader,
    pub(crate) copies: Arc<Copies>,
    pub(crate) rows: Arc<CatalogReader<Arc<dyn Table>>>,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) blocks: Arc<dyn BlockStore>,
    pub(crate) inline: Arc<InlinePending>,
    pub(crate) exchange: watch::Receiver<blockraft_node_core::payloads::Status>,
    pub(crate) rollback_guard: Arc<RollbackGuard>,
    pub(crate) verifier: Verifier,
    pub(crate) put_timer: Arc<PutTimer>,
    /// Blocks asked for since the start.
    pub(crate) gets: AtomicU64,
    pub(crate) collection: Arc<Collection>,
    /// Places for blocks that are held in memory to read their links.
    pub(crate) link_reads: Semaphore,
    pub(crate) memory_budget: MemoryBudget,
    pub(crate) leases: Arc<Leases>,
    pub(crate) dumps: OpenDumps,
    pub(crate) readings: Arc<Readings>,
    pub(crate) put_session: OwnSession,
    /// Only for the uploads of owners: the catalog tells them from other puts by their session.
    pub(crate) upload_session: OwnSession,
    /// Apart from the puts, so that puts which wait for room don't hold up the commands that make room.
    pub(crate) command_session: OwnSession,
    pub(crate) folders_inbox: crate::folders::inbox::Inbox,
    /// Held by the change of the mutable folders that is under way.
    pub(crate) folders_turn: Arc<tokio::sync::Mutex<()>>,
    /// Turns for changes of quotas; the calls of one token share one.
    pub(crate) charging: [tokio::sync::Mutex<()>; 16],
    pub(crate) swarm: Attachment,
    pub(crate) settings: crate::settings_state::SettingsState,
    pub(crate) report_mail: Arc<ReportMail>,
    /// The latest result of asking all members for their reports.
    pub(crate) cluster_health: tokio::sync::Mutex<Option<Arc<ClusterHealth>>>,
    pub(crate) is_shutting_down: AtomicBool,
    pub(crate) tasks: Tasks,
    /// Set once a stop has closed the parts, which a later node may open again.
    pub(crate) closed: OnceCell<()>,
}

impl Node {
    /// The memory that all transfers of clients share. It has no limit until one is set.
    #[doc(hidden)]
    #[must_use]
    pub fn memory_budget(&self) -> &MemoryBudget {
        &self.shared.memory_budget
    }

    /// Puts a block: resolves when bytes and entry are durable on a quorum and the block is visible here or at the
    /// leader.
    ///
    /// If the block is visible already and its copy here is whole, the put costs a read index and a read. If the copy
    /// isn't whole, the bytes are written anew, here and wherever they are missing.
    ///
    /// Waits while too much is being put. Retries only if the command was certainly not proposed. Dropping the future
    /// leaves the outcome open: the put may happen or not, and staged bytes are reclaimed unless an entry names them.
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
    pub fn verifier(&self) -> &Verifier {
        &self.shared.verifier
    }

    /// Puts blocks concurrently, with separate results in the order given.
    pub async fn put_many(&self, blocks: Vec<Block>) -> Vec<Result<Written, WriteError>> {
        self.put_all(None, blocks).await
    }

    async fn put_all(&self, turn: Option<Turn>, blocks: Vec<Block>) -> Vec<Result<Written, WriteError>> {
        self.shared.writer.recent_leaves.note(&blocks);
        let results = self.shared.writer.put_many(&self.shared.reader, turn, blocks).await;
        results.iter().flatten().for_each(|written| self.shared.reader.freshness.returned(written.position));
        results
    }

    /// Opens a session through the log: its commands are carried out once, however often and through whichever nodes
    /// they are sent.
    ///
    /// [`Turns`](blockraft_types::Turns) numbers the commands. A [`Session`](crate::Session) does so by itself, and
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

    /// Carries out a command without session or payload, and returns its number within the entry.
    pub(crate) async fn command(&self, command: Command) -> Result<(Written, u32), WriteError> {
        let (written, number) = self.shared.writer.command(command).await?;
        self.shared.reader.freshness.returned(written.position);
        Ok((written, number))
    }

    /// Writes any command that has no payload, for the simulator.
    #[doc(hidden)]
    pub async fn submit(&self, turn: Option<Turn>, command: AnyCommand) -> Result<Done, WriteError> {
        let done = self.shared.writer.run_in(turn, command).await?;
        self.shared.reader.freshness.returned(done.settled.position);
        Ok(done)
    }

    /// Puts a block as the command `turn` of a session.
    ///
    /// The command always goes through the log, so that every replica records its execution. If the block is visible
    /// and whole here, the bytes aren't sent.
    ///
    /// While the outcome is unknown, the command is repeated, until the time is over. A repetition with the same turn,
    /// here or at another node, returns the outcome of the first execution. Dropping the future leaves the outcome open
    /// until then.
    ///
    /// # Errors
    /// See [`WriteError`]. After [`Unknown`](WriteError::Unknown) the call may be repeated with the same turn.
    pub async fn put_in(&self, turn: Turn, block: Block) -> Result<Written, WriteError> {
        let written = self.shared.writer.put(&self.shared.reader, Some(turn), block).await?;
        self.shared.reader.freshness.returned(written.position);
        Ok(written)
    }

    /// Puts blocks concurrently as commands of a session: the first in `turn`, the others in the turns behind.
    pub async fn put_many_in(&self, turn: Turn, blocks: Vec<Block>) -> Vec<Result<Written, WriteError>> {
        self.put_all(Some(turn), blocks).await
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
    ) -> Result<Answer<Option<Block>>, ReadError> {
        self.shared.gets.fetch_add(1, Ordering::Relaxed);
        self.shared.reader.get(multihash, consistency).await
    }

    /// Gets blocks concurrently, in the order asked.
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
    ) -> Result<Answer<Vec<Result<Option<Block>, ReadError>>>, ReadError> {
        let batch = self.batch(multihashes.clone(), consistency).await?;
        let read = batch.read_all().await;
        let Answer { value: present, position } = batch.finish().await?;
        let value = multihashes.into_iter().zip(read).zip(present).map(|((multihash, read), is_present)| match read {
            _ if !is_present => Ok(None),
            Ok(None) => Err(ReadError::NoCopy { multihash }),
            read => read,
        });
        Ok(Answer { value: value.collect(), position })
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

    /// Whether this node lists all the blocks, and its store has a copy of each with the right checksum.
    ///
    /// Reads the copies, but takes no read index: only a [batch](Self::batch) tells whether the blocks are present.
    /// False proves no damage: a block may not be stored yet, the store may keep no checksums, or too many checks may be
    /// under way.
    pub async fn has_intact_copies(&self, multihashes: &[Multihash]) -> bool {
        self.shared.reader.has_intact_copies(multihashes).await
    }

    /// Deletes a block: afterwards only `Local` reads may still find the block, and others as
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
        stream::iter(multihashes).map(delete).buffered(SIDE_BY_SIDE_MAX).collect().await
    }

    /// Deletes a block as the command `turn` of a session.
    ///
    /// # Errors
    /// As [`put_in`](Self::put_in).
    pub async fn delete_in(&self, turn: Turn, multihash: Multihash) -> Result<Written, WriteError> {
        self.prepare_deletion(&[multihash]).await?;
        self.delete_prepared(Some(turn), multihash).await
    }

    /// Deletes blocks concurrently as commands of a session, numbered like [`put_many_in`](Self::put_many_in).
    pub async fn delete_many_in(&self, turn: Turn, multihashes: Vec<Multihash>) -> Vec<Result<Written, WriteError>> {
        if let Err(error) = self.prepare_deletion(&multihashes).await {
            return vec![Err(error); multihashes.len()];
        }
        let delete = |(number, multihash)| self.delete_prepared(Some(turn.plus(number)), multihash);
        stream::iter((0..).zip(multihashes)).map(delete).buffered(SIDE_BY_SIDE_MAX).collect().await
    }

    /// Deletes a block after [`prepare_deletion`](Self::prepare_deletion), which a batch needs only once.
    async fn delete_prepared(&self, turn: Option<Turn>, multihash: Multihash) -> Result<Written, WriteError> {
        let written = self.shared.writer.delete(turn, multihash).await?;
        self.shared.reader.freshness.returned(written.position);
        Ok(written)
    }

    /// A page of at most `limit` (1 to 1,000) visible blocks after `after`, in the order of multihashes.
    ///
    /// Successive pages contain every block exactly once that is present throughout; together they are no snapshot.
    /// Carry the position of a page into the next call.
    ///
    /// # Errors
    /// As [`get`](Self::get).
    pub async fn list(
        &self,
        after: Option<Multihash>,
        limit: usize,
        consistency: Consistency,
    ) -> Result<Answer<ListPage>, ReadError> {
        self.shared.reader.list(after, limit, consistency).await
    }

    /// How many blocks are visible, and their bytes, as of the answer's position.
    ///
    /// # Errors
    /// As [`get`](Self::get).
    pub async fn count(&self, consistency: Consistency) -> Result<Answer<Count>, ReadError> {
        self.shared.reader.count(consistency).await
    }

    /// The node's state, at most a few ticks old.
    #[must_use]
    pub fn status(&self) -> Status {
        Status {
            identity: self.shared.identity,
            driver: self.shared.driver.status(),
            catalog: self.shared.rows.state(),
            exchange: self.shared.exchange.borrow().clone(),
            peers: self.shared.transport.peers(),
        }
    }

    /// Times of the stages of client puts at this node since the start.
    ///
    /// `put` is a whole put. `room` is the wait while too much was being put. `copies` ends when a majority has the
    /// bytes on disk (not for inlined blocks), `entry` when a majority has the log entry on disk and this node has
    /// applied it.
    /// `block_write` and `log_write` are the node's own synced writes, for puts through any node.
    #[must_use]
    pub fn put_times(&self) -> PutTimes {
        self.shared.put_timer.times()
    }

    /// Sets whether blocks of 513 bytes to 4 KiB ride in the log even while 48 or more writes are under way through this node.
    ///
    /// Off by default. An inlined block is written three times instead of once, but blocks of about 1 KiB are put faster that
    /// way. `NodeLimits::inline_bytes_max` limits the length in any case.
    pub fn set_inline_under_load(&self, is_on: bool) {
        self.shared.writer.inlining.keep_short(is_on);
    }

    /// About how many bytes of any blocks the peers have received from this node; only growth has a meaning.
    ///
    /// `None` unless a put of one of these blocks still waits for transfers to peers after the time of a request.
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

    /// The free bytes of the disk under the node's blocks; `None` if the store can't tell.
    ///
    /// Waits while the disk doesn't answer.
    pub async fn free_bytes(&self) -> Option<u64> {
        self.shared.blocks.free_bytes().await
    }

    /// Why this node can't connect to `peer`, as a short phrase. `None` while connected, and if the cause isn't known.
    #[must_use]
    pub fn connect_failure(&self, peer: NodeId) -> Option<String> {
        self.shared.transport.connect_error(peer).map(|failure| failure.to_string())
    }

    /// The last moments of the certificates by which the other members know this node, if the transport has any.
    #[must_use]
    pub fn certificate_ends(&self) -> Option<CertificateEnds> {
        self.shared.transport.certificate_ends()
    }

    /// High-water marks of the other members, to detect a member whose disk was rolled back.
    ///
    /// Keep the marks over restarts: look every second or so, write them after a change, and pass them to the [next
    /// start](crate::NodeConfig::witness).
    #[must_use]
    pub fn witness(&self) -> HighWaterMarks {
        self.shared.rollback_guard.marks()
    }

    /// Processes of the other members that took part in consensus, for a transport that refuses a process after its
    /// node was started again elsewhere.
    #[must_use]
    pub fn heard_starts(&self) -> Arc<HeardStarts> {
        self.shared.rollback_guard.starts()
    }

    /// The length limit for blocks at this node.
    #[must_use]
    pub fn block_limits(&self) -> BlockLimits {
        self.shared.writer.block_limits()
    }

    /// The leader, as far as this node knows.
    #[must_use]
    pub fn current_leader(&self) -> Option<NodeId> {
        self.shared.driver.roles().borrow().leader
    }

    /// Whether this node leads.
    ///
    /// A deposed leader may not know yet: writes and confirmed reads find out.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.current_leader() == Some(self.shared.identity.node)
    }

    /// The node's current term.
    #[must_use]
    pub fn current_term(&self) -> Term {
        self.shared.driver.roles().borrow().term
    }

    /// The node's role, term, leader and progress in the log.
    #[must_use]
    pub fn stats(&self) -> RaftStats {
        RaftStats::of(&self.shared.driver)
    }

    /// Role, term and leader, to be watched.
    #[must_use]
    pub fn roles(&self) -> watch::Receiver<RoleStatus> {
        self.shared.driver.roles()
    }

    /// Makes all data in the block store durable.
    ///
    /// Acknowledged writes never depend on this call.
    ///
    /// # Errors
    /// The block store failed.
    pub async fn flush(&self) -> Result<(), blockraft_blocks::WriteError> {
        self.shared.blocks.flush().await
    }

    /// Hands leadership to `to`, if this node leads.
    ///
    /// Watch [`roles`](Self::roles) for the result.
    pub fn transfer_leadership(&self, to: NodeId) {
        // A stopped node doesn't lead.
        let _ = self.shared.driver.transfer_leadership(to);
    }

    /// Stops the node: refuses new writes, hands leadership over, flushes, stores the inlined blocks that only the log
    /// holds, closes transport and block store.
    ///
    /// Resolves in bounded time, when all of this is done. Then only handles to the node still hold its
    /// [parts](crate::Parts); once they are dropped, the same files may be opened again. If a write doesn't end in
    /// time, the node traces a warning and stops waiting, and the files may still be in use.
    ///
    /// The bound doesn't cover a part that blocks its caller's thread. The stores on disks do so at the end of their
    /// close, and when they are dropped: they wait for their threads, even for one that hangs in the disk.
    pub async fn shutdown(&self) -> StopReason {
        let shared = &self.shared;
        shared.writer.close();
        let reason = shared.driver.shutdown().await;
        self.close().await;
        reason
    }

    /// Resolves with the reason when the node has stopped.
    ///
    /// Any reason but a shutdown should end the process.
    pub async fn stopped(&self) -> StopReason {
        let reason = self.shared.driver.stopped().await;
        self.shared.writer.close();
        self.close().await;
        reason
    }

    /// The watch for further tasks without which this node must not run on.
    #[must_use]
    pub fn task_watch(&self) -> TaskWatch {
        self.shared.tasks.watch.clone()
    }

    /// Refuses new writes, ends those that certainly aren't proposed, and waits up to `patience` until requests of
    /// other nodes are answered. Then a leader begins to hand over, so that the other members can write again.
    ///
    /// Call this method before a [shutdown](Self::shutdown), or after the node was removed. Requests without an answer
    /// end as unknown for the node that sent them.
    pub async fn finish(&self, patience: Duration) {
        self.shared.writer.close();
        self.shared.requests.finish(patience).await;
        if let Some(&to) = self.shared.driver.status().core.successors(self.shared.election_ticks_min).first() {
            tracing::info!(to = to.0, "handing_over");
            self.transfer_leadership(to);
        }
    }

    /// Closes the parts once. Concurrent calls wait, and one of them takes over if the first is cancelled.
    async fn close(&self) {
        self.shared.closed.get_or_init(|| self.close_parts()).await;
    }

    async fn close_parts(&self) {
        let shared = &self.shared;
        shared.inline.close();
        shared.dumps.stop();
        tokio::join!(shared.transport.close(), write_at_stop(shared.blocks.as_ref(), shared.inline.blocks()));
        close_at_stop(shared.blocks.as_ref()).await;
        shared.tasks.abort();
        shared.tasks.tracker.end(shared.reader.close()).await;
    }
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node").field("identity", &self.shared.identity).finish_non_exhaustive()
    }
}
