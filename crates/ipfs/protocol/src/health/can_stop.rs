//! Decides whether a member can be stopped without reducing the cluster's availability.

use blockraft_types::{LogIndex, NodeId, Role};

use crate::client::{GroupStatus, MemberKind};
use crate::health::diagnosis::{member_problems, misses_packed_blocks};
use crate::health::keys::{first_and_count, unreplicated_keys};
use crate::health::names::NodeNames;
use crate::health::observation::ClusterObservations;
use crate::health::problem::{HealthProblem, ProblemKind};
use crate::health::quorum::{is_member, is_quorum, reaches, voters};

/// Whether a member may stop.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CanStopDecision {
    /// The member can stop: everything that works now also works without it.
    Yes,
    /// The cluster currently needs the member. Contains at least one reason.
    NotNow(Vec<String>),
    /// Stopping the member would lose the quorum: the other voters aren't a majority.
    TooFewVoters,
    /// The node isn't a member.
    NoMember,
}

/// The last entry that the leader knows to be committed; `None` without a report from a leader.
#[must_use]
pub fn committed(seen: &ClusterObservations) -> Option<LogIndex> {
    leader(seen).map(|leader| leader.commit_index.max(leader.last_applied.index))
}

/// Decides whether `node` can stop. It can if a majority remains of voters that are healthy, have applied `committed`
/// and can reach each other.
///
/// Problems that stopping `node` can't make worse are ignored: blocks that all voters are missing, and full disks if
/// writes don't depend on `node`. The only holder of an IPNS key must wait until another member has fetched it.
///
/// While writes are running, followers always trail the leader's current commit index, so pass an earlier result of
/// [`committed`](fn@committed).
#[must_use]
pub fn can_stop(seen: &ClusterObservations, node: NodeId, committed: LogIndex) -> CanStopDecision {
    can_stop_named(seen, node, committed, &NodeNames::default())
}

/// As [`can_stop()`], with the members' names in the reasons.
#[must_use]
pub fn can_stop_named(
    seen: &ClusterObservations,
    node: NodeId,
    committed: LogIndex,
    names: &NodeNames,
) -> CanStopDecision {
    let Some(leader) = leader(seen) else { return CanStopDecision::NotNow(vec!["no leader responds".to_owned()]) };
    if !is_member(leader, node) {
        return CanStopDecision::NoMember;
    }
    let is_joint = leader.members.iter().any(|member| matches!(member.kind, MemberKind::Joining | MemberKind::Leaving));
    if !is_quorum(leader, |other| other != node) {
        let changing =
            || CanStopDecision::NotNow(vec!["a membership change is under way, and needs the node".to_owned()]);
        return if is_joint { changing() } else { CanStopDecision::TooFewVoters };
    }
    if let Some(keys) = first_and_count(&unreplicated_keys(seen, leader, node)) {
        let reason = format!(
            "only {} has the key of {keys}; another member needs a swarm to fetch it, see `blockraft key list`",
            names.label(node)
        );
        return CanStopDecision::NotNow(vec![reason]);
    }
    let accepts_full = !is_needed_for_space(seen, leader, node);
    let accepts_lost = all_lack_the_same(seen, leader);
    let counts = |problem: &&HealthProblem| {
        let is_accepted = (accepts_full && matches!(problem.kind, ProblemKind::DiskFull(_)))
            || (accepts_lost && matches!(problem.kind, ProblemKind::Unrepairable(_)));
        !is_accepted
    };
    let mut fit = Vec::new();
    let mut reasons = Vec::new();
    for other in voters(leader).filter(|other| *other != node) {
        let label = names.label(other);
        let mut own: Vec<String> =
            member_problems(seen, other).iter().filter(counts).map(|it| it.describe(names)).collect();
        if misses_packed_blocks(seen, other) {
            own.push(format!(
                "{label} can't use the bucket, and may need the local copies of {}; see `blockraft bucket status`",
                names.label(node)
            ));
        }
        if seen.report(other).and_then(|report| report.health).is_some_and(|health| health.is_shutting_down) {
            own.push(format!("{label} is shutting down"));
        }
        if own.is_empty() {
            own.extend(lag(seen.group(other), leader, committed).map(|lag| format!("{label} {lag}")));
        }
        fit.extend(own.is_empty().then_some(other));
        reasons.extend(own);
    }
    let could_lead = |own: &GroupStatus| is_quorum(leader, |other| fit.contains(&other) && reaches(own, other));
    if fit.iter().filter_map(|other| seen.group(*other)).any(could_lead) {
        return CanStopDecision::Yes;
    }
    if is_quorum(leader, |other| fit.contains(&other)) {
        reasons.push("the other voters don't reach each other; see `blockraft status`".to_owned());
    }
    CanStopDecision::NotNow(reasons)
}

fn leader(seen: &ClusterObservations) -> Option<&GroupStatus> {
    seen.view().filter(|view| view.role == Role::Leader)
}

/// Whether `node` has free disk space, and the voters with free disk space form a majority.
fn is_needed_for_space(seen: &ClusterObservations, leader: &GroupStatus, node: NodeId) -> bool {
    let has_space = |voter| !member_problems(seen, voter).iter().any(|it| matches!(it.kind, ProblemKind::DiskFull(_)));
    has_space(node) && is_quorum(leader, has_space)
}

/// Whether all voters are missing exactly the same blocks. Compares digests rather than counts: with equal counts, each
/// voter might still have the blocks that another is missing.
fn all_lack_the_same(seen: &ClusterObservations, leader: &GroupStatus) -> bool {
    let mut digests = voters(leader).map(|voter| seen.report(voter)?.health?.unrepairable_digest);
    digests.next().flatten().is_some_and(|first| digests.all(|digest| digest == Some(first)))
}

/// Describes how a voter lags behind `committed`, or returns `None` if it has caught up. Even a lag too small to be a
/// health problem may include a write that only the stopping member and the leader have.
fn lag(own: Option<&GroupStatus>, leader: &GroupStatus, committed: LogIndex) -> Option<String> {
    let Some(own) = own else { return Some("has not reported its log".to_owned()) };
    // Require an applied entry of the leader's term: until one is committed, a new leader's commit index may be stale.
    if own.last_applied.term != leader.term {
        return Some("has not caught up with the current leader".to_owned());
    }
    let applied = own.last_applied.index;
    (applied < committed).then(|| format!("has applied {applied} of {committed} entries"))
}
