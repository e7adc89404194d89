//! Gradual pins under construction while entries are applied.
//!
//! Each step examines a bounded part of a pin's frontier. While a pin fills, every vertex below the root is held, on
//! the frontier, or reachable through a vertex on the frontier. While a pin is released, every held vertex is reachable
//! from the frontier through held vertices: the links of a held block can't vanish.

use blockraft_blocks::Multihash;
use blockraft_types::{LogIndex, Position};
use serde::de::DeserializeOwned;

use crate::dag::DagRun;
use crate::gradual_pin::{Frontier, GradualPin, Part, PinPhase};
use crate::graph_outcome::GraphOutcome;
use crate::keys::{Keys, Kind};
use crate::label::Label;
use crate::moment::RowError;
use crate::overlay::{Overlay, after_prefix, behind};
use crate::pin::PinMode;
use crate::pin_id::PinId;
use crate::pin_root::PinRoot;
use crate::reach::Sight;
use crate::record::{DecodeRecordError, LoadError, decode, encode};
use crate::reference::{Reference, ReferenceChange};
use crate::row::Graphs;
use crate::totals::TotalsRecord;
use crate::vertex::Vertex;
use blockraft_table::table::{Change, KeyRange, View};

/// The limits for one step of a gradual pin.
///
/// All replicas must have the same limits from the first entry on, since the result of commands depends on them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StepLimits {
    /// The most vertices that a step examines.
    pub vertices_max: usize,
    /// A step examines no further vertex after this number of links.
    pub links_max: usize,
}

/// The records of gradual pins on top of a view of the table.
pub(crate) struct GradualRun {
    keys: Keys,
    limits: StepLimits,
    records: Overlay,
    /// `None` until the first command for a gradual pin.
    totals: Option<TotalsRecord>,
    /// The pins that were opened, filled or released, once per change.
    changed: Vec<PinId>,
}

impl StepLimits {
    /// The limits of all releases: 1,024 vertices, and 10,000 links before the last vertex.
    pub const FORMAT: Self = Self { vertices_max: 1_024, links_max: 10_000 };
}

impl GradualRun {
    pub(crate) fn on(keys: Keys, limits: StepLimits) -> Self {
        Self { keys, limits, records: Overlay::default(), totals: None, changed: Vec::new() }
    }

    /// Prepares for a command, whatever comes of the command: an older release can't read the entry.
    pub(crate) fn begin(&mut self, dag: &DagRun<'_>) -> Result<(), RowError> {
        if self.totals.is_none() {
            let record = TotalsRecord::load(dag.view(), self.keys).map_err(|error| match error {
                LoadError::Table(source) => RowError::Table { source },
                LoadError::Record(source) => RowError::Pin { source },
            })?;
            self.totals = Some(record.unwrap_or_default());
        }
        Ok(())
    }

    /// Records that the log has a request command.
    pub(crate) const fn enable_requests(&mut self) {
        if let Some(totals) = &mut self.totals {
            totals.has_requests = true;
        }
    }

    /// The format that the table needs, if the entries brought a command for gradual pins or references.
    pub(crate) fn graphs(&self) -> Option<Graphs> {
        self.totals.as_ref().map(TotalsRecord::graphs)
    }

    pub(crate) fn pin(&self, dag: &DagRun<'_>, id: &PinId) -> Result<Option<GradualPin>, RowError> {
        let record = self.records.get(dag.view(), &self.keys.pin(id)).map_err(|source| RowError::Table { source })?;
        record.map(|record| GradualPin::decode(&record)).transpose().map_err(|source| RowError::Pin { source })
    }

    /// Replaces the record of an existing pin.
    pub(crate) fn set_pin(&mut self, id: &PinId, pin: &GradualPin) {
        self.records.set(self.keys.pin(id), pin.encode());
    }

    /// The pins with this mode and name whose root matches, the pin without a recorded spelling first.
    pub(crate) fn named(
        &self,
        dag: &DagRun<'_>,
        root: PinRoot,
        mode: PinMode,
        name: &Label,
    ) -> Result<Vec<(PinId, GradualPin)>, RowError> {
        let mut pins = Vec::new();
        for root in root.spellings() {
            if let Some(id) = self.record(dag.view(), &self.keys.root(root, mode, name))? {
                pins.extend(self.pin(dag, &id)?.map(|pin| (id, pin)));
            }
        }
        Ok(pins)
    }

    /// The first `limit` pins with this mode whose root matches, and that pass a test.
    pub(crate) fn search(
        &self,
        dag: &DagRun<'_>,
        root: PinRoot,
        mode: PinMode,
        limit: usize,
        passes: impl Fn(&GradualPin) -> bool,
    ) -> Result<Vec<PinId>, RowError> {
        let mut first = self.keys.root(PinRoot::any(root.vertex), mode, &Label::default());
        let (end, mut found) = (after_prefix(first.clone()), Vec::new());
        loop {
            let pairs = self.records.scan(dag.view(), KeyRange { first: &first, end: &end }, SEARCH_PAGE);
            let pairs = pairs.map_err(|source| RowError::Table { source })?;
            let is_last = pairs.len() < SEARCH_PAGE;
            for (key, id) in pairs {
                let id = decode(&id).map_err(|source| RowError::Pin { source })?;
                if self.pin(dag, &id)?.is_some_and(|pin| pin.spelled_root().matches(&root) && passes(&pin)) {
                    found.push(id);
                }
                if found.len() == limit {
                    return Ok(found);
                }
                first = behind(key);
            }
            if is_last {
                return Ok(found);
            }
        }
    }

    /// The pins that the entries opened, filled or released.
    pub(crate) fn take_changed(&mut self) -> Vec<PinId> {
        core::mem::take(&mut self.changed)
    }

    /// The changes to write to the table.
    pub(crate) fn finish(self, collects_since: Option<LogIndex>) -> impl Iterator<Item = Change> {
        let totals = self.totals.map(|record| TotalsRecord { collects_since, ..record });
        let totals = totals.map(|record| Change::Set { key: self.keys.totals(), value: record.encode() });
        self.records.finish().chain(totals)
    }

    /// Opens a pin unless the pin exists.
    pub(crate) fn open(&mut self, dag: &DagRun<'_>, id: PinId, mut pin: GradualPin) -> Result<GraphOutcome, RowError> {
        let by_root = self.keys.root(pin.spelled_root(), pin.mode, &pin.name);
        if let Some(pin) = self.record(dag.view(), &by_root)? {
            return Ok(GraphOutcome::PinExists { pin });
        }
        self.add(Kind::Roots, by_root, encode(&id));
        let root = pin.root;
        self.want(&id, &mut pin, Part::Ahead, &root);
        self.add(Kind::Pins, self.keys.pin(&id), pin.encode());
        self.changed.push(id);
        Ok(GraphOutcome::PinOpened { pin: id })
    }

    /// Begins to give back the blocks of a pin.
    pub(crate) fn release(&mut self, dag: &DagRun<'_>, id: &PinId) -> Result<GraphOutcome, RowError> {
        let key = self.keys.pin(id);
        let Some(mut pin) = self.pin(dag, id)? else { return Ok(GraphOutcome::PinAbsent) };
        if pin.phase == PinPhase::Releasing {
            return Ok(GraphOutcome::PinReleasing);
        }
        self.changed.push(*id);
        pin.phase = PinPhase::Releasing;
        self.take(Kind::Roots, self.keys.root(pin.spelled_root(), pin.mode, &pin.name));
        let root = pin.root;
        // Otherwise the root is on the frontier already.
        if self.holds(dag, id, &root)? {
            self.want(id, &mut pin, Part::Ahead, &root);
        }
        self.records.set(key, pin.encode());
        Ok(GraphOutcome::PinReleasing)
    }

    /// Changes a reference that is as expected.
    pub(crate) fn move_reference(
        &mut self,
        dag: &DagRun<'_>,
        position: Position,
        ReferenceChange { name, expected, target }: ReferenceChange,
    ) -> Result<GraphOutcome, RowError> {
        let key = self.keys.reference(name.as_str());
        let before = self.record::<Reference>(dag.view(), &key)?;
        if before.as_ref().map(|before| &before.target) != expected.as_ref() {
            return Ok(GraphOutcome::ReferenceDiffers);
        }
        match (before, target) {
            (None, None) => {}
            (Some(_), None) => self.take(Kind::References, key),
            (None, Some(target)) => self.add(Kind::References, key, encode(&Reference::moved(None, target, position))),
            (before, Some(target)) => self.records.set(key, encode(&Reference::moved(before, target, position))),
        }
        Ok(GraphOutcome::ReferenceMoved)
    }

    /// Moves a reference if the pin is complete. The caller knows that the import is open.
    pub(crate) fn publish(
        &mut self,
        dag: &DagRun<'_>,
        position: Position,
        pin: Option<PinId>,
        reference: Option<ReferenceChange>,
    ) -> Result<GraphOutcome, RowError> {
        if let Some(pin) = pin {
            match self.pin(dag, &pin)? {
                None => return Ok(GraphOutcome::PinAbsent),
                Some(pin) if pin.phase != PinPhase::Complete => return Ok(GraphOutcome::PinIncomplete),
                Some(_) => {}
            }
        }
        let Some(reference) = reference else { return Ok(GraphOutcome::Published) };
        Ok(match self.move_reference(dag, position, reference)? {
            GraphOutcome::ReferenceMoved => GraphOutcome::Published,
            refused => refused,
        })
    }

    /// Does the next step of a pin.
    pub(crate) fn advance(&mut self, dag: &mut DagRun<'_>, id: &PinId) -> Result<GraphOutcome, RowError> {
        let key = self.keys.pin(id);
        let Some(mut pin) = self.pin(dag, id)? else { return Ok(GraphOutcome::PinAbsent) };
        if pin.phase == PinPhase::Complete {
            return Ok(GraphOutcome::PinComplete);
        }
        if pin.phase == PinPhase::Filling {
            self.changed.push(*id);
        }
        let part = pin.frontier.next_part();
        if part == Part::Lacking && pin.frontier.is_round_over() {
            pin.frontier.missed = 0;
        }
        let mut links = 0;
        for vertex in self.next(dag, id, part, &pin.frontier)? {
            if self.limits.links_max <= links {
                break;
            }
            pin.frontier.pass(part, vertex);
            links += match pin.phase {
                PinPhase::Filling | PinPhase::Complete => self.try_hold(dag, id, &mut pin, part, &vertex)?,
                PinPhase::Releasing => self.give_back(dag, id, &mut pin, part, &vertex)?,
            };
        }
        let wanted = pin.wanted();
        let outcome = match pin.phase {
            PinPhase::Releasing if wanted == 0 => {
                self.take(Kind::Pins, key);
                return Ok(GraphOutcome::PinReleased);
            }
            PinPhase::Filling if wanted == 0 => {
                pin.phase = PinPhase::Complete;
                GraphOutcome::PinComplete
            }
            PinPhase::Filling if pin.frontier.ahead == 0 && pin.frontier.is_round_over() => {
                GraphOutcome::PinStuck { lacking: wanted }
            }
            PinPhase::Filling | PinPhase::Complete | PinPhase::Releasing => GraphOutcome::PinGoesOn { wanted },
        };
        self.records.set(key, pin.encode());
        Ok(outcome)
    }

    /// Holds a wanted vertex if its block and links are present. Returns the number of links.
    fn try_hold(
        &mut self,
        dag: &mut DagRun<'_>,
        id: &PinId,
        pin: &mut GradualPin,
        part: Part,
        vertex: &Vertex,
    ) -> Result<usize, RowError> {
        let Sight::Known(links) = dag.sight(vertex, pin.mode)? else {
            let is_round_over = pin.frontier.is_round_over();
            if part == Part::Ahead {
                self.unwant(id, pin, part, vertex);
                self.want(id, pin, Part::Lacking, vertex);
            }
            if part == Part::Lacking || is_round_over {
                pin.frontier.missed += 1;
            }
            return Ok(0);
        };
        self.unwant(id, pin, part, vertex);
        pin.frontier.missed = 0;
        // A look-up is cheaper than a scan, and most blocks have no holder yet.
        if !dag.has_holder(&vertex.multihash)? || !self.holds_block(dag, id, &vertex.multihash)? {
            let length = dag.hold(vertex.multihash)?;
            pin.blocks += 1;
            pin.bytes = pin.bytes.saturating_add(length);
        }
        self.add(Kind::Holds, self.keys.hold(vertex, id), encode(&()));
        pin.vertices += 1;
        for link in links.as_slice() {
            let is_known = self.holds(dag, id, link)?
                || self.is_wanted(dag, id, Part::Ahead, link)?
                || self.is_wanted(dag, id, Part::Lacking, link)?;
            if !is_known {
                self.want(id, pin, Part::Ahead, link);
            }
        }
        Ok(links.as_slice().len())
    }

    /// Gives a vertex back. Held vertices below join the frontier in the same step, while the links are still present.
    /// Returns the number of links.
    fn give_back(
        &mut self,
        dag: &mut DagRun<'_>,
        id: &PinId,
        pin: &mut GradualPin,
        part: Part,
        vertex: &Vertex,
    ) -> Result<usize, RowError> {
        self.unwant(id, pin, part, vertex);
        if !self.holds(dag, id, vertex)? {
            return Ok(0);
        }
        let links = match dag.sight(vertex, pin.mode)? {
            Sight::Known(links) => links,
            Sight::Lacks(_) => return Err(RowError::Pin { source: DecodeRecordError::Pin }),
        };
        self.take(Kind::Holds, self.keys.hold(vertex, id));
        pin.vertices = pin.vertices.saturating_sub(1);
        if !self.holds_block(dag, id, &vertex.multihash)? {
            let length = dag.give_back(vertex.multihash)?;
            pin.blocks = pin.blocks.saturating_sub(1);
            pin.bytes = pin.bytes.saturating_sub(length);
        }
        for link in links.as_slice() {
            if self.holds(dag, id, link)? && !self.is_wanted(dag, id, Part::Ahead, link)? {
                self.want(id, pin, Part::Ahead, link);
            }
        }
        Ok(links.as_slice().len())
    }

    /// The next vertices of a part of the frontier: from the last examined vertex to the end, and from the front again.
    fn next(&self, dag: &DagRun<'_>, id: &PinId, part: Part, frontier: &Frontier) -> Result<Vec<Vertex>, RowError> {
        let first = self.keys.frontier_of(id, part);
        let end = after_prefix(first.clone());
        let Some(after) = frontier.after(part) else {
            return self.vertices(dag, id, part, KeyRange { first: &first, end: &end }, self.limits.vertices_max);
        };
        let mut behind = self.keys.frontier(id, part, &after);
        behind.push(0);
        let range = KeyRange { first: &behind, end: &end };
        let mut vertices = self.vertices(dag, id, part, range, self.limits.vertices_max)?;
        let room = self.limits.vertices_max - vertices.len();
        vertices.extend(self.vertices(dag, id, part, KeyRange { first: &first, end: &behind }, room)?);
        Ok(vertices)
    }

    fn vertices(
        &self,
        dag: &DagRun<'_>,
        id: &PinId,
        part: Part,
        range: KeyRange<'_>,
        limit: usize,
    ) -> Result<Vec<Vertex>, RowError> {
        let pairs = self.records.scan(dag.view(), range, limit).map_err(|source| RowError::Table { source })?;
        let vertex = |(key, _): &(Vec<u8>, _)| self.keys.frontier_vertex(id, part, key);
        pairs.iter().map(vertex).collect::<Result<_, _>>().map_err(|source| RowError::Pin { source })
    }

    /// Puts a vertex on the frontier that isn't there yet.
    fn want(&mut self, id: &PinId, pin: &mut GradualPin, part: Part, vertex: &Vertex) {
        pin.frontier.add(part);
        self.add(Kind::Frontiers, self.keys.frontier(id, part, vertex), encode(&()));
    }

    /// Takes a vertex from the frontier.
    fn unwant(&mut self, id: &PinId, pin: &mut GradualPin, part: Part, vertex: &Vertex) {
        pin.frontier.take(part);
        self.take(Kind::Frontiers, self.keys.frontier(id, part, vertex));
    }

    fn is_wanted(&self, dag: &DagRun<'_>, id: &PinId, part: Part, vertex: &Vertex) -> Result<bool, RowError> {
        self.has(dag, &self.keys.frontier(id, part, vertex))
    }

    fn holds(&self, dag: &DagRun<'_>, id: &PinId, vertex: &Vertex) -> Result<bool, RowError> {
        self.has(dag, &self.keys.hold(vertex, id))
    }

    /// Whether the pin holds a block under any codec.
    fn holds_block(&self, dag: &DagRun<'_>, id: &PinId, multihash: &Multihash) -> Result<bool, RowError> {
        let first = self.keys.holds_by(multihash, id);
        let range = KeyRange { first: &first, end: &after_prefix(first.clone()) };
        let found = self.records.scan(dag.view(), range, 1).map_err(|source| RowError::Table { source })?;
        Ok(!found.is_empty())
    }

    fn has(&self, dag: &DagRun<'_>, key: &[u8]) -> Result<bool, RowError> {
        Ok(self.records.get(dag.view(), key).map_err(|source| RowError::Table { source })?.is_some())
    }

    fn record<R: DeserializeOwned>(&self, view: &dyn View, key: &[u8]) -> Result<Option<R>, RowError> {
        let record = self.records.get(view, key).map_err(|source| RowError::Table { source })?;
        record.map(|record| decode(&record)).transpose().map_err(|source| RowError::Pin { source })
    }

    /// Adds a record that doesn't exist yet.
    fn add(&mut self, kind: Kind, key: Vec<u8>, record: Vec<u8>) {
        if let Some(total) = self.totals.as_mut().and_then(|record| record.totals.of(kind)) {
            *total += 1;
        }
        self.records.set(key, record);
    }

    /// Removes an existing record.
    fn take(&mut self, kind: Kind, key: Vec<u8>) {
        if let Some(total) = self.totals.as_mut().and_then(|record| record.totals.of(kind)) {
            *total = total.saturating_sub(1);
        }
        self.records.remove(key);
    }
}

/// Pins of a root that a search reads at a time.
const SEARCH_PAGE: usize = 64;
