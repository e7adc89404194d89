//! A damaged catalog is rebuilt where that is safe, and only there.

use std::cell::Cell;
use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use blockraft_blocks::{Block, HashCode};
use blockraft_catalog_rocksdb::{RocksTable, RocksTableOptions};
use blockraft_log::LogStore;
use blockraft_log_rocksdb::RocksLog;
use blockraft_node::{Consistency, NewMember};
use blockraft_node_core::payloads::status::OrphanSweepStatus;
use blockraft_transport_quic::{Authority, Subject};
use blockraft_types::{GroupId, Incarnation, NodeId};
use futures::future::join_all;
use tokio::time::timeout;

use super::stored_cluster::{COMPACTING, StoredCluster, TEST_TIMEOUT, blocks, files, serves_all, stop, until};
use crate::data_dir::{DataDir, NodeFile};
use crate::rebuild::previous_stores::aside;
use crate::rebuild::replacement::{POSTPONED, request_rebuild};
use crate::recover::{recover, survey};
use crate::repair_advice::advice_for;
use crate::tests::settle::settle;
use crate::{ErrorKind, Server};

async fn filled(nodes: &[u64], settings: &[(&str, u64)]) -> StoredCluster {
    let cluster = StoredCluster::formed(nodes.len() as u16);
    cluster.fill(nodes, &blocks(), settings).await;
    cluster
}

async fn assert_heals(cluster: &StoredCluster, server: Server, peers: Vec<Server>) {
    timeout(TEST_TIMEOUT, cluster.healed(&server)).await.expect("healed in time");
    until(|| server.node().status().exchange.sweep == OrphanSweepStatus::Done).await;
    stop(peers).await;
    assert!(serves_all(&server).await);
    stop([server]).await;
}

/// Damages rows that the opening of the catalog doesn't read.
fn damage_rows(dir: &Path) {
    let tables =
        files(&dir.join("catalog")).into_iter().filter(|path| path.extension().is_some_and(|end| end == "sst"));
    let largest = tables.max_by_key(|path| fs::metadata(path).unwrap().len()).unwrap();
    let mut bytes = fs::read(&largest).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(largest, bytes).unwrap();
}

fn many_blocks() -> Vec<Block> {
    let small = |n: u32| Block::hash(HashCode::Sha2_256, n.to_le_bytes().to_vec());
    (0..600).map(small).chain(blocks()).collect()
}

#[tokio::test]
async fn a_rebuild_outlasts_restarts_without_a_vote_and_keeps_the_blocks() {
    let cluster = filled(&[1, 2, 3], COMPACTING).await;
    let dir = cluster.dir(3);
    let before = RocksLog::open(dir.join("log")).unwrap().load(GroupId(0)).unwrap().unwrap();
    fs::remove_file(dir.join("catalog/CURRENT")).unwrap();
    for is_interrupted in [true, false, false] {
        let third = cluster.serve(3, &[]).await.unwrap();
        let status = third.node().status();
        assert_eq!(status.driver.core.lost_tail.map(|lost| lost.term), Some(before.hard_state.term));
        assert!(before.hard_state.term < status.term() && aside(&dir).join("IDENTITY").exists());
        until(|| third.node().status().exchange.sweep == OrphanSweepStatus::Running).await;
        assert_eq!(third.node().status().exchange.staged_blocks, 0, "blocks count as orphans");
        assert!(request_rebuild(&dir).unwrap_err().to_string().contains("in use"));
        stop([third]).await;
        assert!(request_rebuild(&dir).unwrap_err().to_string().contains("under way"));
        if is_interrupted {
            fs::write(dir.join("catalog.damaged"), "").unwrap();
        }
    }
    assert_eq!(RocksLog::open(aside(&dir).join("log")).unwrap().load(GroupId(0)).unwrap().unwrap().last, before.last);
    let refused = recover(&dir, &[NodeId(1), NodeId(2)].into()).await.unwrap_err();
    assert!(refused.to_string().contains("would lose every block"), "{refused:#}");
    // The peers lose their segments, and so get every block from the rebuilt node.
    for path in [1, 2].iter().flat_map(|node| files(&cluster.dir(*node))) {
        if path.extension().is_some_and(|end| end == "segment") {
            fs::remove_file(path).unwrap();
        }
    }
    let mut servers = cluster.serve_all(&[1, 2, 3], &[]).await;
    timeout(TEST_TIMEOUT, cluster.healed(&servers[0])).await.expect("the peer healed in time");
    assert_heals(&cluster, servers.remove(2), servers).await;
}

#[tokio::test]
async fn damage_that_no_client_meets_stops_the_node_once_the_others_are_there() {
    let cluster = StoredCluster::formed(3);
    // The first run leaves all rows in one file.
    for settings in [&[], COMPACTING] {
        cluster.fill(&[1, 2, 3], &many_blocks(), settings).await;
    }
    damage_rows(&cluster.dir(3));
    let third = cluster.serve(3, &[]).await.unwrap();
    until(|| fs::read(cluster.dir(3).join("catalog.damaged")).is_ok_and(|marker| marker == POSTPONED)).await;
    stop([third]).await;
    let third = cluster.serve(3, &[]).await.unwrap();
    assert_eq!(third.node().status().driver.core.lost_tail, None, "a restart alone costs no log");
    let peers = cluster.serve_all(&[1, 2], &[]).await;
    timeout(TEST_TIMEOUT, third.stopped()).await.expect("stopped in time");
    assert_eq!(third.shutdown().await.unwrap_err().kind(), ErrorKind::CatalogDamaged);
    assert_heals(&cluster, cluster.serve(3, &[]).await.unwrap(), peers).await;
}

#[tokio::test]
async fn a_single_node_rebuilds_from_a_whole_log_but_not_for_a_passing_error() {
    let cluster = filled(&[1], &[]).await;
    let catalog = cluster.dir(1).join("catalog");
    let in_use = RocksTable::open(&catalog, &RocksTableOptions::default()).unwrap();
    assert_eq!(advice_for(&cluster.serve(1, &[]).await.unwrap_err().into_anyhow()), None);
    assert!(!aside(&cluster.dir(1)).exists() && !catalog.with_extension("damaged").exists());
    drop(in_use);
    fs::remove_dir_all(&catalog).unwrap();
    fs::create_dir(&catalog).unwrap();
    assert!(cluster.serve(1, &[]).await.unwrap_err().to_string().contains("mount its disk"));
    fs::write(catalog.with_extension("damaged"), POSTPONED).unwrap();
    request_rebuild(&cluster.dir(1)).unwrap();
    assert_heals(&cluster, cluster.serve(1, &[]).await.unwrap(), Vec::new()).await;
}

#[tokio::test]
async fn without_a_quorum_of_others_the_node_refuses_and_loses_nothing() {
    let cluster = StoredCluster::formed(3);
    let servers = cluster.serve_all(&[1, 2], &[]).await;
    servers[0].node().remove_member(NodeId(3)).await.unwrap();
    stop(servers).await;
    cluster.fill(&[1, 2], &blocks(), COMPACTING).await;
    assert!(request_rebuild(&cluster.dir(1)).unwrap_err().to_string().contains("no quorum"));
    assert!(!cluster.dir(1).join("catalog.damaged").exists());
    let catalog = cluster.dir(1).join("catalog");
    let away = cluster.dir(1).join("away");
    fs::rename(&catalog, &away).unwrap();
    for _with_and_without_the_membership in 0..2 {
        let refused = cluster.serve(1, &[]).await.unwrap_err().into_anyhow();
        assert!(advice_for(&refused).is_some_and(|advice| advice.contains("blockraft backup restore")), "{refused:#}");
        fs::write(cluster.dir(1).join("membership"), "damaged").unwrap();
    }
    fs::rename(away, catalog).unwrap();
    let mut servers = cluster.serve_all(&[1, 2], &[]).await;
    assert_heals(&cluster, servers.remove(0), servers).await;
}

#[tokio::test]
async fn the_initial_member_and_a_joiner_of_a_grown_cluster_rebuild_and_never_lead_alone() {
    let cluster = StoredCluster::formed(1);
    let mut servers = cluster.serve_all(&[1], &[]).await;
    let read = |name: &str| fs::read_to_string(cluster.dir.path().join(name)).unwrap();
    let initial_member = NodeFile::read(&cluster.dir(1)).unwrap();
    let authority = Authority::from_pem(initial_member.cluster, &read("ca.pem"), &read("ca.key")).unwrap();
    for id in [2_u8, 3] {
        let node = NodeId(id.into());
        let incarnation = Incarnation::from_bytes([id; 16]);
        let address = SocketAddr::from(([127, 0, 0, 1], 4_000 + u16::from(id)));
        let credentials =
            authority.issue(&Subject::Node { cluster: initial_member.cluster, node, incarnation }).unwrap();
        let file =
            NodeFile { node, incarnation, joined: Some(initial_member.members[0].address), ..initial_member.clone() };
        DataDir::format(&cluster.dir(node.0), &file, &credentials, &[id; 64]).unwrap();
        servers[0].node().add_member(NewMember { node, incarnation, address: address.into() }).await.unwrap();
        servers.push(cluster.serve(node.0, &[]).await.unwrap());
        // A learner is promoted only once the leader has seen it catch up.
        settle("promoted", TEST_TIMEOUT, async || servers[0].node().promote_member(node).await.ok()).await;
    }
    stop(servers).await;
    cluster.fill(&[1, 2, 3], &blocks(), COMPACTING).await;
    for (node, others) in [(1, [2, 3]), (3, [1, 2])] {
        fs::remove_dir_all(cluster.dir(node).join("catalog")).unwrap();
        let server = cluster.serve(node, &[]).await.unwrap();
        let count = server.node().count(Consistency::Linearizable);
        assert!(!matches!(timeout(TEST_TIMEOUT / 60, count).await, Ok(Ok(_))), "answered from an empty catalog");
        assert!(!serves_all(&server).await);
        assert_heals(&cluster, server, cluster.serve_all(&others, &[]).await).await;
    }
}

#[tokio::test]
async fn members_that_are_all_marked_rebuild_one_at_a_time() {
    let cluster = filled(&[1, 2, 3], COMPACTING).await;
    let away = Cell::new(0);
    let rebuild = async |node| {
        fs::write(cluster.dir(node).join("catalog.damaged"), "").unwrap();
        // The request outlasts a restart.
        let serve = || cluster.builder(node, &[]).rebuild_in_turn().start();
        stop([serve().await.unwrap()]).await;
        let server = serve().await.unwrap();
        assert_eq!(server.node().status().driver.core.lost_tail, None);
        timeout(2 * TEST_TIMEOUT, server.stopped()).await.expect("got its turn");
        assert_eq!(away.replace(node), 0, "two members are away");
        assert_eq!(server.shutdown().await.unwrap_err().kind(), ErrorKind::CatalogDamaged);
        let server = serve().await.unwrap();
        until(|| server.node().status().driver.core.lost_tail.is_none()).await;
        away.set(0);
        timeout(TEST_TIMEOUT, cluster.healed(&server)).await.expect("healed in time");
        assert!(serves_all(&server).await);
        server
    };
    stop(join_all([rebuild(1), rebuild(2), rebuild(3)]).await).await;
}

#[tokio::test]
async fn a_recovery_goes_back_to_the_files_from_before_a_rebuild() {
    let cluster = filled(&[1, 2, 3], COMPACTING).await;
    let dir = cluster.dir(1);
    let before = survey(&dir).unwrap();
    // By default, an embedded server doesn't wait for the rebuild permit.
    for _first_and_repeated in 0..2 {
        fs::write(dir.join("catalog.damaged"), "").unwrap();
        let server = cluster.serve(1, &[]).await.unwrap();
        assert!(!serves_all(&server).await);
        stop([server]).await;
    }
    assert_eq!(survey(&dir).unwrap().remnant.reach(), before.remnant.reach());
    assert!(recover(&dir, &[NodeId(9)].into()).await.is_err() && aside(&dir).exists());
    recover(&dir, &[NodeId(2), NodeId(3)].into()).await.unwrap();
    assert_heals(&cluster, cluster.serve(1, &[]).await.unwrap(), Vec::new()).await;
}
