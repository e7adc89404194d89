//! One step, of limited cost, of a pin that shares its records with other pins. A step protects blocks, releases them,
//! or converts the pin's private records to shared ones.
//!
//! A step traverses the DAG nodes that it discovers depth first, and leaves the rest in the pin's work queue (its
//! frontier). While a pin is being added, it also lists the visited DAG nodes whose subgraph isn't fully protected yet.
//! Once the traversal is finished, the last steps mark those DAG nodes as `DagNodeHoldState::Whole`.

use foldhash::fast::RandomState;
use indexmap::IndexSet;

use crate::dag::dag_run::DagRecordOverlay;
use crate::dag::links::DagLinks;
use crate::dag::node_id::DagNodeId;
use crate::dag::walk::LinkLookup;
use crate::pins::gradual_pin::{GradualPin, HoldMode, PinFrontierPart, PinPhase};
use crate::pins::pin::{PinMode, PinStepLimits};
use crate::pins::pin_id::PinId;
use crate::pins::pin_store::PinStore;
use crate::sharing::share::{DagNodeHoldRecord, DagNodeHoldState, DagNodeReferrer, shares_of};
use crate::storage::cache::RecordCache;
use crate::storage::consistent_view::{ReadRowError, record_in};
use crate::storage::keys::RecordKind;
use crate::storage::record::DecodeRecordError;

/// The state of a running step of a pin that shares its records with other pins.
pub(crate) struct SharedHoldPinStep<'run, 'view> {
    store: &'run mut PinStore,
    shares: &'run mut RecordCache<DagNodeId, DagNodeHoldRecord>,
    dag: &'run mut DagRecordOverlay<'view>,
    id: PinId,
    pin: &'run mut GradualPin,
    /// How many more DAG nodes and links this step may process.
    left: PinStepLimits,
    /// DAG nodes that this step has discovered but not yet examined. They aren't in the pin's stored work queue.
    stack: IndexSet<DagNodeId, RandomState>,
    /// The DAG nodes whose records were [read ahead](Self::look_ahead).
    foreseen: IndexSet<DagNodeId, RandomState>,
}

impl<'run, 'view> SharedHoldPinStep<'run, 'view> {
    pub(crate) fn new(
        store: &'run mut PinStore,
        shares: &'run mut RecordCache<DagNodeId, DagNodeHoldRecord>,
        dag: &'run mut DagRecordOverlay<'view>,
        id: PinId,
        pin: &'run mut GradualPin,
        limits: PinStepLimits,
    ) -> Self {
        Self { store, shares, dag, id, pin, left: limits, stack: IndexSet::default(), foreseen: IndexSet::default() }
    }

    /// Registers the pin in its root's `DagNodeHoldRecord`. Called before the pin's first step.
    pub(crate) fn refer_to_root(mut self) -> Result<(), ReadRowError> {
        let root = self.pin.root;
        let mut share = self.take_or_new(&root)?.0;
        share.add(self.store, &root, DagNodeReferrer::Pin(self.id));
        self.save(&root, share);
        Ok(())
    }

    /// Runs the step. The pin has no work left if its `frontier` is empty afterwards.
    pub(crate) fn take(mut self) -> Result<(), ReadRowError> {
        // If the pin's private records are being converted to shared ones, finish that before starting a release,
        // because both use the pin's single work queue.
        if self.pin.holding == HoldMode::Converting {
            self.walk(Self::convert)?;
            self.drain_visited(Self::seal)?;
            if !self.pin.frontier.is_empty() {
                return Ok(());
            }
            self.pin.holding = HoldMode::Shared;
        }
        match self.pin.phase {
            PinPhase::Filling => self.walk(Self::fill).and_then(|()| self.drain_visited(Self::seal)),
            PinPhase::Complete => Ok(()),
            PinPhase::Releasing => {
                let root = self.pin.root;
                self.withdraw(&root, DagNodeReferrer::Pin(self.id))?;
                self.walk(Self::release)?;
                self.drain_visited(|_, _| Ok(()))
            }
        }
    }

    /// Calls `examine` on queued DAG nodes until the step's limits are reached. `examine` returns false if a DAG node's
    /// block or links are missing.
    fn walk(
        &mut self,
        examine: impl Fn(&mut Self, &DagNodeId) -> Result<bool, ReadRowError>,
    ) -> Result<(), ReadRowError> {
        let part = self.pin.frontier.begin_step();
        let mut due = self.next(part)?.into_iter();
        while self.left.dag_nodes_max > 0 && self.left.links_max > 0 {
            let (dag_node, from) = if let Some(dag_node) = self.stack.pop() {
                (dag_node, PinFrontierPart::Ahead)
            } else if let Some(dag_node) = due.next() {
                self.pin.frontier.pass(part, dag_node);
                if part == PinFrontierPart::Ahead {
                    self.store.remove_from_frontier(&self.id, &mut self.pin.frontier, part, &dag_node);
                }
                (dag_node, part)
            } else {
                break;
            };
            if self.pin.phase == PinPhase::Filling && !self.foreseen.contains(&dag_node) {
                let waiting = self.stack.iter().rev().chain(due.as_slice());
                self.look_ahead([&dag_node].into_iter().chain(waiting).take(WAITING_AHEAD_MAX).copied().collect());
            }
            self.left.dag_nodes_max -= 1;
            let is_done = examine(self, &dag_node)?;
            let frontier = &mut self.pin.frontier;
            frontier.missed = match is_done {
                true => 0,
                false => frontier.missed + u64::from(from == PinFrontierPart::Lacking || frontier.is_round_over()),
            };
            match (is_done, from) {
                (true, PinFrontierPart::Lacking) => {
                    self.store.remove_from_frontier(&self.id, frontier, PinFrontierPart::Lacking, &dag_node);
                }
                (false, PinFrontierPart::Ahead) => {
                    self.store.want(&self.id, frontier, PinFrontierPart::Lacking, &dag_node);
                }
                _ => {}
            }
        }
        for dag_node in self.stack.drain(..) {
            self.store.want(&self.id, &mut self.pin.frontier, PinFrontierPart::Ahead, &dag_node);
        }
        Ok(())
    }

    /// Prefetches the records of the next DAG nodes and their descendants, with one batched read per record kind and
    /// DAG level. This only fills caches, so it has no effect on the result of the step.
    fn look_ahead(&mut self, mut level: Vec<DagNodeId>) {
        let mut left = self.left.dag_nodes_max.min(AHEAD_MAX);
        level.truncate(left);
        while !level.is_empty() {
            left -= level.len();
            self.foreseen.extend(&level);
            self.look_ahead_shares(&level);
            level.retain(|dag_node| self.find(dag_node).is_ok_and(|found| found.is_none_or(|found| !found.is_whole())));
            level = self.dag.look_below(level, left);
        }
    }

    fn look_ahead_shares(&mut self, dag_nodes: &[DagNodeId]) {
        self.shares.look_ahead(dag_nodes.to_vec(), |dag_nodes| shares_of(self.dag.view(), self.store.keys, dag_nodes));
    }

    /// Once the traversal is finished, removes DAG nodes from the pin's `Visited` queue and calls `each` on them, up to
    /// the step's limit.
    fn drain_visited(
        &mut self,
        each: impl Fn(&mut Self, &DagNodeId) -> Result<(), ReadRowError>,
    ) -> Result<(), ReadRowError> {
        if self.pin.frontier.wanted() == 0 {
            let visited = self.next(PinFrontierPart::Visited)?;
            self.look_ahead_shares(&visited);
            for dag_node in visited {
                self.left.dag_nodes_max -= 1;
                self.pin.frontier.pass(PinFrontierPart::Visited, dag_node);
                self.store.remove_from_frontier(&self.id, &mut self.pin.frontier, PinFrontierPart::Visited, &dag_node);
                each(self, &dag_node)?;
            }
        }
        Ok(())
    }

    fn seal(&mut self, dag_node: &DagNodeId) -> Result<(), ReadRowError> {
        let share = self.find(dag_node)?.ok_or_else(contradiction)?;
        self.save(dag_node, DagNodeHoldRecord { state: DagNodeHoldState::Whole, ..share });
        Ok(())
    }

    fn fill(&mut self, dag_node: &DagNodeId) -> Result<bool, ReadRowError> {
        let mut share = self.find(dag_node)?.ok_or_else(contradiction)?;
        let links = if share.is_whole() { Some(DagLinks::default()) } else { self.follow(dag_node)? };
        let Some(links) = links else { return Ok(false) };
        let referrer = self.hold(dag_node, &mut share, &links)?;
        self.count(dag_node, &mut share)?;
        self.save(dag_node, share);
        for link in links.as_slice() {
            let (mut below, is_new) = self.take_or_new(link)?;
            referrer.into_iter().for_each(|referrer| below.add(self.store, link, referrer));
            if below.is_whole() {
                self.count(link, &mut below)?;
            } else {
                // Queue the child unless it is already in one of this pin's work queues. A child whose
                // `DagNodeHoldRecord` was just created can't be, so skip that check for it.
                self.discover(
                    link,
                    if is_new {
                        &[]
                    } else {
                        &[PinFrontierPart::Visited, PinFrontierPart::Ahead, PinFrontierPart::Lacking]
                    },
                )?;
            }
            self.save(link, below);
        }
        Ok(true)
    }

    /// Replaces a complete pin's private record for a DAG node with a shared one. The pin's recorded size doesn't
    /// change.
    fn convert(&mut self, dag_node: &DagNodeId) -> Result<bool, ReadRowError> {
        let mut share = self.find(dag_node)?.ok_or_else(contradiction)?;
        let links = self.follow(dag_node)?.ok_or_else(contradiction)?;
        let referrer = self.hold(dag_node, &mut share, &links)?;
        self.save(dag_node, share);
        self.store.drop_hold(self.dag, &self.id, dag_node)?;
        for link in links.as_slice() {
            if let Some(referrer) = referrer {
                let mut below = self.take_or_new(link)?.0;
                below.add(self.store, link, referrer);
                self.save(link, below);
            }
            if self.store.holds(self.dag.view(), &self.id, link)? {
                self.discover(link, &[PinFrontierPart::Ahead])?;
            }
        }
        Ok(true)
    }

    /// Releases a DAG node, unless a parent or pin still refers to it. Another pin may have started to refer to it
    /// since it was queued.
    fn release(&mut self, dag_node: &DagNodeId) -> Result<bool, ReadRowError> {
        let Some(share) = self.find(dag_node)?.filter(|orphan| orphan.referrers() == 0) else { return Ok(true) };
        self.store.count_removed(RecordKind::Shares);
        self.shares.set(*dag_node, None);
        if share.is_parent() {
            for link in self.follow(dag_node)?.ok_or_else(contradiction)?.as_slice() {
                self.withdraw(link, DagNodeReferrer::Parent(*dag_node))?;
            }
        }
        if share.is_held() {
            self.dag.drop_holder(dag_node.multihash)?;
            // Saturate, because a release also frees DAG nodes that aren't included in this pin's size. The size only
            // indicates progress here.
            self.pin.vertices = self.pin.vertices.saturating_sub(1);
            self.pin.blocks = self.pin.blocks.saturating_sub(1);
            self.pin.bytes = self.pin.bytes.saturating_sub(share.length);
        }
        Ok(true)
    }

    /// Removes `referrer` from a DAG node's record, if present. If nothing refers to the DAG node any more, queues it
    /// for release by this pin.
    fn withdraw(&mut self, dag_node: &DagNodeId, referrer: DagNodeReferrer) -> Result<(), ReadRowError> {
        let cached = self.shares.get_mut(dag_node, || record_in(self.dag.view(), &self.store.keys.share(dag_node)))?;
        if let Some(share) = &mut cached.value
            && share.remove(self.store, self.dag.view(), dag_node, referrer)?
        {
            cached.is_changed = true;
            if share.referrers() == 0 {
                self.discover(dag_node, &[PinFrontierPart::Ahead, PinFrontierPart::Lacking])?;
            }
        }
        Ok(())
    }

    /// Protects a DAG node, and adds it to the `Visited` queue if its subgraph isn't fully protected yet. Returns the
    /// parent entry to add to each child's record, or `None` if the DAG node was already protected.
    fn hold(
        &mut self,
        dag_node: &DagNodeId,
        share: &mut DagNodeHoldRecord,
        links: &DagLinks,
    ) -> Result<Option<DagNodeReferrer>, ReadRowError> {
        let is_first = !share.is_held();
        if is_first {
            share.length = self.dag.hold(dag_node.multihash)?;
            share.state = if links.as_slice().is_empty() { DagNodeHoldState::Leaf } else { DagNodeHoldState::Open };
        }
        if share.state == DagNodeHoldState::Open {
            self.store.want(&self.id, &mut self.pin.frontier, PinFrontierPart::Visited, dag_node);
        }
        Ok(is_first.then_some(DagNodeReferrer::Parent(*dag_node)))
    }

    /// Adds a protected DAG node to the pin's size. Marks the size as inexact if the pin skips the DAG node's
    /// descendants, if a newer pin has overwritten `counted_by` (the mark that prevents counting a DAG node twice), or
    /// if the pin may have counted the block under another codec.
    fn count(&mut self, dag_node: &DagNodeId, share: &mut DagNodeHoldRecord) -> Result<(), ReadRowError> {
        let mark = Some(self.id);
        if share.counted_by == mark {
            return Ok(());
        }
        if self.pin.holding == HoldMode::Shared
            && (share.state == DagNodeHoldState::Whole
                || mark < share.counted_by
                || self.dag.may_have_other_codecs(dag_node)?)
        {
            self.pin.holding = HoldMode::Unmeasured;
        }
        share.counted_by = share.counted_by.max(mark);
        self.pin.vertices += 1;
        self.pin.blocks += 1;
        self.pin.bytes = self.pin.bytes.saturating_add(share.length);
        Ok(())
    }

    /// Pushes a DAG node onto the traversal stack, unless it is already on the stack or in one of the queues in
    /// `parts`.
    fn discover(&mut self, dag_node: &DagNodeId, parts: &[PinFrontierPart]) -> Result<(), ReadRowError> {
        for &part in parts {
            if self.pin.frontier.count(part) > 0 && self.store.is_wanted(self.dag.view(), &self.id, part, dag_node)? {
                return Ok(());
            }
        }
        self.stack.insert(*dag_node);
        Ok(())
    }

    /// Reads a DAG node's links and deducts them from the step's link budget; `None` if the block or its links are
    /// missing.
    fn follow(&mut self, dag_node: &DagNodeId) -> Result<Option<DagLinks>, ReadRowError> {
        let LinkLookup::Known(links) = self.dag.link_lookup(dag_node, PinMode::Recursive)? else { return Ok(None) };
        self.left.links_max = self.left.links_max.saturating_sub(links.as_slice().len());
        self.look_ahead_shares(links.as_slice());
        Ok(Some(links))
    }

    fn next(&self, part: PinFrontierPart) -> Result<Vec<DagNodeId>, ReadRowError> {
        self.store.next(self.dag.view(), &self.id, &self.pin.frontier, part, self.left.dag_nodes_max)
    }

    fn find(&self, dag_node: &DagNodeId) -> Result<Option<DagNodeHoldRecord>, ReadRowError> {
        self.shares.get(dag_node, || record_in(self.dag.view(), &self.store.keys.share(dag_node)))
    }

    /// Moves a DAG node's `DagNodeHoldRecord` out of the cache, or creates an empty one, and also returns whether it
    /// was created. The caller must [save](Self::save) the record before looking up another.
    fn take_or_new(&mut self, dag_node: &DagNodeId) -> Result<(DagNodeHoldRecord, bool), ReadRowError> {
        let cached = self.shares.get_mut(dag_node, || record_in(self.dag.view(), &self.store.keys.share(dag_node)))?;
        let is_new = cached.value.is_none();
        if is_new {
            self.store.count_added(RecordKind::Shares);
        }
        Ok((cached.value.take().unwrap_or_default(), is_new))
    }

    fn save(&mut self, dag_node: &DagNodeId, share: DagNodeHoldRecord) {
        self.shares.set(*dag_node, Some(share));
    }
}

/// The maximum number of queued DAG nodes that a step prefetches at once. `AHEAD_MAX` limits the total including their
/// descendants. Higher limits would read more records that only a later step needs.
const WAITING_AHEAD_MAX: usize = 32;
const AHEAD_MAX: usize = 96;

/// The error for stored records that violate one of the invariants listed in the `sharing` module.
const fn contradiction() -> ReadRowError {
    ReadRowError::Pin { source: DecodeRecordError::Pin }
}
