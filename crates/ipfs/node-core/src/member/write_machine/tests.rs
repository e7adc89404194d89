use blockraft_blocks::{HashCode, Multihash};
use blockraft_catalog::Outcome;
use blockraft_types::{LogIndex, SessionId, SessionSequenceNumber, Term};

use super::*;

const LEADER: NodeId = NodeId(2);

fn limits() -> NodeLimits {
    NodeLimits { request_timeout: Duration::from_secs(10), inline_bytes_max: 100, ..NodeLimits::default() }
}

fn at(millis: u64) -> NodeView {
    NodeView { now: MonotonicTime(Duration::from_millis(millis)), leader: Some(LEADER), is_stopping: false }
}

fn block(bytes: usize) -> Block {
    Block::hash(HashCode::Sha2_256, vec![7; bytes])
}

fn request_id() -> RequestId {
    let session = SessionId { opened: LogIndex(3), number: 0 };
    RequestId { session, sequence: SessionSequenceNumber(1), first_unanswered: SessionSequenceNumber(1) }
}

fn position(index: u64) -> Position {
    Position { term: Term(1), index: LogIndex(index) }
}

fn settled(outcome: Outcome) -> CommandOutcome {
    CommandOutcome::Settled(CompletedWrite {
        settled: RecordedOutcome { outcome, position: position(9) },
        dag: None,
        number: 4,
    })
}

const fn unknown() -> CommandOutcome {
    CommandOutcome::Unknown { reason: "contact with the leader was lost after forwarding" }
}

const fn refused(reason: ProposalRejection) -> CommandOutcome {
    CommandOutcome::NotProposed { reason, leader: None }
}

fn delete() -> Command {
    Command::Delete { multihash: Multihash::of(HashCode::Sha2_256, b"a block") }
}

/// A command after its first submission.
fn submitted(request_id: Option<RequestId>, command: Command) -> WriteMachine {
    let (mut machine, step) = WriteMachine::command(request_id, command, &limits());
    assert_eq!(step, WriteStep::Admit);
    assert!(matches!(machine.admitted(at(0).now), WriteStep::Submit(_)));
    machine
}

fn error(step: WriteStep) -> WriteError {
    let WriteStep::Respond(Err(error)) = step else { panic!("not an error: {step:?}") };
    error
}

/// The step after a block of so many bytes was diverted and then spread with `outcome`.
fn after_diversion(bytes: usize, outcome: Result<(), PutFailure>, view: NodeView) -> WriteStep {
    let (mut machine, _admit) = WriteMachine::put(None, block(bytes), false, &limits());
    machine.divert_above(10);
    assert_eq!(machine.admitted(at(0).now), WriteStep::Spread(block(bytes)));
    machine.spread(Some(outcome), view)
}

#[test]
fn a_diverted_block_is_inlined_only_if_the_store_is_full() {
    let submit = |inline| {
        let command = Command::Put { multihash: *block(100).multihash(), length: 100, inline };
        WriteStep::Submit(Request { request_id: None, command: command.into() })
    };
    assert_eq!(after_diversion(100, Ok(()), at(1)), submit(None));
    assert_eq!(after_diversion(100, Err(PutFailure::Full), at(1)), submit(Some(block(100).into_bytes())));
    let failed = error(after_diversion(100, Err(PutFailure::Poisoned), at(1)));
    assert!(matches!(failed, WriteError::NotProposed { reason: NotProposedReason::StoreFailed, .. }), "{failed:?}");
}

#[test]
fn a_full_store_refuses_a_diverted_block_that_is_too_long_or_too_late() {
    for (bytes, millis) in [(101, 1), (100, 9_999)] {
        let refused = error(after_diversion(bytes, Err(PutFailure::Full), at(millis)));
        assert!(matches!(refused, WriteError::NotProposed { reason: NotProposedReason::DiskFull, .. }), "{refused:?}");
    }
    let stopping = NodeView { is_stopping: true, ..at(1) };
    assert_eq!(error(after_diversion(100, Err(PutFailure::Full), stopping)), WriteError::Stopping);
}

/// Waiting puts would crowd out the deletes that free space.
#[test]
fn a_diverted_block_is_refused_at_once_if_the_leader_is_full_too() {
    let (mut machine, _admit) = WriteMachine::put(None, block(100), false, &limits());
    machine.divert_above(10);
    machine.admitted(at(0).now);
    machine.spread(Some(Err(PutFailure::Full)), at(1));
    assert!(matches!(machine.submitted(refused(ProposalRejection::Overloaded), at(2)), WriteStep::Pause { .. }));
    let refused = error(machine.submitted(refused(ProposalRejection::DiskFull), at(50)));
    assert!(matches!(refused, WriteError::NotProposed { reason: NotProposedReason::DiskFull, .. }), "{refused:?}");
}

#[test]
fn a_long_block_is_spread_before_its_name_is_submitted() {
    let block = block(101);
    let (mut machine, step) = WriteMachine::put(None, block.clone(), false, &limits());
    assert_eq!(step, WriteStep::Admit);
    assert_eq!(machine.admitted(at(5).now), WriteStep::Spread(block.clone()));
    assert_eq!(machine.deadline(), MonotonicTime(Duration::from_millis(10_005)));
    let command = Command::Put { multihash: *block.multihash(), length: 101, inline: None };
    assert_eq!(machine.spread(Some(Ok(())), at(6)), WriteStep::Submit(command.into()));
    let WriteStep::Respond(Ok(done)) = machine.submitted(settled(Outcome::Created), at(7)) else {
        panic!("it is done")
    };
    assert_eq!((done.settled.outcome, done.number), (Outcome::Created, 4));
}

/// Without further time, the command would be given up although the slow part of the put is over.
#[test]
fn a_command_gets_its_own_time_if_the_bytes_came_after_the_deadline() {
    for (arrival, deadline) in [(9_000, 10_000), (60_000, 70_000)] {
        let (mut machine, _) = WriteMachine::put(None, block(101), false, &limits());
        machine.admitted(at(0).now);
        assert!(matches!(machine.spread(Some(Ok(())), at(arrival)), WriteStep::Submit(_)));
        assert_eq!(machine.deadline(), at(deadline).now);
    }
}

#[test]
fn a_short_block_rides_in_the_entry() {
    let block = block(100);
    let (mut machine, _) = WriteMachine::put(None, block.clone(), false, &limits());
    let command = Command::Put { multihash: *block.multihash(), length: 100, inline: Some(block.into_bytes()) };
    assert_eq!(machine.admitted(at(0).now), WriteStep::Submit(command.into()));
}

#[test]
fn a_visible_block_with_a_whole_copy_needs_no_entry() {
    let (mut machine, step) = WriteMachine::put(None, block(101), true, &limits());
    assert_eq!(step, WriteStep::Confirm);
    assert_eq!(machine.confirmed(BlockPresenceCheck::Present(position(8)), at(1)), WriteStep::CheckCopy);
    let WriteStep::Respond(Ok(done)) = machine.checked(LocalCopyState::Whole) else { panic!("it is there") };
    assert_eq!(done.settled, RecordedOutcome { outcome: Outcome::AlreadyPresent, position: position(8) });
}

#[test]
fn a_visible_block_without_a_whole_copy_is_written_anew() {
    let (mut machine, _) = WriteMachine::put(None, block(101), true, &limits());
    assert_eq!(machine.confirmed(BlockPresenceCheck::Present(position(8)), at(1)), WriteStep::CheckCopy);
    assert_eq!(machine.checked(LocalCopyState::Doubtful), WriteStep::Admit);
    assert!(matches!(machine.admitted(at(2).now), WriteStep::Spread(_)));
}

#[test]
fn who_finds_no_quorum_to_confirm_a_block_does_not_write_it() {
    let (mut machine, _) = WriteMachine::put(None, block(101), true, &limits());
    let error = error(machine.confirmed(BlockPresenceCheck::Nothing, at(10_000)));
    assert!(matches!(error, WriteError::NotProposed { reason: NotProposedReason::NoQuorum, leader: Some(LEADER), .. }));
}

#[test]
fn a_put_of_a_session_always_goes_through_the_log_and_carries_bytes_only_if_they_are_missed() {
    let block = block(101);
    let (mut machine, step) = WriteMachine::put(Some(request_id()), block.clone(), true, &limits());
    assert_eq!(step, WriteStep::CheckCopy);
    assert_eq!(machine.checked(LocalCopyState::Whole), WriteStep::Admit);
    assert!(matches!(machine.admitted(at(0).now), WriteStep::Submit(Request { request_id: Some(_), .. })));
    assert_eq!(machine.submitted(refused(ProposalRejection::Overloaded), at(1)), WriteStep::Spread(block));
}

#[test]
fn a_put_of_a_session_carries_the_bytes_again_while_the_first_copy_is_on_its_way_into_the_store() {
    let block = block(100);
    let (mut machine, step) = WriteMachine::put(Some(request_id()), block.clone(), true, &limits());
    assert_eq!(step, WriteStep::CheckCopy);
    assert_eq!(machine.checked(LocalCopyState::Pending), WriteStep::Admit);
    let WriteStep::Submit(request) = machine.admitted(at(0).now) else { panic!("it rides in the log") };
    let inline = Some(block.bytes().clone());
    assert_eq!(request.command, Command::Put { multihash: *block.multihash(), length: 100, inline }.into());
}

#[test]
fn what_surely_is_in_no_log_is_submitted_again_after_longer_and_longer_pauses() {
    let mut machine = submitted(None, delete());
    for (now, until) in [(0, 10), (10, 30), (30, 70), (70, 150), (150, 310), (310, 510), (510, 710)] {
        let pause = WriteStep::Pause { until: MonotonicTime(Duration::from_millis(until)) };
        assert_eq!(machine.submitted(refused(ProposalRejection::NotLeader), at(now)), pause);
        assert!(matches!(machine.resumed(at(until)), WriteStep::Submit(_)));
    }
}

#[test]
fn a_try_without_time_for_a_response_is_not_made() {
    let mut machine = submitted(None, delete());
    assert!(matches!(machine.submitted(refused(ProposalRejection::NotLeader), at(9_700)), WriteStep::Pause { .. }));
    let error = error(machine.submitted(refused(ProposalRejection::DiskFull), at(9_740)));
    assert!(matches!(error, WriteError::NotProposed { reason: NotProposedReason::DiskFull, .. }));
}

#[test]
fn an_unknown_outcome_is_final_without_a_session() {
    for command in
        [delete(), Command::EndImport { import: blockraft_types::ImportId { opened: LogIndex(1), number: 0 } }]
    {
        let mut machine = submitted(None, command);
        assert!(matches!(error(machine.submitted(unknown(), at(1))), WriteError::Unknown { .. }));
    }
}

#[test]
fn an_unknown_outcome_is_asked_about_again_in_a_session_and_if_it_does_no_harm() {
    for (request_id, command) in
        [(Some(request_id()), delete()), (None, Command::OpenSession), (None, Command::OpenImport)]
    {
        let mut machine = submitted(request_id, command);
        assert!(matches!(machine.submitted(unknown(), at(1)), WriteStep::Pause { .. }));
        assert!(matches!(machine.resumed(at(11)), WriteStep::Submit(_)));
        // The first attempt may have succeeded, and no later result proves the opposite.
        let error = error(machine.submitted(refused(ProposalRejection::NotLeader), at(9_900)));
        assert!(matches!(error, WriteError::Unknown { .. }), "{error:?}");
    }
}

#[test]
fn an_expired_session_says_so_unless_an_attempt_may_have_happened() {
    let mut machine = submitted(Some(request_id()), delete());
    assert_eq!(error(machine.clone().submitted(settled(Outcome::SessionExpired), at(1))), WriteError::SessionExpired);
    assert!(matches!(machine.submitted(unknown(), at(1)), WriteStep::Pause { .. }));
    let error = error(machine.submitted(settled(Outcome::SessionExpired), at(20)));
    assert!(matches!(error, WriteError::Unknown { .. }));
}

#[test]
fn a_full_session_is_asked_again_and_an_overtaken_command_is_unknown() {
    let mut machine = submitted(Some(request_id()), delete());
    assert!(matches!(machine.submitted(settled(Outcome::SessionFull), at(1)), WriteStep::Pause { .. }));
    assert!(matches!(error(machine.submitted(settled(Outcome::Overtaken), at(2))), WriteError::Unknown { .. }));
}

#[test]
fn a_request_id_that_another_command_used_is_refused_by_name() {
    let (mut machine, _) = WriteMachine::put(Some(request_id()), block(10), false, &limits());
    assert!(matches!(machine.admitted(at(0).now), WriteStep::Submit(_)));
    let outcome = Outcome::Deleted;
    assert_eq!(error(machine.submitted(settled(outcome), at(1))), WriteError::RequestIdTaken { outcome });
}

#[test]
fn a_node_that_stops_says_that_nothing_happened_only_if_that_is_sure() {
    let stopping = NodeView { is_stopping: true, ..at(1) };
    let mut machine = submitted(Some(request_id()), delete());
    assert_eq!(error(machine.clone().submitted(refused(ProposalRejection::Stopping), stopping)), WriteError::Stopping);
    assert!(matches!(machine.submitted(unknown(), at(1)), WriteStep::Pause { .. }));
    assert!(matches!(error(machine.resumed(stopping)), WriteError::Unknown { .. }));
}

#[test]
fn bytes_that_no_quorum_takes_name_what_is_in_the_way() {
    let spread = |outcome, view| {
        let (mut machine, _) = WriteMachine::put(None, block(101), false, &limits());
        assert!(matches!(machine.admitted(at(0).now), WriteStep::Spread(_)));
        match error(machine.spread(outcome, view)) {
            WriteError::NotProposed { reason, .. } => reason,
            error => panic!("{error:?}"),
        }
    };
    assert_eq!(spread(Some(Err(PutFailure::Full)), at(1)), NotProposedReason::DiskFull);
    assert_eq!(spread(Some(Err(PutFailure::Poisoned)), at(1)), NotProposedReason::StoreFailed);
    assert_eq!(spread(Some(Err(PutFailure::NoQuorum)), at(1)), NotProposedReason::NoQuorum);
    assert_eq!(spread(None, NodeView { leader: None, ..at(1) }), NotProposedReason::NoLeader);
}
