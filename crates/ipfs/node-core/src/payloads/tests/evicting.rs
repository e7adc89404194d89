//! Which copies of packed blocks may go.

use blockraft_types::LogIndex;

use super::fixture::{B, C, Fixture, block, config, deletes, fetches, stores};
use super::snapshots::giving;
use crate::payloads::message::{ExchangeMessage, SnapshotExportKeepAlive};
use crate::payloads::{BlockDescriptor, ExchangeEffect, ExchangeInput, LeaseHolder};

/// A follower with block 1 from entry 1, which has applied entry 2.
fn fixture() -> Fixture {
    let mut fixture = Fixture::led_by(B);
    fixture.staged(block(1));
    fixture.appended(1, &[block(1)]);
    fixture.applied(1, &[block(1)], &[]);
    fixture.appended(2, &[]);
    fixture.applied(2, &[], &[]);
    fixture.effects();
    fixture
}

/// Whether block 1, which entry 2 needs, is evicted if `meanwhile` happens during the look at the catalog.
fn evicts(fixture: &mut Fixture, meanwhile: impl FnOnce(&mut Fixture)) -> bool {
    let ticket = fixture.exchange.begin_eviction(&[block(1).name]);
    meanwhile(fixture);
    let evicted = fixture.exchange.evict(ticket, &[(block(1).name, LogIndex(2))]);
    assert_eq!(deletes(&fixture.effects()), evicted);
    !evicted.is_empty()
}

#[test]
fn a_copy_stays_until_the_log_is_compacted_past_the_entry_that_needs_it() {
    let mut fixture = fixture();
    assert_eq!(fixture.exchange.compaction_wanted(), None);
    assert_eq!(fixture.exchange.want_compaction(LogIndex(9)), LogIndex::ZERO);
    assert_eq!(fixture.exchange.compaction_wanted(), Some(LogIndex(2)));
    fixture.compacted(1);
    assert!(!evicts(&mut fixture, |_| ()));
    fixture.compacted(2);
    assert_eq!(fixture.exchange.compaction_wanted(), None);
    assert!(evicts(&mut fixture, |_| ()));
    assert!(fixture.exchange.is_busy_with(&[block(1).name]));
    fixture.step(ExchangeInput::Removed { name: block(1).name, result: Ok(()) });
    assert_eq!(fixture.exchange.status().names, 0);
}

#[test]
fn an_eviction_closes_an_export_only_if_its_receiver_has_disconnected_and_not_resumed() {
    for (disconnected, has_resumed, needed, must_close) in
        [(B, false, 9, true), (B, false, 8, false), (B, true, 9, false), (C, false, 9, false)]
    {
        let (mut fixture, export, remote) = giving(config());
        fixture.applied(9, &[], &[]);
        fixture.step(ExchangeInput::PeerDisconnected { peer: disconnected });
        fixture.ticks(1);
        // A restarted receiver is connected too, but has forgotten the export.
        fixture.step(ExchangeInput::PeerConnected { peer: disconnected });
        if has_resumed {
            let message = ExchangeMessage::ExportNeeded(SnapshotExportKeepAlive { export: remote, after: LogIndex(8) });
            fixture.step(ExchangeInput::Message { from: B, message });
        }
        fixture.exchange.want_compaction(LogIndex(needed));
        fixture.ticks(1);
        assert_eq!(fixture.effects().contains(&ExchangeEffect::CloseExport { export }), must_close);
        assert_eq!(fixture.exchange.compaction_wanted(), Some(LogIndex(if must_close { 9 } else { 8 })));
    }
}

#[test]
fn any_use_before_or_during_the_look_at_the_catalog_keeps_the_copy() {
    let uses: [fn(&mut Fixture); 3] = [
        |fixture| fixture.exchange.lease(block(1).name, LeaseHolder::Reader),
        |fixture| fixture.staged(block(1)),
        |fixture| fixture.appended(3, &[block(1)]),
    ];
    for (used, is_before) in uses.into_iter().flat_map(|used| [(used, true), (used, false)]) {
        let mut fixture = fixture();
        fixture.compacted(2);
        if is_before {
            used(&mut fixture);
        }
        assert!(!evicts(&mut fixture, |fixture| if !is_before {
            used(fixture);
        }));
    }
}

#[test]
fn an_entry_that_comes_and_is_applied_during_the_look_keeps_the_copy() {
    let mut fixture = fixture();
    fixture.compacted(2);
    assert!(!evicts(&mut fixture, |fixture| {
        fixture.appended(3, &[block(1)]);
        fixture.applied(3, &[block(1)], &[]);
    }));
    assert!(
        !evicts(&mut fixture, |fixture| _ = fixture.exchange.begin_eviction(&[block(1).name])),
        "the ticket is old"
    );
}

#[test]
fn a_put_during_an_eviction_stores_the_block_again() {
    let mut fixture = fixture();
    fixture.compacted(2);
    assert!(evicts(&mut fixture, |_| ()));
    fixture.pushed(C, block(1), 7);
    assert_eq!(fixture.offer(3, &[block(1)]), 0);
    fixture.step(ExchangeInput::Removed { name: block(1).name, result: Ok(()) });
    assert_eq!(stores(&fixture.effects()), [block(1)]);
}

#[test]
fn evictions_share_the_bound_for_deletions() {
    let mut fixture = fixture();
    let packed: Vec<_> =
        (10..10 + 2 * config().reclaims_max as u64).map(|it| (block(it).name, LogIndex::ZERO)).collect();
    let ticket = fixture.exchange.begin_eviction(&packed.iter().map(|(name, _)| *name).collect::<Vec<_>>());
    assert_eq!(fixture.exchange.evict(ticket, &packed).len(), config().reclaims_max);
}

#[test]
fn a_repair_with_a_copy_at_hand_asks_no_peer() {
    let mut fixture = fixture();
    fixture.exchange.repair_with(block(1));
    let effects: Vec<ExchangeEffect<BlockDescriptor>> = fixture.effects();
    assert_eq!((stores(&effects), fetches(&effects)), (vec![block(1)], Vec::new()));
    fixture.stored(block(1));
    assert_eq!(fixture.effects(), [ExchangeEffect::Repaired { name: block(1).name }]);
}
