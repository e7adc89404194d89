//! Stores in a process that may open only a few files.
#![expect(clippy::unwrap_used, reason = "clippy knows only the functions marked as tests, not what they call")]

use std::fs::{self, File};
use std::iter;
use std::path::Path;
use std::process::Command;

use blockraft_blocks::{Block, BlockStore, HashCode, Lookup, PutOutcome};
use blockraft_blocks_segment::{Options, SegmentStore};
use blockraft_table::{Change, Table, WriteBatch};
use blockraft_table_lsm::LsmTable;
use futures::executor::block_on;
use rustix::process::{Resource, Rlimit, setrlimit};
use tempfile::TempDir;

#[test]
fn two_thousand_segments_live_in_a_process_that_may_open_128_files() {
    let test = "two_thousand_segments_live_in_a_process_that_may_open_128_files";
    let Some(directory) = run_with_limit(test, live_twice) else { return };
    let names = fs::read_dir(directory.path()).unwrap().map(|entry| entry.unwrap().path());
    let segments = names.filter(|path| path.extension().is_some_and(|extension| extension == "segment")).count();
    assert!(segments >= SEGMENTS as usize, "{segments}");
}

#[test]
fn a_store_reads_and_deletes_at_the_limit() {
    run_with_limit("a_store_reads_and_deletes_at_the_limit", |directory| {
        let store = SegmentStore::open(directory, Options::default()).unwrap();
        let block = Block::hash(HashCode::Blake3, "block");
        block_on(async {
            store.put(block.clone()).await.unwrap();
            store.flush().await.unwrap();
            let _taken = take_all_descriptors();
            assert!(store.has(*block.multihash()).await.unwrap());
            store.delete(*block.multihash()).await.unwrap();
        });
    });
}

#[test]
fn the_table_of_the_index_flushes_at_the_limit() {
    run_with_limit("the_table_of_the_index_flushes_at_the_limit", |directory| {
        let table = LsmTable::open(directory).unwrap();
        let save = |key| {
            table.write(WriteBatch { changes: vec![Change::Set { key: vec![key], value: vec![] }] }).unwrap();
            table.flush().unwrap();
        };
        save(0);
        let _taken = take_all_descriptors();
        save(1);
        assert!((0..2).all(|key| table.get(&[key]).unwrap().is_some()));
    });
}

/// Runs `work` in a child process, since the limit holds for a whole process. In the parent, returns its directory.
fn run_with_limit(test: &str, work: fn(&Path)) -> Option<TempDir> {
    if let Some(directory) = std::env::var_os(CHILD) {
        let limit = Some(OPEN_FILES_MAX);
        setrlimit(Resource::Nofile, Rlimit { current: limit, maximum: limit }).unwrap();
        work(Path::new(&directory));
        return None;
    }
    let directory = tempfile::tempdir().unwrap();
    let mut child = Command::new(std::env::current_exe().unwrap());
    child.arg("--exact").arg(format!("open_files::{test}")).arg("--nocapture");
    let lived = child.env(CHILD, directory.path()).output().unwrap();
    assert!(lived.status.success(), "{}", String::from_utf8_lossy(&lived.stderr));
    assert_ne!(fs::read_dir(directory.path()).unwrap().count(), 0, "the child ran no test");
    Some(directory)
}

fn take_all_descriptors() -> Vec<File> {
    iter::from_fn(|| File::open("/dev/null").ok()).collect()
}

fn live_twice(directory: &Path) {
    // Two such blocks don't fit in a segment.
    let block = |n: u64| Block::hash(HashCode::Blake3, n.to_le_bytes().repeat(4_500));
    let options = Options { segment_bytes_max: 64 << 10, extent_bytes: 64 << 10, ..Options::default() };
    for life in [PutOutcome::Created, PutOutcome::AlreadyPresent] {
        let store = SegmentStore::open(directory, options).unwrap();
        block_on(async {
            for from in (0..SEGMENTS).step_by(100) {
                let blocks: Vec<Block> = (from..from + 100).map(block).collect();
                assert_eq!(store.put_many(&blocks).await.unwrap(), vec![life; 100]);
            }
            for n in 0..SEGMENTS {
                assert_eq!(store.get(*block(n).multihash()).await.unwrap(), Lookup::Present(block(n)));
            }
            store.close().await.unwrap();
        });
    }
}

const CHILD: &str = "BLOCKRAFT_OPEN_FILES_CHILD";
const OPEN_FILES_MAX: u64 = 128;
const SEGMENTS: u64 = 2_000;
