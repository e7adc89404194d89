//! `RedbLog`, the log's single writer, which implements `LogStore`.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;

use blockraft_log::directory::{self as shared, WatermarkSyncMode, WriteCountWatermark, open_or_migrate};
use blockraft_log::{
    Anchor, BatchValidator, Cause, CompactError, CreateGroupError, LoadError, LogReader, LogState, LogStore,
    LogWriteBatch, PersistError, ReadError, ResetError, WriteTotals,
};
use blockraft_page_cache::reconcile;
use blockraft_types::{GroupId, HardState, LogIndex, PersistReceipt};
use redb::StorageBackend;
use redb::backends::FileBackend;

use crate::directory::{DATABASE, LockedDirectory};
use crate::engine::RedbLogEngine;
use crate::error::{OpenError, cause_of};
use crate::pieces::{PieceLayout, fill_pages};
use crate::record::GroupRecord;
use crate::tables::{RECORD, TableWriter};

/// A [`LogStore`] in a redb database.
#[derive(Debug)]
#[doc(alias = "BoltStore")]
pub struct RedbLog {
    pub(crate) engine: Arc<RedbLogEngine>,
    pub(crate) layout: PieceLayout,
    groups: BTreeMap<GroupId, LogState>,
    transactions: u64,
    watermark: WriteCountWatermark,
    totals: WriteTotals,
}

impl RedbLog {
    /// Returns a function that calls [`open`](Self::open), to pass to `on_disk` of a `RaftNode`'s builder.
    pub fn opener() -> impl FnOnce(&Path) -> Result<Self, Cause> + Send + 'static {
        |path| Ok(Self::open(path)?)
    }

    /// Like [`opener`](Self::opener), but first migrates a log that `previous` wrote, such as `FileLog::opener()`.
    ///
    /// The member keeps its term, vote and entries, and downloads nothing. The migration needs free space for a second
    /// copy of the log, and then deletes the old one. After a crash, exactly one of the engines opens the complete log,
    /// and this function resumes the migration. `previous` is called only if the directory holds another engine's log,
    /// and must open the path that it is given.
    pub fn migrating_from<L: LogStore>(
        previous: impl FnOnce(&Path) -> Result<L, Cause> + Send + 'static,
    ) -> impl FnOnce(&Path) -> Result<Self, Cause> + Send + 'static {
        |path| open_or_migrate(path, shared::DirectoryLogEngine::Redb, |path| Ok(Self::open(path)?), previous)
    }

    /// Opens and verifies the log in `directory`, or creates one if the directory is missing or empty. This call
    /// blocks.
    ///
    /// A wiped directory gives an empty log, with which an existing member must not vote. `RaftNode` refuses that; other
    /// callers have to check that the log has their group.
    ///
    /// # Errors
    /// See [`OpenError`].
    pub fn open(directory: impl AsRef<Path>) -> Result<Self, OpenError> {
        let backend = || {
            let file = File::options().read(true).write(true).open(directory.as_ref().join(DATABASE))?;
            // Make the disk match the page cache first: a transaction whose sync failed may exist only in the cache,
            // where it would pass all checks.
            reconcile(&file, ..)?;
            Ok(FileBackend::new(file))
        };
        Self::open_with(directory.as_ref(), backend, CACHE_BYTES)
    }

    pub(crate) fn open_with<F: StorageBackend>(
        path: &Path,
        file: impl FnOnce() -> io::Result<F>,
        cache_bytes: usize,
    ) -> Result<Self, OpenError> {
        let directory = LockedDirectory::open(path, RedbLogEngine::create)?;
        let mut watermark = directory.watermark()?;
        let engine = Arc::new(RedbLogEngine::open(directory, file().map_err(OpenError::of)?, cache_bytes)?);
        let (groups, transactions) = engine.load().map_err(OpenError::of)?;
        watermark.confirm(transactions).map_err(OpenError::refused)?;
        Ok(Self { engine, layout: fill_pages, groups, transactions, watermark, totals: WriteTotals::default() })
    }

    /// Stores the groups' new `states` in one transaction with the changes that `change` makes to their log entries. An
    /// error poisons the store.
    fn write(
        &mut self,
        states: Vec<(GroupId, LogState)>,
        change: impl FnOnce(&mut TableWriter<'_>) -> Result<(), redb::Error>,
    ) -> Result<(), Cause> {
        self.transactions += 1;
        let written = self.engine.write(|writer| {
            change(writer)?;
            for (group, state) in &states {
                let row = GroupRecord::encode(*group, self.transactions, state);
                self.totals.bytes_written += row.len() as u64;
                writer.rows.insert((group.0, RECORD), row.as_slice())?;
            }
            Ok(())
        });
        written.map_err(|error| self.fail(cause_of(error)))?;
        self.totals.syncs += 1;
        let old_vote = |group| self.groups.get(group).map(|old| old.hard_state);
        let has_new_vote = states.iter().any(|(group, new)| old_vote(group) != Some(new.hard_state));
        let urgency = if has_new_vote { WatermarkSyncMode::Now } else { WatermarkSyncMode::MayLag };
        self.totals.syncs += self.watermark.raise(self.transactions, urgency).map_err(|error| self.fail(error))?;
        self.groups.extend(states);
        Ok(())
    }

    fn fail(&self, error: impl Into<Cause>) -> Cause {
        self.engine.poison();
        error.into()
    }

    /// Validates `batches`, and returns the resulting state of each group.
    fn admit(&self, batches: &[LogWriteBatch]) -> Result<Vec<(GroupId, LogState)>, PersistError> {
        let mut admissions = BTreeMap::new();
        for batch in batches {
            let group = batch.group();
            let state = self.groups.get(&group).ok_or(PersistError::UnknownGroup { group })?;
            let admission = admissions.entry(group).or_insert_with(|| BatchValidator::new(state.clone()));
            admission
                .admit(batch, |index| self.engine.anchor_at(group, state, index))
                .map_err(|error| PersistError::Failed { source: self.fail(error) })?
                .map_err(|source| PersistError::Misfit { group, source })?;
        }
        Ok(admissions.into_iter().map(|(group, admission)| (group, admission.into_state())).collect())
    }
}

impl LogStore for RedbLog {
    fn groups(&self) -> Vec<GroupId> {
        self.groups.keys().copied().collect()
    }

    fn create_group(&mut self, group: GroupId, anchor: Anchor) -> Result<(), CreateGroupError> {
        if self.load(group).map_err(|_| CreateGroupError::Poisoned)?.is_some() {
            return Err(CreateGroupError::Exists { group });
        }
        self.write(vec![(group, LogState::empty(HardState::default(), anchor))], |_| Ok(()))
            .map_err(|source| CreateGroupError::Failed { group, source })
    }

    fn load(&self, group: GroupId) -> Result<Option<LogState>, LoadError> {
        if self.engine.is_poisoned() { Err(LoadError::Poisoned) } else { Ok(self.groups.get(&group).cloned()) }
    }

    fn persist(&mut self, batches: Vec<LogWriteBatch>) -> Result<Vec<PersistReceipt>, PersistError> {
        if self.engine.is_poisoned() {
            return Err(PersistError::Poisoned);
        }
        if batches.is_empty() {
            return Ok(Vec::new());
        }
        let bodies = batches.iter().flat_map(|batch| &batch.entries).map(|entry| entry.body.len()).sum();
        let mut bytes = 0;
        let layout = self.layout;
        let written = self.write(self.admit(&batches)?, |writer| {
            for batch in &batches {
                if let Some(from) = batch.truncate_from {
                    writer.remove(batch.group(), from.0..=u64::MAX)?;
                }
                for entry in &batch.entries {
                    bytes += writer.insert(batch.group(), entry, |head, body| layout(head, body, bodies))?;
                }
            }
            Ok(())
        });
        written.map_err(|source| PersistError::Failed { source })?;
        self.totals.bytes_written += bytes;
        Ok(batches.into_iter().map(|batch| batch.ticket.redeem()).collect())
    }

    fn compact(&mut self, group: GroupId, through: LogIndex) -> Result<Anchor, CompactError> {
        let state = self.load(group).map_err(|_| CompactError::Poisoned)?;
        let mut state = state.ok_or(CompactError::UnknownGroup { group })?;
        if state.last.position.index < through {
            return Err(CompactError::BeyondEnd { group, through, last: state.last.position });
        }
        if through <= state.anchor.position.index {
            return Ok(state.anchor);
        }
        let anchor = self.engine.anchor_at(group, &state, through).map_err(|error| match error {
            ReadError::Damaged { group, index, what } => CompactError::Damaged { group, index, what },
            error => CompactError::Failed { group, source: self.fail(error) },
        })?;
        state.compact(anchor);
        self.write(vec![(group, state)], |writer| writer.remove(group, 1..=through.0))
            .map_err(|source| CompactError::Failed { group, source })?;
        Ok(anchor)
    }

    fn reset(&mut self, group: GroupId, anchor: Anchor) -> Result<(), ResetError> {
        let state = self.load(group).map_err(|_| ResetError::Poisoned)?;
        let mut state = state.ok_or(ResetError::UnknownGroup { group })?;
        state.reset(anchor);
        self.write(vec![(group, state)], |writer| writer.remove(group, 1..=u64::MAX))
            .map_err(|source| ResetError::Failed { group, source })
    }

    fn reader(&self) -> Arc<dyn LogReader> {
        Arc::<RedbLogEngine>::clone(&self.engine)
    }

    fn totals(&self) -> WriteTotals {
        self.totals
    }
}

pub(crate) const CACHE_BYTES: usize = 16 << 20;
