//! Starts the hosts of the archive and their members, on a network in memory.

use std::path::Path;
use std::time::Duration;

use blockraft_groups::{Host, HostId};
use blockraft_log_file::FileLog;
use blockraft_raft::{App, Builder, Network, NodeId, RaftConfig, RaftNode};
use tempfile::TempDir;

use crate::stored::archive::unpacked;

pub(super) struct Hosts {
    pub(super) archive: TempDir,
    network: Network,
}

impl Hosts {
    pub(super) fn unpack() -> Self {
        Self { archive: unpacked("fb72db49-library"), network: Network::new() }
    }

    pub(super) async fn start(&self, id: u64) -> Host {
        let directory = self.archive.path().join(format!("data-{id}"));
        let host = Host::start(HostId(id), address(id), directory, self.network.clone()).await.unwrap();
        for other in 1..=3 {
            host.add_host(HostId(other), address(other)).unwrap();
        }
        host
    }

    /// Starts a host and its member of one group. `open` gets the group's directory. The host stops with the member.
    pub(super) async fn start_member<A: App>(
        &self,
        id: u64,
        group: &str,
        open: fn(u64, &Path) -> Builder<A>,
    ) -> RaftNode<A> {
        let group = self.start(id).await.group(group, NodeId(id)).await.unwrap();
        let members = [1, 2, 3].map(|id| format!("{id}={}", address(id))).join(",");
        let builder = open(id, group.directory()).members(members);
        group.start(builder).await.unwrap()
    }
}

pub(super) fn builder<A: App>(id: u64, app: A, directory: &Path) -> Builder<A> {
    RaftNode::builder(NodeId(id), app)
        .config(RaftConfig::default().with_request_timeout(Duration::from_secs(60)))
        .on_disk(directory, FileLog::opener())
}

/// The stored address. No port is opened.
fn address(id: u64) -> String {
    format!("127.0.0.1:2150{id}")
}
