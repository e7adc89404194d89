use blockraft_catalog::{DagOutcome, Outcome, RecordedOutcome};
use blockraft_driver::{GateRefusal, ProposalRejection as DriverNotProposed};
use blockraft_types::{LogIndex, Term};

use super::*;

#[test]
fn each_outcome_reads_the_same_at_the_leader_and_at_the_node_that_asked() {
    let position = Position { term: Term(4), index: LogIndex(9) };
    let outcomes = vec![AnyOutcome::Basic(RecordedOutcome { outcome: Outcome::Created, position })];
    let not_proposed = |reason| BatchOutcome::NotProposed { reason, leader: Some(NodeId(2)) };
    let mixed = outcomes.iter().copied().chain([AnyOutcome::Dag(DagOutcome::PinGoesOn { wanted: 7 })]).collect();
    let command_outcomes = [
        BatchOutcome::Committed { position, outcomes },
        BatchOutcome::Committed { position, outcomes: mixed },
        not_proposed(ProposalRejection::DiskFull),
        not_proposed(ProposalRejection::OtherTerm { term: Term(5) }),
        not_proposed(ProposalRejection::Invalid),
    ];
    for command_outcome in command_outcomes {
        assert_eq!(BatchOutcome::of_reply(command_outcome.clone().into_reply()), command_outcome);
    }
    let unknown = BatchOutcome::Unknown { reason: "leadership was lost before the entry was known to be committed" };
    assert!(matches!(BatchOutcome::of_reply(unknown.into_reply()), BatchOutcome::Unknown { .. }));
}

#[test]
fn a_full_disk_is_called_a_full_disk() {
    let refused = ProposeError::NotProposed { reason: DriverNotProposed::Gate(GateRefusal::NoSpace), leader: None };
    let expected = BatchOutcome::NotProposed { reason: ProposalRejection::DiskFull, leader: None };
    assert_eq!(BatchOutcome::of_proposal(Err(refused)), expected);
}

#[test]
fn a_response_that_lacks_a_command_leaves_its_outcome_open() {
    let position = Position { term: Term(4), index: LogIndex(9) };
    let command_outcome = BatchOutcome::Committed {
        position,
        outcomes: vec![AnyOutcome::Basic(RecordedOutcome { outcome: Outcome::Created, position })],
    };
    assert!(matches!(command_outcome.of_command(0), CommandOutcome::Settled(CompletedWrite { number: 0, .. })));
    assert!(matches!(command_outcome.of_command(1), CommandOutcome::Unknown { .. }));
}
