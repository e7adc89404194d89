//! Opens a member's log in one call, and formats it first if it doesn't exist yet.

use std::path::Path;

use blockraft_log::{Cause, DataDamageError};

use crate::config::RocksLogConfig;
use crate::engine;
use crate::open::{FormatError, OpenError};
use crate::store::RocksLog;

impl RocksLog {
    /// Returns a blocking function that opens the log in a directory, after formatting the directory if it has no log.
    ///
    /// The log can be reopened after a power cut or a process crash, even one during formatting. A log that is damaged,
    /// or has lost acknowledged entries, is refused and never formatted.
    ///
    /// A wiped directory gives an empty log, with which an existing member must not vote. `RaftNode` of `blockraft-raft`
    /// refuses that; other callers have to check that the log has their group.
    pub fn opener() -> impl FnOnce(&Path) -> Result<Self, Cause> + Send + 'static {
        |path| {
            let log = open_or_format(path)?;
            engine::separate_large_entries(&log.shared.db)?;
            Ok(log)
        }
    }
}

fn open_or_format(path: &Path) -> Result<RocksLog, Cause> {
    // Refuse to open a log that has lost its end: opening it would discard the bytes after the damage, which may be the
    // only copy.
    let open = || RocksLog::open_although(path, RocksLogConfig::default(), |_, _| Err(REMEDY.into()));
    match open() {
        Err(OpenError::Missing { .. }) => match RocksLog::format(path) {
            Ok(()) => Ok(open()?),
            Err(FormatError::Formatted { path }) => Err(damaged(OpenError::NotALog { path })),
            Err(error) => Err(error.into()),
        },
        Err(error @ OpenError::VersionRecordDamaged { .. }) => Err(damaged(error)),
        Err(error) if error.is_damage() => Err(damaged(error)),
        Err(
            error @ (OpenError::LostTail { .. }
            | OpenError::LostGroup { .. }
            | OpenError::ForeignAcknowledged { .. }
            | OpenError::ForeignVote { .. }),
        ) => Err(DataDamageError::new(error).into()),
        opened => Ok(opened?),
    }
}

fn damaged(source: OpenError) -> Cause {
    DataDamageError::new(DamagedLogError { source }).into()
}

#[derive(Debug, thiserror::Error)]
#[error("the log is damaged: {REMEDY}")]
struct DamagedLogError {
    source: OpenError,
}

const REMEDY: &str =
    "check the disk, remove this member from its cluster, and add one with a new id and an empty directory";
