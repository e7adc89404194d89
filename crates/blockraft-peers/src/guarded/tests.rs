//! Tests of the greeting, against a peer whose frames the test writes.

use core::time::Duration;
use std::sync::Arc;

use blockraft_transport::hooked::{Hooked, Hooks};
use blockraft_transport::network::endpoint::Endpoint;
use blockraft_transport::{Incoming, Network, Peer, Transport};
use blockraft_types::{BootNonce, Incarnation, Membership, NodeId};
use tokio::time::{advance, timeout};

use super::{Guarded, RECONNECT_TIME, REPEAT_INTERVAL};
use crate::known_members::KnownMembers;

/// A custom transport that reports the given version.
#[derive(Debug)]
struct Custom(Endpoint, u16);

impl Hooks for Custom {
    fn inner(&self) -> &dyn Transport {
        &self.0
    }

    fn wire_version(&self, _peer: NodeId) -> u16 {
        self.1
    }
}

fn peer(id: u8) -> Peer {
    Peer { node: NodeId(id.into()), incarnation: Incarnation::from_bytes([id; 16]), boot: BootNonce(1) }
}

/// The connected transports of nodes 1 and 2.
fn pair(network: &Network, version: u16) -> [Arc<dyn Transport>; 2] {
    let [ours, theirs] = [1, 2].map(|id| network.endpoint(peer(id)));
    ours.set_peer(NodeId(2), Some(network.address()));
    [Arc::new(Hooked(Custom(ours, version))), Arc::new(theirs)]
}

/// The events until the transport has been silent for `millis`.
async fn events(transport: &dyn Transport, millis: u64) -> Vec<Incoming> {
    let mut events = Vec::new();
    while let Ok(Some(event)) = timeout(Duration::from_millis(millis), transport.receive()).await {
        events.push(event);
    }
    events
}

fn frame(from: u8, text: &'static str) -> Incoming {
    Incoming::Message { from: peer(from), frame: text.into() }
}

#[tokio::test(start_paused = true)]
async fn a_peer_is_shown_only_if_it_greets_and_is_admitted() {
    for (known_as, notices, shown) in [
        (2, [GREETING, "bS\x02\x07\0"], vec![Incoming::Connected(peer(2)), frame(2, "late")]),
        (9, ["bS\x03\x07\0"; 2], Vec::new()),
    ] {
        let [ours, theirs] = pair(&Network::new(), 1);
        let policy = KnownMembers::new(Membership::of_voters([(NodeId(2), peer(known_as).incarnation)]));
        let ours = Guarded::new(ours, Arc::new(policy), 7);
        for text in ["early", "bS\x01", "bS\x01\x09\0", "late"] {
            theirs.send(NodeId(1), text.into()).unwrap();
        }
        assert_eq!(events(&ours, 1).await, shown);
        assert_eq!(events(&*theirs, 1).await[1..], notices.map(|notice| frame(1, notice)));
        assert_eq!(ours.wire_version(NodeId(2)), if shown.is_empty() { 1 } else { 7 });
        assert_eq!(ours.send(NodeId(2), "frame".into()).is_err(), shown.is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_never_greets_keeps_version_1_and_is_seldom_asked() {
    let [ours, theirs] = pair(&Network::new(), 1);
    let ours = Guarded::versions_only(ours, 7);
    theirs.send(NodeId(1), "old".into()).unwrap();
    assert_eq!(events(&*ours, 86_400_000).await, [Incoming::Connected(peer(2)), frame(2, "old")]);
    assert_eq!(events(&*theirs, 1).await[1..], vec![frame(1, GREETING); 10]);
    assert_eq!(ours.wire_version(NodeId(2)), 1);
    ours.send(NodeId(2), "frame".into()).unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_lost_greeting_is_repeated_while_frames_wait_and_the_version_ends_with_the_connection() {
    let network = Network::new();
    let [ours, theirs] = pair(&network, 1);
    let ours = Guarded::versions_only(ours, 7);
    network.cut(NodeId(1), NodeId(2));
    assert_eq!(ours.receive().await, Some(Incoming::Connected(peer(2))));
    network.heal(NodeId(1), NodeId(2));
    theirs.send(NodeId(1), "waiting".into()).unwrap();
    advance(REPEAT_INTERVAL).await;
    assert_eq!(ours.receive().await, Some(frame(2, "waiting")));
    assert_eq!(events(&*theirs, 1).await[1..], [frame(1, GREETING)]);
    theirs.send(NodeId(1), "bS\x02\x05\0".into()).unwrap();
    assert_eq!((events(&*ours, 60_000).await, events(&*theirs, 1).await), (Vec::new(), Vec::new()));
    assert_eq!(ours.wire_version(NodeId(2)), 5);
    network.disconnect(NodeId(1), NodeId(2));
    assert_eq!(ours.receive().await, Some(Incoming::Disconnected(NodeId(2))));
    assert_eq!(ours.wire_version(NodeId(2)), 1);
}

#[tokio::test(start_paused = true)]
async fn a_transport_that_knows_the_version_carries_no_greeting() {
    let [ours, theirs] = pair(&Network::new(), 3);
    assert!(Arc::ptr_eq(&Guarded::versions_only(Arc::clone(&theirs), 7), &theirs));
    let ours = Guarded::versions_only(ours, 7);
    assert_eq!(events(&*ours, 60_000).await, [Incoming::Connected(peer(2))]);
    assert_eq!(events(&*theirs, 1).await, [Incoming::Connected(peer(1))]);
    assert_eq!(ours.wire_version(NodeId(2)), 3);
}

#[tokio::test(start_paused = true)]
async fn a_removal_is_reported_only_to_a_peer_that_dials() {
    let network = Network::new();
    let mut alone = Membership::of_voters([(NodeId(1), peer(1).incarnation)]);
    alone.removed_through = Some(NodeId(2));
    let ours = Guarded::new(Arc::new(network.endpoint(peer(1))), Arc::new(KnownMembers::new(alone)), 7);
    let theirs = network.endpoint(peer(2));
    ours.set_peer(NodeId(2), Some(network.address()));
    assert_eq!(events(&ours, 1_000).await, []);
    assert_eq!(events(&theirs, 1).await, []);

    theirs.set_peer(NodeId(1), Some(network.address()));
    assert_eq!(events(&ours, 300).await, []);
    assert_eq!(events(&theirs, 1).await[1..], [frame(1, "bS\x04\x07\0"), frame(1, "bS\x04\x07\0")]);
}

#[tokio::test(start_paused = true)]
async fn a_process_that_displaces_another_waits_and_is_refused_if_the_other_reconnects() {
    for member_reconnects in [true, false] {
        let network = Network::new();
        let [ours, member] = pair(&network, 1);
        let policy = KnownMembers::new(Membership::of_voters([(NodeId(2), peer(2).incarnation)]));
        policy.judge_starts_by(Arc::default());
        let ours = Guarded::new(ours, Arc::new(policy), 7);
        let greet = |process: &dyn Transport| process.send(NodeId(1), GREETING.into()).unwrap();
        greet(&*member);
        assert_eq!(events(&ours, 1).await, [Incoming::Connected(peer(2))]);

        let second = Peer { boot: BootNonce(2), ..peer(2) };
        let newcomer = network.endpoint(second);
        greet(&newcomer);
        assert_eq!(events(&ours, 1).await, [Incoming::Disconnected(NodeId(2))]);
        assert_eq!(events(&newcomer, 1).await, [Incoming::Connected(peer(1))], "it gets no greeting yet");
        if member_reconnects {
            let member = network.endpoint(peer(2));
            greet(&member);
            assert_eq!(events(&ours, 1).await, [Incoming::Connected(peer(2))]);
            let copy = network.endpoint(second);
            assert_eq!(events(&ours, 1).await, [Incoming::Disconnected(NodeId(2))]);
            assert_eq!(events(&copy, 1).await[1..], [frame(1, "bS\x05\x07\0")]);
        } else {
            advance(RECONNECT_TIME).await;
            greet(&newcomer);
            assert_eq!(events(&ours, 1).await, [Incoming::Connected(second)]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_queued_reconnection_from_before_a_restart_does_not_make_the_new_process_a_copy() {
    let network = Network::new();
    let [ours, member] = pair(&network, 1);
    let policy = KnownMembers::new(Membership::of_voters([(NodeId(2), peer(2).incarnation)]));
    policy.judge_starts_by(Arc::default());
    let ours = Guarded::new(ours, Arc::new(policy), 7);
    member.send(NodeId(1), GREETING.into()).unwrap();
    assert_eq!(events(&ours, 1).await, [Incoming::Connected(peer(2))]);

    network.disconnect(NodeId(1), NodeId(2));
    network.reconnect(NodeId(1), NodeId(2));
    let second = Peer { boot: BootNonce(2), ..peer(2) };
    let restarted = network.endpoint(second);
    assert_eq!(events(&ours, 1).await, [Incoming::Disconnected(NodeId(2))]);
    advance(RECONNECT_TIME).await;
    restarted.send(NodeId(1), GREETING.into()).unwrap();
    assert_eq!(events(&ours, 1).await, [Incoming::Connected(second)]);
}

#[tokio::test(start_paused = true)]
async fn a_refusal_is_the_connect_failure_until_the_peer_greets() {
    let [ours, theirs] = pair(&Network::new(), 1);
    let ours = Guarded::new(ours, Arc::new(KnownMembers::new(Membership::default())), 7);
    for (notice, cause) in [("bS\x04\x07\0", Some("it reports this node as removed")), (GREETING, None)] {
        theirs.send(NodeId(1), notice.into()).unwrap();
        events(&ours, 1).await;
        assert_eq!(ours.connect_failure(NodeId(2)).as_deref(), cause);
    }
}

/// The released bytes of a greeting with version 7.
const GREETING: &str = "bS\x01\x07\0";
