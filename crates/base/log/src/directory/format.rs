//! Reads and writes the version record (the file `FORMAT`), and creates new logs.

use std::io;

use crate::Cause;
use crate::directory::engine::DirectoryLogEngine;
use crate::directory::volume::LogFileSystem;

/// Returns the log's format version, which is at most `latest`.
///
/// In an unused directory, it first creates a log of version 1: `create` makes the engine's files and syncs their content.
///
/// If `create` fails, its error is returned in the inner `Result`.
pub fn open_format<E>(
    volume: &dyn LogFileSystem,
    engine: DirectoryLogEngine,
    latest: u32,
    create: impl FnOnce() -> Result<(), E>,
) -> Result<Result<u32, E>, OpenDirectoryError> {
    let names = volume.names()?;
    if !names.iter().any(|name| name == FORMAT) {
        let was_interrupted = names.iter().any(|name| name == UNFINISHED);
        let is_leftover = |name: &str| was_interrupted && (name == UNFINISHED || engine.owns(name));
        if !names.iter().all(|name| name == "lost+found" || name == LOCK || is_leftover(name)) {
            return Err(without_record(&names, "is missing"));
        }
        volume.create(UNFINISHED, record(engine, 1).as_bytes())?;
        volume.sync()?;
        if let Err(error) = create() {
            return Ok(Err(error));
        }
        volume.sync()?;
        volume.rename(UNFINISHED, FORMAT)?;
    }
    let unreadable =
        |error: io::Error| io::Error::new(error.kind(), format!("the file `{FORMAT}` can't be read: {error}"));
    let record = volume.read(FORMAT, RECORD_BYTES_MAX).map_err(unreadable)?;
    if is_of_other_engine(engine, &record) {
        return Err(OpenDirectoryError::Foreign);
    }
    let found = version(engine, &record).ok_or_else(|| without_record(&names, "is empty or garbled"))?;
    if latest < found {
        return Err(OpenDirectoryError::Newer { found });
    }
    // Sync the directory on every open, since the process that renamed `FORMAT` into place may have been killed before
    // syncing it.
    volume.sync()?;
    Ok(Ok(found))
}

/// The error for a directory that contains the files `names`, but no engine's version record.
fn without_record(names: &[String], defect: &str) -> OpenDirectoryError {
    if names.iter().any(|name| DirectoryLogEngine::is_log_file(name)) {
        OpenDirectoryError::Damaged(format!("its version record, the file `{FORMAT}`, {defect}").into())
    } else {
        OpenDirectoryError::Foreign
    }
}

/// Raises the format version durably. From then on, releases that don't know it refuse the log.
pub fn raise_format(volume: &dyn LogFileSystem, engine: DirectoryLogEngine, version: u32) -> io::Result<()> {
    // Don't use the temporary name of a new log's record (`UNFINISHED`) here. If that file were left over and `FORMAT`
    // were lost, the log would look like an interrupted creation, and be replaced by an empty one.
    volume.create(RAISED, record(engine, version).as_bytes())?;
    volume.rename(RAISED, FORMAT)?;
    volume.sync()
}

/// Why a directory wasn't opened. Each engine has its own public error, which says what to do.
#[derive(Debug)]
#[expect(clippy::exhaustive_enums, reason = "only our own crates of the same version use it")]
pub enum OpenDirectoryError {
    /// The log is open already.
    Locked,
    /// The directory holds the log of another engine, or something else.
    Foreign,
    /// A later release wrote the log.
    Newer {
        /// The log's format version.
        found: u32,
    },
    /// The log is corrupt, or has lost its version record or acknowledged writes.
    Damaged(Cause),
    /// A file system operation failed.
    Io(io::Error),
}

impl From<io::Error> for OpenDirectoryError {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

fn record(engine: DirectoryLogEngine, version: u32) -> String {
    format!("{}{version}\n", engine.prefix())
}

/// Whether an engine of this project other than `engine` wrote the version record `record`. A record that no engine
/// recognizes counts as damaged instead.
pub(crate) fn is_of_other_engine(engine: DirectoryLogEngine, record: &[u8]) -> bool {
    let is_of = |other| other != engine && version(other, record).is_some();
    record.starts_with(DirectoryLogEngine::ROCKSDB_RECORD_START)
        || is_of(DirectoryLogEngine::File)
        || is_of(DirectoryLogEngine::Redb)
}

/// Parses the format version from the contents of a `FORMAT` file. `None` unless it is a valid record of `engine`.
fn version(engine: DirectoryLogEngine, record: &[u8]) -> Option<u32> {
    str::from_utf8(record).ok()?.trim_end().strip_prefix(engine.prefix())?.parse().ok().filter(|version| *version != 0)
}

pub(crate) const FORMAT: &str = "FORMAT";
pub(crate) const LOCK: &str = "log.lock";
const UNFINISHED: &str = "FORMAT.new";
const RAISED: &str = "FORMAT.next";
const RECORD_BYTES_MAX: u64 = 4096;
