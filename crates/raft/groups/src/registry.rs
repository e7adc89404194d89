//! Records which members a host stores, and which it has deleted. The records are the names of directories.
//!
//! ```text
//! group-NAME-member-ID/     the member's data
//! group-NAME-deleted-ID/    empty; the group can return only with a higher id
//! lock
//! ```
//!
//! A deletion is one rename, so a crash leaves either the member's intact directory or its tombstone. All methods
//! block.

use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use blockraft_platform::{DataPathGuard, open_lock_file, sync_directory, sync_parent, sync_with_ancestors};
use blockraft_raft::internal::has_never_joined;
use blockraft_types::NodeId;
use parking_lot::Mutex;
use tracing::warn;

use crate::error::Error;

#[derive(Debug)]
pub(crate) struct GroupRegistry {
    root: PathBuf,
    records: Mutex<BTreeMap<String, GroupRecord>>,
    _lock: File,
    _data: DataPathGuard,
}

/// A host's record of one group.
#[derive(Clone, Copy, Debug, Default)]
struct GroupRecord {
    stored: Option<NodeId>,
    deleted: Option<NodeId>,
}

impl GroupRegistry {
    /// Creates the directory if necessary, locks it, and finishes interrupted deletions.
    pub(crate) fn open(root: &Path) -> Result<Self, Error> {
        Self::load(root).map_err(|source| Error::Directory { path: root.to_owned(), source })
    }

    fn load(root: &Path) -> io::Result<Self> {
        let root = std::path::absolute(root)?;
        fs::create_dir_all(&root)?;
        let lock = open_lock_file(&root.join("lock"))?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => io::Error::other("a running host or member uses this directory"),
            TryLockError::Error(error) => error,
        })?;
        // Sync the directory before reading the records from it: a killed process may have left an unsynced rename,
        // which a power cut could still undo.
        sync_with_ancestors(&root)?;
        let mut records = BTreeMap::<String, GroupRecord>::new();
        let paths = fs::read_dir(&root)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
        let mut found =
            Vec::from_iter(paths.iter().filter_map(|path| Some((parse(path.file_name()?.to_str()?)?, path))));
        // Process tombstones first, so that a deleted member's directory is ignored if a cancelled start has created it
        // again.
        found.sort_by_key(|((_, kind, _), _)| *kind != DELETED);
        for ((group, kind, id), path) in found {
            let record = records.entry(group.to_owned()).or_default();
            if kind == DELETED {
                record.deleted = record.deleted.max(Some(id));
                if let Err(error) = remove_contents(path) {
                    warn!(directory = %path.display(), %error, "deleted_group_not_emptied");
                }
            } else if record.deleted < Some(id) && record.stored.replace(id).is_some() {
                return Err(io::Error::other(format!("it has two members of the group `{group}`: move one away")));
            }
        }
        let data = DataPathGuard::mark_entries(&root, |name| name == "lock" || parse(name).is_some())?;
        Ok(Self { root, records: Mutex::new(records), _lock: lock, _data: data })
    }

    /// Returns the stored groups with their member ids. Omits members that have never joined their group: restarting
    /// one like an existing member could bootstrap an empty group.
    pub(crate) fn members(&self) -> Vec<(String, NodeId)> {
        let records = self.records.lock().clone();
        let stored = records.into_iter().filter_map(|(group, record)| Some((group, record.stored?)));
        stored.filter(|(group, id)| !lacks_group(&self.path(group, MEMBER, *id))).collect()
    }

    /// Returns the id and the directory of the group's stored member. Fails if its last member was deleted.
    pub(crate) fn find(&self, group: &str) -> Result<Option<(NodeId, PathBuf)>, Error> {
        match self.record(group) {
            GroupRecord { stored: Some(id), .. } => Ok(Some((id, self.path(group, MEMBER, id)))),
            GroupRecord { deleted: Some(deleted), .. } => Err(Error::Deleted { group: group.to_owned(), deleted }),
            GroupRecord { .. } => Ok(None),
        }
    }

    /// Returns the directory of a member, and creates it if the member is new. The caller must hold the group's
    /// exclusive lock.
    pub(crate) fn add(&self, group: &str, id: NodeId) -> Result<PathBuf, Error> {
        let path = self.path(group, MEMBER, id);
        match self.record(group) {
            GroupRecord { deleted: Some(deleted), .. } if id <= deleted => {
                return Err(Error::Deleted { group: group.to_owned(), deleted });
            }
            GroupRecord { stored: Some(stored), .. } if stored != id => {
                return Err(Error::OtherMember { group: group.to_owned(), stored });
            }
            _ => fs::create_dir_all(&path).map_err(|source| self.failed(source))?,
        }
        self.records.lock().entry(group.to_owned()).or_default().stored = Some(id);
        sync_parent(&path).map_err(|source| self.failed(source))?;
        Ok(path)
    }

    /// Deletes a member, or finishes its interrupted deletion. The caller must hold the group's exclusive lock.
    pub(crate) fn delete(&self, group: &str, id: NodeId) -> Result<(), Error> {
        let GroupRecord { stored, deleted } = self.record(group);
        let path = self.path(group, MEMBER, id);
        let tombstone = self.path(group, DELETED, id);
        match stored {
            // Check the directory's lock file too: a stopping member releases the group lock, by closing its transport,
            // before it releases its directory.
            Some(stored) if stored == id && is_locked(&path) => return Err(Error::InUse { group: group.to_owned() }),
            Some(stored) if stored == id => {
                fs::rename(path, &tombstone).map_err(|source| self.failed(source))?;
                self.records
                    .lock()
                    .insert(group.to_owned(), GroupRecord { stored: None, deleted: deleted.max(Some(id)) });
            }
            _ if deleted == Some(id) => {}
            _ if Some(id) < deleted => return Ok(()),
            Some(stored) => return Err(Error::OtherMember { group: group.to_owned(), stored }),
            None => return Err(Error::Invalid(format!("this host has no member {id} of `{group}`: check the name"))),
        }
        sync_directory(&self.root).and_then(|()| remove_contents(&tombstone)).map_err(|source| self.failed(source))?;
        if let Some(earlier) = deleted.filter(|earlier| *earlier < id) {
            let _harmless_if_it_stays = fs::remove_dir(self.path(group, DELETED, earlier));
        }
        Ok(())
    }

    fn record(&self, group: &str) -> GroupRecord {
        self.records.lock().get(group).copied().unwrap_or_default()
    }

    fn path(&self, group: &str, kind: &str, id: NodeId) -> PathBuf {
        self.root.join(format!("group-{group}-{kind}-{}", id.0))
    }

    fn failed(&self, source: io::Error) -> Error {
        Error::Directory { path: self.root.clone(), source }
    }
}

/// Checks that a group name is safe to use in a file name on any file system, including case-insensitive ones.
pub(crate) fn check_name(group: &str) -> Result<(), Error> {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-_.".contains(&byte);
    if (1..=NAME_BYTES_MAX).contains(&group.len()) && group.bytes().all(is_allowed) {
        return Ok(());
    }
    let rule = "lower-case letters, digits, `-`, `_` or `.`";
    Err(Error::Invalid(format!("{group:?} can't name a group: use 1 to {NAME_BYTES_MAX} {rule}")))
}

/// Parses a directory name made by [`GroupRegistry::path`] into the group, the kind and the member id. Returns `None`
/// for any other name, such as a copy called `…-member-1.old`.
fn parse(name: &str) -> Option<(&str, &str, NodeId)> {
    let (rest, digits) = name.strip_prefix("group-")?.rsplit_once('-')?;
    let (group, kind) = rest.rsplit_once('-')?;
    let id = digits.parse::<u64>().ok().filter(|id| id.to_string() == digits)?;
    ([MEMBER, DELETED].contains(&kind) && check_name(group).is_ok()).then_some((group, kind, NodeId(id)))
}

/// Whether a `RaftNode` was started in the directory, or in one directly below it, but has never joined or bootstrapped
/// a group.
fn lacks_group(directory: &Path) -> bool {
    let mut children = fs::read_dir(directory).into_iter().flatten().flatten();
    has_never_joined(directory) || children.any(|child| has_never_joined(&child.path()))
}

/// Whether a `RaftNode` has the directory open.
fn is_locked(directory: &Path) -> bool {
    File::open(directory.join("lock")).is_ok_and(|lock| matches!(lock.try_lock(), Err(TryLockError::WouldBlock)))
}

fn remove_contents(directory: &Path) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() { fs::remove_dir_all(entry.path())? } else { fs::remove_file(entry.path())? }
    }
    Ok(())
}

const MEMBER: &str = "member";
const DELETED: &str = "deleted";

const NAME_BYTES_MAX: usize = 100;
