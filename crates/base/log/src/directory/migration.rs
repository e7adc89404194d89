//! Replaces the log of one engine with a copy in another, in the same directory.
//!
//! The copy is built in a subdirectory, and its files are then moved beside those of the old log. Replacing `FORMAT` is
//! the commit point: before it only the old engine opens the directory, and afterwards only the new one. The directory
//! never looks empty.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::Path;

use blockraft_platform::sync_directory;
use blockraft_types::{GroupId, PersistBatchNumber, PersistTicket};
use thiserror::Error;

use crate::directory::engine::DirectoryLogEngine;
use crate::directory::format::{FORMAT, LOCK, is_of_other_engine};
use crate::directory::locked::names;
use crate::{Cause, LogStore, LogWriteBatch};

/// Opens the log at `path` with `open`. If it belongs to another engine, migrates it first, reading it with `open_old`.
pub fn open_or_migrate<Old: LogStore, New: LogStore>(
    path: &Path,
    engine: DirectoryLogEngine,
    open: impl Fn(&Path) -> Result<New, Cause>,
    open_old: impl FnOnce(&Path) -> Result<Old, Cause>,
) -> Result<New, Cause> {
    // Migrate only if `FORMAT` is a valid record of another engine. Without a record, `open_old` might create an empty
    // log, which would then replace the real one. A damaged or unreadable record is reported by `open` below.
    if fs::read(path.join(FORMAT)).is_ok_and(|record| is_of_other_engine(engine, &record)) {
        let old = open_old(path).map_err(MigrationError::Open)?;
        // Check that `open_old` locked this directory; otherwise it opened some other log. That lock keeps other
        // processes out until the migration commits.
        if !is_locked(path)? {
            return Err(MigrationError::OtherLog.into());
        }
        migrate(&old, path, engine, &open).map_err(MigrationError::Copy)?;
    }
    let log = open(path)?;
    // Remove the staging directory and the old engine's files on every open, since an earlier process may have been
    // killed right after committing a migration.
    remove_all(path, |name| name == STAGING || engine.is_foreign(name))?;
    Ok(log)
}

/// Whether one of this project's engines has the directory open.
fn is_locked(path: &Path) -> io::Result<bool> {
    let shared = if cfg!(windows) { path.join(LOCK) } else { path.to_owned() };
    for lock in [shared, path.join(DirectoryLogEngine::ROCKSDB_LOCK)] {
        let Some(file) = if_found(File::open(lock))? else { continue };
        match file.try_lock_shared() {
            Ok(()) => file.unlock()?,
            Err(TryLockError::WouldBlock) => return Ok(true),
            Err(TryLockError::Error(error)) => return Err(error),
        }
    }
    Ok(false)
}

fn migrate<New: LogStore>(
    old: &dyn LogStore,
    path: &Path,
    engine: DirectoryLogEngine,
    open: impl Fn(&Path) -> Result<New, Cause>,
) -> Result<(), Cause> {
    // Discard what an interrupted migration left behind: the old engine may have changed the log since.
    remove_all(path, |name| name == STAGING || engine.owns(name))?;
    let staging = path.join(STAGING);
    let copied = open(&staging).and_then(|mut new| old.groups().into_iter().try_for_each(|id| copy(old, &mut new, id)));
    // Remove the partial copy on failure: if the disk is full, the old engine needs the space.
    copied.inspect_err(|_| drop(fs::remove_dir_all(&staging)))?;
    for name in names(&staging)?.iter().filter(|name| engine.owns(name)) {
        fs::rename(staging.join(name), path.join(name))?;
    }
    sync_directory(&staging)?;
    sync_directory(path)?;
    fs::rename(staging.join(FORMAT), path.join(FORMAT))?;
    sync_directory(path)?;
    Ok(sync_directory(&staging)?)
}

/// Copies a group's term, vote, anchor and entries.
fn copy(old: &dyn LogStore, new: &mut dyn LogStore, group: GroupId) -> Result<(), Cause> {
    let state = old.load(group)?.ok_or(MigrationError::Differs { group })?;
    if state.lost_tail.is_some() {
        return Err(MigrationError::LostTail { group }.into());
    }
    new.create_group(group, state.anchor)?;
    let reader = old.reader();
    let mut copied = state.anchor.position.index;
    for number in 1.. {
        let entries = reader.entries(group, copied.next(), state.last.position.index, BATCH_BYTES)?;
        let last = entries.last().map(|entry| entry.head.position.index);
        let ticket = PersistTicket::new(group, PersistBatchNumber(number));
        new.persist(vec![LogWriteBatch { ticket, hard_state: Some(state.hard_state), truncate_from: None, entries }])?;
        let Some(last) = last else { break };
        copied = last;
    }
    if new.load(group)? == Some(state) { Ok(()) } else { Err(MigrationError::Differs { group }.into()) }
}

fn remove_all(path: &Path, is_obsolete: impl Fn(&str) -> bool) -> io::Result<()> {
    for name in names(path)?.iter().filter(|name| is_obsolete(name)) {
        let path = path.join(name);
        if fs::symlink_metadata(&path)?.is_dir() { fs::remove_dir_all(path)? } else { fs::remove_file(path)? }
    }
    Ok(())
}

fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

#[derive(Debug, Error)]
enum MigrationError {
    #[error("the log can't be migrated, because the previous engine can't open it")]
    Open(#[source] Cause),
    #[error(
        "the log can't be migrated, because the previous engine opened another log: pass the `opener()` of `FileLog`, \
         `RedbLog` or `RocksLog`, or a function that opens the path that it is given"
    )]
    OtherLog,
    #[error("the log migration failed without losing data: fix the cause, and start again")]
    Copy(#[source] Cause),
    #[error("the log of group {group} lacks its last entries: keep the previous engine until the member catches up")]
    LostTail { group: GroupId },
    #[error("the copy of group {group} differs from the original")]
    Differs { group: GroupId },
}

const STAGING: &str = "migration";
const BATCH_BYTES: u64 = 4 << 20;
