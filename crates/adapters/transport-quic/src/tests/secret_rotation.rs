//! Members in the stages of a change of the shared secret.

use std::sync::Arc;

use blockraft_transport::{Binding, Incoming, Peer, Transport};
use blockraft_types::NodeId;
use tokio::runtime;
use tokio::sync::mpsc;

use super::harness::{limits, loopback, peer, soon, start};
use super::secret::{binding, refuses};
use crate::opener::Quic;
use crate::policy::{AdmitAll, IdentityPolicy, IdentityRefusal};
use crate::refusal::ConnectionCloseReason;
use crate::transport::{QuicConfig, QuicTransport};

/// The configurations before the rotation, and after each of its three rounds.
fn stages() -> [Quic; 4] {
    let old = Quic::from_secret(OLD).unwrap();
    let new = Quic::from_secret(NEW).unwrap();
    [old.clone(), old.also_accept(NEW).unwrap(), new.clone().also_accept(format!("{OLD}\n")).unwrap(), new]
}

/// Lets member 2 dial member 1.
fn dial(dialler: &Quic, listener: &Quic) -> (QuicTransport, QuicTransport) {
    let one = listener.bind(&binding(1)).unwrap();
    let two = dialler.bind(&binding(2)).unwrap();
    two.set_peer(NodeId(1), Some(one.local_address().into()));
    (one, two)
}

async fn assert_connected(dialler: &Quic, listener: &Quic) {
    let (one, two) = dial(dialler, listener);
    for (member, other) in [(&one, 2), (&two, 1)] {
        assert_eq!(soon("the peer", member.receive()).await, Some(Incoming::Connected(peer(other, 1))));
        member.send(NodeId(other), "a frame".into()).unwrap();
    }
    for member in [&one, &two] {
        assert!(matches!(soon("a frame", member.receive()).await, Some(Incoming::Message { .. })));
    }
}

/// Whichever end refuses, both must name the secret as the cause.
async fn assert_refused(dialler: &Quic, listener: &Quic) {
    let (one, two) = dial(dialler, listener);
    for member in [&one, &two] {
        refuses(member, ConnectionCloseReason::Handshake).await;
    }
    let cause = two.connect_failure(NodeId(1)).unwrap();
    assert!(cause.contains("a different shared secret"), "{cause}");
}

#[tokio::test]
async fn members_connect_exactly_if_they_are_at_most_one_round_apart() {
    let stages = stages();
    for (dialler_round, dialler) in stages.iter().enumerate() {
        for (listener_round, listener) in stages.iter().enumerate() {
            if dialler_round.abs_diff(listener_round) <= 1 {
                assert_connected(dialler, listener).await;
            } else {
                assert_refused(dialler, listener).await;
            }
        }
    }
}

#[tokio::test]
async fn a_peer_with_a_third_secret_is_refused_although_it_accepts_ours() {
    let third = Quic::from_secret(THIRD).unwrap().also_accept(OLD).unwrap().also_accept(NEW).unwrap();
    let [_, first_round, second_round, _] = stages();
    for member in [first_round, second_round] {
        assert_refused(&third, &member).await;
        assert_refused(&member, &third).await;
        assert_connected(&third, &member.also_accept(THIRD).unwrap()).await;
    }
}

#[tokio::test]
async fn accepting_the_own_secret_changes_nothing() {
    let [old, .., new] = stages();
    let twice = old.clone().also_accept(OLD).unwrap();
    assert_connected(&twice, &old).await;
    assert_refused(&new, &twice).await;
}

#[derive(Debug)]
struct RefuseAndReport(mpsc::UnboundedSender<(NodeId, IdentityRefusal)>);

impl IdentityPolicy for RefuseAndReport {
    fn admit(&self, _peer: Peer) -> Result<(), IdentityRefusal> {
        Err(IdentityRefusal::Removed)
    }

    fn refused_by(&self, node: NodeId, reason: IdentityRefusal) {
        let _test_has_ended = self.0.send((node, reason));
    }
}

#[tokio::test]
async fn a_member_learns_of_its_removal_from_a_peer_with_the_other_secret() {
    let (reports, mut reported) = mpsc::unbounded_channel();
    let policy = Arc::new(RefuseAndReport(reports));
    let binding = |id| Binding::new(peer(id, 1), loopback().into(), policy.clone());
    let [_, first_round, second_round, _] = stages();
    let one = second_round.bind(&binding(1)).unwrap();
    let two = first_round.bind(&binding(2)).unwrap();
    two.set_peer(NodeId(1), Some(one.local_address().into()));
    assert_eq!(soon("the refusal", reported.recv()).await, Some((NodeId(1), IdentityRefusal::Removed)));
}

#[tokio::test]
async fn a_killed_member_that_returns_with_the_new_secret_replaces_its_dead_connection() {
    let [old, first_round, second_round, _] = stages();
    // Ending its runtime ends member 1 without a close.
    let machine = runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let config = QuicConfig { limits: limits(), ..old.config(&binding(1)).unwrap() };
    let one = machine.spawn(async move { start(config).transport }).await.unwrap();
    let two = first_round.bind(&binding(2)).unwrap();
    let address = one.local_address();
    two.set_peer(NodeId(1), Some(address.into()));
    assert_eq!(soon("the member", two.receive()).await, Some(Incoming::Connected(peer(1, 1))));
    tokio::task::spawn_blocking(move || drop((machine, one))).await.unwrap();

    let restarted = second_round.bind(&Binding::new(peer(1, 2), address.into(), Arc::new(AdmitAll))).unwrap();
    restarted.set_peer(NodeId(2), Some(two.local_address().into()));
    assert_eq!(soon("the peer", restarted.receive()).await, Some(Incoming::Connected(peer(2, 1))));
    assert!(!two.refusals().contains_key(&ConnectionCloseReason::Handshake));
}

const OLD: &str = "the old secret, of at least 32 bytes";
const NEW: &str = "the new secret, of at least 32 bytes";
const THIRD: &str = "a third secret, of at least 32 bytes";
