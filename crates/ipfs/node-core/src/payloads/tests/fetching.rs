//! Fetches are guaranteed, while pushes are advisory.

use blockraft_types::{BootNonce, LogIndex, RemoteTicket};

use super::fixture::{B, C, Fixture, ME, at, block, config, fetches, receipts, stores, ticket_of};
use crate::payloads::effect::{WriteSpace, StoreIntent};
use crate::payloads::input::{ServeOutcome, StoreFailure};
use crate::payloads::message::{PayloadRequest, ExchangeMessage, PayloadMissing, MissingReason, PushVerdict};
use crate::payloads::payload::EntryBlocks;
use crate::payloads::{BulkHeader, ExchangeConfig, ExchangeEffect, ExchangeInput, BlockDescriptor};

/// An append often overtakes the push of its payload: an immediate fetch would transfer the bytes twice.
#[test]
fn a_fetch_doesnt_start_while_a_push_of_it_arrives() {
    let mut desk = Fixture::led_by(B);
    desk.announced(B, block(1));
    desk.offer(1, &[block(1)]);
    assert_eq!(fetches(&desk.store_knows_nothing()), []);
    desk.ticks(3);
    assert_eq!(fetches(&desk.effects()), []);
    desk.pushed(B, block(1), 1);
    desk.stored(block(1));
    let effects = desk.effects();
    assert_eq!(receipts(&effects), [(B, PushVerdict::Durable)]);
    assert!(effects.contains(&ExchangeEffect::GateMoved));
}

#[test]
fn an_announced_push_that_never_comes_delays_a_fetch_only_so_long() {
    let mut desk = Fixture::led_by(B);
    desk.announced(B, block(1));
    desk.offer(1, &[block(1)]);
    desk.store_knows_nothing();
    desk.ticks(config().fetch_ticks_max);
    assert_eq!(fetches(&desk.effects()).len(), 1);
}

#[test]
fn a_push_that_dies_with_its_connection_lets_the_fetch_start_at_once() {
    let mut desk = Fixture::led_by(B);
    desk.announced(C, block(1));
    desk.offer(1, &[block(1)]);
    desk.store_knows_nothing();
    desk.step(ExchangeInput::PeerDisconnected { peer: C });
    assert_eq!(fetches(&desk.effects()).len(), 1);
}

#[test]
fn peers_are_asked_one_after_another_the_leader_first_and_then_again() {
    let mut desk = Fixture::led_by(C);
    desk.offer(1, &[block(1)]);
    let first = fetches(&desk.store_knows_nothing());
    assert_eq!(first[0].0, C);
    let missing = PayloadMissing { ticket: first[0].1, name: block(1).name, reason: MissingReason::Absent };
    desk.step(ExchangeInput::Message { from: C, message: ExchangeMessage::Missing(missing) });
    assert_eq!(fetches(&desk.effects())[0].0, B);
    // B doesn't answer at all.
    desk.ticks(config().fetch_ticks_max + config().retry_ticks + 1);
    assert_eq!(fetches(&desk.effects())[0].0, C);
}

#[test]
fn a_fetch_succeeds_once_a_holder_is_connected() {
    let mut desk = Fixture::led_by(B);
    desk.step(ExchangeInput::PeerDisconnected { peer: B });
    desk.step(ExchangeInput::PeerDisconnected { peer: C });
    desk.offer(1, &[block(1)]);
    assert_eq!(fetches(&desk.store_knows_nothing()), []);
    desk.ticks(1000);
    desk.step(ExchangeInput::PeerConnected { peer: C });
    assert_eq!(fetches(&desk.effects())[0].0, C);
}

#[test]
fn gate_fetches_go_lowest_index_first_within_their_credit() {
    let mut desk = Fixture::with(B, ExchangeConfig { gate_fetches_max: 2, ..config() });
    let blocks: Vec<BlockDescriptor> = (0..5).map(block).collect();
    desk.offer(1, &blocks);
    let names = |effects: &[ExchangeEffect<BlockDescriptor>]| fetches(effects).iter().map(|fetch| fetch.2).collect::<Vec<_>>();
    assert_eq!(names(&desk.store_knows_nothing()), [block(0).name, block(1).name]);
    assert_eq!(desk.exchange.status().gate_fetches, 2);
    // Fetches after a time-out come before fetches for later entries.
    desk.ticks(config().fetch_ticks_max);
    assert_eq!(names(&desk.effects()), [block(0).name, block(1).name]);
}

#[test]
fn gate_fetches_dont_wait_behind_repairs() {
    let mut desk = Fixture::with(B, ExchangeConfig { other_fetches_max: 1, gate_fetches_max: 1, ..config() });
    for number in 10..14 {
        desk.step(ExchangeInput::Repair { name: block(number).name, length: 100 });
    }
    assert_eq!(fetches(&desk.effects()).len(), 1);
    desk.offer(1, &[block(1)]);
    let asked = fetches(&desk.store_knows_nothing());
    assert_eq!(asked[0].2, block(1).name);
}

/// Payloads of later entries must not use up the space needed by the first waiting entry.
#[test]
fn a_staging_budget_of_two_blocks_with_every_eleventh_payload_withheld_makes_progress() {
    let mut desk = Fixture::with(B, ExchangeConfig { staged_bytes_max: 250, evict_ticks_min: 1, ..config() });
    let blocks: Vec<BlockDescriptor> = (1..=44).map(block).collect();
    let mut entered = 0;
    let mut pushed = 0;
    for round in 0..2000 {
        // The leader pushes more payloads than fit, but omits every eleventh.
        if round % 3 == 0 && pushed < blocks.len() {
            if (pushed + 1) % 11 != 0 {
                desk.pushed(B, blocks[pushed], round);
            }
            pushed += 1;
        }
        let first = entered as u64 + 1;
        let admitted = desk.offer(first, &blocks[entered..]);
        for index in 0..admitted {
            desk.appended(first + index as u64, &[blocks[entered + index]]);
            desk.applied(first + index as u64, &[blocks[entered + index]], &[]);
        }
        entered += admitted;
        desk.ticks(1);
        for effect in desk.effects() {
            match effect {
                ExchangeEffect::Store { payload, .. } => desk.stored(payload),
                ExchangeEffect::Stat { name } => desk.step(ExchangeInput::Statted { name, length: None }),
                ExchangeEffect::Delete { name } => desk.step(ExchangeInput::Removed { name, result: Ok(()) }),
                ExchangeEffect::CheckRows { ticket, names } => desk.step(ExchangeInput::RowsChecked { ticket, absent: names }),
                ExchangeEffect::Send { to, message: ExchangeMessage::Fetch(fetch) } => {
                    let header = BulkHeader::Fetched { ticket: fetch.ticket, name: fetch.name };
                    let payload = BlockDescriptor { name: fetch.name, length: fetch.length };
                    desk.step(ExchangeInput::Arrived { from: to, header, payload });
                }
                _ => {}
            }
        }
    }
    assert_eq!(entered, blocks.len());
    assert_eq!(desk.exchange.status().leases.total(), 0);
}

#[test]
fn a_repair_writes_over_the_damaged_copy() {
    let mut desk = Fixture::led_by(B);
    desk.staged(block(1));
    desk.appended(1, &[block(1)]);
    desk.step(ExchangeInput::Repair { name: block(1).name, length: 100 });
    // A damaged copy doesn't count as held.
    assert_eq!(desk.offer(2, &[block(1)]), 0);
    let asked = fetches(&desk.effects());
    let header = BulkHeader::Fetched { ticket: asked[0].1, name: block(1).name };
    desk.step(ExchangeInput::Arrived { from: B, header, payload: block(1) });
    assert_eq!(
        desk.effects(),
        [ExchangeEffect::Store { payload: block(1), intent: StoreIntent::Replace, space: WriteSpace::Common }]
    );
    desk.stored(block(1));
    assert!(desk.effects().contains(&ExchangeEffect::Repaired { name: block(1).name }));
    assert_eq!(desk.offer(2, &[block(1)]), 1);
}

#[test]
fn a_repair_ends_in_bounded_time() {
    let mut desk = Fixture::led_by(B);
    desk.step(ExchangeInput::Repair { name: block(1).name, length: 100 });
    desk.ticks(config().repair_ticks_max);
    assert!(desk.effects().contains(&ExchangeEffect::RepairFailed { name: block(1).name }));
    let status = desk.exchange.status();
    assert_eq!((status.wanted, status.leases.total(), status.other_fetches), (0, 0, 0));
}

#[test]
fn an_answer_that_nobody_waits_for_is_not_stored() {
    let mut desk = Fixture::led_by(B);
    let header = BulkHeader::Fetched { ticket: ticket_of(ME, 1), name: block(1).name };
    desk.step(ExchangeInput::Arrived { from: B, header, payload: block(1) });
    assert_eq!(desk.effects(), []);
}

#[test]
fn a_refusal_of_an_earlier_boot_doesnt_end_a_fetch() {
    let mut desk = Fixture::led_by(B);
    desk.offer(1, &[block(1)]);
    let asked = fetches(&desk.store_knows_nothing());
    let ticket = RemoteTicket { boot: BootNonce(6), ..asked[0].1 };
    let missing = PayloadMissing { ticket, name: block(1).name, reason: MissingReason::Absent };
    desk.step(ExchangeInput::Message { from: B, message: ExchangeMessage::Missing(missing) });
    assert_eq!(fetches(&desk.effects()), []);
    assert_eq!(desk.exchange.status().gate_fetches, 1);
}

#[test]
fn a_payload_is_leased_while_it_is_read_for_a_peer() {
    let mut desk = Fixture::with(B, ExchangeConfig { serves_max: 1, ..config() });
    desk.staged(block(1));
    let fetch = |number| PayloadRequest { ticket: ticket_of(C, number), name: block(number).name, length: 100 };
    desk.step(ExchangeInput::Message { from: C, message: ExchangeMessage::Fetch(fetch(1)) });
    let effects = desk.effects();
    let [ExchangeEffect::Serve { serve, to: C, .. }] = effects[..] else { panic!("{effects:?}") };
    assert_eq!(desk.exchange.status().leases.reader, 1);
    // No more than the bound at once.
    desk.step(ExchangeInput::Message { from: C, message: ExchangeMessage::Fetch(fetch(2)) });
    let busy = PayloadMissing { ticket: ticket_of(C, 2), name: block(2).name, reason: MissingReason::Busy };
    assert_eq!(desk.effects(), [ExchangeEffect::Send { to: C, message: ExchangeMessage::Missing(busy) }]);

    desk.step(ExchangeInput::Served { ticket: serve, outcome: ServeOutcome::Damaged });
    let damaged = PayloadMissing { ticket: ticket_of(C, 1), name: block(1).name, reason: MissingReason::Damaged };
    assert_eq!(desk.effects(), [ExchangeEffect::Send { to: C, message: ExchangeMessage::Missing(damaged) }]);
    assert_eq!(desk.exchange.status().leases.reader, 0);
}

/// On a narrow line a second copy would take the time of the first one, and a third one that of both.
#[test]
fn a_peer_that_asks_again_gets_one_copy() {
    let mut desk = Fixture::led_by(B);
    desk.staged(block(1));
    let fetch = |number| PayloadRequest { ticket: ticket_of(C, number), name: block(1).name, length: 100 };
    desk.step(ExchangeInput::Message { from: C, message: ExchangeMessage::Fetch(fetch(1)) });
    let effects = desk.effects();
    let [ExchangeEffect::Serve { serve, to: C, .. }] = effects[..] else { panic!("{effects:?}") };
    desk.step(ExchangeInput::Message { from: C, message: ExchangeMessage::Fetch(fetch(2)) });
    assert_eq!(desk.effects(), [], "the first answer is on its way");
    desk.step(ExchangeInput::Served { ticket: serve, outcome: ServeOutcome::Damaged });
    let damaged = PayloadMissing { ticket: ticket_of(C, 2), name: block(1).name, reason: MissingReason::Damaged };
    assert_eq!(desk.effects(), [ExchangeEffect::Send { to: C, message: ExchangeMessage::Missing(damaged) }]);
    desk.step(ExchangeInput::Message { from: C, message: ExchangeMessage::Fetch(fetch(3)) });
    assert!(matches!(desk.effects()[..], [ExchangeEffect::Serve { to: C, .. }]));
}

#[test]
fn payloads_that_are_read_for_peers_are_bounded_in_bytes_too() {
    let mut desk = Fixture::with(B, ExchangeConfig { serve_bytes_max: 250, ..config() });
    let mut serves = Vec::new();
    for number in 0..4 {
        desk.staged(block(number));
        let fetch = PayloadRequest { ticket: ticket_of(C, number), name: block(number).name, length: 100 };
        desk.step(ExchangeInput::Message { from: C, message: ExchangeMessage::Fetch(fetch) });
        serves.extend(desk.effects().into_iter().filter(|effect| matches!(effect, ExchangeEffect::Serve { .. })));
    }
    assert_eq!(serves.len(), 2);
}

#[test]
fn only_durable_payloads_are_served() {
    let mut desk = Fixture::led_by(B);
    desk.pushed(B, block(1), 1);
    desk.effects();
    let fetch = PayloadRequest { ticket: ticket_of(C, 1), name: block(1).name, length: 100 };
    desk.step(ExchangeInput::Message { from: C, message: ExchangeMessage::Fetch(fetch) });
    let busy = PayloadMissing { ticket: ticket_of(C, 1), name: block(1).name, reason: MissingReason::Busy };
    assert_eq!(desk.effects(), [ExchangeEffect::Send { to: C, message: ExchangeMessage::Missing(busy) }]);
}

#[test]
fn a_gap_at_the_gate_is_filled_by_a_push_although_staging_is_full() {
    let mut desk = Fixture::with(B, ExchangeConfig { staged_bytes_max: 100, ..config() });
    desk.staged(block(1));
    desk.announced(C, block(2));
    desk.offer(1, &[block(2)]);
    desk.store_knows_nothing();
    desk.pushed(C, block(2), 1);
    assert_eq!(stores(&desk.effects()), [block(2)]);
    assert_eq!(desk.exchange.waiting_for(), Some(LogIndex(1)));
}

#[test]
fn peer_messages_are_read_back_as_they_were_written() {
    let ticket = ticket_of(B, 3);
    let fetch = ExchangeMessage::Fetch(PayloadRequest { ticket, name: block(1).name, length: 7 });
    let bytes = postcard::to_vec(&fetch).expect("a message can be encoded");
    assert_eq!(postcard::from_bytes::<ExchangeMessage>(&bytes), Ok(fetch));
    let header = BulkHeader::Push { ticket, name: block(1).name };
    let bytes = postcard::to_vec(&header).expect("a header can be encoded");
    assert_eq!(postcard::from_bytes::<BulkHeader>(&bytes), Ok(header));
}

/// The store still reports the damaged copy as present, so a stat after the failed write would call the block durable.
#[test]
fn a_failed_rewrite_of_a_damaged_copy_is_no_repair() {
    let mut desk = Fixture::led_by(B);
    desk.step(ExchangeInput::Repair { name: block(1).name, length: 100 });
    assert_eq!(desk.offer(1, &[block(1)]), 0);
    let (_, ticket, name) = fetches(&desk.effects())[0];
    desk.step(ExchangeInput::Arrived { from: B, header: BulkHeader::Fetched { ticket, name }, payload: block(1) });
    assert_eq!(stores(&desk.effects()), [block(1)]);
    desk.step(ExchangeInput::Stored { name, result: Err(StoreFailure::Full) });
    let after = desk.effects();
    assert_eq!(after, [], "neither repaired nor durable, and nothing to ask the store");
    assert_eq!(desk.offer(1, &[block(1)]), 0);
    desk.ticks(config().retry_ticks);
    assert_eq!(fetches(&desk.effects()).len(), 1, "it is tried again");
}

/// Entries behind the gate may be the deletes that free space. No other write may use the reserve.
#[test]
fn what_the_gate_waits_for_may_use_the_reserve_once_it_found_no_room() {
    let mut desk = Fixture::led_by(B);
    desk.offer(1, &[block(1)]);
    desk.store_knows_nothing();
    let mut spaces = Vec::new();
    for _ in 0..2 {
        let header = BulkHeader::Fetched { ticket: ticket_of(ME, 1), name: block(1).name };
        desk.step(ExchangeInput::Arrived { from: B, header, payload: block(1) });
        desk.pushed(C, block(2), 7);
        spaces.extend(desk.effects().iter().filter_map(|effect| match effect {
            ExchangeEffect::Store { payload, space, .. } => Some((*payload, *space)),
            _ => None,
        }));
        for block in [block(1), block(2)] {
            desk.step(ExchangeInput::Stored { name: block.name, result: Err(StoreFailure::Full) });
        }
        desk.ticks(config().retry_ticks);
        desk.store_knows_nothing();
    }
    let expected = [(block(1), WriteSpace::Common), (block(2), WriteSpace::Common), (block(1), WriteSpace::Reserve)];
    assert_eq!(spaces, [expected[0], expected[1], expected[2], expected[1]]);
}

#[test]
fn entries_that_complete_one_by_one_cause_no_new_search_for_the_later_blocks() {
    let (mut desk, blocks): (_, Vec<BlockDescriptor>) = (Fixture::led_by(B), (1..=100).map(block).collect());
    blocks.iter().for_each(|block| desk.announced(B, *block));
    assert_eq!(desk.offer(1, &blocks), 0);
    assert_eq!(fetches(&desk.store_knows_nothing()), []);
    for (index, block) in (1..).zip(&blocks) {
        desk.pushed(B, *block, index);
        desk.stored(*block);
        assert_eq!(desk.offer(index, &blocks[index as usize - 1..]), 1);
    }
    let looks = desk.exchange.fetches.looks;
    assert!(looks <= 10 * 100, "{looks} looks at 100 blocks");
}

/// A follower often gets an entry while the entry's pushes are on their way or being written.
#[test]
fn the_search_for_fetches_grows_no_faster_than_the_entry() {
    for is_pushed in [true, false] {
        let (mut desk, blocks): (_, Vec<BlockDescriptor>) = (Fixture::led_by(B), (1..=500).map(block).collect());
        if is_pushed {
            blocks.iter().for_each(|block| desk.announced(B, *block));
        }
        desk.step(ExchangeInput::Tick);
        let entry = EntryBlocks { position: at(1, 1), names: blocks.clone() };
        assert_eq!(desk.exchange.reserve_append(&[entry]), 0);
        assert_eq!(fetches(&desk.store_knows_nothing()).is_empty(), is_pushed);
        (1..).zip(&blocks).for_each(|(counter, block)| desk.pushed(B, *block, counter));
        blocks.iter().for_each(|block| desk.stored(*block));
        assert_eq!(desk.effects().iter().filter(|effect| **effect == ExchangeEffect::GateMoved).count(), 1);
        let looks = desk.exchange.fetches.looks;
        assert!(looks <= 10 * 500, "{looks} looks at 500 blocks");
    }
}
