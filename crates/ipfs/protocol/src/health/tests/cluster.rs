//! Builds observations.

use core::time::Duration;

use blockraft_types::{ClusterId, GroupId, Incarnation, LogIndex, LostLogTail, NodeId, Position, Role, Term};

use crate::client::{
    BucketStatus, Connection, GroupStatus, MemberBucketStatus, MemberKind, MemberReport, MemberStatus, NodeHealth,
    NodeStatus, PeerReport, StoreHealth,
};
use crate::health::{ClockOffset, ClusterObservations, MissingReportReason, NodeObservation};

pub(super) const LAST: Position = Position { term: Term(5), index: LogIndex(30) };

pub(super) const LOST_TAIL: Option<LostLogTail> = Some(LostLogTail { term: Term(5), index: LogIndex(31) });

/// A healthy cluster with members 1, 2, …, which node 1 leads.
pub(super) fn cluster(kinds: &[MemberKind]) -> ClusterObservations {
    let observation = |own: u64| {
        let member = |(id, &kind)| MemberStatus {
            node: NodeId(id),
            kind,
            connection: if id == own { Connection::Itself } else { Connection::Up },
            address: None,
            match_index: None,
            payload_lag_bytes: None,
        };
        let group = GroupStatus {
            group: GroupId(0),
            role: if own == 1 { Role::Leader } else { Role::Follower },
            term: LAST.term,
            leader: Some(NodeId(1)),
            log_first: LogIndex(1),
            log_last: LAST,
            lost_tail: None,
            commit_index: LAST.index,
            last_applied: LAST,
            blocks: 9,
            block_bytes: 9,
            reserve: None,
            members: (1..).zip(kinds).map(member).collect(),
        };
        let peers =
            group.members.iter().map(|it| PeerReport::new(it.node, Some(&format!("db-{}:4001", it.node)), None));
        let node = NodeId(own);
        let peers = peers.collect();
        let mut health = NodeHealth::default();
        let cluster = ClusterId::from_bytes([1; 16]);
        let incarnation = Incarnation::from_bytes([1; 16]);
        let release = String::new();
        let groups = vec![group];
        let mut report =
            MemberReport::new(NodeStatus { cluster, node, incarnation, release, uptime_ms: 40_000, groups });
        health.store = StoreHealth::Working;
        report.health = Some(health);
        report.peers = peers;
        report.is_replaced = Some(false);
        NodeObservation { clock: Some(ClockOffset::ZERO), ..NodeObservation::new(node, Ok(report)) }
    };
    ClusterObservations { members: (1..=kinds.len() as u64).map(observation).collect(), has_read_failed: false }
}

pub(super) fn report(seen: &mut ClusterObservations, node: usize) -> &mut MemberReport {
    seen.members[node - 1].report.as_mut().unwrap()
}

pub(super) fn group(seen: &mut ClusterObservations, node: usize) -> &mut GroupStatus {
    &mut report(seen, node).status.groups[0]
}

pub(super) fn health(seen: &mut ClusterObservations, node: usize) -> &mut NodeHealth {
    report(seen, node).health.as_mut().unwrap()
}

/// The observer gets no report, and the other members lose their connections to the node.
pub(super) fn lose(seen: &mut ClusterObservations, node: usize, why: MissingReportReason) {
    hide(seen, node, why);
    for report in seen.members.iter_mut().filter_map(|it| it.report.as_mut().ok()) {
        report.status.groups[0].members[node - 1].connection = Connection::Down;
    }
}

/// Only the observer gets no report.
pub(super) fn hide(seen: &mut ClusterObservations, node: usize, why: MissingReportReason) {
    seen.members[node - 1] = NodeObservation::new(NodeId(node as u64), Err(why));
}

pub(super) fn stop(seen: &mut ClusterObservations, node: usize) {
    lose(seen, node, MissingReportReason::Unreachable(None));
}

pub(super) fn disconnect(seen: &mut ClusterObservations, one: usize, other: usize) {
    group(seen, one).members[other - 1].connection = Connection::Down;
    group(seen, other).members[one - 1].connection = Connection::Down;
}

pub(super) fn set_leader(seen: &mut ClusterObservations, node: usize, term: u64, leader: Option<u64>) {
    let own = group(seen, node);
    own.term = Term(term);
    own.leader = leader.map(NodeId);
    own.role = if leader == Some(node as u64) { Role::Leader } else { Role::Follower };
}

/// The node's clock reads `clock` in a report that was requested at 1,000 and arrived `round_trip` seconds later.
pub(super) fn set_clock(seen: &mut ClusterObservations, node: usize, clock: u64, round_trip: u64) {
    report(seen, node).clock = Some(clock);
    let [sent, received] = [1_000, 1_000 + round_trip].map(Duration::from_secs);
    seen.members[node - 1].clock = ClockOffset::of(report(seen, node), sent, received);
}

/// Gives all members a bucket, which fails for node 2 with `failure`.
pub(super) fn attach(seen: &mut ClusterObservations, failure: Option<&str>, change: fn(&mut BucketStatus)) {
    let mut bucket = BucketStatus::default();
    let member = |node| MemberBucketStatus::new(node, true, failure.filter(|_| node == NodeId(2)).map(str::to_owned));
    bucket.members = seen.members.iter().map(|it| member(it.node)).collect();
    change(&mut bucket);
    (1..=seen.members.len()).for_each(|node| report(seen, node).bucket = Some(bucket.clone()));
}

/// Node 1 continues alone after a forced recovery, and nodes 2 and 3 have elected node 2.
pub(super) fn recover(seen: &mut ClusterObservations, have_heard: bool) {
    set_leader(seen, 1, 1_000_000_005, Some(1));
    group(seen, 1).members.truncate(1);
    report(seen, 1).peers.retain(|_| have_heard);
    for node in [2, 3] {
        set_leader(seen, node, 6, Some(2));
        group(seen, node).blocks = 8;
        report(seen, node).superseded_by = have_heard.then_some(NodeId(1));
    }
}
