//! Block reads: the catalog says whether a block exists, and the block store supplies its bytes.
//!
//! The catalog is read at the consistency level that the caller asked for. A copy that is damaged or hasn't arrived yet
//! is repaired from a peer.

use core::time::Duration;
use std::sync::Arc;

use blockraft_blocks::store::{LIST_LIMIT_MAX, Lookup};
use blockraft_blocks::{Block, BlockStore, Multihash};
use blockraft_catalog::tiering::TierLocation;
use blockraft_catalog::{
    BlockRecord, BlockRowPage, CatalogReader, DagCompleteness, DagNodeId, MissingDagNode, PinId, PinPage, ReadRowError,
    Table, ValueAtLogPosition,
};
use blockraft_node_core::member::config::NodeLimits;
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::freshness::{MonotonicTime, ReadFreshness};
use blockraft_node_core::member::inline_pending::PendingInlineBlocks;
use blockraft_node_core::member::read_machine::{BlockReadScope, FoundBlock, ReadMachine, ReadStep, ReplicaView};
use blockraft_node_core::member::write_machine::LocalCopyState;
use blockraft_node_core::payloads::ExchangeInput;
use blockraft_peers::{ReadIndexFailure, ReadIndexRequester, RemovalFence};
use blockraft_types::{LogIndex, Position};
use futures::future::{BoxFuture, join_all};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until, timeout, timeout_at};
use tracing::trace;

use crate::driver::NodeDriver;
use crate::gc::policy::GcState;
use crate::peers::cluster_clock::ClusterClock;
use crate::read::disk_stall::DiskStallDetector;
use crate::read::read_error::ReadError;
use crate::read::uptime::Uptime;
use crate::read_response::{BlockCount, ListPage, ReadResponse};
use crate::runtime;
use crate::scrub::state::ScrubState;
use crate::task_handle::TaskHandle;
use crate::tiering::bucket::Bucket;
use crate::tiering::cache::BucketReadCache;
use crate::waiters::PayloadWaiters;
use crate::write::verifier::HashVerifier;

/// A request to renew blocks, which protects them from GC as if they had just been put. The requester gets the log
/// index of the renewal, or `None` after a failure.
#[derive(Debug)]
pub(crate) struct BlockRenewalRequest {
    pub(crate) names: Vec<Multihash>,
    pub(crate) requester: oneshot::Sender<Option<LogIndex>>,
}

/// Serves the reads of the node's clients.
#[derive(Clone, Debug)]
pub(crate) struct BlockReader {
    pub(crate) limits: NodeLimits,
    pub(crate) driver: NodeDriver,
    pub(crate) rows: CatalogReader<Arc<dyn Table>>,
    pub(crate) blocks: Arc<dyn BlockStore>,
    pub(crate) inline: Arc<PendingInlineBlocks>,
    pub(crate) bucket: Arc<Bucket>,
    pub(crate) cache: Arc<BucketReadCache>,
    pub(crate) verifier: HashVerifier,
    pub(crate) waiting: Arc<PayloadWaiters>,
    pub(crate) rounds: mpsc::Sender<ReadIndexRequester>,
    pub(crate) removal_fence: Arc<RemovalFence>,
    pub(crate) renewals: mpsc::Sender<BlockRenewalRequest>,
    pub(crate) gc: Arc<GcState>,
    pub(crate) scrub: watch::Sender<ScrubState>,
    pub(crate) freshness: Arc<ReadFreshness>,
    pub(crate) disk_stall: DiskStallDetector,
    /// The clock by which the times in `freshness` are measured.
    pub(crate) uptime: Uptime,
    pub(crate) clock: Arc<ClusterClock>,
    /// Permits that limit the concurrent catalog scans on the blocking pool: see [`scan`](Self::scan).
    pub(crate) scans: Arc<Semaphore>,
    /// Permits for [checks of copies](Self::has_intact_copies), during which a store may hold a whole block in memory.
    pub(crate) checks: Arc<Semaphore>,
}

type CatalogScan = Box<dyn FnOnce(&CatalogReader<Arc<dyn Table>>) + Send>;

impl BlockReader {
    /// Reads a block. See [`Node::get`](crate::Node::get).
    pub(crate) async fn get(
        &self,
        multihash: Multihash,
        consistency: Consistency,
    ) -> Result<ReadResponse<Option<Block>>, ReadError> {
        let machine = ReadMachine::new(multihash, consistency, BlockReadScope::Bytes);
        let seen = self.follow(machine).await?;
        let ValueAtLogPosition { position, value } = self.protected_one(multihash, consistency, seen).await?;
        Ok(self.response(position, value.and_then(|found| found.block)))
    }

    /// Looks up a block's catalog record. See [`Node::stat`](crate::Node::stat).
    pub(crate) async fn stat(
        &self,
        multihash: Multihash,
        consistency: Consistency,
    ) -> Result<ReadResponse<Option<BlockRecord>>, ReadError> {
        let machine = ReadMachine::new(multihash, consistency, BlockReadScope::Row);
        let seen = self.follow(machine).await?;
        let ValueAtLogPosition { position, value } = self.protected_one(multihash, consistency, seen).await?;
        Ok(self.response(position, value.map(|found| found.row)))
    }

    /// Looks up the catalog records of many blocks at a single log position. See
    /// [`Node::stat_many`](crate::Node::stat_many).
    pub(crate) async fn stat_many(
        &self,
        multihashes: &[Multihash],
        consistency: Consistency,
    ) -> Result<ReadResponse<Vec<Option<BlockRecord>>>, ReadError> {
        let deadline = self.deadline();
        self.come_up_to(consistency, deadline).await?;
        let seen = self.rows_of(multihashes, deadline).await?;
        let seen = self.protected(multihashes, consistency, seen, deadline).await?;
        Ok(self.response(seen.position, seen.value))
    }

    /// Reads the catalog records of several blocks from this replica, all at the same log position.
    pub(crate) async fn rows_of(
        &self,
        multihashes: &[Multihash],
        deadline: Instant,
    ) -> Result<ValueAtLogPosition<Vec<Option<BlockRecord>>>, ReadError> {
        if multihashes.len() <= LOOKED_UP_HERE_MAX {
            return self.rows.visible_many(multihashes).map_err(storage);
        }
        let multihashes = multihashes.to_vec();
        self.scan(deadline, move |rows| rows.visible_many(&multihashes)).await
    }

    /// Makes sure that all open imports protect the found blocks from GC, before the blocks are reported to a client as
    /// present.
    ///
    /// Usually there is nothing to do, and the call reads no table. Otherwise the blocks are renewed through the log,
    /// and looked up again. A `Local` read gets no such protection.
    pub(crate) async fn protected(
        &self,
        multihashes: &[Multihash],
        consistency: Consistency,
        seen: ValueAtLogPosition<Vec<Option<BlockRecord>>>,
        deadline: Instant,
    ) -> Result<ValueAtLogPosition<Vec<Option<BlockRecord>>>, ReadError> {
        if consistency == Consistency::Local {
            return Ok(seen);
        }
        self.renewed(multihashes, seen, deadline, |row| self.rows.predates_import(row)).await
    }

    /// Like [`protected`](Self::protected), but for a client that puts blocks that already exist, so their age for GC
    /// is reset. A block whose put has to go through the log is reported as absent.
    pub(crate) async fn put_again(
        &self,
        multihashes: &[Multihash],
        seen: ValueAtLogPosition<Vec<Option<BlockRecord>>>,
        deadline: Instant,
    ) -> Result<ValueAtLogPosition<Vec<Option<BlockRecord>>>, ReadError> {
        // Block ages matter only once the cluster has run its first GC by age. Before that, no block counts as old.
        let old_through = self.rows.collects_since().map(|_| self.gc.old_through());
        let is_old = |row: &BlockRecord| old_through.is_some_and(|old| row.created.index <= old);
        let mut seen =
            self.renewed(multihashes, seen, deadline, |row| is_old(row) || self.rows.predates_import(row)).await?;
        let need_put = if multihashes.len() <= LOOKED_UP_HERE_MAX {
            self.rows.need_logged_put(multihashes).map_err(storage)?
        } else {
            let names = multihashes.to_vec();
            self.scan(deadline, move |rows| rows.need_logged_put(&names)).await?
        };
        seen.value.iter_mut().zip(need_put).filter(|(_, needs_put)| *needs_put).for_each(|(row, _)| *row = None);
        Ok(seen)
    }

    /// Renews through the log each unpinned block in `seen` for which `is_old` is true, so that GC spares it, and then
    /// looks all blocks up again.
    async fn renewed(
        &self,
        multihashes: &[Multihash],
        seen: ValueAtLogPosition<Vec<Option<BlockRecord>>>,
        deadline: Instant,
        is_old: impl Fn(&BlockRecord) -> bool,
    ) -> Result<ValueAtLogPosition<Vec<Option<BlockRecord>>>, ReadError> {
        let found = multihashes.iter().zip(&seen.value);
        let old = found.filter(|(_, row)| row.as_ref().is_some_and(&is_old));
        let old: Vec<Multihash> = old.map(|(multihash, _)| *multihash).collect();
        let names = if old.len() <= LOOKED_UP_HERE_MAX {
            self.rows.unpinned(old).map_err(storage)?
        } else {
            self.scan(deadline, move |rows| rows.unpinned(old)).await?
        };
        if names.is_empty() {
            return Ok(seen);
        }
        let (requester, renewed) = oneshot::channel();
        self.renewals.send(BlockRenewalRequest { names, requester }).await.map_err(|_| ReadError::Stopping)?;
        match timeout_at(deadline, renewed).await {
            Ok(Ok(Some(index))) => self.apply_through(index, deadline).await?,
            Ok(Err(_)) => return Err(ReadError::Stopping),
            Ok(Ok(None)) | Err(_) => {
                return Err(self.not_confirmed("a block couldn't be protected from garbage collection"));
            }
        }
        self.rows_of(multihashes, deadline).await
    }

    /// Protects one block from GC, as [`protected`](Self::protected) does for several.
    async fn protected_one(
        &self,
        multihash: Multihash,
        consistency: Consistency,
        seen: ValueAtLogPosition<Option<FoundBlock>>,
    ) -> Result<ValueAtLogPosition<Option<FoundBlock>>, ReadError> {
        let ValueAtLogPosition { position, value: Some(found) } = seen else { return Ok(seen) };
        if !self.rows.predates_import(&found.row) {
            return Ok(ValueAtLogPosition { position, value: Some(found) });
        }
        let row = ValueAtLogPosition { position, value: vec![Some(found.row)] };
        let ValueAtLogPosition { position, value } =
            self.protected(&[multihash], consistency, row, self.deadline()).await?;
        let row = value.first().copied().flatten();
        Ok(ValueAtLogPosition { position, value: row.map(|row| FoundBlock { row, ..found }) })
    }

    /// Lists one page of blocks. See [`Node::list`](crate::Node::list).
    pub(crate) async fn list(
        &self,
        after: Option<Multihash>,
        limit: usize,
        consistency: Consistency,
    ) -> Result<ReadResponse<ListPage>, ReadError> {
        let deadline = self.deadline();
        self.come_up_to(consistency, deadline).await?;
        let page = self.scan(deadline, move |rows| rows.list(after, limit)).await?;
        let entries = page.value.rows;
        Ok(self.response(page.position, ListPage { entries, next: page.value.next }))
    }

    /// Whether all blocks and links below a root are present. See [`Node::reach`](crate::Node::reach).
    pub(crate) fn reach(
        &self,
        root: DagNodeId,
        missing_max: usize,
        consistency: Consistency,
    ) -> BoxFuture<'_, Result<ReadResponse<DagCompleteness>, ReadError>> {
        Box::pin(async move {
            let deadline = self.deadline();
            self.come_up_to(consistency, deadline).await?;
            loop {
                let reached = self.scan(deadline, move |rows| rows.reach_blocks(root, missing_max)).await?;
                let ValueAtLogPosition { position, value: (completeness, found) } = reached;
                // An open import relies on every block that isn't reported as missing, so the found blocks are
                // protected from GC below. Skip that if no protection is needed.
                if found.is_empty() || !self.rows.protects_imports() || consistency == Consistency::Local {
                    return Ok(self.response(position, completeness));
                }
                let seen = self.rows_of(&found, deadline).await?;
                let seen = self.protected(&found, consistency, seen, deadline).await?;
                if seen.value.iter().all(Option::is_some) {
                    return Ok(self.response(position, completeness));
                }
            }
        })
    }

    /// Lists a page of unpinned blocks as candidates for GC. Whether each may be deleted is decided when the GC command
    /// is applied.
    pub(crate) async fn collectable(
        &self,
        after: Option<Multihash>,
        limit: usize,
        consistency: Consistency,
    ) -> Result<ValueAtLogPosition<BlockRowPage>, ReadError> {
        let deadline = self.deadline();
        self.come_up_to(consistency, deadline).await?;
        self.scan(deadline, move |rows| rows.collectable(after, limit)).await
    }

    /// Reads the catalog on the blocking pool, as up to date as `consistency` says.
    pub(crate) async fn look_up<V: Send + 'static>(
        &self,
        consistency: Consistency,
        read: impl FnOnce(&CatalogReader<Arc<dyn Table>>) -> Result<ValueAtLogPosition<V>, ReadRowError> + Send + 'static,
    ) -> Result<ReadResponse<V>, ReadError> {
        let deadline = self.deadline();
        self.come_up_to(consistency, deadline).await?;
        let ValueAtLogPosition { position, value } = self.scan(deadline, read).await?;
        Ok(self.response(position, value))
    }

    /// Runs a large read of this replica's catalog on the blocking pool, so that it doesn't delay heartbeats on the
    /// runtime's thread.
    pub(crate) async fn read_aside<V: Send + 'static>(
        &self,
        read: impl FnOnce(&CatalogReader<Arc<dyn Table>>) -> Result<V, ReadRowError> + Send + 'static,
    ) -> Result<V, ReadError> {
        self.scan(self.deadline(), read).await
    }

    /// A page of the blocks and links that a gradual pin lacks, as of the entry `at_least` or later.
    pub(crate) async fn lacking(
        &self,
        pin: PinId,
        after: Option<DagNodeId>,
        at_least: LogIndex,
    ) -> Result<PinPage<MissingDagNode, DagNodeId>, ReadError> {
        let deadline = self.deadline();
        self.apply_through(at_least, deadline).await?;
        let page = self.scan(deadline, move |rows| rows.lacking(&pin, after, LIST_LIMIT_MAX)).await?;
        Ok(page.value)
    }

    /// The blocks and links that the next step of a gradual pin will lack, as of the entry `at_least` or later.
    pub(crate) async fn lacking_next(&self, pin: PinId, at_least: LogIndex) -> Result<Vec<MissingDagNode>, ReadError> {
        let deadline = self.deadline();
        self.apply_through(at_least, deadline).await?;
        Ok(self.scan(deadline, move |rows| rows.lacking_next(&pin)).await?.value)
    }

    /// Counts the blocks in the catalog. See [`Node::count`](crate::Node::count).
    pub(crate) async fn count(&self, consistency: Consistency) -> Result<ReadResponse<BlockCount>, ReadError> {
        let deadline = self.deadline();
        self.come_up_to(consistency, deadline).await?;
        let state = self.rows.state();
        Ok(self.response(state.position, BlockCount { blocks: state.blocks, bytes: state.bytes }))
    }

    /// Confirms with a read index that the block is present, and returns the log position of that lookup. Returns
    /// `None` without asking the leader if this replica doesn't have the block.
    pub(crate) async fn confirmed_present(&self, multihash: Multihash) -> Result<Option<Position>, ReadError> {
        if self.look(multihash)?.value.is_none() {
            return Ok(None);
        }
        let deadline = self.deadline();
        self.apply_read_index(deadline).await?;
        let ValueAtLogPosition { position, value } = self.look(multihash)?;
        let seen = ValueAtLogPosition { position, value: vec![value] };
        let seen = self.put_again(&[multihash], seen, deadline).await?;
        Ok(seen.value.first().copied().flatten().map(|_| {
            self.freshness.returned(seen.position);
            seen.position
        }))
    }

    /// Whether this replica's catalog has the block; false if the catalog can't be read.
    pub(crate) fn sees(&self, multihash: &Multihash) -> bool {
        self.rows.seems_visible(multihash)
    }

    /// Returns for each block whether this replica's catalog has it, like [`sees`](Self::sees).
    pub(crate) fn sees_each(&self, multihashes: &[Multihash]) -> Vec<bool> {
        if multihashes.len() >= LOOKED_UP_TOGETHER_MIN
            && let Ok(rows) = self.rows.visible_many(multihashes)
        {
            return rows.value.iter().map(Option::is_some).collect();
        }
        multihashes.iter().map(|multihash| self.sees(multihash)).collect()
    }

    /// Concurrently checks this node's copies of blocks that are in the catalog, and asks the data plane to repair
    /// damaged ones.
    pub(crate) async fn check_copies(&self, names: &[Multihash]) -> Vec<LocalCopyState> {
        let locations = self.rows.locations(names).unwrap_or_else(|_| vec![None; names.len()]);
        join_all(names.iter().zip(locations).map(|(name, place)| self.check_copy(*name, place))).await
    }

    async fn check_copy(&self, name: Multihash, place: Option<TierLocation>) -> LocalCopyState {
        let Self { inline, blocks, rows, driver, .. } = self;
        if inline.holds(&name) {
            return LocalCopyState::Pending;
        }
        let whole = LocalCopyState::whole_at(place);
        // Verify the copy instead of only checking that it exists: the client may be putting the block again in order
        // to repair it.
        if timeout(COPY_READ_TIMEOUT, self.reads_copy(name)).await == Ok(true) {
            return whole;
        }
        match timeout(COPY_READ_TIMEOUT, blocks.get(name)).await {
            Ok(Ok(Lookup::Present(_))) => whole,
            // Between the two lookups, the block may have moved from the log's memory into the store, or been deleted.
            Ok(Ok(Lookup::Absent | Lookup::Damaged)) if inline.holds(&name) => LocalCopyState::Pending,
            // The copy was evicted to the bucket, so there is nothing to repair.
            Ok(Ok(Lookup::Absent)) if whole == LocalCopyState::Pending => LocalCopyState::Doubtful,
            Ok(Ok(Lookup::Absent | Lookup::Damaged)) => {
                if let Ok(ValueAtLogPosition { value: Some(BlockRecord { length, .. }), .. }) = rows.visible(&name) {
                    // Ignore the error: if the driver has stopped, the put fails as well.
                    let _ = driver.gate(ExchangeInput::Repair { name, length }.into());
                }
                LocalCopyState::Doubtful
            }
            Ok(Err(_)) | Err(_) => LocalCopyState::Doubtful,
        }
    }

    /// Drives the read machine until it returns a result.
    fn follow(
        &self,
        mut machine: ReadMachine,
    ) -> BoxFuture<'_, Result<ValueAtLogPosition<Option<FoundBlock>>, ReadError>> {
        Box::pin(async move {
            let mut deadline = self.deadline();
            let multihash = machine.multihash();
            let mut step = machine.begin(self.replica_view()).map_err(storage)?;
            let mut was_repaired = false;
            loop {
                step = match step {
                    ReadStep::CatchUp { at_least } => {
                        self.apply_read_index(deadline).await?;
                        self.apply_through(at_least, deadline).await?;
                        machine.on_caught_up(self.replica_view()).map_err(storage)?
                    }
                    ReadStep::Copy => {
                        self.note_read(&multihash);
                        let copy = self.copy_or_cold(multihash, deadline).await?;
                        if copy.is_some() {
                            // Start a new deadline, because a slow bucket may have used up the old one.
                            deadline = self.deadline();
                        } else if Instant::now() >= deadline {
                            return Err(ReadError::NoCopy { multihash });
                        }
                        let step = machine.copied(copy, self.replica_view()).map_err(storage)?;
                        if matches!(step, ReadStep::CatchUp { .. }) {
                            trace!("read_became_stale");
                        }
                        step
                    }
                    ReadStep::Repair { length } => {
                        pace_repairs(&mut was_repaired, deadline).await;
                        self.repair_for_read(multihash, length, deadline).await?;
                        ReadStep::Copy
                    }
                    ReadStep::Respond(response) => return Ok(response),
                };
            }
        })
    }

    /// The deadline of a call that begins now.
    pub(crate) fn deadline(&self) -> Instant {
        Instant::now() + self.limits.request_timeout
    }

    pub(crate) fn replica_view(&self) -> ReplicaView<'_> {
        ReplicaView { rows: &self.rows, freshness: &self.freshness, now: self.now() }
    }

    /// Waits until this replica is up to date enough for `consistency`. Used for reads of many blocks at once, some of
    /// which may be absent.
    pub(crate) async fn come_up_to(&self, consistency: Consistency, deadline: Instant) -> Result<(), ReadError> {
        let Some(at_least) = consistency.must_apply() else { return Ok(()) };
        self.apply_read_index(deadline).await?;
        self.apply_through(at_least, deadline).await
    }

    /// Obtains a fresh read index from the leader, and waits until this node has applied it.
    pub(crate) fn apply_read_index(&self, deadline: Instant) -> BoxFuture<'_, Result<(), ReadError>> {
        Box::pin(async move {
            loop {
                let asked = self.now();
                let begun = Instant::now();
                let (requester, response) = oneshot::channel();
                self.rounds.send(requester).await.map_err(|_| ReadError::Stopping)?;
                let failure = match timeout_at(deadline, response).await {
                    Ok(Ok(Ok(index))) => {
                        self.apply_through(index, deadline).await?;
                        self.freshness.prove(asked);
                        self.gc.note_read_index(begun, index);
                        return Ok(());
                    }
                    Ok(Ok(Err(ReadIndexFailure::Stopped)) | Err(_)) => return Err(ReadError::Stopping),
                    Ok(Ok(Err(failure))) => failure,
                    Err(_) => return Err(self.not_confirmed("no quorum confirmed the read")),
                };
                let next_try = Instant::now() + READ_INDEX_PAUSE;
                if next_try >= deadline {
                    return Err(self.not_confirmed(match failure {
                        ReadIndexFailure::NoLeader => "no leader is known",
                        ReadIndexFailure::NotConfirmed | ReadIndexFailure::Stopped => "no quorum confirmed the read",
                    }));
                }
                let mut roles = self.driver.roles();
                // Retry when the role, term or leader changes, or when the pause is over.
                drop(timeout_at(next_try, runtime::ordered(roles.changed())).await);
            }
        })
    }

    pub(crate) fn apply_through(&self, index: LogIndex, deadline: Instant) -> BoxFuture<'_, Result<(), ReadError>> {
        Box::pin(async move {
            match self.disk_stall.wait(deadline, runtime::ordered(self.driver.wait_applied(index))).await? {
                Some(Ok(_)) => Ok(()),
                Some(Err(_)) => Err(ReadError::Stopping),
                None => Err(self.not_confirmed("this node is too far behind")),
            }
        })
    }

    /// Runs a large catalog read on the blocking pool, since heartbeats and other urgent tasks run on the workers of
    /// the runtime. Beyond [`SCANS_MAX`] scans at once, calls wait for a permit.
    async fn scan<T: Send + 'static>(
        &self,
        deadline: Instant,
        read: impl FnOnce(&CatalogReader<Arc<dyn Table>>) -> Result<T, ReadRowError> + Send + 'static,
    ) -> Result<T, ReadError> {
        let place = self.scan_permit(deadline).await?;
        let (sender, mut result) = oneshot::channel();
        let scanned = self.spawn_scan(place, Box::new(move |rows| drop(sender.send(read(rows)))));
        scanned.await.map_err(|_| ReadError::Stopping)?;
        result.try_recv().map_err(|_| ReadError::Stopping)?.map_err(storage)
    }

    fn scan_permit(&self, deadline: Instant) -> BoxFuture<'_, Result<OwnedSemaphorePermit, ReadError>> {
        Box::pin(async move {
            let place = self.disk_stall.wait(deadline, Arc::clone(&self.scans).acquire_owned()).await?;
            place
                .ok_or_else(|| self.not_confirmed("this node is running too many listings"))?
                .map_err(|_| ReadError::Stopping)
        })
    }

    /// Not generic, so that tokio's task code is compiled once and not for each of the many callers.
    fn spawn_scan(&self, place: OwnedSemaphorePermit, read: CatalogScan) -> TaskHandle<()> {
        let rows = self.rows.clone();
        runtime::spawn_blocking(move || {
            // Variables are dropped in reverse order, so the catalog reader is dropped before the permit is released.
            let _permit = place;
            let rows = rows;
            read(&rows);
        })
    }

    /// Refuses further scans, and resolves when none is running.
    pub(crate) async fn close(&self) {
        if let Ok(all) = self.scans.acquire_many(SCANS_MAX as u32).await {
            self.scans.close();
            drop(all);
        }
    }

    pub(crate) fn look(&self, multihash: Multihash) -> Result<ValueAtLogPosition<Option<BlockRecord>>, ReadError> {
        self.rows.visible(&multihash).map_err(storage)
    }

    pub(crate) fn now(&self) -> MonotonicTime {
        self.uptime.now()
    }

    pub(crate) fn response<T>(&self, position: Position, value: T) -> ReadResponse<T> {
        self.freshness.returned(position);
        ReadResponse { value, position }
    }

    pub(crate) fn not_confirmed(&self, reason: &'static str) -> ReadError {
        let leader = self.driver.roles().borrow().leader;
        let reason = if self.removal_fence.is_up() { "a voter reports that this node was removed" } else { reason };
        ReadError::NotConfirmed { within: self.limits.request_timeout, reason, leader }
    }
}

pub(crate) fn storage(error: ReadRowError) -> ReadError {
    ReadError::Storage { what: error.to_string() }
}

/// The maximum number of concurrent catalog scans on the blocking pool.
pub(crate) const SCANS_MAX: usize = 4;

/// The maximum number of concurrent calls of [`BlockReader::has_intact_copies`].
pub(crate) const CHECKS_MAX: usize = 4;

/// The maximum number of catalog records that are read on the caller's thread. For so few, a switch to the blocking
/// pool isn't worth it.
pub(crate) const LOOKED_UP_HERE_MAX: usize = 64;

/// Pauses before every repair attempt of a read except the first, so that a disk that damages every copy causes no busy
/// loop.
pub(crate) async fn pace_repairs(was_repaired: &mut bool, deadline: Instant) {
    if core::mem::replace(was_repaired, true) {
        sleep_until(deadline.min(Instant::now() + REPAIR_PAUSE)).await;
    }
}

const REPAIR_PAUSE: Duration = Duration::from_millis(50);

/// The pause before a failed read index request is retried. A change of role, term or leader ends it early.
const READ_INDEX_PAUSE: Duration = Duration::from_millis(50);

/// The minimum number of blocks that are looked up through one catalog snapshot. Fewer are looked up one by one, which
/// avoids taking the snapshot.
const LOOKED_UP_TOGETHER_MIN: usize = 8;

/// How long a put waits for the check of the existing copy. If the disk is slower, the copy isn't assumed to be intact.
const COPY_READ_TIMEOUT: Duration = Duration::from_secs(1);
