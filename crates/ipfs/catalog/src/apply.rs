//! The working state of a catalog while log entries are applied.

use blockraft_blocks::Multihash;
use blockraft_types::{ChainDigest, Entry, EntryKind, ImportId, LogIndex, Position, RequestId, SessionId};

use crate::apply_request::RequestCommandContext;
use crate::audit::names::{AUDIT_ALARM, AUDIT_ROUND};
use crate::audit::underflows::UnderflowCount;
use crate::callers::imports::{ChangedImports, ImportTableOverlay};
use crate::callers::session::SessionLookup;
use crate::callers::sessions::{ChangedSessions, SessionTableOverlay};
use crate::commands::batch;
use crate::commands::command::Command;
use crate::commands::dag_command::{AnyCommand, DagCommand, Request};
use crate::commands::names::Names;
use crate::commands::request_command::RequestCommand;
use crate::dag::dag_run::{BlockRemovalOutcome, DagRecordOverlay};
use crate::outcomes::applied::{AppliedEntry, ApplyError, PayloadChange};
use crate::outcomes::dag_outcome::{AnyOutcome, DagOutcome};
use crate::outcomes::outcome::{Outcome, RecordedOutcome};
use crate::pins::gradual::GradualPinOverlay;
use crate::pins::gradual_pin::GradualPin;
use crate::pins::pin_id::PinId;
use crate::pins::pin_root::PinRoot;
use crate::pins::pin_rules::PinRules;
use crate::storage::consistent_view::ReadRowError;
use crate::storage::keys::KeySpace;
use crate::storage::row::{BlockRecord, CatalogState, StorageSlot};
use crate::storage::state_record::StateRecord;
use crate::tiering::command_position::CommandPosition;
use crate::tiering::run::TieringRecordOverlay;
use crate::tiering::tier::BucketTier;
use blockraft_table::table::{Change, WriteBatch};

/// The state of a catalog while entries are applied.
pub(crate) struct ApplyContext<'a> {
    pub(crate) keys: KeySpace,
    pub(crate) state: CatalogState,
    pub(crate) dag: DagRecordOverlay<'a>,
    pub(crate) gradual: GradualPinOverlay,
    pub(crate) cold: TieringRecordOverlay,
    pub(crate) sessions: SessionTableOverlay<'a>,
    pub(crate) imports: ImportTableOverlay<'a>,
    /// The index of the first entry with a [`CollectOlder`](DagCommand::CollectOlder) command, if there has been one.
    pub(crate) collects_since: Option<LogIndex>,
}

/// The state of a catalog after the last entry, and the changes to write.
pub(crate) struct ApplyResult {
    pub(crate) state: CatalogState,
    pub(crate) sessions: ChangedSessions,
    pub(crate) imports: ChangedImports,
    pub(crate) collects_since: Option<LogIndex>,
    /// The value of [`ApplyContext::newest_import`] after the last entry.
    pub(crate) newest_import: Option<LogIndex>,
    pub(crate) changed_pins: Vec<PinId>,
    pub(crate) tier: Option<BucketTier>,
    pub(crate) batch: WriteBatch,
}

impl<'a> ApplyContext<'a> {
    /// Applies a log entry. Decodes the entry's body, unless the caller passes its commands in `decoded`.
    pub(crate) fn apply(&mut self, entry: &Entry, decoded: Option<Vec<Request>>) -> Result<AppliedEntry, ApplyError> {
        let position = entry.head.position;
        let applied = self.state.position;
        if position.index != applied.index.next() || position.term < applied.term {
            return Err(ApplyError::OutOfOrder { found: position, applied });
        }
        if !entry.head.follows(self.state.chain) {
            return Err(ApplyError::Chain { position });
        }
        if !entry.body_matches_head() {
            return Err(ApplyError::Body { position });
        }
        let requests = match (&entry.head.kind, decoded) {
            (EntryKind::Command, Some(requests)) => requests,
            (EntryKind::Command, None) => {
                batch::decode(&entry.body).map_err(|source| ApplyError::Undecodable { position, source })?
            }
            (EntryKind::Blank | EntryKind::Membership(_), _) => Vec::new(),
        };
        if matches!(entry.head.kind, EntryKind::Membership(_)) {
            self.cold.begin(CommandPosition::of(position.index, 0));
            self.cold.members_changed();
            self.pins().forget_clocks().map_err(|source| ApplyError::Row { position, source })?;
            // Start a new bucket epoch after a forced recovery. Only a recovery begins a term with a membership entry;
            // a leader's first entry is blank.
            if applied.term < position.term {
                self.cold.begin_epoch(entry.head.chain);
            }
        }
        let mut names = Vec::with_capacity(requests.len());
        let mut parents = Vec::new();
        for request in &requests {
            match request.command {
                AnyCommand::Basic(Command::Put { multihash, .. }) => names.push(multihash),
                AnyCommand::Basic(Command::Link { parent, .. }) => parents.push(parent.multihash),
                _ => {}
            }
        }
        names.extend(&parents);
        self.dag.look_ahead(names);
        self.dag.look_ahead_block_refs(parents);
        let mut outcomes = Vec::with_capacity(requests.len());
        let mut effects = Vec::with_capacity(requests.len());
        for (number, Request { request_id, command }) in (0..).zip(requests) {
            self.dag.begin(self.collects_since.map(|_| position));
            self.cold.begin(CommandPosition::of(position.index, number));
            if !matches!(command, AnyCommand::Dag(DagCommand::Cold(_))) {
                self.cold.outdate_checkpoints();
            }
            let outcome = match command {
                AnyCommand::Basic(command) => {
                    self.settle(position, number, request_id, command).map(|(settled, effect)| {
                        effects.extend(effect);
                        AnyOutcome::Basic(settled)
                    })
                }
                AnyCommand::Dag(DagCommand::Request(command)) => {
                    self.settle_request(position, number, request_id, command).map(AnyOutcome::Dag)
                }
                AnyCommand::Dag(command) => {
                    self.settle_dag(position, number, (request_id, command), &mut effects).map(AnyOutcome::Dag)
                }
            };
            let new_id = PinId { opened: position.index, number };
            let outcome = outcome.and_then(|outcome| self.pins().keep_versions(position, new_id).map(|()| outcome));
            let outcome = outcome.and_then(|outcome| self.gradual.discharge(&mut self.dag).map(|()| outcome));
            outcomes.push(outcome.map_err(|source| ApplyError::Row { position, source })?);
        }
        self.state.position = position;
        self.state.chain = entry.head.chain;
        Ok(AppliedEntry { position, outcomes, effects })
    }

    const fn pins(&mut self) -> PinRules<'_, 'a> {
        PinRules { dag: &mut self.dag, gradual: &mut self.gradual }
    }

    /// Executes a command, unless its session has already executed it or rejects it (Raft thesis, section 6.3).
    fn settle(
        &mut self,
        position: Position,
        number: u32,
        request_id: Option<RequestId>,
        command: Command,
    ) -> Result<(RecordedOutcome, Option<PayloadChange>), ReadRowError> {
        if let Some(request_id) = &request_id {
            match self.sessions.meet(request_id, position.index) {
                SessionLookup::Nothing => {}
                SessionLookup::Settled(settled) => return Ok((settled, None)),
                SessionLookup::Refused(outcome) => return Ok((RecordedOutcome { outcome, position }, None)),
            }
        }
        if let Command::Put { multihash, .. } = &command {
            self.gradual.note_put(&self.dag, multihash, request_id.map(|request_id| request_id.session))?;
        }
        let (outcome, effect) = self.obey(position, number, command)?;
        let settled = RecordedOutcome { outcome, position };
        if let Some(request_id) = &request_id {
            self.sessions.settle(request_id, settled);
        }
        Ok((settled, effect))
    }

    /// Like [`settle`](Self::settle), for a `DagCommand`. The session records [`Outcome::Nothing`] for it, whatever its
    /// real outcome.
    fn settle_dag(
        &mut self,
        position: Position,
        number: u32,
        (request_id, command): (Option<RequestId>, DagCommand),
        effects: &mut Vec<PayloadChange>,
    ) -> Result<DagOutcome, ReadRowError> {
        self.gradual.begin(&self.dag)?;
        if let Some(request_id) = &request_id {
            match self.sessions.meet(request_id, position.index) {
                SessionLookup::Nothing => {}
                SessionLookup::Settled(RecordedOutcome { outcome: Outcome::Nothing, position }) => {
                    return Ok(DagOutcome::Repeated { position });
                }
                SessionLookup::Settled(RecordedOutcome { outcome, .. }) | SessionLookup::Refused(outcome) => {
                    return Ok(DagOutcome::Refused { outcome });
                }
            }
        }
        let import = match &command {
            DagCommand::Publish { import, .. } => *import,
            _ => None,
        };
        let outcome = match import {
            Some(import) if !self.imports.is_open(&import) => DagOutcome::ImportExpired,
            _ => self.obey_dag(position, number, command, effects)?,
        };
        if let (DagOutcome::Published, Some(import)) = (outcome, import) {
            self.imports.end(import);
        }
        if let Some(request_id) = &request_id {
            self.sessions.settle(request_id, RecordedOutcome { outcome: Outcome::Nothing, position });
        }
        Ok(outcome)
    }

    fn settle_request(
        &mut self,
        position: Position,
        number: u32,
        request_id: Option<RequestId>,
        command: RequestCommand,
    ) -> Result<DagOutcome, ReadRowError> {
        let Self { dag, gradual, imports, sessions, .. } = self;
        RequestCommandContext { pins: PinRules { dag, gradual }, imports, position, number, request_id }
            .settle(sessions, command)
    }

    fn obey_dag(
        &mut self,
        position: Position,
        number: u32,
        command: DagCommand,
        effects: &mut Vec<PayloadChange>,
    ) -> Result<DagOutcome, ReadRowError> {
        let Self { gradual, dag, .. } = self;
        match command {
            DagCommand::OpenPin { root, mode, name, notes } => {
                let pin = GradualPin::new(PinRoot::any(root), mode, name, notes, position);
                gradual.open(dag, PinId { opened: position.index, number }, pin)
            }
            DagCommand::AdvancePin { pin } => PinRules { dag, gradual }.advance(&pin),
            DagCommand::Request(command) => self.settle_request(position, number, None, command),
            DagCommand::Cold(command) => self.cold.obey(dag, command),
            DagCommand::ReleasePin { pin } => gradual.release(dag, &pin),
            DagCommand::MoveReference(change) => gradual.move_reference(dag, position, change),
            DagCommand::Publish { import: _, pin, reference } => gradual.publish(dag, position, pin, reference),
            DagCommand::CollectOlder { names, before } => self.collect(position, &names, before, effects),
            DagCommand::Renew { names } => {
                names.as_slice().iter().try_for_each(|name| dag.renew(name))?;
                Ok(DagOutcome::Renewed)
            }
        }
    }

    /// Garbage-collects those of `names` that no pin covers, no open import needs, and that were last put by an entry
    /// before `before`.
    fn collect(
        &mut self,
        position: Position,
        names: &Names,
        before: LogIndex,
        effects: &mut Vec<PayloadChange>,
    ) -> Result<DagOutcome, ReadRowError> {
        let since = *self.collects_since.get_or_insert(position.index);
        if self.gradual.knows_upkeep() && self.gradual.store.has(self.dag.view(), &self.keys.reference(AUDIT_ALARM))? {
            return Ok(DagOutcome::CollectionHeld);
        }
        let oldest_import = self.imports.oldest().unwrap_or(position.index);
        if oldest_import < since {
            // Collect nothing while an import is open that began before the first `CollectOlder`. At that time, nodes
            // reported blocks as already present without resetting their age, so the import may depend on blocks of any
            // age.
            return Ok(DagOutcome::CollectionHeld);
        }
        let before = before.min(oldest_import);
        let mut blocks = 0;
        let mut bytes = 0;
        for name in names.as_slice() {
            if self.dag.created(name)?.is_none_or(|created| before <= created) {
                continue;
            }
            let (_, effect) = self.remove(*name, Outcome::Collected)?;
            if let Some(PayloadChange::Dead { length, .. }) = &effect {
                blocks += 1;
                bytes += u64::from(*length);
            }
            effects.extend(effect);
        }
        Ok(DagOutcome::Collected { blocks, bytes })
    }

    /// Returns the log index that opened the newest open import. `None` until the first `CollectOlder` command: before
    /// it, any open import protects all blocks, so no block's age needs to be reset.
    fn newest_import(&self) -> Option<LogIndex> {
        self.collects_since.and_then(|_| self.imports.newest())
    }

    fn obey(
        &mut self,
        position: Position,
        number: u32,
        command: Command,
    ) -> Result<(Outcome, Option<PayloadChange>), ReadRowError> {
        let outcome = match command {
            Command::Put { multihash, length, inline } => {
                let outcome = self.dag.put(multihash, length, position)?;
                if outcome != Outcome::Created {
                    self.cold.put_again(self.dag.view(), &multihash)?;
                    return Ok((outcome, None));
                }
                self.cold.created(multihash, length);
                self.state.blocks += 1;
                self.state.bytes += u64::from(length);
                return Ok((outcome, Some(PayloadChange::Live { multihash, length, inline })));
            }
            Command::Delete { multihash } => return self.remove(multihash, Outcome::Deleted),
            Command::Collect { .. } if self.imports.is_any_open() => Outcome::HeldByImport,
            Command::Collect { multihash } => return self.remove(multihash, Outcome::Collected),
            Command::Noop => Outcome::Nothing,
            Command::OpenSession => {
                self.sessions.open(SessionId { opened: position.index, number });
                Outcome::SessionOpened
            }
            Command::OpenImport => self.imports.open(ImportId { opened: position.index, number }),
            Command::KeepImport { import } => self.imports.keep(import, position.index),
            Command::EndImport { import } => self.imports.end(import),
            Command::ExpireImport { import, last_kept } => self.imports.expire(import, last_kept),
            Command::Link { parent, links } => self.dag.link(parent, links)?,
            Command::Pin { root, mode } => self.dag.pin(root, mode)?,
            Command::Unpin { root, mode } => self.dag.unpin(root, mode)?,
        };
        Ok((outcome, None))
    }

    fn remove(
        &mut self,
        multihash: Multihash,
        done: Outcome,
    ) -> Result<(Outcome, Option<PayloadChange>), ReadRowError> {
        let BlockRecord { length, .. } = match self.dag.remove(multihash)? {
            BlockRemovalOutcome::Removed(row) => row,
            BlockRemovalOutcome::Absent => return Ok((Outcome::Absent, None)),
            BlockRemovalOutcome::Held => return Ok((Outcome::HeldByPin, None)),
        };
        self.cold.remove_location(self.dag.view(), multihash, length)?;
        self.dag.underflows.take(&mut self.state.blocks, 1);
        self.dag.underflows.take(&mut self.state.bytes, u64::from(length));
        Ok((done, Some(PayloadChange::Dead { multihash, length })))
    }

    /// Whether any entry applied in this batch has started an audit, which compares the members' catalogs.
    pub(crate) fn begins_audit(&self) -> bool {
        let store = &self.gradual.store;
        store.totals.is_some() && store.records.changed(&self.keys.reference(AUDIT_ROUND)).is_some()
    }

    pub(crate) const fn underflows(&self) -> UnderflowCount {
        UnderflowCount(self.dag.underflows.0 + self.gradual.store.underflows.0 + self.cold.underflows.0)
    }

    pub(crate) fn finish(self, genesis: ChainDigest, slot: StorageSlot) -> ApplyResult {
        let newest_import = self.newest_import();
        let Self { keys, state, dag, mut gradual, cold, sessions, imports, collects_since } = self;
        let sessions = sessions.finish();
        let imports = imports.finish();
        let (tier, cold_changes) = cold.finish();
        let changed_pins = gradual.take_changed();
        let mut changes = dag.finish(sessions.changes(keys).len() + 1);
        changes.extend(gradual.finish(collects_since));
        changes.extend(cold_changes);
        changes.extend(sessions.changes(keys));
        changes.extend(imports.changes(keys));
        changes.push(Change::Set { key: keys.state(), value: StateRecord { genesis, state, slot }.encode() });
        let batch = WriteBatch { changes };
        ApplyResult { state, sessions, imports, collects_since, newest_import, changed_pins, tier, batch }
    }
}
