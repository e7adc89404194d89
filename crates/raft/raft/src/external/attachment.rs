//! The information that a block store gets about its member at the start, and the file `store-record`, in which the
//! store keeps its own record.

use core::fmt;
use core::time::Duration;
use std::io;
use std::sync::{Arc, Weak};

use blockraft_types::NodeId;

use crate::snapshot::Snapshot;
use crate::storage::checked_file;
use crate::storage::files::{FileStore, if_found};

/// Describes the member to which an [`ExternalStore`](crate::ExternalStore) is attached.
#[derive(Debug)]
#[non_exhaustive]
pub struct StoreAttachment {
    /// The group's unique name. A group that was restored from a backup has a different name than the original.
    pub group: String,
    /// The member's id.
    pub member: NodeId,
    /// Whether the member was one of those that bootstrapped the group. Otherwise it joined later.
    pub is_initial_member: bool,
    /// Whether the program has called [`take_over_store`](crate::Builder::take_over_store).
    pub takes_over_store: bool,
    /// The record that the store last [saved](LocalStoreRecord::save). It is empty in a new directory, and `None` in a
    /// directory created by blockraft 0.6 or earlier.
    pub saved_record: Option<Vec<u8>>,
    /// The handle through which the store saves its local record in the member's directory.
    pub record: LocalStoreRecord,
    /// Whether the member saves its state as full snapshots, which contain the blocks.
    pub saves_blocks: bool,
    /// Whether the member runs its application on threads that may block. A member in memory has none.
    pub has_threads: bool,
    /// The member's [`request_timeout`](crate::RaftConfig::request_timeout).
    pub request_timeout: Duration,
    /// The member's [`max_log_bytes`](crate::RaftConfig::max_log_bytes).
    pub max_log_bytes: u64,
}

/// Describes a member that starts on an empty storage, so that its [`ExternalStore`](crate::ExternalStore) can refuse
/// to be used by it.
#[derive(Debug)]
#[non_exhaustive]
pub struct NewMemberInfo {
    /// The [group](StoreAttachment::group) that the member is about to join. `None` when checking whether it may
    /// bootstrap one.
    pub group: Option<String>,
    /// Whether the program has called [`take_over_store`](crate::Builder::take_over_store).
    pub takes_over_store: bool,
    /// Whether the member would bootstrap a single-node group although `Builder::bootstrap` wasn't called.
    pub bootstraps_implicitly: bool,
}

/// A small record in the member's directory, which belongs to its store and isn't replicated.
pub struct LocalStoreRecord(Weak<dyn FileStore>);

impl LocalStoreRecord {
    pub(crate) fn new(files: &Arc<dyn FileStore>) -> Self {
        Self(Arc::downgrade(files))
    }

    /// Replaces the record atomically and durably. This call blocks.
    ///
    /// # Errors
    /// The write failed, or the member has stopped.
    pub fn save(&self, record: &[u8]) -> io::Result<()> {
        let files = self.0.upgrade().ok_or_else(|| io::Error::other("the member has stopped"))?;
        write(files.as_ref(), record)
    }
}

impl fmt::Debug for LocalStoreRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LocalStoreRecord").finish_non_exhaustive()
    }
}

/// Writes an empty store record. Call this before storing the member's group: a directory with a group but no store
/// record is taken for one from an older release.
pub(crate) fn mark_new(files: &dyn FileStore) -> io::Result<()> {
    write(files, &[])
}

pub(crate) fn read_record(files: &dyn FileStore) -> io::Result<Option<Vec<u8>>> {
    if_found(checked_file::verify(files, NAME).and_then(|()| Ok(checked_file::open(files, NAME)?.0)))
}

fn write(files: &dyn FileStore, record: &[u8]) -> io::Result<()> {
    checked_file::write(files, NAME, &record.to_vec(), Snapshot::of_bytes(|_| Ok(()))).map(drop)
}

const NAME: &str = "store-record";
