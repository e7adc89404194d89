//! The safety rules of a server hold over a transport that knows none of them.

use std::fs;
use std::process::Command;
use std::time::Duration;

use blockraft_blocks::{Block, HashCode};
use blockraft_node::Consistency;
use blockraft_types::NodeId;
use futures::future::try_join_all;
use tokio::time::timeout;

use crate::tests::stored_cluster::StoredCluster;
use crate::{ErrorKind, Server};

async fn three_servers() -> (StoredCluster, Vec<Server>) {
    let cluster = StoredCluster::formed(3);
    let servers = cluster.serve_all(&[1, 2, 3], &[]).await;
    (cluster, servers)
}

/// Why a node ends, at its start or soon after.
async fn end_of(cluster: &StoredCluster, node: u64) -> ErrorKind {
    let server = match cluster.serve(node, &[]).await {
        Ok(server) => server,
        Err(error) => return error.kind(),
    };
    timeout(Duration::from_secs(60), server.stopped()).await.expect("the server stops by itself");
    server.shutdown().await.expect_err("a reason").kind()
}

async fn put(server: &Server, byte: u8) {
    let block = Block::hash(HashCode::Sha2_256, vec![byte; 50_000]);
    server.node().put_many_once(vec![block.clone()]).await.remove(0).expect("put");
    assert_eq!(
        server.node().get(*block.multihash(), Consistency::Linearizable).await.expect("read").value,
        Some(block)
    );
}

#[tokio::test]
async fn a_member_that_missed_its_removal_is_refused_and_ends() {
    let (cluster, mut servers) = three_servers().await;
    put(&servers[2], 1).await;
    servers.remove(2).shutdown().await.expect("stopped");
    servers[0].node().remove_member(NodeId(3)).await.expect("removed");
    // After a restart, no leader still tells the node of its removal.
    try_join_all(servers.into_iter().map(Server::shutdown)).await.expect("stopped");
    let servers = try_join_all([cluster.serve(1, &[]), cluster.serve(2, &[])]).await.expect("started");
    for server in &servers {
        put(server, 2).await;
    }
    assert_eq!(end_of(&cluster, 3).await, ErrorKind::Removed);
    try_join_all(servers.into_iter().map(Server::shutdown)).await.expect("stopped");
}

#[tokio::test]
async fn an_old_copy_of_a_data_directory_is_never_served_again() {
    let (cluster, mut servers) = three_servers().await;
    put(&servers[2], 1).await;
    servers.remove(2).shutdown().await.expect("stopped");
    let copy = cluster.dir.path().join("copy");
    assert!(Command::new("cp").arg("-a").args([&cluster.dir(3), &copy]).status().expect("run").success());
    let third = cluster.serve(3, &[]).await.expect("started");
    // Without node 2, node 1 sees node 3 acknowledge the next entries, or lead in a new term.
    servers.remove(1).shutdown().await.expect("stopped");
    put(&third, 2).await;
    third.shutdown().await.expect("stopped");
    fs::remove_dir_all(cluster.dir(3)).and_then(|()| fs::rename(copy, cluster.dir(3))).expect("restored");

    assert_eq!(end_of(&cluster, 3).await, ErrorKind::RolledBack);
    servers.remove(0).shutdown().await.expect("stopped");
    assert_eq!(cluster.serve(3, &[]).await.expect_err("refused without a witness too").kind(), ErrorKind::RolledBack);
}

#[tokio::test]
async fn members_use_the_newest_commands_over_a_transport_without_versions() {
    let (_cluster, servers) = three_servers().await;
    for server in &servers {
        put(server, 1).await;
    }
    servers[0]
        .node()
        .require_version(blockraft_node::ClusterVersion::NEWEST)
        .await
        .expect("all members are known to run this release");
    try_join_all(servers.into_iter().map(Server::shutdown)).await.expect("stopped");
}
