//! When pushes are announced, and announcements that the bytes have overtaken.

use blockraft_types::{NodeId, RemoteRequestId};

use super::fixture::{B, C, Fixture, ME, block, config, fetches, pushes, receipts, ticket_of};
use crate::payloads::input::StoreFailure;
use crate::payloads::message::{ExchangeMessage, PayloadPushAnnouncement, PayloadPushResult, PayloadRefusalReason};
use crate::payloads::{BlockDescriptor, ExchangeEffect, ExchangeInput, PayloadExchangeConfig, PutId};

fn announcements(effects: &[ExchangeEffect<BlockDescriptor>]) -> Vec<(NodeId, RemoteRequestId)> {
    let announcement = |effect: &ExchangeEffect<BlockDescriptor>| match effect {
        ExchangeEffect::Send { to, message: ExchangeMessage::PushBegun(push) } => Some((*to, push.ticket)),
        _ => None,
    };
    effects.iter().filter_map(announcement).collect()
}

fn announce(fixture: &mut Fixture, block: BlockDescriptor, counter: u64) {
    let push = PayloadPushAnnouncement { ticket: ticket_of(B, counter), name: block.name, length: block.length };
    fixture.step(ExchangeInput::Message { from: B, message: ExchangeMessage::PushBegun(push) });
}

#[test]
fn leader_and_follower_announce_each_push_at_its_start() {
    for leader in [ME, B] {
        let mut fixture = Fixture::led_by(leader);
        fixture.step(ExchangeInput::Put { op: PutId(1), payload: block(1) });
        let effects = fixture.effects();
        assert_eq!(announcements(&effects), [B, C].map(|peer| (peer, pushes(&effects, peer)[0].0)));
    }
}

#[test]
fn announcements_after_their_bytes_leave_capacity_for_others() {
    let mut fixture = Fixture::with(B, PayloadExchangeConfig { announced_max: 1, ..config() });
    fixture.pushed(B, block(1), 1);
    announce(&mut fixture, block(1), 1);
    fixture.stored(block(1));
    announce(&mut fixture, block(1), 1);
    announce(&mut fixture, block(2), 2);
    fixture.offer(1, &[block(2)]);
    assert_eq!(fetches(&fixture.store_knows_nothing()), []);
}

#[test]
fn the_announcement_of_a_refused_push_delays_no_fetch() {
    let mut fixture = Fixture::with(B, PayloadExchangeConfig { arriving_bytes_max: 100, ..config() });
    fixture.pushed(B, block(1), 1);
    fixture.pushed(B, block(2), 2);
    assert_eq!(receipts(&fixture.effects()), [(B, PayloadPushResult::Refused(PayloadRefusalReason::Full))]);
    announce(&mut fixture, block(2), 2);
    fixture.offer(1, &[block(2)]);
    assert_eq!(fetches(&fixture.store_knows_nothing()).len(), 1);
}

#[test]
fn the_announcement_of_a_push_whose_write_failed_delays_no_fetch() {
    let mut fixture = Fixture::led_by(B);
    fixture.pushed(B, block(1), 1);
    fixture.step(ExchangeInput::Stored { name: block(1).name, result: Err(StoreFailure::Full) });
    announce(&mut fixture, block(1), 1);
    fixture.offer(1, &[block(1)]);
    assert_eq!(fetches(&fixture.store_knows_nothing()).len(), 1);
}

#[test]
fn another_push_of_a_refused_block_is_awaited() {
    let mut fixture = Fixture::with(B, PayloadExchangeConfig { arriving_bytes_max: 100, ..config() });
    fixture.pushed(B, block(1), 1);
    fixture.pushed(B, block(2), 2);
    announce(&mut fixture, block(2), 3);
    fixture.offer(1, &[block(2)]);
    assert_eq!(fetches(&fixture.store_knows_nothing()), []);
}

#[test]
fn only_the_latest_refusals_are_remembered() {
    let mut fixture = Fixture::with(B, PayloadExchangeConfig { arriving_bytes_max: 100, announced_max: 1, ..config() });
    (1..=3).for_each(|number| fixture.pushed(B, block(number), number));
    announce(&mut fixture, block(3), 3);
    announce(&mut fixture, block(2), 2);
    fixture.offer(1, &[block(2), block(3)]);
    let fetched: Vec<_> = fetches(&fixture.store_knows_nothing()).into_iter().map(|(_, _, name)| name).collect();
    assert_eq!(fetched, [block(3).name]);
}
