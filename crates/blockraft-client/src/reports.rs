//! Collects the members' reports for the rules of [`blockraft_protocol::health`].

use std::time::{Duration, UNIX_EPOCH};

use blockraft_protocol::client::{Consistency, GroupStatus, MemberReport, NodeStatus};
use blockraft_protocol::health::{ClockOffset, ClusterObservations, MissingReportReason, NodeObservation};
use blockraft_types::{NodeId, Role};
use futures::future::join_all;
use tokio::time::timeout;

use crate::client::Client;
use crate::config::MemberAddress;
use crate::status::StatusError;
use crate::unavailable::MemberFailureKind;

/// A member with its response.
pub type QueriedMember = (MemberAddress, Result<NodeStatus, StatusError>);

/// Requests a health report from each node that returned its status.
pub async fn reports(client: &Client, nodes: &[QueriedMember]) -> ClusterObservations {
    let observe = async |(member, status): &QueriedMember| {
        let observation = match status {
            Ok(status) => report_of(client, member.node, status).await,
            Err(error) => NodeObservation::new(member.node, Err(why_silent(error))),
        };
        NodeObservation { address: Some(member.address.to_string()), ..observation }
    };
    ClusterObservations { members: join_all(nodes.iter().map(&observe)).await, has_read_failed: false }
}

/// As [`reports`], but also tries a linearizable read if the health verdict depends on whether one succeeds.
pub async fn observe(client: &Client, nodes: &[QueriedMember]) -> ClusterObservations {
    let mut seen = reports(client, nodes).await;
    if seen.needs_read() {
        let read = timeout(READ_TIMEOUT, client.list(None, 1, Consistency::Linearizable)).await;
        seen.has_read_failed = !matches!(read, Ok(Ok(_)));
    }
    seen
}

async fn report_of(client: &Client, node: NodeId, status: &NodeStatus) -> NodeObservation {
    let now = || UNIX_EPOCH.elapsed().unwrap_or_default();
    let sent = now();
    match client.report_of(node).await {
        Ok(report) => {
            NodeObservation { clock: ClockOffset::of(&report, sent, now()), ..NodeObservation::new(node, Ok(report)) }
        }
        Err(error) => {
            let report = MemberReport::new(status.clone());
            NodeObservation { incomplete: Some(error.to_string()), ..NodeObservation::new(node, Ok(report)) }
        }
    }
}

fn why_silent(error: &StatusError) -> MissingReportReason {
    let StatusError::Unreachable(unreachable) = error else { return MissingReportReason::Unreachable(None) };
    match &unreachable.failure {
        MemberFailureKind::OtherNode { found: NodeId(0) } => MissingReportReason::NotAdmitted,
        // Give no cause for a plain timeout: the other members' reports may explain it better.
        MemberFailureKind::Connecting | MemberFailureKind::NoResponse => MissingReportReason::Unreachable(None),
        failure => MissingReportReason::Unreachable(Some(failure.to_string())),
    }
}

/// The status of one node, if the node responded.
#[must_use]
pub fn of_node(nodes: &[QueriedMember], node: NodeId) -> Option<&GroupStatus> {
    group(nodes.iter().find(|(member, _)| member.node == node)?.1.as_ref().ok()?)
}

/// Whether the node claims to lead.
#[must_use]
pub fn leads(status: &Result<NodeStatus, StatusError>) -> bool {
    status.as_ref().ok().and_then(group).is_some_and(|group| group.role == Role::Leader)
}

/// The leader's status; if several nodes claim to lead, that of the latest term.
#[must_use]
pub fn of_leader(nodes: &[QueriedMember]) -> Option<&GroupStatus> {
    let leading = nodes.iter().filter(|(_, status)| leads(status));
    leading.filter_map(|(_, status)| group(status.as_ref().ok()?)).max_by_key(|group| group.term)
}

/// The status of the node's Raft group. A node currently has only one.
#[must_use]
pub fn group(status: &NodeStatus) -> Option<&GroupStatus> {
    status.groups.first()
}

const READ_TIMEOUT: Duration = Duration::from_secs(3);
