//! The traits that a block store implements for its member.

use core::fmt;
use core::pin::Pin;
use core::sync::atomic::AtomicU64;
use std::io;
use std::sync::Arc;

use bytes::Bytes;

use crate::external::attachment::{NewMemberInfo, StoreAttachment};
use crate::external::command::{EncodedCommand, OriginalCommand};
use crate::external::peers::Peers;
use crate::external::report::StoreReport;
use crate::snapshot::Snapshot;

/// The boxed future that the methods of `ExternalStore` return.
pub type StoreFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// The interface through which a member controls its block store. The methods are listed in the order of a member's
/// lifecycle.
///
/// Handles of a stopped member keep this value, so it must not keep the store open. Only the methods that say so may block.
pub trait ExternalStore: Send + Sync + 'static {
    /// Checks whether a member on an empty storage may use this store. If not, returns the reason, with advice for the
    /// operator. Writes nothing. May block.
    ///
    /// # Errors
    /// The store failed. The member doesn't start.
    fn refusal_reason(&self, member: &NewMemberInfo) -> io::Result<Option<String>>;

    /// Ties the store to the member, before any state is restored or applied. May block.
    ///
    /// # Errors
    /// The store failed, or belongs to another group. The member doesn't start.
    fn attach(&self, member: StoreAttachment) -> io::Result<()>;

    /// Returns the store's background task. If the task ends, the member stops with its error. The member drops the
    /// task before a shutdown.
    fn run(&self, peers: Arc<Peers>) -> StoreFuture<io::Error>;

    /// Responds to a peer's [`Peers::ask`].
    fn respond(&self, request: Vec<u8>) -> StoreFuture<Bytes>;

    /// Returns the store's condition, which members use to decide whether to allow puts and membership changes.
    fn report(&self) -> StoreReport;

    /// Whether the volume with the stored state is nearly full, so that commands must not enlarge it. Called for each
    /// command.
    fn is_volume_full(&self) -> bool {
        false
    }

    /// Forgets which blocks are lost, and asks the peers for them again. A membership change calls it first.
    fn recheck_lost(&self);

    /// Whether the replicated state is still readable. Once this returns false, the member discards the results of
    /// reads.
    fn is_readable(&self) -> bool;

    /// Takes a snapshot that may omit block data. Returns `None` if the store doesn't offer one for `purpose`.
    fn snapshot_for(&self, purpose: SnapshotPurpose) -> Option<Snapshot>;

    /// See [`RaftNode::accept_store`](crate::RaftNode::accept_store). The member saves its state first. May block.
    ///
    /// # Errors
    /// The store or the member's directory failed.
    fn accept(&self) -> io::Result<()>;

    /// Notifies the store that the member is stopping. From now on, the member abandons a store call that outlasts the
    /// request timeout.
    fn stop(&self);

    /// Returns the work to finish before a clean shutdown. The member cancels it after the request timeout.
    fn finish(&self, peers: Arc<Peers>) -> StoreFuture<()>;
}

/// Tells a member how to handle the commands `C` of an [`ExternalStore`].
pub trait ExternalCommands<C>: ExternalStore {
    /// Whether `command` adds a block. It is then refused while a voter's store is full or may be unmounted.
    fn adds_blocks(&self, command: &C) -> bool;

    /// Refuses a command whose block the store can't take, before it is proposed.
    ///
    /// # Errors
    /// Why the store would reject the block.
    fn check(&self, _command: &C) -> io::Result<()> {
        Ok(())
    }

    /// Stores the blocks of `command`, whose log entry is being replaced by a snapshot from another member. The
    /// snapshot may omit blocks, and this log may have one of the copies that made a put durable. The command may be
    /// uncommitted. May block.
    ///
    /// # Errors
    /// The store failed. The member stops.
    fn salvage(&self, command: &C) -> io::Result<()>;

    /// Called after the last [`salvage`](Self::salvage) call of a restore, even if nothing was salvaged. The log is
    /// discarded next, so this method must make the salvaged blocks durable, or report the store as full and keep them
    /// for the next saved state. May block.
    ///
    /// # Errors
    /// The store failed. The member stops.
    fn finish_salvage(&self) -> io::Result<()>;

    /// Returns a copy of a valid `command`, which [`decode`](Self::decode) can later use instead of decoding it. The
    /// member then skips its usual check that the encoded command can be decoded.
    fn original(&self, _command: &C) -> Option<OriginalCommand> {
        None
    }

    /// Decodes all commands for one `apply_batch` call together. If this returns `None`, the member decodes them one by
    /// one, and reports any error.
    fn decode(&self, _commands: &mut dyn Iterator<Item = EncodedCommand>) -> Option<Vec<C>> {
        None
    }
}

/// Why a member wants a snapshot that may omit blocks.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum SnapshotPurpose {
    /// To catch up another member. The snapshot has only the block list, and the receiver fetches the blocks
    /// afterwards.
    CatchUp,
    /// For a full backup. The snapshot has all blocks except the lost ones, whose number the store adds to this
    /// counter.
    Backup(Arc<AtomicU64>),
    /// For a backup that is used together with a copy of the store. Each listed block must be durable in the store,
    /// included in the snapshot, or lost.
    BackupWithoutBlocks,
}

/// The part of [`ExternalData`](crate::ExternalData) that needs no knowledge of the application. See [`App::repairer`](crate::App::repairer).
pub struct BlockRepairer(pub(crate) Arc<dyn ExternalStore>);

impl From<Arc<dyn ExternalStore>> for BlockRepairer {
    fn from(store: Arc<dyn ExternalStore>) -> Self {
        Self(store)
    }
}

impl fmt::Debug for BlockRepairer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BlockRepairer").finish_non_exhaustive()
    }
}
