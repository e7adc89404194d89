//! Computes the exact size of a pin that skipped already pinned subgraphs, counting each block once.
//!
//! The size is derived from a similar pin, the *base*: the base's size, plus the DAG nodes that only the new pin
//! covers, minus those that only the base covers. A plain count of the whole DAG is interleaved with that computation,
//! and finishes first if the base is a poor choice. Both give the same size, so the choice isn't part of the replicated
//! rules.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use blockraft_blocks::Multihash;
use blockraft_table::table::Table;

use crate::dag::node_id::DagNodeId;
use crate::pins::gradual_pin::{GradualPin, HoldMode, PinPhase, PinSize};
use crate::pins::pin_id::PinId;
use crate::reader::CatalogReader;
use crate::sharing::share::DagNodeReferrer;
use crate::sharing::view::SharedHoldsView;
use crate::storage::consistent_view::ReadRowError;

impl<T: Table> CatalogReader<T> {
    /// Computes the exact size of a pin that [needs measuring](GradualPin::needs_measuring), for
    /// [`SetPinSize`](crate::RequestCommand::SetPinSize). `None` for other pins, and as soon as `should_continue`
    /// returns false.
    ///
    /// If a similar DAG has a pin whose size is exact, the call reads roughly the difference between the two. Otherwise
    /// it reads the whole DAG.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn measure_pin(&self, id: &PinId, should_continue: impl Fn() -> bool) -> Result<Option<PinSize>, ReadRowError> {
        let view = self.view();
        let shares = SharedHoldsView::new(view.as_ref(), self.moment(view.as_ref())?.1);
        let Some(pin) = shares.pin(id)?.filter(GradualPin::needs_measuring) else { return Ok(None) };
        race(&shares, pin.root, &should_continue)
    }
}

fn race(
    shares: &SharedHoldsView<'_>,
    root: DagNodeId,
    should_continue: &dyn Fn() -> bool,
) -> Result<Option<PinSize>, ReadRowError> {
    let mut plain = DagNodeCounter::new(root, None);
    let mut difference = base_of(shares, root)?.map(|base| DagDifference::new(root, &base));
    while should_continue() {
        let before = shares.reads();
        match difference.as_mut().map(|difference| difference.go_on(shares, READS_PER_ROUND)).transpose()? {
            Some(DagSizeCountProgress::Done(size)) => return Ok(Some(size)),
            Some(DagSizeCountProgress::TooCostly) => difference = None,
            Some(DagSizeCountProgress::GoesOn) | None => {}
        }
        if let DagSizeCountProgress::Done(size) = plain.go_on(shares, READS_PER_ROUND.max(shares.reads() - before))? {
            return Ok(Some(size));
        }
    }
    Ok(None)
}

/// Chooses the pin from whose size the size of `root` is derived. It samples shared DAG nodes near `root`, and picks
/// the pin of known size that covers most of them. The newest pin wins a tie.
fn base_of(shares: &SharedHoldsView<'_>, root: DagNodeId) -> Result<Option<GradualPin>, ReadRowError> {
    let mut votes = BTreeMap::<PinId, usize>::new();
    let mut ahead = VecDeque::from([root]);
    let mut samples = 0;
    while let Some(dag_node) = ahead.pop_front().filter(|_| samples < SAMPLES_MAX && shares.reads() < SEARCH_READS_MAX)
    {
        let share = shares.share(&dag_node)?;
        if share.referrers() > 1 {
            samples += 1;
            recent_pins_above(shares, dag_node)?.into_iter().for_each(|id| *votes.entry(id).or_default() += 1);
        }
        // Don't descend below a DAG node with several referrers, which was just sampled. The root is an exception: the
        // other pins that refer to it may not have an exact size either.
        if share.is_parent() && (share.referrers() == 1 || dag_node == root) {
            ahead.extend(shares.links(&dag_node)?.as_slice());
        }
    }
    let mut candidates = BTreeMap::new();
    for (id, votes) in votes {
        let base = shares.pin(&id)?.filter(|pin| pin.phase == PinPhase::Complete && pin.holding == HoldMode::Shared);
        candidates.extend(base.map(|base| ((base.root == root, votes, id), base)));
    }
    Ok(candidates.into_values().next_back())
}

/// Finds a sample of the pins that cover a DAG node, by following its most recently added parents upwards.
fn recent_pins_above(shares: &SharedHoldsView<'_>, dag_node: DagNodeId) -> Result<BTreeSet<PinId>, ReadRowError> {
    let mut pins = BTreeSet::new();
    let mut ahead = vec![dag_node];
    let reads_max = shares.reads() + SAMPLE_READS_MAX;
    while let Some(dag_node) = ahead.pop().filter(|_| shares.reads() < reads_max) {
        for referrer in shares.referrers(&dag_node, SAMPLE_FAR_MAX)? {
            match referrer {
                DagNodeReferrer::Pin(id) => pins.extend([id]),
                DagNodeReferrer::Parent(parent) => ahead.push(parent),
            }
        }
    }
    Ok(pins)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DagSizeCountProgress {
    GoesOn,
    Done(PinSize),
    /// Computing the difference was abandoned, because a DAG node has more ancestors than the base DAG has nodes.
    TooCostly,
}

/// Computes a DAG's size from the known size of a base DAG, by counting the DAG nodes that were added and removed.
pub(crate) struct DagDifference {
    base: PinSize,
    added: DagNodeCounter,
    removed: DagNodeCounter,
}

impl DagDifference {
    pub(crate) fn new(root: DagNodeId, base: &GradualPin) -> Self {
        let search_reads_max = usize::try_from(base.vertices).unwrap_or(usize::MAX).max(READS_PER_ROUND);
        let only = |root, other| DagNodeCounter::new(root, Some(DagMembership::below(other, search_reads_max)));
        Self { base: base.size(), added: only(root, base.root), removed: only(base.root, root) }
    }

    pub(crate) fn go_on(
        &mut self,
        shares: &SharedHoldsView<'_>,
        reads: usize,
    ) -> Result<DagSizeCountProgress, ReadRowError> {
        Ok(match (self.added.go_on(shares, reads)?, self.removed.go_on(shares, reads)?) {
            (DagSizeCountProgress::Done(added), DagSizeCountProgress::Done(removed)) => {
                let sum = |of: fn(PinSize) -> u64| of(self.base).saturating_add(of(added)).checked_sub(of(removed));
                match (sum(|size| size.vertices), sum(|size| size.blocks), sum(|size| size.bytes)) {
                    (Some(dag_nodes), Some(blocks), Some(bytes)) => {
                        DagSizeCountProgress::Done(PinSize::new(dag_nodes, blocks, bytes))
                    }
                    // The subtraction underflowed, so the base pin's recorded size is wrong. Fall back to counting the
                    // entire DAG.
                    _ => DagSizeCountProgress::TooCostly,
                }
            }
            (DagSizeCountProgress::TooCostly, _) | (_, DagSizeCountProgress::TooCostly) => {
                DagSizeCountProgress::TooCostly
            }
            _ => DagSizeCountProgress::GoesOn,
        })
    }
}

/// Counts the DAG nodes below a completely pinned root, optionally excluding those that are part of another DAG.
struct DagNodeCounter {
    other: Option<DagMembership>,
    ahead: Vec<DagNodeId>,
    /// The already counted DAG nodes that have several parents or pins. Only these can be reached twice, so no others
    /// are remembered.
    dag_nodes: BTreeSet<DagNodeId>,
    /// The already counted blocks that may be pinned under several codecs, remembered so that each counts once.
    twins: BTreeSet<Multihash>,
    size: PinSize,
}

impl DagNodeCounter {
    fn new(root: DagNodeId, other: Option<DagMembership>) -> Self {
        Self { other, ahead: vec![root], dag_nodes: BTreeSet::new(), twins: BTreeSet::new(), size: PinSize::default() }
    }

    fn go_on(&mut self, shares: &SharedHoldsView<'_>, reads: usize) -> Result<DagSizeCountProgress, ReadRowError> {
        let reads_max = shares.reads().saturating_add(reads);
        while shares.reads() < reads_max {
            let Some(dag_node) = self.ahead.pop() else { return Ok(DagSizeCountProgress::Done(self.size)) };
            self.visit(shares, dag_node)?;
            if self.other.as_ref().is_some_and(|other| other.has_given_up) {
                return Ok(DagSizeCountProgress::TooCostly);
            }
        }
        Ok(DagSizeCountProgress::GoesOn)
    }

    fn visit(&mut self, shares: &SharedHoldsView<'_>, dag_node: DagNodeId) -> Result<(), ReadRowError> {
        if self.dag_nodes.contains(&dag_node) || self.is_in_other(shares, dag_node)? {
            return Ok(());
        }
        let share = shares.share(&dag_node)?;
        if share.referrers() > 1 {
            self.dag_nodes.insert(dag_node);
        }
        if share.is_parent() {
            self.ahead.extend(shares.links(&dag_node)?.as_slice());
        }
        self.size.vertices += 1;
        let block_refs = shares.block_refs(&dag_node.multihash)?;
        let mut is_new_block = true;
        if block_refs.may_have_other_codecs() {
            is_new_block = self.twins.insert(dag_node.multihash);
            for twin in shares.held(dag_node.multihash, &block_refs)? {
                is_new_block &= !self.is_in_other(shares, twin)?;
            }
        }
        if is_new_block {
            self.size.blocks += 1;
            self.size.bytes = self.size.bytes.saturating_add(share.length);
        }
        Ok(())
    }

    fn is_in_other(&mut self, shares: &SharedHoldsView<'_>, dag_node: DagNodeId) -> Result<bool, ReadRowError> {
        self.other.as_mut().map_or(Ok(false), |other| other.contains(shares, dag_node))
    }
}

/// Tests whether DAG nodes are below a completely pinned root by searching upwards through their parents, and caches
/// the results.
struct DagMembership {
    inside: BTreeSet<DagNodeId>,
    outside: BTreeSet<DagNodeId>,
    search_reads_max: usize,
    /// Whether a search exceeded `search_reads_max`, which makes its result invalid.
    has_given_up: bool,
}

impl DagMembership {
    fn below(root: DagNodeId, search_reads_max: usize) -> Self {
        Self { inside: BTreeSet::from([root]), outside: BTreeSet::new(), search_reads_max, has_given_up: false }
    }

    fn contains(&mut self, shares: &SharedHoldsView<'_>, start: DagNodeId) -> Result<bool, ReadRowError> {
        if self.inside.contains(&start) {
            return Ok(true);
        }
        let reads_max = shares.reads().saturating_add(self.search_reads_max);
        // Maps each visited ancestor to the child from which the search reached it.
        let mut came_from = BTreeMap::new();
        let mut ahead = vec![start];
        while let Some(child) = ahead.pop() {
            let Some(referrers) = shares.all_referrers(&child, reads_max)? else {
                self.has_given_up = true;
                return Ok(false);
            };
            for referrer in referrers {
                let DagNodeReferrer::Parent(mut parent) = referrer else { continue };
                if parent == start || self.outside.contains(&parent) || came_from.contains_key(&parent) {
                    continue;
                }
                came_from.insert(parent, child);
                if self.inside.contains(&parent) {
                    // This ancestor is in the DAG, so the path from it down to `start` is too. Cache the children of
                    // each DAG node on that path as inside the DAG, since they are likely to be queried next.
                    while let Some(child) = came_from.remove(&parent) {
                        self.inside.extend(shares.links(&parent)?.as_slice());
                        parent = child;
                    }
                    return Ok(true);
                }
                ahead.push(parent);
            }
        }
        self.outside.extend(came_from.into_keys());
        Ok(false)
    }
}

/// The number of record reads after which the size computation switches between the difference count and the plain
/// count.
const READS_PER_ROUND: usize = 512;

/// The maximum number of shared DAG nodes sampled when choosing a base pin. The search also stops after
/// `SEARCH_READS_MAX` record reads.
const SAMPLES_MAX: usize = 8;
const SEARCH_READS_MAX: usize = 4_096;

/// The maximum number of record reads to find the pins above one sampled DAG node. `SAMPLE_FAR_MAX` limits how many
/// older parents or pins are followed from each ancestor.
const SAMPLE_READS_MAX: usize = 64;
const SAMPLE_FAR_MAX: usize = 2;
