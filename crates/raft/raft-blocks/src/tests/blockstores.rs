//! The conformance suite on real stores: those of the `blockstore` crate, and the redb example.

use std::fs;
use std::path::Path;

use blockraft_blocks::{CidStore, StoreResult};
use blockstore::{InMemoryBlockstore, RedbBlockstore, SledBlockstore};
use tempfile::{TempDir, tempdir};

use crate::blockstore_adapter::BlockstoreAdapter;
use crate::suite::{self, StoreFactory};
use crate::tests::blockstores::example::RedbStore;

#[path = "../../examples/stores/redb_store.rs"]
mod example;

#[tokio::test]
async fn sled_conforms_with_a_flush_closure() {
    let adapt: Adapt = |store, db| BlockstoreAdapter::with_flush(store, move || Ok(db.flush().map(drop)?));
    suite::run(Sled(tempdir().unwrap(), adapt)).await.unwrap();
}

#[tokio::test]
async fn sled_loses_blocks_without_a_flush() {
    let adapt: Adapt = |store, _| BlockstoreAdapter::with_flush(store, || Ok(()));
    let violation = suite::run(Sled(tempdir().unwrap(), adapt)).await.unwrap_err();
    assert_eq!(violation.rule, "flushed puts and deletes survive reopening", "{violation}");
    assert!(violation.found.contains("should be present"), "{violation}");
}

#[tokio::test]
async fn the_redb_blockstore_conforms_without_a_flush() {
    let open = async |path: &Path| Ok(BlockstoreAdapter::new(RedbBlockstore::open(path).await?, |_| Ok(())));
    suite::run(InFile(tempdir().unwrap(), open)).await.unwrap();
}

#[tokio::test]
async fn the_redb_example_conforms() {
    suite::run(InFile(tempdir().unwrap(), async |path: &Path| RedbStore::open(path))).await.unwrap();
}

#[test]
fn the_in_memory_blockstore_conforms_without_a_runtime() {
    futures::executor::block_on(suite::run(InMemory)).unwrap();
}

/// Replaces `directory` with a copy of its files. Taken while the store is open, the copy is what a killed process leaves.
fn crash(directory: &mut TempDir, store: impl Sized) -> StoreResult<()> {
    // Windows can't copy a locked file, so the store is closed first there.
    let store = cfg!(unix).then_some(store);
    let copy = tempdir()?;
    for entry in fs::read_dir(&directory)? {
        let entry = entry?;
        if entry.file_type()?.is_file() {
            fs::copy(entry.path(), copy.path().join(entry.file_name()))?;
        }
    }
    drop(store);
    *directory = copy;
    Ok(())
}

type Adapt = fn(SledBlockstore, sled::Db) -> BlockstoreAdapter<SledBlockstore>;

struct Sled(TempDir, Adapt);

impl Sled {
    async fn open(&self) -> StoreResult<BlockstoreAdapter<SledBlockstore>> {
        // sled's periodic flush would hide a missing one.
        let db = sled::Config::new().path(self.0.path()).flush_every_ms(None).open()?;
        Ok(self.1(SledBlockstore::new(db.clone()).await?, db))
    }
}

impl StoreFactory for Sled {
    type Store = BlockstoreAdapter<SledBlockstore>;

    async fn create(&mut self) -> StoreResult<Self::Store> {
        self.0 = tempdir()?;
        self.open().await
    }

    async fn reopen(&mut self, store: Self::Store) -> StoreResult<Option<Self::Store>> {
        crash(&mut self.0, store)?;
        self.open().await.map(Some)
    }
}

/// A store in a single file, and the function that opens it.
struct InFile<F>(TempDir, F);

impl<S: CidStore, F: AsyncFn(&Path) -> StoreResult<S>> StoreFactory for InFile<F> {
    type Store = S;

    async fn create(&mut self) -> StoreResult<S> {
        self.0 = tempdir()?;
        self.1(&self.0.path().join("blocks")).await
    }

    async fn reopen(&mut self, store: S) -> StoreResult<Option<S>> {
        crash(&mut self.0, store)?;
        self.1(&self.0.path().join("blocks")).await.map(Some)
    }
}

struct InMemory;

impl StoreFactory for InMemory {
    type Store = BlockstoreAdapter<InMemoryBlockstore<64>>;

    async fn create(&mut self) -> StoreResult<Self::Store> {
        Ok(BlockstoreAdapter::new(InMemoryBlockstore::new(), |_| Ok(())))
    }
}
