//! Dissemination before the proposal, and the receivers' responses.

use blockraft_types::{BootNonce, NodeId, RemoteRequestId, Term};

use super::fixture::{B, C, Fixture, ME, block, config, deletes, pushes, receipts, stores, ticket_of, voters};
use crate::payloads::capacity_monitor::NOTICE_COUNTER;
use crate::payloads::effect::PutFailure;
use crate::payloads::input::PushOutcome;
use crate::payloads::message::{ExchangeMessage, PayloadPushResult, PayloadRefusalReason, PayloadRequest};
use crate::payloads::{BlockDescriptor, ExchangeEffect, ExchangeInput, PayloadExchangeConfig, PutId};

fn put(fixture: &mut Fixture, op: u64, payload: BlockDescriptor) -> Vec<ExchangeEffect<BlockDescriptor>> {
    fixture.step(ExchangeInput::Put { op: PutId(op), payload });
    fixture.effects()
}

fn is_ready(effects: &[ExchangeEffect<BlockDescriptor>], op: u64) -> bool {
    effects.iter().any(|effect| matches!(effect, ExchangeEffect::PutReady { op: ready, .. } if *ready == PutId(op)))
}

#[test]
fn a_put_goes_to_the_store_and_to_every_member_at_once() {
    let mut fixture = Fixture::led_by(ME);
    let effects = put(&mut fixture, 1, block(1));
    assert_eq!(stores(&effects), [block(1)]);
    assert_eq!(pushes(&effects, B).len(), 1);
    assert_eq!(pushes(&effects, C).len(), 1);
}

#[test]
fn a_put_is_ready_only_with_a_quorum_that_includes_the_leader() {
    let mut fixture = Fixture::led_by(B);
    let effects = put(&mut fixture, 1, block(1));
    let to_b = pushes(&effects, B)[0].0;
    let to_c = pushes(&effects, C)[0].0;
    fixture.stored(block(1));
    fixture.receipt(C, to_c, block(1), PayloadPushResult::Durable);
    assert!(!is_ready(&fixture.effects(), 1), "two of three have it, the leader not");
    fixture.receipt(B, to_b, block(1), PayloadPushResult::Durable);
    assert!(is_ready(&fixture.effects(), 1));
}

#[test]
fn a_put_is_refused_early_only_if_full_peers_keep_it_from_a_quorum() {
    for (leader, full, is_refused) in [(ME, &[B, C][..], true), (B, &[B], true), (ME, &[B], false), (B, &[C], false)] {
        let mut fixture = Fixture::led_by(leader);
        put(&mut fixture, 1, block(1));
        fixture.stored(block(1));
        for &peer in full {
            fixture.receipt(
                peer,
                ticket_of(peer, NOTICE_COUNTER),
                block(0),
                PayloadPushResult::Refused(PayloadRefusalReason::Full),
            );
        }
        let mut fails_within = |ticks| {
            fixture.ticks(ticks);
            fixture.effects().contains(&ExchangeEffect::PutFailed { op: PutId(1), reason: PutFailure::NoQuorum })
        };
        assert!(!fails_within(config().put_ticks_max / 4 - 1), "a peer may make room soon");
        assert_eq!(fails_within(1), is_refused, "led by {leader}, with {full:?} full");
    }
}

#[test]
fn the_leader_may_change_while_a_put_waits() {
    let mut fixture = Fixture::led_by(B);
    let effects = put(&mut fixture, 1, block(1));
    fixture.stored(block(1));
    fixture.receipt(C, pushes(&effects, C)[0].0, block(1), PayloadPushResult::Durable);
    fixture.effects();
    fixture.step(ExchangeInput::Leader { term: Term(2), leader: Some(C) });
    assert!(is_ready(&fixture.effects(), 1));
}

#[test]
fn a_joint_configuration_needs_both_majorities() {
    let d = NodeId(4);
    let e = NodeId(5);
    let mut fixture = Fixture::led_by(ME);
    let mut joint = voters(&[ME, B, C]);
    joint.outgoing = voters(&[ME, d, e]).voters;
    fixture.step(ExchangeInput::Membership { membership: joint });
    fixture.step(ExchangeInput::PeerConnected { peer: d });
    let effects = put(&mut fixture, 1, block(1));
    fixture.stored(block(1));
    fixture.receipt(B, pushes(&effects, B)[0].0, block(1), PayloadPushResult::Durable);
    assert!(!is_ready(&fixture.effects(), 1), "one half only");
    fixture.receipt(d, pushes(&effects, d)[0].0, block(1), PayloadPushResult::Durable);
    assert!(is_ready(&fixture.effects(), 1));
}

#[test]
fn a_put_before_its_local_sync_is_not_ready_at_the_leader() {
    let mut fixture = Fixture::led_by(ME);
    let effects = put(&mut fixture, 1, block(1));
    for peer in [B, C] {
        fixture.receipt(peer, pushes(&effects, peer)[0].0, block(1), PayloadPushResult::Durable);
    }
    assert!(!is_ready(&fixture.effects(), 1));
    fixture.stored(block(1));
    assert!(is_ready(&fixture.effects(), 1));
}

#[test]
fn a_full_lane_is_skipped_and_the_quorum_goes_on() {
    let mut fixture = Fixture::with(ME, PayloadExchangeConfig { lane_bytes_max: 150, ..config() });
    let first = put(&mut fixture, 1, block(1));
    assert_eq!((pushes(&first, B).len(), pushes(&first, C).len()), (1, 1));
    // B responds, C is slow.
    fixture.receipt(B, pushes(&first, B)[0].0, block(1), PayloadPushResult::Durable);
    let second = put(&mut fixture, 2, block(2));
    assert_eq!((pushes(&second, B).len(), pushes(&second, C).len()), (1, 0));
    fixture.stored(block(2));
    fixture.receipt(B, pushes(&second, B)[0].0, block(2), PayloadPushResult::Durable);
    assert!(is_ready(&fixture.effects(), 2));
    assert_eq!(fixture.exchange.status().lanes[1].skipped_bytes, 100);
}

#[test]
fn puts_that_need_a_full_lane_wait_for_capacity_in_order() {
    let mut fixture = Fixture::with(B, PayloadExchangeConfig { lane_bytes_max: 150, ..config() });
    let first = put(&mut fixture, 1, block(1));
    assert_eq!(pushes(&put(&mut fixture, 2, block(2)), B), []);
    assert_eq!(pushes(&put(&mut fixture, 3, block(3)), B), []);
    assert_eq!(fixture.exchange.status().lanes[0].waiting, 2);
    fixture.receipt(B, pushes(&first, B)[0].0, block(1), PayloadPushResult::Durable);
    let effects = fixture.effects();
    let [(ticket, payload)] = pushes(&effects, B)[..] else { panic!("{effects:?}") };
    assert_eq!(payload, block(2));
    fixture.receipt(B, ticket, block(2), PayloadPushResult::Durable);
    assert_eq!(pushes(&fixture.effects(), B)[0].1, block(3));
}

/// A stalled peer must not cost more and more memory.
#[test]
fn a_lane_that_holds_bytes_keeps_its_lag_after_the_time_out() {
    let mut fixture = Fixture::with(ME, PayloadExchangeConfig { lane_bytes_max: 100, ..config() });
    let effects = put(&mut fixture, 1, block(1));
    fixture.ticks(config().push_ticks_max * 3);
    assert_eq!(pushes(&fixture.effects(), B), []);
    assert_eq!(fixture.exchange.status().lanes[0].bytes, 100);
    let ticket = pushes(&effects, B)[0].0;
    fixture.step(ExchangeInput::PushEnded { to: B, ticket, outcome: PushOutcome::Failed });
    assert_eq!(fixture.exchange.status().lanes[0].bytes, 0);
}

/// A block of 2 MiB takes eight seconds on a line of 2 Mbit/s. Further copies would only make it slower.
#[test]
fn a_push_that_takes_long_is_neither_repeated_nor_given_up_while_it_is_on_its_way() {
    let mut fixture = Fixture::led_by(B);
    let effects = put(&mut fixture, 1, block(1));
    let ticket = pushes(&effects, B)[0].0;
    fixture.stored(block(1));
    for _ in 0..config().put_ticks_max + 5 {
        fixture.ticks(1);
        let effects = fixture.effects();
        assert_eq!((pushes(&effects, B).len(), pushes(&effects, C).len()), (0, 0));
        assert!(!effects.iter().any(|effect| matches!(effect, ExchangeEffect::PutFailed { .. })));
    }
    let fetch = PayloadRequest { ticket: ticket_of(B, 1), name: block(1).name, length: 100 };
    fixture.step(ExchangeInput::Message { from: B, message: ExchangeMessage::Fetch(fetch) });
    assert_eq!(fixture.effects(), [], "the answer is on its way");
    fixture.step(ExchangeInput::PushEnded { to: B, ticket, outcome: PushOutcome::Sent });
    fixture.ticks(2);
    fixture.receipt(B, ticket, block(1), PayloadPushResult::Durable);
    assert!(is_ready(&fixture.effects(), 1));
}

#[test]
fn a_put_ends_when_its_late_push_fails_or_lasts_too_long() {
    for fails in [true, false] {
        let mut fixture = Fixture::led_by(B);
        let effects = put(&mut fixture, 1, block(1));
        fixture.ticks(config().put_ticks_max + 5);
        if fails {
            for peer in [B, C] {
                let ticket = pushes(&effects, peer)[0].0;
                fixture.step(ExchangeInput::PushEnded { to: peer, ticket, outcome: PushOutcome::Failed });
            }
            fixture.ticks(1);
        } else {
            fixture.ticks(config().grace_ticks - config().push_ticks_max - config().put_ticks_max);
        }
        assert!(fixture.effects().contains(&ExchangeEffect::PutFailed { op: PutId(1), reason: PutFailure::NoQuorum }));
    }
}

#[test]
fn a_push_that_a_put_left_behind_is_the_only_copy_on_its_way() {
    let mut fixture = Fixture::led_by(ME);
    let effects = put(&mut fixture, 1, block(1));
    fixture.stored(block(1));
    fixture.receipt(B, pushes(&effects, B)[0].0, block(1), PayloadPushResult::Durable);
    assert!(is_ready(&fixture.effects(), 1));
    fixture.step(ExchangeInput::PutClosed { op: PutId(1) });
    let fetch = PayloadRequest { ticket: ticket_of(C, 1), name: block(1).name, length: 100 };
    fixture.step(ExchangeInput::Message { from: C, message: ExchangeMessage::Fetch(fetch) });
    assert_eq!(fixture.effects(), [], "the push to C is still on its way");

    let again = put(&mut fixture, 2, block(1));
    assert_eq!((pushes(&again, B).len(), pushes(&again, C).len()), (1, 0));
    fixture.stored(block(1));
    fixture.receipt(C, pushes(&effects, C)[0].0, block(1), PayloadPushResult::Durable);
    assert!(is_ready(&fixture.effects(), 2), "the old push counts for the new put");
    fixture.step(ExchangeInput::Message { from: C, message: ExchangeMessage::Fetch(fetch) });
    assert!(matches!(fixture.effects()[..], [ExchangeEffect::Serve { .. }]), "the push has ended");
}

#[test]
fn a_push_whose_receipt_was_lost_is_repeated() {
    let mut fixture = Fixture::led_by(B);
    let effects = put(&mut fixture, 1, block(1));
    let ticket = pushes(&effects, B)[0].0;
    fixture.step(ExchangeInput::PushEnded { to: B, ticket, outcome: PushOutcome::Sent });
    fixture.ticks(config().push_ticks_max + config().retry_ticks);
    let again = pushes(&fixture.effects(), B);
    assert_eq!(again.len(), 1);
    assert_ne!(again[0].0, ticket);
}

#[test]
fn a_receipt_of_an_earlier_boot_counts_for_nothing() {
    let mut fixture = Fixture::led_by(ME);
    let effects = put(&mut fixture, 1, block(1));
    fixture.stored(block(1));
    let ticket = pushes(&effects, B)[0].0;
    fixture.receipt(B, RemoteRequestId { boot: BootNonce(6), ..ticket }, block(1), PayloadPushResult::Durable);
    fixture.receipt(C, ticket, block(1), PayloadPushResult::Durable);
    fixture.receipt(B, ticket, block(2), PayloadPushResult::Durable);
    assert!(!is_ready(&fixture.effects(), 1), "another boot, another peer, another block");
    fixture.receipt(B, ticket, block(1), PayloadPushResult::Durable);
    assert!(is_ready(&fixture.effects(), 1));
}

#[test]
fn a_refused_push_is_tried_again_until_the_put_is_out_of_time() {
    let mut fixture = Fixture::led_by(B);
    let mut effects = put(&mut fixture, 1, block(1));
    fixture.stored(block(1));
    let mut tries = 0;
    for _ in 0..config().put_ticks_max {
        for (ticket, _) in pushes(&effects, B) {
            tries += 1;
            fixture.receipt(B, ticket, block(1), PayloadPushResult::Refused(PayloadRefusalReason::Full));
        }
        fixture.ticks(1);
        effects = fixture.effects();
    }
    assert!(tries > 5, "{tries} tries");
    assert!(effects.contains(&ExchangeEffect::PutFailed { op: PutId(1), reason: PutFailure::NoQuorum }));
    assert_eq!(fixture.exchange.status().leases.total(), 0);
}

#[test]
fn a_disconnected_peers_pushes_go_out_again_when_it_is_back() {
    let mut fixture = Fixture::led_by(B);
    put(&mut fixture, 1, block(1));
    fixture.step(ExchangeInput::PeerDisconnected { peer: B });
    assert_eq!(fixture.exchange.status().lanes[0].bytes, 0);
    fixture.step(ExchangeInput::PeerConnected { peer: B });
    fixture.ticks(config().retry_ticks);
    assert_eq!(pushes(&fixture.effects(), B).len(), 1);
}

#[test]
fn two_puts_of_one_block_share_its_pushes() {
    let mut fixture = Fixture::led_by(ME);
    let first = put(&mut fixture, 1, block(1));
    let second = put(&mut fixture, 2, block(1));
    assert_eq!((stores(&second), pushes(&second, B)), (vec![], vec![]));
    fixture.stored(block(1));
    fixture.receipt(B, pushes(&first, B)[0].0, block(1), PayloadPushResult::Durable);
    let effects = fixture.effects();
    assert!(is_ready(&effects, 1) && is_ready(&effects, 2));
    fixture.step(ExchangeInput::PutClosed { op: PutId(1) });
    assert_eq!(fixture.exchange.status().leases.proposer, 1);
    // A third put, joining after the first two are ready, needn't wait.
    assert!(is_ready(&put(&mut fixture, 3, block(1)), 3));
}

#[test]
fn puts_beyond_the_bound_are_refused_early() {
    let mut fixture = Fixture::with(ME, PayloadExchangeConfig { put_bytes_max: 150, ..config() });
    put(&mut fixture, 1, block(1));
    assert!(!fixture.exchange.has_capacity_for_put(100));
    let refused = put(&mut fixture, 2, block(2));
    assert_eq!(refused, [ExchangeEffect::PutFailed { op: PutId(2), reason: PutFailure::Full }]);
    fixture.step(ExchangeInput::PutClosed { op: PutId(1) });
    assert!(fixture.exchange.has_capacity_for_put(100));
}

#[test]
fn a_cancelled_put_leaves_an_orphan_that_goes_after_the_grace() {
    let mut fixture = Fixture::led_by(ME);
    put(&mut fixture, 1, block(1));
    fixture.stored(block(1));
    fixture.step(ExchangeInput::PutClosed { op: PutId(1) });
    assert_eq!(fixture.exchange.status().leases.total(), 0);
    assert_eq!(deletes(&fixture.rows_are_absent(config().grace_ticks - 2)), []);
    assert_eq!(deletes(&fixture.rows_are_absent(2)), [block(1).name]);
}

#[test]
fn a_push_over_the_staging_budget_is_refused_and_the_oldest_block_frees_space() {
    let mut fixture = Fixture::with(B, PayloadExchangeConfig { staged_bytes_max: 250, evict_ticks_min: 5, ..config() });
    fixture.staged(block(1));
    fixture.ticks(5);
    fixture.staged(block(2));
    fixture.pushed(C, block(3), 1);
    assert_eq!(receipts(&fixture.effects()), [(C, PayloadPushResult::Refused(PayloadRefusalReason::Full))]);
    assert_eq!(deletes(&fixture.rows_are_absent(1)), [block(1).name]);
    fixture.step(ExchangeInput::Removed { name: block(1).name, result: Ok(()) });
    fixture.pushed(C, block(3), 2);
    assert_eq!(stores(&fixture.effects()), [block(3)]);
}

#[test]
fn a_node_that_is_full_of_its_own_puts_takes_those_of_others() {
    let mut fixture =
        Fixture::with(B, PayloadExchangeConfig { staged_blocks_max: 1, staged_bytes_max: 100, ..config() });
    fixture.step(ExchangeInput::Put { op: PutId(1), payload: block(1) });
    fixture.step(ExchangeInput::Put { op: PutId(2), payload: block(2) });
    fixture.stored(block(1));
    fixture.stored(block(2));
    fixture.effects();
    fixture.pushed(C, block(3), 1);
    assert_eq!(stores(&fixture.effects()), [block(3)]);
    fixture.stored(block(3));
    fixture.effects();
    fixture.pushed(C, block(4), 2);
    assert_eq!(receipts(&fixture.effects()), [(C, PayloadPushResult::Refused(PayloadRefusalReason::Full))]);
}

#[test]
fn a_block_that_was_just_acknowledged_isnt_evicted() {
    let mut fixture = Fixture::with(B, PayloadExchangeConfig { staged_bytes_max: 150, evict_ticks_min: 5, ..config() });
    fixture.staged(block(1));
    fixture.pushed(C, block(2), 1);
    fixture.effects();
    assert_eq!(deletes(&fixture.rows_are_absent(4)), []);
}
