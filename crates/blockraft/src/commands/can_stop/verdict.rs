//! Whether a cluster works without one of its members.

use blockraft_client::InspectError;
use blockraft_types::{LogIndex, NodeId};
use blockraft_wire::client::{Connection, GroupStatus, MemberKind};

use crate::commands::status::asked::{Asked, Healths, of_leader, of_node};
use crate::commands::status::health::Condition;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Yes,
    /// With at least one reason.
    NotNow(Vec<String>),
    TooFewVoters,
    NoMember,
}

/// Judges a stop of `node`. A member has caught up if it has applied `committed`.
pub(super) fn judge(node: NodeId, nodes: &[Asked], healths: &Healths, committed: LogIndex) -> Verdict {
    let Some(leader) = of_leader(nodes) else { return Verdict::NotNow(vec!["no leader answers".to_owned()]) };
    if leader.members.iter().all(|member| member.node != node) {
        return Verdict::NoMember;
    }
    let is_joint = leader.members.iter().any(|member| matches!(member.kind, MemberKind::Joining | MemberKind::Leaving));
    if !is_quorum(leader, |other| other != node) {
        let changing = || Verdict::NotNow(vec!["a change of members is under way, and needs the node".to_owned()]);
        return if is_joint { changing() } else { Verdict::TooFewVoters };
    }
    let (mut fit, mut reasons) = (Vec::new(), Vec::new());
    let voters = leader.members.iter().filter(|member| member.node != node && member.kind != MemberKind::Learner);
    for other in voters.map(|member| member.node) {
        let mut troubles = Condition::of(other, nodes, healths).troubles();
        troubles.extend(log_trouble(of_node(nodes, other), leader, committed));
        if let Some(Err(error)) = healths.get(&other)
            && !matches!(error, InspectError::OldRelease)
        {
            troubles.push(format!("its health is unknown: {error}"));
        }
        fit.extend(troubles.is_empty().then_some(other));
        reasons.extend(troubles.iter().map(|trouble| format!("node {other}: {trouble}")));
    }
    let could_lead = |own: &GroupStatus| {
        let reaches = |other| own.members.iter().any(|peer| peer.node == other && peer.connection != Connection::Down);
        is_quorum(leader, |other| fit.contains(&other) && reaches(other))
    };
    if fit.iter().filter_map(|other| of_node(nodes, *other)).any(could_lead) {
        return Verdict::Yes;
    }
    if is_quorum(leader, |other| fit.contains(&other)) {
        reasons.push("the other voters don't reach each other; see `blockraft status`".to_owned());
    }
    Verdict::NotNow(reasons)
}

fn log_trouble(own: Option<&GroupStatus>, leader: &GroupStatus, committed: LogIndex) -> Option<String> {
    let Some(own) = own else { return Some("it doesn't answer".to_owned()) };
    if own.lost_tail.is_some() {
        return Some("its log lost its end, so it gives no vote".to_owned());
    }
    // A new leader's commit index says nothing before an entry of its own term is committed.
    if (own.term, own.leader, own.last_applied.term) != (leader.term, leader.leader, leader.term) {
        return Some("it hasn't caught up with the present leader".to_owned());
    }
    let applied = own.last_applied.index;
    (applied < committed).then(|| format!("it has applied {applied} of {committed} entries"))
}

/// Whether the members that count are a majority of the new voters and of the old voters.
fn is_quorum(leader: &GroupStatus, counts: impl Fn(NodeId) -> bool) -> bool {
    [MemberKind::Joining, MemberKind::Leaving].into_iter().all(|side| {
        let voters = leader.members.iter().filter(|member| [MemberKind::Voter, side].contains(&member.kind));
        voters.clone().count() < 2 * voters.filter(|member| counts(member.node)).count()
    })
}
