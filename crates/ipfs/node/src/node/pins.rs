//! Pins, and the links of their DAGs.

use core::time::Duration;
use std::collections::{BTreeSet, HashSet};
use std::mem;

use blockraft_blocks::identity_placeholder::IdentityCidPlaceholder;
use blockraft_blocks::{Cid, Multihash};
use blockraft_catalog::notes::parse_id;
use blockraft_catalog::{
    CatalogReader, Command, DagCommand, DagCompleteness, DagLinks, DagNodeId, DagOutcome, GradualPin, ListedPin,
    MissingDagNode, MissingDagNodePart, NewPin, Owner, PinCursor, PinHold, PinId, PinPage, PinPhase, PinRoot,
    PinUpdate, RequestCommand, ValueAtLogPosition,
};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::write_error::WriteError;
use blockraft_protocol::client::{PinEdit, PinOptions};
use blockraft_types::{Position, RequestId};
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use tokio::sync::SemaphorePermit;
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, timeout, timeout_at};
use tracing::{debug, warn};

use crate::node::Node;
use crate::node::blocks::foreign_outcome;
use crate::pins::attempt::refusal;
use crate::pins::dag::{MISSING_MAX, PinError, RELEASE_TIME_MAX, RecordLinksError, linked, unread};
use crate::pins::gradual_pins::{PinProgress, ReleaseProgress};
use crate::pins::linking::{LINK_READS_MAX, links_of};
use crate::pins::options::{invalid, notes_of};
use crate::pins::pin_set::PinSet;
use crate::read::read_error::ReadError;
use crate::read::reader::{LOOKED_UP_HERE_MAX, storage};
use crate::read_response::{ReadResponse, Written};
use crate::runtime;

impl Node {
    /// The pins of the cluster.
    #[must_use]
    pub fn pin_set(&self) -> PinSet {
        PinSet { node: self.clone(), owner: None, expires: None, time: None }
    }
}

impl Node {
    /// Records the links of a block, which a recursive [pin](Self::pin_set) follows.
    ///
    /// The links that are recorded first are kept as long as the block is in the catalog. Raw blocks need no record.
    /// The links aren't compared with the block's bytes: the caller decodes the block, and is trusted.
    ///
    /// # Errors
    /// See [`RecordLinksError`].
    pub async fn link(&self, parent: DagNodeId, links: DagLinks) -> Result<Written, RecordLinksError> {
        let (written, _) = self.command(Command::Link { parent, links }).await?;
        linked(written)
    }

    /// Whether a recursive pin of `root` would succeed now, and otherwise the missing blocks and links.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn reach(
        &self,
        root: DagNodeId,
        consistency: Consistency,
    ) -> Result<ReadResponse<DagCompleteness>, ReadError> {
        self.shared.reader.reach(root, MISSING_MAX, consistency).await
    }
}

impl Node {
    /// Carries out a command for gradual pins or references.
    pub(crate) async fn dag_command(&self, command: DagCommand) -> Result<(DagOutcome, Position), WriteError> {
        let done = self.shared.writer.run(command).await?;
        let position = done.settled.position;
        self.shared.reader.freshness.returned(position);
        done.dag.map(|outcome| (outcome, position)).ok_or_else(foreign_outcome)
    }

    /// Advances an incomplete pin, so that it protects more blocks of its DAG. Works for about `time_max`, and takes at
    /// least one step.
    ///
    /// Missing links are read from the blocks and recorded.
    ///
    /// # Errors
    /// See [`PinError`]. The pin keeps its progress. After [`Incomplete`](PinError::Incomplete), put the missing blocks
    /// and call again.
    pub async fn advance_pin(&self, pin: PinId, time_max: Duration) -> Result<PinProgress, PinError> {
        self.advance_reading(pin, time_max, READ_TIME_MAX).await
    }

    /// Like [`advance_pin`](Self::advance_pin). While the pin is stuck on unrecorded links, they are read for about
    /// `read_time_max` before the next step, and for at least one block.
    pub(crate) fn advance_reading(
        &self,
        pin: PinId,
        time_max: Duration,
        read_time_max: Duration,
    ) -> BoxFuture<'_, Result<PinProgress, PinError>> {
        Box::pin(async move {
            let deadline = Instant::now() + time_max;
            loop {
                let (outcome, position) = self.dag_command(DagCommand::AdvancePin { pin }).await?;
                let wanted = match outcome {
                    DagOutcome::PinComplete => {
                        let position = Box::pin(self.measure_pin(pin, position, MEASURE_TIME_MAX)).await;
                        return Ok(PinProgress::Complete { position });
                    }
                    DagOutcome::PinGoesOn { wanted } => {
                        // Record the links that the pin's next step needs. Otherwise that step would only find them
                        // missing, which wastes one step per thousand DAG nodes.
                        let next = self.shared.reader.lacking_next(pin, position.index).await?;
                        self.record_below(unread(&next), Instant::now() + READ_TIME_MAX).await?;
                        wanted
                    }
                    DagOutcome::PinStuck { lacking } => {
                        self.record_lacking(pin, position, read_time_max).await?;
                        lacking
                    }
                    DagOutcome::PinAbsent | DagOutcome::PinReleased => return Err(PinError::Gone { pin }),
                    DagOutcome::OverQuota => return Err(PinError::OverQuota),
                    _ => return Err(foreign_outcome().into()),
                };
                if Instant::now() >= deadline {
                    return Ok(PinProgress::GoesOn { wanted, position });
                }
            }
        })
    }

    /// Records the links that a stuck pin lacks, for about `time_max`.
    ///
    /// # Errors
    /// [`PinError::Incomplete`] if only blocks are missing.
    async fn record_lacking(&self, pin: PinId, position: Position, time_max: Duration) -> Result<(), PinError> {
        let mut missing = Vec::new();
        let mut after = None;
        let mut has_read = false;
        let deadline = Instant::now() + time_max;
        loop {
            let page = self.shared.reader.lacking(pin, after, position.index).await?;
            let absent = page.items.iter().filter(|missing| missing.lack == MissingDagNodePart::Block);
            missing.extend(absent.take(MISSING_MAX - missing.len()));
            let unread = unread(&page.items);
            has_read |= !unread.is_empty();
            self.record_below(unread, deadline).await?;
            if has_read && Instant::now() >= deadline {
                return Ok(());
            }
            after = page.next;
            if after.is_none() {
                break;
            }
        }
        // Fail only if blocks are missing and no links were read. If nothing is missing, the last blocks and links have
        // arrived since the pin's last step.
        if has_read || missing.is_empty() { Ok(()) } else { Err(PinError::Incomplete { missing, position }) }
    }

    /// Starts releasing all blocks of a pin, and works on that for about `time_max`.
    ///
    /// The leader finishes a release that takes longer.
    ///
    /// # Errors
    /// See [`WriteError`]. The call may be repeated after any error.
    pub async fn release_pin(&self, pin: PinId, time_max: Duration) -> Result<ReleaseProgress, WriteError> {
        let deadline = Instant::now() + time_max;
        let mut command = DagCommand::ReleasePin { pin };
        loop {
            let (outcome, position) = self.dag_command(command).await?;
            match outcome {
                DagOutcome::PinAbsent | DagOutcome::PinReleased => {
                    return Ok(ReleaseProgress::Released { position });
                }
                DagOutcome::PinReleasing | DagOutcome::PinGoesOn { .. } => {}
                _ => return Err(foreign_outcome()),
            }
            if Instant::now() >= deadline {
                return Ok(ReleaseProgress::GoesOn { position });
            }
            command = DagCommand::AdvancePin { pin };
        }
    }

    /// The record of a gradual pin, with its progress; `None` after its release.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn gradual_pin(
        &self,
        pin: PinId,
        consistency: Consistency,
    ) -> Result<ReadResponse<Option<GradualPin>>, ReadError> {
        self.shared.reader.look_up(consistency, move |rows| rows.gradual_pin(&pin)).await
    }

    /// Lists the missing blocks and links that keep a gradual pin from completing.
    ///
    /// If the pin hasn't visited all DAG nodes yet, more may be missing than is listed.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn missing_for_pin(
        &self,
        pin: PinId,
        after: Option<DagNodeId>,
        limit: usize,
        consistency: Consistency,
    ) -> Result<ReadResponse<PinPage<MissingDagNode, DagNodeId>>, ReadError> {
        self.shared.reader.look_up(consistency, move |rows| rows.lacking(&pin, after, limit)).await
    }

    /// Lists all pins with their names and their progress, also pins that are being released.
    ///
    /// A page may be empty without being the last.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn all_pins(
        &self,
        after: Option<PinCursor>,
        limit: usize,
        consistency: Consistency,
    ) -> Result<ReadResponse<PinPage<ListedPin, PinCursor>>, ReadError> {
        self.shared.reader.look_up(consistency, move |rows| rows.pins(after, limit)).await
    }

    /// Lists the gradual pins that protect a block.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn holders(
        &self,
        multihash: Multihash,
        after: Option<PinHold>,
        limit: usize,
        consistency: Consistency,
    ) -> Result<ReadResponse<PinPage<PinHold, PinHold>>, ReadError> {
        self.shared.reader.look_up(consistency, move |rows| rows.holders(&multihash, after, limit)).await
    }
}

impl Node {
    /// Changes the expiry, metadata or owner of a pin of `owner`, with an operator's rights. The pin mode, name and CID
    /// version in `options` select the pin. Returns whether there is such a pin.
    ///
    /// # Errors
    /// See [`PinError`].
    pub async fn edit_pin_in(
        &self,
        request_id: Option<RequestId>,
        owner: Option<&Owner>,
        root: &Cid,
        options: &PinOptions,
        edit: &PinEdit,
    ) -> Result<ReadResponse<bool>, PinError> {
        let id = edit
            .id
            .as_deref()
            .map(|id| parse_id(id).ok_or_else(|| invalid("a pin id must have the form 123.0")))
            .transpose()?;
        let pins = PinSet { owner: owner.cloned(), ..self.pin_set() };
        let NewPin { root, mode, name, is_exact, .. } = pins.existing(root, options, id).await?;
        let root = if is_exact { root } else { PinRoot::any(root.dag_node()) };
        let mut update = PinUpdate::new(pins.owner, root, mode, name);
        update.id = id;
        update.expires = edit.expires;
        update.meta = edit.meta.as_deref().map(notes_of).transpose()?;
        if let Some(owner) = &edit.owner {
            update.new_owner = Some(owner.as_deref().map(Owner::new).transpose().map_err(invalid)?);
        }
        match self.pin_set().request(request_id, RequestCommand::UpdatePin(Box::new(update))).await? {
            (DagOutcome::Done, position) => Ok(ReadResponse { value: true, position }),
            (DagOutcome::PinAbsent, position) => Ok(ReadResponse { value: false, position }),
            (DagOutcome::OtherNotes, _) => {
                Err(invalid("the new owner already has a pin with this CID and name; remove one of the two"))
            }
            (DagOutcome::PinIncomplete, _) => {
                Err(invalid("a pin from an early release can't be changed; add a new pin with these values"))
            }
            (outcome, _) => Err(refusal(outcome)),
        }
    }
}

impl Node {
    /// Spends a short time releasing the blocks of those `pins` that are being released as of `position`. The leader
    /// does the rest, even after a failure. Returns the position of the last step.
    pub(crate) async fn give_back(&self, pins: Vec<PinId>, mut position: Position) -> Position {
        let steps = async {
            for pin in pins {
                let found = self.gradual_pin(pin, Consistency::Confirmed { at_least: position }).await?.value;
                let mut should_continue = found.is_some_and(|found| found.phase == PinPhase::Releasing);
                while should_continue {
                    let (outcome, step) = self.dag_command(DagCommand::AdvancePin { pin }).await?;
                    should_continue = matches!(outcome, DagOutcome::PinGoesOn { .. });
                    position = step;
                }
            }
            Ok::<(), PinError>(())
        };
        let _left_to_the_leader = timeout(RELEASE_TIME_MAX, Box::pin(steps)).await;
        position
    }
}

// The size of a pin that shares sub-DAGs with other pins.
//
// A pin that skipped sub-DAGs doesn't know its size, so a node computes it from the difference to a similar pin. If
// that takes over two seconds, the request returns with a provisional size, and the leader finishes the work.
impl Node {
    /// Computes and commits the exact size of a pin that is complete as of `position`, unless that takes longer than
    /// `time_max`. Returns the position of the last change.
    pub(crate) async fn measure_pin(&self, pin: PinId, position: Position, time_max: Duration) -> Position {
        let begun = Instant::now();
        let closing = self.shared.writer.closing.clone();
        let measure = move |rows: &CatalogReader<_>| {
            let value = rows.measure_pin(&pin, || begun.elapsed() < time_max && !closing.is_cancelled())?;
            Ok(ValueAtLogPosition { position, value })
        };
        let measured = async {
            let size = self.shared.reader.look_up(Consistency::Confirmed { at_least: position }, measure).await?.value;
            let Some(size) = size else { return Ok::<_, PinError>(position) };
            Ok(self.dag_command(DagCommand::Request(RequestCommand::SetPinSize { pin, size })).await?.1)
        };
        // Only log a failure: the pin protects its blocks either way, and the leader finishes computing its size.
        measured.await.unwrap_or_else(|error| {
            debug!(%pin, error = &error as &dyn core::error::Error, "pin_not_measured");
            position
        })
    }
}

// Walks down a stored DAG and records its links in batches, without waiting for a commit at each level.
impl Node {
    /// Records the links of `wanted` and of the blocks below, until `deadline`, but for at least one block. Returns the
    /// position of the last record. This replica must have applied the puts of `wanted`.
    ///
    /// Blocks below `wanted` are only read ahead: the walk may skip them, and their errors just end it. The pin asks
    /// for such a block when it gets there, so its status shows the block that failed.
    pub(crate) fn record_below(
        &self,
        wanted: Vec<DagNodeId>,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<Position, PinError>> {
        Box::pin(async move {
            let mut walk = LinkWalk {
                node: self,
                deadline,
                wanted: wanted.iter().copied().collect(),
                ahead: wanted,
                met: HashSet::new(),
                has_read: false,
                has_failed: false,
                position: Position::ZERO,
            };
            while !walk.ahead.is_empty() && !walk.is_over() {
                let mut batch = Vec::new();
                let read = walk.read(&mut batch).await;
                walk.record(batch).await?;
                read?;
            }
            Ok(walk.position)
        })
    }

    /// Reads the links of a block, to be recorded in a batch. If there are too many for a batch, they are recorded at
    /// once, and that record's position is returned too.
    async fn links_for_batch(&self, dag_node: DagNodeId) -> Result<Option<(DagLinks, Option<Position>)>, PinError> {
        // Read locally: a confirmed read would reset the GC age of each old block with its own log entry, whereas
        // `LinkWalk::record` does so for a whole batch.
        let Some((links, wide)) = self.read_links(dag_node, Consistency::Local).await? else { return Ok(None) };
        if wide.is_none() {
            return Ok(Some((links, None)));
        }
        let position = recorded_at(dag_node, self.link(dag_node, links.clone()).await)?;
        Ok(position.map(|position| (links, Some(position))))
    }

    /// Reads one block and records its links; `None` if the block is gone.
    pub(crate) async fn record_links(&self, dag_node: DagNodeId) -> Result<Option<Position>, PinError> {
        let Some((links, _wide)) = self.read_links(dag_node, Consistency::default()).await? else { return Ok(None) };
        recorded_at(dag_node, self.link(dag_node, links).await)
    }

    /// Reads and decodes the links of a block; `None` if the block is gone. A large link list comes with a permit that
    /// limits memory use, to be kept until the links are recorded.
    async fn read_links(
        &self,
        dag_node: DagNodeId,
        consistency: Consistency,
    ) -> Result<Option<(DagLinks, Option<SemaphorePermit<'_>>)>, PinError> {
        // Limit the memory that the blocks and large link lists of all requests use together.
        let permit = self.shared.link_reads.acquire().await.map_err(|_| WriteError::Stopping)?;
        let Some(block) = self.get(dag_node.multihash, consistency).await?.value else { return Ok(None) };
        let links = if block.bytes().len() <= DECODED_HERE_BYTES_MAX {
            links_of(dag_node, block.bytes())?
        } else {
            runtime::spawn_blocking(move || links_of(dag_node, block.bytes()))
                .await
                .map_err(|_| WriteError::Stopping)??
        };
        let permit = links.is_wide().then_some(permit);
        Ok(Some((links, permit)))
    }
}

struct LinkWalk<'a> {
    node: &'a Node,
    deadline: Instant,
    wanted: BTreeSet<DagNodeId>,
    /// The DAG nodes that are still to be visited. A stack, since a depth-first walk keeps fewer of them waiting.
    ahead: Vec<DagNodeId>,
    /// Recently visited DAG nodes. They are remembered because this replica may not have applied their link records
    /// yet.
    met: HashSet<DagNodeId>,
    has_read: bool,
    has_failed: bool,
    position: Position,
}

impl LinkWalk<'_> {
    fn is_over(&self) -> bool {
        self.has_failed || (self.has_read && Instant::now() >= self.deadline)
    }

    /// Reads blocks and adds their links to `batch` until it is full. No read outlasts the call, since its permit would
    /// keep other pins from reading while the batch is committed.
    async fn read(&mut self, batch: &mut Vec<(DagNodeId, DagLinks)>) -> Result<(), PinError> {
        let node = self.node;
        let mut reading = FuturesUnordered::new();
        let mut batch_links = 0;
        let mut leaves = Vec::new();
        while !self.is_over() {
            let has_capacity =
                batch.len() + leaves.len() + reading.len() < BATCH_BLOCKS_MAX && batch_links < BATCH_LINKS_MAX;
            if has_capacity
                && reading.len() < LINK_READS_MAX
                && let Some(dag_node) = self.ahead.pop()
            {
                consume_budget().await;
                if !self.meet(dag_node) {
                    continue;
                }
                if node.shared.writer.recent_leaves.contains(&dag_node) {
                    self.has_read = true;
                    leaves.push(dag_node);
                    if leaves.len() >= LOOKED_UP_HERE_MAX {
                        self.add_leaves(mem::take(&mut leaves), batch)?;
                    }
                } else if !self.unlinked(vec![dag_node])?.is_empty() {
                    reading.push(async move { (dag_node, node.links_for_batch(dag_node).await) });
                }
                continue;
            }
            let next = match self.has_read {
                true => timeout_at(self.deadline, reading.next()).await.unwrap_or_default(),
                false => reading.next().await,
            };
            let Some((dag_node, found)) = next else { break };
            self.has_read = true;
            let Some((links, recorded)) = self.check(dag_node, found)? else { continue };
            let below = links.as_slice().iter().filter(|link| !link.is_raw());
            let first = self.ahead.len();
            self.ahead.extend(below.take(DAG_NODES_MAX.saturating_sub(first)));
            // Reverse the new links, so that the stack pops them in link order, which is usually the order of the
            // blocks on disk.
            self.ahead[first..].reverse();
            match recorded {
                Some(position) => self.position = self.position.max(position),
                None => {
                    batch_links += links.as_slice().len();
                    batch.push((dag_node, links));
                }
            }
        }
        self.add_leaves(leaves, batch)
    }

    fn add_leaves(&self, leaves: Vec<DagNodeId>, batch: &mut Vec<(DagNodeId, DagLinks)>) -> Result<(), PinError> {
        batch.extend(self.unlinked(leaves)?.into_iter().map(|leaf| (leaf, DagLinks::default())));
        Ok(())
    }

    async fn record(&mut self, batch: Vec<(DagNodeId, DagLinks)>) -> Result<(), PinError> {
        let command = |(parent, links)| (parent, Command::Link { parent, links });
        let (dag_nodes, commands): (Vec<_>, Vec<_>) = batch.into_iter().map(command).unzip();
        if !dag_nodes.is_empty() {
            let reader = &self.node.shared.reader;
            let consistency = Consistency::default();
            let deadline = reader.deadline();
            reader.come_up_to(consistency, deadline).await?;
            if reader.rows.protects_imports() {
                // Protect the blocks from garbage collection until the pin reaches them, in the same way as a client's
                // read does.
                let names: Vec<_> = dag_nodes.iter().map(|dag_node| dag_node.multihash).collect();
                let seen = reader.rows_of(&names, deadline).await?;
                reader.protected(&names, consistency, seen, deadline).await?;
            }
        }
        let done = self.node.shared.writer.run_many(&commands).await?;
        for (dag_node, done) in dag_nodes.into_iter().zip(done) {
            self.position = self.position.max(done.settled.position);
            self.check(dag_node, recorded_at(dag_node, linked(done.settled.into())))?;
        }
        self.node.shared.reader.freshness.returned(self.position);
        Ok(())
    }

    /// Remembers `dag_node`, and returns whether it is new to the walk.
    fn meet(&mut self, dag_node: DagNodeId) -> bool {
        if self.met.len() >= DAG_NODES_MAX {
            // Clear the visited set to limit memory use. At worst, a few blocks are read twice.
            self.met.clear();
        }
        self.met.insert(dag_node)
    }

    fn unlinked(&self, dag_nodes: Vec<DagNodeId>) -> Result<Vec<DagNodeId>, ReadError> {
        self.node.shared.rows.unlinked(dag_nodes).map_err(storage)
    }

    /// Ends the walk if `result` is an error. Returns the error only if `dag_node` is in `wanted`, the DAG nodes that
    /// the caller asked for.
    fn check<T>(&mut self, dag_node: DagNodeId, result: Result<Option<T>, PinError>) -> Result<Option<T>, PinError> {
        self.has_failed |= result.is_err();
        result.or_else(|error| if self.wanted.contains(&dag_node) { Err(error) } else { Ok(None) })
    }
}

/// The position of a block's link record; `None` if the block is gone.
fn recorded_at(dag_node: DagNodeId, linked: Result<Written, RecordLinksError>) -> Result<Option<Position>, PinError> {
    match linked {
        Ok(written) => Ok(Some(written.position)),
        Err(RecordLinksError::Absent) => Ok(None),
        Err(RecordLinksError::TooManyCodecs) => {
            warn!(block = %Cid::v1(IdentityCidPlaceholder::unmarked(dag_node.codec), dag_node.multihash), "codecs_full");
            Err(PinError::TooManyCodecs)
        }
        Err(RecordLinksError::Write(error)) => Err(error.into()),
    }
}

/// The maximum time spent reading links between two steps of a pin, so that the garbage collector and the leader see
/// the pin make progress.
const READ_TIME_MAX: Duration = Duration::from_secs(3);

/// How long the response to a pin request waits for the size of the completed pin to be computed.
const MEASURE_TIME_MAX: Duration = Duration::from_secs(2);

/// The maximum size of a block whose links are decoded on the async task. Only larger blocks are worth a switch to a
/// blocking thread.
const DECODED_HERE_BYTES_MAX: usize = 8 << 10;

/// The maximum number of blocks whose links are recorded in one log entry. The number of links is limited too, because
/// other writes wait while the entry is applied.
const BATCH_BLOCKS_MAX: usize = 512;
const BATCH_LINKS_MAX: usize = 10_000;

/// The maximum number of DAG nodes that a walk keeps queued, and that it remembers as visited.
const DAG_NODES_MAX: usize = 1 << 14;

#[cfg(test)]
mod tests;
