//! Distinguishes RocksDB's errors for corruption from its transient errors.

use std::io;
use std::path::Path;

use blockraft_platform::{DEVICE_ERRORS, DatabaseHealth, Errno, FailureKind};
use blockraft_table::table::Cause;
use rocksdb::ErrorKind;

/// The health of the RocksDB database in the directory `path`, including damage that an earlier process recorded.
#[must_use]
pub fn health_of(path: &Path) -> DatabaseHealth {
    DatabaseHealth::new(path, classify_failure)
}

/// What an error of RocksDB says about the database's files.
#[must_use]
pub fn classify_failure(cause: &Cause) -> FailureKind {
    let kind = cause.downcast_ref::<rocksdb::Error>().map(rocksdb::Error::kind);
    let is_wrong = matches!(kind, Some(ErrorKind::Corruption | ErrorKind::InvalidArgument | ErrorKind::NotSupported));
    // Don't count a transient system error, such as too many open files, as damage: RocksDB also reports a file that it
    // can't access as corruption.
    let is_transient = TRANSIENT.iter().any(|errno| names(cause, *errno));
    if DEVICE_ERRORS.iter().any(|errno| names(cause, *errno)) {
        FailureKind::Device
    } else if !is_transient && (is_wrong || names(cause, Errno::NOENT)) {
        FailureKind::Damage
    } else {
        FailureKind::Other
    }
}

/// Whether the message of `cause` contains the description of `errno`. RocksDB reports system errors only as text.
fn names(cause: &Cause, errno: Errno) -> bool {
    let text = io::Error::from(errno).to_string();
    cause.to_string().contains(text.split_once(" (").map_or(text.as_str(), |(words, _)| words))
}

const TRANSIENT: [Errno; 4] = [Errno::ACCESS, Errno::MFILE, Errno::NFILE, Errno::NOMEM];

#[cfg(test)]
mod tests;
