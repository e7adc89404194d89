//! Why an operation on backups failed.

use std::io;

use blockraft_blocks::{Cid, Codec, Multihash};
use blockraft_objects::ObjectError;
use thiserror::Error;

/// The error of a source or a destination.
pub type ErrorSource = Box<dyn std::error::Error + Send + Sync>;

/// Why a backup operation failed. Backups that were intact before, and weren't selected for removal, are still intact.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum BackupError {
    /// A request to the object store failed.
    #[error(transparent)]
    Store(#[from] ObjectError),
    /// A temporary file failed.
    #[error("using a temporary file; set TMPDIR to a directory with free space")]
    Temporary(#[from] io::Error),
    /// The source failed.
    #[error("reading data from the cluster")]
    Source(#[source] ErrorSource),
    /// The restored data couldn't be written.
    #[error("writing the restored data")]
    Destination(#[source] ErrorSource),
    /// In every pass, the cluster's dump became unavailable or outdated before all its blocks were copied.
    #[error("the cluster changed faster than it was copied; repeat the backup, which keeps the copied blocks")]
    Outrun,
    /// The store holds no backup.
    #[error("there is no backup; check the folder, or the bucket and the prefix")]
    Empty,
    /// The store holds no backup with this id.
    #[error("there is no backup {id:?}")]
    Unknown {
        /// The id.
        id: String,
    },
    /// Every backup and restore point is later than the wanted time.
    #[error("no backup or restore point is that old; the oldest is {oldest}, whose id begins with its time in UTC")]
    TooEarly {
        /// The id of the oldest.
        oldest: String,
    },
    /// It can't be determined which backup is the newest.
    #[error(
        "specify a backup: the backups are of several clusters or bootstraps, or a clock or cluster was rolled back"
    )]
    Ambiguous,
    /// The manifest or the catalog of a backup can't be read.
    #[error("backup {id} can't be read, since {key} is damaged or missing")]
    Damaged {
        /// The backup.
        id: String,
        /// The object.
        key: String,
    },
    /// Blocks of a backup have no good copy in the store.
    #[error("packs are damaged or missing: no good copy of {} (blocks affected: {blocks})", Cid::v1(Codec::RAW, *first))]
    Incomplete {
        /// The number of such blocks that were found.
        blocks: u64,
        /// One of the blocks.
        first: Multihash,
    },
    /// The cluster had no good copy of blocks at the time of a backup.
    #[error("the cluster had lost {} before the backup (blocks affected: {blocks})", Cid::v1(Codec::RAW, *first))]
    Lost {
        /// The number of such blocks.
        blocks: u64,
        /// One of the blocks.
        first: Multihash,
    },
    /// A prune would keep a backup that lacks blocks, and perhaps remove the last complete one.
    #[error("nothing is pruned while backup {id}, which is retained, lacks blocks")]
    KeptIncomplete {
        /// The backup.
        id: String,
    },
    /// A newer release wrote an object.
    #[error("{key} has the format of a newer release: use that release")]
    Newer {
        /// The object.
        key: String,
    },
    /// The store holds the packs and checkpoints of a cluster.
    #[error("this is a cluster's own prefix, which only that cluster may change: keep backups in another location")]
    BucketOfCluster,
    /// The store holds no backups, but the checkpoints of several clusters or attachments.
    #[error("several cluster prefixes have checkpoints: specify one prefix")]
    SeveralPrefixes {
        /// The name of each prefix and the id of its newest checkpoint, oldest first.
        prefixes: Vec<(String, String)>,
    },
    /// All backups were removed while they were checked.
    #[error("the backups were replaced while they were checked; repeat the command")]
    Replaced,
    /// Another run holds a conflicting lock. A prune excludes all other writers.
    #[error("another backup command was active {seconds} s ago, and holds the lock {key}")]
    Locked {
        /// The lock.
        key: String,
        /// The time since the lock was renewed.
        seconds: u64,
    },
    /// Another run presumed this run dead, and removed its lock.
    #[error("another backup command broke this command's lock; check both clocks, and repeat the command")]
    LockLost,
    /// A new pack had different bytes when it was read back.
    #[error("{key} differs from what was just written: check the disks of the store")]
    NotStored {
        /// The object.
        key: String,
    },
    /// A task panicked, or the runtime is shutting down.
    #[error("a background task exited early")]
    Task(#[from] tokio::task::JoinError),
    /// The catalog of a backup is stored correctly, but a restore rejects its content.
    #[error("backup {id} can't be restored, because it was made from an inconsistent catalog")]
    Inconsistent {
        /// The backup.
        id: String,
        /// The reason for the rejection.
        source: ErrorSource,
    },
    /// A restore would reject the catalog of the source, so no backup was made.
    #[error("no backup was made, because the node's catalog is inconsistent")]
    InconsistentSource(#[source] ErrorSource),
    /// The store is encrypted, and no key was given.
    #[error("the backups are encrypted, and no key was given")]
    KeyMissing,
    /// The store is encrypted with another key.
    #[error("the backups are encrypted with a different key")]
    WrongKey,
    /// A key was given for a store with clear backups, or for the bucket of a cluster.
    #[error("an encryption key was given, but this location holds unencrypted data")]
    NotEncrypted,
}

impl BackupError {
    /// Whether a saved state is damaged. Trying again won't help, but another state may be intact.
    #[must_use]
    pub const fn is_damage(&self) -> bool {
        matches!(self, Self::Damaged { .. } | Self::Incomplete { .. } | Self::Lost { .. } | Self::Inconsistent { .. })
    }
}
