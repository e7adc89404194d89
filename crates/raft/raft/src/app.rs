//! The state machine that a user replicates.

use std::io;

use blockraft_types::LogIndex;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::external::data::ExternalData;
use crate::external::store::BlockRepairer;
use crate::schema::types::StoredType;
use crate::snapshot::{Snapshot, SnapshotReader};

/// A state that changes only by commands. Every member applies the same commands in the same order.
///
/// All members must begin with the same state. A member [on disk](crate::Builder::on_disk) calls these methods on
/// threads that may block. A panic in `apply` or `restore` stops the member.
#[doc(alias = "StateMachine", alias = "FSM")]
pub trait App: Send + Sync + 'static {
    /// A change of the state.
    ///
    /// The log stores commands in postcard's encoding, which has no names of fields or variants. Later versions of the
    /// program may only append variants, at any depth. A command with a variant that another member lacks is refused with
    /// [`ErrorKind::Unsupported`](crate::ErrorKind::Unsupported).
    ///
    /// A member records the structure of this type, and [`start`](crate::Builder::start) refuses a program in which a
    /// variant or field has moved, a field was added or removed, or a value has another encoding. Renaming is allowed.
    /// Snapshot items and the replies of [`Deduplicated`](crate::Deduplicated) are checked in the same way. To find the
    /// structure, the member runs the type's `Deserialize` implementation on input that ends with an error. See
    /// [`accept_type_change`](crate::Builder::accept_type_change) for the override and the limits, and
    /// [`without_type_check`](crate::Builder::without_type_check).
    type Command: Serialize + DeserializeOwned;

    /// The result of a command. The member at which the command was submitted computes the reply, so no reply crosses
    /// the network.
    type Reply: Send + 'static;

    /// Applies a committed command. After a restart, the commands since the last stored state are applied again.
    ///
    /// The new state and the reply must follow from the old state and the command alone: no clock, no randomness, no
    /// order of a hash map. Refuse a wrong command with a reply, since a panic would stop every member.
    fn apply(&mut self, command: Self::Command) -> Self::Reply;

    /// Applies up to 1,024 committed commands in order, and returns a reply for each. Members call only this method,
    /// whose default calls [`apply`](Self::apply) in a loop.
    ///
    /// Override it to share one write or sync among many commands, or to get each command's log index. The index is the
    /// same on every member, and commands in one entry share it. **Batches differ between members**, so the outcome
    /// must not depend on where a batch ends.
    ///
    /// A batch may split a log entry, and indexes have gaps. Take every command and return one reply for each, or the member
    /// stops. If your `App` wraps another, forward this method, `local_snapshot` and `external_data`.
    ///
    /// This store keeps a revision with each value:
    ///
    /// ```rust
    /// # use std::{collections::BTreeMap, io};
    /// # use blockraft_raft::{App, LogIndex, Snapshot, SnapshotReader};
    /// struct Store(BTreeMap<String, (LogIndex, String)>);
    ///
    /// impl App for Store {
    ///     type Command = (String, String);
    ///     type Reply = LogIndex; // the revision
    ///
    ///     fn apply_batch(&mut self, commands: &mut dyn Iterator<Item = (LogIndex, Self::Command)>) -> io::Result<Vec<LogIndex>> {
    ///         let mut replies = Vec::new();
    ///         for (index, (key, value)) in commands {
    ///             self.0.insert(key, (index, value));
    ///             replies.push(index);
    ///         }
    ///         Ok(replies)
    ///     }
    ///
    ///     fn apply(&mut self, _: Self::Command) -> LogIndex {
    ///         unreachable!("members call only `apply_batch`")
    ///     }
    ///
    ///     // `snapshot` and `restore` as usual
    /// #   fn snapshot(&self) -> Snapshot { Snapshot::of_items(self.0.clone()) }
    /// #   fn restore(&mut self, snapshot: SnapshotReader<'_>) -> io::Result<()> {
    /// #       snapshot.items().collect::<io::Result<_>>().map(|map| self.0 = map)
    /// #   }
    /// }
    /// ```
    ///
    /// # Errors
    /// An error stops the member, and the next start applies the commands again. Use it if your storage fails.
    #[doc(alias = "ApplyBatch", alias = "BatchingFSM")]
    fn apply_batch(
        &mut self,
        commands: &mut dyn Iterator<Item = (LogIndex, Self::Command)>,
    ) -> io::Result<Vec<Self::Reply>> {
        Ok(commands.map(|(_, command)| self.apply(command)).collect())
    }

    /// Freezes the whole state. Commands wait for this call, but not for the writing of the result.
    ///
    /// If a snapshot fails, the member logs a warning, keeps its log and tries again later.
    fn snapshot(&self) -> Snapshot;

    /// Replaces the whole state by a snapshot, whose checksum is verified already.
    ///
    /// # Errors
    /// An error stops the member. The next start calls this method again, also after a crash.
    fn restore(&mut self, snapshot: SnapshotReader<'_>) -> io::Result<()>;

    /// A smaller snapshot for this member's own restarts, which omits data that is durable elsewhere on its machine.
    ///
    /// Writing it must first sync that data, and [`restore`](Self::restore) must accept it. The member then stores
    /// only this kind, and writes one at each start and shutdown. Other members and backups still get a full
    /// [`snapshot`](Self::snapshot). Not used with a [`Database`].
    #[doc(alias = "checkpoint")]
    fn local_snapshot(&self) -> Option<Snapshot> {
        None
    }

    /// The items that [`compare_replicas`](crate::RaftNode::compare_replicas) hashes. They are never stored or
    /// restored.
    ///
    /// Equal states must yield the same items, in any order. Override it if an item of the [`snapshot`](Self::snapshot)
    /// contains a `HashMap` or `HashSet`, whose encoding differs between members: sort it, or make each entry an item.
    fn fingerprint(&self) -> Snapshot {
        self.snapshot()
    }

    /// The external block store whose blocks this state refers to, such as one of `blockraft-raft-blocks`.
    ///
    /// With it, members catch up by fetching only the blocks that they lack, repair their stores, and refuse puts while a store
    /// is full. If your `App` contains such a store, return the store's value through [`ExternalData::wrap`].
    fn external_data(&self) -> Option<ExternalData<Self, Self::Command>>
    where
        Self: Sized,
    {
        None
    }

    /// For a wrapper that can't provide [`external_data`](Self::external_data): return the repairer of the inner store.
    ///
    /// The store is then repaired, but snapshots for other members contain all blocks and fail on a lost one, and puts are never
    /// refused. Called once, at the start.
    fn repairer(&self) -> Option<BlockRepairer> {
        None
    }

    /// The database that holds the state, if the state is durable by itself. Snapshots then serve only other members.
    ///
    /// It must hold the whole state, since a restart continues from its position. The database of a replicated block
    /// store holds only its list of blocks, so an `App` that wraps such a store can't add state of its own: use
    /// `CidBlocks::with_state` instead.
    fn database(&mut self) -> Option<&mut dyn Database> {
        None
    }

    /// The application's version number. Once all members have run this version at the same time, a build with a lower
    /// one can't be a member.
    fn app_version(&self) -> u32 {
        0
    }

    /// The [`app_version`](Self::app_version) that `command` needs. It is refused with
    /// [`ErrorKind::Unsupported`](crate::ErrorKind::Unsupported) until every member runs at least that version.
    ///
    /// Members detect a new variant by themselves. Declare a version for what the type doesn't show, such as a new meaning of
    /// a value or a new command inside a string, and to rule out a rollback once the command may be in the log.
    ///
    /// ```rust
    /// use blockraft_raft::{App, Snapshot, SnapshotReader};
    ///
    /// #[derive(serde::Serialize, serde::Deserialize)]
    /// enum Command {
    ///     Add(u64),
    ///     Reset, // new in version 1
    /// }
    ///
    /// struct Sum(u64);
    ///
    /// impl App for Sum {
    ///     type Command = Command;
    ///     type Reply = ();
    ///
    ///     fn app_version(&self) -> u32 {
    ///         1
    ///     }
    ///
    ///     fn command_version(command: &Command) -> u32 {
    ///         match command {
    ///             Command::Add(_) => 0,
    ///             Command::Reset => 1,
    ///         }
    ///     }
    ///
    ///     fn apply(&mut self, command: Command) {
    ///         self.0 = match command {
    ///             Command::Add(number) => self.0.saturating_add(number),
    ///             Command::Reset => 0,
    ///         };
    ///     }
    ///
    ///     fn snapshot(&self) -> Snapshot {
    ///         Snapshot::of_items([self.0])
    ///     }
    ///
    ///     fn restore(&mut self, mut snapshot: SnapshotReader<'_>) -> std::io::Result<()> {
    ///         snapshot.item().map(|sum| self.0 = sum)
    ///     }
    /// }
    /// ```
    fn command_version(_command: &Self::Command) -> u32
    where
        Self: Sized,
    {
        0
    }

    /// Describes the reply type if replies are stored in the state, as with `Deduplicated`, so that changes to that
    /// type can be detected.
    #[doc(hidden)]
    fn stored_reply(&self) -> Option<StoredType> {
        None
    }
}

pub(crate) fn incomplete_batch() -> io::Error {
    io::Error::other("`App::apply_batch` must take every command, and return one reply for each")
}

/// The database of an [`App`], which stores the position in the log together with the state.
///
/// A position is an opaque record of a few hundred bytes. Any error stops the member.
pub trait Database {
    /// Returns the log position that was stored by the last `commit`; `None` in a new database.
    ///
    /// # Errors
    /// The database can't be read.
    fn position(&mut self) -> io::Result<Option<Vec<u8>>>;

    /// Stores `position` and all changes since the last commit in one atomic write, which needs no sync.
    ///
    /// [`App::apply`] must write nothing outside of this transaction; [`App::restore`] may. Reads and snapshots see only
    /// committed states.
    ///
    /// # Errors
    /// The write failed, or the database failed during an `apply` since the last commit. No reply is sent then.
    fn commit(&mut self, position: &[u8]) -> io::Result<()>;

    /// Makes all writes survive a power cut. The log drops entries only afterwards.
    ///
    /// # Errors
    /// The sync failed.
    fn sync(&mut self) -> io::Result<()>;

    /// A [`sync`](Self::sync) of the commits so far, which runs concurrently with later commands and reads.
    #[doc(hidden)]
    fn background_sync(&mut self) -> Option<BackgroundSync> {
        None
    }

    /// Whether this database is an on-disk block list, which doesn't persist the state of an application that wraps it.
    #[doc(hidden)]
    fn is_block_list(&mut self) -> bool {
        false
    }

    /// The table in which [`Deduplicated`](crate::Deduplicated) stores request ids. Nothing else needs it.
    fn request_table(&mut self) -> Option<&mut dyn RequestTable> {
        None
    }
}

/// A sync that runs in the background. It returns false if the log must keep its entries for now.
pub type BackgroundSync = Box<dyn FnOnce() -> io::Result<bool> + Send>;

/// A table of opaque records in a [`Database`]. The application's `snapshot` and `restore` can ignore it.
pub trait RequestTable {
    /// All keys with their records, in any order. Called at the start and after [`App::restore`].
    ///
    /// # Errors
    /// The table can't be read.
    fn load(&mut self) -> io::Result<Vec<(u64, Vec<u8>)>>;

    /// Inserts or replaces a record, or deletes it for `None`, in the transaction of the next [`Database::commit`].
    ///
    /// # Errors
    /// The write failed. Deleting a missing record is not an error.
    fn store(&mut self, key: u64, record: Option<&[u8]>) -> io::Result<()>;
}
