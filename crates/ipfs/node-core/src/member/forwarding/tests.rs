use blockraft_catalog::{GraphOutcome, Outcome, Settled};
use blockraft_driver::{GateRefusal, NotProposed as DriverNotProposed};
use blockraft_types::{LogIndex, Term};

use super::*;

#[test]
fn each_fate_reads_the_same_at_the_leader_and_at_the_node_that_asked() {
    let position = Position { term: Term(4), index: LogIndex(9) };
    let outcomes = vec![AnyOutcome::Basic(Settled { outcome: Outcome::Created, position })];
    let not_proposed = |reason| BatchFate::NotProposed { reason, leader: Some(NodeId(2)) };
    let mixed = outcomes.iter().copied().chain([AnyOutcome::Graph(GraphOutcome::PinGoesOn { wanted: 7 })]).collect();
    let fates = [
        BatchFate::Committed { position, outcomes },
        BatchFate::Committed { position, outcomes: mixed },
        not_proposed(NotProposed::DiskFull),
        not_proposed(NotProposed::OtherTerm { term: Term(5) }),
        not_proposed(NotProposed::Invalid),
    ];
    for fate in fates {
        assert_eq!(BatchFate::of_reply(fate.clone().into_reply()), fate);
    }
    let unknown = BatchFate::Unknown { reason: "leadership was lost before the entry was known to be committed" };
    assert!(matches!(BatchFate::of_reply(unknown.into_reply()), BatchFate::Unknown { .. }));
}

#[test]
fn a_full_disk_is_called_a_full_disk() {
    let refused = ProposeError::NotProposed { reason: DriverNotProposed::Gate(GateRefusal::NoRoom), leader: None };
    let expected = BatchFate::NotProposed { reason: NotProposed::DiskFull, leader: None };
    assert_eq!(BatchFate::of_proposal(Err(refused)), expected);
}

#[test]
fn an_answer_that_lacks_a_command_leaves_its_fate_open() {
    let position = Position { term: Term(4), index: LogIndex(9) };
    let fate = BatchFate::Committed {
        position,
        outcomes: vec![AnyOutcome::Basic(Settled { outcome: Outcome::Created, position })],
    };
    assert!(matches!(fate.of_command(0), CommandFate::Settled(Done { number: 0, .. })));
    assert!(matches!(fate.of_command(1), CommandFate::Unknown { .. }));
}
