//! One member's blocks: the index of the replicated keys, and the user's store with their bytes.
//!
//! A failed write or flush is never retried, since a second sync may report success for lost data. Only a put that finds the store
//! full is.
//!
//! The user declares whether a store is durable, since either default would be wrong: one loses a volatile store's blocks, and
//! the other doubles a durable store's disk use.

use core::pin::pin;
use core::sync::atomic::AtomicBool;
use std::io;
use std::sync::{Arc, OnceLock};

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_table::Table;
use bytes::Bytes;
use futures::FutureExt;
use futures::executor::block_on;
use parking_lot::{Mutex, MutexGuard, RwLock};
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::task::{block_in_place, unconstrained};

use crate::backend::Backend;
use crate::index::Index;
use crate::key::Key;
use crate::rows::{Page, Rows, Set};

pub(crate) struct Replica<B> {
    pub(crate) store: B,
    /// Whether the store outlasts the process, so that snapshots can omit the blocks.
    pub(crate) is_durable: bool,
    runtime: Option<Handle>,
    /// Never locked during a call of the store.
    pub(crate) index: RwLock<Index>,
    pub(crate) repair_wanted: Notify,
    pub(crate) flush_wanted: Notify,
    /// Locked before the index, and throughout each write, so that no write overtakes another.
    pub(crate) writes: Mutex<()>,
    /// Locked before `writes`.
    pub(crate) flushing: Mutex<()>,
    /// The first failed write or flush of a durable store. A later flush could report success for lost data.
    failure: OnceLock<String>,
    /// Whether the member uses the list as its database.
    pub(crate) is_database: AtomicBool,
}

/// Proves that the caller holds [`Replica::writes`].
pub(crate) type Writing<'a> = MutexGuard<'a, ()>;

impl<B: Backend> Replica<B> {
    pub(crate) fn new(store: B, is_durable: bool) -> Arc<Self> {
        Self::with_index(store, is_durable, Index::new(Rows::default()))
    }

    pub(crate) fn open(store: B, table: Arc<dyn Table>) -> io::Result<Arc<Self>> {
        let mut index = Index::new(Rows::open(table, B::SNAPSHOT_FORMAT)?);
        index.load_prefixes()?;
        Ok(Self::with_index(store, true, index))
    }

    fn with_index(store: B, is_durable: bool, index: Index) -> Arc<Self> {
        let (repair_wanted, flush_wanted, writes, flushing, failure, is_database) = Default::default();
        let (runtime, index) = (Handle::try_current().ok(), RwLock::new(index));
        Arc::new(Self {
            store,
            is_durable,
            runtime,
            index,
            repair_wanted,
            flush_wanted,
            writes,
            flushing,
            failure,
            is_database,
        })
    }

    /// If the list can't be read, the member discards the result of this call and of [`list`](Self::list), and stops.
    pub(crate) fn has(&self, key: &Key) -> bool {
        self.index.read().has(key).unwrap_or(false)
    }

    pub(crate) fn count(&self) -> usize {
        self.index.read().rows.count(Set::Listed) as usize
    }

    pub(crate) fn list(&self, set: Set, after: Option<Key>) -> impl Iterator<Item = B::Id> {
        self.keys(set, after).map_while(|key| B::parse(&key.ok()?).ok())
    }

    pub(crate) fn missing_blocks(&self) -> Option<usize> {
        self.index.read().report().health.missing.map(|count| count as usize)
    }

    pub(crate) fn keys(&self, set: Set, after: Option<Key>) -> impl Iterator<Item = io::Result<Key>> {
        paged(after, move |after| self.index.read().rows.page(set, after, PAGE_KEYS))
    }

    /// Makes a write or a flush of the store.
    pub(crate) fn write(&self, call: impl Future<Output = io::Result<()>>) -> io::Result<()> {
        self.check_failure()?;
        self.wait(call).inspect_err(|error| self.record_failure(error))
    }

    pub(crate) fn record_failure(&self, error: &io::Error) {
        if self.is_durable {
            self.failure.get_or_init(|| error.to_string());
        }
    }

    pub(crate) fn check_failure(&self) -> io::Result<()> {
        self.index.read().rows.check()?;
        self.failure.get().map_or(Ok(()), |failure| Err(io::Error::other(failure.clone())))
    }

    /// The store's last error about a block that this member still lacks.
    pub(crate) fn store_error(&self) -> Option<io::Error> {
        let index = self.index.read();
        let (key, error) = index.last_error()?;
        Some(io::Error::new(error.kind(), format!("block {}: {error}", B::parse(key).ok()?)))
    }

    /// Blocks until a call of the store has finished.
    pub(crate) fn wait<T>(&self, call: impl Future<Output = T>) -> T {
        let _context = self.runtime.as_ref().map(Handle::enter);
        // The caller can't yield, so tokio's cooperative budget would never be refilled.
        let mut call = pin!(unconstrained(call));
        call.as_mut().now_or_never().unwrap_or_else(|| block_in_place(|| block_on(call)))
    }
}

/// The keys behind `after`, which `read` supplies in pages. It ends at the first error.
pub(crate) fn paged(
    after: Option<Key>,
    read: impl Fn(Option<&Key>) -> io::Result<Page>,
) -> impl Iterator<Item = io::Result<Key>> {
    let mut cursor = Some(after);
    let pages = core::iter::from_fn(move || {
        Some(read(cursor.take()?.as_ref()).map(|Page { keys, next }| {
            cursor = next.map(Some);
            keys
        }))
    });
    pages.flat_map(|page| page.map_or_else(|error| vec![Err(error)], |keys| keys.into_iter().map(Ok).collect()))
}

pub(crate) fn needs_restart(error: io::Error) -> io::Error {
    io::Error::other(format!("{error}; fix the store, and start this member again"))
}

pub(crate) fn damaged<B: Backend>(key: &Key) -> io::Error {
    let advice = "start any member that is down; only if no member has it, put it again or delete it";
    let text = B::parse(key).map(|id| format!("block {id} is damaged or missing here: {advice}"));
    text.map_or_else(|error| error, |text| io::Error::new(io::ErrorKind::InvalidData, text))
}

pub(crate) fn block_of<B: Backend>(key: &Key, bytes: Bytes) -> io::Result<B::Block> {
    B::verify(B::parse(key)?, bytes).ok_or_else(|| damaged::<B>(key))
}

pub(crate) fn parse_all<B: Backend>(keys: &[Key]) -> io::Result<Vec<B::Id>> {
    keys.iter().map(B::parse).collect()
}

/// The keys that are read from the list, or passed to the store, at once.
pub(crate) const PAGE_KEYS: usize = LIST_LIMIT_MAX;
