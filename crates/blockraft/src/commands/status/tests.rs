use blockraft_client::{Member, NodeStatus, StatusError};
use blockraft_types::{ClusterId, GroupId, Incarnation, LogIndex, LostTail, NodeId, Position, Role, Term};
use blockraft_wire::client::{Connection, GroupStatus, MemberKind, MemberStatus, Reserve};
use serde_json::json;

use super::{Heard, Verdict, cut_off, object, remarks};

fn follower() -> GroupStatus {
    GroupStatus {
        group: GroupId(0),
        role: Role::Follower,
        term: Term(5),
        leader: Some(NodeId(2)),
        log_first: LogIndex(1),
        log_last: Position { term: Term(4), index: LogIndex(30) },
        lost_tail: None,
        commit_index: LogIndex(30),
        last_applied: Position { term: Term(4), index: LogIndex(30) },
        blocks: 1,
        block_bytes: 300,
        reserve: None,
        members: Vec::new(),
    }
}

fn node(group: GroupStatus) -> NodeStatus {
    let (cluster, incarnation) = (ClusterId::from_bytes([1; 16]), Incarnation::from_bytes([1; 16]));
    NodeStatus { cluster, node: NodeId(1), incarnation, release: "test".to_owned(), uptime_ms: 1, groups: vec![group] }
}

#[test]
fn a_node_that_lost_the_end_of_its_log_is_said_to_give_no_vote() {
    let well = follower();
    assert_eq!(remarks(&well), [""; 0]);
    let lost = GroupStatus { lost_tail: Some(LostTail { term: Term(4), index: LogIndex(37) }), ..follower() };
    let said = remarks(&lost);
    assert!(said[0].contains("gives no vote") && said[0].contains("entry 37"), "{said:?}");

    let member = Member { node: NodeId(1), address: "127.0.0.1:4001".parse().unwrap() };
    assert_eq!(object(&member, &Ok(node(well)), 40)["lost_tail"], json!(null));
    assert_eq!(object(&member, &Ok(node(lost)), 40)["lost_tail"], json!({ "term": 4, "index": 37 }));
}

#[test]
fn nodes_that_this_client_reaches_and_that_do_not_reach_each_other_are_named() {
    let member = |node, connection| MemberStatus {
        node: NodeId(node),
        kind: MemberKind::Voter,
        connection,
        address: None,
        match_index: None,
        payload_lag_bytes: None,
    };
    let address = |node| Member { node: NodeId(node), address: "127.0.0.1:4001".parse().unwrap() };
    let says = |id: u64, uptime_ms, members: Vec<MemberStatus>| {
        let group = GroupStatus { members, ..follower() };
        (address(id), Ok(NodeStatus { node: NodeId(id), uptime_ms, ..node(group) }))
    };
    let up = |id| member(id, Connection::Up);
    let unreachable = |id| (address(id), Err(StatusError::UnknownNode { node: NodeId(id) }));
    let one = |uptime_ms| says(1, uptime_ms, vec![up(2), member(3, Connection::Down), member(4, Connection::Down)]);
    let others = || [says(2, 40_000, vec![up(1), up(3)]), says(3, 40_000, vec![up(1), up(2)]), unreachable(4)];
    let pairs = |uptime_ms| cut_off(&[one(uptime_ms)].into_iter().chain(others()).collect::<Vec<_>>());
    assert_eq!(pairs(40_000), [(NodeId(1), NodeId(3))]);
    assert_eq!(pairs(1_000), [], "it has just begun");
}

#[test]
fn a_leader_with_too_few_voters_close_says_who_lacks_how_much() {
    let member = MemberStatus {
        node: NodeId(3),
        kind: MemberKind::Voter,
        connection: Connection::Down,
        address: None,
        match_index: Some(LogIndex(10)),
        payload_lag_bytes: Some(5 << 30),
    };
    let leader = |reserve| GroupStatus { reserve, members: vec![member], ..follower() };
    let said = remarks(&leader(Some(Reserve::Short { far: vec![NodeId(3)] })));
    assert!(said[0].ends_with("node 3 (lacks 20 entries, 5.0 GiB at most)"), "{said:?}");
    for fine in [None, Some(Reserve::Enough), Some(Reserve::Impossible)] {
        assert_eq!(remarks(&leader(fine)), [""; 0]);
    }

    let node_1 = Member { node: NodeId(1), address: "127.0.0.1:4001".parse().unwrap() };
    let far = |reserve| object(&node_1, &Ok(node(leader(reserve))), 40)["far"].clone();
    assert_eq!(far(Some(Reserve::Short { far: vec![NodeId(3)] })), json!([3]));
    assert_eq!(far(Some(Reserve::Enough)), json!([]));
    assert_eq!(far(None), json!(null));
}

/// The verdict on members 1, 2, … Each response is a node with its term and leader; all are disconnected from `down`.
fn verdict(kinds: &[MemberKind], responses: &[(u64, u64, Option<u64>)], down: &[u64]) -> &'static str {
    Verdict::of(&heard(kinds, responses, down)).word
}

fn heard(kinds: &[MemberKind], responses: &[(u64, u64, Option<u64>)], down: &[u64]) -> Heard {
    let members = Vec::from_iter((1..).zip(kinds).map(|(id, kind)| MemberStatus {
        node: NodeId(id),
        kind: *kind,
        connection: if down.contains(&id) { Connection::Down } else { Connection::Up },
        address: None,
        match_index: None,
        payload_lag_bytes: None,
    }));
    let nodes = responses.iter().map(|&(id, term, leader)| {
        let role = if leader == Some(id) { Role::Leader } else { Role::Follower };
        let (term, leader, members) = (Term(term), leader.map(NodeId), members.clone());
        let status = NodeStatus { node: NodeId(id), ..node(GroupStatus { role, term, leader, members, ..follower() }) };
        (Member { node: NodeId(id), address: "127.0.0.1:4001".parse().unwrap() }, Ok(status))
    });
    Heard { nodes: nodes.collect(), ..Heard::default() }
}

#[test]
fn a_quorum_needs_both_sides_of_a_membership_change_and_no_learner() {
    use MemberKind::{Joining, Learner, Leaving, Voter};
    let [one, two, three] = [1, 2, 3].map(|id| (id, 5, Some(1)));
    assert_eq!(verdict(&[Voter, Voter, Learner], &[one, two, three], &[]), "healthy");
    assert_eq!(verdict(&[Voter, Learner, Learner], &[one], &[2, 3]), "degraded");
    assert_eq!(verdict(&[Voter, Voter, Learner], &[one, three], &[2]), "no quorum");
    assert_eq!(verdict(&[Voter, Leaving, Joining], &[one, two], &[3]), "no quorum");
    assert_eq!(verdict(&[Voter, Leaving, Joining], &[one, three], &[2]), "no quorum");
    assert_eq!(verdict(&[Voter, Voter, Leaving, Joining], &[one, two], &[3, 4]), "degraded");
    assert_eq!(verdict(&[Voter, Voter], &[one, two, (3, 4, Some(3))], &[]), "healthy", "node 3 was removed");
}

#[test]
fn a_stale_leader_is_no_quorum_and_a_partial_view_is_no_outage() {
    let voters = [MemberKind::Voter; 3];
    let [one, two, three] = [1, 2, 3].map(|id| (id, 5, Some(1)));
    assert_eq!(verdict(&voters, &[one, (2, 6, None), (3, 6, None)], &[]), "no quorum");
    assert_eq!(verdict(&voters, &[one, (2, 6, Some(2)), (3, 6, Some(2))], &[]), "degraded");
    assert_eq!(verdict(&voters, &[(1, 5, None), two, three], &[]), "no quorum");
    assert_eq!(verdict(&voters, &[one], &[2, 3]), "no quorum");
    assert_eq!(verdict(&voters, &[one], &[]), "degraded");
    assert_eq!(verdict(&voters, &[two], &[3]), "degraded");
    assert_eq!(verdict(&voters, &[two], &[1]), "no quorum");
    assert_eq!(verdict(&voters, &[], &[]), "no quorum");
}

#[test]
fn a_large_lag_and_inconsistent_catalogs_degrade_a_cluster() {
    let with_leader_at = |index, blocks| {
        let mut heard = heard(&[MemberKind::Voter; 2], &[(1, 5, Some(1)), (2, 5, Some(1))], &[]);
        let leader = &mut heard.nodes[0].1.as_mut().unwrap().groups[0];
        (leader.commit_index, leader.last_applied.index, leader.blocks) = (LogIndex(index), LogIndex(index), blocks);
        Verdict::of(&heard)
    };
    assert_eq!(with_leader_at(40, 2).word, "healthy");
    assert!(with_leader_at(4_000, 2).detail.starts_with("node 2 is catching up"));
    assert!(with_leader_at(30, 2).detail.contains("catalogs are inconsistent"));
}
