//! Starts durable members whose first leader stays.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use blockraft::blocks::LsmTable;
use blockraft_blocks::BlockStore;
use blockraft_blocks_segment::{Options, SegmentStore};
use blockraft_log::{FaultyLog, LogFaults};
use blockraft_log_file::FileLog;
use blockraft_raft::{App, Network, NodeId, RaftConfig, RaftNode};
use blockraft_raft_blocks::{ByMultihash, CidBlocks, CidStore};
use tokio::time::timeout;

pub(crate) fn open_segments(directory: &Path) -> SegmentStore {
    SegmentStore::open(directory.join("store"), Options { reserve_bytes: 0, ..Options::default() }).unwrap()
}

pub(crate) fn adapt(directory: &Path, store: Arc<dyn BlockStore>) -> ByMultihash {
    ByMultihash::new(store).with_label_file(directory.join("store/OWNER"))
}

pub(crate) fn blocks(directory: &Path, store: Arc<dyn BlockStore>) -> CidBlocks<ByMultihash> {
    let list = LsmTable::open(directory.join("raft/table")).unwrap();
    CidBlocks::on_disk(adapt(directory, store), list).unwrap()
}

/// Member 1 bootstraps the group, and any other waits to be added.
pub(crate) async fn start<A: App>(id: u64, app: A, directory: &Path, network: &Network, log: LogFaults) -> RaftNode<A> {
    let members = Vec::from_iter((1..=id).map(|id| format!("{id}=host:{id}")));
    let builder = RaftNode::builder(NodeId(id), app).members(members.join(",")).config(stable_leader());
    let builder = builder.on_disk(directory.join("raft"), |path| Ok(FaultyLog::new(FileLog::open(path)?, log)));
    builder.transport(network.clone()).start().await.unwrap()
}

/// A member that starts waits only for the jitter of its election timeout. So the first member is elected at once, and for good.
pub(crate) fn stable_leader() -> RaftConfig {
    let hour = Duration::from_secs(3_600);
    RaftConfig::default()
        .with_election_timeout_min(hour)
        .with_election_timeout_max(hour + Duration::from_millis(100))
        .with_request_timeout(WATCHDOG)
}

/// Waits until the member's store has all blocks.
pub(crate) async fn stored<S: CidStore>(node: &RaftNode<CidBlocks<S>>) {
    soon(node.wait_for(|blocks| blocks.missing_blocks().filter(|missing| *missing == 0))).await.unwrap();
}

pub(crate) async fn soon<T>(future: impl Future<Output = T>) -> T {
    timeout(WATCHDOG, future).await.unwrap()
}

/// Only turns a hang into a failure.
const WATCHDOG: Duration = Duration::from_secs(100);
