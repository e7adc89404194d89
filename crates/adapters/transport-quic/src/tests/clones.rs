//! A second process of a node connects while the first one's connection looks alive.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use blockraft_transport::{Incoming, Peer, Transport};
use blockraft_types::NodeId;
use tokio::net::UdpSocket;

use crate::policy::{IdentityPolicy, IdentityRefusal};
use crate::refusal::ConnectionCloseReason;
use crate::tests::harness::{Cluster, Node, failure, loopback, peer, start};
use crate::tests::line::line;
use crate::transport::QuicConfig;

#[derive(Debug, Default)]
struct RefuseCopies {
    /// The process that takes part in consensus, if this node has heard one.
    heard: Option<Peer>,
    copy: OnceLock<Peer>,
}

impl IdentityPolicy for RefuseCopies {
    fn admit(&self, peer: Peer) -> Result<(), IdentityRefusal> {
        if self.copy.get() == Some(&peer) { Err(IdentityRefusal::Superseded) } else { Ok(()) }
    }

    fn admit_beside(&self, newcomer: Peer, running: Peer) -> Result<(), IdentityRefusal> {
        if self.heard == Some(running) {
            self.copy.get_or_init(|| newcomer);
        }
        Err(IdentityRefusal::Superseded)
    }
}

/// Node 1, which refuses copies, and two processes of node 2.
fn processes(heard: Option<Peer>) -> [Node; 3] {
    let cluster = Cluster::new();
    let policy = Arc::new(RefuseCopies { heard, ..RefuseCopies::default() });
    let one = start(QuicConfig { policy, ..cluster.config(peer(1, 1)) });
    [one, cluster.start(peer(2, 1)), cluster.start(peer(2, 2))]
}

#[tokio::test]
async fn a_clone_is_refused_and_the_member_keeps_its_connection() {
    let [one, member, clone] = processes(Some(peer(2, 1)));
    one.dial(&member, 2);
    one.expect(Incoming::Connected(peer(2, 1))).await;
    member.expect(Incoming::Connected(peer(1, 1))).await;
    clone.dial(&one, 1);
    assert_eq!(failure(&clone, 1).await, "it reports that another process runs as this node");
    member.transport.send(NodeId(1), "still here".into()).unwrap();
    one.expect(Incoming::Message { from: peer(2, 1), frame: "still here".into() }).await;
}

#[tokio::test]
async fn a_process_at_a_new_address_replaces_a_silent_one() {
    let [one, old, new] = processes(None);
    let front = UdpSocket::bind(loopback()).await.unwrap();
    old.transport.set_peer(NodeId(1), Some(front.local_addr().unwrap().into()));
    let relay = tokio::spawn(line(front, one.transport.local_address(), Duration::ZERO));
    one.expect(Incoming::Connected(peer(2, 1))).await;
    relay.abort();
    new.dial(&one, 1);
    one.expect(Incoming::Disconnected(NodeId(2))).await;
    one.expect(Incoming::Connected(peer(2, 2))).await;
}

#[tokio::test]
async fn the_process_at_the_members_address_replaces_a_clone_that_connected_first() {
    let [one, member, clone] = processes(Some(peer(2, 1)));
    // Node 1 has looked the address up, and has lost its connection when the clone dials.
    one.dial(&member, 2);
    one.expect(Incoming::Connected(peer(2, 1))).await;
    one.transport.set_peer(NodeId(2), None);
    one.expect(Incoming::Disconnected(NodeId(2))).await;
    clone.dial(&one, 1);
    one.expect(Incoming::Connected(peer(2, 2))).await;

    member.dial(&one, 1);
    one.expect(Incoming::Disconnected(NodeId(2))).await;
    one.expect(Incoming::Connected(peer(2, 1))).await;
    assert_eq!(failure(&clone, 1).await, "it reports that another process runs as this node");
}

#[tokio::test]
async fn a_process_is_not_told_to_exit_only_because_it_came_second() {
    // Node 1 doesn't know the address of node 2, and its policy has heard neither process.
    let [one, member, clone] = processes(None);
    clone.dial(&one, 1);
    one.expect(Incoming::Connected(peer(2, 2))).await;
    member.dial(&one, 1);
    one.refuses(ConnectionCloseReason::Settled).await;
    assert_eq!(member.transport.connect_failure(NodeId(1)), None);
    clone.transport.close().await;
    member.expect(Incoming::Connected(peer(1, 1))).await;
}

#[tokio::test]
async fn a_process_is_not_told_to_exit_only_because_the_other_has_the_members_address() {
    // The member may have moved, and an old copy may run at its former address.
    let [one, at_address, moved] = processes(None);
    one.dial(&at_address, 2);
    one.expect(Incoming::Connected(peer(2, 1))).await;
    moved.dial(&one, 1);
    one.refuses(ConnectionCloseReason::Settled).await;
    assert_eq!(moved.transport.connect_failure(NodeId(1)), None);
}
