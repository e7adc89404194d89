//! Creates and opens log directories, and checks them before use.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use blockraft_log::{Cause, LogState};
use blockraft_platform::sync_directory;
use blockraft_types::{GroupId, HardState, LogIndex, LostLogTail, Position};
use thiserror::Error;

use crate::audit::{LogAuditError, audit, records};
use crate::config::RocksLogConfig;
use crate::directory::{self, FormatVersionRecord, LockError, LockedDirectory};
use crate::engine;
use crate::reader::SharedDatabase;
use crate::record::GroupRecord;
use crate::watermark::{self, GroupCreationStage, Watermark, WatermarkContents, WatermarkRecord};

/// Why a new log couldn't be created in a directory.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum FormatError {
    /// The directory holds a log already, or once did.
    #[error("{path} already holds a log")]
    Formatted {
        /// The directory.
        path: PathBuf,
    },
    /// Another process is using the directory.
    #[error("another process is using the log in {path}")]
    Locked {
        /// The directory.
        path: PathBuf,
    },
    /// A file system operation failed.
    #[error("can't create a log in {path}")]
    Io {
        /// The directory.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// A database operation failed.
    #[error("the database in {path} can't be created")]
    Database {
        /// The directory.
        path: PathBuf,
        /// The database's error.
        source: Cause,
    },
}

/// Why a log couldn't be opened.
///
/// `Foreign…`, `Lost…`, `Watermark…` and `Damaged` mean that the node may have lost votes or entries that it
/// acknowledged: it must not vote or acknowledge with this directory. When the initial verification fails, the files
/// stay unchanged for inspection.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum OpenError {
    /// The directory has no log: it was never formatted, or was wiped.
    #[error("there is no log in {path}")]
    Missing {
        /// The directory.
        path: PathBuf,
    },
    /// The log has its other files, but its version record is empty or garbled.
    #[error("the version record of the log in {path}, the file `FORMAT`, is damaged: replace this member")]
    VersionRecordDamaged {
        /// The directory.
        path: PathBuf,
    },
    /// The directory holds something else, or a log that has lost its version record.
    #[error("{path} isn't a RocksDB log of blockraft: another log engine created it, or its file `FORMAT` is missing")]
    NotALog {
        /// The directory.
        path: PathBuf,
    },
    /// A later release wrote the log, in a newer format.
    #[error("the log in {path} has format {found}, this program knows formats up to {known}")]
    Newer {
        /// The directory.
        path: PathBuf,
        /// The log's format version.
        found: u32,
        /// The latest format version that this release can read.
        known: u32,
    },
    /// Another process is using the directory.
    #[error("another process is using the log in {path}: two must never share one directory")]
    Locked {
        /// The directory.
        path: PathBuf,
    },
    /// Acknowledged entries are missing from the end of the log, and the caller didn't allow continuing without them.
    #[error("group {group} acknowledged its log up to at least {}, but only {left} is left of it", lost.index)]
    LostTail {
        /// The group.
        group: GroupId,
        /// Describes the acknowledged entries that are missing from the end of the log.
        lost: LostLogTail,
        /// The position of the last entry that remains in the log.
        left: Position,
        /// The caller's reason for refusing to continue without the lost entries.
        source: Cause,
    },
    /// The log has an entry of a later term at the index of an acknowledged entry.
    #[error("group {group} acknowledged entry {acknowledged}, but its log has a different entry at that index")]
    ForeignAcknowledged {
        /// The group.
        group: GroupId,
        /// The last acknowledged log position, according to the watermark file.
        acknowledged: Position,
    },
    /// The vote in the log differs from the acknowledged vote.
    #[error("group {group} acknowledged the term and vote {acknowledged:?}, but its log has {found:?}")]
    ForeignVote {
        /// The group.
        group: GroupId,
        /// The acknowledged term and vote, according to the watermark file.
        acknowledged: HardState,
        /// The term and vote that were found in the log's database.
        found: HardState,
    },
    /// A group has a watermark file, but is missing from the database.
    #[error("group {group} acknowledged its log up to {acknowledged}, but nothing is left of it")]
    LostGroup {
        /// The group.
        group: GroupId,
        /// The last acknowledged log position, according to the watermark file.
        acknowledged: Position,
    },
    /// A group's watermark file, which records what the node has acknowledged, is missing.
    #[error("the watermark of group {group} is missing, so its log can't be verified")]
    WatermarkMissing {
        /// The group.
        group: GroupId,
    },
    /// Both copies of the record in a group's watermark file are corrupt.
    #[error("the watermark of group {group} is damaged, so its log can't be verified")]
    WatermarkDamaged {
        /// The group.
        group: GroupId,
    },
    /// A log entry or a group's metadata record is corrupt.
    #[error("the log of group {group} is damaged at {index}: {what}")]
    Damaged {
        /// The group.
        group: GroupId,
        /// The index of the damaged entry, or zero for the group's record.
        index: LogIndex,
        /// A description of the damage.
        what: &'static str,
    },
    /// The database has a key that isn't part of a log, or changed between two reads.
    #[error("the database in {path} isn't a Raft log: {what}")]
    ForeignDatabase {
        /// The directory.
        path: PathBuf,
        /// A description of what is wrong with the database.
        what: &'static str,
    },
    /// A database operation failed, for instance because of a missing or damaged file.
    #[error("the database in {path} can't be opened")]
    Database {
        /// The directory.
        path: PathBuf,
        /// The database's error.
        source: Cause,
    },
    /// A file system operation failed.
    #[error("the log in {path} can't be read")]
    Io {
        /// The directory.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
}

impl OpenError {
    /// Whether data in the log is damaged.
    ///
    /// Opening the log again fails in the same way, and [`RocksLog::salvage`](crate::RocksLog::salvage) may save the
    /// entries before the damage.
    #[must_use]
    pub fn is_damage(&self) -> bool {
        match self {
            Self::Damaged { .. } | Self::WatermarkMissing { .. } | Self::WatermarkDamaged { .. } => true,
            Self::Database { source, .. } => source
                .downcast_ref::<rocksdb::Error>()
                .is_some_and(|error| error.kind() == rocksdb::ErrorKind::Corruption),
            Self::Missing { .. }
            | Self::VersionRecordDamaged { .. }
            | Self::NotALog { .. }
            | Self::Newer { .. }
            | Self::Locked { .. }
            | Self::LostTail { .. }
            | Self::ForeignAcknowledged { .. }
            | Self::ForeignVote { .. }
            | Self::LostGroup { .. }
            | Self::ForeignDatabase { .. }
            | Self::Io { .. } => false,
        }
    }
}

/// A group of an open log: its state and its watermark.
#[derive(Debug)]
pub(crate) struct OpenGroupLog {
    pub(crate) state: LogState,
    pub(crate) watermark: Watermark,
}

/// An open, fully verified log.
#[derive(Debug)]
pub(crate) struct OpenedLog {
    pub(crate) shared: SharedDatabase,
    pub(crate) members: BTreeMap<GroupId, OpenGroupLog>,
}

/// Creates an empty log in the directory at `path`. The log is durable on return. If an earlier attempt was
/// interrupted, this starts over.
pub(crate) fn format(path: &Path) -> Result<(), FormatError> {
    let io = |source| FormatError::Io { path: path.to_path_buf(), source };
    let database = |source: rocksdb::Error| FormatError::Database { path: path.to_path_buf(), source: source.into() };
    let formatted = FormatError::Formatted { path: path.to_path_buf() };
    fs::create_dir_all(path).map_err(io)?;
    // Don't format over another engine's log, which may have lost its `FORMAT` file. Check this before locking, because
    // locking creates a file.
    if directory::has_foreign_log(path).map_err(io)? {
        return Err(formatted);
    }
    let directory = LockedDirectory::lock(path).map_err(|error| match error {
        LockError::Held => FormatError::Locked { path: path.to_path_buf() },
        LockError::Io(source) => io(source),
    })?;
    // Refuse to format the directory if it has a `FORMAT` file or any watermark file: a log that lost its `FORMAT` file
    // must not be mistaken for an interrupted initialization.
    if directory::read_format(path).map_err(io)? != FormatVersionRecord::Missing
        || !directory.watermarks().map_err(io)?.is_empty()
    {
        return Err(formatted);
    }
    let db = engine::create(&directory.database(), RocksLogConfig::default()).map_err(database)?;
    let is_empty = db.iterator(rocksdb::IteratorMode::Start).next().is_none();
    if !is_empty {
        return Err(formatted);
    }
    drop(db);
    directory.write_format().map_err(io)?;
    path.parent().map_or(Ok(()), |parent| sync_directory(named(parent))).map_err(io)
}

/// A callback that decides whether a group may continue after losing the end of its log. It returns the reason as an
/// error if not.
pub(crate) type LossCheck<'a> = &'a mut dyn FnMut(GroupId, &LogState) -> Result<(), Cause>;

/// Opens the log at `path`: all data is read and compared with the watermarks before RocksDB may change a file.
pub(crate) fn open(
    path: &Path,
    config: RocksLogConfig,
    open_files_max: usize,
    may_go_on: LossCheck<'_>,
) -> Result<OpenedLog, OpenError> {
    let io = |source| OpenError::Io { path: path.to_path_buf(), source };
    match directory::read_format(path).map_err(io)? {
        FormatVersionRecord::Ours => {}
        FormatVersionRecord::Missing => return Err(OpenError::Missing { path: path.to_path_buf() }),
        FormatVersionRecord::Foreign
            if !directory::has_foreign_log(path).map_err(io)? && path.join("db").try_exists().map_err(io)? =>
        {
            return Err(OpenError::VersionRecordDamaged { path: path.to_path_buf() });
        }
        FormatVersionRecord::Foreign => return Err(OpenError::NotALog { path: path.to_path_buf() }),
        FormatVersionRecord::Newer(found) => return Err(newer(path, found)),
    }
    let directory = LockedDirectory::lock(path).map_err(|error| match error {
        LockError::Held => OpenError::Locked { path: path.to_path_buf() },
        LockError::Io(source) => io(source),
    })?;
    let database = |source: rocksdb::Error| OpenError::Database { path: path.to_path_buf(), source: source.into() };

    let untouched = engine::open_untouched(&directory.database(), open_files_max).map_err(database)?;
    let mut states = audit(&untouched).map_err(|error| audit_error(path, error))?;
    drop(untouched);
    let found: BTreeMap<GroupId, GroupRecord> = states.iter().map(record_of).collect();
    let marks = watermark_contents(&directory)?;
    check_watermarks(&mut states, &marks)?;
    for (&group, state) in &states {
        if let Some(lost) = state.lost_tail {
            let left = state.last.position;
            may_go_on(group, state).map_err(|source| OpenError::LostTail { group, lost, left, source })?;
        }
    }

    let db = engine::open(&directory.database(), config, open_files_max).map_err(database)?;
    let replayed = records(&db).map_err(|error| audit_error(path, error))?;
    if replayed != found {
        let what = "its records differ between the read-only check and opening it for writing";
        return Err(OpenError::ForeignDatabase { path: path.to_path_buf(), what });
    }
    let mut members = BTreeMap::new();
    for (group, state) in states {
        let seen = seen(&state);
        let watermark = Watermark::open(directory.path(), group, seen).map_err(io)?;
        members.insert(group, OpenGroupLog { state, watermark });
    }
    Ok(OpenedLog { shared: SharedDatabase::new(db, directory), members })
}

/// Reads the watermark records of all groups in the directory.
fn watermark_contents(directory: &LockedDirectory) -> Result<BTreeMap<GroupId, WatermarkRecord>, OpenError> {
    let path = directory.path();
    let io = |source| OpenError::Io { path: path.to_path_buf(), source };
    let mut marks = BTreeMap::new();
    for group in directory.watermarks().map_err(io)? {
        match watermark::read(path, group).map_err(io)? {
            WatermarkContents::Mark(mark) => marks.insert(group, mark),
            WatermarkContents::Newer(found) => return Err(newer(path, found)),
            WatermarkContents::Damaged => return Err(OpenError::WatermarkDamaged { group }),
        };
    }
    Ok(marks)
}

/// Compares each group's state in the database with the acknowledged state in its watermark, and records any lost
/// entries in `states`.
fn check_watermarks(
    states: &mut BTreeMap<GroupId, LogState>,
    marks: &BTreeMap<GroupId, WatermarkRecord>,
) -> Result<(), OpenError> {
    for group in states.keys() {
        if !marks.contains_key(group) {
            return Err(OpenError::WatermarkMissing { group: *group });
        }
    }
    for (&group, mark) in marks {
        match states.get_mut(&group) {
            Some(state) => check_watermark(group, state, mark)?,
            None if mark.stage == GroupCreationStage::Creating => {}
            None => return Err(OpenError::LostGroup { group, acknowledged: mark.position }),
        }
    }
    Ok(())
}

/// Compares one group's `state` with its watermark: restores a lost term or vote, records lost entries, and fails if
/// the two contradict each other.
///
/// The database is in its current or an earlier state, because RocksDB's replay may stop early but never skips a
/// record. The term and vote are written to the watermark before the node sends them in a response, so no acknowledged
/// vote is lost with the end of the log.
fn check_watermark(group: GroupId, state: &mut LogState, mark: &WatermarkRecord) -> Result<(), OpenError> {
    let acknowledged = mark.hard_state;
    let found = state.hard_state;
    let is_older = found.term < acknowledged.term || found == HardState { voted_for: None, ..acknowledged };
    let mut is_cut = is_older && found != acknowledged;
    if is_older {
        state.hard_state = acknowledged;
    } else if found.term == acknowledged.term
        && acknowledged.voted_for.is_some_and(|vote| found.voted_for != Some(vote))
    {
        return Err(OpenError::ForeignVote { group, acknowledged, found });
    }
    let acknowledged = mark.position;
    match state.term_at(acknowledged.index) {
        Some(term) if acknowledged.term < term => {
            return Err(OpenError::ForeignAcknowledged { group, acknowledged });
        }
        // The log's entry at the acknowledged index has an older term than the watermark records. So the database lost
        // the truncation that removed this entry, and the entries written afterwards.
        Some(term) if term < acknowledged.term => is_cut = true,
        // The acknowledged entry is lost only if its index is past the end of the log. Otherwise it is present, or was
        // compacted and therefore committed.
        Some(_) | None => is_cut |= state.last.position.index < acknowledged.index,
    }
    state.lost_tail = mark.lost_tail.filter(|lost| !lost.is_recovered_by(state.last.position.term));
    if is_cut {
        state.lose_tail(acknowledged.index);
    }
    Ok(())
}

/// The watermark record for the current state of a group.
pub(crate) fn seen(state: &LogState) -> WatermarkRecord {
    let LogState { hard_state, lost_tail, last, .. } = *state;
    WatermarkRecord { stage: GroupCreationStage::Live, hard_state, position: last.position, lost_tail }
}

fn record_of((group, state): (&GroupId, &LogState)) -> (GroupId, GroupRecord) {
    (*group, GroupRecord { hard_state: state.hard_state, anchor: state.anchor, last: state.last })
}

fn audit_error(path: &Path, error: LogAuditError) -> OpenError {
    match error {
        LogAuditError::Damaged { group, index, what } => OpenError::Damaged { group, index, what },
        LogAuditError::ForeignKey => {
            OpenError::ForeignDatabase { path: path.to_path_buf(), what: "the database has an unknown key" }
        }
        LogAuditError::Failed(source) => OpenError::Database { path: path.to_path_buf(), source },
    }
}

fn newer(path: &Path, found: u32) -> OpenError {
    OpenError::Newer { path: path.to_path_buf(), found, known: directory::VERSION }
}

/// Replaces an empty `parent` with `.`. The parent of a relative path with a single component is the empty path, which
/// can't be opened.
fn named(parent: &Path) -> &Path {
    if parent.as_os_str().is_empty() { Path::new(".") } else { parent }
}
