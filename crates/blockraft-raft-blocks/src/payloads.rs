//! Blocking access to the user's store, which postpones the deletion of blocks that a snapshot still needs.

use core::error::Error;
use core::pin::pin;
use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, Weak};

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_blocks::{Block, BlockStore, Lookup, Multihash, Page};
use futures::FutureExt;
use futures::executor::block_on;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::task::{block_in_place, unconstrained};

pub(crate) struct Payloads {
    store: Arc<dyn BlockStore>,
    runtime: Option<Handle>,
    /// Stays locked during a deletion, so that a postponed deletion can't overtake a later put.
    holds: Mutex<Holds>,
}

#[derive(Default)]
struct Holds {
    /// The sorted multihashes of each snapshot.
    snapshots: Vec<Weak<Vec<Multihash>>>,
    postponed: BTreeSet<Multihash>,
}

impl Payloads {
    pub(crate) fn new(store: Arc<dyn BlockStore>) -> Self {
        Self { store, runtime: Handle::try_current().ok(), holds: Mutex::default() }
    }

    /// Reads a block that the store must have.
    pub(crate) fn get(&self, multihash: Multihash) -> io::Result<Block> {
        match self.wait(async { self.store.get(multihash).await })? {
            Lookup::Present(block) if *block.multihash() == multihash => Ok(block),
            Lookup::Present(_) | Lookup::Absent | Lookup::Damaged => Err(io::Error::new(
                io::ErrorKind::InvalidData,
                format!("block {multihash} is damaged or missing here: read it at another member, and put it again"),
            )),
        }
    }

    pub(crate) fn list(&self, after: Option<Multihash>) -> io::Result<Page> {
        self.wait(async { self.store.list(after, LIST_LIMIT_MAX).await })
    }

    pub(crate) fn put(&self, blocks: &[Block]) -> io::Result<()> {
        for block in blocks {
            self.holds.lock().postponed.remove(block.multihash());
        }
        self.wait(async { self.store.put_many(blocks).await }).map(drop)
    }

    /// Keeps these blocks in the store for as long as the result lives.
    pub(crate) fn hold(&self, multihashes: &BTreeSet<Multihash>) -> Arc<Vec<Multihash>> {
        let held = Arc::new(multihashes.iter().copied().collect());
        self.holds.lock().snapshots.push(Arc::downgrade(&held));
        held
    }

    /// Deletes these blocks and those postponed earlier, except for the ones that are held.
    pub(crate) fn delete(&self, mut multihashes: Vec<Multihash>) -> io::Result<()> {
        let Holds { snapshots, postponed } = &mut *self.holds.lock();
        let live: Vec<_> = snapshots.iter().filter_map(Weak::upgrade).collect();
        if live.len() < snapshots.len() {
            *snapshots = live.iter().map(Arc::downgrade).collect();
            multihashes.extend(core::mem::take(postponed));
        }
        postponed.extend(multihashes.extract_if(.., |hash| live.iter().any(|held| held.binary_search(hash).is_ok())));
        for part in multihashes.chunks(LIST_LIMIT_MAX) {
            self.wait(async { self.store.delete_many(part).await })?;
        }
        Ok(())
    }

    /// Deletes the blocks that were kept only for snapshots that have ended.
    pub(crate) fn release(&self) -> io::Result<()> {
        self.delete(Vec::new())
    }

    fn wait<T, E: Error>(&self, call: impl Future<Output = Result<T, E>>) -> io::Result<T> {
        let _context = self.runtime.as_ref().map(Handle::enter);
        // The caller can't yield, so tokio's cooperative budget would never be refilled.
        let mut call = pin!(unconstrained(call));
        call.as_mut().now_or_never().unwrap_or_else(|| block_in_place(|| block_on(call))).map_err(|error| {
            let causes = core::iter::successors(error.source(), |cause| (*cause).source());
            io::Error::other(
                causes.fold(format!("the block store failed: {error}"), |all, cause| format!("{all}: {cause}")),
            )
        })
    }
}
