//! Whether a cluster works without one of its members.

use std::collections::VecDeque;
use std::time::Duration;

use blockraft_types::{LogIndex, NodeId};
use blockraft_wire::client::{Connection, GroupStatus, MemberKind};
use tokio::time::{Instant, sleep};

use crate::client::Client;
use crate::condition::{Asked, Condition, Healths, healths, is_quorum, of_leader, of_node};
use crate::inspection::InspectError;

/// The answer of [`Client::can_stop`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CanStop {
    /// The verdict.
    pub verdict: StopVerdict,
    /// Other members that were judged by their logs alone, since their release reports neither disk nor copies.
    pub older: Vec<NodeId>,
}

/// Whether a member may stop.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StopVerdict {
    /// The cluster works without the member.
    Yes,
    /// The cluster needs the member now, for at least one reason.
    NotNow(Vec<String>),
    /// The other voters are no majority.
    TooFewVoters,
    /// The node is no member.
    NoMember,
}

impl Client {
    /// Whether the other voters that answer, reach each other, have caught up, have a working disk and lack no copies are
    /// a majority. Waits up to `patience` for a yes.
    ///
    /// The answer reserves nothing: stop one node at a time.
    pub async fn can_stop(&self, node: NodeId, patience: Duration) -> CanStop {
        let began = Instant::now();
        let mut commits = VecDeque::<(Instant, LogIndex)>::new();
        let (verdict, healths) = loop {
            // Under writes, no follower has the leader's commit index of the same moment.
            commits.retain(|(seen, _)| seen.elapsed() < LAG_MAX);
            let is_last = patience <= began.elapsed();
            let nodes = self.status_all().await;
            let healths = healths(self, &nodes).await;
            commits.extend(
                of_leader(&nodes).map(|leader| (Instant::now(), leader.commit_index.max(leader.last_applied.index))),
            );
            match judge(node, &nodes, &healths, commits.front().map_or(LogIndex::ZERO, |(_, index)| *index)) {
                StopVerdict::NotNow(_) if !is_last => sleep(PAUSE).await,
                verdict => break (verdict, healths),
            }
        };

        let older = healths.iter().filter(|(_, health)| matches!(health, Err(InspectError::OldRelease)));
        CanStop { verdict, older: older.map(|(other, _)| *other).filter(|other| *other != node).collect() }
    }
}

/// Judges a stop of `node`. A member has caught up if it has applied `committed`.
fn judge(node: NodeId, nodes: &[Asked], healths: &Healths, committed: LogIndex) -> StopVerdict {
    let Some(leader) = of_leader(nodes) else { return StopVerdict::NotNow(vec!["no leader answers".to_owned()]) };
    if leader.members.iter().all(|member| member.node != node) {
        return StopVerdict::NoMember;
    }
    let is_joint = leader.members.iter().any(|member| matches!(member.kind, MemberKind::Joining | MemberKind::Leaving));
    if !is_quorum(leader, |other| other != node) {
        let changing = || StopVerdict::NotNow(vec!["a change of members is under way, and needs the node".to_owned()]);
        return if is_joint { changing() } else { StopVerdict::TooFewVoters };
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
        return StopVerdict::Yes;
    }
    if is_quorum(leader, |other| fit.contains(&other)) {
        reasons.push("the other voters don't reach each other; see `blockraft status`".to_owned());
    }
    StopVerdict::NotNow(reasons)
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

/// A member has caught up if it has applied what was committed this long ago, and all from before the command.
const LAG_MAX: Duration = Duration::from_secs(5);

const PAUSE: Duration = Duration::from_millis(200);

#[cfg(test)]
mod tests;
