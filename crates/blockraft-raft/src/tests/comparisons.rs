//! Replica comparison by fingerprints, also in groups with members of release 0.4.0.

use std::collections::{BTreeSet, HashSet};
use std::io;
use std::sync::Arc;

use blockraft_transport::hooked::{Hooked, Hooks};
use blockraft_transport::{Binding, Network, SendError, Transport, TransportOpener};
use blockraft_types::NodeId;
use bytes::Bytes;

use crate::app::App;
use crate::comparison::Agreement::{self, Different, Equal};
use crate::message::Message;
use crate::node::RaftNode;
use crate::requests::deduplicated::Deduplicated;
use crate::requests::request::Request;
use crate::snapshot::{Snapshot, SnapshotReader};
use crate::storage::memory::MemoryStorage;

#[tokio::test(start_paused = true)]
async fn the_order_of_hash_sets_in_states_and_replies_is_no_difference() {
    let nodes = start(None, None).await;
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
        let nodes = start(Some(apps), None).await;
        assert_eq!(compare(&nodes[0]).await, [Equal, Equal, expected]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_group_with_an_old_member_compares_snapshots_whoever_asks() {
    let nodes = start(None, Some(NodeId(3))).await;
    nodes[0].append_entry(Request::new("a", 1)).await.unwrap().unwrap();
    for node in &nodes {
        assert_eq!(compare(node).await, [Equal, Equal, Equal]);
    }
}

#[cfg(seeded_bugs)]
#[test]
fn each_injected_bug_of_a_comparison_is_noticed() {
    for (bug, test) in [
        ("RepliesCompared", the_order_of_hash_sets_in_states_and_replies_is_no_difference as fn()),
        ("OldMemberAskedForFingerprint", a_group_with_an_old_member_compares_snapshots_whoever_asks),
        ("OldAskerGetsFingerprint", a_group_with_an_old_member_compares_snapshots_whoever_asks),
    ] {
        crate::planted::choose(Some(bug));
        let noticed = std::panic::catch_unwind(test);
        crate::planted::choose(None);
        assert!(noticed.is_err(), "{bug}");
    }
}

type Node = RaftNode<Deduplicated<Tags>>;

async fn start(apps: Option<[Deduplicated<Tags>; 3]>, old: Option<NodeId>) -> Vec<Node> {
    let apps = apps.unwrap_or_else(|| [(); 3].map(|()| Deduplicated::new(Tags::default())));
    let (network, mut nodes) = (Network::new(), Vec::new());
    for (own, app) in [1, 2, 3].map(NodeId).into_iter().zip(apps) {
        let network = network.clone();
        let open = move |binding: Binding| async move {
            Ok(Arc::new(Hooked(Mixed { inner: network.open(binding).await?, own, old })))
        };
        let builder = RaftNode::builder(own, app).members("1=a:1,2=b:1,3=c:1").in_memory(&MemoryStorage::new());
        nodes.push(builder.transport(open).start().await.unwrap());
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

/// The member `old` has wire version 2, and ignores later messages.
#[derive(Debug)]
struct Mixed {
    inner: Arc<dyn Transport>,
    own: NodeId,
    old: Option<NodeId>,
}

impl Hooks for Mixed {
    fn inner(&self) -> &dyn Transport {
        &*self.inner
    }

    fn send(&self, to: NodeId, frame: Bytes) -> Result<(), SendError> {
        let is_old = self.old.is_some_and(|old| old == to || old == self.own);
        match frame.as_ref() {
            [b'b', b'S', kind, ..] if is_old => self.inner.send(to, vec![b'b', b'S', *kind, 2, 0].into()),
            _ if is_old && matches!(Message::decode(frame.clone()), Some(Message::CompareFingerprints { .. })) => {
                Ok(())
            }
            _ => self.inner.send(to, frame),
        }
    }
}
