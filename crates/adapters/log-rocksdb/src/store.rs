//! The log store: a single writer, with one synced write for all waiting batches.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use blockraft_log::{
    Anchor, BatchValidator, Cause, CompactError, CreateGroupError, LoadError, LogReader, LogState, LogStore,
    LogWriteBatch, PersistError, ReadError, ResetError, WriteTotals,
};
use blockraft_types::{GroupId, HardState, LogIndex, PersistBatchNumber, PersistReceipt, PersistTicket, Position};
use rocksdb::{WriteBatch, WriteOptions};
use thiserror::Error;

use crate::config::{OPEN_FILES_MAX, RocksLogConfig};
use crate::engine;
use crate::key;
use crate::open::{self, FormatError, OpenError, OpenGroupLog};
use crate::reader::SharedDatabase;
use crate::record::{GroupRecord, encode_entry};
use crate::table_eviction::TableFileCacheEviction;
use crate::watermark::{MARK_BYTES, Watermark, WatermarkRecord, WriteDurability};

/// A [`LogStore`] in its own directory.
///
/// The log is closed when the store and all its readers are dropped; another process can then open the directory.
pub struct RocksLog {
    members: BTreeMap<GroupId, OpenGroupLog>,
    totals: WriteTotals,
    synced: WriteOptions,
    eviction: TableFileCacheEviction,
    pub(crate) shared: SharedDatabase,
}

/// The error for a failed background flush or compaction in RocksDB.
#[derive(Debug, Error)]
#[error("RocksDB reported {failures} background errors")]
struct BackgroundFailure {
    failures: u64,
}

impl RocksLog {
    /// Creates an empty log in the directory at `path`.
    ///
    /// Durable on return; an interrupted earlier attempt is finished.
    ///
    /// # Errors
    ///
    /// See [`FormatError`]: an existing log is never formatted again.
    pub fn format(path: impl AsRef<Path>) -> Result<(), FormatError> {
        open::format(path.as_ref())
    }

    /// Opens the log in the directory at `path`, which must have been [formatted](Self::format).
    ///
    /// Reads and verifies the whole log before RocksDB may change a file, and compares each group's last position, term
    /// and vote with its watermark file. Takes time in proportion to the un-compacted log.
    ///
    /// # Errors
    ///
    /// See [`OpenError`]. When the verification fails, the files stay unchanged.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, OpenError> {
        Self::open_with(path, RocksLogConfig::default())
    }

    /// Like [`open`](Self::open), but with the given configuration.
    ///
    /// The configuration may differ each time the log is opened.
    ///
    /// # Errors
    ///
    /// See [`OpenError`].
    pub fn open_with(path: impl AsRef<Path>, config: RocksLogConfig) -> Result<Self, OpenError> {
        Self::open_although(path, config, |_, _| Err("the caller requires an intact log".into()))
    }

    /// Like [`open_with`](Self::open_with), but accepts the loss of a log's end if `may_go_on` agrees.
    ///
    /// `may_go_on` is called for every group with such a loss, with the state of its remaining log. Raft can tolerate
    /// the loss if other members hold the lost entries. The log [records](LogState::lost_tail) the loss until it is
    /// repaired, even across restarts.
    ///
    /// # Errors
    ///
    /// See [`OpenError`]. When the verification fails, the files stay unchanged.
    pub fn open_although(
        path: impl AsRef<Path>,
        config: RocksLogConfig,
        may_go_on: impl FnMut(GroupId, &LogState) -> Result<(), Cause>,
    ) -> Result<Self, OpenError> {
        Self::open_bounded(path, config, OPEN_FILES_MAX, may_go_on)
    }

    /// Opens as [`open_although`](Self::open_although) does, with a limit on the files that RocksDB keeps open.
    ///
    /// RocksDB raises a lower limit to 20.
    ///
    /// # Errors
    ///
    /// See [`OpenError`]. When the verification fails, the files stay unchanged.
    pub fn open_bounded(
        path: impl AsRef<Path>,
        config: RocksLogConfig,
        open_files_max: usize,
        mut may_go_on: impl FnMut(GroupId, &LogState) -> Result<(), Cause>,
    ) -> Result<Self, OpenError> {
        let opened = open::open(path.as_ref(), config, open_files_max, &mut may_go_on)?;
        Ok(Self {
            members: opened.members,
            totals: WriteTotals::default(),
            synced: engine::synced(),
            eviction: TableFileCacheEviction::new(config.memtable_bytes, &opened.shared.db),
            shared: opened.shared,
        })
    }

    /// Drops all entries of a group whose state machine is lost, so that the log starts again at `beginning`.
    ///
    /// The log first records the entries as [lost](LogState::lost_tail), and enters the next term without a vote. The
    /// caller must know that the other voters can elect a leader. Durable on return, and safe to repeat after a crash.
    ///
    /// # Errors
    ///
    /// The group is unknown, or a write failed.
    pub fn abandon(&mut self, group: GroupId, beginning: Anchor) -> Result<(), Cause> {
        let LogState { hard_state, last, .. } = self.load(group)?.ok_or(ResetError::UnknownGroup { group })?;
        let entering = |term| {
            let ticket = PersistTicket::new(group, PersistBatchNumber(1));
            vec![LogWriteBatch { hard_state: Some(HardState { term, voted_for: None }), ..LogWriteBatch::new(ticket) }]
        };
        // The stored term may be lower than the last entry's, because a snapshot becomes durable before its term does.
        // Use the higher one.
        let term = hard_state.term.max(last.position.term);
        if hard_state.term < term {
            self.persist(entering(term))?;
        }
        self.lose_tail(group, last.position.index)?;
        self.persist(entering(term.next()))?;
        Ok(self.reset(group, beginning)?)
    }

    /// Durably records in the watermark that the group has lost entries that were once durable, at least up to `index`.
    pub(crate) fn lose_tail(&mut self, group: GroupId, index: LogIndex) -> Result<(), Cause> {
        let member = self.members.get_mut(&group).expect("the caller created this group");
        member.state.lose_tail(index);
        let marked = self.raise_mark(group).map_err(Cause::from);
        self.fatal(marked)
    }

    fn alive<E>(&self, poisoned: E) -> Result<(), E> {
        if self.shared.is_poisoned() { Err(poisoned) } else { Ok(()) }
    }

    /// Poisons the store after a failure, since the content of the disk is then unknown.
    fn fatal<T>(&self, outcome: Result<T, Cause>) -> Result<T, Cause> {
        if outcome.is_err() {
            self.shared.poisoned.store(true, Ordering::Release);
        }
        outcome
    }

    /// Checks all batches and computes the next state of each group, before any write.
    fn admit(&self, batches: &[LogWriteBatch]) -> Result<BTreeMap<GroupId, BatchValidator>, PersistError> {
        let mut admissions = BTreeMap::<GroupId, BatchValidator>::new();
        for batch in batches {
            let group = batch.group();
            let member = self.members.get(&group).ok_or(PersistError::UnknownGroup { group })?;
            let admission = admissions.entry(group).or_insert_with(|| BatchValidator::new(member.state.clone()));
            let verdict = admission.admit(batch, |index| self.stored(group, &member.state, index));
            let verdict = self.fatal(verdict.map_err(Cause::from)).map_err(|source| PersistError::Failed { source })?;
            verdict.map_err(|source| PersistError::Misfit { group, source })?;
        }
        Ok(admissions)
    }

    fn stored(&self, group: GroupId, state: &LogState, index: LogIndex) -> Result<Anchor, ReadError> {
        if index == state.anchor.position.index { Ok(state.anchor) } else { self.shared.anchor_at(group, index) }
    }

    /// Writes `batches` to the database with one sync, and then updates the watermark of each affected group.
    fn write(
        &mut self,
        batches: Vec<LogWriteBatch>,
        admissions: BTreeMap<GroupId, BatchValidator>,
    ) -> Result<Vec<PersistTicket>, Cause> {
        self.lower_marks(&admissions)?;
        let mut writes = WriteBatch::default();
        let mut tickets = Vec::with_capacity(batches.len());
        for batch in batches {
            let group = batch.group();
            if let Some(from) = batch.truncate_from {
                writes.delete_range(key::entry(group, from), key::entries_end(group));
            }
            for entry in &batch.entries {
                writes.put(key::entry(group, entry.head.position.index), encode_entry(group, entry));
            }
            tickets.push(batch.ticket);
        }
        for (group, admission) in &admissions {
            put_record(&mut writes, *group, admission.state());
        }
        self.write_synced(writes)?;
        for (group, admission) in admissions {
            let state = admission.into_state();
            let member = self.members.get_mut(&group).expect("only existing groups are admitted");
            member.state = state;
            self.raise_mark(group)?;
        }
        Ok(tickets)
    }

    /// Before a truncation, lowers each affected group's watermark to the last entry that is kept. Otherwise, after a
    /// crash, the truncated entries would look like lost ones.
    fn lower_marks(&mut self, admissions: &BTreeMap<GroupId, BatchValidator>) -> io::Result<()> {
        for (&group, admission) in admissions {
            let member = self.members.get_mut(&group).expect("only existing groups are admitted");
            let mark = member.watermark.mark();
            let Some(from) = admission.truncated_from().filter(|&from| from <= mark.position.index) else { continue };
            let index = from.previous();
            let term = member.state.term_at(index).expect("the entry before a truncation is in the log");
            let position = Position { term, index };
            member.watermark.put_synced(group, WatermarkRecord { position, ..mark })?;
            self.count_mark(WriteDurability::Synced);
        }
        Ok(())
    }

    /// Updates the group's watermark to match its current state, which must already be durable.
    fn raise_mark(&mut self, group: GroupId) -> io::Result<()> {
        let member = self.members.get_mut(&group).expect("the caller wrote to this group");
        let mark = member.watermark.mark();
        let seen = open::seen(&member.state);
        let written = if seen == mark {
            return Ok(());
        } else if seen == (WatermarkRecord { position: seen.position, ..mark }) {
            member.watermark.raise(group, seen.position)?
        } else {
            // The watermark differs in more than the log position, for example in the term or vote, so sync it now.
            // Those must be durable in the watermark before the caller gets its receipt.
            member.watermark.put_synced(group, seen)?;
            WriteDurability::Synced
        };
        self.count_mark(written);
        Ok(())
    }

    fn write_synced(&mut self, writes: WriteBatch) -> Result<(), Cause> {
        // Treat any background error, such as a failed flush, as a failed write. The counter must be checked, because
        // RocksDB may have resumed by itself.
        let failures = self.shared.db.property_int_value(BACKGROUND_ERRORS)?.unwrap_or(0);
        if failures > 0 {
            return Err(Box::new(BackgroundFailure { failures }));
        }
        let bytes = writes.size_in_bytes() as u64;
        self.shared.db.write_opt(writes, &self.synced)?;
        self.totals.syncs += 1;
        self.totals.bytes_written += bytes;
        self.eviction.written(bytes, &self.shared.db);
        Ok(())
    }

    fn count_mark(&mut self, written: WriteDurability) {
        let (syncs, marks) = match written {
            // A synced update writes the record twice, once to each slot of the watermark file.
            WriteDurability::Synced => (1, 2),
            WriteDurability::Unsynced => (0, 1),
        };
        self.totals.syncs += syncs;
        self.totals.bytes_written += marks * MARK_BYTES as u64;
    }

    fn make_group(&mut self, group: GroupId, anchor: Anchor) -> Result<(), Cause> {
        let mut watermark = Watermark::create(self.shared.directory.path(), group)?;
        self.shared.directory.sync()?;
        self.totals.syncs += 1;
        let state = LogState::empty(HardState::default(), anchor);
        let mut writes = WriteBatch::default();
        put_record(&mut writes, group, &state);
        self.write_synced(writes)?;
        watermark.put_synced(group, open::seen(&state))?;
        self.count_mark(WriteDurability::Synced);
        self.count_mark(WriteDurability::Synced);
        self.members.insert(group, OpenGroupLog { state, watermark });
        Ok(())
    }

    fn write_compaction(&mut self, group: GroupId, anchor: Anchor) -> Result<(), Cause> {
        let member = self.members.get_mut(&group).expect("the caller looked up this group");
        let first = member.state.anchor.position.index.next();
        member.state.compact(anchor);
        let mut writes = WriteBatch::default();
        writes.delete_range(key::entry(group, first), key::entry(group, anchor.position.index.next()));
        put_record(&mut writes, group, &member.state);
        self.write_synced(writes)
    }

    fn write_reset(&mut self, group: GroupId, anchor: Anchor) -> Result<(), Cause> {
        let member = self.members.get_mut(&group).expect("the caller looked up this group");
        let mark = member.watermark.mark();
        member.watermark.put_synced(group, WatermarkRecord { position: Position::ZERO, ..mark })?;
        member.state.reset(anchor);
        let mut writes = WriteBatch::default();
        writes.delete_range(key::entry(group, LogIndex::ZERO), key::entries_end(group));
        put_record(&mut writes, group, &member.state);
        self.write_synced(writes)?;
        let member = self.members.get_mut(&group).expect("the caller looked up this group");
        member.watermark.put_synced(group, open::seen(&member.state))?;
        self.count_mark(WriteDurability::Synced);
        self.count_mark(WriteDurability::Synced);
        Ok(())
    }
}

impl LogStore for RocksLog {
    fn groups(&self) -> Vec<GroupId> {
        self.members.keys().copied().collect()
    }

    fn create_group(&mut self, group: GroupId, anchor: Anchor) -> Result<(), CreateGroupError> {
        self.alive(CreateGroupError::Poisoned)?;
        if self.members.contains_key(&group) {
            return Err(CreateGroupError::Exists { group });
        }
        let outcome = self.make_group(group, anchor);
        self.fatal(outcome).map_err(|source| CreateGroupError::Failed { group, source })
    }

    fn load(&self, group: GroupId) -> Result<Option<LogState>, LoadError> {
        self.alive(LoadError::Poisoned)?;
        Ok(self.members.get(&group).map(|member| member.state.clone()))
    }

    fn persist(&mut self, batches: Vec<LogWriteBatch>) -> Result<Vec<PersistReceipt>, PersistError> {
        self.alive(PersistError::Poisoned)?;
        if batches.is_empty() {
            return Ok(Vec::new());
        }
        let admissions = self.admit(&batches)?;
        let outcome = self.write(batches, admissions);
        let tickets = self.fatal(outcome).map_err(|source| PersistError::Failed { source })?;
        Ok(tickets.into_iter().map(PersistTicket::redeem).collect())
    }

    fn compact(&mut self, group: GroupId, through: LogIndex) -> Result<Anchor, CompactError> {
        self.alive(CompactError::Poisoned)?;
        let member = self.members.get(&group).ok_or(CompactError::UnknownGroup { group })?;
        let anchor = member.state.anchor;
        let last = member.state.last.position;
        if last.index < through {
            return Err(CompactError::BeyondEnd { group, through, last });
        }
        if through <= anchor.position.index {
            return Ok(anchor);
        }
        let anchor = self.shared.anchor_at(group, through).map_err(|error| match error {
            ReadError::Damaged { index, what, .. } => CompactError::Damaged { group, index, what },
            other => CompactError::Failed { group, source: other.into() },
        })?;
        let outcome = self.write_compaction(group, anchor);
        self.fatal(outcome).map_err(|source| CompactError::Failed { group, source })?;
        Ok(anchor)
    }

    fn reset(&mut self, group: GroupId, anchor: Anchor) -> Result<(), ResetError> {
        self.alive(ResetError::Poisoned)?;
        if !self.members.contains_key(&group) {
            return Err(ResetError::UnknownGroup { group });
        }
        let outcome = self.write_reset(group, anchor);
        self.fatal(outcome).map_err(|source| ResetError::Failed { group, source })
    }

    fn reader(&self) -> Arc<dyn LogReader> {
        Arc::new(self.shared.clone())
    }

    fn totals(&self) -> WriteTotals {
        self.totals
    }
}

impl fmt::Debug for RocksLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RocksLog")
            .field("members", &self.members)
            .field("totals", &self.totals)
            .field("shared", &self.shared)
            .finish_non_exhaustive()
    }
}

fn put_record(writes: &mut WriteBatch, group: GroupId, state: &LogState) {
    let record = GroupRecord { hard_state: state.hard_state, anchor: state.anchor, last: state.last };
    writes.put(key::group(group), record.encode(group));
}

const BACKGROUND_ERRORS: &str = "rocksdb.background-errors";
