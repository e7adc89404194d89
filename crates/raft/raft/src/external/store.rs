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

/// A future that a member awaits.
pub type StoreFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// A block store, as its member drives it. The methods are listed in the order of a member's lifecycle.
///
/// Handles of a stopped member keep this value, so it must not keep the store open. Only the methods that say so may block.
pub trait ExternalStore: Send + Sync + 'static {
    /// Why a member on an empty storage must not have this store, and what the operator can do. Writes nothing. May block.
    ///
    /// # Errors
    /// The store failed. The member doesn't start.
    fn refusal_reason(&self, member: &NewMemberInfo) -> io::Result<Option<String>>;

    /// Ties the store to the member, before any state is restored or applied. May block.
    ///
    /// # Errors
    /// The store failed, or belongs to another group. The member doesn't start.
    fn attach(&self, member: StoreAttachment) -> io::Result<()>;

    /// The background task. The member stops if it returns, and drops it before a shutdown.
    fn run(&self, peers: Arc<Peers>) -> StoreFuture<io::Error>;

    /// Responds to a peer's [`Peers::ask`].
    fn respond(&self, request: Vec<u8>) -> StoreFuture<Bytes>;

    /// The condition of the store, from which members decide on puts and on membership changes.
    fn report(&self) -> StoreReport;

    /// Whether the volume with the stored state is nearly full, so that commands must not enlarge it. It is asked for each command.
    fn is_volume_full(&self) -> bool {
        false
    }

    /// Forgets which blocks are lost, and asks the peers for them again. A membership change calls it first.
    fn recheck_lost(&self);

    /// Whether the state can be read. Once it can't, the member discards the results of reads.
    fn is_readable(&self) -> bool;

    /// A snapshot that may omit blocks; `None` if the store has none for this purpose.
    fn snapshot_for(&self, purpose: SnapshotPurpose) -> Option<Snapshot>;

    /// See [`RaftNode::accept_store`](crate::RaftNode::accept_store). The member saves its state first. May block.
    ///
    /// # Errors
    /// The store or the member's directory failed.
    fn accept(&self) -> io::Result<()>;

    /// Notifies the store that the member is stopping. From now on, the member abandons a store call that outlasts the
    /// request timeout.
    fn stop(&self);

    /// The last work before a clean shutdown. The member drops it after the request timeout.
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

    /// Keeps the blocks of a command whose log entry a snapshot of another member has replaced. The snapshot may omit blocks,
    /// and this log may have one of the copies that made a put durable. The command may be uncommitted. May block.
    ///
    /// # Errors
    /// The store failed. The member stops.
    fn salvage(&self, command: &C) -> io::Result<()>;

    /// Follows the last [`salvage`](Self::salvage) after a restore, even if there was none. The log is discarded next, so it
    /// must make the blocks durable, or report the store as full and keep them for the next saved state. May block.
    ///
    /// # Errors
    /// The store failed. The member stops.
    fn finish_salvage(&self) -> io::Result<()>;

    /// A copy of a valid `command` for [`decode`](Self::decode). The member doesn't test-decode such a command.
    fn original(&self, _command: &C) -> Option<OriginalCommand> {
        None
    }

    /// Decodes all commands of an `apply_batch` together. After `None`, they are decoded one by one, which reports any error.
    fn decode(&self, _commands: &mut dyn Iterator<Item = EncodedCommand>) -> Option<Vec<C>> {
        None
    }
}

/// Why a member wants a snapshot that may omit blocks.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum SnapshotPurpose {
    /// For a member that fetches the blocks afterwards. It has only their list.
    CatchUp,
    /// For a backup. It has all blocks but the lost ones, which it adds to the counter.
    Backup(Arc<AtomicU64>),
    /// For a backup beside a copy of the store. Each listed block is lost, in the snapshot, or durable in the store.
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
