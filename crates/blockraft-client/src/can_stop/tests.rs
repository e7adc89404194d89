//! Verdicts on made-up clusters.

use blockraft_types::{ClusterId, GroupId, Incarnation, LogIndex, LostTail, NodeId, Position, Role, Term};
use blockraft_wire::client::MemberKind::{self, Joining, Learner, Leaving, Voter};
use blockraft_wire::client::{Connection, GroupStatus, MemberStatus};

use crate::can_stop::{StopVerdict, judge};
use crate::condition::Healths;
use crate::{InspectError, Member, NodeHealth, NodeStatus, StoreHealth};

type Fault = fn(&mut GroupStatus, &mut Result<NodeHealth, InspectError>);

/// The verdict on a stop of node 1, which leads, while the nodes from `faulty` on have a fault.
fn verdict(kinds: &[MemberKind], faulty: u64, fault: Fault) -> StopVerdict {
    let member = |(node, &kind)| MemberStatus {
        node: NodeId(node),
        kind,
        connection: Connection::Up,
        address: None,
        match_index: None,
        payload_lag_bytes: None,
    };
    let members: Vec<_> = (1..).zip(kinds).map(member).collect();
    let last = Position { term: Term(2), index: LogIndex(30) };
    let (mut nodes, mut healths, mut sound) = (Vec::new(), Healths::new(), NodeHealth::default());
    sound.store = StoreHealth::Working;
    for node in members.iter().map(|member| member.node) {
        let mut group = GroupStatus {
            group: GroupId(0),
            role: if node.0 == 1 { Role::Leader } else { Role::Follower },
            term: last.term,
            leader: Some(NodeId(1)),
            log_first: LogIndex(1),
            log_last: last,
            lost_tail: None,
            commit_index: last.index,
            last_applied: last,
            blocks: 9,
            block_bytes: 9,
            reserve: None,
            members: members.clone(),
        };
        let health = healths.entry(node).or_insert(Ok(sound));
        if faulty <= node.0 {
            fault(&mut group, health);
        }
        let (cluster, incarnation) = (ClusterId::from_bytes([1; 16]), Incarnation::from_bytes([1; 16]));
        let status =
            NodeStatus { cluster, node, incarnation, release: String::new(), uptime_ms: 1, groups: vec![group] };
        nodes.push((Member { node, address: "127.0.0.1:4001".parse().unwrap() }, Ok(status)));
    }
    judge(NodeId(1), &nodes, &healths, last.index)
}

#[test]
fn a_fault_forbids_the_stop_if_a_majority_needs_the_faulty_member() {
    let faults: [(&str, Fault); 8] = [
        ("disk is full", |_, health| health.as_mut().unwrap().store = StoreHealth::Full),
        ("finish its writes", |_, health| health.as_mut().unwrap().store = StoreHealth::Stalled),
        ("missing copies", |_, health| health.as_mut().unwrap().lacks_copies = true),
        ("4 of 9 blocks", |_, health| health.as_mut().unwrap().snapshot_blocks = Some(4)),
        ("health is unknown", |_, health| *health = Err(InspectError::UnknownNode)),
        ("29 of 30", |group, _| group.last_applied.index = LogIndex(29)),
        ("present leader", |group, _| group.leader = None),
        ("no vote", |group, _| group.lost_tail = Some(LostTail { term: Term(2), index: LogIndex(31) })),
    ];
    for (reason, fault) in faults {
        for kinds in [
            &[Voter; 3][..],
            &[Voter, Voter, Learner, Voter],
            &[Voter, Voter, Joining, Joining, Joining, Leaving],
            &[Voter, Voter, Leaving, Leaving, Leaving, Joining],
        ] {
            let said = format!("{:?}", verdict(kinds, kinds.len() as u64, fault));
            assert!(said.contains(reason), "{kinds:?}, {reason}: {said}");
            assert_eq!(verdict(kinds, u64::MAX, fault), StopVerdict::Yes);
        }
        assert_eq!(verdict(&[Voter; 5], 5, fault), StopVerdict::Yes);
    }
}

#[test]
fn the_others_must_be_enough_and_connected_but_may_be_older() {
    assert_eq!(verdict(&[Voter; 3], 1, |_, health| *health = Err(InspectError::OldRelease)), StopVerdict::Yes);
    assert_eq!(verdict(&[Voter, Voter, Learner], 1, |_, _| {}), StopVerdict::TooFewVoters);
    let apart = verdict(&[Voter; 3], 2, |group, _| group.members[2].connection = Connection::Down);
    assert!(format!("{apart:?}").contains("reach each other"), "{apart:?}");
}
