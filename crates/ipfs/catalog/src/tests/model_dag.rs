//! A simple model of imports, links and pins: no counters, and every pin is walked again.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::{Codec, Multihash};
use blockraft_types::{ImportId, LogIndex};

use crate::callers::imports::ImportLimits;
use crate::dag::block_refs::{BlockRefs, CODECS_MAX, SnapshotBlockRefs};
use crate::dag::links::DagLinks;
use crate::dag::node_id::DagNodeId;
use crate::outcomes::outcome::Outcome;
use crate::pins::pin::{PinLimits, PinMode};
use crate::storage::row::BlockRecord;

/// The state without rows and sessions.
#[derive(Default)]
pub(super) struct ModelDag {
    pub(super) imports: BTreeMap<ImportId, LogIndex>,
    links: BTreeMap<DagNodeId, DagLinks>,
    pins: BTreeSet<(DagNodeId, PinMode)>,
}

type Rows = BTreeMap<Multihash, BlockRecord>;

impl ModelDag {
    pub(super) fn open(&mut self, id: ImportId, limits: ImportLimits) -> Outcome {
        if self.imports.len() == limits.imports_max {
            return Outcome::ImportsFull;
        }
        self.imports.insert(id, id.opened);
        Outcome::ImportOpened
    }

    pub(super) fn keep(&mut self, id: ImportId, index: LogIndex) -> Outcome {
        if !self.imports.contains_key(&id) {
            return Outcome::ImportExpired;
        }
        self.imports.insert(id, index);
        Outcome::ImportKept
    }

    pub(super) fn end(&mut self, id: ImportId) -> Outcome {
        if self.imports.remove(&id).is_some() { Outcome::ImportEnded } else { Outcome::ImportExpired }
    }

    pub(super) fn expire(&mut self, id: ImportId, last_kept: LogIndex) -> Outcome {
        if self.imports.get(&id).is_some_and(|kept| *kept != last_kept) {
            return Outcome::ImportKept;
        }
        self.end(id)
    }

    pub(super) fn link(&mut self, rows: &Rows, parent: DagNodeId, links: DagLinks) -> Outcome {
        if !rows.contains_key(&parent.multihash) {
            return Outcome::Absent;
        }
        if parent.codec == Codec::RAW || self.links.contains_key(&parent) {
            return Outcome::AlreadyPresent;
        }
        if !self.has_capacity_for(parent) {
            return Outcome::TooManyCodecs;
        }
        self.links.insert(parent, links);
        Outcome::Linked
    }

    pub(super) fn pin(&mut self, rows: &Rows, root: DagNodeId, mode: PinMode, limits: PinLimits) -> Outcome {
        if self.pins.contains(&(root, mode)) {
            return Outcome::AlreadyPinned;
        }
        if !self.has_capacity_for(root) {
            return Outcome::TooManyCodecs;
        }
        let met = self.met(root, mode);
        let links: usize = met.iter().map(|dag_node| self.links_of(dag_node).len()).sum();
        if mode == PinMode::Recursive && (met.len() > limits.dag_nodes_max || links > limits.links_max) {
            return Outcome::TooLarge;
        }
        let is_whole = |dag_node: &DagNodeId| {
            let is_leaf = dag_node.codec == Codec::RAW || mode == PinMode::Direct;
            rows.contains_key(&dag_node.multihash) && (is_leaf || self.links.contains_key(dag_node))
        };
        if !met.iter().all(is_whole) {
            return Outcome::Incomplete;
        }
        self.pins.insert((root, mode));
        Outcome::Pinned
    }

    pub(super) fn unpin(&mut self, root: DagNodeId, mode: PinMode) -> Outcome {
        if self.pins.remove(&(root, mode)) { Outcome::Unpinned } else { Outcome::NotPinned }
    }

    pub(super) fn holds(&self, name: Multihash) -> bool {
        self.pins.iter().any(|&(root, mode)| self.met(root, mode).iter().any(|dag_node| dag_node.multihash == name))
    }

    /// Removes the links of a deleted block.
    pub(super) fn forget(&mut self, name: Multihash) {
        self.links.retain(|dag_node, _| dag_node.multihash != name);
    }

    pub(super) fn refs_records(&self) -> BTreeMap<Multihash, SnapshotBlockRefs> {
        let empty = || SnapshotBlockRefs { block_refs: BlockRefs::default(), links: Vec::new() };
        let mut refs_records: BTreeMap<Multihash, SnapshotBlockRefs> = BTreeMap::new();
        for (dag_node, links) in &self.links {
            let carried = refs_records.entry(dag_node.multihash).or_insert_with(empty);
            carried.block_refs.linked.insert(dag_node.codec);
            carried.links.push(links.clone());
        }
        for &(root, mode) in &self.pins {
            refs_records.entry(root.multihash).or_insert_with(empty).block_refs.pins.insert((root.codec, mode));
            let covered: BTreeSet<Multihash> = self.met(root, mode).iter().map(|dag_node| dag_node.multihash).collect();
            for name in covered {
                refs_records.entry(name).or_insert_with(empty).block_refs.holders += 1;
            }
        }
        refs_records
    }

    /// All DAG nodes that a pin of `root` covers, by the recorded links.
    fn met(&self, root: DagNodeId, mode: PinMode) -> BTreeSet<DagNodeId> {
        let mut met = BTreeSet::from([root]);
        loop {
            let before = met.len();
            if mode == PinMode::Recursive {
                met =
                    met.iter().flat_map(|dag_node| self.links_of(dag_node).iter().chain([dag_node])).copied().collect();
            }
            if met.len() == before {
                return met;
            }
        }
    }

    fn links_of(&self, dag_node: &DagNodeId) -> &[DagNodeId] {
        self.links.get(dag_node).map(DagLinks::as_slice).unwrap_or_default()
    }

    fn has_capacity_for(&self, dag_node: DagNodeId) -> bool {
        let known = self.links.keys().chain(self.pins.iter().map(|(root, _)| root));
        let of_block = known.filter(|known| known.multihash == dag_node.multihash);
        let codecs: BTreeSet<Codec> = of_block.map(|known| known.codec).chain([dag_node.codec]).collect();
        codecs.len() <= CODECS_MAX
    }
}
