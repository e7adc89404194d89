//! What a store learns about its member at the start, and the file `store-record`, in which it keeps a record of its own.

use core::fmt::{self, Write};
use core::time::Duration;
use std::io;
use std::sync::{Arc, Weak};

use blockraft_types::{Membership, NodeId};

use crate::app::App;
use crate::external::ExternalStore;
use crate::snapshot::{Snapshot, encode};
use crate::storage::checked_file;
use crate::storage::files::{Files, if_found};
use crate::storage::identity::{Identity, birth};

/// The member to which an [`ExternalStore`] is attached.
#[derive(Debug)]
#[non_exhaustive]
pub struct Attachment {
    /// Differs between any two groups, also between a group and one that was restored from its backup.
    pub group: String,
    /// The member's id.
    pub member: NodeId,
    /// Whether the member was one of those that bootstrapped the group. Otherwise it joined later.
    pub is_founder: bool,
    /// What the store has last [saved](StoreRecord::save). It is empty in a new directory, and `None` in one of blockraft 0.6
    /// or earlier.
    pub saved_record: Option<Vec<u8>>,
    /// Where the store keeps its record.
    pub record: StoreRecord,
    /// Whether the member saves its state as full snapshots, which contain the blocks.
    pub saves_blocks: bool,
    /// Whether the member runs its application on threads that may block. A member in memory has none.
    pub has_threads: bool,
    /// The member's [`request_timeout`](crate::RaftConfig::request_timeout).
    pub request_timeout: Duration,
    /// The member's [`max_log_bytes`](crate::RaftConfig::max_log_bytes).
    pub max_log_bytes: u64,
}

/// A small record in the member's directory, which belongs to its store and isn't replicated.
pub struct StoreRecord(Weak<dyn Files>);

impl StoreRecord {
    /// Replaces the record atomically and durably. Blocks.
    ///
    /// # Errors
    /// The write failed, or the member has stopped.
    pub fn save(&self, record: &[u8]) -> io::Result<()> {
        let files = self.0.upgrade().ok_or_else(|| io::Error::other("the member has stopped"))?;
        write(files.as_ref(), record)
    }
}

impl fmt::Debug for StoreRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoreRecord").finish_non_exhaustive()
    }
}

/// The settings that a store shares with its member.
#[derive(Clone, Copy)]
pub(crate) struct StoreLimits {
    pub(crate) request_timeout: Duration,
    pub(crate) max_log_bytes: u64,
}

/// Writes the empty record. This must precede the recording of the group, since a group without a record is a released one.
pub(crate) fn mark_new(files: &dyn Files) -> io::Result<()> {
    write(files, &[])
}

pub(crate) fn attach<A: App>(
    store: &dyn ExternalStore,
    app: &mut A,
    files: &Arc<dyn Files>,
    identity: &Identity,
    genesis: &Membership,
    limits: StoreLimits,
) -> io::Result<()> {
    let read = || {
        checked_file::verify(files.as_ref(), NAME)?;
        Ok(checked_file::open::<Vec<u8>>(files.as_ref(), NAME)?.0)
    };
    let mut group = String::new();
    for byte in encode(&birth(genesis).chain)? {
        write!(group, "{byte:02x}").map_err(io::Error::other)?;
    }
    store.attach(Attachment {
        group,
        member: identity.node,
        is_founder: genesis.incarnation(identity.node).is_some(),
        saved_record: if_found(read())?,
        record: StoreRecord(Arc::downgrade(files)),
        saves_blocks: app.database().is_none() && app.local_snapshot().is_none(),
        has_threads: files.blocks(),
        request_timeout: limits.request_timeout,
        max_log_bytes: limits.max_log_bytes,
    })
}

fn write(files: &dyn Files, record: &[u8]) -> io::Result<()> {
    checked_file::write(files, NAME, &record.to_vec(), Snapshot::of_bytes(|_| Ok(()))).map(drop)
}

const NAME: &str = "store-record";
