//! Initializes the catalog's RocksDB directory, and checks its version record when it is opened.

use std::io;
use std::path::{Path, PathBuf};

use blockraft_table_rocksdb::{MissingDatabasePolicy, RocksTable};
use rocksdb::{ErrorKind, IteratorMode, WriteOptions};
use thiserror::Error;

use crate::options::{OPEN_FILES_MAX, RocksTableOptions};

/// Why a catalog table could not be created in a directory.
///
/// Any key-value pairs already in the directory are unchanged.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum CreateTableError {
    /// The directory already holds a table.
    #[error("{path} already holds a catalog table")]
    Exists {
        /// The directory.
        path: PathBuf,
    },
    /// The directory holds a database that is not a catalog's.
    #[error("{path} holds a database that is not a catalog table")]
    Foreign {
        /// The directory.
        path: PathBuf,
    },
    /// The directory is open in another process, or in this process.
    #[error("{path} is in use")]
    Locked {
        /// The directory.
        path: PathBuf,
    },
    /// RocksDB failed.
    #[error("can't create a catalog table at {path}")]
    Failed {
        /// The directory.
        path: PathBuf,
        /// The error of RocksDB.
        #[source]
        source: rocksdb::Error,
    },
}

/// Why a table could not be opened.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum OpenError {
    /// The directory holds no database.
    #[error("{path} holds no catalog table")]
    Missing {
        /// The directory.
        path: PathBuf,
    },
    /// The directory could not be examined.
    #[error("can't check for a catalog table at {path}")]
    Unreachable {
        /// The directory.
        path: PathBuf,
        /// The error of the operating system.
        #[source]
        source: io::Error,
    },
    /// The directory holds a database that isn't a catalog table, or whose initialization was interrupted.
    #[error("{path} holds a database that is not a catalog table")]
    Foreign {
        /// The directory.
        path: PathBuf,
    },
    /// The table has a version record, but that record is garbled.
    #[error("the version record of the catalog table at {path} is damaged")]
    VersionRecordDamaged {
        /// The directory.
        path: PathBuf,
    },
    /// Another release wrote the table, in a version that this release can't read.
    #[error("{path} holds a catalog table of version {found}, only version {supported} is supported")]
    Version {
        /// The directory.
        path: PathBuf,
        /// The version found.
        found: u32,
        /// The version that this release reads.
        supported: u32,
    },
    /// The directory is open in another process, or in this process.
    #[error("{path} is in use")]
    Locked {
        /// The directory.
        path: PathBuf,
    },
    /// RocksDB found damage.
    #[error("the catalog table at {path} is damaged")]
    Damaged {
        /// The directory.
        path: PathBuf,
        /// The error of RocksDB.
        #[source]
        source: rocksdb::Error,
    },
    /// RocksDB failed in another way.
    #[error("can't open the catalog table at {path}")]
    Failed {
        /// The directory.
        path: PathBuf,
        /// The error of RocksDB.
        #[source]
        source: rocksdb::Error,
    },
}

/// Creates the database at `path`, writes its version record, and returns it as a table.
pub(crate) fn create(path: &Path, options: &RocksTableOptions) -> Result<RocksTable, CreateTableError> {
    let failed = |source: rocksdb::Error| match failure_kind(&source) {
        OpenFailureKind::Locked => CreateTableError::Locked { path: path.into() },
        OpenFailureKind::Damage | OpenFailureKind::Other => CreateTableError::Failed { path: path.into(), source },
    };
    let table = RocksTable::open(path, &options.with_open_files(OPEN_FILES_MAX), MissingDatabasePolicy::Made)
        .map_err(failed)?;
    let database = table.database();
    if database.get_pinned(VERSION_KEY).map_err(failed)?.is_some() {
        return Err(CreateTableError::Exists { path: path.into() });
    }
    // Refuse a database that has data but no version record. An empty one is new, or was left by an interrupted
    // `create`, and is initialized below.
    if let Some(first) = database.iterator(IteratorMode::Start).next() {
        first.map_err(failed)?;
        return Err(CreateTableError::Foreign { path: path.into() });
    }
    let mut options = WriteOptions::default();
    options.disable_wal(true);
    database.put_opt(VERSION_KEY, version_record(VERSION), &options).map_err(failed)?;
    database.flush().map_err(failed)?;
    Ok(table.behind(KEY_PREFIX))
}

/// Opens the existing database at `path` as a table, and checks its version record.
pub(crate) fn open(path: &Path, options: &RocksTableOptions, open_files_max: u32) -> Result<RocksTable, OpenError> {
    let exists = path.join("CURRENT").try_exists();
    if !exists.map_err(|source| OpenError::Unreachable { path: path.into(), source })? {
        return Err(OpenError::Missing { path: path.into() });
    }
    let failed = |source: rocksdb::Error| match failure_kind(&source) {
        OpenFailureKind::Locked => OpenError::Locked { path: path.into() },
        OpenFailureKind::Damage => OpenError::Damaged { path: path.into(), source },
        OpenFailureKind::Other => OpenError::Failed { path: path.into(), source },
    };
    let table = RocksTable::open(path, &options.with_open_files(open_files_max), MissingDatabasePolicy::Refused)
        .map_err(failed)?;
    let record = table.database().get(VERSION_KEY).map_err(failed)?;
    match record.as_deref().and_then(version_of) {
        Some(VERSION) => Ok(table.behind(KEY_PREFIX)),
        Some(found) => Err(OpenError::Version { path: path.into(), found, supported: VERSION }),
        None if record.is_some() => Err(OpenError::VersionRecordDamaged { path: path.into() }),
        None => Err(OpenError::Foreign { path: path.into() }),
    }
}

enum OpenFailureKind {
    Locked,
    Damage,
    Other,
}

fn failure_kind(error: &rocksdb::Error) -> OpenFailureKind {
    match error.kind() {
        ErrorKind::IOError if is_held_by_somebody(error.as_ref()) => OpenFailureKind::Locked,
        ErrorKind::Corruption => OpenFailureKind::Damage,
        _ => OpenFailureKind::Other,
    }
}

/// Whether a RocksDB error message says that this process or another one holds the lock. RocksDB has no error kind for
/// that.
///
/// Only the start and the end of the message are matched, since the middle is an arbitrary file name. The start alone
/// isn't enough: other locking errors, such as those of network file systems without locks, begin with the same text.
fn is_held_by_somebody(message: &str) -> bool {
    message.starts_with("IO error: lock hold by current process")
        || message.starts_with("IO error: While lock file") && message.ends_with("Resource temporarily unavailable")
}

fn version_record(version: u32) -> Vec<u8> {
    [VERSION_MAGIC, &version.to_le_bytes()].concat()
}

fn version_of(record: &[u8]) -> Option<u32> {
    let version = record.strip_prefix(VERSION_MAGIC)?;
    Some(u32::from_le_bytes(version.try_into().ok()?))
}

/// The key of the version record. It sorts before all of the table's keys, which begin with [`KEY_PREFIX`].
const VERSION_KEY: &[u8] = b"\x00version";

const VERSION_MAGIC: &[u8] = b"blockraft catalog table ";

const VERSION: u32 = 1;

/// The first byte of every key of the table.
const KEY_PREFIX: u8 = 1;

#[cfg(test)]
mod tests {
    use super::is_held_by_somebody;

    #[test]
    fn only_a_held_lock_is_called_held() {
        let locking = |reason: &str| format!("IO error: While lock file: /data/catalog/LOCK: {reason}");
        assert!(is_held_by_somebody(&locking("Resource temporarily unavailable")));
        assert!(!is_held_by_somebody(&locking("No locks available")));
    }
}
