//! When pushes are announced, and announcements that the bytes have overtaken.

use blockraft_types::{NodeId, RemoteTicket, Term};

use super::desk::{B, C, Desk, ME, block, config, fetches, pushes, receipts, ticket_of};
use crate::input::{PushOutcome, StoreFailure};
use crate::message::{Message, PushBegun, RefusalReason, Verdict};
use crate::{Config, Effect, Input, Named, PutId};

fn announcements(effects: &[Effect<Named>]) -> Vec<(NodeId, RemoteTicket)> {
    let announcement = |effect: &Effect<Named>| match effect {
        Effect::Send { to, message: Message::PushBegun(push) } => Some((*to, push.ticket)),
        _ => None,
    };
    effects.iter().filter_map(announcement).collect()
}

/// Puts block 1, and returns the tickets of the pushes to B and C, and the announcements.
fn put(desk: &mut Desk) -> (RemoteTicket, RemoteTicket, Vec<(NodeId, RemoteTicket)>) {
    desk.step(Input::Put { op: PutId(1), payload: block(1) });
    desk.stored(block(1));
    let effects = desk.effects();
    (pushes(&effects, B)[0].0, pushes(&effects, C)[0].0, announcements(&effects))
}

fn announce(desk: &mut Desk, block: Named, counter: u64) {
    let push = PushBegun { ticket: ticket_of(B, counter), name: block.name, length: block.length };
    desk.step(Input::Message { from: B, message: Message::PushBegun(push) });
}

#[test]
fn a_follower_announces_each_push_once_and_at_its_start() {
    let mut desk = Desk::led_by(B);
    let (to_b, to_c, announced) = put(&mut desk);
    assert_eq!(announced, [(B, to_b), (C, to_c)]);
    desk.receipt(B, to_b, block(1), Verdict::Durable);
    assert_eq!(announcements(&desk.effects()), []);
}

#[test]
fn the_leader_announces_nothing_if_all_bytes_arrive_before_the_put_is_ready() {
    let mut desk = Desk::led_by(ME);
    let (to_b, to_c, announced) = put(&mut desk);
    assert_eq!(announced, []);
    desk.step(Input::PushEnded { to: C, ticket: to_c, outcome: PushOutcome::Sent });
    desk.receipt(B, to_b, block(1), Verdict::Durable);
    assert!(matches!(desk.effects()[..], [Effect::PutReady { .. }]));
}

#[test]
fn the_leader_announces_a_push_on_its_way_before_the_put_is_ready() {
    let mut desk = Desk::led_by(ME);
    let (to_b, to_c, _) = put(&mut desk);
    desk.receipt(B, to_b, block(1), Verdict::Durable);
    let effects = desk.effects();
    assert!(matches!(effects[..], [Effect::Send { .. }, Effect::PutReady { .. }]), "{effects:?}");
    assert_eq!(announcements(&effects), [(C, to_c)]);

    desk.step(Input::Put { op: PutId(2), payload: block(1) });
    assert!(matches!(desk.effects()[..], [Effect::PutReady { .. }]), "a second put shares the announcement");
}

#[test]
fn a_deposed_leader_announces_its_pushes() {
    let mut desk = Desk::led_by(ME);
    let (to_b, to_c, _) = put(&mut desk);
    desk.step(Input::Leader { term: Term(2), leader: Some(B) });
    desk.receipt(B, to_b, block(1), Verdict::Durable);
    assert_eq!(announcements(&desk.effects()), [(C, to_c)]);
}

#[test]
fn a_push_that_a_closed_put_left_behind_is_announced_for_the_next_put() {
    let mut desk = Desk::led_by(ME);
    let (to_b, to_c, _) = put(&mut desk);
    desk.step(Input::PutClosed { op: PutId(1) });
    desk.step(Input::Put { op: PutId(2), payload: block(1) });
    desk.receipt(B, to_b, block(1), Verdict::Durable);
    assert_eq!(announcements(&desk.effects()), [(C, to_c)]);
}

#[test]
fn announcements_after_their_bytes_leave_room_for_others() {
    let mut desk = Desk::with(B, Config { announced_max: 1, ..config() });
    desk.pushed(B, block(1), 1);
    announce(&mut desk, block(1), 1);
    desk.stored(block(1));
    announce(&mut desk, block(1), 1);
    announce(&mut desk, block(2), 2);
    desk.offer(1, &[block(2)]);
    assert_eq!(fetches(&desk.store_knows_nothing()), []);
}

#[test]
fn the_announcement_of_a_refused_push_delays_no_fetch() {
    let mut desk = Desk::with(B, Config { arriving_bytes_max: 100, ..config() });
    desk.pushed(B, block(1), 1);
    desk.pushed(B, block(2), 2);
    assert_eq!(receipts(&desk.effects()), [(B, Verdict::Refused(RefusalReason::Full))]);
    announce(&mut desk, block(2), 2);
    desk.offer(1, &[block(2)]);
    assert_eq!(fetches(&desk.store_knows_nothing()).len(), 1);
}

#[test]
fn the_announcement_of_a_push_whose_write_failed_delays_no_fetch() {
    let mut desk = Desk::led_by(B);
    desk.pushed(B, block(1), 1);
    desk.step(Input::Stored { name: block(1).name, result: Err(StoreFailure::Full) });
    announce(&mut desk, block(1), 1);
    desk.offer(1, &[block(1)]);
    assert_eq!(fetches(&desk.store_knows_nothing()).len(), 1);
}

#[test]
fn another_push_of_a_refused_block_is_awaited() {
    let mut desk = Desk::with(B, Config { arriving_bytes_max: 100, ..config() });
    desk.pushed(B, block(1), 1);
    desk.pushed(B, block(2), 2);
    announce(&mut desk, block(2), 3);
    desk.offer(1, &[block(2)]);
    assert_eq!(fetches(&desk.store_knows_nothing()), []);
}

#[test]
fn only_the_latest_refusals_are_remembered() {
    let mut desk = Desk::with(B, Config { arriving_bytes_max: 100, announced_max: 1, ..config() });
    (1..=3).for_each(|number| desk.pushed(B, block(number), number));
    announce(&mut desk, block(3), 3);
    announce(&mut desk, block(2), 2);
    desk.offer(1, &[block(2), block(3)]);
    let fetched: Vec<_> = fetches(&desk.store_knows_nothing()).into_iter().map(|(_, _, name)| name).collect();
    assert_eq!(fetched, [block(3).name]);
}
