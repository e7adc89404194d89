//! One gradual pin of the model, and the steps of private holds.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::Multihash;
use blockraft_catalog::{
    BlockRecord, DagLinks, DagNodeId, Label, Notes, Owner, PinId, PinMode, PinPhase, PinRoot, PinStepLimits,
};

/// A gradual pin.
#[derive(Clone, Debug)]
pub(crate) struct Pin {
    pub(crate) request: PinRequest,
    pub(crate) phase: PinPhase,
    /// The private holds.
    pub(crate) held: BTreeSet<DagNodeId>,
    pub(crate) terms: Terms,
    pub(crate) is_shared: bool,
    pub(super) is_converting: bool,
    /// The DAG nodes with links that a sharing pin has yet to mark as whole.
    pub(super) visited: Round,
    /// The DAG nodes that no step has examined yet.
    pub(super) ahead: Round,
    /// The DAG nodes that a step found without block or without links.
    pub(super) lacking: Round,
    /// How many lacking DAG nodes in a row were examined without success.
    pub(super) missed: usize,
}

/// The choices of the client that opened a pin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PinRequest {
    pub(crate) root: PinRoot,
    pub(crate) mode: PinMode,
    pub(crate) name: Label,
    pub(crate) notes: Notes,
    pub(crate) owner: Option<Owner>,
}

/// What the requests for a pin have added.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Terms {
    /// Whether the pin stays after a failed request.
    pub(crate) waits: bool,
    pub(crate) expires: Option<u64>,
    /// The root whose direct pins without a name go when the pin is complete.
    pub(crate) replaces_direct: Option<PinRoot>,
    /// The log position of the last request that joined the pin. Older pins don't replace it, except for `heir`.
    pub(crate) requested: Option<PinId>,
    pub(crate) heir: Option<PinId>,
    /// Whether any client has asked for a replacement since. Only the checker reads this.
    pub(crate) is_given_up: bool,
}

/// A gradual pin as a catalog shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PinPicture {
    pub(crate) request: PinRequest,
    pub(crate) phase: PinPhase,
    pub(crate) held: BTreeSet<DagNodeId>,
    /// The numbers of held DAG nodes, blocks and bytes, for a complete pin other than that of MFS.
    pub(crate) counts: Option<(u64, u64, u64)>,
    /// The numbers of DAG nodes ahead and of lacking DAG nodes.
    pub(crate) frontier: (u64, u64),
}

/// DAG nodes that steps examine in turn.
#[derive(Clone, Debug, Default)]
pub(super) struct Round {
    pub(super) dag_nodes: BTreeSet<DagNodeId>,
    /// The DAG node examined last.
    pub(super) last: Option<DagNodeId>,
}

impl Pin {
    /// The frontier.
    pub(crate) fn wanted(&self) -> impl Iterator<Item = DagNodeId> {
        self.ahead.dag_nodes.iter().chain(&self.lacking.dag_nodes).copied()
    }

    /// The held blocks.
    pub(crate) fn blocks(&self) -> BTreeSet<Multihash> {
        self.held.iter().map(|dag_node| dag_node.multihash).collect()
    }

    /// The pin of MFS isn't, nor is a pin without name and notes, which all plain requests for its root share.
    pub(crate) fn is_replaceable(&self) -> bool {
        let PinRequest { name, notes, .. } = &self.request;
        *name != Label::mfs_pin() && (*name != Label::default() || *notes != Notes::default())
    }

    pub(super) fn wants(&self, dag_node: &DagNodeId) -> bool {
        self.wanted().any(|wanted| wanted == *dag_node)
    }

    pub(super) fn has_work(&self) -> bool {
        self.wanted().count() + self.visited.dag_nodes.len() > 0
    }

    /// Whether the step examines lacking DAG nodes, and the DAG nodes in their order.
    pub(super) fn begin_step(&mut self) -> (bool, Vec<DagNodeId>) {
        let is_retry = self.ahead.dag_nodes.is_empty();
        if is_retry && self.has_missed_all() {
            self.missed = 0;
        }
        (is_retry, if is_retry { self.lacking.in_turn() } else { self.ahead.in_turn() })
    }

    /// Returns whether the step stopped before a DAG node for which the owner can't pay.
    pub(super) fn step(
        &mut self,
        limits: PinStepLimits,
        below: impl Fn(DagNodeId, PinMode) -> Option<DagLinks>,
        mut pays: impl FnMut(DagNodeId) -> bool,
    ) -> bool {
        let (is_retry, due) = self.begin_step();
        let mut followed = 0;
        for dag_node in due.into_iter().take(limits.dag_nodes_max) {
            if followed >= limits.links_max {
                break;
            }
            let links = below(dag_node, self.request.mode);
            if self.phase == PinPhase::Filling && links.is_some() && !pays(dag_node) {
                return true;
            }
            let round = if is_retry { &mut self.lacking } else { &mut self.ahead };
            round.pass(dag_node);
            if self.phase == PinPhase::Releasing {
                followed += self.give_back(dag_node, links.unwrap_or_default().as_slice());
            } else if let Some(links) = links {
                followed += self.hold(dag_node, links.as_slice());
            } else {
                self.missed += usize::from(is_retry || self.has_missed_all());
                self.lacking.dag_nodes.insert(dag_node);
            }
        }
        false
    }

    /// Returns the number of followed links.
    pub(super) fn hold(&mut self, dag_node: DagNodeId, links: &[DagNodeId]) -> usize {
        self.missed = 0;
        self.held.insert(dag_node);
        for link in links {
            if !self.held.contains(link) && !self.lacking.dag_nodes.contains(link) {
                self.ahead.dag_nodes.insert(*link);
            }
        }
        links.len()
    }

    /// Returns the number of followed links.
    pub(super) fn give_back(&mut self, dag_node: DagNodeId, links: &[DagNodeId]) -> usize {
        if !self.held.remove(&dag_node) {
            return 0;
        }
        self.ahead.dag_nodes.extend(links.iter().copied().filter(|link| self.held.contains(link)));
        links.len()
    }

    pub(super) fn has_missed_all(&self) -> bool {
        self.lacking.dag_nodes.len() <= self.missed
    }

    pub(super) fn picture(&self, rows: &BTreeMap<Multihash, BlockRecord>, held: BTreeSet<DagNodeId>) -> PinPicture {
        let blocks: BTreeSet<Multihash> = held.iter().map(|dag_node| dag_node.multihash).collect();
        let bytes: u64 = blocks.iter().filter_map(|name| rows.get(name)).map(|row| u64::from(row.length)).sum();
        PinPicture {
            request: self.request.clone(),
            phase: self.phase,
            counts: (self.phase == PinPhase::Complete && self.request.name != Label::mfs_pin()).then_some((
                held.len() as u64,
                blocks.len() as u64,
                bytes,
            )),
            held,
            frontier: (self.ahead.dag_nodes.len() as u64, self.lacking.dag_nodes.len() as u64),
        }
    }
}

impl Terms {
    pub(crate) fn yields_to(&self, successor: PinId) -> bool {
        self.requested < Some(successor) || self.heir == Some(successor)
    }
}

impl Round {
    pub(super) fn pass(&mut self, dag_node: DagNodeId) {
        self.dag_nodes.remove(&dag_node);
        self.last = Some(dag_node);
    }

    /// The DAG nodes behind the one examined last, and then the others.
    pub(super) fn in_turn(&self) -> Vec<DagNodeId> {
        let mut dag_nodes: Vec<DagNodeId> = self.dag_nodes.iter().copied().collect();
        let passed = dag_nodes.partition_point(|dag_node| Some(*dag_node) <= self.last);
        dag_nodes.rotate_left(passed);
        dag_nodes
    }
}
