//! One gradual pin of the model, and the steps of private holds.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::Multihash;
use blockraft_catalog::{Label, DagLinks, Notes, Owner, PinId, PinMode, PinPhase, PinRoot, BlockRecord, StepLimits, DagNodeId};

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
    /// The vertices with links that a sharing pin has yet to mark as whole.
    pub(super) visited: Round,
    /// The vertices that no step has examined yet.
    pub(super) ahead: Round,
    /// The vertices that a step found without block or without links.
    pub(super) lacking: Round,
    /// How many lacking vertices in a row were examined without success.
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
    /// The place of the last request that joined the pin. Older pins don't replace it, except for `heir`.
    pub(crate) requested: Option<PinId>,
    pub(crate) heir: Option<PinId>,
    /// Whether any client has asked for a replacement since. Only the judge reads this.
    pub(crate) is_given_up: bool,
}

/// A gradual pin as a catalog shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PinPicture {
    pub(crate) request: PinRequest,
    pub(crate) phase: PinPhase,
    pub(crate) held: BTreeSet<DagNodeId>,
    /// The numbers of held vertices, blocks and bytes, for a complete pin that isn't of the folders.
    pub(crate) counts: Option<(u64, u64, u64)>,
    /// The numbers of vertices ahead and of lacking vertices.
    pub(crate) frontier: (u64, u64),
}

/// Vertices that steps examine in turn.
#[derive(Clone, Debug, Default)]
pub(super) struct Round {
    pub(super) vertices: BTreeSet<DagNodeId>,
    /// The vertex examined last.
    pub(super) last: Option<DagNodeId>,
}

impl Pin {
    /// The frontier.
    pub(crate) fn wanted(&self) -> impl Iterator<Item = DagNodeId> {
        self.ahead.vertices.iter().chain(&self.lacking.vertices).copied()
    }

    /// The held blocks.
    pub(crate) fn blocks(&self) -> BTreeSet<Multihash> {
        self.held.iter().map(|vertex| vertex.multihash).collect()
    }

    /// The pin of MFS isn't, nor is a pin without name and notes, which all plain requests for its root share.
    pub(crate) fn is_replaceable(&self) -> bool {
        let PinRequest { name, notes, .. } = &self.request;
        *name != Label::folders_pin() && (*name != Label::default() || *notes != Notes::default())
    }

    pub(super) fn wants(&self, vertex: &DagNodeId) -> bool {
        self.wanted().any(|wanted| wanted == *vertex)
    }

    pub(super) fn has_work(&self) -> bool {
        0 < self.wanted().count() + self.visited.vertices.len()
    }

    /// Whether the step examines lacking vertices, and the vertices in their order.
    pub(super) fn begin_step(&mut self) -> (bool, Vec<DagNodeId>) {
        let is_retry = self.ahead.vertices.is_empty();
        if is_retry && self.has_missed_all() {
            self.missed = 0;
        }
        (is_retry, if is_retry { self.lacking.in_turn() } else { self.ahead.in_turn() })
    }

    /// Returns whether the step stopped before a vertex for which the owner can't pay.
    pub(super) fn step(
        &mut self,
        limits: StepLimits,
        below: impl Fn(DagNodeId, PinMode) -> Option<DagLinks>,
        mut pays: impl FnMut(DagNodeId) -> bool,
    ) -> bool {
        let (is_retry, due) = self.begin_step();
        let mut followed = 0;
        for vertex in due.into_iter().take(limits.vertices_max) {
            if limits.links_max <= followed {
                break;
            }
            let links = below(vertex, self.request.mode);
            if self.phase == PinPhase::Filling && links.is_some() && !pays(vertex) {
                return true;
            }
            let round = if is_retry { &mut self.lacking } else { &mut self.ahead };
            round.pass(vertex);
            if self.phase == PinPhase::Releasing {
                followed += self.give_back(vertex, links.unwrap_or_default().as_slice());
            } else if let Some(links) = links {
                followed += self.hold(vertex, links.as_slice());
            } else {
                self.missed += usize::from(is_retry || self.has_missed_all());
                self.lacking.vertices.insert(vertex);
            }
        }
        false
    }

    /// Returns the number of followed links.
    pub(super) fn hold(&mut self, vertex: DagNodeId, links: &[DagNodeId]) -> usize {
        self.missed = 0;
        self.held.insert(vertex);
        for link in links {
            if !self.held.contains(link) && !self.lacking.vertices.contains(link) {
                self.ahead.vertices.insert(*link);
            }
        }
        links.len()
    }

    /// Returns the number of followed links.
    pub(super) fn give_back(&mut self, vertex: DagNodeId, links: &[DagNodeId]) -> usize {
        if !self.held.remove(&vertex) {
            return 0;
        }
        self.ahead.vertices.extend(links.iter().copied().filter(|link| self.held.contains(link)));
        links.len()
    }

    pub(super) fn has_missed_all(&self) -> bool {
        self.lacking.vertices.len() <= self.missed
    }

    pub(super) fn picture(&self, rows: &BTreeMap<Multihash, BlockRecord>, held: BTreeSet<DagNodeId>) -> PinPicture {
        let blocks: BTreeSet<Multihash> = held.iter().map(|vertex| vertex.multihash).collect();
        let bytes: u64 = blocks.iter().filter_map(|name| rows.get(name)).map(|row| u64::from(row.length)).sum();
        PinPicture {
            request: self.request.clone(),
            phase: self.phase,
            counts: (self.phase == PinPhase::Complete && self.request.name != Label::folders_pin()).then_some((
                held.len() as u64,
                blocks.len() as u64,
                bytes,
            )),
            held,
            frontier: (self.ahead.vertices.len() as u64, self.lacking.vertices.len() as u64),
        }
    }
}

impl Terms {
    pub(crate) fn yields_to(&self, successor: PinId) -> bool {
        self.requested < Some(successor) || self.heir == Some(successor)
    }
}

impl Round {
    pub(super) fn pass(&mut self, vertex: DagNodeId) {
        self.vertices.remove(&vertex);
        self.last = Some(vertex);
    }

    /// The vertices behind the one examined last, and then the others.
    pub(super) fn in_turn(&self) -> Vec<DagNodeId> {
        let mut vertices: Vec<DagNodeId> = self.vertices.iter().copied().collect();
        let passed = vertices.partition_point(|vertex| Some(*vertex) <= self.last);
        vertices.rotate_left(passed);
        vertices
    }
}
