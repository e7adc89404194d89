//! Pushes to a peer whose disk stalls: few bytes are sent in vain, and the other peers carry on.

use blockraft_types::NodeId;

use super::fixture::{B, C, Fixture, ME, block, config, pushes};
use crate::payloads::input::PushOutcome;
use crate::payloads::message::{RefusalReason, PushVerdict};
use crate::payloads::{ExchangeConfig, ExchangeInput, PutId};

const REFUSED: PushVerdict = PushVerdict::Refused(RefusalReason::Full);

/// The blocks that fit into a lane.
const LANE: usize = 8;

/// A node whose puts, twice as many as fit into a lane, never run out of time.
fn with_open_puts(leader: NodeId) -> Fixture {
    let config = ExchangeConfig { lane_bytes_max: 100 * LANE as u64, put_ticks_max: 10_000, grace_ticks: 20_000, ..config() };
    let mut desk = Fixture::with(leader, config);
    put(&mut desk, 0..2 * LANE as u64);
    desk
}

fn put(desk: &mut Fixture, numbers: core::ops::Range<u64>) {
    for number in numbers {
        desk.step(ExchangeInput::Put { op: PutId(number), payload: block(number) });
        desk.stored(block(number));
    }
}

/// Lets the pushes to `peer` arrive, and answers them if there is a verdict. Returns their number.
fn deliver(desk: &mut Fixture, peer: NodeId, verdict: Option<PushVerdict>) -> usize {
    let sent = pushes(&desk.effects(), peer);
    for (ticket, payload) in &sent {
        desk.step(ExchangeInput::PushEnded { to: peer, ticket: *ticket, outcome: PushOutcome::Sent });
        if let Some(verdict) = verdict {
            desk.receipt(peer, *ticket, *payload, verdict);
        }
    }
    sent.len()
}

/// The pushes to `B` within so many ticks.
fn stall(desk: &mut Fixture, ticks: u64, verdict: Option<PushVerdict>) -> usize {
    let tick = |_| {
        desk.ticks(1);
        deliver(desk, B, verdict)
    };
    (0..ticks).map(tick).sum()
}

#[test]
fn a_leader_that_refuses_gets_single_pushes_after_growing_pauses() {
    let mut desk = with_open_puts(B);
    let first = stall(&mut desk, 40, Some(REFUSED));
    assert!(first <= 3 * LANE, "{first} pushes");
    assert_eq!(stall(&mut desk, 10 * 8 * config().retry_ticks, Some(REFUSED)), 10);
}

#[test]
fn a_leader_that_never_answers_gets_single_pushes() {
    let mut desk = with_open_puts(B);
    stall(&mut desk, 100, None);
    let later = stall(&mut desk, 20 * config().push_ticks_max, None);
    assert!((1..=20).contains(&later), "{later} pushes");
}

#[test]
fn a_lane_widens_again_as_the_peer_keeps_blocks() {
    let mut desk = with_open_puts(B);
    stall(&mut desk, 100, Some(REFUSED));
    put(&mut desk, 100..200);
    desk.ticks(8 * config().retry_ticks);
    let widths: Vec<usize> =
        (0..116).map(|_| deliver(&mut desk, B, Some(PushVerdict::Durable))).take_while(|sent| 0 < *sent).collect();
    assert_eq!(widths.iter().sum::<usize>(), 116, "no pause follows a receipt: {widths:?}");
    assert_eq!((widths[0], widths.iter().max()), (1, Some(&LANE)), "{widths:?}");
}

#[test]
fn a_new_connection_has_the_whole_lane() {
    let mut desk = with_open_puts(B);
    stall(&mut desk, 100, Some(REFUSED));
    desk.step(ExchangeInput::PeerDisconnected { peer: B });
    desk.step(ExchangeInput::PeerConnected { peer: B });
    assert_eq!(deliver(&mut desk, B, None), LANE);
}

#[test]
fn puts_that_found_all_lanes_full_take_whichever_has_room() {
    for healthy in [B, C] {
        let mut desk = with_open_puts(ME);
        let sent = [(); 2].map(|()| deliver(&mut desk, healthy, Some(PushVerdict::Durable)));
        assert_eq!(sent, [LANE, LANE], "to {healthy}");
    }
}

#[test]
fn a_lane_has_its_whole_width_again_after_a_time_without_waste() {
    let mut desk = with_open_puts(B);
    stall(&mut desk, 100, Some(REFUSED));
    for number in 0..2 * LANE as u64 {
        desk.step(ExchangeInput::PutClosed { op: PutId(number) });
    }
    desk.ticks(8 * config().retry_ticks + 2 * config().push_ticks_max);
    put(&mut desk, 100..200);
    assert_eq!(deliver(&mut desk, B, None), LANE);
}

/// The peer fetches the block when the entry arrives, and a push would be a second copy.
#[test]
fn a_ready_put_leaves_the_queues() {
    let mut desk = with_open_puts(ME);
    let first = desk.effects();
    for (ticket, payload) in pushes(&first, B) {
        desk.receipt(B, ticket, payload, PushVerdict::Durable);
    }
    assert_eq!(deliver(&mut desk, B, Some(PushVerdict::Durable)), LANE);
    for (ticket, payload) in pushes(&first, C) {
        desk.receipt(C, ticket, payload, PushVerdict::Durable);
    }
    assert_eq!(pushes(&desk.effects(), C), []);
}

#[test]
fn a_put_doesnt_rely_on_a_peer_that_wasted_the_last_push() {
    let mut desk = Fixture::with(ME, ExchangeConfig { lane_bytes_max: 150, ..config() });
    put(&mut desk, 0..1);
    let first = desk.effects();
    desk.receipt(B, pushes(&first, B)[0].0, block(0), REFUSED);
    put(&mut desk, 1..2);
    let second = desk.effects();
    assert_eq!((pushes(&second, B).len(), pushes(&second, C).len()), (1, 0));
    desk.receipt(C, pushes(&first, C)[0].0, block(0), PushVerdict::Durable);
    assert_eq!(pushes(&desk.effects(), C).len(), 1);
}
