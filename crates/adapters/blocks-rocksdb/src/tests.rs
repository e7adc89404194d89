use std::fs;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use blockraft_blocks::suite::{self, OpenFailure, Persistence, StoreFactory};
use blockraft_blocks::{Block, BlockStore, HashCode, Lookup, Multihash, PutOutcome};
use futures::executor::block_on;
use rocksdb::{DB, Options};
use tempfile::TempDir;

use crate::RocksStore;
use crate::database::OpenError;

struct InDirectories;

#[async_trait]
impl StoreFactory for InDirectories {
    type Place = TempDir;

    fn place(&self) -> TempDir {
        tempfile::tempdir().unwrap()
    }

    fn persistence(&self) -> Persistence {
        Persistence::Persistent
    }

    async fn open(&self, place: &TempDir) -> Result<Arc<dyn BlockStore>, OpenFailure> {
        Ok(Arc::new(RocksStore::open(place.path())?))
    }
}

#[test]
fn the_store_passes_the_suite() {
    block_on(suite::run(&InDirectories)).unwrap();
}

#[test]
fn a_directory_that_is_open_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let _store = RocksStore::open(directory.path()).unwrap();
    assert!(matches!(RocksStore::open(directory.path()), Err(OpenError::Database(_))));
}

#[test]
fn text_logs_are_bounded() {
    let dir = tempfile::tempdir().unwrap();
    RocksStore::open(dir.path()).unwrap();
    let files = fs::read_dir(dir.path()).unwrap().map(Result::unwrap);
    let options = files.filter(|file| file.file_name().to_string_lossy().starts_with("OPTIONS"));
    let options = fs::read_to_string(options.map(|file| file.path()).max().unwrap()).unwrap();
    assert!(options.contains("max_log_file_size=4194304\n"));
}

/// The directory of a store with other bytes in place of the block.
fn with_rotten(block: &Block) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    let multihash = *block.multihash();
    let store = RocksStore::open(directory.path()).unwrap();
    block_on(store.put(block.clone())).unwrap();
    drop(store);
    let families = DB::list_cf(&Options::default(), directory.path()).unwrap();
    let database = DB::open_cf(&Options::default(), directory.path(), families).unwrap();
    database.put_cf(database.cf_handle("blocks").unwrap(), multihash.as_bytes(), "other bytes").unwrap();
    drop(database);
    directory
}

#[test]
fn no_column_family_is_compressed() {
    let directory = tempfile::tempdir().unwrap();
    drop(RocksStore::open(directory.path()).unwrap());
    let files = directory.path().read_dir().unwrap().map(|entry| entry.unwrap().path());
    let newest = files.filter(|path| path.to_string_lossy().contains("/OPTIONS-")).max().unwrap();
    let options = fs::read_to_string(newest).unwrap();
    let chosen: Vec<&str> = options.lines().filter_map(|line| line.trim().strip_prefix("compression=")).collect();
    assert_eq!(chosen, ["kNoCompression"; 3]);
}

#[test]
fn a_put_replaces_a_rotten_copy_that_no_read_has_found() {
    let block = Block::hash(HashCode::Blake3, "a block");
    let directory = with_rotten(&block);
    let store = RocksStore::open(directory.path()).unwrap();
    assert_eq!(block_on(store.put(block.clone())).unwrap(), PutOutcome::Created);
    assert_eq!(block_on(store.get(*block.multihash())).unwrap(), Lookup::Present(block.clone()));
}

#[test]
fn a_block_found_damaged_is_not_called_present_until_a_put_repaired_it() {
    let block = Block::hash(HashCode::Blake3, "a block");
    let multihash = *block.multihash();
    let directory = with_rotten(&block);
    let store = RocksStore::open(directory.path()).unwrap();
    assert_eq!(block_on(store.get(multihash)).unwrap(), Lookup::Damaged);
    assert_eq!(block_on(store.stat(multihash)).unwrap(), None);
    assert_eq!(block_on(store.put(block)).unwrap(), PutOutcome::Created);
    assert_eq!(block_on(store.stat(multihash)).unwrap(), Some(7));
}

#[test]
fn most_blocks_are_deleted_and_their_space_is_free_soon() {
    const BLOCK_BYTES: usize = 64 << 10;
    let directory = tempfile::tempdir().unwrap();
    let store = RocksStore::open_reclaiming(directory.path(), 1 << 20).unwrap();
    let block = |seed: u8| Block::hash(HashCode::Blake3, vec![seed; BLOCK_BYTES]);
    let blocks: Vec<Block> = (0..100).map(block).collect();
    block_on(store.put_many(&blocks)).unwrap();
    block_on(store.flush()).unwrap();
    assert!(blob_bytes(&directory) >= 100 * BLOCK_BYTES as u64);
    // Every tenth block stays, so that no file is garbage as a whole.
    let (kept, deleted): (Vec<&Block>, Vec<&Block>) = blocks.iter().partition(|block| block.bytes()[0] % 10 == 0);
    let names: Vec<Multihash> = deleted.iter().map(|block| *block.multihash()).collect();
    block_on(store.delete_many(&names)).unwrap();

    let begun = Instant::now();
    while blob_bytes(&directory) > 20 * (BLOCK_BYTES as u64) {
        assert!(begun.elapsed() < Duration::from_secs(60), "{} bytes are left", blob_bytes(&directory));
        thread::yield_now();
    }
    for block in kept {
        assert_eq!(block_on(store.get(*block.multihash())).unwrap(), Lookup::Present(block.clone()));
    }
}

fn blob_bytes(directory: &TempDir) -> u64 {
    let files = fs::read_dir(directory.path()).unwrap().flatten();
    let blobs = files.filter(|file| file.path().extension().is_some_and(|ending| ending == "blob"));
    // A file may be deleted while the directory is being listed.
    blobs.filter_map(|file| file.metadata().ok()).map(|file| file.len()).sum()
}
