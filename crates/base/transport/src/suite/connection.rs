//! Checks of connections: connecting, disconnecting, reconnecting.

use core::time::Duration;

use blockraft_types::NodeId;
use bytes::Bytes;

use crate::bulk::{Bulk, BulkError};
use crate::peer::Peer;
use crate::send::SendError;
use crate::suite::fixture::{Fixture, StartedTransport};
use crate::suite::wait::{connected_pair, expect, next, peer, race, send, within};
use crate::transport::Incoming;

/// Checks that connecting, sending a frame and disconnecting produce the right events and peer status.
pub async fn events_alternate_and_name_the_peer(fixture: &impl Fixture) {
    let (one, two) = connected_pair(fixture).await;
    send(fixture, &two, NodeId(1), "hello".into()).await;
    expect(fixture, &one, Incoming::Message { from: peer(2, 1), frame: "hello".into() }).await;
    assert_eq!(connected_peers(&one), [peer(2, 1)]);
    assert_eq!(connected_peers(&two), [peer(1, 1)]);

    within(fixture, "a close", two.transport.close()).await;
    expect(fixture, &one, Incoming::Disconnected(NodeId(2))).await;
    assert_eq!(connected_peers(&one), []);
    assert_eq!(one.transport.send(NodeId(2), "gone?".into()), Err(SendError::NotConnected { peer: NodeId(2) }));
}

/// Checks that a node that restarts with a different boot nonce connects again, when both nodes dial each other.
pub async fn a_restarted_peer_is_found_again_under_its_new_boot(fixture: &impl Fixture) {
    let (one, two) = connected_pair(fixture).await;
    within(fixture, "a close", two.transport.close()).await;
    drop(two);
    expect(fixture, &one, Incoming::Disconnected(NodeId(2))).await;

    let two = fixture.start(peer(2, 2)).await;
    one.transport.set_peer(NodeId(2), Some(two.address.clone()));
    two.transport.set_peer(NodeId(1), Some(one.address.clone()));
    exchange(fixture, &one, &two, peer(2, 2)).await;
}

/// Checks that the dialling node reconnects without another `set_peer` call after the accepting node closes the
/// connection. The connection is closed twice.
pub async fn a_connection_that_the_peer_closes_is_dialled_again(fixture: &impl Fixture) {
    let (one, two) = connected_pair(fixture).await;
    for _ in 0..2 {
        one.transport.set_peer(NodeId(2), None);
        while next(fixture, &one).await != Incoming::Disconnected(NodeId(2)) {}
        expect(fixture, &two, Incoming::Disconnected(NodeId(1))).await;
        expect_redial(fixture, &one, &two, peer(1, 1)).await;
    }
}

/// Checks that failed dials are retried: a node is down long enough for dials to fail, then restarts at the same
/// address without dialling anyone itself.
///
/// Skipped unless the fixture implements [`Fixture::start_at_fixed_address`].
pub async fn a_peer_that_restarts_at_the_same_address_is_dialled_again(fixture: &impl Fixture) {
    let Some(StartedTransport { transport, address }) = fixture.start_at_fixed_address(peer(1, 1)).await else {
        return;
    };
    let two = fixture.start(peer(2, 1)).await;
    two.transport.set_peer(NodeId(1), Some(address.clone()));
    expect(fixture, &two, Incoming::Connected(peer(1, 1))).await;
    within(fixture, "a close", transport.close()).await;
    drop(transport);
    expect(fixture, &two, Incoming::Disconnected(NodeId(1))).await;
    fixture.sleep(Duration::from_millis(500)).await;

    let one = fixture.start_at_fixed_address(peer(1, 2)).await.filter(|one| one.address == address);
    let one = one.expect("`start_at_fixed_address` uses the same address in every call");
    expect_redial(fixture, &one, &two, peer(1, 2)).await;
}

/// Checks that a node's new process replaces the old process's connection at once, while that connection still looks
/// alive.
pub async fn a_new_connection_replaces_the_old_one_at_once(fixture: &impl Fixture) {
    let one = fixture.start(peer(1, 1)).await;
    let first = fixture.start(peer(2, 1)).await;
    one.transport.set_peer(NodeId(2), Some(first.address.clone()));
    expect(fixture, &one, Incoming::Connected(peer(2, 1))).await;

    let second = fixture.start(peer(2, 2)).await;
    second.transport.set_peer(NodeId(1), Some(one.address.clone()));
    expect(fixture, &one, Incoming::Disconnected(NodeId(2))).await;
    expect(fixture, &one, Incoming::Connected(peer(2, 2))).await;
    send(fixture, &one, NodeId(2), "to the living".into()).await;
    expect(fixture, &second, Incoming::Connected(peer(1, 1))).await;
    expect(fixture, &second, Incoming::Message { from: peer(1, 1), frame: "to the living".into() }).await;
    drop(first);
}

/// Checks that exactly one connection remains when two nodes dial each other at the same moment.
pub async fn peers_that_dial_each_other_settle_on_one_connection(fixture: &impl Fixture) {
    let one = fixture.start(peer(1, 1)).await;
    let two = fixture.start(peer(2, 1)).await;
    one.transport.set_peer(NodeId(2), Some(two.address.clone()));
    two.transport.set_peer(NodeId(1), Some(one.address.clone()));
    exchange(fixture, &one, &two, peer(2, 1)).await;

    // Both nodes dial each other, and the slower dial may replace the first connection at any later time. So retry
    // until the connection is stable.
    within(fixture, "the peers settle on one connection", async {
        let mut attempt = 0;
        while !stays_connected(fixture, &one, &two, attempt).await {
            attempt += 1;
            fixture.sleep(Duration::from_millis(1)).await;
        }
    })
    .await;
}

/// Checks that `set_peer(_, None)` closes the connection at both ends, and removes the peer from `peers`.
pub async fn a_forgotten_peer_is_disconnected(fixture: &impl Fixture) {
    let (one, two) = connected_pair(fixture).await;
    two.transport.set_peer(NodeId(1), None);
    expect(fixture, &one, Incoming::Disconnected(NodeId(2))).await;
    expect(fixture, &two, Incoming::Disconnected(NodeId(1))).await;
    assert_eq!(two.transport.peers(), []);
    assert_eq!(two.transport.send(NodeId(1), "gone".into()), Err(SendError::NotConnected { peer: NodeId(1) }));
}

/// Checks that a transfer that is blocked because the receiver doesn't read fails when the receiver's transport closes.
pub async fn a_transfer_under_way_fails_when_its_peer_closes(fixture: &impl Fixture) {
    let (one, two) = connected_pair(fixture).await;
    let body = vec![3; 1 << 20];
    let blocked = async {
        loop {
            match two.transport.bulk(NodeId(1), Bulk { header: "".into(), body: body.clone().into() }).await {
                Ok(()) | Err(BulkError::Refused { .. }) => {}
                Err(error) => return error,
            }
        }
    };
    let close = async {
        fixture.sleep(Duration::from_millis(200)).await;
        one.transport.close().await;
        core::future::pending::<()>().await;
    };
    let error = within(fixture, "the transfer fails", race(blocked, close)).await;
    let gone = [Some(BulkError::Lost { peer: NodeId(1) }), Some(BulkError::NotConnected { peer: NodeId(1) })];
    assert!(gone.contains(&error), "found {error:?}");
}

/// Checks that all methods return promptly after `close`, including a second `close`, even if frames and transfers are
/// still unread.
pub async fn closing_is_prompt_and_final(fixture: &impl Fixture) {
    let (one, two) = connected_pair(fixture).await;
    for _ in 0..10 {
        send(fixture, &two, NodeId(1), "never read".into()).await;
    }
    let transfer = Bulk { header: "never".into(), body: "read".into() };
    assert_eq!(within(fixture, "a transfer", two.transport.bulk(NodeId(1), transfer.clone())).await, Ok(()));

    within(fixture, "a close", one.transport.close()).await;
    within(fixture, "a second close", one.transport.close()).await;
    assert_eq!(within(fixture, "the end", one.transport.receive()).await, None);
    assert_eq!(within(fixture, "the end", one.transport.receive_bulk()).await, None);
    assert_eq!(one.transport.send(NodeId(2), "closed".into()), Err(SendError::Closed));
    assert_eq!(within(fixture, "an answer", one.transport.bulk(NodeId(2), transfer)).await, Err(BulkError::Closed));
    assert_eq!(one.transport.peers(), []);
    one.transport.set_peer(NodeId(2), Some(two.address.clone()));
    expect(fixture, &two, Incoming::Disconnected(NodeId(1))).await;
}

/// Waits until `two` has a working connection to `one` again. It keeps sending, since a transport may dial on demand.
async fn expect_redial(fixture: &impl Fixture, one: &StartedTransport, two: &StartedTransport, expected: Peer) {
    let sending = async {
        loop {
            let _maybe = two.transport.send(NodeId(1), "again?".into());
            fixture.sleep(Duration::from_millis(20)).await;
        }
    };
    let connected = async {
        let event = within(fixture, "the transport dials again by itself", two.transport.receive()).await;
        assert_eq!(event, Some(Incoming::Connected(expected)));
        while next(fixture, one).await != (Incoming::Message { from: peer(2, 1), frame: "again?".into() }) {}
    };
    race(connected, sending).await;
}

/// Sends frames from `two` to `one` until one arrives. Any connection events before it must be about the peer
/// `expected`.
async fn exchange(fixture: &impl Fixture, one: &StartedTransport, two: &StartedTransport, expected: Peer) {
    within(fixture, "a frame comes through", async {
        loop {
            let _maybe = two.transport.send(NodeId(1), "are you there?".into());
            match race(one.transport.receive(), fixture.sleep(Duration::from_millis(20))).await {
                Some(Some(Incoming::Message { from, .. })) => return assert_eq!(from, expected),
                Some(Some(Incoming::Connected(found))) => assert_eq!(found, expected),
                Some(Some(Incoming::Disconnected(node))) => assert_eq!(node, expected.node),
                Some(None) => panic!("nobody closed this transport"),
                None => {}
            }
        }
    })
    .await;
}

/// Whether sixty round trips, spread over at least 1.8 s, complete without a connection event at either end.
async fn stays_connected(fixture: &impl Fixture, one: &StartedTransport, two: &StartedTransport, attempt: u32) -> bool {
    for round in 0..60 {
        for (from, to) in [(one, NodeId(2)), (two, NodeId(1))] {
            let sent = Bytes::from(format!("attempt {attempt}, round {round}, to {to}"));
            if from.transport.send(to, sent.clone()).is_err() {
                return false;
            }
            loop {
                match next_of_either(one, two).await {
                    Incoming::Message { frame, .. } if frame == sent => break,
                    Incoming::Message { .. } => {}
                    Incoming::Connected(_) | Incoming::Disconnected(_) => return false,
                }
            }
        }
        fixture.sleep(Duration::from_millis(30)).await;
    }
    true
}

async fn next_of_either(one: &StartedTransport, two: &StartedTransport) -> Incoming {
    let mut at_two = None;
    let at_one = race(one.transport.receive(), async { at_two = two.transport.receive().await }).await;
    at_one.unwrap_or(at_two).expect("nobody closed these transports")
}

fn connected_peers(at: &StartedTransport) -> Vec<Peer> {
    at.transport.peers().into_iter().filter_map(|status| status.connected).collect()
}
