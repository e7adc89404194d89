//! Waits until a cluster is ready for work.

use std::time::{Duration, Instant};

use blockraft_protocol::health::{HealthState, HealthVerdict};
use blockraft_types::{NodeId, Term};

use crate::commands::status::responses::{QueriedMember, StatusResponses, ask, group};
use crate::connection::ConnectionArguments;
use crate::exit::CommandError;

/// Polls until every node responds and all report the same leader, or with `needs_health` until the cluster is healthy.
///
/// Returns the last responses, and the reason if the cluster isn't ready within `time_max`.
pub(crate) async fn until_ready(
    connection: &ConnectionArguments,
    time_max: Duration,
    needs_health: bool,
) -> Result<(StatusResponses, Option<String>), CommandError> {
    let begun = Instant::now();
    let unmet_condition_of = |statuses: &StatusResponses| match needs_health {
        true => (HealthVerdict::of(&statuses.seen).state != HealthState::Healthy)
            .then(|| "the cluster did not become healthy in time".to_owned()),
        false => unmet_condition(statuses.nodes.iter().map(known)),
    };
    loop {
        let asked = ask(connection).await;
        let is_late = begun.elapsed() >= time_max;
        match asked.map(|statuses| (unmet_condition_of(&statuses), statuses)) {
            Ok((None, statuses)) => return Ok((statuses, None)),
            Ok((unmet_condition, statuses)) if is_late => return Ok((statuses, unmet_condition)),
            Err(failure) if is_late => return Err(failure),
            Ok(_) | Err(_) => tokio::time::sleep(PAUSE).await,
        }
    }
}

/// The leader that a node reports, if any, and the node's term.
type ReportedLeader = (Option<NodeId>, Term);

fn known((member, status): &QueriedMember) -> (NodeId, Option<ReportedLeader>) {
    let group = status.as_ref().ok().and_then(group);
    (member.node, group.map(|group| (group.leader, group.term)))
}

/// Why the cluster isn't ready, or `None` if it is.
fn unmet_condition(responses: impl IntoIterator<Item = (NodeId, Option<ReportedLeader>)>) -> Option<String> {
    let mut agreed = None;
    for (node, known) in responses {
        let Some((leader, term)) = known else {
            return Some(format!("node {node} doesn't respond"));
        };
        let Some(leader) = leader else {
            return Some(format!("node {node} knows no leader"));
        };
        if *agreed.get_or_insert((leader, term)) != (leader, term) {
            return Some("the nodes don't agree on a leader".to_owned());
        }
    }
    None
}

const PAUSE: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests;
