//! The state of the cluster as this node sees it, for the web page: members, lag, space, certificates, bucket and swarm.

pub(crate) mod bucket;
mod health;
mod owners;
mod swarm;

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Extension, Router};
use blockraft_catalog::Label;
use blockraft_catalog::ReservedReferenceKind;
use blockraft_catalog::dump::LAST_BACKUP;
use blockraft_node::{Consistency, Node, QuorumSafetyMargin, Status, StoreStatus};
use blockraft_protocol::health::{ClusterObservations, HealthVerdict, catalog_fault};
use blockraft_types::NodeId;
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::caller::Caller;
use crate::gateway_url::GatewayUrl;
use crate::handler_state::{HandlerState, HttpConfig};
use crate::token::TokenScope;

pub(crate) fn routes() -> Router<Arc<HandlerState>> {
    Router::new().route("/overview", get(overview)).route("/page/owners", get(owners::list))
}

async fn overview(State(served): State<Arc<HandlerState>>, Extension(caller): Extension<Caller>) -> Response {
    let node = &served.node;
    let time_max = served.config.response_timeouts.catalog;
    let (health, last_backup, cluster, is_expiry_paused) = tokio::join!(
        node.health(),
        last_backup(node, time_max),
        node.cluster_health(),
        timeout(time_max, node.is_pin_expiry_paused())
    );
    let seen = if caller.may(TokenScope::Admin) {
        cluster.observations.clone()
    } else {
        cluster.observations.without_causes()
    };
    let status = node.status();
    let applied = status.last_applied().index;
    let ends = node.certificate_ends();
    let mut body = json!({
        "release": env!("CARGO_PKG_VERSION"),
        "cluster": status.identity.cluster.to_string(),
        "node": status.node().0,
        "role": status.role().to_string(),
        "term": status.term().0,
        "leader": status.leader().map(|leader| leader.0),
        "gateway": gateway(&served.config),
        "blocks": status.catalog.blocks,
        "bytes": status.catalog.bytes,
        "free_bytes": health.free_bytes,
        "damaged": health.damaged,
        "repaired": health.repaired,
        "unrepairable": health.unrepairable,
        "lacks_copies": health.lacks_copies,
        "last_scrub": health.last_scrub,
        "last_backup": last_backup,
        "snapshot_blocks": health.snapshot_blocks,
        "store": store_word(status.exchange.store),
        "behind": status.commit_index().0.saturating_sub(applied.0),
        "lost_tail": status.driver.core.lost_tail.is_some(),
        "spare_voter": has_spare_voter(node, &cluster.verdict),
        "certificate_ends": ends.map(|ends| ends.node.as_secs()),
        "authority_ends": ends.map(|ends| ends.authority.as_secs()),
        "insecure": served.config.insecure,
        "members": members(&served, &status, &seen),
    });
    body["health"] = health::describe(&seen, &served.member_names.borrow().clone().into_iter().collect());
    body["pin_expiry_paused"] = json!(matches!(is_expiry_paused, Ok(Ok(true))));
    body["backup_lacks_keys"] = json!(backup_lacks_keys(node, time_max).await);
    body["catalog_alarm"] = json!(catalog_fault(&seen));
    if let Some(bucket) = bucket::describe(&node.bucket_status(), &caller) {
        body["bucket"] = bucket;
    }
    if let Some(swarm) = swarm::describe(node, &caller) {
        body["swarm"] = swarm;
    }
    ([(header::CONTENT_TYPE, "application/json"), (header::CACHE_CONTROL, "no-store")], body.to_string())
        .into_response()
}

/// Returns `true` if writes would survive one more voter failure, or if the cluster is too small to tolerate any.
/// `None` except on the leader.
pub(crate) fn has_spare_voter(node: &Node, verdict: &HealthVerdict) -> Option<bool> {
    node.reserve().map(|reserve| match reserve {
        QuorumSafetyMargin::Impossible => true,
        QuorumSafetyMargin::Enough => verdict.tolerates > 0,
        QuorumSafetyMargin::Short { .. } => false,
    })
}

/// Whether the last backup left IPNS or peer keys out.
async fn backup_lacks_keys(node: &Node, time_max: Duration) -> bool {
    let Ok(label) = Label::new(ReservedReferenceKind::BackupLacksKeys.prefix()) else { return false };
    matches!(timeout(time_max, node.reference(label, Consistency::Local)).await, Ok(Ok(read)) if read.value.is_some())
}

/// The time of the last backup, in seconds since 1970.
pub(crate) async fn last_backup(node: &Node, time_max: Duration) -> Option<u64> {
    let read = timeout(time_max, node.reference(Label::new(LAST_BACKUP).ok()?, Consistency::Local)).await;
    read.ok()?.ok()?.value?.target.record().ok()
}

/// The gateway for links of the page; `None` if the gateway is off, or if links would need a token.
fn gateway(config: &HttpConfig) -> Option<String> {
    let address = config.gateway.filter(|_| !config.public_shared)?;
    let is_loopback = address.ip().is_loopback();
    let scheme = if config.tls.is_some() && !is_loopback { "https" } else { "http" };
    let url = config.gateway_url.as_ref().map_or_else(|| format!("{scheme}://{address}"), GatewayUrl::origin);
    (is_loopback || config.public_reads || config.insecure).then_some(url)
}

/// Returns a one-word description of the state of the node's block store.
pub(crate) const fn store_word(store: StoreStatus) -> &'static str {
    match store {
        StoreStatus::Working => "working",
        StoreStatus::Full => "full",
        StoreStatus::Stalled => "stalled",
        StoreStatus::Poisoned => "failed",
    }
}

/// The members, in the order of their ids. Only the leader knows the lag.
fn members(served: &HandlerState, status: &Status, seen: &ClusterObservations) -> Vec<Value> {
    let full = served.node.full_members();
    let names = served.member_names.borrow().clone();
    let membership = &status.driver.core.membership;
    let mut ids: Vec<NodeId> = membership.voters.keys().chain(membership.outgoing.keys()).copied().collect();
    ids.extend(membership.learners.keys());
    ids.sort_unstable();
    ids.dedup();
    let member = |id: NodeId| {
        let peer = status.peers.iter().find(|peer| peer.node == id);
        let lag = status.lags().iter().find(|lag| lag.node == id);
        let address = membership.addresses.get(&id).cloned();
        let kind = match (membership.voters.contains_key(&id), membership.outgoing.contains_key(&id)) {
            (true, _) => "voter",
            (false, true) => "leaving",
            (false, false) => "learner",
        };
        let is_connected = peer.is_some_and(|peer| peer.connected.is_some());
        let release = seen.report(id).map(|report| report.status.release.as_str());
        let mut member = json!({
            "node": id.0,
            "name": names.get(&id),
            "release": if id == status.node() { Some(env!("CARGO_PKG_VERSION")) } else { release },
            "kind": kind,
            "full": full.contains(&id),
            "address": address.or_else(|| Some(peer?.address.as_ref()?.to_string())),
            "connected": id == status.node() || is_connected,
            "round_trip_ms": peer.and_then(|peer| peer.path).map(|path| path.round_trip.as_secs_f64() * 1e3),
            "lag_entries": lag.map(|lag| lag.entries),
            "lag_bytes": lag.map(|lag| lag.bytes),
        });
        health::add_report(seen, id, &mut member);
        member
    };
    ids.into_iter().map(member).collect()
}
