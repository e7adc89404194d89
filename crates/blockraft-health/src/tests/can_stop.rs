//! Whether node 1, which leads, can stop.

use blockraft_types::{LogIndex, NodeId, Term};
use blockraft_wire::client::MemberKind::{self, Joining, Learner, Leaving, Voter};
use blockraft_wire::client::StoreHealth;

use crate::tests::cluster::{LAST, LOST_TAIL, cluster, disconnect, group, health, report, set_clock, stop};
use crate::{Observations, StopVerdict, can_stop};

type Fault = fn(&mut Observations, usize);

/// The verdict while the last member has a fault.
fn verdict(kinds: &[MemberKind], fault: Fault) -> StopVerdict {
    let mut seen = cluster(kinds);
    fault(&mut seen, kinds.len());
    can_stop(&seen, NodeId(1), LAST.index)
}

#[test]
fn a_fault_forbids_the_stop_if_a_majority_needs_the_faulty_member() {
    let faults: [(&str, Fault); 12] = [
        ("does not respond", stop),
        ("is shutting down", |it, node| health(it, node).is_shutting_down = true),
        ("disk is full", |it, node| health(it, node).store = StoreHealth::Full),
        ("has stalled", |it, node| health(it, node).store = StoreHealth::Stalled),
        ("not a full copy", |it, node| health(it, node).lacks_copies = true),
        ("4 of 9 blocks", |it, node| health(it, node).snapshot_blocks = Some(4)),
        ("did not report", |it, node| it.members[node - 1].incomplete = Some("busy".to_owned())),
        ("29 of 30", |it, node| group(it, node).last_applied.index = LogIndex(29)),
        ("not caught up", |it, node| group(it, node).last_applied.term = Term(4)),
        ("does not follow", |it, node| group(it, node).leader = None),
        ("does not vote", |it, node| group(it, node).lost_tail = LOST_TAIL),
        ("was removed", |it, node| report(it, node).superseded_by = Some(NodeId(2))),
    ];
    for (reason, fault) in faults {
        for kinds in [
            &[Voter; 3][..],
            &[Voter, Voter, Learner, Voter],
            &[Voter, Voter, Joining, Joining, Joining, Leaving],
            &[Voter, Voter, Leaving, Leaving, Leaving, Joining],
        ] {
            let said = format!("{:?}", verdict(kinds, fault));
            assert!(said.contains(reason), "{kinds:?}, {reason}: {said}");
            assert_eq!(verdict(kinds, |_, _| {}), StopVerdict::Yes);
        }
        assert_eq!(verdict(&[Voter; 5], fault), StopVerdict::Yes);
    }
}

#[test]
fn the_others_must_be_enough_and_connected_but_may_be_older() {
    assert_eq!(verdict(&[Voter; 3], |it, node| report(it, node).health = None), StopVerdict::Yes);
    assert_eq!(verdict(&[Voter; 3], |it, node| set_clock(it, node, 0, 0)), StopVerdict::Yes);
    assert_eq!(verdict(&[Voter, Voter, Learner], |_, _| {}), StopVerdict::TooFewVoters);
    assert_eq!(can_stop(&cluster(&[Voter; 3]), NodeId(9), LAST.index), StopVerdict::NoMember);
    let apart = verdict(&[Voter; 3], |it, _| disconnect(it, 2, 3));
    assert!(format!("{apart:?}").contains("reach each other"), "{apart:?}");
}
