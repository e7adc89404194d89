//! `FileLog`, the log's single writer, which implements `LogStore`.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use blockraft_log::directory::{
    Directory, DirectoryLogEngine, LogFileSystem, WatermarkSyncMode, WriteCountWatermark, open_format, open_or_migrate,
};
use blockraft_log::{
    Anchor, BatchValidator, Cause, CompactError, CreateGroupError, LoadError, LogReader, LogState, LogStore,
    LogWriteBatch, PersistError, ReadError, ResetError, WriteTotals,
};
use blockraft_page_cache::reconcile;
use blockraft_types::{Entry, GroupId, HardState, LogIndex, PersistReceipt};

use crate::appender::{AppenderOptions, LogAppender};
use crate::error::OpenError;
use crate::frame::GroupLogUpdate;
use crate::reader::{EntryReader, damaged};
use crate::reclaim::{entries_before, first_in_use, next_oldest};
use crate::recovery::{ReplayedLog, load, replay};
use crate::segment::Segment;

/// A [`LogStore`] in append-only segment files.
#[derive(Debug)]
#[doc(alias = "WAL")]
pub struct FileLog {
    appender: LogAppender,
    groups: BTreeMap<GroupId, LogState>,
    /// Segments that the log no longer needs, oldest first. Each is deleted once no reader is using it.
    obsolete: Vec<Arc<Segment>>,
    copy_bytes: u64,
    /// The reader, which owns the directory's lock. It is declared last, so that the other files are closed before the
    /// lock is released.
    pub(crate) reader: Arc<EntryReader>,
}

impl FileLog {
    /// Returns a function that calls [`open`](Self::open), to pass to `on_disk` of a `RaftNode`'s builder.
    pub fn opener() -> impl FnOnce(&Path) -> Result<Self, Cause> + Send + 'static {
        |path| Ok(Self::open(path)?)
    }

    /// Like [`opener`](Self::opener), but first migrates a log that `previous` wrote: `RedbLog::opener()` or
    /// `RocksLog::opener()`.
    ///
    /// The member keeps its term, vote and entries, and downloads nothing. The migration needs free space for a second
    /// copy of the log, and then deletes the old one. After a crash, exactly one of the engines opens the complete log,
    /// and this function resumes the migration. `previous` is called only if the directory holds another engine's log,
    /// and must open the path that it is given.
    ///
    /// To go back, use `RedbLog::migrating_from(FileLog::opener())`. There is no migration to RocksDB.
    pub fn migrating_from<L: LogStore>(
        previous: impl FnOnce(&Path) -> Result<L, Cause> + Send + 'static,
    ) -> impl FnOnce(&Path) -> Result<Self, Cause> + Send + 'static {
        |path| open_or_migrate(path, DirectoryLogEngine::File, |path| Ok(Self::open(path)?), previous)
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
        let directory = Directory::lock(directory.as_ref(), |file| reconcile(file, ..)).map_err(OpenError::refused)?;
        Self::open_with(Arc::new(directory), AppenderOptions::default())
    }

    pub(crate) fn open_with(volume: Arc<dyn LogFileSystem>, tuning: AppenderOptions) -> Result<Self, OpenError> {
        let create = || WriteCountWatermark::create(&*volume, DirectoryLogEngine::File);
        open_format(&*volume, DirectoryLogEngine::File, VERSION, create).map_err(OpenError::refused)??;
        let mut watermark =
            WriteCountWatermark::open(&*volume, DirectoryLogEngine::File).map_err(OpenError::refused)?;
        let ReplayedLog { index, frames, obsolete } = replay(&*volume)?;
        let reader = Arc::new(EntryReader::new(volume, index));
        let groups = load(&reader).map_err(|error| match error {
            ReadError::Failed { source, .. } => OpenError::Io(std::io::Error::other(source)),
            error => OpenError::Damaged(blockraft_log::DataDamageError::new(error)),
        })?;
        watermark.confirm(frames).map_err(OpenError::refused)?;
        let appender = LogAppender::resume(&reader, frames, watermark, tuning)?;
        let mut log = Self { appender, groups, obsolete, copy_bytes: tuning.copy_bytes, reader };
        while log.delete_a_segment()? {}
        Ok(log)
    }

    /// Durably writes `changes` as one frame. An error poisons the store.
    fn write(&mut self, changes: Vec<GroupLogUpdate<'_>>) -> Result<(), Cause> {
        let old_vote = |group| self.groups.get(group).map(|old| old.hard_state);
        let has_new_vote = changes.iter().any(|new| old_vote(&new.group) != Some(new.state.hard_state));
        let urgency = if has_new_vote { WatermarkSyncMode::Now } else { WatermarkSyncMode::MayLag };
        self.appender.append(&self.reader, &changes, urgency).map_err(|error| self.fail(error))?;
        self.groups.extend(changes.into_iter().map(|change| (change.group, change.state)));
        self.obsolete.extend(self.reader.index.write().take_segments_before(self.appender.oldest));
        // Delete at most one obsolete segment per write, since each deletion delays the next write. One is enough to
        // keep up, because a write starts at most one new segment.
        self.delete_a_segment().map(drop).map_err(|error| self.fail(error))
    }

    /// Stores a group's state after a compaction or reset, and frees segments. An error poisons the store.
    fn shrink(&mut self, group: GroupId, state: LogState) -> Result<(), Cause> {
        let live_bytes = self.reader.index.read().live_bytes();
        self.write(vec![GroupLogUpdate { group, state, entries: Vec::new() }])?;
        let dropped_bytes = live_bytes - self.reader.index.read().live_bytes();
        let Some(wanted) = next_oldest(&self.reader.index.read()) else { return Ok(()) };
        // Copy live entries out of the oldest segments, so that those can be deleted. The amount is proportional to the
        // bytes just dropped, so that copying keeps up with large compactions.
        let ranges = entries_before(&self.reader.index.read(), wanted, self.copy_bytes.max(dropped_bytes / 4));
        'ranges: for (group, mut first, last) in ranges {
            while first <= last {
                let entries = match self.reader.entries(group, first, last, self.copy_bytes) {
                    // Stop copying at a damaged entry, without failing: copying only frees space sooner. The entry's
                    // segment stays until a compaction drops the entry.
                    Err(ReadError::Damaged { .. }) => break 'ranges,
                    entries => entries.map_err(|error| self.fail(error))?,
                };
                first = first.plus(entries.len() as u64);
                let state = self.groups.get(&group).expect("the index has the same groups").clone();
                self.write(vec![GroupLogUpdate { group, state, entries: entries.iter().collect() }])?;
            }
        }
        let oldest = first_in_use(&self.reader.index.read(), wanted);
        if oldest == self.appender.oldest {
            return Ok(());
        }
        // Write every group's state again, because the only copy of an idle group's state may be in a segment that is
        // about to be deleted.
        let restate = |(group, state): (&GroupId, &LogState)| GroupLogUpdate {
            group: *group,
            state: state.clone(),
            entries: vec![],
        };
        self.appender.oldest = oldest;
        self.write(self.groups.iter().map(restate).collect())
    }

    /// Deletes one obsolete segment, and returns whether there was one. This needs no sync: recovery deletes any
    /// segment that reappears after a crash.
    fn delete_a_segment(&mut self) -> std::io::Result<bool> {
        // Find a segment that no reader is using. An obsolete segment is no longer in the index, so no new read can
        // start on it.
        let unused = self.obsolete.iter().position(|segment| Arc::strong_count(segment) == 1);
        let Some(unused) = unused else { return Ok(false) };
        // For Windows: drop the segment, which closes its file, before deleting the file.
        let name = self.obsolete.remove(unused).name;
        self.reader.volume.remove(&name.text()).map(|()| true)
    }

    fn fail(&self, error: impl Into<Cause>) -> Cause {
        self.reader.poison();
        error.into()
    }

    /// Returns the position and chain digest of the entry at `index`. If that is the last compacted entry, takes them
    /// from `state.anchor`.
    fn anchor_at(&self, group: GroupId, state: &LogState, index: LogIndex) -> Result<Anchor, ReadError> {
        if index == state.anchor.position.index {
            return Ok(state.anchor);
        }
        let entry = self.reader.entries(group, index, index, 0)?.pop();
        let anchor = entry.map(|Entry { head, .. }| Anchor { position: head.position, chain: head.chain });
        anchor.filter(|anchor| state.term_at(index) == Some(anchor.position.term)).ok_or_else(|| damaged(group, index))
    }

    /// Validates `batches`, and returns the resulting change of each group.
    fn admit<'a>(&self, batches: &'a [LogWriteBatch]) -> Result<Vec<GroupLogUpdate<'a>>, PersistError> {
        let mut admitted = BTreeMap::new();
        for batch in batches {
            let group = batch.group();
            let state = self.groups.get(&group).ok_or(PersistError::UnknownGroup { group })?;
            let (admission, entries) =
                admitted.entry(group).or_insert_with(|| (BatchValidator::new(state.clone()), vec![]));
            admission
                .admit(batch, |index| self.anchor_at(group, state, index))
                .map_err(|error| PersistError::Failed { source: self.fail(error) })?
                .map_err(|source| PersistError::Misfit { group, source })?;
            entries.extend(&batch.entries);
        }
        let change = |(group, (admission, entries))| GroupLogUpdate {
            group,
            state: BatchValidator::into_state(admission),
            entries,
        };
        Ok(admitted.into_iter().map(change).collect())
    }
}

impl LogStore for FileLog {
    fn groups(&self) -> Vec<GroupId> {
        self.groups.keys().copied().collect()
    }

    fn create_group(&mut self, group: GroupId, anchor: Anchor) -> Result<(), CreateGroupError> {
        if self.load(group).map_err(|_| CreateGroupError::Poisoned)?.is_some() {
            return Err(CreateGroupError::Exists { group });
        }
        self.write(vec![GroupLogUpdate {
            group,
            state: LogState::empty(HardState::default(), anchor),
            entries: Vec::new(),
        }])
        .map_err(|source| CreateGroupError::Failed { group, source })
    }

    fn load(&self, group: GroupId) -> Result<Option<LogState>, LoadError> {
        if self.reader.is_poisoned() { Err(LoadError::Poisoned) } else { Ok(self.groups.get(&group).cloned()) }
    }

    fn persist(&mut self, batches: Vec<LogWriteBatch>) -> Result<Vec<PersistReceipt>, PersistError> {
        if self.reader.is_poisoned() {
            return Err(PersistError::Poisoned);
        }
        if !batches.is_empty() {
            self.write(self.admit(&batches)?).map_err(|source| PersistError::Failed { source })?;
        }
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
        let anchor = self.anchor_at(group, &state, through).map_err(|error| match error {
            ReadError::Damaged { group, index, what } => CompactError::Damaged { group, index, what },
            error => CompactError::Failed { group, source: self.fail(error) },
        })?;
        state.compact(anchor);
        self.shrink(group, state).map_err(|source| CompactError::Failed { group, source })?;
        Ok(anchor)
    }

    fn reset(&mut self, group: GroupId, anchor: Anchor) -> Result<(), ResetError> {
        let state = self.load(group).map_err(|_| ResetError::Poisoned)?;
        let mut state = state.ok_or(ResetError::UnknownGroup { group })?;
        state.reset(anchor);
        self.shrink(group, state).map_err(|source| ResetError::Failed { group, source })
    }

    fn reader(&self) -> Arc<dyn LogReader> {
        Arc::<EntryReader>::clone(&self.reader)
    }

    fn totals(&self) -> WriteTotals {
        self.appender.totals
    }
}

const VERSION: u32 = 1;
