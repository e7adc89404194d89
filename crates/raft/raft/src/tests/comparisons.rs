//! Replica comparison by fingerprints.

use std::collections::{BTreeSet, HashSet};
use std::io;

use blockraft_transport::Network;
use blockraft_types::NodeId;

use crate::app::App;
use crate::comparison::Agreement::{self, Different, Equal};
use crate::node::RaftNode;
use crate::requests::deduplicated::Deduplicated;
use crate::requests::request::Request;
use crate::snapshot::{Snapshot, SnapshotReader};
use crate::storage::memory::MemoryStorage;

#[tokio::test(start_paused = true)]
async fn the_order_of_hash_sets_in_states_and_replies_is_no_difference() {
    let nodes = start(None).await;
    for tag in 0..20 {
        nodes[0].append_entry(Request::new(tag.to_string(), tag)).await.unwrap().unwrap();
    }
    assert_eq!(compare(&nodes[0]).await, [Equal, Equal, Equal]);
}

#[tokio::test(start_paused = true)]
async fn a_fingerprint_covers_the_state_and_the_request_ids() {
    for (id, tag, expected) in [("a", 1, Equal), ("b", 1, Different), ("a", 2, Different)] {
        let apps = [("a", 1), ("a", 1), (id, tag)].map(|(id, tag)| {
            let mut app = Deduplicated::new(Tags::default());
            app.apply(Request::new(id, tag).with_fingerprint("same")).unwrap();
            app
        });
        let nodes = start(Some(apps)).await;
        assert_eq!(compare(&nodes[0]).await, [Equal, Equal, expected]);
    }
}

#[cfg(mutations)]
#[test]
fn a_fingerprint_that_contains_the_replies_is_noticed() {
    crate::mutations::choose(Some("RepliesCompared"));
    let noticed = std::panic::catch_unwind(the_order_of_hash_sets_in_states_and_replies_is_no_difference);
    crate::mutations::choose(None);
    assert!(noticed.is_err());
}

type Node = RaftNode<Deduplicated<Tags>>;

async fn start(apps: Option<[Deduplicated<Tags>; 3]>) -> Vec<Node> {
    let apps = apps.unwrap_or_else(|| [(); 3].map(|()| Deduplicated::new(Tags::default())));
    let network = Network::new();
    let mut nodes = Vec::new();
    for (own, app) in [1, 2, 3].map(NodeId).into_iter().zip(apps) {
        let builder = RaftNode::builder(own, app).members("1=a:1,2=b:1,3=c:1").in_memory(&MemoryStorage::new());
        nodes.push(builder.transport(network.clone()).start().await.unwrap());
    }
    for node in &nodes {
        node.read(|_| ()).await.unwrap();
    }
    nodes
}

async fn compare(node: &Node) -> Vec<Agreement> {
    node.compare_replicas().await.unwrap().members.into_values().collect()
}

/// Equal states and equal replies have different encodings.
#[derive(Default)]
struct Tags(HashSet<u32>);

impl App for Tags {
    type Command = u32;
    type Reply = HashSet<u32>;

    fn apply(&mut self, tag: u32) -> HashSet<u32> {
        self.0.insert(tag);
        self.0.clone()
    }

    fn snapshot(&self) -> Snapshot {
        Snapshot::of_items([self.0.clone()])
    }

    fn fingerprint(&self) -> Snapshot {
        Snapshot::of_items(self.0.iter().copied().collect::<BTreeSet<_>>())
    }

    fn restore(&mut self, mut snapshot: SnapshotReader<'_>) -> io::Result<()> {
        snapshot.item().map(|tags| self.0 = tags)
    }
}
