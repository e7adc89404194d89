//! When a block counts as held, at the gate and at the proposer.

use blockraft_types::{LogIndex, Term};

use super::fixture::{B, C, Fixture, ME, at, block, config, deletes, fetches, receipts, stores};
use crate::payloads::effect::{ProposalRefusal, PutFailure};
use crate::payloads::input::StoreFailure;
use crate::payloads::message::PayloadPushResult;
use crate::payloads::{
    BlockDescriptor, BulkTransferHeader, EntryBlocks, ExchangeEffect, ExchangeInput, PayloadExchangeConfig,
    PendingProposalId, ProposalAdmissionDecision, PutId, ReplicationLag, ReplicationLagInputs,
};

/// Client 1 puts X, and the write isn't synced yet. If client 2's put of X counted as durable, an entry could be synced
/// before its payload.
#[test]
fn a_second_put_of_a_block_in_flight_waits_for_the_first_sync() {
    let mut fixture = Fixture::led_by(ME);
    fixture.pushed(B, block(1), 5);
    assert_eq!(stores(&fixture.effects()), [block(1)]);
    fixture.pushed(C, block(1), 6);
    assert_eq!(fixture.effects(), []);
    assert_eq!(
        fixture.exchange.reserve_proposal(PendingProposalId(1), &[block(1)], None),
        ProposalAdmissionDecision::Wait
    );

    fixture.stored(block(1));
    let effects = fixture.effects();
    assert_eq!(receipts(&effects), [(B, PayloadPushResult::Durable), (C, PayloadPushResult::Durable)]);
    assert!(effects.contains(&ExchangeEffect::ProposalReady { ticket: PendingProposalId(1) }));
}

#[test]
fn a_payload_that_is_being_written_doesnt_pass_the_gate() {
    let mut fixture = Fixture::led_by(B);
    fixture.pushed(B, block(1), 5);
    assert_eq!(fixture.offer(1, &[block(1)]), 0);
    assert_eq!(fixture.exchange.waiting_for(), Some(LogIndex(1)));
    fixture.effects();
    fixture.stored(block(1));
    assert!(fixture.effects().contains(&ExchangeEffect::GateMoved));
    assert_eq!(fixture.offer(1, &[block(1)]), 1);
    assert_eq!(fixture.exchange.waiting_for(), None);
}

#[test]
fn entries_enter_up_to_the_first_whose_payload_is_missing() {
    let mut fixture = Fixture::led_by(B);
    fixture.staged(block(1));
    fixture.staged(block(3));
    assert_eq!(fixture.offer(1, &[block(1), block(2), block(3)]), 1);
    assert_eq!(fixture.exchange.waiting_for(), Some(LogIndex(2)));
    // The gate also holds the payload after the gap, to prevent an eviction.
    assert_eq!(fixture.exchange.status().leases.gate, 3);
}

#[test]
fn entries_without_payloads_always_enter() {
    let mut fixture = Fixture::led_by(B);
    let entries: Vec<EntryBlocks> =
        (1..=3).map(|index| EntryBlocks { position: at(1, index), names: Vec::new() }).collect();
    assert_eq!(fixture.exchange.reserve_append(&entries), 3);
    assert_eq!(fixture.exchange.status().leases.total(), 0);
}

#[test]
fn the_gates_lease_ends_when_the_log_has_the_entry() {
    let mut fixture = Fixture::led_by(B);
    fixture.staged(block(1));
    assert_eq!(fixture.offer(1, &[block(1)]), 1);
    assert_eq!(fixture.exchange.status().leases.gate, 1);
    fixture.appended(1, &[block(1)]);
    assert_eq!(fixture.exchange.status().leases.gate, 0);
    // The log protects the block from now on.
    assert_eq!(deletes(&fixture.rows_are_absent(500)), []);
}

#[test]
fn the_gates_leases_end_when_what_it_held_is_dropped() {
    let mut fixture = Fixture::led_by(B);
    fixture.staged(block(1));
    fixture.offer(1, &[block(1), block(2)]);
    fixture.store_knows_nothing();
    fixture.step(ExchangeInput::AppendDropped { positions: vec![at(1, 1), at(1, 2)] });
    let status = fixture.exchange.status();
    assert_eq!((status.leases.gate, status.wanted, status.gate_waiting_for), (0, 0, None));
}

/// A repeated entry is dropped while other entries of the same message are on their way into the log.
#[test]
fn only_the_dropped_entries_lose_their_leases() {
    let mut fixture = Fixture::led_by(B);
    fixture.staged(block(1));
    fixture.staged(block(2));
    fixture.offer(1, &[block(1), block(2), block(3)]);
    fixture.store_knows_nothing();
    fixture.step(ExchangeInput::AppendDropped { positions: vec![at(1, 1)] });
    let status = fixture.exchange.status();
    assert_eq!((status.leases.gate, status.gate_waiting_for), (2, Some(LogIndex(3))));
    assert_eq!(fixture.effects(), []);
    // The gate waited for the dropped entry, and the driver may still hold another entry for the same index.
    fixture.step(ExchangeInput::AppendDropped { positions: vec![at(1, 3)] });
    assert_eq!(fixture.effects(), [ExchangeEffect::GateMoved]);
}

/// The core accepted a new leader's entry while the old leader's entry at the same index still waits for the disk. The
/// driver then drops the old entry, and reports the new entry as appended only when the disk has space.
#[test]
fn dropping_an_old_leaders_entry_leaves_the_lease_of_the_one_that_takes_its_place() {
    let mut fixture = Fixture::led_by(B);
    fixture.staged(block(1));
    fixture.staged(block(2));
    let entry = |term, number| EntryBlocks { position: at(term, 1), names: vec![block(number)] };
    assert_eq!(fixture.exchange.reserve_append(&[entry(1, 1)]), 1);
    assert_eq!(fixture.exchange.reserve_append(&[entry(2, 2)]), 1);
    // Until the core has decided, either entry may be in its log.
    assert_eq!(fixture.exchange.status().leases.gate, 2);
    fixture.step(ExchangeInput::AppendDropped { positions: vec![at(1, 1)] });
    assert_eq!(deletes(&fixture.rows_are_absent(config().grace_ticks)), [block(1).name]);
    assert_eq!(fixture.exchange.status().leases.gate, 1);
}

#[test]
fn an_admitted_entry_that_another_one_replaced_is_released_by_the_sync() {
    let mut fixture = Fixture::led_by(B);
    fixture.staged(block(1));
    fixture.offer(4, &[block(1)]);
    fixture.step(ExchangeInput::Persisted { position: at(2, 4) });
    assert_eq!(fixture.exchange.status().leases.gate, 0);
}

#[test]
fn a_payload_that_nobody_asked_about_yet_is_looked_up_before_it_is_fetched() {
    let mut fixture = Fixture::led_by(B);
    assert_eq!(fixture.offer(1, &[block(1)]), 0);
    assert_eq!(fixture.effects(), [ExchangeEffect::Stat { name: block(1).name }]);
    fixture.step(ExchangeInput::Statted { name: block(1).name, length: Some(100) });
    assert_eq!(fixture.effects(), [ExchangeEffect::GateMoved]);
    assert_eq!(fixture.offer(1, &[block(1)]), 1);
}

#[test]
fn a_proposal_gets_its_payload_from_the_node_that_put_it() {
    let mut fixture = Fixture::led_by(ME);
    assert_eq!(
        fixture.exchange.reserve_proposal(PendingProposalId(1), &[block(1)], Some(C)),
        ProposalAdmissionDecision::Wait
    );
    let asked = fetches(&fixture.store_knows_nothing());
    let [(C, ticket, _)] = asked[..] else { panic!("asked {asked:?}") };
    let header = BulkTransferHeader::Fetched { ticket, name: block(1).name };
    fixture.step(ExchangeInput::Arrived { from: C, header, payload: block(1) });
    assert_eq!(stores(&fixture.effects()), [block(1)]);
    fixture.stored(block(1));
    assert_eq!(fixture.effects(), [ExchangeEffect::ProposalReady { ticket: PendingProposalId(1) }]);

    fixture.appended(1, &[block(1)]);
    fixture.step(ExchangeInput::ProposalClosed { ticket: PendingProposalId(1) });
    assert_eq!(fixture.exchange.status().leases.total(), 0);
}

#[test]
fn a_proposal_waits_for_a_bounded_time() {
    let mut fixture = Fixture::led_by(ME);
    fixture.exchange.reserve_proposal(PendingProposalId(1), &[block(1)], None);
    fixture.store_knows_nothing();
    fixture.ticks(config().proposal_ticks_max);
    let refused = ExchangeEffect::ProposalRefused { ticket: PendingProposalId(1), reason: ProposalRefusal::NotHeld };
    assert!(fixture.effects().contains(&refused));
    let status = fixture.exchange.status();
    assert_eq!((status.leases.total(), status.wanted, status.proposals_waiting), (0, 0, 0));
}

#[test]
fn only_so_many_proposals_wait() {
    let mut fixture = Fixture::with(ME, PayloadExchangeConfig { proposals_max: 1, ..config() });
    assert_eq!(
        fixture.exchange.reserve_proposal(PendingProposalId(1), &[block(1)], None),
        ProposalAdmissionDecision::Wait
    );
    let second = fixture.exchange.reserve_proposal(PendingProposalId(2), &[block(2)], None);
    assert_eq!(second, ProposalAdmissionDecision::Refuse(ProposalRefusal::Full));
}

#[test]
fn a_name_with_another_length_than_its_block_never_enters() {
    let mut fixture = Fixture::led_by(ME);
    fixture.staged(block(1));
    let liar = BlockDescriptor { length: 99, ..block(1) };
    let admission = fixture.exchange.reserve_proposal(PendingProposalId(1), &[liar], None);
    assert_eq!(admission, ProposalAdmissionDecision::Refuse(ProposalRefusal::Length));
    assert_eq!(fixture.offer(1, &[liar]), 0);
    assert!(fixture.exchange.status().length_conflicts > 0);
}

#[test]
fn a_waiting_proposal_is_refused_once_a_block_shows_a_wrong_length() {
    let ticket = PendingProposalId(1);
    let length = block(2).length;
    for claimed in [length - 1, length, length + 1] {
        let mut fixture = Fixture::led_by(ME);
        let names = [block(3), block(2), block(1), BlockDescriptor { length: claimed, ..block(2) }];
        assert_eq!(fixture.exchange.reserve_proposal(ticket, &names, None), ProposalAdmissionDecision::Wait);
        for BlockDescriptor { name, length } in [block(1), block(3), block(2)] {
            fixture.step(ExchangeInput::Statted { name, length: Some(length) });
        }
        let effects = fixture.effects();
        let refused = ExchangeEffect::ProposalRefused { ticket, reason: ProposalRefusal::Length };
        assert_eq!(effects.contains(&refused), claimed != length);
        assert_eq!(effects.contains(&ExchangeEffect::ProposalReady { ticket }), claimed == length);
    }
}

#[test]
fn a_failed_sync_ends_every_wait_and_takes_nothing_new() {
    let mut fixture = Fixture::led_by(ME);
    fixture.step(ExchangeInput::Put { op: PutId(1), payload: block(1) });
    fixture.exchange.reserve_proposal(PendingProposalId(1), &[block(2)], None);
    fixture.effects();
    fixture.step(ExchangeInput::Stored { name: block(1).name, result: Err(StoreFailure::Poisoned) });
    let effects = fixture.effects();
    assert!(effects.contains(&ExchangeEffect::PutFailed { op: PutId(1), reason: PutFailure::Poisoned }));
    let refused = ExchangeEffect::ProposalRefused { ticket: PendingProposalId(1), reason: ProposalRefusal::Poisoned };
    assert!(effects.contains(&refused));

    fixture.step(ExchangeInput::Put { op: PutId(2), payload: block(3) });
    assert_eq!(fixture.effects(), [ExchangeEffect::PutFailed { op: PutId(2), reason: PutFailure::Poisoned }]);
    assert!(!fixture.exchange.has_capacity_for_put(1));
}

/// A want that outlives its proposal would question the store about a missing block forever.
#[test]
fn a_proposal_that_lacked_two_payloads_leaves_no_want() {
    let mut fixture = Fixture::led_by(ME);
    let lacking = [block(1), block(2)];
    assert_eq!(
        fixture.exchange.reserve_proposal(PendingProposalId(1), &lacking, None),
        ProposalAdmissionDecision::Wait
    );
    fixture.store_knows_nothing();
    for (counter, block) in (1..).zip(lacking) {
        fixture.pushed(B, block, counter);
        fixture.stored(block);
    }
    assert!(fixture.effects().contains(&ExchangeEffect::ProposalReady { ticket: PendingProposalId(1) }));
    assert_eq!(fixture.exchange.status().wanted, 0);
}

/// A put that fails on a full disk can be repeated: the space may come back.
#[test]
fn a_full_store_fails_the_put_and_nothing_else() {
    let mut fixture = Fixture::led_by(ME);
    fixture.step(ExchangeInput::Put { op: PutId(1), payload: block(1) });
    fixture.step(ExchangeInput::Stored { name: block(1).name, result: Err(StoreFailure::Full) });
    assert!(fixture.effects().contains(&ExchangeEffect::PutFailed { op: PutId(1), reason: PutFailure::Full }));
    fixture.step(ExchangeInput::Put { op: PutId(2), payload: block(1) });
    assert_eq!(stores(&fixture.effects()), [block(1)]);
}

#[test]
fn lag_is_the_payload_behind_what_a_voter_matches() {
    let mut fixture = Fixture::led_by(ME);
    for index in 1..=4 {
        fixture.appended(index, &[block(index)]);
    }
    fixture.compacted(1);
    assert_eq!(fixture.exchange.lags(), [], "nothing was measured");
    let matched = [(ME, LogIndex(4)), (B, LogIndex(3)), (C, LogIndex(1))].into();
    let lag_inputs = ReplicationLagInputs { matched, compacted: LogIndex(1), last: LogIndex(4), state_bytes: 77_000 };
    fixture.step(ExchangeInput::Measured { lag_inputs: Some(lag_inputs) });
    let lag = |node, bytes, entries| ReplicationLag { node, bytes, entries };
    assert_eq!(fixture.exchange.lags(), [lag(ME, 0, 0), lag(B, 100, 1), lag(C, 300, 3)]);
    fixture.step(ExchangeInput::Measured { lag_inputs: None });
    assert_eq!(fixture.exchange.lags(), []);
}

/// The lag before the start of the log can't be counted, but is not zero: such a voter receives the whole state.
#[test]
fn a_voter_behind_the_start_of_the_log_owes_the_state_at_most() {
    let mut fixture = Fixture::led_by(ME);
    for index in 1..=4 {
        fixture.appended(index, &[block(index)]);
    }
    let matched = [(ME, LogIndex(4)), (B, LogIndex(1))].into();
    let lag_inputs =
        ReplicationLagInputs { matched, compacted: LogIndex::ZERO, last: LogIndex(4), state_bytes: 77_000 };
    fixture.step(ExchangeInput::Measured { lag_inputs: Some(lag_inputs) });
    let bytes = |fixture: &Fixture| fixture.exchange.lags().iter().map(|lag| lag.bytes).collect::<Vec<_>>();
    assert_eq!(bytes(&fixture), [0, 300, 400], "all of it is in the log");
    fixture.compacted(2);
    assert_eq!(bytes(&fixture), [0, 77_000, 77_000]);
}

#[test]
fn a_leader_of_the_past_isnt_believed() {
    let mut fixture = Fixture::led_by(ME);
    fixture.step(ExchangeInput::Leader { term: Term(3), leader: Some(B) });
    fixture.step(ExchangeInput::Leader { term: Term(2), leader: Some(ME) });
    fixture.step(ExchangeInput::Put { op: PutId(1), payload: block(1) });
    fixture.stored(block(1));
    assert!(!fixture.effects().iter().any(|effect| matches!(effect, ExchangeEffect::PutReady { .. })));
}
