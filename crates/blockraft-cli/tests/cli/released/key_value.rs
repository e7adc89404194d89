//! The three `RaftNode` directories that the example `key_value` of release 0.3.0 left when it was killed.
//!
//! They hold `k0=v0` to `k99=v99`, partly in a snapshot and partly in the log.

use std::collections::BTreeMap;
use std::io;

use blockraft_log_rocksdb::RocksLog;
use blockraft_raft::{App, Network, NodeId, RaftConfig, RaftNode, Snapshot, SnapshotReader};
use futures::future::{join_all, try_join_all};

use crate::harness::TEST_TIMEOUT;
use crate::released::unpacked;

#[tokio::test]
async fn the_raft_nodes_of_5d76c4c_keep_their_values_and_accept_new_ones() {
    let archive = unpacked("5d76c4c");
    let mut expected: BTreeMap<_, _> = (0..100).map(|number| (format!("k{number}"), format!("v{number}"))).collect();
    for value in ["after the upgrade", "after a restart"] {
        let network = Network::new();
        let start = |id| {
            let mut config = RaftConfig::default();
            config.request_timeout = TEST_TIMEOUT;
            RaftNode::builder(NodeId(id), Store(BTreeMap::new()))
                .members(MEMBERS)
                .config(config)
                .on_disk(archive.path().join(format!("key-value/data-{id}")), RocksLog::opener())
                .transport(network.clone())
                .start()
        };
        let mut assert_values_and_set = async |node: &RaftNode<Store>, key: &str| {
            assert_eq!(node.read(|store| store.0.clone()).await.unwrap(), expected);
            let previous = node.append_entry((key.to_owned(), value.to_owned())).await.unwrap();
            assert_eq!(previous, expected.insert(key.to_owned(), value.to_owned()));
        };
        let mut nodes = try_join_all([1, 2].map(start)).await.unwrap();
        assert_values_and_set(&nodes[0], "k0").await;
        assert_values_and_set(&nodes[1], "k99").await;
        nodes.push(start(3).await.unwrap());
        assert_values_and_set(&nodes[2], "new").await;
        join_all(nodes.iter().map(RaftNode::shutdown)).await;
    }
}

/// Encodes commands and snapshots like the released example.
struct Store(BTreeMap<String, String>);

impl App for Store {
    type Command = (String, String);
    type Reply = Option<String>;

    fn apply(&mut self, (key, value): Self::Command) -> Self::Reply {
        self.0.insert(key, value)
    }

    fn snapshot(&self) -> Snapshot {
        Snapshot::of_items(self.0.clone())
    }

    fn restore(&mut self, snapshot: SnapshotReader<'_>) -> io::Result<()> {
        self.0 = snapshot.items::<(String, String)>().collect::<io::Result<_>>()?;
        Ok(())
    }
}

/// The stored addresses. The network is in memory, so no port is opened.
const MEMBERS: &str = "1=127.0.0.1:18061,2=127.0.0.1:18062,3=127.0.0.1:18063";
