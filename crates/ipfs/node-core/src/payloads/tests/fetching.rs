//! Fetches are guaranteed, while pushes are advisory.

use blockraft_types::{BootNonce, LogIndex, RemoteRequestId};

use super::fixture::{B, C, Fixture, ME, at, block, config, fetches, receipts, stores, ticket_of};
use crate::payloads::effect::{ExistingCopyPolicy, WriteSpaceAllowance};
use crate::payloads::input::{PeerReadOutcome, StoreFailure};
use crate::payloads::message::{
    ExchangeMessage, PayloadMissingReason, PayloadMissingResponse, PayloadPushResult, PayloadRequest,
};
use crate::payloads::payload::EntryBlocks;
use crate::payloads::{BlockDescriptor, BulkTransferHeader, ExchangeEffect, ExchangeInput, PayloadExchangeConfig};

/// An append often overtakes the push of its payload: an immediate fetch would transfer the bytes twice.
#[test]
fn a_fetch_doesnt_start_while_a_push_of_it_arrives() {
    let mut fixture = Fixture::led_by(B);
    fixture.announced(B, block(1));
    fixture.offer(1, &[block(1)]);
    assert_eq!(fetches(&fixture.store_knows_nothing()), []);
    fixture.ticks(3);
    assert_eq!(fetches(&fixture.effects()), []);
    fixture.pushed(B, block(1), 1);
    fixture.stored(block(1));
    let effects = fixture.effects();
    assert_eq!(receipts(&effects), [(B, PayloadPushResult::Durable)]);
    assert!(effects.contains(&ExchangeEffect::GateMoved));
}

#[test]
fn an_announced_push_that_never_comes_delays_a_fetch_only_so_long() {
    let mut fixture = Fixture::led_by(B);
    fixture.announced(B, block(1));
    fixture.offer(1, &[block(1)]);
    fixture.store_knows_nothing();
    fixture.ticks(config().fetch_ticks_max);
    assert_eq!(fetches(&fixture.effects()).len(), 1);
}

#[test]
fn a_push_that_dies_with_its_connection_lets_the_fetch_start_at_once() {
    let mut fixture = Fixture::led_by(B);
    fixture.announced(C, block(1));
    fixture.offer(1, &[block(1)]);
    fixture.store_knows_nothing();
    fixture.step(ExchangeInput::PeerDisconnected { peer: C });
    assert_eq!(fetches(&fixture.effects()).len(), 1);
}

#[test]
fn peers_are_asked_one_after_another_the_leader_first_and_then_again() {
    let mut fixture = Fixture::led_by(C);
    fixture.offer(1, &[block(1)]);
    let first = fetches(&fixture.store_knows_nothing());
    assert_eq!(first[0].0, C);
    let missing =
        PayloadMissingResponse { ticket: first[0].1, name: block(1).name, reason: PayloadMissingReason::Absent };
    fixture.step(ExchangeInput::Message { from: C, message: ExchangeMessage::Missing(missing) });
    assert_eq!(fetches(&fixture.effects())[0].0, B);
    // B doesn't respond at all.
    fixture.ticks(config().fetch_ticks_max + config().retry_ticks + 1);
    assert_eq!(fetches(&fixture.effects())[0].0, C);
}

#[test]
fn a_fetch_succeeds_once_a_holder_is_connected() {
    let mut fixture = Fixture::led_by(B);
    fixture.step(ExchangeInput::PeerDisconnected { peer: B });
    fixture.step(ExchangeInput::PeerDisconnected { peer: C });
    fixture.offer(1, &[block(1)]);
    assert_eq!(fetches(&fixture.store_knows_nothing()), []);
    fixture.ticks(1000);
    fixture.step(ExchangeInput::PeerConnected { peer: C });
    assert_eq!(fetches(&fixture.effects())[0].0, C);
}

#[test]
fn gate_fetches_go_lowest_index_first_within_their_credit() {
    let mut fixture = Fixture::with(B, PayloadExchangeConfig { gate_fetches_max: 2, ..config() });
    let blocks: Vec<BlockDescriptor> = (0..5).map(block).collect();
    fixture.offer(1, &blocks);
    let names =
        |effects: &[ExchangeEffect<BlockDescriptor>]| fetches(effects).iter().map(|fetch| fetch.2).collect::<Vec<_>>();
    assert_eq!(names(&fixture.store_knows_nothing()), [block(0).name, block(1).name]);
    assert_eq!(fixture.exchange.status().gate_fetches, 2);
    // Fetches after a time-out come before fetches for later entries.
    fixture.ticks(config().fetch_ticks_max);
    assert_eq!(names(&fixture.effects()), [block(0).name, block(1).name]);
}

#[test]
fn gate_fetches_dont_wait_behind_repairs() {
    let mut fixture = Fixture::with(B, PayloadExchangeConfig { other_fetches_max: 1, gate_fetches_max: 1, ..config() });
    for number in 10..14 {
        fixture.step(ExchangeInput::Repair { name: block(number).name, length: 100 });
    }
    assert_eq!(fetches(&fixture.effects()).len(), 1);
    fixture.offer(1, &[block(1)]);
    let asked = fetches(&fixture.store_knows_nothing());
    assert_eq!(asked[0].2, block(1).name);
}

/// Payloads of later entries must not use up the space needed by the first waiting entry.
#[test]
fn a_staging_budget_of_two_blocks_with_every_eleventh_payload_withheld_makes_progress() {
    let mut fixture = Fixture::with(B, PayloadExchangeConfig { staged_bytes_max: 250, evict_ticks_min: 1, ..config() });
    let blocks: Vec<BlockDescriptor> = (1..=44).map(block).collect();
    let mut entered = 0;
    let mut pushed = 0;
    for round in 0..2000 {
        // The leader pushes more payloads than fit, but omits every eleventh.
        if round % 3 == 0 && pushed < blocks.len() {
            if (pushed + 1) % 11 != 0 {
                fixture.pushed(B, blocks[pushed], round);
            }
            pushed += 1;
        }
        let first = entered as u64 + 1;
        let admitted = fixture.offer(first, &blocks[entered..]);
        for index in 0..admitted {
            fixture.appended(first + index as u64, &[blocks[entered + index]]);
            fixture.applied(first + index as u64, &[blocks[entered + index]], &[]);
        }
        entered += admitted;
        fixture.ticks(1);
        for effect in fixture.effects() {
            match effect {
                ExchangeEffect::Store { payload, .. } => fixture.stored(payload),
                ExchangeEffect::Stat { name } => fixture.step(ExchangeInput::Statted { name, length: None }),
                ExchangeEffect::Delete { name } => fixture.step(ExchangeInput::Removed { name, result: Ok(()) }),
                ExchangeEffect::CheckRows { ticket, names } => {
                    fixture.step(ExchangeInput::RowsChecked { ticket, absent: names });
                }
                ExchangeEffect::Send { to, message: ExchangeMessage::Fetch(fetch) } => {
                    let header = BulkTransferHeader::Fetched { ticket: fetch.ticket, name: fetch.name };
                    let payload = BlockDescriptor { name: fetch.name, length: fetch.length };
                    fixture.step(ExchangeInput::Arrived { from: to, header, payload });
                }
                _ => {}
            }
        }
    }
    assert_eq!(entered, blocks.len());
    assert_eq!(fixture.exchange.status().leases.total(), 0);
}

#[test]
fn a_repair_writes_over_the_damaged_copy() {
    let mut fixture = Fixture::led_by(B);
    fixture.staged(block(1));
    fixture.appended(1, &[block(1)]);
    fixture.step(ExchangeInput::Repair { name: block(1).name, length: 100 });
    // A damaged copy doesn't count as held.
    assert_eq!(fixture.offer(2, &[block(1)]), 0);
    let asked = fetches(&fixture.effects());
    let header = BulkTransferHeader::Fetched { ticket: asked[0].1, name: block(1).name };
    fixture.step(ExchangeInput::Arrived { from: B, header, payload: block(1) });
    assert_eq!(
        fixture.effects(),
        [ExchangeEffect::Store {
            payload: block(1),
            intent: ExistingCopyPolicy::Replace,
            space: WriteSpaceAllowance::Common
        }]
    );
    fixture.stored(block(1));
    assert!(fixture.effects().contains(&ExchangeEffect::Repaired { name: block(1).name }));
    assert_eq!(fixture.offer(2, &[block(1)]), 1);
}

#[test]
fn a_repair_ends_in_bounded_time() {
    let mut fixture = Fixture::led_by(B);
    fixture.step(ExchangeInput::Repair { name: block(1).name, length: 100 });
    fixture.ticks(config().repair_ticks_max);
    assert!(fixture.effects().contains(&ExchangeEffect::RepairFailed { name: block(1).name }));
    let status = fixture.exchange.status();
    assert_eq!((status.wanted, status.leases.total(), status.other_fetches), (0, 0, 0));
}

#[test]
fn a_response_that_nobody_waits_for_is_not_stored() {
    let mut fixture = Fixture::led_by(B);
    let header = BulkTransferHeader::Fetched { ticket: ticket_of(ME, 1), name: block(1).name };
    fixture.step(ExchangeInput::Arrived { from: B, header, payload: block(1) });
    assert_eq!(fixture.effects(), []);
}

#[test]
fn a_refusal_of_an_earlier_boot_doesnt_end_a_fetch() {
    let mut fixture = Fixture::led_by(B);
    fixture.offer(1, &[block(1)]);
    let asked = fetches(&fixture.store_knows_nothing());
    let ticket = RemoteRequestId { boot: BootNonce(6), ..asked[0].1 };
    let missing = PayloadMissingResponse { ticket, name: block(1).name, reason: PayloadMissingReason::Absent };
    fixture.step(ExchangeInput::Message { from: B, message: ExchangeMessage::Missing(missing) });
    assert_eq!(fetches(&fixture.effects()), []);
    assert_eq!(fixture.exchange.status().gate_fetches, 1);
}

#[test]
fn a_payload_is_leased_while_it_is_read_for_a_peer() {
    let mut fixture = Fixture::with(B, PayloadExchangeConfig { serves_max: 1, ..config() });
    fixture.staged(block(1));
    let fetch = |number| PayloadRequest { ticket: ticket_of(C, number), name: block(number).name, length: 100 };
    fixture.step(ExchangeInput::Message { from: C, message: ExchangeMessage::Fetch(fetch(1)) });
    let effects = fixture.effects();
    let [ExchangeEffect::Serve { serve, to: C, .. }] = effects[..] else { panic!("{effects:?}") };
    assert_eq!(fixture.exchange.status().leases.reader, 1);
    // No more than the limit at once.
    fixture.step(ExchangeInput::Message { from: C, message: ExchangeMessage::Fetch(fetch(2)) });
    let busy =
        PayloadMissingResponse { ticket: ticket_of(C, 2), name: block(2).name, reason: PayloadMissingReason::Busy };
    assert_eq!(fixture.effects(), [ExchangeEffect::Send { to: C, message: ExchangeMessage::Missing(busy) }]);

    fixture.step(ExchangeInput::Served { ticket: serve, outcome: PeerReadOutcome::Damaged });
    let damaged =
        PayloadMissingResponse { ticket: ticket_of(C, 1), name: block(1).name, reason: PayloadMissingReason::Damaged };
    assert_eq!(fixture.effects(), [ExchangeEffect::Send { to: C, message: ExchangeMessage::Missing(damaged) }]);
    assert_eq!(fixture.exchange.status().leases.reader, 0);
}

/// On a narrow line a second copy would take the time of the first one, and a third one that of both.
#[test]
fn a_peer_that_asks_again_gets_one_copy() {
    let mut fixture = Fixture::led_by(B);
    fixture.staged(block(1));
    let fetch = |number| PayloadRequest { ticket: ticket_of(C, number), name: block(1).name, length: 100 };
    fixture.step(ExchangeInput::Message { from: C, message: ExchangeMessage::Fetch(fetch(1)) });
    let effects = fixture.effects();
    let [ExchangeEffect::Serve { serve, to: C, .. }] = effects[..] else { panic!("{effects:?}") };
    fixture.step(ExchangeInput::Message { from: C, message: ExchangeMessage::Fetch(fetch(2)) });
    assert_eq!(fixture.effects(), [], "the first answer is on its way");
    fixture.step(ExchangeInput::Served { ticket: serve, outcome: PeerReadOutcome::Damaged });
    let damaged =
        PayloadMissingResponse { ticket: ticket_of(C, 2), name: block(1).name, reason: PayloadMissingReason::Damaged };
    assert_eq!(fixture.effects(), [ExchangeEffect::Send { to: C, message: ExchangeMessage::Missing(damaged) }]);
    fixture.step(ExchangeInput::Message { from: C, message: ExchangeMessage::Fetch(fetch(3)) });
    assert!(matches!(fixture.effects()[..], [ExchangeEffect::Serve { to: C, .. }]));
}

#[test]
fn payloads_that_are_read_for_peers_are_bounded_in_bytes_too() {
    let mut fixture = Fixture::with(B, PayloadExchangeConfig { serve_bytes_max: 250, ..config() });
    let mut serves = Vec::new();
    for number in 0..4 {
        fixture.staged(block(number));
        let fetch = PayloadRequest { ticket: ticket_of(C, number), name: block(number).name, length: 100 };
        fixture.step(ExchangeInput::Message { from: C, message: ExchangeMessage::Fetch(fetch) });
        serves.extend(fixture.effects().into_iter().filter(|effect| matches!(effect, ExchangeEffect::Serve { .. })));
    }
    assert_eq!(serves.len(), 2);
}

#[test]
fn only_durable_payloads_are_served() {
    let mut fixture = Fixture::led_by(B);
    fixture.pushed(B, block(1), 1);
    fixture.effects();
    let fetch = PayloadRequest { ticket: ticket_of(C, 1), name: block(1).name, length: 100 };
    fixture.step(ExchangeInput::Message { from: C, message: ExchangeMessage::Fetch(fetch) });
    let busy =
        PayloadMissingResponse { ticket: ticket_of(C, 1), name: block(1).name, reason: PayloadMissingReason::Busy };
    assert_eq!(fixture.effects(), [ExchangeEffect::Send { to: C, message: ExchangeMessage::Missing(busy) }]);
}

#[test]
fn a_gap_at_the_gate_is_filled_by_a_push_although_staging_is_full() {
    let mut fixture = Fixture::with(B, PayloadExchangeConfig { staged_bytes_max: 100, ..config() });
    fixture.staged(block(1));
    fixture.announced(C, block(2));
    fixture.offer(1, &[block(2)]);
    fixture.store_knows_nothing();
    fixture.pushed(C, block(2), 1);
    assert_eq!(stores(&fixture.effects()), [block(2)]);
    assert_eq!(fixture.exchange.waiting_for(), Some(LogIndex(1)));
}

#[test]
fn peer_messages_are_read_back_as_they_were_written() {
    let ticket = ticket_of(B, 3);
    let fetch = ExchangeMessage::Fetch(PayloadRequest { ticket, name: block(1).name, length: 7 });
    let bytes = postcard::to_vec(&fetch).expect("a message can be encoded");
    assert_eq!(postcard::from_bytes::<ExchangeMessage>(&bytes), Ok(fetch));
    let header = BulkTransferHeader::Push { ticket, name: block(1).name };
    let bytes = postcard::to_vec(&header).expect("a header can be encoded");
    assert_eq!(postcard::from_bytes::<BulkTransferHeader>(&bytes), Ok(header));
}

/// The store still reports the damaged copy as present, so a stat after the failed write would call the block durable.
#[test]
fn a_failed_rewrite_of_a_damaged_copy_is_no_repair() {
    let mut fixture = Fixture::led_by(B);
    fixture.step(ExchangeInput::Repair { name: block(1).name, length: 100 });
    assert_eq!(fixture.offer(1, &[block(1)]), 0);
    let (_, ticket, name) = fetches(&fixture.effects())[0];
    fixture.step(ExchangeInput::Arrived {
        from: B,
        header: BulkTransferHeader::Fetched { ticket, name },
        payload: block(1),
    });
    assert_eq!(stores(&fixture.effects()), [block(1)]);
    fixture.step(ExchangeInput::Stored { name, result: Err(StoreFailure::Full) });
    let after = fixture.effects();
    assert_eq!(after, [], "neither repaired nor durable, and nothing to ask the store");
    assert_eq!(fixture.offer(1, &[block(1)]), 0);
    fixture.ticks(config().retry_ticks);
    assert_eq!(fetches(&fixture.effects()).len(), 1, "it is tried again");
}

/// Entries behind the gate may be the deletes that free space. No other write may use the reserve.
#[test]
fn what_the_gate_waits_for_may_use_the_reserve_once_it_found_no_space() {
    let mut fixture = Fixture::led_by(B);
    fixture.offer(1, &[block(1)]);
    fixture.store_knows_nothing();
    let mut spaces = Vec::new();
    for _ in 0..2 {
        let header = BulkTransferHeader::Fetched { ticket: ticket_of(ME, 1), name: block(1).name };
        fixture.step(ExchangeInput::Arrived { from: B, header, payload: block(1) });
        fixture.pushed(C, block(2), 7);
        spaces.extend(fixture.effects().iter().filter_map(|effect| match effect {
            ExchangeEffect::Store { payload, space, .. } => Some((*payload, *space)),
            _ => None,
        }));
        for block in [block(1), block(2)] {
            fixture.step(ExchangeInput::Stored { name: block.name, result: Err(StoreFailure::Full) });
        }
        fixture.ticks(config().retry_ticks);
        fixture.store_knows_nothing();
    }
    let expected = [
        (block(1), WriteSpaceAllowance::Common),
        (block(2), WriteSpaceAllowance::Common),
        (block(1), WriteSpaceAllowance::Reserve),
    ];
    assert_eq!(spaces, [expected[0], expected[1], expected[2], expected[1]]);
}

#[test]
fn entries_that_complete_one_by_one_cause_no_new_search_for_the_later_blocks() {
    let mut fixture = Fixture::led_by(B);
    let blocks: Vec<BlockDescriptor> = (1..=100).map(block).collect();
    blocks.iter().for_each(|block| fixture.announced(B, *block));
    assert_eq!(fixture.offer(1, &blocks), 0);
    assert_eq!(fetches(&fixture.store_knows_nothing()), []);
    for (index, block) in (1..).zip(&blocks) {
        fixture.pushed(B, *block, index);
        fixture.stored(*block);
        assert_eq!(fixture.offer(index, &blocks[index as usize - 1..]), 1);
    }
    let looks = fixture.exchange.fetches.looks;
    assert!(looks <= 10 * 100, "{looks} looks at 100 blocks");
}

/// A follower often gets an entry while the entry's pushes are on their way or being written.
#[test]
fn the_search_for_fetches_grows_no_faster_than_the_entry() {
    for is_pushed in [true, false] {
        let mut fixture = Fixture::led_by(B);
        let blocks: Vec<BlockDescriptor> = (1..=500).map(block).collect();
        if is_pushed {
            blocks.iter().for_each(|block| fixture.announced(B, *block));
        }
        fixture.step(ExchangeInput::Tick);
        let entry = EntryBlocks { position: at(1, 1), names: blocks.clone() };
        assert_eq!(fixture.exchange.reserve_append(&[entry]), 0);
        assert_eq!(fetches(&fixture.store_knows_nothing()).is_empty(), is_pushed);
        (1..).zip(&blocks).for_each(|(counter, block)| fixture.pushed(B, *block, counter));
        blocks.iter().for_each(|block| fixture.stored(*block));
        assert_eq!(fixture.effects().iter().filter(|effect| **effect == ExchangeEffect::GateMoved).count(), 1);
        let looks = fixture.exchange.fetches.looks;
        assert!(looks <= 10 * 500, "{looks} looks at 500 blocks");
    }
}
