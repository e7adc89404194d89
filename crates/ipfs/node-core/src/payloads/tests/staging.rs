//! Blocks that become staged without having been admitted.

use blockraft_types::LogIndex;

use crate::payloads::message::{PayloadPushResult, PayloadRefusalReason};
use crate::payloads::tests::fixture::{B, Fixture, at, block, config, deletes, receipts};
use crate::payloads::{BlockDescriptor, ExchangeEffect, ExchangeInput, PayloadExchangeConfig};

#[test]
fn blocks_deleted_before_a_restart_block_no_put_and_the_surplus_is_evicted() {
    for config in [
        PayloadExchangeConfig { staged_bytes_max: 300, ..small() },
        PayloadExchangeConfig { staged_blocks_max: 3, ..small() },
    ] {
        let mut fixture = Fixture::starting(config);
        fixture.step(ExchangeInput::Replayed { position: at(1, 1), names: many() });
        fixture.step(ExchangeInput::ReplayFinished { applied: LogIndex(1) });
        fixture.compacted(1);
        assert_eq!(deletes(&fixture.rows_are_absent(1)), []);
        assert_surplus_is_evicted(&mut fixture);
    }
}

#[test]
fn blocks_of_refused_entries_block_no_put_and_the_surplus_is_evicted() {
    let mut fixture = Fixture::with(B, PayloadExchangeConfig { staged_bytes_max: 300, ..small() });
    for (index, block) in (1..).zip(many()) {
        fixture.staged(block);
        fixture.appended(index, &[block]);
        fixture.applied(index, &[], &[]);
    }
    fixture.compacted(20);
    assert_surplus_is_evicted(&mut fixture);
}

#[test]
fn blocks_of_truncated_entries_block_no_put_and_the_surplus_is_evicted() {
    let mut fixture = Fixture::with(B, PayloadExchangeConfig { staged_bytes_max: 300, ..small() });
    fixture.appended(1, &many());
    fixture.step(ExchangeInput::Truncated { from: LogIndex(1) });
    fixture.step(ExchangeInput::Appended { position: at(2, 1), names: Vec::new() });
    fixture.step(ExchangeInput::Persisted { position: at(2, 1) });
    assert_surplus_is_evicted(&mut fixture);
}

#[test]
fn orphans_block_no_put_and_keep_their_grace_period() {
    let mut fixture =
        Fixture::starting(PayloadExchangeConfig { staged_bytes_max: 300, staged_blocks_max: 20, ..small() });
    fixture.step(ExchangeInput::ReplayFinished { applied: LogIndex::ZERO });
    fixture.ticks(1);
    fixture.effects();
    fixture.step(ExchangeInput::StoreListed { entries: many(), next: Some(block(20).name) });
    fixture.rows_are_absent(0);
    assert_eq!(fixture.exchange.status().staged_bytes, 300);
    assert!(fixture.exchange.has_capacity_for_put(100));
    assert_eq!(fixture.rows_are_absent(small().grace_ticks - 1), [], "the sweep pauses, and nothing is deleted");
    assert_eq!(deletes(&fixture.rows_are_absent(1)).len(), 20);
    fixture.ticks(1);
    assert!(matches!(fixture.effects()[..], [ExchangeEffect::ListStore { .. }]));
}

#[test]
fn recent_surplus_blocks_dont_delay_the_eviction_of_an_old_block() {
    let mut fixture = Fixture::with(B, PayloadExchangeConfig { staged_bytes_max: 100, ..small() });
    fixture.staged(block(0));
    fixture.ticks(EVICT_TICKS);
    fixture.appended(1, &many());
    fixture.step(ExchangeInput::Truncated { from: LogIndex(1) });
    fixture.step(ExchangeInput::Persisted { position: at(2, 1) });
    fixture.pushed(B, block(21), 1);
    assert_eq!(receipts(&fixture.effects()), [(B, PayloadPushResult::Refused(PayloadRefusalReason::Full))]);
    assert_eq!(deletes(&fixture.rows_are_absent(1)), [block(0).name]);
}

#[test]
fn an_eviction_frees_counted_space_although_older_surplus_blocks_wait() {
    let mut fixture =
        Fixture::starting(PayloadExchangeConfig { staged_bytes_max: 100, staged_blocks_max: 20, ..small() });
    fixture.step(ExchangeInput::ReplayFinished { applied: LogIndex::ZERO });
    fixture.ticks(1);
    fixture.effects();
    fixture.step(ExchangeInput::StoreListed { entries: many(), next: Some(block(20).name) });
    fixture.rows_are_absent(0);
    fixture.ticks(EVICT_TICKS);
    fixture.pushed(B, block(21), 1);
    assert_eq!(receipts(&fixture.effects()), [(B, PayloadPushResult::Refused(PayloadRefusalReason::Full))]);
    assert_eq!(deletes(&fixture.rows_are_absent(1)).len(), 1);
    assert_eq!(fixture.exchange.status().staged_bytes, 0);
}

/// Expects that 20 blocks have just become staged, of which 3 fit.
fn assert_surplus_is_evicted(fixture: &mut Fixture) {
    assert_eq!(fixture.exchange.status().staged_bytes, 300);
    assert!(fixture.exchange.has_capacity_for_put(100));
    assert_eq!(deletes(&fixture.rows_are_absent(EVICT_TICKS - 1)), [], "a peer may rely on a receipt");
    assert_eq!(deletes(&fixture.rows_are_absent(1)).len(), 17);
    assert_eq!(deletes(&fixture.rows_are_absent(small().grace_ticks - EVICT_TICKS)).len(), 3);
    assert_eq!(fixture.exchange.status().staged_bytes, 0);
}

fn small() -> PayloadExchangeConfig {
    PayloadExchangeConfig { puts_max: 2, put_bytes_max: 200, evict_ticks_min: EVICT_TICKS, ..config() }
}

fn many() -> Vec<BlockDescriptor> {
    (1..=20).map(block).collect()
}

const EVICT_TICKS: u64 = 5;
