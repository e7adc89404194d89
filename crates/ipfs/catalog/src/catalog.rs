//! The state machine, which applies committed entries and returns their outcomes and effects.

use std::sync::Arc;

use blockraft_types::{ChainDigest, Entry, EntryKind, GroupId, LogIndex, Membership, Position};
use serde::de::DeserializeOwned;
use thiserror::Error;

use crate::apply::{ApplyContext, ApplyResult};
use crate::callers::imports::{ImportLimits, ImportTableOverlay, OpenImports};
use crate::callers::sessions::{SessionLimits, SessionTableOverlay, Sessions};
use crate::commands::dag_command::Request;
use crate::dag::dag_run::DagRecordOverlay;
use crate::lists::update::update_index;
use crate::outcomes::applied::{AppliedEntry, ApplyError};
use crate::pins::gradual::GradualPinOverlay;
use crate::pins::pin::{PinLimits, PinStepLimits};
use crate::pins::totals::TotalsRecord;
use crate::reader::CatalogReader;
use crate::storage::flusher::CatalogFlusher;
use crate::storage::keys::{KeySpace, RecordKind};
use crate::storage::record::{DecodeRecordError, LoadError, decode, encode};
use crate::storage::row::{CatalogState, StorageSlot};
use crate::storage::shared::SharedCatalog;
use crate::storage::state_record::StateRecord;
use crate::tiering::run::TieringRecordOverlay;
use crate::tiering::tier::BucketTier;
use crate::transfer::journal;
use crate::transfer::snapshot::{SnapshotImportError, SnapshotImporter, SnapshotInstallError, SnapshotManifest};
use blockraft_table::table::{Change, KeyRange, ReadError, Table, View, WriteBatch, WriteError};

/// The replicated state machine of one group: the set of visible blocks.
///
/// A single task applies committed entries in log order. [`readers`](Self::reader) and [`flushers`](Self::flusher) work
/// concurrently, from any thread.
#[derive(Debug)]
pub struct Catalog<T: Table> {
    shared: Arc<SharedCatalog<T>>,
    keys: KeySpace,
    genesis: ChainDigest,
    state: CatalogState,
    /// The latest applied membership, with the index of its log entry.
    membership: Option<(LogIndex, Membership)>,
    sessions: Sessions,
    session_limits: SessionLimits,
    imports: OpenImports,
    import_limits: ImportLimits,
    /// The index of the first entry with a [`CollectOlder`](crate::DagCommand::CollectOlder) command, if there has been
    /// one.
    collects_since: Option<LogIndex>,
    step_limits: PinStepLimits,
    tier: Option<BucketTier>,
    installed: Option<Position>,
    /// Permanently `Failed` after the first failed write, because the table's content is unknown from then on.
    writes: CatalogWriteHealth,
}

/// Why a catalog could not be opened.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum OpenError {
    /// The table holds the catalog of another cluster, of a cluster bootstrapped with other members, or of another
    /// group.
    #[error("the stored catalog belongs to another log, which began with {found:?} and not with {expected:?}")]
    Foreign {
        /// The chain digest at the start of the log from which the stored catalog was built.
        found: ChainDigest,
        /// The chain digest at the start of the caller's log.
        expected: ChainDigest,
    },
    /// The catalog's state, or a session or import, can't be read: the record is damaged, or was written by a newer
    /// release.
    #[error("the catalog's state can't be read")]
    State {
        /// The reason.
        #[source]
        source: DecodeRecordError,
    },
    /// The table has block records but no state record, so the state record must have been removed.
    #[error("the catalog's table contains entries but no state record")]
    StateMissing,
    /// The records of the catalog state that a snapshot has replaced can't be deleted.
    #[error("deleting the state that a snapshot replaced")]
    Replaced {
        /// The reason.
        #[source]
        source: SnapshotImportError,
    },
    /// The table couldn't be read.
    #[error("reading the catalog's state")]
    Table {
        /// The error of the table.
        #[source]
        source: ReadError,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CatalogWriteHealth {
    Healthy,
    Failed,
}

impl<T: Table> Catalog<T> {
    /// Opens the catalog of `group` in `table`, or creates it there.
    ///
    /// `genesis` is the chain digest before the group's first entry.
    ///
    /// After a crash, the table may not contain the last applied entries, so reapply the entries after
    /// [`state`](Self::state). If a crash interrupted the removal of the state that a snapshot replaced, the removal is
    /// finished here.
    ///
    /// # Errors
    /// The table holds the catalog of another log or of a newer release, is damaged, or can't be read or written.
    pub fn open(table: T, group: GroupId, genesis: ChainDigest) -> Result<Self, OpenError> {
        let keys = KeySpace::of(group);
        let StateRecord { state, slot, .. } = read_state(table.view().as_ref(), keys, genesis)?;
        let membership = read_record(table.view().as_ref(), &keys.membership())?;
        let installed = read_record(table.view().as_ref(), &keys.installed())?;
        let keys = keys.in_slot(slot);
        let (sessions, imports, collects_since) = load(table.view().as_ref(), keys).map_err(|error| match error {
            LoadError::Table(source) => OpenError::Table { source },
            LoadError::Record(source) => OpenError::State { source },
        })?;
        let tier = read_record(table.view().as_ref(), &keys.first(RecordKind::Tier))?;
        let catalog = Self {
            shared: Arc::new(SharedCatalog::new(table, state, slot)),
            keys,
            genesis,
            state,
            membership,
            sessions,
            session_limits: SessionLimits::FORMAT,
            imports,
            import_limits: ImportLimits::FORMAT,
            collects_since,
            step_limits: PinStepLimits::FORMAT,
            tier,
            installed,
            writes: CatalogWriteHealth::Healthy,
        };
        catalog.shared.set_import(catalog.newest_import());
        catalog.shared.set_collects_since(collects_since);
        if catalog.is_installed() {
            catalog.importer().clear().map_err(|source| OpenError::Replaced { source })?;
        }
        Ok(catalog)
    }

    /// The sessions of clients at [`state`](Self::state).
    #[must_use]
    pub const fn sessions(&self) -> &Sessions {
        &self.sessions
    }

    /// The open imports at [`state`](Self::state).
    #[must_use]
    pub const fn imports(&self) -> &OpenImports {
        &self.imports
    }

    /// The configuration in force at [`state`](Self::state) and the index of its entry; `None` while the initial
    /// configuration of the group is in force.
    #[must_use]
    pub const fn membership(&self) -> Option<&(LogIndex, Membership)> {
        self.membership.as_ref()
    }

    /// Whether the state was installed from a snapshot, and no entry has been applied since.
    ///
    /// If so, a log that ends before the catalog's position doesn't indicate damage, only a crash during the
    /// installation.
    #[must_use]
    pub fn is_installed(&self) -> bool {
        self.installed == Some(self.state.position)
    }

    /// An importer that stores a received snapshot alongside the current state.
    ///
    /// Use one importer at a time.
    #[must_use]
    pub fn importer(&self) -> SnapshotImporter<T> {
        SnapshotImporter::new(Arc::clone(&self.shared), self.keys)
    }

    /// Replaces the state with the [sealed](SnapshotImporter::seal) snapshot, in one batch, durably.
    ///
    /// `position` and `chain` are those of the last entry that the snapshot covers. [Clear](SnapshotImporter::clear) the old
    /// state later, at a convenient time.
    ///
    /// # Errors
    /// See [`SnapshotInstallError`]: every variant is fatal.
    pub fn install(&mut self, position: Position, chain: ChainDigest) -> Result<(), SnapshotInstallError> {
        if self.writes == CatalogWriteHealth::Failed || self.shared.flush_failed() {
            return Err(SnapshotInstallError::Stopped);
        }
        let applied = self.state.position;
        if position.index <= applied.index || position.term < applied.term {
            return Err(SnapshotInstallError::Backward { found: position, applied });
        }
        let absent = SnapshotInstallError::Absent { index: position.index };
        let record = self
            .shared
            .table()
            .view()
            .get(&self.keys.next())
            .map_err(|source| SnapshotInstallError::Read { source })?;
        let manifest: Option<SnapshotManifest> = record.and_then(|record| decode(&record).ok());
        let of_then =
            |manifest: &SnapshotManifest| (manifest.state.position, manifest.state.chain) == (position, chain);
        let SnapshotManifest { state, membership } = manifest.filter(of_then).ok_or(absent)?;
        let slot = self.shared.slot().other();
        let view = self.shared.table().view();
        let keys = self.keys.in_slot(slot);
        let (sessions, imports, collects_since) = load(view.as_ref(), keys).map_err(|error| match error {
            LoadError::Table(source) => SnapshotInstallError::Read { source },
            LoadError::Record(source) => SnapshotInstallError::Clients { source },
        })?;
        let tier = view.get(&keys.first(RecordKind::Tier)).map_err(|source| SnapshotInstallError::Read { source })?;
        drop(view);
        let tier =
            tier.map(|tier| decode(&tier)).transpose().map_err(|source| SnapshotInstallError::Clients { source })?;
        let membership_key = self.keys.membership();
        let changes = vec![
            Change::Remove { key: self.keys.next() },
            match &membership {
                Some(membership) => Change::Set { key: membership_key, value: encode(membership) },
                None => Change::Remove { key: membership_key },
            },
            Change::Set { key: self.keys.state(), value: StateRecord { genesis: self.genesis, state, slot }.encode() },
            Change::Set { key: self.keys.installed(), value: encode(&position) },
        ];
        self.shared.expect_import(collects_since.and_then(|_| imports.newest()));
        self.shared.set_collects_since(collects_since);
        if let Err(source) = self.shared.table().write(WriteBatch { changes }) {
            self.writes = CatalogWriteHealth::Failed;
            return Err(SnapshotInstallError::Write { source });
        }
        if let Err(source) = self.shared.table().flush() {
            self.shared.fail_flushes();
            return Err(SnapshotInstallError::Flush { source });
        }
        self.state = state;
        self.keys = keys;
        self.membership = membership;
        self.sessions = sessions;
        self.imports = imports;
        self.collects_since = collects_since;
        self.tier = tier;
        self.shared.set_import(self.newest_import());
        self.installed = Some(position);
        self.shared.install(state, slot);
        Ok(())
    }

    /// Lowers the limits for sessions from now on, so that a test reaches them.
    ///
    /// All replicas of a log must have the same limits. Values above [`SessionLimits::FORMAT`] have no effect.
    pub fn limit_sessions(&mut self, limits: SessionLimits) {
        let SessionLimits { sessions_max, outcomes_max } = SessionLimits::FORMAT;
        self.session_limits = SessionLimits {
            sessions_max: limits.sessions_max.min(sessions_max),
            outcomes_max: limits.outcomes_max.min(outcomes_max),
        };
    }

    /// Lowers the limit for imports from now on, as [`limit_sessions`](Self::limit_sessions) does for sessions.
    pub fn limit_imports(&mut self, ImportLimits { imports_max }: ImportLimits) {
        self.import_limits = ImportLimits { imports_max: imports_max.min(ImportLimits::FORMAT.imports_max) };
    }

    /// Lowers the limits for recursive pins from now on, as [`limit_sessions`](Self::limit_sessions) does for sessions.
    pub fn limit_pins(&mut self, PinLimits { dag_nodes_max, links_max }: PinLimits) {
        self.shared.limit_pins(PinLimits {
            dag_nodes_max: dag_nodes_max.min(PinLimits::FORMAT.dag_nodes_max),
            links_max: links_max.min(PinLimits::FORMAT.links_max),
        });
    }

    /// Lowers the limits for steps of gradual pins from now on, as [`limit_sessions`](Self::limit_sessions) does for
    /// sessions. A step examines at least one DAG node.
    pub fn limit_steps(&mut self, PinStepLimits { dag_nodes_max, links_max }: PinStepLimits) {
        self.step_limits = PinStepLimits {
            dag_nodes_max: dag_nodes_max.clamp(1, PinStepLimits::FORMAT.dag_nodes_max),
            links_max: links_max.clamp(1, PinStepLimits::FORMAT.links_max),
        };
    }

    /// The last applied entry and the totals of the catalog.
    #[must_use]
    pub const fn state(&self) -> CatalogState {
        self.state
    }

    /// Whether the table [can take a small batch without blocking](Table::has_memory_capacity).
    #[must_use]
    pub fn has_memory_capacity(&self) -> bool {
        self.shared.table().has_memory_capacity()
    }

    /// Returns a handle for reading the catalog from any thread.
    #[must_use]
    pub fn reader(&self) -> CatalogReader<T> {
        CatalogReader::new(Arc::clone(&self.shared), self.keys)
    }

    /// Returns a handle for flushing the catalog to disk from any thread.
    #[must_use]
    pub fn flusher(&self) -> CatalogFlusher<T> {
        CatalogFlusher::new(Arc::clone(&self.shared))
    }

    /// Applies committed entries, and writes their changes and the new log position to the table in one batch. A batch
    /// ends early only after an entry that begins an [audit](crate::audit), or once it has the records of tens of
    /// thousands of blocks.
    ///
    /// The first entry must follow the last applied entry. The result does not depend on how entries are split over
    /// calls.
    ///
    /// The result is not durable when the call returns: the log is the write-ahead log, and may be compacted only up to
    /// the position that a [`flush`](CatalogFlusher::flush) returned. The call takes memory in proportion to the
    /// entries and to the blocks that their pins cover.
    ///
    /// `decoded` is called once per entry, in order. It returns the [decoded](crate::batch::decode) body if the caller
    /// already has it, and otherwise `None`.
    ///
    /// # Errors
    /// See [`ApplyError`]: every variant is fatal.
    pub fn apply(
        &mut self,
        entries: &[Entry],
        mut decoded: impl FnMut(&Entry) -> Option<Vec<Request>>,
    ) -> Result<Vec<AppliedEntry>, ApplyError> {
        if self.writes == CatalogWriteHealth::Failed || self.shared.flush_failed() {
            return Err(ApplyError::Stopped);
        }
        let mut applied = Vec::with_capacity(entries.len());
        while applied.len() < entries.len() {
            self.apply_batch(&entries[applied.len()..], &mut decoded, &mut applied)?;
        }
        Ok(applied)
    }

    /// Applies entries as one write batch, and appends their results to `applied`. Stops after the first entry that
    /// begins an audit, or that takes the number of cached records above [`CACHED_MAX`].
    fn apply_batch(
        &mut self,
        mut entries: &[Entry],
        decoded: &mut impl FnMut(&Entry) -> Option<Vec<Request>>,
        applied: &mut Vec<AppliedEntry>,
    ) -> Result<(), ApplyError> {
        let mut run = ApplyContext {
            keys: self.keys,
            state: self.state,
            dag: DagRecordOverlay::on(self.shared.table().view(), self.keys, self.shared.pin_limits()),
            gradual: GradualPinOverlay::on(self.keys, self.step_limits),
            cold: TieringRecordOverlay::on(self.keys, self.tier.clone()),
            sessions: SessionTableOverlay::on(&self.sessions, self.session_limits),
            imports: ImportTableOverlay::on(&self.imports, self.import_limits),
            collects_since: self.collects_since,
        };
        for (entry_number, entry) in entries.iter().enumerate() {
            applied.push(run.apply(entry, decoded(entry))?);
            if run.begins_audit() || run.dag.cached_records() + run.gradual.shares.len() > CACHED_MAX {
                entries = &entries[..=entry_number];
                break;
            }
        }
        let position = run.state.position;
        update_index(&mut run.gradual, &run.dag).map_err(|source| ApplyError::Row { position, source })?;
        let begins_audit = run.begins_audit();
        self.shared.note(run.underflows());
        let ApplyResult { state, sessions, imports, collects_since, newest_import, changed_pins, tier, mut batch } =
            run.finish(self.genesis, self.shared.slot());
        let states = [(self.state.position.index, self.tier.as_ref()), (state.position.index, tier.as_ref())];
        journal::write(self.keys, states, &mut batch.changes);
        let membership = entries.iter().rev().find_map(membership_of);
        if let Some(membership) = &membership {
            batch.changes.push(Change::Set { key: self.keys.membership(), value: encode(membership) });
        }
        if self.installed.take().is_some() {
            batch.changes.push(Change::Remove { key: self.keys.installed() });
        }
        self.shared.expect_import(newest_import);
        self.shared.set_collects_since(collects_since);
        if let Err(source) = self.write(batch) {
            self.writes = CatalogWriteHealth::Failed;
            return Err(ApplyError::Write { position: state.position, source });
        }
        self.shared.set_import(newest_import);
        self.shared.change_pins(&changed_pins);
        self.state = state;
        self.collects_since = collects_since;
        self.tier = tier;
        self.sessions.take(sessions);
        self.imports.take(imports);
        self.membership = membership.or_else(|| self.membership.take());
        if begins_audit {
            self.shared.begin_audit();
        }
        self.shared.advance(state);
        Ok(())
    }

    /// Returns the log index that opened the newest open import. `None` until the first `CollectOlder` command: before
    /// it, any open import protects all blocks, so no block's age needs to be reset.
    fn newest_import(&self) -> Option<LogIndex> {
        self.collects_since.and_then(|_| self.imports.newest())
    }

    /// Writes the batch atomically.
    fn write(&self, batch: WriteBatch) -> Result<(), WriteError> {
        self.shared.table().write(batch)
    }
}

fn membership_of(entry: &Entry) -> Option<(LogIndex, Membership)> {
    match &entry.head.kind {
        EntryKind::Membership(membership) => Some((entry.head.position.index, membership.as_ref().clone())),
        EntryKind::Blank | EntryKind::Command => None,
    }
}

fn read_record<R: DeserializeOwned>(view: &dyn View, key: &[u8]) -> Result<Option<R>, OpenError> {
    let record = view.get(key).map_err(|source| OpenError::Table { source })?;
    record.map(|record| decode(&record)).transpose().map_err(|source| OpenError::State { source })
}

fn load(view: &dyn View, keys: KeySpace) -> Result<(Sessions, OpenImports, Option<LogIndex>), LoadError> {
    let collects_since = TotalsRecord::load(view, keys)?.and_then(|record| record.collects_since);
    Ok((Sessions::load(view, keys)?, OpenImports::load(view, keys)?, collects_since))
}

fn read_state(view: &dyn View, keys: KeySpace, genesis: ChainDigest) -> Result<StateRecord, OpenError> {
    let Some(record) = view.get(&keys.state()).map_err(|source| OpenError::Table { source })? else {
        let range = KeyRange { first: &keys.first(RecordKind::Rows), end: &keys.end(RecordKind::Rows) };
        let rows = view.scan(range, 1).map_err(|source| OpenError::Table { source })?;
        if !rows.is_empty() {
            return Err(OpenError::StateMissing);
        }
        let state = CatalogState { position: Position::ZERO, chain: genesis, blocks: 0, bytes: 0 };
        return Ok(StateRecord { genesis, state, slot: StorageSlot::First });
    };
    let record = StateRecord::decode(&record).map_err(|source| OpenError::State { source })?;
    if record.genesis != genesis {
        return Err(OpenError::Foreign { found: record.genesis, expected: genesis });
    }
    Ok(record)
}

/// The number of cached block, `BlockRefs` and shared pin records above which a write batch is finished early. The
/// limit is needed because one step of a pin is a tiny log entry that touches thousands of records.
const CACHED_MAX: usize = 1 << 16;
