//! Damage on the disk of a member heals without a read, and a pass outlasts a restart.

use std::fs;
use std::path::{Path, PathBuf};

use blockraft_blocks::{Block, BlockStore, HashCode};
use blockraft_blocks_segment::{OpenFileLimits, Options};
use blockraft_node::Consistency;
use futures::future::join_all;
use tokio::time::timeout;

use crate::parts::segments::{MissingSegments, open_segments};
use crate::tests::stored_cluster::{COMPACTING, StoredCluster, TEST_TIMEOUT, stop, until};
use crate::{ErrorKind, Server};

/// Stopped members that have all blocks, and whose logs name none of them.
async fn filled(members: u16) -> StoredCluster {
    let cluster = StoredCluster::formed(members);
    let nodes = Vec::from_iter(1..=u64::from(members));
    cluster.fill(&nodes, &blocks(), &[COMPACTING, OFF].concat()).await;
    cluster
}

async fn serve(cluster: &StoredCluster, node: u64, settings: &[(&str, u64)]) -> Server {
    cluster.serve(node, &[COMPACTING, settings].concat()).await.expect("started")
}

fn blocks() -> Vec<Block> {
    (1..=BLOCKS).map(|byte| Block::hash(HashCode::Sha2_256, vec![byte as u8; 32 << 10])).collect()
}

fn first_segment(dir: &Path) -> Option<PathBuf> {
    let paths = fs::read_dir(dir).ok()?.map(|entry| entry.expect("listed").path());
    let is_segment = |path: &Path| path.extension().is_some_and(|extension| extension == "segment");
    paths.filter_map(|path| if is_segment(&path) { Some(path) } else { first_segment(&path) }).min()
}

async fn assert_serves_all(server: &Server) {
    for block in blocks() {
        assert_eq!(server.node().get(*block.multihash(), Consistency::Local).await.expect("read").value, Some(block));
    }
}

#[tokio::test]
async fn flipped_bytes_heal_by_default_and_stay_without_the_scrub() {
    let cluster = filled(3).await;
    let segment = first_segment(&cluster.dir(3)).expect("a segment");
    let mut bytes = fs::read(&segment).expect("read");
    for byte in [5, 15, 25] {
        let chunk_index = bytes.chunks(1_024).position(|chunk| chunk == [byte; 1_024]).expect("stored");
        bytes[chunk_index * 1_024 + 512] ^= 1;
    }
    fs::write(segment, bytes).expect("written");

    let mut peers = join_all([1, 2, 3].map(|node| serve(&cluster, node, OFF))).await;
    let control = peers.remove(2);
    control.node().count(Consistency::Linearizable).await.expect("in touch with the peers");
    let names: Vec<_> = blocks().iter().map(|block| *block.multihash()).collect();
    assert!(!control.node().has_intact_copies(&names).await);
    assert_eq!(control.node().scrub_status().checked, 0);
    stop([control]).await;

    let third = serve(&cluster, 3, &[]).await;
    until(|| third.node().scrub_status().repaired == 3).await;
    stop(peers).await;
    assert!(third.node().has_intact_copies(&names).await);
    assert_serves_all(&third).await;
    stop([third]).await;
}

#[tokio::test]
async fn a_lost_segment_heals_without_a_period_after_a_restart_and_with_late_peers() {
    let cluster = filled(3).await;
    let small = Options { segment_bytes_max: 64 << 10, reserve_bytes: 0, ..Options::default() };
    let store =
        open_segments(&cluster.dir(3).join("blocks"), small, OpenFileLimits::default(), MissingSegments::Refuse)
            .expect("opened");
    store.put(Block::hash(HashCode::Sha2_256, "seals the first segment")).await.expect("put");
    store.close().await.expect("closed");
    drop(store);
    fs::remove_file(first_segment(&cluster.dir(3)).expect("a segment")).expect("removed");
    let third = serve(&cluster, 3, OFF).await;
    until(|| third.node().scrub_status().unrepairable as u64 == BLOCKS).await;
    stop([third]).await;

    let third = serve(&cluster, 3, OFF).await;
    assert_eq!(third.node().scrub_status().unrepairable as u64, BLOCKS);
    let peers = join_all([1, 2].map(|node| serve(&cluster, node, OFF))).await;
    until(|| third.node().scrub_status().unrepairable == 0).await;
    stop(peers).await;
    assert_serves_all(&third).await;
    stop([third]).await;
}

#[tokio::test]
async fn a_pass_resumes_after_a_restart_and_begins_anew_after_damage_to_its_file() {
    let cluster = filled(1).await;
    let server = serve(&cluster, 1, &[("scrub_bytes_per_second", 1)]).await;
    until(|| server.node().scrub_status().progress == Some(16)).await;
    stop([server]).await;

    let finish = async || {
        let server = serve(&cluster, 1, &[]).await;
        until(|| server.node().scrub_status().last_pass.is_some()).await;
        let status = server.node().scrub_status();
        stop([server]).await;
        status
    };
    let resumed = finish().await;
    let idle = finish().await;
    assert_eq!((resumed.checked, idle.checked, idle.last_pass), (BLOCKS - 16, 0, resumed.last_pass));
    fs::write(cluster.dir(1).join("scrub"), "damaged").expect("written");
    assert!(finish().await.checked >= BLOCKS);
}

#[tokio::test]
async fn a_running_node_rescues_a_removed_segment_and_stops_without_its_log() {
    let cluster = filled(1).await;
    let server = serve(&cluster, 1, OFF).await;
    fs::remove_file(first_segment(&cluster.dir(1)).expect("a segment")).expect("removed");
    let step = server.node().scrub_now().step().await.expect("checked").expect("a step");
    assert_eq!((step.checked, step.unrepairable), (BLOCKS, Vec::new()));
    stop([server]).await;

    let server = serve(&cluster, 1, OFF).await;
    server.node().count(Consistency::Linearizable).await.expect("leads");
    assert_serves_all(&server).await;
    fs::remove_dir_all(cluster.dir(1).join("log")).expect("removed");
    let error = server.node().scrub_now().step().await.expect_err("the log is gone");
    assert!(error.to_string().contains("was removed or unmounted"), "{error}");
    timeout(TEST_TIMEOUT, server.stopped()).await.expect("stopped in time");
    assert!(matches!(server.shutdown().await.expect_err("failed").kind(), ErrorKind::Storage | ErrorKind::Failed));
}

#[tokio::test]
async fn no_segment_is_rescued_into_a_bare_mount_point() {
    let cluster = filled(1).await;
    let server = serve(&cluster, 1, OFF).await;
    let dir = cluster.dir(1).join("blocks");
    fs::rename(&dir, dir.with_extension("away")).and_then(|()| fs::create_dir(&dir)).expect("replaced");
    let error = server.node().scrub_now().step().await.expect_err("the store is gone");
    assert!(error.to_string().contains("was removed or unmounted"), "{error}");
    assert!(first_segment(&dir).is_none());
    let _may_have_stopped_by_itself = server.shutdown().await;
}

const BLOCKS: u64 = 40;
const OFF: &[(&str, u64)] = &[("scrub_period_seconds", 0)];
