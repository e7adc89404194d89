//! Quorum arithmetic for health checks. During a membership change, both the old and the new voters need a majority.

use crate::client::{Connection, GroupStatus, MemberKind};
use blockraft_types::NodeId;

/// Returns how many of the voters selected by `counts` can fail while the rest are still a majority; `None` if they
/// already aren't one.
pub(crate) fn spare_voters(view: &GroupStatus, counts: impl Fn(NodeId) -> bool) -> Option<usize> {
    let spare = |side| {
        let voters = view.members.iter().filter(|member| [MemberKind::Voter, side].contains(&member.kind));
        let majority = voters.clone().count() / 2 + 1;
        voters.filter(|member| counts(member.node)).count().checked_sub(majority)
    };
    Some(spare(MemberKind::Joining)?.min(spare(MemberKind::Leaving)?))
}

/// Whether the members selected by `counts` include a majority of the new voters and of the old voters.
pub(crate) fn is_quorum(view: &GroupStatus, counts: impl Fn(NodeId) -> bool) -> bool {
    spare_voters(view, counts).is_some()
}

pub(crate) fn voters(view: &GroupStatus) -> impl Iterator<Item = NodeId> {
    view.members.iter().filter(|member| member.kind != MemberKind::Learner).map(|member| member.node)
}

pub(crate) fn is_member(view: &GroupStatus, node: NodeId) -> bool {
    view.members.iter().any(|member| member.node == node)
}

/// Whether the node that reported `view` is connected to `node`, or is `node` itself.
pub(crate) fn reaches(view: &GroupStatus, node: NodeId) -> bool {
    view.members.iter().any(|member| member.node == node && member.connection != Connection::Down)
}

pub(crate) fn follows(own: &GroupStatus, view: &GroupStatus) -> bool {
    (own.term, own.leader) == (view.term, view.leader)
}
