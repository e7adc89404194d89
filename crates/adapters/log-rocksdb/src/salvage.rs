//! Saves the intact part of a damaged log into a new log.
//!
//! The new log records that it [lost its end](blockraft_log::LogState::lost_tail), even if only the watermark is
//! damaged: without the watermark, the acknowledged entries and the member's vote are unknown.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use blockraft_log::{Anchor, Cause, LogStore, LogWriteBatch};
use blockraft_types::{Entry, GroupId, HardState, LogIndex, PersistBatchNumber, PersistTicket, Term};
use thiserror::Error;

use crate::audit::{LogAuditError, records};
use crate::config::OPEN_FILES_MAX;
use crate::damaged_log::{DamagedLog, IntactEntryRange, unless_damaged};
use crate::directory::{self, FormatVersionRecord, LockError, LockedDirectory};
use crate::engine;
use crate::record::GroupRecord;
use crate::store::RocksLog;
use crate::watermark::{self, GroupCreationStage, WatermarkContents, WatermarkRecord};

/// Why a damaged log wasn't salvaged; the log is unchanged.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SalvageError {
    /// Another process is using the log.
    #[error("another process is using the log in {path}")]
    Locked {
        /// The directory.
        path: PathBuf,
    },
    /// A later release wrote the log. Use that release to salvage it.
    #[error("the log in {path} has a format that this program doesn't know")]
    Newer {
        /// The directory.
        path: PathBuf,
    },
    /// The record that says where a group's log begins is itself damaged.
    #[error("can't verify the beginning of the log in {path}: {what}")]
    NoBeginning {
        /// The directory.
        path: PathBuf,
        /// A description of the damage.
        what: &'static str,
    },
    /// The old log can't be read, for a reason other than damage.
    #[error("the log in {path} can't be read")]
    Unreadable {
        /// The directory.
        path: PathBuf,
        /// The error of the system or the database.
        source: Cause,
    },
    /// The new log can't be written.
    #[error("the log in {path} can't be written")]
    Unwritable {
        /// The directory.
        path: PathBuf,
        /// The error of the system or the database.
        source: Cause,
    },
}

impl RocksLog {
    /// Copies the beginning of a damaged log, up to the damage, into a new log at `to`.
    ///
    /// The damaged log stays as it is. The new log [records](blockraft_log::LogState::lost_tail) that it lost its end.
    ///
    /// # Errors
    ///
    /// See [`SalvageError`]. The files at `to` are then useless.
    pub fn salvage(damaged: impl AsRef<Path>, to: impl AsRef<Path>) -> Result<(), SalvageError> {
        salvage(damaged.as_ref(), to.as_ref(), &BTreeMap::new())
    }

    /// As [`salvage`](Self::salvage), with the positions up to which the groups' state machines have `applied` the log.
    ///
    /// Damage before such a position doesn't prevent the later entries from being saved. If none of a group's data can
    /// be read, its new log is empty, begins at the applied position, and takes its term and vote from the watermark.
    ///
    /// # Errors
    ///
    /// See [`SalvageError`]. The files at `to` are then useless.
    pub fn salvage_around(
        damaged: impl AsRef<Path>,
        to: impl AsRef<Path>,
        applied: &BTreeMap<GroupId, Anchor>,
    ) -> Result<(), SalvageError> {
        salvage(damaged.as_ref(), to.as_ref(), applied)
    }
}

fn salvage(damaged: &Path, to: &Path, applied: &BTreeMap<GroupId, Anchor>) -> Result<(), SalvageError> {
    let unreadable = |source: Cause| SalvageError::Unreadable { path: damaged.to_path_buf(), source };
    let unwritable = |source: Cause| SalvageError::Unwritable { path: to.to_path_buf(), source };
    if let FormatVersionRecord::Newer(_) = directory::read_format(damaged).map_err(|error| unreadable(error.into()))? {
        return Err(SalvageError::Newer { path: damaged.to_path_buf() });
    }
    let directory = LockedDirectory::lock(damaged).map_err(|error| match error {
        LockError::Held => SalvageError::Locked { path: damaged.to_path_buf() },
        LockError::Io(source) => unreadable(source.into()),
    })?;
    let no_beginning = |what| SalvageError::NoBeginning { path: damaged.to_path_buf(), what };
    let db = unless_damaged(engine::open_untouched(&directory.database(), OPEN_FILES_MAX)).map_err(unreadable)?;
    let marked = directory.watermarks().map_err(|error| unreadable(error.into()))?;
    let mut groups: BTreeSet<GroupId> = marked.into_iter().chain(applied.keys().copied()).collect();
    match db.as_ref().map(records) {
        Some(Ok(records)) => groups.extend(records.into_keys()),
        Some(Err(LogAuditError::ForeignKey)) => return Err(no_beginning("the database has an unknown key")),
        // The database didn't open, or listing its groups failed, which even a damaged record that was overwritten long
        // ago can cause. Continue with the groups known from the watermark files and `applied`, and look up their
        // records one by one.
        Some(Err(LogAuditError::Damaged { .. } | LogAuditError::Failed(_))) | None => {
            if groups.is_empty() {
                return Err(no_beginning("no group record or watermark was found"));
            }
        }
    }
    RocksLog::format(to).map_err(|error| unwritable(error.into()))?;
    let mut log = RocksLog::open(to).map_err(|error| unwritable(error.into()))?;
    for group in groups {
        let mark = match watermark::read(damaged, group) {
            Ok(WatermarkContents::Mark(mark)) => Some(mark),
            Ok(WatermarkContents::Newer(_)) => return Err(SalvageError::Newer { path: damaged.to_path_buf() }),
            Ok(WatermarkContents::Damaged) => None,
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(unreadable(error.into())),
        };
        let old = DamagedLog { db: db.as_ref(), group };
        let record = old.record().map_err(unreadable)?;
        if record.is_none() && mark.is_some_and(|mark| mark.stage == GroupCreationStage::Creating) {
            continue;
        }
        let run = old.best_run(record.map(|record| record.anchor), applied.get(&group).copied()).map_err(unreadable)?;
        let run = run.ok_or_else(|| no_beginning("the record of a group is damaged"))?;
        log.create_group(group, run.anchor).map_err(|error| unwritable(error.into()))?;
        let applied_term = applied.get(&group).map_or(Term(0), |anchor| anchor.position.term);
        copy(old, run, applied_term, record, mark, &mut log).map_err(|error| match error {
            SalvageCopyFailure::Read(source) => unreadable(source),
            SalvageCopyFailure::Write(source) => unwritable(source),
        })?;
    }
    Ok(())
}

enum SalvageCopyFailure {
    Read(Cause),
    Write(Cause),
}

/// Copies the entries of `run` into the new `log`, and records there that the end of the old log was lost.
fn copy(
    old: DamagedLog<'_>,
    run: IntactEntryRange,
    applied_term: Term,
    record: Option<GroupRecord>,
    mark: Option<WatermarkRecord>,
    log: &mut RocksLog,
) -> Result<(), SalvageCopyFailure> {
    let group = old.group;
    let last = run.last.position;
    // The new log's term must be at least that of the last applied entry. The log records its lost tail with this term,
    // and with an earlier one, a reset to the applied position would wrongly clear that record.
    let least = HardState { term: last.term.max(applied_term), voted_for: None };
    let recorded = newest(least, record.map(|record| record.hard_state));
    let hard_state = newest(recorded, mark.map(|mark| mark.hard_state));
    let mut batches = SalvageBatches { group, number: 0, hard_state: Some(hard_state), entries: Vec::new(), bytes: 0 };
    for before in run.anchor.position.index.0..last.index.0 {
        let entry = old.entry(LogIndex(before).next()).map_err(SalvageCopyFailure::Read)?;
        let entry = entry.ok_or_else(|| SalvageCopyFailure::Read("an entry changed between two reads".into()))?;
        let bytes = size_of::<Entry>() + entry.body.len();
        batches.add(entry, bytes, log)?;
    }
    batches.write(log)?;
    let marked = mark.map(|mark| mark.position.index.max(mark.lost_tail.map_or(LogIndex::ZERO, |lost| lost.index)));
    let ends = record.map(|record| record.last.position.index).into_iter().chain(marked);
    log.lose_tail(group, ends.fold(last.index, LogIndex::max)).map_err(SalvageCopyFailure::Write)
}

/// Collects salvaged entries, and writes them to the new log in batches.
struct SalvageBatches {
    group: GroupId,
    number: u64,
    hard_state: Option<HardState>,
    entries: Vec<Entry>,
    bytes: usize,
}

impl SalvageBatches {
    fn add(&mut self, entry: Entry, bytes: usize, log: &mut RocksLog) -> Result<(), SalvageCopyFailure> {
        self.entries.push(entry);
        self.bytes += bytes;
        if self.bytes >= BATCH_BYTES { self.write(log) } else { Ok(()) }
    }

    fn write(&mut self, log: &mut RocksLog) -> Result<(), SalvageCopyFailure> {
        self.number += 1;
        self.bytes = 0;
        let ticket = PersistTicket::new(self.group, PersistBatchNumber(self.number));
        let hard_state = self.hard_state.take();
        let entries = core::mem::take(&mut self.entries);
        let batch = LogWriteBatch { hard_state, entries, ..LogWriteBatch::new(ticket) };
        log.persist(vec![batch]).map(drop).map_err(|error| SalvageCopyFailure::Write(error.into()))
    }
}

/// The newer of the hard states in the database and in the watermark: either may have lost the latest write.
fn newest(recorded: HardState, marked: Option<HardState>) -> HardState {
    match marked {
        Some(marked) if (recorded.term, recorded.voted_for.is_some()) < (marked.term, marked.voted_for.is_some()) => {
            marked
        }
        Some(_) | None => recorded,
    }
}

const BATCH_BYTES: usize = 4 << 20;
