//! Gradual pins as every replica must have them.
//!
//! The model keeps sets of vertices, where a catalog has records and counts them.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::Multihash;
use blockraft_catalog::{
    GraphOutcome, Label, Links, Notes, PinId, PinMode, PinPhase, PinRoot, Row, StepLimits, Vertex,
};

/// The gradual pins after the last entry.
#[derive(Clone, Debug)]
pub(crate) struct Pins {
    limits: StepLimits,
    all: BTreeMap<PinId, Pin>,
    /// The pin that ended last.
    released: Option<PinId>,
}

/// A gradual pin.
#[derive(Clone, Debug)]
pub(crate) struct Pin {
    pub(crate) request: PinRequest,
    pub(crate) phase: PinPhase,
    pub(crate) held: BTreeSet<Vertex>,
    pub(crate) terms: Terms,
    /// The vertices that no step has examined yet.
    ahead: Round,
    /// The vertices that a step found without block or without links.
    lacking: Round,
    /// How many lacking vertices in a row were examined without success.
    missed: usize,
}

/// The choices of the client that opened a pin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PinRequest {
    pub(crate) root: PinRoot,
    pub(crate) mode: PinMode,
    pub(crate) name: Label,
    pub(crate) notes: Notes,
}

/// What the requests for a pin have added.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Terms {
    /// Whether the pin stays after a failed request.
    pub(crate) waits: bool,
    /// The root whose direct pins without a name go when the pin is complete.
    pub(crate) replaces_direct: Option<PinRoot>,
}

/// A gradual pin as a catalog shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PinPicture {
    pub(crate) request: PinRequest,
    pub(crate) phase: PinPhase,
    pub(crate) held: BTreeSet<Vertex>,
    /// The numbers of held vertices, blocks and bytes.
    pub(crate) counts: (u64, u64, u64),
    /// The numbers of vertices ahead and of lacking vertices.
    pub(crate) frontier: (u64, u64),
}

/// Vertices that steps examine in turn.
#[derive(Clone, Debug, Default)]
struct Round {
    vertices: BTreeSet<Vertex>,
    /// The vertex examined last.
    last: Option<Vertex>,
}

impl Pins {
    pub(crate) const fn new(limits: StepLimits) -> Self {
        Self { limits, all: BTreeMap::new(), released: None }
    }

    pub(crate) const fn all(&self) -> &BTreeMap<PinId, Pin> {
        &self.all
    }

    /// The pin that ended last.
    pub(crate) const fn released(&self) -> Option<PinId> {
        self.released
    }

    pub(crate) fn phase(&self, id: PinId) -> Option<PinPhase> {
        self.all.get(&id).map(|pin| pin.phase)
    }

    pub(crate) fn terms(&mut self, id: PinId) -> Option<&mut Terms> {
        self.all.get_mut(&id).map(|pin| &mut pin.terms)
    }

    /// Whether a pin was ever opened.
    pub(crate) fn is_used(&self) -> bool {
        !self.all.is_empty() || self.released.is_some()
    }

    /// The held blocks: each block once for every pin that holds it.
    pub(crate) fn held(&self) -> impl Iterator<Item = Multihash> {
        self.all.values().flat_map(Pin::blocks)
    }

    pub(crate) fn open(&mut self, id: PinId, request: PinRequest) -> GraphOutcome {
        for (known, pin) in &self.all {
            let PinRequest { root, mode, name, .. } = &pin.request;
            if pin.phase != PinPhase::Releasing && (root, mode, name) == (&request.root, &request.mode, &request.name) {
                return GraphOutcome::PinExists { pin: *known };
            }
        }
        let ahead = Round { vertices: BTreeSet::from([request.root.vertex()]), last: None };
        let (held, terms, lacking) = (BTreeSet::new(), Terms::default(), Round::default());
        self.all.insert(id, Pin { request, phase: PinPhase::Filling, held, terms, ahead, lacking, missed: 0 });
        GraphOutcome::PinOpened { pin: id }
    }

    pub(crate) fn release(&mut self, id: PinId) -> GraphOutcome {
        let Some(pin) = self.all.get_mut(&id) else { return GraphOutcome::PinAbsent };
        pin.phase = PinPhase::Releasing;
        if pin.held.contains(&pin.request.root.vertex()) {
            pin.ahead.vertices.insert(pin.request.root.vertex());
        }
        GraphOutcome::PinReleasing
    }

    /// Does a step. `below` gives the links that a pin follows from a vertex, or `None` if block or links are missing.
    pub(crate) fn advance(&mut self, id: PinId, below: impl Fn(Vertex, PinMode) -> Option<Links>) -> GraphOutcome {
        let Some(pin) = self.all.get_mut(&id) else { return GraphOutcome::PinAbsent };
        pin.step(self.limits, below);
        let wanted = pin.wanted().count() as u64;
        match (pin.phase, wanted) {
            (PinPhase::Releasing, 0) => {
                self.all.remove(&id);
                self.released = Some(id);
                GraphOutcome::PinReleased
            }
            (PinPhase::Complete, _) | (PinPhase::Filling, 0) => {
                pin.phase = PinPhase::Complete;
                GraphOutcome::PinComplete
            }
            (PinPhase::Filling, _) if pin.ahead.vertices.is_empty() && pin.has_missed_all() => {
                GraphOutcome::PinStuck { lacking: wanted }
            }
            (PinPhase::Filling | PinPhase::Releasing, _) => GraphOutcome::PinGoesOn { wanted },
        }
    }

    /// The pins that a catalog with these rows must show.
    pub(crate) fn pictures(&self, rows: &BTreeMap<Multihash, Row>) -> BTreeMap<PinId, PinPicture> {
        self.all.iter().map(|(id, pin)| (*id, pin.picture(rows))).collect()
    }
}

impl Pin {
    /// The frontier.
    pub(crate) fn wanted(&self) -> impl Iterator<Item = Vertex> {
        self.ahead.vertices.iter().chain(&self.lacking.vertices).copied()
    }

    /// The held blocks.
    pub(crate) fn blocks(&self) -> BTreeSet<Multihash> {
        self.held.iter().map(|vertex| vertex.multihash).collect()
    }

    fn step(&mut self, limits: StepLimits, below: impl Fn(Vertex, PinMode) -> Option<Links>) {
        let is_retry = self.ahead.vertices.is_empty();
        if is_retry && self.has_missed_all() {
            self.missed = 0;
        }
        let due = if is_retry { self.lacking.in_turn() } else { self.ahead.in_turn() };
        let mut followed = 0;
        for vertex in due.into_iter().take(limits.vertices_max) {
            if limits.links_max <= followed {
                break;
            }
            let round = if is_retry { &mut self.lacking } else { &mut self.ahead };
            round.vertices.remove(&vertex);
            round.last = Some(vertex);
            let links = below(vertex, self.request.mode);
            if self.phase == PinPhase::Releasing {
                followed += self.give_back(vertex, links.unwrap_or_default().as_slice());
            } else if let Some(links) = links {
                followed += self.hold(vertex, links.as_slice());
            } else {
                self.missed += usize::from(is_retry || self.has_missed_all());
                self.lacking.vertices.insert(vertex);
            }
        }
    }

    /// Returns the number of followed links.
    fn hold(&mut self, vertex: Vertex, links: &[Vertex]) -> usize {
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
    fn give_back(&mut self, vertex: Vertex, links: &[Vertex]) -> usize {
        if !self.held.remove(&vertex) {
            return 0;
        }
        self.ahead.vertices.extend(links.iter().copied().filter(|link| self.held.contains(link)));
        links.len()
    }

    fn has_missed_all(&self) -> bool {
        self.lacking.vertices.len() <= self.missed
    }

    fn picture(&self, rows: &BTreeMap<Multihash, Row>) -> PinPicture {
        let blocks = self.blocks();
        let bytes: u64 = blocks.iter().filter_map(|name| rows.get(name)).map(|row| u64::from(row.length)).sum();
        PinPicture {
            request: self.request.clone(),
            phase: self.phase,
            held: self.held.clone(),
            counts: (self.held.len() as u64, blocks.len() as u64, bytes),
            frontier: (self.ahead.vertices.len() as u64, self.lacking.vertices.len() as u64),
        }
    }
}

impl Round {
    /// The vertices behind the one examined last, and then the others.
    fn in_turn(&self) -> Vec<Vertex> {
        let mut vertices: Vec<Vertex> = self.vertices.iter().copied().collect();
        let passed = vertices.partition_point(|vertex| Some(*vertex) <= self.last);
        vertices.rotate_left(passed);
        vertices
    }
}
