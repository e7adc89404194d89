//! Pushes to a peer whose disk stalls: few bytes are sent in vain, and the other peers carry on.

use blockraft_types::NodeId;

use super::fixture::{B, C, Fixture, ME, block, config, pushes};
use crate::payloads::input::PushOutcome;
use crate::payloads::message::{PayloadPushResult, PayloadRefusalReason};
use crate::payloads::{ExchangeInput, PayloadExchangeConfig, PutId};

const REFUSED: PayloadPushResult = PayloadPushResult::Refused(PayloadRefusalReason::Full);

/// The blocks that fit into a lane.
const LANE: usize = 8;

/// A node whose puts, twice as many as fit into a lane, never run out of time.
fn with_open_puts(leader: NodeId) -> Fixture {
    let config = PayloadExchangeConfig {
        lane_bytes_max: 100 * LANE as u64,
        put_ticks_max: 10_000,
        grace_ticks: 20_000,
        ..config()
    };
    let mut fixture = Fixture::with(leader, config);
    put(&mut fixture, 0..2 * LANE as u64);
    fixture
}

fn put(fixture: &mut Fixture, numbers: core::ops::Range<u64>) {
    for number in numbers {
        fixture.step(ExchangeInput::Put { op: PutId(number), payload: block(number) });
        fixture.stored(block(number));
    }
}

/// Lets the pushes to `peer` arrive, and acknowledges them if there is a verdict. Returns their number.
fn deliver(fixture: &mut Fixture, peer: NodeId, verdict: Option<PayloadPushResult>) -> usize {
    let sent = pushes(&fixture.effects(), peer);
    for (ticket, payload) in &sent {
        fixture.step(ExchangeInput::PushEnded { to: peer, ticket: *ticket, outcome: PushOutcome::Sent });
        if let Some(verdict) = verdict {
            fixture.receipt(peer, *ticket, *payload, verdict);
        }
    }
    sent.len()
}

/// The pushes to `B` within so many ticks.
fn stall(fixture: &mut Fixture, ticks: u64, verdict: Option<PayloadPushResult>) -> usize {
    let tick = |_| {
        fixture.ticks(1);
        deliver(fixture, B, verdict)
    };
    (0..ticks).map(tick).sum()
}

#[test]
fn a_leader_that_refuses_gets_single_pushes_after_growing_pauses() {
    let mut fixture = with_open_puts(B);
    let first = stall(&mut fixture, 40, Some(REFUSED));
    assert!(first <= 3 * LANE, "{first} pushes");
    assert_eq!(stall(&mut fixture, 10 * 8 * config().retry_ticks, Some(REFUSED)), 10);
}

#[test]
fn a_leader_that_never_responds_gets_single_pushes() {
    let mut fixture = with_open_puts(B);
    stall(&mut fixture, 100, None);
    let later = stall(&mut fixture, 20 * config().push_ticks_max, None);
    assert!((1..=20).contains(&later), "{later} pushes");
}

#[test]
fn a_lane_widens_again_as_the_peer_keeps_blocks() {
    let mut fixture = with_open_puts(B);
    stall(&mut fixture, 100, Some(REFUSED));
    put(&mut fixture, 100..200);
    fixture.ticks(8 * config().retry_ticks);
    let widths: Vec<usize> = (0..116)
        .map(|_| deliver(&mut fixture, B, Some(PayloadPushResult::Durable)))
        .take_while(|sent| *sent > 0)
        .collect();
    assert_eq!(widths.iter().sum::<usize>(), 116, "no pause follows a receipt: {widths:?}");
    assert_eq!((widths[0], widths.iter().max()), (1, Some(&LANE)), "{widths:?}");
}

#[test]
fn a_new_connection_has_the_whole_lane() {
    let mut fixture = with_open_puts(B);
    stall(&mut fixture, 100, Some(REFUSED));
    fixture.step(ExchangeInput::PeerDisconnected { peer: B });
    fixture.step(ExchangeInput::PeerConnected { peer: B });
    assert_eq!(deliver(&mut fixture, B, None), LANE);
}

#[test]
fn puts_that_found_all_lanes_full_take_whichever_has_capacity() {
    for healthy in [B, C] {
        let mut fixture = with_open_puts(ME);
        let sent = [(); 2].map(|()| deliver(&mut fixture, healthy, Some(PayloadPushResult::Durable)));
        assert_eq!(sent, [LANE, LANE], "to {healthy}");
    }
}

#[test]
fn a_lane_has_its_whole_width_again_after_a_time_without_waste() {
    let mut fixture = with_open_puts(B);
    stall(&mut fixture, 100, Some(REFUSED));
    for number in 0..2 * LANE as u64 {
        fixture.step(ExchangeInput::PutClosed { op: PutId(number) });
    }
    fixture.ticks(8 * config().retry_ticks + 2 * config().push_ticks_max);
    put(&mut fixture, 100..200);
    assert_eq!(deliver(&mut fixture, B, None), LANE);
}

/// The peer fetches the block when the entry arrives, and a push would be a second copy.
#[test]
fn a_ready_put_leaves_the_queues() {
    let mut fixture = with_open_puts(ME);
    let first = fixture.effects();
    for (ticket, payload) in pushes(&first, B) {
        fixture.receipt(B, ticket, payload, PayloadPushResult::Durable);
    }
    assert_eq!(deliver(&mut fixture, B, Some(PayloadPushResult::Durable)), LANE);
    for (ticket, payload) in pushes(&first, C) {
        fixture.receipt(C, ticket, payload, PayloadPushResult::Durable);
    }
    assert_eq!(pushes(&fixture.effects(), C), []);
}

#[test]
fn a_put_doesnt_rely_on_a_peer_that_wasted_the_last_push() {
    let mut fixture = Fixture::with(ME, PayloadExchangeConfig { lane_bytes_max: 150, ..config() });
    put(&mut fixture, 0..1);
    let first = fixture.effects();
    fixture.receipt(B, pushes(&first, B)[0].0, block(0), REFUSED);
    put(&mut fixture, 1..2);
    let second = fixture.effects();
    assert_eq!((pushes(&second, B).len(), pushes(&second, C).len()), (1, 0));
    fixture.receipt(C, pushes(&first, C)[0].0, block(0), PayloadPushResult::Durable);
    assert_eq!(pushes(&fixture.effects(), C).len(), 1);
}
