//! A stopped cluster with blocks, whose files a test damages.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use blockraft_blocks::{Block, HashCode};
use blockraft_node::Consistency;
use blockraft_transport::Network;
use futures::future::try_join_all;
use tempfile::TempDir;
use tokio::time::interval;

use crate::data_dir::NodeFile;
use crate::init::{self, InitOptions};
use crate::rebuild::previous_stores::aside;
use crate::tests::settle::eventually;
use crate::{Server, ServerBuilder, ServerError};

pub(super) struct StoredCluster {
    pub(super) dir: TempDir,
    network: Network,
}

impl StoredCluster {
    pub(super) fn formed(members: u16) -> Self {
        let cluster = Self::empty();
        // Never bound or dialled: the members talk within the process.
        let addresses = (1..=members).map(|port| SocketAddr::from(([127, 0, 0, 1], 4_000 + port))).collect();
        init::run(InitOptions { dir: cluster.dir.path().to_owned(), addresses }).unwrap();
        // Each start takes a free port for clients, so that no test can hold the port of another.
        for dir in (1..=members).map(|node| cluster.dir(node.into())) {
            let mut file = NodeFile::read(&dir).unwrap();
            file.members.iter_mut().for_each(|member| member.address.set_port(0));
            file.replace(&dir).unwrap();
        }
        cluster
    }

    fn empty() -> Self {
        Self { dir: tempfile::tempdir().unwrap(), network: Network::new() }
    }

    pub(super) fn copy(&self) -> Self {
        let copy = Self::empty();
        let copied = Command::new("cp").arg("-a").arg(self.dir.path().join(".")).arg(copy.dir.path()).status();
        assert!(copied.unwrap().success());
        copy
    }

    /// Runs the nodes until all have `blocks`, and with [`COMPACTING`] until their logs are empty.
    pub(super) async fn fill(&self, nodes: &[u64], blocks: &[Block], settings: &[(&str, u64)]) {
        let servers = self.serve_all(nodes, settings).await;
        assert!(servers[0].node().put_many_once(blocks.to_vec()).await.iter().all(Result::is_ok));
        for server in &servers {
            let node = server.node();
            until(|| node.status().catalog.blocks == blocks.len() as u64).await;
            until(|| !settings.starts_with(COMPACTING) || node.status().log_entries() == 0).await;
            until(|| self.dir(server.id().0).join("membership").exists()).await;
        }
        stop(servers).await;
    }

    pub(super) fn dir(&self, node: u64) -> PathBuf {
        self.dir.path().join(format!("node-{node}"))
    }

    pub(super) async fn serve(&self, node: u64, settings: &[(&str, u64)]) -> Result<Server, ServerError> {
        self.builder(node, settings).start().await
    }

    pub(super) fn builder(&self, node: u64, settings: &[(&str, u64)]) -> ServerBuilder {
        let network = self.network.clone();
        let builder = Server::builder(self.dir(node))
            .set("listen", "127.0.0.1:0")
            .transport(async move |context| Ok(Arc::new(network.endpoint(context.peer()))));
        let common = [("disk_reserve_bytes", 0), ("election_min_ms", 400), ("election_max_ms", 800)];
        common.iter().chain(settings).fold(builder, |builder, (name, value)| builder.set(name, value))
    }

    pub(super) async fn serve_all(&self, nodes: &[u64], settings: &[(&str, u64)]) -> Vec<Server> {
        try_join_all(nodes.iter().map(|node| self.serve(*node, settings))).await.unwrap()
    }

    /// Waits until the node has a current catalog and all copies. Causes no repair.
    pub(super) async fn healed(&self, server: &Server) {
        let node = server.node();
        let dir = self.dir(server.id().0);
        let names: Vec<_> = blocks().iter().map(|block| *block.multihash()).collect();
        let mut looks = interval(Duration::from_millis(20));
        while node.count(Consistency::Linearizable).await.is_err()
            || node.status().driver.core.lost_tail.is_some()
            || aside(&dir).exists()
            || !node.has_intact_copies(&names).await
            || dir.join("catalog.damaged").exists()
        {
            looks.tick().await;
        }
    }
}

pub(super) async fn until(holds: impl Fn() -> bool) {
    eventually("the condition holds", TEST_TIMEOUT, || holds().then_some(())).await;
}

pub(super) async fn stop(servers: impl IntoIterator<Item = Server>) {
    try_join_all(servers.into_iter().map(Server::shutdown)).await.expect("stopped");
}

/// Blocks of 20 KiB, and blocks that are small enough for a log entry.
pub(super) fn blocks() -> Vec<Block> {
    (1..=BLOCKS)
        .map(|byte: u8| Block::hash(HashCode::Sha2_256, vec![byte; if byte % 4 == 1 { 20 << 10 } else { 90 }]))
        .collect()
}

/// Whether the node gives every block. Panics at a wrong byte.
pub(super) async fn serves_all(server: &Server) -> bool {
    for block in blocks() {
        let read = server.node().get(*block.multihash(), Consistency::Local).await;
        let Some(found) = read.ok().and_then(|read| read.value) else { return false };
        assert!(found.bytes() == block.bytes(), "wrong bytes");
    }
    true
}

/// All files below `dir`, in order.
pub(super) fn files(dir: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let mut found: Vec<PathBuf> =
        paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect();
    found.sort();
    found
}

pub(super) const BLOCKS: u8 = 120;
pub(super) const COMPACTING: &[(&str, u64)] = &[("log_seconds_max", 1)];
pub(super) const TEST_TIMEOUT: Duration = Duration::from_secs(60);
