use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use blockraft_blocks::{Block, HashCode};
use blockraft_blocks_segment::Options;
use blockraft_catalog_rocksdb::{RocksTable, RocksTableOptions};
use blockraft_log_rocksdb::{RocksLog, RocksLogConfig};
use blockraft_node::{Consistency, Identity, Node, NodeConfig, Parts};
use blockraft_transport::{Network, Peer};
use blockraft_types::{BootNonce, ClusterId, Incarnation, Membership, NodeId};
use rustix::process::{Resource, Rlimit, setrlimit};

use super::OpenFileLimits;
use crate::parts::segments::{MissingSegments, open_segments};

#[test]
fn a_quarter_of_any_usable_limit_at_least_is_left_for_sockets_and_reads() {
    for granted in [128, 256, 1_024, 4_096, 1 << 20, u64::MAX] {
        let OpenFileLimits { segments, database } = OpenFileLimits::divide(granted);
        let kept = (segments + 3 * database) as u64;
        assert!(segments > 0 && kept <= granted / 4 * 3, "{kept} of {granted}");
    }
}

#[test]
fn a_node_of_two_thousand_segments_lives_in_a_process_that_may_open_128_files() {
    if let Some(directory) = std::env::var_os(CHILD) {
        let limit = Some(OPEN_FILES_MAX);
        setrlimit(Resource::Nofile, Rlimit { current: limit, maximum: limit }).unwrap();
        let runtime = tokio::runtime::Runtime::new().unwrap();
        return runtime.block_on(live_twice(Path::new(&directory)));
    }
    // The limit applies to a whole process, and must not affect other tests.
    let directory = tempfile::tempdir().unwrap();
    let name = "open_files::tests::a_node_of_two_thousand_segments_lives_in_a_process_that_may_open_128_files";
    let mut child = Command::new(std::env::current_exe().unwrap());
    child.args(["--exact", name, "--nocapture"]).env(CHILD, directory.path());
    let lived = child.output().unwrap();
    assert!(lived.status.success(), "{}", String::from_utf8_lossy(&lived.stderr));
    let blocks = std::fs::read_dir(directory.path().join("blocks")).unwrap().map(|entry| entry.unwrap().path());
    let segments = blocks.filter(|path| path.extension().is_some_and(|extension| extension == "segment")).count();
    assert!(segments >= SEGMENTS as usize, "{segments}: the child did as it was told");
}

async fn live_twice(directory: &Path) {
    // Two such blocks don't fit into one segment.
    let block = |n: u64| Block::hash(HashCode::Blake3, n.to_le_bytes().repeat(4_500));
    RocksLog::format(directory.join("log")).unwrap();
    drop(RocksTable::create(&directory.join("catalog"), &RocksTableOptions::default()).unwrap());
    let node = start(directory, 1).await;
    for from in (0..SEGMENTS).step_by(100) {
        for written in node.put_many((from..from + 100).map(block).collect()).await {
            written.unwrap();
        }
    }
    node.shutdown().await;
    drop(node);
    let node = start(directory, 2).await;
    for n in 0..SEGMENTS {
        let read = node.get(*block(n).multihash(), Consistency::default()).await;
        assert_eq!(read.unwrap().value, Some(block(n)));
    }
    node.shutdown().await;
}

async fn start(directory: &Path, boot: u64) -> Node {
    let files = OpenFileLimits::claim();
    let node = NodeId(1);
    let incarnation = Incarnation::from_bytes([1; 16]);
    let boot = BootNonce(boot);
    let identity = Identity { cluster: ClusterId::from_bytes([1; 16]), node, incarnation, boot };
    let segments = Options { segment_bytes_max: 64 << 10, extent_bytes: 64 << 10, ..Options::default() };
    let is_whole = |_, _: &_| Err("nothing was lost".into());
    let log = RocksLog::open_bounded(directory.join("log"), RocksLogConfig::default(), files.database, is_whole);
    let table =
        RocksTable::open_bounded(&directory.join("catalog"), &RocksTableOptions::default(), files.database as u32);
    let parts = Parts {
        log: Box::new(log.unwrap()),
        transport: Arc::new(Network::new().endpoint(Peer { node, incarnation, boot })),
        blocks: Arc::new(
            open_segments(&directory.join("blocks"), segments, files.store(), MissingSegments::Create).unwrap(),
        ),
        table: Arc::new(table.unwrap()),
    };
    blockraft_node::start(NodeConfig::new(identity, Membership::of_voters([(node, incarnation)])), parts).await.unwrap()
}

const CHILD: &str = "BLOCKRAFT_OPEN_FILES_CHILD";
const OPEN_FILES_MAX: u64 = 128;
const SEGMENTS: u64 = 2_000;
