//! A simple model of imports, links and pins, derived from committed entries.
//!
//! The model keeps no counters: every immediate pin is walked again.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::{Codec, Multihash};
use blockraft_catalog::block_refs::CODECS_MAX;
use blockraft_catalog::{
    BlockRecord, BlockRefs, DagLinks, DagNodeId, DagOutcome, ImportLimits, Outcome, PinId, PinLimits, PinMode,
    PinPhase, PinStepLimits, SnapshotBlockRefs,
};
use blockraft_types::{ImportId, LogIndex};

use crate::accounts::{Accounts, pinned};
use crate::pins::Pins;

/// The state that every catalog must have besides rows and sessions.
#[derive(Clone, Debug)]
pub(crate) struct Dag {
    imports: BTreeMap<ImportId, LogIndex>,
    pub(crate) links: BTreeMap<DagNodeId, DagLinks>,
    pins: BTreeSet<(DagNodeId, PinMode)>,
    pub(crate) gradual: Pins,
    pub(crate) accounts: Accounts,
}

/// The present blocks.
type Rows = BTreeMap<Multihash, BlockRecord>;

impl Dag {
    pub(crate) fn new(steps: PinStepLimits) -> Self {
        Self {
            imports: BTreeMap::new(),
            links: BTreeMap::new(),
            pins: BTreeSet::new(),
            gradual: Pins::new(steps),
            accounts: Accounts::default(),
        }
    }

    /// The open imports, with the last entry that kept each.
    pub(crate) const fn imports(&self) -> &BTreeMap<ImportId, LogIndex> {
        &self.imports
    }

    pub(crate) fn open(&mut self, id: ImportId) -> Outcome {
        if self.imports.len() >= ImportLimits::FORMAT.imports_max {
            return Outcome::ImportsFull;
        }
        self.imports.insert(id, id.opened);
        Outcome::ImportOpened
    }

    pub(crate) fn keep(&mut self, id: ImportId, index: LogIndex) -> Outcome {
        let Some(last_kept) = self.imports.get_mut(&id) else { return Outcome::ImportExpired };
        *last_kept = index;
        Outcome::ImportKept
    }

    pub(crate) fn end(&mut self, id: ImportId) -> Outcome {
        self.imports.remove(&id).map_or(Outcome::ImportExpired, |_| Outcome::ImportEnded)
    }

    pub(crate) fn expire(&mut self, id: ImportId, last_kept: LogIndex) -> Outcome {
        match self.imports.get(&id) {
            Some(kept) if *kept != last_kept => Outcome::ImportKept,
            Some(_) | None => self.end(id),
        }
    }

    pub(crate) fn link(&mut self, rows: &Rows, parent: DagNodeId, links: &DagLinks) -> Outcome {
        if !rows.contains_key(&parent.multihash) {
            return Outcome::Absent;
        }
        if parent.is_raw() || self.links.contains_key(&parent) {
            return Outcome::AlreadyPresent;
        }
        if !self.has_capacity_for(&parent) {
            return Outcome::TooManyCodecs;
        }
        self.links.insert(parent, links.clone());
        Outcome::Linked
    }

    pub(crate) fn pin(&mut self, rows: &Rows, root: DagNodeId, mode: PinMode) -> Outcome {
        if self.pins.contains(&(root, mode)) {
            return Outcome::AlreadyPinned;
        }
        if !self.has_capacity_for(&root) {
            return Outcome::TooManyCodecs;
        }
        let met = self.met(root, mode);
        let is_known = |dag_node: &DagNodeId| {
            let is_read = dag_node.is_raw() || mode == PinMode::Direct || self.links.contains_key(dag_node);
            is_read && rows.contains_key(&dag_node.multihash)
        };
        let links: usize =
            met.iter().filter_map(|dag_node| self.links.get(dag_node)).map(|links| links.as_slice().len()).sum();
        let PinLimits { dag_nodes_max, links_max } = PinLimits::FORMAT;
        if mode == PinMode::Recursive && (met.len() > dag_nodes_max || links > links_max) {
            return Outcome::TooLarge;
        }
        if !met.iter().all(is_known) {
            return Outcome::Incomplete;
        }
        self.pins.insert((root, mode));
        Outcome::Pinned
    }

    /// Does a step of a gradual pin.
    pub(crate) fn advance(&mut self, rows: &Rows, id: PinId) -> DagOutcome {
        let Self { gradual, links, accounts, .. } = self;
        let mut payer = gradual.owner_of(id).and_then(|it| Some((it.clone(), accounts.quota_left(it, gradual, rows)?)));
        if let Some((owner, capacity)) = &mut payer
            && let Some(pin) = gradual.all().get(&id).filter(|pin| pin.phase == PinPhase::Filling && !pin.is_shared)
            && gradual.knows_hosting
        {
            let paid = pinned(owner, gradual, Some(pin.request.root.dag_node()), |id| gradual.bytes(id, rows));
            let Some(left) = (*capacity + paid).checked_sub(gradual.bytes(id, rows)) else {
                return DagOutcome::OverQuota;
            };
            *capacity = left;
        }
        let pays = |DagNodeId { multihash, .. }| {
            let Some((owner, capacity)) = &mut payer else { return true };
            let price = u64::from(rows[&multihash].length) - accounts.paid(owner, &multihash);
            capacity.checked_sub(price).map(|left| *capacity = left).is_some()
        };
        let outcome = gradual.advance(id, |dag_node, mode| below(rows, links, dag_node, mode), pays);
        if !accounts.charges.is_empty() {
            gradual.held().for_each(|name| drop(accounts.charges.remove(&name)));
        }
        outcome
    }

    /// Does a step of a pin's conversion to shared holds.
    pub(crate) fn convert(&mut self, rows: &Rows, id: PinId) -> DagOutcome {
        let Self { gradual, links, .. } = self;
        gradual.convert(id, |dag_node| below(rows, links, dag_node, PinMode::Recursive))
    }

    /// Whether a pin would miss the block or the links of a DAG node.
    pub(crate) fn lacks(&self, rows: &Rows, dag_node: DagNodeId, mode: PinMode) -> bool {
        below(rows, &self.links, dag_node, mode).is_none()
    }

    /// All blocks that a pin covers.
    pub(crate) fn held(&self) -> BTreeSet<Multihash> {
        let met = self.pins.iter().flat_map(|&(root, mode)| self.met(root, mode));
        met.map(|dag_node| dag_node.multihash).chain(self.gradual.held()).collect()
    }

    /// Whether an immediate pin exists.
    pub(crate) fn has_pin(&self, root: DagNodeId, mode: PinMode) -> bool {
        self.pins.contains(&(root, mode))
    }

    pub(crate) fn unpin(&mut self, root: DagNodeId, mode: PinMode) -> Outcome {
        if self.pins.remove(&(root, mode)) { Outcome::Unpinned } else { Outcome::NotPinned }
    }

    /// Whether a pin covers the block.
    pub(crate) fn holds(&self, name: &Multihash) -> bool {
        self.held().contains(name)
    }

    /// Drops the links and charges of a deleted block.
    pub(crate) fn forget(&mut self, name: &Multihash) {
        self.accounts.charges.remove(name);
        self.links.retain(|dag_node, _| dag_node.multihash != *name);
    }

    /// All facts about blocks besides their rows.
    pub(crate) fn block_refs(&self) -> BTreeMap<Multihash, SnapshotBlockRefs> {
        let mut block_refs: BTreeMap<Multihash, (BlockRefs, Vec<DagLinks>)> = BTreeMap::new();
        for (dag_node, known) in &self.links {
            let (refs, links) = block_refs.entry(dag_node.multihash).or_default();
            refs.linked.insert(dag_node.codec);
            links.push(known.clone());
        }
        for &(root, mode) in &self.pins {
            block_refs.entry(root.multihash).or_default().0.pins.insert((root.codec, mode));
            let covered: BTreeSet<Multihash> = self.met(root, mode).iter().map(|dag_node| dag_node.multihash).collect();
            covered.into_iter().for_each(|name| block_refs.entry(name).or_default().0.holders += 1);
        }
        self.gradual.held().for_each(|name| block_refs.entry(name).or_default().0.holders += 1);
        block_refs
            .into_iter()
            .map(|(name, (refs, links))| (name, SnapshotBlockRefs { block_refs: refs, links }))
            .collect()
    }

    /// All DAG nodes covered by a pin of `root`, along the known links.
    fn met(&self, root: DagNodeId, mode: PinMode) -> BTreeSet<DagNodeId> {
        let mut met = BTreeSet::from([root]);
        let mut ahead = vec![root];
        while let Some(dag_node) = ahead.pop().filter(|_| mode == PinMode::Recursive) {
            let links = self.links.get(&dag_node).map(DagLinks::as_slice).unwrap_or_default();
            ahead.extend(links.iter().filter(|link| met.insert(**link)));
        }
        met
    }

    fn has_capacity_for(&self, dag_node: &DagNodeId) -> bool {
        let of_block = |known: &&DagNodeId| known.multihash == dag_node.multihash;
        let linked = self.links.keys().filter(of_block);
        let pinned = self.pins.iter().map(|(root, _)| root).filter(of_block);
        let codecs: BTreeSet<Codec> = linked.chain(pinned).chain([dag_node]).map(|dag_node| dag_node.codec).collect();
        codecs.len() <= CODECS_MAX
    }
}

/// The links that a pin follows from a DAG node; `None` if the block or its links are missing.
fn below(rows: &Rows, links: &BTreeMap<DagNodeId, DagLinks>, dag_node: DagNodeId, mode: PinMode) -> Option<DagLinks> {
    if !rows.contains_key(&dag_node.multihash) {
        return None;
    }
    if dag_node.is_raw() || mode == PinMode::Direct { Some(DagLinks::default()) } else { links.get(&dag_node).cloned() }
}
