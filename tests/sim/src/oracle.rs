//! The committed history that every replica must agree with, and the catalog derived from it.

mod lifetimes;
mod mfs;
mod owners;
mod requests;
mod responses;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Bound;

use blockraft_blocks::Multihash;
use blockraft_catalog::{
    AnyCommand, AnyOutcome, BlockRecord, CatalogState, Command, DagCommand, DagNodeId, DagOutcome, Label, Names,
    Outcome, PinId, PinMode, PinPhase, PinRoot, PinStepLimits, RecordedOutcome, ReferenceChange, Request, Session,
    SessionLimits, SnapshotBlockRefs, batch,
};
use blockraft_types::{
    ChainDigest, Entry, EntryKind, ImportId, LogIndex, Membership, Position, RequestId, SessionId, Term,
};

use crate::coverage::CoveragePoint;
use crate::dag::Dag;
use crate::invariant::{Invariant, Verdict, demand};
use crate::ledger::{Ledger, is_refusal};
use crate::origins::Origins;
use crate::pins::{Pin, PinPicture, PinRequest, Pins};
use crate::promises::AcknowledgedPins;
use crate::references::{Named, References};
use crate::tenancy::Tenancy;
use crate::time::Time;

/// The committed entries, with all derived state.
#[derive(Clone, Debug)]
pub(crate) struct Oracle {
    committed: Vec<Committed>,
    /// The newest committed configuration.
    membership: Membership,
    /// The indexes at which blocks were created and deleted.
    rows: BTreeMap<Multihash, Vec<(LogIndex, Presence)>>,
    /// The rows after the last entry.
    catalog: BTreeMap<Multihash, BlockRecord>,
    ledger: Ledger,
    dag: Dag,
    promises: AcknowledgedPins,
    pub(crate) tenancy: Tenancy,
    pub(crate) references: References,
    /// The outcomes of DAG commands, by the entry and the number in the entry.
    dag_outcomes: BTreeMap<(LogIndex, u32), DagOutcome>,
    /// The situations of gradual pins that are not counted yet.
    pub(crate) coverage: Vec<CoveragePoint>,
    /// The entries of each MFS root that is not checked yet.
    pub(crate) mfs_entries: Vec<Vec<DagNodeId>>,
    /// The first garbage collection by age: from then on, rows are renewed for imports.
    collects_since: Option<LogIndex>,
    /// The blocks that were put by the client of an import.
    relied_on: BTreeSet<(ImportId, Multihash)>,
    /// The commands that must not be repeated.
    unmatched: HashMap<AnyCommand, Unmatched>,
    pub(crate) origins: Origins,
    /// The last entry first applied by a member in each term: it was committed in that term or before.
    by_term: BTreeMap<Term, (Position, ChainDigest)>,
    /// Moments, with the highest index acknowledged by then.
    acknowledged: Vec<(Time, LogIndex)>,
}

#[derive(Clone, Debug)]
struct Committed {
    position: Position,
    chain: ChainDigest,
    outcomes: Vec<RecordedOutcome>,
    requests: Vec<Request>,
    /// The number of blocks after the entry, and their bytes.
    count: (u64, u64),
}

/// The requests and log entries of one command that no response has matched yet, in ascending order.
#[derive(Clone, Debug, Default)]
struct Unmatched {
    /// The last committed index before each request.
    requests: Vec<LogIndex>,
    entries: Vec<LogIndex>,
}

/// The content of a catalog.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct CatalogContents {
    pub(crate) state: Option<CatalogState>,
    pub(crate) rows: Vec<(Multihash, BlockRecord)>,
    pub(crate) block_refs: BTreeMap<Multihash, SnapshotBlockRefs>,
    pub(crate) sessions: BTreeMap<SessionId, Session>,
    pub(crate) imports: BTreeMap<ImportId, LogIndex>,
    pub(crate) references: BTreeMap<Label, Named>,
    pub(crate) pins: BTreeMap<PinId, PinPicture>,
}

/// Whether a block is present.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Presence {
    Present,
    Absent,
}

/// Whether an applied entry is new.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum News {
    /// No member applied the index before.
    First,
    Known,
}

impl CatalogContents {
    /// The picture without its rows, short enough for a report.
    pub(crate) fn without_rows(self) -> Self {
        Self { rows: Vec::new(), ..self }
    }
}

impl Oracle {
    /// The empty history of a group with the members `genesis` and the limits `sessions` and `steps`.
    pub(crate) fn new(genesis: Membership, sessions: SessionLimits, steps: PinStepLimits) -> Self {
        Self {
            committed: Vec::new(),
            membership: genesis,
            rows: BTreeMap::new(),
            catalog: BTreeMap::new(),
            ledger: Ledger::new(sessions),
            dag: Dag::new(steps),
            promises: AcknowledgedPins::new(),
            tenancy: Tenancy::new(),
            references: References::new(),
            dag_outcomes: BTreeMap::new(),
            coverage: Vec::new(),
            mfs_entries: Vec::new(),
            collects_since: None,
            relied_on: BTreeSet::new(),
            unmatched: HashMap::new(),
            origins: Origins::default(),
            by_term: BTreeMap::new(),
            acknowledged: Vec::new(),
        }
    }

    /// The newest committed configuration.
    pub(crate) const fn membership(&self) -> &Membership {
        &self.membership
    }

    /// Takes in an entry with its outcomes, as applied by a member in `term`.
    pub(crate) fn applied(
        &mut self,
        node: usize,
        term: Term,
        entry: &Entry,
        outcomes: &[RecordedOutcome],
    ) -> Result<News, (Invariant, String)> {
        let position = entry.head.position;
        let offset = position.index.0 as usize;
        let news = if offset == self.committed.len() + 1 {
            self.extend(node, entry, outcomes)?;
            self.by_term.insert(term, (position, entry.head.chain));
            News::First
        } else {
            News::Known
        };
        let Some(known) = offset.checked_sub(1).and_then(|offset| self.committed.get(offset)) else {
            return Err((
                Invariant::StateMachineSafety,
                format!("node {} applies {position} ahead of everybody", node + 1),
            ));
        };
        demand(known.position == position && known.chain == entry.head.chain, Invariant::StateMachineSafety, || {
            format!("node {} applies {position} where {} was applied", node + 1, known.position)
        })?;
        demand(known.outcomes == outcomes, Invariant::StateMachineSafety, || {
            format!("node {} finds {outcomes:?} at {position}, not {:?}", node + 1, known.outcomes)
        })?;
        Ok(news)
    }

    /// Adds the next entry. For commands in sessions, the member's outcomes are checked first.
    fn extend(&mut self, node: usize, entry: &Entry, said: &[RecordedOutcome]) -> Verdict {
        let position = entry.head.position;
        let requests = match &entry.head.kind {
            EntryKind::Command => batch::decode(&entry.body)
                .map_err(|error| (Invariant::StateMachineSafety, format!("{position} is no batch: {error}")))?,
            EntryKind::Membership(membership) => {
                self.membership = (**membership).clone();
                self.tenancy.round = None;
                Vec::new()
            }
            EntryKind::Blank => Vec::new(),
        };
        self.origins.committed(position)?;
        let mut outcomes = Vec::with_capacity(requests.len());
        for (number, request) in (0..).zip(&requests) {
            let said = said.get(number as usize);
            if let (Some(request_id), AnyCommand::Basic(_), Some(said)) = (&request.request_id, &request.command, said)
            {
                self.ledger.check_claim(request_id, position, *said)?;
            }
            let settled = self.settle(position, number, request)?;
            self.end_command(PinId { opened: position.index, number })?;
            let was_done = is_refusal(settled.outcome) && said.is_some_and(|said| !is_refusal(said.outcome));
            demand(!was_done, Invariant::AtMostOnce, || {
                format!("node {} finds {said:?} at {position}, which had to be refused as {settled:?}", node + 1)
            })?;
            outcomes.push(settled);
        }
        let bytes = self.catalog.values().map(|row| u64::from(row.length)).sum();
        let count = (self.catalog.len() as u64, bytes);
        self.committed.push(Committed { position, chain: entry.head.chain, outcomes, requests, count });
        self.promises.check(self.pins())
    }

    fn settle(
        &mut self,
        position: Position,
        number: u32,
        request: &Request,
    ) -> Result<RecordedOutcome, (Invariant, String)> {
        let Request { request_id, command } = request;
        self.count_write(request, position.index)?;
        if let AnyCommand::Dag(DagCommand::Request(command)) = command {
            self.settle_request(position, number, request_id.as_ref(), command)?;
            return Ok(RecordedOutcome { outcome: Outcome::Nothing, position });
        }
        if let Some(settled) = request_id.as_ref().and_then(|request_id| self.ledger.meet(request_id, position)) {
            return Ok(settled);
        }
        let outcome = match command {
            AnyCommand::Basic(command) => self.obey(position, number, command),
            AnyCommand::Dag(command) => {
                self.obey_dag(position, number, command)?;
                Outcome::Nothing
            }
            _ => return Err((Invariant::StateMachineSafety, format!("{position} has a command of no known kind"))),
        };
        let settled = RecordedOutcome { outcome, position };
        if let Some(request_id) = request_id {
            self.ledger.settle(request_id, settled);
        }
        Ok(settled)
    }

    fn obey_dag(&mut self, position: Position, number: u32, command: &DagCommand) -> Verdict {
        let outcome = match command {
            DagCommand::OpenPin { root, mode, name, notes } => {
                let root = PinRoot::any(*root);
                let name = name.clone();
                let notes = notes.clone();
                let request = PinRequest { root, mode: *mode, name, notes, owner: None };
                self.rules().open(PinId { opened: position.index, number }, request)
            }
            DagCommand::AdvancePin { pin } => {
                let before = self.dag.held();
                let outcome = self.rules().advance(*pin);
                self.renew_unheld(&before, position);
                outcome
            }
            DagCommand::ReleasePin { pin } => {
                if self.pins().all().get(pin).is_some_and(|pin| pin.phase == PinPhase::Filling && !pin.held.is_empty())
                {
                    self.coverage.push(CoveragePoint::PinAbandoned);
                }
                self.dag.gradual.release(*pin)
            }
            DagCommand::MoveReference(change) => self.references.change(position, change),
            DagCommand::Publish { import, pin, reference } => self.publish(position, *import, *pin, reference.as_ref()),
            DagCommand::Renew { names } => {
                names.as_slice().iter().for_each(|name| self.renew(name, position));
                DagOutcome::Renewed
            }
            DagCommand::CollectOlder { names, before } => self.collect(position, names, *before)?,
            // The bucket has its own checker, and changes no row.
            DagCommand::Cold(_) => return Ok(()),
            _ => return Err((Invariant::StateMachineSafety, format!("{position} has a command that no client sent"))),
        };
        self.coverage.extend(CoveragePoint::of_pin(command, outcome));
        self.dag_outcomes.insert((position.index, number), outcome);
        Ok(())
    }

    /// Removes those of the blocks that are old and that nothing holds.
    fn collect(
        &mut self,
        position: Position,
        names: &Names,
        before: LogIndex,
    ) -> Result<DagOutcome, (Invariant, String)> {
        let since = *self.collects_since.get_or_insert(position.index);
        let oldest = self.oldest_import().map_or(position.index, |(import, _)| import.opened);
        if oldest < since || self.has_alarm() {
            return Ok(DagOutcome::CollectionHeld);
        }
        let mut blocks = 0;
        let mut bytes = 0;
        for name in names.as_slice() {
            let is_old = |row: &BlockRecord| row.created.index < oldest && row.created.index < before;
            let Some(row) = self.catalog.get(name).copied().filter(is_old) else { continue };
            let keeps = |pin: &Pin| pin.phase != PinPhase::Complete && pin.blocks().contains(name);
            if self.remove(name, position.index, Outcome::Collected) == Outcome::Collected {
                blocks += 1;
                bytes += u64::from(row.length);
                let lost = |import: &&ImportId| self.relied_on.contains(&(**import, *name));
                let import = self.dag.imports().keys().find(lost);
                demand(import.is_none(), Invariant::NothingLost, || {
                    format!("{name}, which {import:?} put, is collected at {position}")
                })?;
            } else if self.pins().all().values().any(keeps) {
                self.coverage.push(CoveragePoint::HeldByHalfDonePin);
            }
        }
        Ok(DagOutcome::Collected { blocks, bytes })
    }

    /// Ends an import and moves a reference if the pin is complete, or does neither.
    fn publish(
        &mut self,
        position: Position,
        import: Option<ImportId>,
        pin: Option<PinId>,
        change: Option<&ReferenceChange>,
    ) -> DagOutcome {
        if import.is_some_and(|import| !self.dag.imports().contains_key(&import)) {
            return DagOutcome::ImportExpired;
        }
        match pin.map(|id| self.pins().phase(id)) {
            Some(None) => return DagOutcome::PinAbsent,
            Some(Some(PinPhase::Filling | PinPhase::Releasing)) => return DagOutcome::PinIncomplete,
            Some(Some(PinPhase::Complete)) | None => {}
        }
        if change.map(|change| self.references.change(position, change)) == Some(DagOutcome::ReferenceDiffers) {
            return DagOutcome::ReferenceDiffers;
        }
        if let Some(import) = import {
            self.dag.end(import);
        }
        DagOutcome::Published
    }

    /// An import relies on a block, since its client put the block.
    pub(crate) fn rely(&mut self, import: ImportId, name: Multihash) {
        self.relied_on.insert((import, name));
    }

    /// Gives a row the age of a new one.
    fn renew(&mut self, name: &Multihash, position: Position) {
        if self.collects_since.is_some()
            && let Some(row) = self.catalog.get_mut(name)
        {
            row.created = position;
        }
    }

    /// Removes a pin. Blocks without another pin get the age of new ones.
    fn unpin(&mut self, position: Position, root: DagNodeId, mode: PinMode) -> Outcome {
        let before = self.dag.held();
        let outcome = self.dag.unpin(root, mode);
        self.renew_unheld(&before, position);
        outcome
    }

    /// Renews the blocks that were held `before`, and have lost their last pin.
    fn renew_unheld(&mut self, before: &BTreeSet<Multihash>, position: Position) {
        let held = self.dag.held();
        before.difference(&held).for_each(|name| self.renew(name, position));
    }

    fn obey(&mut self, position: Position, number: u32, command: &Command) -> Outcome {
        let index = position.index;
        match command {
            Command::Noop => Outcome::Nothing,
            Command::OpenSession => {
                self.ledger.open(SessionId { opened: index, number });
                Outcome::SessionOpened
            }
            Command::Put { multihash, .. } if self.presence(multihash) == Presence::Present => {
                self.coverage.extend(self.collects_since.and(self.oldest_import()).map(|_| CoveragePoint::Renewed));
                self.renew(multihash, position);
                Outcome::AlreadyPresent
            }
            Command::Put { multihash, length, .. } => {
                self.catalog.insert(*multihash, BlockRecord { length: *length, created: position });
                self.rows.entry(*multihash).or_default().push((index, Presence::Present));
                Outcome::Created
            }
            Command::Delete { multihash } => self.remove(multihash, index, Outcome::Deleted),
            Command::Collect { .. } if !self.dag.imports().is_empty() => Outcome::HeldByImport,
            Command::Collect { multihash } => self.remove(multihash, index, Outcome::Collected),
            Command::OpenImport => self.dag.open(ImportId { opened: index, number }),
            Command::KeepImport { import } => self.dag.keep(*import, index),
            Command::EndImport { import } => self.dag.end(*import),
            Command::ExpireImport { import, last_kept } => self.dag.expire(*import, *last_kept),
            Command::Link { parent, links } => self.dag.link(&self.catalog, *parent, links),
            Command::Pin { root, mode } => self.dag.pin(&self.catalog, *root, *mode),
            Command::Unpin { root, mode } => self.unpin(position, *root, *mode),
        }
    }

    fn remove(&mut self, name: &Multihash, index: LogIndex, done: Outcome) -> Outcome {
        if self.presence(name) == Presence::Absent {
            return Outcome::Absent;
        }
        if self.dag.holds(name) {
            return Outcome::HeldByPin;
        }
        self.catalog.remove(name);
        self.dag.forget(name);
        self.rows.entry(*name).or_default().push((index, Presence::Absent));
        done
    }

    /// The gradual pins after the last entry.
    pub(crate) const fn pins(&self) -> &Pins {
        &self.dag.gradual
    }

    /// Whether a pin would miss the block or the links of a DAG node.
    pub(crate) fn lacks(&self, dag_node: DagNodeId, mode: PinMode) -> bool {
        self.dag.lacks(&self.catalog, dag_node, mode)
    }

    /// The situations of gradual pins since the last call.
    pub(crate) fn take_coverage(&mut self) -> Vec<CoveragePoint> {
        core::mem::take(&mut self.coverage)
    }

    /// Checks the response about the DAG command `number` of the entry at `position`.
    pub(crate) fn check_dag_response(&self, position: Position, number: u32, said: DagOutcome) -> Verdict {
        let Some(known) = self.dag_outcomes.get(&(position.index, number)) else { return Ok(()) };
        demand(*known == said, Invariant::WritesAreTrue, || {
            format!("command {number} at {position} came to {said:?}, not {known:?}")
        })
    }

    /// Checks a member's outcomes of the DAG commands in an applied entry.
    pub(crate) fn check_dag_outcomes(&self, node: usize, position: Position, outcomes: &[AnyOutcome]) -> Verdict {
        for (number, outcome) in (0..).zip(outcomes) {
            if let AnyOutcome::Dag(said) = outcome {
                self.check_dag_response(position, number, *said)
                    .map_err(|(_, what)| (Invariant::StateMachineSafety, format!("node {}: {what}", node + 1)))?;
            }
        }
        Ok(())
    }

    pub(crate) fn presence(&self, name: &Multihash) -> Presence {
        self.presence_at(name, LogIndex(u64::MAX))
    }

    /// Whether the block was present after `index` was applied.
    pub(crate) fn presence_at(&self, name: &Multihash, index: LogIndex) -> Presence {
        let events = self.rows.get(name).map(Vec::as_slice).unwrap_or_default();
        let before = events.partition_point(|(at, _)| *at <= index);
        before.checked_sub(1).and_then(|last| events.get(last)).map_or(Presence::Absent, |(_, presence)| *presence)
    }

    /// The blocks present after `index` was applied, behind `after` and up to `through`.
    pub(crate) fn page(
        &self,
        index: LogIndex,
        after: Option<Multihash>,
        through: Option<Multihash>,
    ) -> impl Iterator<Item = Multihash> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let known = self.rows.range((from, through.map_or(Bound::Unbounded, Bound::Included)));
        known.map(|(name, _)| *name).filter(move |name| self.presence_at(name, index) == Presence::Present)
    }

    /// The number of blocks after `index` was applied, and their bytes.
    pub(crate) fn count(&self, index: LogIndex) -> (u64, u64) {
        let known = (index.0 as usize).checked_sub(1).and_then(|offset| self.committed.get(offset));
        known.map_or((0, 0), |known| known.count)
    }

    /// The blocks that didn't change between `first` and `last`, and whether they were present.
    pub(crate) fn unchanged(&self, first: LogIndex, last: LogIndex) -> impl Iterator<Item = (Multihash, Presence)> {
        let changed = move |events: &[(LogIndex, Presence)]| events.iter().any(|(at, _)| first < *at && *at <= last);
        let unchanged = self.rows.iter().filter(move |(_, events)| !changed(events));
        unchanged.map(move |(name, _)| (*name, self.presence_at(name, first)))
    }

    /// Whether the block was present at some moment from `index` on.
    pub(crate) fn was_present_since(&self, name: &Multihash, index: LogIndex) -> bool {
        let events = self.rows.get(name).map(Vec::as_slice).unwrap_or_default();
        self.presence_at(name, index) == Presence::Present
            || events.iter().any(|(at, presence)| index < *at && *presence == Presence::Present)
    }

    /// Whether the block was put again after a delete.
    pub(crate) fn is_back(&self, name: &Multihash) -> bool {
        self.rows.get(name).is_some_and(|events| events.len() > 2)
    }

    /// All present blocks.
    pub(crate) fn present(&self) -> Vec<Multihash> {
        self.catalog.keys().copied().collect()
    }

    /// The oldest open import, with the last entry that kept it.
    pub(crate) fn oldest_import(&self) -> Option<(ImportId, LogIndex)> {
        self.dag.imports().first_key_value().map(|(import, last_kept)| (*import, *last_kept))
    }

    /// The outcome of a command in a session, if it was ever carried out.
    pub(crate) fn carried_out(&self, request_id: &RequestId) -> Option<RecordedOutcome> {
        self.ledger.carried_out(request_id)
    }

    /// The content that a catalog must have after the last entry.
    pub(crate) fn catalog(&self) -> CatalogContents {
        let rows: Vec<(Multihash, BlockRecord)> = self.catalog.iter().map(|(name, row)| (*name, *row)).collect();
        let blocks = rows.len() as u64;
        let bytes = rows.iter().map(|(_, row)| u64::from(row.length)).sum();
        let last = self.committed.last();
        let state = last.map(|last| CatalogState { position: last.position, chain: last.chain, blocks, bytes });
        let block_refs = self.dag.block_refs();
        let imports = self.dag.imports().clone();
        let references = self.references.named().clone();
        let pins = self.pins().pictures(&self.catalog);
        CatalogContents { state, rows, block_refs, sessions: self.ledger.sessions().clone(), imports, references, pins }
    }

    /// The last entry certainly committed before `term`.
    pub(crate) fn last_before(&self, term: Term) -> Option<(Position, ChainDigest)> {
        self.by_term.range(..term).map(|(_, last)| *last).max_by_key(|(position, _)| position.index)
    }

    /// The committed entries up to `index`.
    pub(crate) fn links(&self, index: LogIndex) -> Vec<(Position, ChainDigest)> {
        let prefix = self.committed.iter().take(index.0 as usize);
        prefix.map(|entry| (entry.position, entry.chain)).collect()
    }

    /// Checks a snapshot installed by a member: its position must be in the committed history.
    pub(crate) fn check_installed(&self, node: usize, position: Position, chain: ChainDigest) -> Verdict {
        let offset = (position.index.0 as usize).checked_sub(1);
        let known = offset.and_then(|offset| self.committed.get(offset)).map(|known| (known.position, known.chain));
        demand(known == Some((position, chain)), Invariant::StateMachineSafety, || {
            format!("node {} installs a snapshot at {position}, where {known:?} was applied", node + 1)
        })
    }

    /// How many entries any member has applied.
    pub(crate) fn len(&self) -> usize {
        self.committed.len()
    }

    /// Notes a response as of `index`.
    pub(crate) fn acknowledge(&mut self, now: Time, index: LogIndex) {
        if self.acknowledged.last().is_none_or(|(_, highest)| *highest < index) {
            self.acknowledged.push((now, index));
        }
    }

    /// The highest index of any response before `moment`.
    pub(crate) fn acknowledged_before(&self, moment: Time) -> LogIndex {
        let before = self.acknowledged.partition_point(|(at, _)| *at < moment);
        before.checked_sub(1).and_then(|last| self.acknowledged.get(last)).map_or(LogIndex::ZERO, |(_, index)| *index)
    }

    /// The highest index of any response so far.
    pub(crate) fn min_index(&self) -> LogIndex {
        self.acknowledged.last().map_or(LogIndex::ZERO, |(_, index)| *index)
    }
}
