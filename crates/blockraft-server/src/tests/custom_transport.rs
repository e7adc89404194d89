//! The safety rules of a server hold over a transport that knows none of them.

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use blockraft_blocks::{Block, HashCode};
use blockraft_node::Consistency;
use blockraft_transport::Network;
use blockraft_types::NodeId;
use futures::future::try_join_all;
use tempfile::TempDir;
use tokio::time::timeout;

use crate::init::{self, InitOptions};
use crate::location::{LONE_ADDRESS, free_port};
use crate::{ErrorKind, Server, ServerError};

struct Cluster {
    folder: TempDir,
    network: Network,
}

impl Cluster {
    async fn start() -> (Self, Vec<Server>) {
        let folder = tempfile::tempdir().expect("a temporary directory");
        let addresses =
            (0..3).map(|_| free_port(SocketAddr::new(LONE_ADDRESS.ip(), 0)).expect("a free port")).collect();
        init::run(InitOptions { dir: folder.path().to_owned(), addresses }).expect("formed");
        let cluster = Self { folder, network: Network::new() };
        let servers = try_join_all((1..=3).map(|node| cluster.serve(node))).await.expect("started");
        (cluster, servers)
    }

    fn dir(&self, node: u64) -> PathBuf {
        self.folder.path().join(format!("node-{node}"))
    }

    async fn serve(&self, node: u64) -> Result<Server, ServerError> {
        let network = self.network.clone();
        let builder = Server::builder(self.dir(node))
            .transport(async move |context| Ok(Arc::new(network.endpoint(context.peer()))));
        builder.set("disk_reserve_bytes", 0).set("election_min_ms", 400).set("election_max_ms", 800).start().await
    }

    /// Why a node ends, at its start or soon after.
    async fn end_of(&self, node: u64) -> ErrorKind {
        let server = match self.serve(node).await {
            Ok(server) => server,
            Err(error) => return error.kind(),
        };
        timeout(Duration::from_secs(60), server.stopped()).await.expect("the server stops by itself");
        server.shutdown().await.expect_err("a reason").kind()
    }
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
    let (cluster, mut servers) = Cluster::start().await;
    put(&servers[2], 1).await;
    servers.remove(2).shutdown().await.expect("stopped");
    servers[0].node().remove_member(NodeId(3)).await.expect("removed");
    // After a restart, no leader still tells the node of its removal.
    try_join_all(servers.into_iter().map(Server::shutdown)).await.expect("stopped");
    let servers = try_join_all([cluster.serve(1), cluster.serve(2)]).await.expect("started");
    for server in &servers {
        put(server, 2).await;
    }
    assert_eq!(cluster.end_of(3).await, ErrorKind::Removed);
    try_join_all(servers.into_iter().map(Server::shutdown)).await.expect("stopped");
}

#[tokio::test]
async fn an_old_copy_of_a_data_directory_is_never_served_again() {
    let (cluster, mut servers) = Cluster::start().await;
    put(&servers[2], 1).await;
    servers.remove(2).shutdown().await.expect("stopped");
    let copy = cluster.folder.path().join("copy");
    assert!(Command::new("cp").arg("-a").args([&cluster.dir(3), &copy]).status().expect("run").success());
    let third = cluster.serve(3).await.expect("started");
    // Without node 2, node 1 sees node 3 acknowledge the next entries, or lead in a new term.
    servers.remove(1).shutdown().await.expect("stopped");
    put(&third, 2).await;
    third.shutdown().await.expect("stopped");
    fs::remove_dir_all(cluster.dir(3)).and_then(|()| fs::rename(copy, cluster.dir(3))).expect("restored");

    assert_eq!(cluster.end_of(3).await, ErrorKind::RolledBack);
    servers.remove(0).shutdown().await.expect("stopped");
    assert_eq!(cluster.serve(3).await.expect_err("refused without a witness too").kind(), ErrorKind::RolledBack);
}

#[tokio::test]
async fn members_use_the_newest_commands_over_a_transport_without_versions() {
    let (_cluster, servers) = Cluster::start().await;
    for server in &servers {
        put(server, 1).await;
    }
    servers[0].node().finish_upgrade().await.expect("all members are known to run this release");
    try_join_all(servers.into_iter().map(Server::shutdown)).await.expect("stopped");
}
