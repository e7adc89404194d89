//! The directories and stores of three members that ran `CidBlocks::durable` of release 0.5.0, and a backup.
//!
//! The members were killed at once. Their local snapshots list the CIDs at entry 169, without the blocks. The redb logs
//! have the entries 170 to 262: puts, deletes, and puts of deleted CIDs. `cids.txt` lists the final blocks, and
//! `deleted.txt` the absent ones.

use std::fs;
use std::path::Path;
use std::sync::{Arc, Mutex};

use blockraft_raft_blocks::{Bytes, Cid, CidBlocks, CidStore, StoreResult};

use crate::stored::cid_blocks::sample::{BlockMap, Sample};

#[tokio::test]
async fn the_cid_blocks_of_2b6153d4_keep_their_blocks_and_accept_changes() {
    Durable::assert_members_keep_their_blocks_and_accept_changes().await;
}

#[tokio::test]
async fn the_cid_blocks_of_2b6153d4_refill_an_emptied_store_from_the_other_members() {
    Durable::assert_an_emptied_store_is_refilled().await;
}

#[tokio::test]
async fn the_cid_blocks_backup_of_2b6153d4_restores_its_blocks() {
    Durable::assert_backup_restores_the_blocks().await;
}

struct Durable;

impl Sample for Durable {
    type Store = Arc<Store>;

    const ARCHIVE: &str = "2b6153d4-cid-blocks";
    const PRESENT: usize = 194;
    const DELETED: usize = 30;

    fn present(archive: &Path) -> Vec<Cid> {
        cids(archive, "cids.txt")
    }

    fn deleted(archive: &Path) -> Vec<Cid> {
        cids(archive, "deleted.txt")
    }

    /// Loads the files `XY/CID.data`.
    fn open_store(directory: &Path) -> Arc<Store> {
        fs::create_dir_all(directory).unwrap();
        let entries = |directory| fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
        let mut blocks = BlockMap::new();
        for file in entries(directory.to_owned()).flat_map(entries) {
            let cid = file.file_stem().unwrap().to_str().unwrap().parse().unwrap();
            blocks.insert(cid, fs::read(&file).unwrap().into());
        }
        Arc::new(Store(Mutex::new(blocks)))
    }

    fn store_key(cid: &Cid) -> Cid {
        *cid
    }

    fn store_keys(store: &Arc<Store>) -> Vec<Cid> {
        store.0.lock().unwrap().keys().copied().collect()
    }

    fn app(store: Arc<Store>, _raft_directory: &Path) -> CidBlocks<Arc<Store>> {
        CidBlocks::durable(store)
    }
}

fn cids(archive: &Path, file: &str) -> Vec<Cid> {
    fs::read_to_string(archive.join(file)).unwrap().lines().map(|line| line.parse().unwrap()).collect()
}

/// A member's store. It outlives the member, as a durable store does.
struct Store(Mutex<BlockMap>);

impl CidStore for Store {
    async fn put_many(&self, blocks: &[(Cid, Bytes)]) -> StoreResult<()> {
        self.0.lock().unwrap().extend(blocks.iter().cloned());
        Ok(())
    }

    async fn get(&self, cid: &Cid) -> StoreResult<Option<Bytes>> {
        Ok(self.0.lock().unwrap().get(cid).cloned())
    }

    async fn has(&self, cid: &Cid) -> StoreResult<bool> {
        Ok(self.0.lock().unwrap().contains_key(cid))
    }

    async fn delete_many(&self, cids: &[Cid]) -> StoreResult<()> {
        self.0.lock().unwrap().retain(|cid, _| !cids.contains(cid));
        Ok(())
    }

    async fn flush(&self) -> StoreResult<()> {
        Ok(())
    }
}
