//! Which copies of packed blocks may go.

use blockraft_types::LogIndex;

use super::fixture::{B, C, Fixture, block, config, deletes, fetches, stores};
use super::snapshots::giving;
use crate::payloads::message::{ExportNeeded, ExchangeMessage};
use crate::payloads::{ExchangeEffect, LeaseHolder, ExchangeInput, BlockDescriptor};

/// A follower with block 1 from entry 1, which has applied entry 2.
fn desk() -> Fixture {
    let mut desk = Fixture::led_by(B);
    desk.staged(block(1));
    desk.appended(1, &[block(1)]);
    desk.applied(1, &[block(1)], &[]);
    desk.appended(2, &[]);
    desk.applied(2, &[], &[]);
    desk.effects();
    desk
}

/// Whether block 1, which entry 2 needs, is evicted if `meanwhile` happens during the look at the catalog.
fn evicts(desk: &mut Fixture, meanwhile: impl FnOnce(&mut Fixture)) -> bool {
    let ticket = desk.exchange.begin_eviction(&[block(1).name]);
    meanwhile(desk);
    let evicted = desk.exchange.evict(ticket, &[(block(1).name, LogIndex(2))]);
    assert_eq!(deletes(&desk.effects()), evicted);
    !evicted.is_empty()
}

#[test]
fn a_copy_stays_until_the_log_is_compacted_past_the_entry_that_needs_it() {
    let mut desk = desk();
    assert_eq!(desk.exchange.compaction_wanted(), None);
    assert_eq!(desk.exchange.want_compaction(LogIndex(9)), LogIndex::ZERO);
    assert_eq!(desk.exchange.compaction_wanted(), Some(LogIndex(2)));
    desk.compacted(1);
    assert!(!evicts(&mut desk, |_| ()));
    desk.compacted(2);
    assert_eq!(desk.exchange.compaction_wanted(), None);
    assert!(evicts(&mut desk, |_| ()));
    assert!(desk.exchange.is_busy_with(&[block(1).name]));
    desk.step(ExchangeInput::Removed { name: block(1).name, result: Ok(()) });
    assert_eq!(desk.exchange.status().names, 0);
}

#[test]
fn an_eviction_closes_an_export_only_if_its_receiver_has_disconnected_and_not_resumed() {
    for (disconnected, has_resumed, needed, must_close) in
        [(B, false, 9, true), (B, false, 8, false), (B, true, 9, false), (C, false, 9, false)]
    {
        let (mut desk, export, remote) = giving(config());
        desk.applied(9, &[], &[]);
        desk.step(ExchangeInput::PeerDisconnected { peer: disconnected });
        desk.ticks(1);
        // A restarted receiver is connected too, but has forgotten the export.
        desk.step(ExchangeInput::PeerConnected { peer: disconnected });
        if has_resumed {
            let message = ExchangeMessage::ExportNeeded(ExportNeeded { export: remote, after: LogIndex(8) });
            desk.step(ExchangeInput::Message { from: B, message });
        }
        desk.exchange.want_compaction(LogIndex(needed));
        desk.ticks(1);
        assert_eq!(desk.effects().contains(&ExchangeEffect::CloseExport { export }), must_close);
        assert_eq!(desk.exchange.compaction_wanted(), Some(LogIndex(if must_close { 9 } else { 8 })));
    }
}

#[test]
fn any_use_before_or_during_the_look_at_the_catalog_keeps_the_copy() {
    let uses: [fn(&mut Fixture); 3] = [
        |desk| desk.exchange.lease(block(1).name, LeaseHolder::Reader),
        |desk| desk.staged(block(1)),
        |desk| desk.appended(3, &[block(1)]),
    ];
    for (used, is_before) in uses.into_iter().flat_map(|used| [(used, true), (used, false)]) {
        let mut desk = desk();
        desk.compacted(2);
        if is_before {
            used(&mut desk);
        }
        assert!(!evicts(&mut desk, |desk| if !is_before {
            used(desk);
        }));
    }
}

#[test]
fn an_entry_that_comes_and_is_applied_during_the_look_keeps_the_copy() {
    let mut desk = desk();
    desk.compacted(2);
    assert!(!evicts(&mut desk, |desk| {
        desk.appended(3, &[block(1)]);
        desk.applied(3, &[block(1)], &[]);
    }));
    assert!(!evicts(&mut desk, |desk| _ = desk.exchange.begin_eviction(&[block(1).name])), "the ticket is old");
}

#[test]
fn a_put_during_an_eviction_stores_the_block_again() {
    let mut desk = desk();
    desk.compacted(2);
    assert!(evicts(&mut desk, |_| ()));
    desk.pushed(C, block(1), 7);
    assert_eq!(desk.offer(3, &[block(1)]), 0);
    desk.step(ExchangeInput::Removed { name: block(1).name, result: Ok(()) });
    assert_eq!(stores(&desk.effects()), [block(1)]);
}

#[test]
fn evictions_share_the_bound_for_deletions() {
    let mut desk = desk();
    let packed: Vec<_> =
        (10..10 + 2 * config().reclaims_max as u64).map(|it| (block(it).name, LogIndex::ZERO)).collect();
    let ticket = desk.exchange.begin_eviction(&packed.iter().map(|(name, _)| *name).collect::<Vec<_>>());
    assert_eq!(desk.exchange.evict(ticket, &packed).len(), config().reclaims_max);
}

#[test]
fn a_repair_with_a_copy_at_hand_asks_no_peer() {
    let mut desk = desk();
    desk.exchange.repair_with(block(1));
    let effects: Vec<ExchangeEffect<BlockDescriptor>> = desk.effects();
    assert_eq!((stores(&effects), fetches(&effects)), (vec![block(1)], Vec::new()));
    desk.stored(block(1));
    assert_eq!(desk.effects(), [ExchangeEffect::Repaired { name: block(1).name }]);
}
