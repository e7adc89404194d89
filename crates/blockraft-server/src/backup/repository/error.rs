//! Why an operation on backups failed.

use std::io;

use blockraft_blocks::{Cid, Codec, Multihash};
use blockraft_objects::ObjectError;
use thiserror::Error;

/// An error from the cluster that is backed up, or from the destination of a restore.
pub type ErrorSource = Box<dyn std::error::Error + Send + Sync>;

/// Why a backup operation failed. Backups that were intact before, and weren't selected for removal, are still intact.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum BackupError {
    /// A request to the object store failed.
    #[error(transparent)]
    Store(#[from] ObjectError),
    /// Reading or writing a temporary file failed.
    #[error("using a temporary file; set TMPDIR to a directory with free space")]
    Temporary(#[from] io::Error),
    /// Reading from the cluster that is being backed up failed.
    #[error("reading data from the cluster")]
    Source(#[source] ErrorSource),
    /// The restored data couldn't be written.
    #[error("writing the restored data")]
    Destination(#[source] ErrorSource),
    /// In every attempt, the cluster's catalog dump became unavailable or outdated before all its blocks were copied.
    #[error("the cluster changed faster than it was copied; repeat the backup, which keeps the copied blocks")]
    Outrun,
    /// The store holds no backup.
    #[error("there is no backup; check the folder, or the bucket and the prefix")]
    Empty,
    /// The store holds no backup with this id.
    #[error("there is no backup {id:?}")]
    Unknown {
        /// The requested backup id.
        id: String,
    },
    /// Every backup and restore point is later than the wanted time.
    #[error("no backup or restore point is that old; the oldest is {oldest}, whose id begins with its time in UTC")]
    TooEarly {
        /// The id of the oldest backup or restore point.
        oldest: String,
    },
    /// No backup was specified, and the newest one can't be determined.
    #[error(
        "specify a backup: the backups are of several clusters or bootstraps, or a clock or cluster was rolled back"
    )]
    Ambiguous,
    /// The manifest or the catalog of a backup can't be read.
    #[error("backup {id} can't be read, since {key} is damaged or missing")]
    Damaged {
        /// The id of the unreadable backup.
        id: String,
        /// The key of the damaged or missing object.
        key: String,
    },
    /// Some blocks of a backup have no intact copy in the store.
    #[error("packs are damaged or missing: no good copy of {} (blocks affected: {blocks})", Cid::v1(Codec::RAW, *first))]
    Incomplete {
        /// The number of missing or damaged blocks that were found.
        blocks: u64,
        /// One of the missing or damaged blocks.
        first: Multihash,
    },
    /// The cluster itself had no intact copy of some blocks when the backup was made.
    #[error("the cluster had lost {} before the backup (blocks affected: {blocks})", Cid::v1(Codec::RAW, *first))]
    Lost {
        /// The number of lost blocks.
        blocks: u64,
        /// One of the lost blocks.
        first: Multihash,
    },
    /// A prune was refused, because it would keep a backup that lacks blocks, and might remove the last complete one.
    #[error("nothing is pruned while backup {id}, which is retained, lacks blocks")]
    KeptIncomplete {
        /// The id of the incomplete backup.
        id: String,
    },
    /// An object has the format of a newer release.
    #[error("{key} has the format of a newer release: use that release")]
    Newer {
        /// The key of the object with the newer format.
        key: String,
    },
    /// The location is a cluster's own bucket prefix, with its packs and checkpoints. Backup commands must not write to
    /// it.
    #[error("this is a cluster's own prefix, which only that cluster may change: keep backups in another location")]
    BucketOfCluster,
    /// The store has no backups, but has checkpoints under several prefixes: from several clusters, or from a cluster
    /// that was attached to the bucket more than once.
    #[error("several cluster prefixes have checkpoints: specify one prefix")]
    SeveralPrefixes {
        /// The name of each prefix and the id of its newest checkpoint, oldest first.
        prefixes: Vec<(String, String)>,
    },
    /// All backups were removed while they were being verified.
    #[error("the backups were replaced while they were checked; repeat the command")]
    Replaced,
    /// Another backup command holds a conflicting lock. A prune excludes all other writers.
    #[error("another backup command was active {seconds} s ago, and holds the lock {key}")]
    Locked {
        /// The object key of the conflicting lock.
        key: String,
        /// The number of seconds since the other command last renewed its lock.
        seconds: u64,
    },
    /// Another backup command presumed this one dead, and removed its lock.
    #[error("another backup command broke this command's lock; check both clocks, and repeat the command")]
    LockLost,
    /// A new pack had different bytes when it was read back.
    #[error("{key} differs from what was just written: check the disks of the store")]
    NotStored {
        /// The object key of the pack.
        key: String,
    },
    /// A task panicked, or the runtime is shutting down.
    #[error("a background task exited early")]
    Task(#[from] tokio::task::JoinError),
    /// The catalog of a backup is stored correctly, but a restore rejects its content.
    #[error("backup {id} can't be restored, because it was made from an inconsistent catalog")]
    Inconsistent {
        /// The id of the inconsistent backup.
        id: String,
        /// Why a restore rejects the catalog.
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
    /// An encryption key was given for a store with unencrypted backups, or for a cluster's bucket.
    #[error("an encryption key was given, but this location holds unencrypted data")]
    NotEncrypted,
}

impl BackupError {
    /// Whether the error means that a backup, checkpoint or restore point is damaged. Retrying won't help, but another
    /// one may be intact.
    #[must_use]
    pub const fn is_damage(&self) -> bool {
        matches!(self, Self::Damaged { .. } | Self::Incomplete { .. } | Self::Lost { .. } | Self::Inconsistent { .. })
    }
}
