//! A store with far more segments than files that its process may open.
#![expect(clippy::unwrap_used, reason = "clippy knows only the functions marked as tests, not what they call")]

use std::fs;
use std::path::Path;
use std::process::Command;

use blockraft_blocks::{Block, BlockStore, HashCode, Lookup, PutOutcome};
use blockraft_blocks_segment::{Options, SegmentStore};
use futures::executor::block_on;
use rustix::process::{Resource, Rlimit, setrlimit};

#[test]
fn two_thousand_segments_live_in_a_process_that_may_open_128_files() {
    if let Some(directory) = std::env::var_os(CHILD) {
        let limit = Some(OPEN_FILES_MAX);
        setrlimit(Resource::Nofile, Rlimit { current: limit, maximum: limit }).unwrap();
        return live_twice(Path::new(&directory));
    }
    // The limit holds for a whole process, so a child process runs the test.
    let directory = tempfile::tempdir().unwrap();
    let mut child = Command::new(std::env::current_exe().unwrap());
    child.args([
        "--exact",
        "open_files::two_thousand_segments_live_in_a_process_that_may_open_128_files",
        "--nocapture",
    ]);
    let lived = child.env(CHILD, directory.path()).output().unwrap();
    assert!(lived.status.success(), "{}", String::from_utf8_lossy(&lived.stderr));
    let names = fs::read_dir(directory.path()).unwrap().map(|entry| entry.unwrap().path());
    let segments = names.filter(|path| path.extension().is_some_and(|extension| extension == "segment")).count();
    assert!(segments >= SEGMENTS as usize, "{segments}");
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
