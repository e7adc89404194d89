//! One member's blocks: the owner of its tracker and list, the user's store, and the locks between them.
//!
//! A failed write or flush is never retried, since a second sync may report success for lost data. Only a put that
//! finds the store full is retried.
//!
//! The user declares whether a store is durable, since either default would be wrong: one loses a volatile store's blocks, and
//! the other doubles a durable store's disk use.

use core::sync::atomic::{AtomicBool, AtomicUsize};
use std::collections::BTreeMap;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, OnceLock};

use blockraft_raft::{NodeId, StoreAttachment};
use blockraft_table::Table;
use parking_lot::{FairMutex, Mutex, RwLock};
use tokio::runtime::Handle;
use tokio::sync::Notify;

use crate::backend::{BlockStoreBackend, is_refusal};
use crate::key::Key;
use crate::owner::BlockOwner;
use crate::owner::scans::KeySource;
use crate::owner::view::BlockView;
use crate::rows::{BufferedRowTable, KeyPage, KeySet};
use crate::thread_pool::StoreThreads;
use crate::threads::WorkResult;
use crate::tracker::facts::Durability;

pub(crate) struct BlockStoreReplica<B: BlockStoreBackend> {
    pub(crate) store: B,
    /// Whether the store outlasts the process, so that snapshots can omit the blocks.
    pub(crate) is_durable: bool,
    /// The block list and the state of this member's copies. Its lock comes after all others.
    pub(crate) owner: BlockOwner<B>,
    /// Wakes the background task when a job may be due.
    pub(crate) wake: Notify,
    /// Makes writers wait for their turn, since the tracker starts only one write at a time. It is fair, or a loop over
    /// batches would starve all other writers.
    pub(crate) writes: FairMutex<()>,
    /// The writes of a backlog that commands have stopped waiting for.
    pub(crate) backlog_writer: Mutex<Option<WorkResult<()>>>,
    /// Makes flushes wait for their turn. Lock it before `writes`.
    pub(crate) flushing: FairMutex<()>,
    /// Locked after `writes`, while the store's label or the member's record of it is changed.
    pub(crate) recording: RwLock<()>,
    /// The member that this replica is attached to. `None` if the state machine is called directly, or through a
    /// wrapper that forwards neither `App::external_data` nor `App::repairer`.
    pub(crate) member: OnceLock<StoreAttachment>,
    pub(crate) runtime: Option<Handle>,
    pub(crate) threads: Arc<StoreThreads>,
    /// The first failed write or flush of a durable store. A later flush could report success for lost data.
    pub(crate) failure: OnceLock<blockraft_raft::Error>,
    /// Whether the Raft member has asked for the block list as its `Database`.
    pub(crate) is_database: AtomicBool,
    /// The number of block requests in flight to each peer.
    pub(crate) requests: Mutex<BTreeMap<NodeId, usize>>,
    /// The number of `adopt` calls that are currently adding blocks to the list.
    pub(crate) adoptions: Arc<AtomicUsize>,
}

impl<B: BlockStoreBackend> BlockStoreReplica<B> {
    /// A replica whose store loses its blocks at a restart.
    pub(crate) fn volatile(store: B) -> Arc<Self> {
        Self::with_owner(store, Durability::Volatile, BlockOwner::new(Durability::Volatile))
    }

    /// A replica whose store keeps its blocks, with the block list in memory.
    pub(crate) fn durable(store: B) -> Arc<Self> {
        Self::with_owner(store, Durability::Durable, BlockOwner::new(Durability::Durable))
    }

    pub(crate) fn open(store: B, table: Arc<dyn Table>) -> io::Result<Arc<Self>> {
        let owner = BlockOwner::load(BufferedRowTable::open(table, B::SNAPSHOT_FORMAT)?)?;
        Ok(Self::with_owner(store, Durability::Durable, owner))
    }

    fn with_owner(store: B, durability: Durability, owner: BlockOwner<B>) -> Arc<Self> {
        Arc::new(Self {
            store,
            is_durable: durability == Durability::Durable,
            owner,
            wake: Notify::new(),
            writes: FairMutex::new(()),
            backlog_writer: Mutex::default(),
            flushing: FairMutex::new(()),
            recording: RwLock::new(()),
            member: OnceLock::new(),
            runtime: Handle::try_current().ok(),
            threads: Arc::default(),
            failure: OnceLock::new(),
            is_database: AtomicBool::new(false),
            requests: Mutex::default(),
            adoptions: Arc::default(),
        })
    }

    pub(crate) const fn view(&self) -> BlockView<'_, B> {
        self.owner.view()
    }

    /// Whether the block `key` is replicated. If the replicated block list can't be read, the member stops, and
    /// discards the result of this call and of [`list`](Self::list).
    pub(crate) fn has(&self, key: &Key) -> bool {
        self.view().find(key).is_ok_and(|listed| listed.is_some())
    }

    pub(crate) fn count(&self) -> usize {
        self.view().status().counts.listed as usize
    }

    pub(crate) fn list(&self, set: KeySet, after: Option<Key>) -> impl Iterator<Item = B::Id> {
        self.keys(set, after).map_while(|key| B::parse(&key.ok()?).ok())
    }

    pub(crate) fn missing_blocks(&self) -> Option<usize> {
        self.view().status().missing_blocks.map(|count| count as usize)
    }

    pub(crate) fn keys(&self, set: KeySet, after: Option<Key>) -> impl Iterator<Item = io::Result<Key>> {
        paged(after, move |after| self.owner.keys(KeySource::Current(set), after))
    }

    /// Performs a write or a flush of the store. For a durable store, a failure or a panic makes all later writes fail
    /// too. The exception is an out-of-space error if `may_be_refused` is set.
    pub(crate) fn write<T>(&self, call: impl Future<Output = io::Result<T>>, may_be_refused: bool) -> io::Result<T> {
        self.check_failure()?;
        let result = catch_unwind(AssertUnwindSafe(|| self.wait(call))).unwrap_or_else(|panic| {
            if self.is_durable {
                self.failure.get_or_init(|| blockraft_raft::ErrorKind::Failed.saying("the block store has panicked"));
            }
            resume_unwind(panic)
        });
        result.inspect_err(|error| {
            if self.is_durable && !(may_be_refused && is_refusal(error)) {
                self.failure.get_or_init(|| blockraft_raft::ErrorKind::of_causes(error).saying(error));
            }
        })
    }

    pub(crate) fn check_failure(&self) -> io::Result<()> {
        if let Some(failure) = self.failure.get() {
            return Err(io::Error::other(failure.clone()));
        }
        self.owner.list_failure.check()
    }
}

/// Iterates over the keys after `after`, loading them page by page with `read`. The iterator ends after the first
/// error.
pub(crate) fn paged(
    after: Option<Key>,
    read: impl Fn(Option<&Key>) -> io::Result<KeyPage>,
) -> impl Iterator<Item = io::Result<Key>> {
    let mut cursor = Some(after);
    let pages = core::iter::from_fn(move || {
        Some(read(cursor.take()?.as_ref()).map(|KeyPage { keys, next }| {
            cursor = next.map(Some);
            keys
        }))
    });
    pages.flat_map(|page| page.map_or_else(|error| vec![Err(error)], |keys| keys.into_iter().map(Ok).collect()))
}

pub(crate) fn needs_restart(error: io::Error) -> io::Error {
    let kind = blockraft_raft::ErrorKind::of_causes(&error);
    let advice = if kind == blockraft_raft::ErrorKind::DataLost {
        "check the disk, and replace this member"
    } else {
        "fix the store, and start this member again"
    };
    io::Error::other(kind.saying(format_args!("{error}; {advice}")))
}
