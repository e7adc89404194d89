//! Which blocks may be deleted, when, and which must be kept.

use blockraft_types::LogIndex;

use super::fixture::{B, C, Fixture, ME, at, block, config, deletes, receipts, stores};
use crate::payloads::effect::WriteSpaceAllowance;
use crate::payloads::input::StoreFailure;
use crate::payloads::message::PayloadPushResult;
use crate::payloads::status::OrphanSweepStatus;
use crate::payloads::ticket::CatalogQueryId;
use crate::payloads::{BlockDescriptor, ExchangeEffect, ExchangeInput, LeaseHolder, PayloadExchangeConfig, PutId};

/// Puts the block at entry 1 and deletes it at entry 2, with both entries compacted. A reader's lease in between keeps
/// the ledger's record of the durable copy.
fn deleted_and_compacted(fixture: &mut Fixture) {
    fixture.staged(block(1));
    fixture.appended(1, &[block(1)]);
    fixture.exchange.lease(block(1).name, LeaseHolder::Reader);
    fixture.applied(1, &[block(1)], &[]);
    fixture.appended(2, &[]);
    fixture.applied(2, &[], &[block(1)]);
    fixture.exchange.release(block(1).name, LeaseHolder::Reader);
    fixture.compacted(2);
}

fn question(fixture: &mut Fixture) -> Option<(CatalogQueryId, Vec<blockraft_blocks::Multihash>)> {
    fixture.effects().into_iter().find_map(|effect| match effect {
        ExchangeEffect::CheckRows { ticket, names } => Some((ticket, names)),
        _ => None,
    })
}

/// A repeated put relying on bytes with a queued delete would be acknowledged and then lose its block.
#[test]
fn a_reput_during_reclaim_is_stored_again() {
    let mut fixture = Fixture::led_by(B);
    deleted_and_compacted(&mut fixture);
    assert_eq!(deletes(&fixture.rows_are_absent(1)), [block(1).name]);
    fixture.pushed(C, block(1), 1);
    assert_eq!(fixture.effects(), []);
    assert_eq!(fixture.offer(3, &[block(1)]), 0);
    fixture.step(ExchangeInput::Removed { name: block(1).name, result: Ok(()) });
    assert_eq!(stores(&fixture.effects()), [block(1)]);
    fixture.stored(block(1));
    let effects = fixture.effects();
    assert_eq!(receipts(&effects), [(C, PayloadPushResult::Durable)]);
    assert!(effects.contains(&ExchangeEffect::GateMoved));
}

#[test]
fn a_gate_that_needs_a_block_in_reclaim_fetches_it_again() {
    let mut fixture = Fixture::led_by(B);
    deleted_and_compacted(&mut fixture);
    fixture.rows_are_absent(1);
    fixture.offer(3, &[block(1)]);
    fixture.effects();
    fixture.step(ExchangeInput::Removed { name: block(1).name, result: Ok(()) });
    assert_eq!(super::fixture::fetches(&fixture.effects()).len(), 1);
}

#[test]
fn nothing_is_reclaimed_before_replay_finished() {
    let mut fixture = Fixture::starting(config());
    fixture.staged(block(1));
    fixture.ticks(1000);
    assert_eq!(fixture.effects(), []);
    fixture.step(ExchangeInput::Replayed { position: at(1, 1), names: vec![block(1)] });
    fixture.step(ExchangeInput::ReplayFinished { applied: LogIndex::ZERO });
    fixture.ticks(1000);
    assert!(question(&mut fixture).is_none(), "the log turned out to name it");
}

#[test]
fn a_deleted_block_stays_until_compaction_has_passed_every_entry_that_names_it() {
    let mut fixture = Fixture::led_by(B);
    fixture.staged(block(1));
    for index in [1, 3] {
        fixture.appended(index, &[block(1)]);
        fixture.applied(index, &[block(1)], &[]);
    }
    fixture.appended(4, &[]);
    fixture.applied(4, &[], &[block(1)]);
    for through in [1, 2, 3] {
        fixture.compacted(through);
        fixture.ticks(1000);
        assert!(question(&mut fixture).is_none(), "compacted through {through} only");
    }
    fixture.compacted(4);
    assert_eq!(deletes(&fixture.rows_are_absent(1)), [block(1).name]);
}

#[test]
fn a_block_that_was_put_again_after_its_delete_stays() {
    let mut fixture = Fixture::led_by(B);
    deleted_and_compacted(&mut fixture);
    fixture.pushed(C, block(1), 1);
    fixture.stored(block(1));
    fixture.offer(3, &[block(1)]);
    fixture.appended(3, &[block(1)]);
    fixture.applied(3, &[block(1)], &[]);
    fixture.compacted(3);
    fixture.ticks(1000);
    assert!(question(&mut fixture).is_none());
    assert_eq!(fixture.exchange.status().names, 0, "it is durable and visible: the store knows it");
}

/// Entries after a snapshot may have been on their way to the disk, and truncated, before the installation.
#[test]
fn what_was_cut_before_a_snapshot_was_installed_stays_until_a_later_term_is_durable() {
    let mut fixture = Fixture::led_by(B);
    fixture.staged(block(1));
    fixture.appended(10, &[block(1)]);
    fixture.step(ExchangeInput::Truncated { from: LogIndex(10) });
    fixture.step(ExchangeInput::SnapshotInstalled { position: at(1, 9) });
    assert_eq!(deletes(&fixture.rows_are_absent(1000)), []);
    fixture.step(ExchangeInput::Appended { position: at(2, 10), names: Vec::new() });
    fixture.step(ExchangeInput::Persisted { position: at(2, 10) });
    assert_eq!(deletes(&fixture.rows_are_absent(1000)), [block(1).name]);
}

#[test]
fn a_lease_taken_after_the_query_stops_the_reclaim() {
    let mut fixture = Fixture::led_by(B);
    deleted_and_compacted(&mut fixture);
    fixture.ticks(1);
    let (ticket, absent) = question(&mut fixture).expect("it is due");
    fixture.exchange.lease(block(1).name, LeaseHolder::Transfer);
    fixture.step(ExchangeInput::RowsChecked { ticket, absent: absent.clone() });
    assert_eq!(fixture.effects(), []);
    // The old response doesn't count for a new query.
    fixture.exchange.release(block(1).name, LeaseHolder::Transfer);
    fixture.ticks(1);
    fixture.effects();
    fixture.step(ExchangeInput::RowsChecked { ticket, absent });
    assert_eq!(fixture.effects(), []);
}

#[test]
fn an_entry_that_came_after_the_query_stops_the_reclaim() {
    let mut fixture = Fixture::led_by(B);
    deleted_and_compacted(&mut fixture);
    fixture.ticks(1);
    let (ticket, absent) = question(&mut fixture).expect("it is due");
    assert_eq!(fixture.offer(3, &[block(1)]), 1);
    fixture.appended(3, &[block(1)]);
    fixture.step(ExchangeInput::RowsChecked { ticket, absent });
    assert_eq!(deletes(&fixture.effects()), []);
}

/// The response still contains the row; trusting it would keep the bytes forever.
#[test]
fn a_delete_that_came_after_the_query_stands_against_an_older_response() {
    let mut fixture = Fixture::led_by(B);
    fixture.staged(block(1));
    fixture.ticks(config().grace_ticks);
    let (ticket, _) = question(&mut fixture).expect("its grace is over");
    fixture.appended(3, &[]);
    fixture.applied(3, &[], &[block(1)]);
    fixture.step(ExchangeInput::RowsChecked { ticket, absent: Vec::new() });
    fixture.compacted(3);
    assert_eq!(deletes(&fixture.rows_are_absent(config().grace_ticks)), [block(1).name]);
}

#[test]
fn a_put_that_came_after_the_query_gets_a_grace_of_its_own() {
    let mut fixture = Fixture::led_by(B);
    deleted_and_compacted(&mut fixture);
    fixture.ticks(1);
    let (ticket, absent) = question(&mut fixture).expect("it is due");
    fixture.pushed(C, block(1), 1);
    fixture.stored(block(1));
    assert_eq!(receipts(&fixture.effects()), [(C, PayloadPushResult::Durable)]);
    fixture.step(ExchangeInput::RowsChecked { ticket, absent });
    assert_eq!(deletes(&fixture.rows_are_absent(config().grace_ticks - 2)), []);
}

/// A power cut can undo a truncation that isn't durable yet, and bring the old entry back.
#[test]
fn names_of_truncated_entries_stay_until_an_entry_of_a_later_term_is_durable() {
    let mut fixture = Fixture::led_by(B);
    fixture.staged(block(1));
    fixture.appended(1, &[block(1)]);
    fixture.step(ExchangeInput::Truncated { from: LogIndex(1) });
    fixture.step(ExchangeInput::Persisted { position: at(1, 1) });
    fixture.ticks(1000);
    assert!(question(&mut fixture).is_none(), "a late receipt of what was cut proves nothing");
    fixture.step(ExchangeInput::Appended { position: at(2, 1), names: Vec::new() });
    fixture.step(ExchangeInput::Persisted { position: at(2, 1) });
    assert_eq!(deletes(&fixture.rows_are_absent(config().grace_ticks)), [block(1).name]);
}

#[test]
fn a_name_that_stands_in_two_entries_survives_the_truncation_of_one() {
    let mut fixture = Fixture::led_by(B);
    fixture.staged(block(1));
    fixture.appended(1, &[block(1)]);
    fixture.appended(2, &[block(1)]);
    fixture.step(ExchangeInput::Truncated { from: LogIndex(2) });
    fixture.step(ExchangeInput::Persisted { position: at(2, 2) });
    fixture.ticks(1000);
    assert!(question(&mut fixture).is_none());
}

#[test]
fn the_sweep_finds_orphans_of_an_earlier_life_and_leaves_the_visible_alone() {
    let mut fixture = Fixture::starting(PayloadExchangeConfig { sweep_page: 2, sweep_ticks: 1, ..config() });
    fixture.step(ExchangeInput::ReplayFinished { applied: LogIndex::ZERO });
    fixture.ticks(1);
    assert_eq!(fixture.effects(), [ExchangeEffect::ListStore { after: None, limit: 2 }]);
    let entries = vec![block(1), block(2)];
    fixture.step(ExchangeInput::StoreListed { entries, next: Some(block(2).name) });
    let (ticket, names) = question(&mut fixture).expect("nothing is known of them");
    assert_eq!(names.len(), 2);
    fixture.step(ExchangeInput::RowsChecked { ticket, absent: vec![block(1).name] });
    fixture.ticks(1);
    assert_eq!(fixture.effects(), [ExchangeEffect::ListStore { after: Some(block(2).name), limit: 2 }]);
    fixture.step(ExchangeInput::StoreListed { entries: Vec::new(), next: None });
    assert_eq!(fixture.exchange.status().sweep, OrphanSweepStatus::Done);
    assert_eq!(deletes(&fixture.rows_are_absent(config().grace_ticks)), [block(1).name]);
}

#[test]
fn a_sweep_that_starts_again_waits_for_the_page_under_way() {
    let mut fixture = Fixture::starting(PayloadExchangeConfig { sweep_page: 2, sweep_ticks: 1, ..config() });
    fixture.step(ExchangeInput::ReplayFinished { applied: LogIndex::ZERO });
    fixture.ticks(1);
    assert_eq!(fixture.effects(), [ExchangeEffect::ListStore { after: None, limit: 2 }]);
    fixture.step(ExchangeInput::ImportCleared);
    fixture.ticks(5);
    assert_eq!(fixture.effects(), [], "two pages at once could be confused");
    fixture.step(ExchangeInput::StoreListed { entries: vec![block(1), block(2)], next: Some(block(2).name) });
    let (ticket, _) = question(&mut fixture).expect("nothing is known of them");
    fixture.step(ExchangeInput::RowsChecked { ticket, absent: Vec::new() });
    fixture.ticks(1);
    assert_eq!(fixture.effects(), [ExchangeEffect::ListStore { after: None, limit: 2 }], "from the beginning");
}

/// The page may be outdated: listed blocks may have been reclaimed before the response about their rows arrived.
#[test]
fn a_swept_name_isnt_held() {
    let mut fixture = Fixture::starting(config());
    fixture.step(ExchangeInput::ReplayFinished { applied: LogIndex::ZERO });
    fixture.ticks(1);
    fixture.effects();
    fixture.step(ExchangeInput::StoreListed { entries: vec![block(1)], next: None });
    let (ticket, absent) = question(&mut fixture).expect("nothing is known of it");
    fixture.step(ExchangeInput::RowsChecked { ticket, absent });
    fixture.pushed(C, block(1), 1);
    assert_eq!(stores(&fixture.effects()), [block(1)], "no receipt without a write");
}

#[test]
fn a_row_found_at_the_last_look_keeps_the_block() {
    let mut fixture = Fixture::led_by(B);
    fixture.staged(block(1));
    fixture.ticks(config().grace_ticks);
    let (ticket, _) = question(&mut fixture).expect("its grace is over");
    fixture.step(ExchangeInput::RowsChecked { ticket, absent: Vec::new() });
    fixture.ticks(1000);
    assert_eq!(fixture.effects(), []);
    assert_eq!(fixture.exchange.status().names, 0);
}

#[test]
fn memory_doesnt_grow_with_the_store() {
    let mut fixture = Fixture::led_by(B);
    for index in 1..=500 {
        fixture.staged(block(index));
        fixture.appended(index, &[block(index)]);
        fixture.applied(index, &[block(index)], &[]);
        fixture.compacted(index.saturating_sub(10));
    }
    let status = fixture.exchange.status();
    assert_eq!((status.names, status.log_names, status.staged_blocks), (0, 0, 0));
}

#[test]
fn after_a_start_the_replayed_names_get_a_look_at_their_rows_when_compacted() {
    let mut fixture = Fixture::starting(config());
    fixture.step(ExchangeInput::Replayed { position: at(1, 1), names: vec![block(1)] });
    fixture.step(ExchangeInput::ReplayFinished { applied: LogIndex::ZERO });
    fixture.compacted(1);
    fixture.ticks(1);
    let (ticket, _) = question(&mut fixture).expect("its row is unknown in this life");
    fixture.step(ExchangeInput::RowsChecked { ticket, absent: Vec::new() });
    assert_eq!(fixture.exchange.status().names, 0);
}

#[test]
fn a_failed_delete_is_tried_again_and_counts_as_unknown_meanwhile() {
    let mut fixture = Fixture::led_by(B);
    deleted_and_compacted(&mut fixture);
    fixture.rows_are_absent(1);
    fixture.step(ExchangeInput::Removed { name: block(1).name, result: Err(StoreFailure::Full) });
    fixture.offer(3, &[block(1)]);
    assert_eq!(fixture.effects(), [ExchangeEffect::Stat { name: block(1).name }]);
    fixture.step(ExchangeInput::AppendDropped { positions: vec![at(1, 3)] });
    fixture.step(ExchangeInput::Statted { name: block(1).name, length: Some(100) });
    fixture.effects();
    assert_eq!(deletes(&fixture.rows_are_absent(config().grace_ticks)), [block(1).name]);
}

#[test]
fn reclaims_under_way_are_bounded() {
    let mut fixture = Fixture::with(B, PayloadExchangeConfig { reclaims_max: 2, ..config() });
    for number in 1..=5 {
        fixture.staged(block(number));
    }
    let first = fixture.rows_are_absent(config().grace_ticks);
    assert_eq!(deletes(&first).len(), 2);
    fixture.ticks(5);
    assert_eq!(fixture.effects(), []);
    for name in deletes(&first) {
        fixture.step(ExchangeInput::Removed { name, result: Ok(()) });
    }
    assert_eq!(deletes(&fixture.rows_are_absent(1)).len(), 2);
}

#[test]
fn the_log_isnt_compacted_beyond_an_inlined_body_that_isnt_durable() {
    let mut fixture = Fixture::led_by(B);
    assert_eq!(fixture.exchange.compaction_floor(), LogIndex(u64::MAX));
    for index in [4, 6] {
        fixture.appended(index, &[block(index)]);
        fixture.applied(index, &[block(index)], &[]);
        fixture.step(ExchangeInput::InlineApplied { index: LogIndex(index), payload: block(index) });
    }
    assert_eq!(fixture.exchange.compaction_floor(), LogIndex(3));
    fixture.stored(block(6));
    assert_eq!(fixture.exchange.compaction_floor(), LogIndex(3));
    fixture.stored(block(4));
    assert_eq!(fixture.exchange.compaction_floor(), LogIndex(u64::MAX));
}

/// The second entry causes no write, but the shell keeps the body for readers until told that the block is stored.
#[test]
fn an_inlined_body_that_the_store_has_already_is_told_as_stored() {
    let mut fixture = Fixture::led_by(B);
    for index in [4, 6] {
        fixture.appended(index, &[block(1)]);
        fixture.step(ExchangeInput::InlineApplied { index: LogIndex(index), payload: block(1) });
        fixture.stored(block(1));
        let effects = fixture.effects();
        assert_eq!(stores(&effects).len(), usize::from(index == 4));
        assert!(effects.contains(&ExchangeEffect::InlineStored { index: LogIndex(index), name: block(1).name }));
    }
}

#[test]
fn before_replay_has_told_all_bodies_nothing_may_be_compacted() {
    let mut fixture = Fixture::starting(config());
    assert_eq!(fixture.exchange.compaction_floor(), LogIndex::ZERO);
    fixture.step(ExchangeInput::ReplayFinished { applied: LogIndex::ZERO });
    assert_eq!(fixture.exchange.compaction_floor(), LogIndex(u64::MAX));
}

#[test]
fn an_inlined_body_that_found_the_disk_full_is_written_later() {
    let mut fixture = Fixture::with(B, PayloadExchangeConfig { inline_bytes_max: 100, ..config() });
    fixture.step(ExchangeInput::InlineApplied { index: LogIndex(4), payload: block(4) });
    assert!(!fixture.exchange.has_capacity_for_inline());
    fixture.effects();
    fixture.step(ExchangeInput::Stored { name: block(4).name, result: Err(StoreFailure::Full) });
    fixture.ticks(config().retry_ticks);
    assert_eq!(stores(&fixture.effects()), [block(4)]);
    fixture.stored(block(4));
    assert!(fixture.exchange.has_capacity_for_inline());
}

#[test]
fn a_lease_of_a_put_keeps_its_block_for_as_long_as_it_takes() {
    let mut fixture = Fixture::led_by(ME);
    fixture.step(ExchangeInput::Put { op: PutId(1), payload: BlockDescriptor { ..block(1) } });
    let pushed = super::fixture::pushes(&fixture.effects(), B);
    fixture.stored(block(1));
    fixture.receipt(B, pushed[0].0, block(1), PayloadPushResult::Durable);
    fixture.ticks(10_000);
    assert!(question(&mut fixture).is_none());
}

/// A full store writes nothing, so the log doesn't grow: without a request the log would never be compacted.
#[test]
fn a_full_store_asks_for_the_compaction_that_gives_deleted_blocks_back() {
    let mut fixture = Fixture::led_by(B);
    fixture.staged(block(1));
    fixture.appended(1, &[block(1)]);
    fixture.applied(1, &[block(1)], &[]);
    fixture.appended(2, &[]);
    fixture.applied(2, &[], &[block(1)]);
    assert_eq!(fixture.exchange.compaction_wanted(), None, "there is room");
    fixture.step(ExchangeInput::Put { op: PutId(1), payload: block(2) });
    fixture.step(ExchangeInput::Stored { name: block(2).name, result: Err(StoreFailure::Full) });
    fixture.ticks(2 * config().full_ticks);
    assert_eq!(fixture.exchange.compaction_wanted(), Some(LogIndex(2)));
    fixture.compacted(2);
    assert_eq!(fixture.exchange.compaction_wanted(), None);
    assert_eq!(deletes(&fixture.rows_are_absent(1)), [block(1).name]);
}

#[test]
fn many_deleted_blocks_ask_for_a_compaction_although_there_is_space() {
    let mut fixture = Fixture::with(B, PayloadExchangeConfig { deleted_blocks_max: 2, ..config() });
    for index in 1..=3 {
        assert_eq!(fixture.exchange.compaction_wanted(), None);
        fixture.applied(index, &[], &[block(index)]);
    }
    assert_eq!(fixture.exchange.compaction_wanted(), Some(LogIndex(1)));
}

#[test]
fn a_store_counts_as_full_until_it_refused_nothing_for_a_while() {
    let mut fixture = Fixture::led_by(B);
    fixture.step(ExchangeInput::Put { op: PutId(1), payload: block(2) });
    fixture.step(ExchangeInput::Stored { name: block(2).name, result: Err(StoreFailure::Full) });
    fixture.ticks(config().full_ticks - 1);
    assert!(fixture.exchange.is_full());
    fixture.ticks(1);
    assert!(!fixture.exchange.is_full());
}

#[test]
fn a_store_that_ends_no_write_counts_as_stalled_until_one_ends() {
    let mut fixture = Fixture::led_by(B);
    fixture.ticks(2 * config().stall_ticks);
    assert!(!fixture.exchange.is_stalled(), "it has nothing to write");
    fixture.step(ExchangeInput::Put { op: PutId(1), payload: block(1) });
    fixture.step(ExchangeInput::Put { op: PutId(2), payload: block(2) });
    fixture.ticks(config().stall_ticks - 1);
    assert!(!fixture.exchange.is_stalled());
    fixture.ticks(1);
    assert!(fixture.exchange.is_stalled());
    fixture.stored(block(1));
    fixture.ticks(config().stall_ticks - 1);
    assert!(!fixture.exchange.is_stalled(), "a slow disk moves");
    fixture.ticks(1);
    assert!(fixture.exchange.is_stalled(), "the other write stands still");
    fixture.stored(block(2));
    fixture.ticks(2 * config().stall_ticks);
    assert!(!fixture.exchange.is_stalled());
}

/// Only the log holds the acknowledged body. Without space for the body, the log can't be compacted and deletes free no
/// space.
#[test]
fn a_body_that_found_no_space_gets_some_of_the_reserve_and_lets_the_log_go() {
    let mut fixture = Fixture::led_by(B);
    fixture.appended(1, &[block(1)]);
    fixture.step(ExchangeInput::InlineApplied { index: LogIndex(1), payload: block(1) });
    fixture.step(ExchangeInput::Stored { name: block(1).name, result: Err(StoreFailure::Full) });
    assert_eq!(fixture.exchange.compaction_floor(), LogIndex(0));
    fixture.effects();
    fixture.ticks(config().retry_ticks);
    let reserved = |effect: &ExchangeEffect<BlockDescriptor>| {
        matches!(effect, ExchangeEffect::Store { space: WriteSpaceAllowance::Reserve, .. })
    };
    assert!(fixture.effects().iter().any(reserved));
    fixture.stored(block(1));
    assert_eq!(fixture.exchange.compaction_floor(), LogIndex(u64::MAX));
    fixture.applied(2, &[], &[block(2)]);
    assert_eq!(fixture.exchange.compaction_wanted(), Some(LogIndex(2)), "the store is full all the same");
}

/// A row protects its block, so memory doesn't grow with the applied blocks of the log.
#[test]
fn a_block_that_was_applied_takes_no_memory() {
    let mut fixture = Fixture::led_by(B);
    for index in 1..=1_000 {
        fixture.staged(block(index));
        fixture.appended(index, &[block(index)]);
    }
    assert_eq!((fixture.exchange.status().names, fixture.exchange.status().log_names), (1_000, 1_000));
    for index in 1..=1_000 {
        fixture.applied(index, &[block(index)], &[]);
    }
    assert_eq!((fixture.exchange.status().names, fixture.exchange.status().log_names), (0, 0));
}

/// A put repeated within its session has no effect and creates no row, but a lagging member still needs the payload.
#[test]
fn a_put_that_made_no_row_holds_its_block_until_it_is_compacted() {
    let mut fixture = Fixture::led_by(B);
    fixture.staged(block(1));
    fixture.appended(1, &[block(1)]);
    fixture.applied(1, &[], &[]);
    assert_eq!(deletes(&fixture.rows_are_absent(config().grace_ticks)), []);
    fixture.compacted(1);
    assert_eq!(deletes(&fixture.rows_are_absent(config().grace_ticks)), [block(1).name]);
}

/// The release runs in the consensus loop, which must send its heartbeats on time.
#[test]
fn a_long_log_is_let_go_of_in_many_steps() {
    let mut fixture = Fixture::led_by(B);
    for index in 1..=10_000 {
        fixture.appended(index, &[block(index % 7)]);
        fixture.applied(index, &[], &[]);
    }
    fixture.compacted(10_000);
    let mut left = vec![fixture.exchange.status().log_names];
    while let Some(1..) = left.last() {
        fixture.step(ExchangeInput::Tick);
        left.push(fixture.exchange.status().log_names);
    }
    assert_eq!(left, [5_904, 1_808, 0]);
}

#[test]
fn many_deleted_blocks_are_let_go_of_in_many_steps() {
    let mut fixture = Fixture::led_by(B);
    for index in 1..=10 {
        let blocks: Vec<BlockDescriptor> = (0..1_000).map(|number| block(1_000 * index + number)).collect();
        fixture.appended(index, &[]);
        fixture.applied(index, &[], &blocks);
    }
    fixture.compacted(10);
    let mut held = vec![fixture.exchange.ledger_held()];
    while let Some(1..) = held.last() {
        fixture.step(ExchangeInput::Tick);
        held.push(fixture.exchange.ledger_held());
    }
    assert_eq!(held, [5_000, 0]);
}

/// A read found a damaged copy just before the delete: the late repair says nothing about the row.
#[test]
fn a_late_repair_does_not_end_the_protection_of_a_deleted_block() {
    let mut fixture = Fixture::led_by(B);
    fixture.appended(1, &[block(1)]);
    fixture.applied(1, &[block(1)], &[]);
    fixture.appended(2, &[]);
    fixture.applied(2, &[], &[block(1)]);
    fixture.step(ExchangeInput::Repair { name: block(1).name, length: block(1).length });
    fixture.pushed(C, block(1), 1);
    fixture.stored(block(1));
    assert_eq!(deletes(&fixture.rows_are_absent(2 * config().grace_ticks)), []);
    fixture.compacted(2);
    assert_eq!(deletes(&fixture.rows_are_absent(2 * config().grace_ticks)), [block(1).name]);
}

#[test]
fn a_gc_of_50_000_blocks_demands_a_compaction_only_when_space_is_short() {
    let deleted_blocks_max = PayloadExchangeConfig::for_ticks_of(10).deleted_blocks_max;
    let mut fixture = Fixture::with(B, PayloadExchangeConfig { deleted_blocks_max, ..config() });
    for index in 1..=50 {
        fixture.applied(index, &[], &Vec::from_iter((0..1_000).map(|n| block(1_000 * index + n))));
        assert_eq!(fixture.exchange.compaction_suggested(), (index > 4).then_some(LogIndex(index)));
        assert_eq!(fixture.exchange.compaction_wanted(), None);
    }
    fixture.pushed(B, block(0), 1);
    fixture.step(ExchangeInput::Stored { name: block(0).name, result: Err(StoreFailure::Full) });
    assert_eq!(fixture.exchange.compaction_wanted(), Some(LogIndex(1)));
}

#[test]
fn a_full_store_asks_to_compact_the_puts_of_blocks_deleted_before_a_restart() {
    let mut fixture = Fixture::starting(config());
    fixture.step(ExchangeInput::Replayed { position: at(1, 1), names: (1..5_000).map(block).collect() });
    fixture.step(ExchangeInput::Replayed { position: at(1, 2), names: Vec::new() });
    fixture.step(ExchangeInput::ReplayFinished { applied: LogIndex(2) });
    assert_eq!(fixture.exchange.compaction_wanted(), None, "there is room");
    fixture.pushed(B, block(0), 1);
    fixture.step(ExchangeInput::Stored { name: block(0).name, result: Err(StoreFailure::Full) });
    assert_eq!(fixture.exchange.compaction_wanted(), Some(LogIndex(2)));
    fixture.compacted(2);
    fixture.ticks(1);
    assert_eq!(fixture.exchange.compaction_wanted(), None);
}
