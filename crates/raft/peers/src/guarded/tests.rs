//! Tests of the greeting, against a peer whose frames the test writes.

use core::ops::RangeInclusive;
use core::time::Duration;
use std::sync::Arc;

use blockraft_transport::internal::{HookedTransport, TransportHooks};
use blockraft_transport::network::endpoint::Endpoint;
use blockraft_transport::{Bulk, Incoming, Network, Peer, Transport};
use blockraft_types::{BootNonce, Incarnation, Membership, NodeId};
use tokio::time::{advance, timeout};

use super::{AdmittedPeersTransport, RECONNECT_TIME, REPEAT_INTERVAL};
use crate::clone_detector::ClonedMemberDetector;
use crate::known_members::KnownMembers;

/// A custom transport that reports the given version.
#[derive(Debug)]
struct Custom(Endpoint, u16);

impl TransportHooks for Custom {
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
    [Arc::new(HookedTransport(Custom(ours, version))), Arc::new(theirs)]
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
        let ours = AdmittedPeersTransport::new(ours, Arc::new(policy), VERSIONS);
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
async fn a_peer_that_never_greets_is_not_shown_even_without_a_policy() {
    let [ours, theirs] = pair(&Network::new(), 1);
    let ours = AdmittedPeersTransport::versions_only(ours, VERSIONS);
    theirs.send(NodeId(1), "old".into()).unwrap();
    assert_eq!(events(&*ours, 10_000).await, []);
    assert!(ours.send(NodeId(2), "frame".into()).is_err());
    assert_eq!(ours.connect_failure(NodeId(2)).as_deref(), Some("it is connected, but sends no handshake message"));
}

#[tokio::test(start_paused = true)]
async fn a_peer_below_the_oldest_version_exchanges_no_frames_and_the_status_says_how_to_upgrade() {
    // Version 3 is the control.
    for (greeting, is_accepted) in [("bS\x01\x02\0", false), ("bS\x01\x03\0", true)] {
        for has_policy in [true, false] {
            let [ours, theirs] = pair(&Network::new(), 1);
            let ours: Arc<dyn Transport> = if has_policy {
                Arc::new(guarded(ours, None))
            } else {
                AdmittedPeersTransport::versions_only(ours, VERSIONS)
            };
            for text in [greeting, "vote"] {
                theirs.send(NodeId(1), text.into()).unwrap();
            }
            let shown = if is_accepted { vec![Incoming::Connected(peer(2)), frame(2, "vote")] } else { Vec::new() };
            assert_eq!(events(&*ours, 1_000).await, shown);
            assert_eq!(ours.send(NodeId(2), "append".into()).is_ok(), is_accepted);
            assert_eq!(ours.peers()[0].connected.is_some(), is_accepted);

            let transfer = theirs.bulk(NodeId(1), Bulk { header: "header".into(), body: "block".into() });
            let second = Duration::from_secs(1);
            let (_sent, received) = tokio::join!(timeout(second, transfer), timeout(second, ours.receive_bulk()));
            assert_eq!(received.is_ok(), is_accepted);

            let advice = ours.connect_failure(NodeId(2)).unwrap_or_default();
            assert_eq!(advice.ends_with("stop all members, and upgrade them together"), !is_accepted, "{advice}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_greeting_is_repeated_while_frames_wait_and_the_version_ends_with_the_connection() {
    let network = Network::new();
    let [ours, theirs] = pair(&network, 1);
    let ours = AdmittedPeersTransport::versions_only(ours, VERSIONS);
    network.cut(NodeId(1), NodeId(2));
    assert_eq!(events(&*ours, 1).await, []);
    network.heal(NodeId(1), NodeId(2));
    theirs.send(NodeId(1), "waiting".into()).unwrap();
    advance(REPEAT_INTERVAL).await;
    assert_eq!(events(&*ours, 1).await, []);
    assert_eq!(events(&*theirs, 1).await[1..], [frame(1, GREETING)]);
    theirs.send(NodeId(1), "bS\x02\x05\0".into()).unwrap();
    assert_eq!(events(&*ours, 60_000).await, [Incoming::Connected(peer(2))]);
    assert_eq!(events(&*theirs, 1).await, []);
    assert_eq!(ours.wire_version(NodeId(2)), 5);
    network.disconnect(NodeId(1), NodeId(2));
    assert_eq!(ours.receive().await, Some(Incoming::Disconnected(NodeId(2))));
    assert_eq!(ours.wire_version(NodeId(2)), 1);
}

#[tokio::test(start_paused = true)]
async fn a_transport_that_knows_the_version_carries_no_greeting() {
    let [ours, theirs] = pair(&Network::new(), 3);
    assert!(Arc::ptr_eq(&AdmittedPeersTransport::versions_only(Arc::clone(&theirs), VERSIONS), &theirs));
    let ours = AdmittedPeersTransport::versions_only(ours, VERSIONS);
    assert_eq!(events(&*ours, 60_000).await, [Incoming::Connected(peer(2))]);
    assert_eq!(events(&*theirs, 1).await, [Incoming::Connected(peer(1))]);
    assert_eq!(ours.wire_version(NodeId(2)), 3);
}

#[tokio::test(start_paused = true)]
async fn a_removal_is_reported_only_to_a_peer_that_dials() {
    let network = Network::new();
    let mut alone = Membership::of_voters([(NodeId(1), peer(1).incarnation)]);
    alone.removed_through = Some(NodeId(2));
    let ours =
        AdmittedPeersTransport::new(Arc::new(network.endpoint(peer(1))), Arc::new(KnownMembers::new(alone)), VERSIONS);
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
        let ours = guarded(ours, Some(peer(2)));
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

/// Guards the transport of node 1, which has `heard` a process of node 2 in consensus, or none.
fn guarded(transport: Arc<dyn Transport>, heard: Option<Peer>) -> AdmittedPeersTransport {
    let starts = Arc::new(ClonedMemberDetector::default());
    heard.into_iter().for_each(|peer| starts.heard(peer));
    let policy = KnownMembers::new(Membership::of_voters([(NodeId(2), peer(2).incarnation)]));
    policy.set_clone_detector(starts);
    AdmittedPeersTransport::new(transport, Arc::new(policy), VERSIONS)
}

/// Connects a process of node 2, and returns the notices that it gets after its greeting.
async fn notices_for(process: Peer, network: &Network, ours: &AdmittedPeersTransport) -> (Endpoint, Vec<Incoming>) {
    let endpoint = network.endpoint(process);
    endpoint.send(NodeId(1), GREETING.into()).unwrap();
    events(ours, 1).await;
    let notices = events(&endpoint, 1).await.split_off(1);
    (endpoint, notices)
}

/// The leader knows that the original takes part, and stops the clone. The follower must not stop the original.
#[tokio::test(start_paused = true)]
async fn a_follower_that_meets_a_clone_first_lets_the_original_wait_until_the_clone_has_exited() {
    let network = Network::new();
    let original = Peer { boot: BootNonce(2), ..peer(2) };
    let clone = peer(2);
    let [ours, _first] = pair(&network, 1);
    let ours = guarded(ours, None);
    let mut connected = notices_for(clone, &network, &ours).await.0;
    for _ in 0..10 {
        let (_displaced, notices) = notices_for(original, &network, &ours).await;
        assert_eq!(notices, []);
        advance(RECONNECT_TIME / 3).await;
        connected = notices_for(clone, &network, &ours).await.0;
    }
    drop(connected);
    events(&ours, 1).await;
    advance(RECONNECT_TIME).await;
    let (_original, notices) = notices_for(original, &network, &ours).await;
    assert_eq!(notices, [frame(1, GREETING), frame(1, "bS\x02\x07\0")]);
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_displaces_the_original_during_its_greeting_is_refused() {
    let network = Network::new();
    let clone = Peer { boot: BootNonce(2), ..peer(2) };
    let [ours, _original] = pair(&network, 1);
    let ours = guarded(ours, Some(peer(2)));
    assert_eq!(events(&ours, 1).await, []);
    let (_clone, notices) = notices_for(clone, &network, &ours).await;
    assert_eq!(notices, []);
    let _original = notices_for(peer(2), &network, &ours).await;
    assert_eq!(notices_for(clone, &network, &ours).await.1[0], frame(1, "bS\x05\x07\0"));
}

#[tokio::test(start_paused = true)]
async fn a_refusal_is_not_sent_to_the_process_that_has_connected_since() {
    let network = Network::new();
    let [ours, _earlier] = pair(&network, 1);
    let ours = guarded(ours, None);
    let _wiped = network.endpoint(Peer { incarnation: peer(9).incarnation, ..peer(2) });
    assert_eq!(events(&ours, 1).await, []);
    // The repetition of the refusal is due before the new connection is noticed.
    advance(REPEAT_INTERVAL).await;
    let (_member, notices) = notices_for(peer(2), &network, &ours).await;
    assert!(notices.contains(&frame(1, GREETING)) && !notices.contains(&frame(1, "bS\x03\x07\0")), "{notices:?}");
}

#[tokio::test(start_paused = true)]
async fn a_queued_reconnection_from_before_a_restart_does_not_make_the_new_process_a_copy() {
    let network = Network::new();
    let [ours, member] = pair(&network, 1);
    let ours = guarded(ours, Some(peer(2)));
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
    let ours = AdmittedPeersTransport::new(ours, Arc::new(KnownMembers::new(Membership::default())), VERSIONS);
    for (notice, cause) in [("bS\x04\x07\0", Some("it reports this node as removed")), (GREETING, None)] {
        theirs.send(NodeId(1), notice.into()).unwrap();
        events(&ours, 1).await;
        assert_eq!(ours.connect_failure(NodeId(2)).as_deref(), cause);
    }
}

#[cfg(mutations)]
#[test]
fn each_mutation_that_lets_a_clone_stop_its_original_is_caught() {
    for (mutation, test) in [
        (
            "LaterArrivalIsTheCopy",
            a_follower_that_meets_a_clone_first_lets_the_original_wait_until_the_clone_has_exited as fn(),
        ),
        ("TakeoverDuringGreetingMissed", a_clone_that_displaces_the_original_during_its_greeting_is_refused),
        ("RefusalMisdelivered", a_refusal_is_not_sent_to_the_process_that_has_connected_since),
    ] {
        crate::mutations::choose(Some(mutation));
        assert!(std::panic::catch_unwind(test).is_err(), "nothing catches {mutation}");
    }
}

const VERSIONS: RangeInclusive<u16> = 3..=7;

/// The released bytes of a greeting with version 7.
const GREETING: &str = "bS\x01\x07\0";
