//! The cluster's health verdict and the members' reports, for the web page.

use blockraft_protocol::client::{Connection, MemberReport};
use blockraft_protocol::health::{ClusterObservations, HealthVerdict, NodeNames, member_problems};
use blockraft_types::NodeId;
use serde_json::{Value, json};

pub(super) fn describe(seen: &ClusterObservations, names: &NodeNames) -> Value {
    let verdict = HealthVerdict::of(seen).with_names(names.clone());
    let problems =
        verdict.findings().into_iter().map(|(node, text)| json!({ "node": node.map(|node| node.0), "text": text }));
    json!({
        "verdict": verdict.state.as_str(),
        "detail": verdict.detail(),
        "tolerates": verdict.tolerates,
        "problems": problems.collect::<Vec<_>>(),
        "next_step": verdict.next_step,
    })
}

/// Adds `report` to a member's object, and `error` if there is no report.
pub(super) fn add_report(seen: &ClusterObservations, node: NodeId, member: &mut Value) {
    member["report"] = json!(seen.report(node).and_then(|report| describe_report(seen, report)));
    member["error"] = json!(match seen.of(node).map(|it| &it.report) {
        Some(Ok(_)) => None,
        Some(Err(_)) | None => member_problems(seen, node).first().map(|problem| problem.kind.to_string()),
    });
}

fn describe_report(seen: &ClusterObservations, report: &MemberReport) -> Option<Value> {
    let group = report.group()?;
    let health = report.health?;
    let committed = seen.newest()?.group()?.commit_index;
    let reaches = group.members.iter().filter(|member| member.connection == Connection::Up).map(|member| member.node.0);
    Some(json!({
        "role": group.role.to_string(),
        "term": group.term.0,
        "leader": group.leader.map(|leader| leader.0),
        "release": report.status.release,
        "commit": group.commit_index.0,
        "applied": group.last_applied.index.0,
        "lag": committed.0.saturating_sub(group.last_applied.index.0),
        "blocks": group.blocks,
        "bytes": group.block_bytes,
        "reaches": reaches.collect::<Vec<_>>(),
        "uptime_ms": report.status.uptime_ms,
        "free_bytes": health.free_bytes,
        "store": health.store.as_str(),
        "damaged": health.damaged,
        "repaired": health.repaired,
        "unrepairable": health.unrepairable,
        "lacks_copies": health.lacks_copies,
        "last_scrub": health.last_scrub,
    }))
}
