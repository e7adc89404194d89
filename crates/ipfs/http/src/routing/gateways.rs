//! The gateways of the members. Each member records its own in a reference, so that every replica knows all.

use std::convert::Infallible;
use std::time::Duration;

use axum::http::uri::Authority;
use blockraft_catalog::{Label, ReferenceChange, ReferenceTarget, ReservedReferenceKind};
use blockraft_node::Consistency;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;
use tracing::debug;

use crate::gateway_url::GatewayUrl;
use crate::handler_state::HandlerState;

/// The gateway of another member.
#[derive(Debug)]
pub(crate) struct MemberGateway {
    pub(crate) peer_id: String,
    pub(crate) url: GatewayUrl,
    /// Whether clients on other machines can read without a token.
    pub(crate) is_open: bool,
}

/// A member's gateway as stored in its reference. The host may be an unspecified address, such as `0.0.0.0`.
#[derive(Debug, Serialize, Deserialize)]
struct GatewayRecord {
    #[serde(with = "StoredUrl")]
    url: GatewayUrl,
    is_open: bool,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "GatewayUrl")]
struct StoredUrl {
    host: String,
    port: u16,
    has_tls: bool,
}

/// The address of this node's gateway, as far as the configuration tells.
pub(crate) fn own(served: &HandlerState) -> Option<GatewayUrl> {
    let config = &served.config;
    let has_tls = served.has_tls_at_gateway;
    let bound = config.gateway?;
    config
        .gateway_url
        .clone()
        .or_else(|| Some(GatewayUrl { host: bound.ip().to_string(), port: bound.port(), has_tls }))
}

/// The gateways of the other members that this machine can reach, as far as this replica knows.
pub(crate) async fn others(served: &HandlerState) -> Vec<MemberGateway> {
    let membership = served.node.memberships().borrow().membership.clone();
    let own = served.peer_id();
    let mut gateways = Vec::new();
    for (node, incarnation) in membership.members() {
        let peer_id = served.peer_id_of(node, incarnation);
        let Ok(reference) = served.node.reference(label(&peer_id), Consistency::Local).await else { continue };
        let record = reference.value.and_then(|reference| reference.target.record().ok());
        let Some(GatewayRecord { mut url, is_open }) = record.filter(|_| peer_id != own) else { continue };
        let member = membership.addresses.get(&node).and_then(|address| address.parse::<Authority>().ok());
        let member = member.map(|member| GatewayUrl::of(&member, url.has_tls));
        // A member without an address runs in the same process, and therefore on this machine.
        let is_on_this_machine = member.as_ref().is_none_or(GatewayUrl::is_loopback);
        if url.address().is_some_and(|address| address.is_unspecified()) {
            let Some(member) = member else { continue };
            url.host = member.host;
        }
        if is_on_this_machine || !url.is_loopback() {
            gateways.push(MemberGateway { peer_id, url, is_open });
        }
    }
    gateways
}

/// Keeps this node's gateway record up to date. Nothing is written while the record is correct, or while the node is
/// the only member.
pub(crate) async fn announce(served: &HandlerState) -> Infallible {
    let node = &served.node;
    let config = &served.config;
    let record = own(served).map(|url| GatewayRecord { url, is_open: config.public_reads || config.insecure });
    let target = record.and_then(|record| ReferenceTarget::of_record(&record).ok());
    let name = label(&served.peer_id());
    let mut memberships = node.memberships();
    let mut roles = node.roles();
    loop {
        // Ignore the results: both waits fail only if the node has stopped.
        let _stopped = memberships.wait_for(|in_force| in_force.membership.members().count() > 1).await.is_err();
        let _stopped = roles.wait_for(|role| role.leader.is_some()).await.is_err();
        // Read this node's recorded gateway address from the local replica. If that is stale, the compare-and-swap
        // below is refused, or a later iteration finds the difference.
        if let Ok(known) = node.reference(name.clone(), Consistency::Local).await {
            let expected = known.value.map(|reference| reference.target);
            let change = ReferenceChange { name: name.clone(), expected, target: target.clone() };
            if change.expected != change.target
                && let Err(error) = node.change_reference(change).await
            {
                debug!(%error, "gateway_not_recorded");
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the name of the reference that stores a member's gateway. It includes the peer id, which differs in a
/// restored cluster, whose nodes have other gateways.
fn label(peer_id: &str) -> Label {
    Label::new(format!("{}{peer_id}", ReservedReferenceKind::Gateway.prefix()))
        .expect("a peer id is much shorter than a label may be")
}

/// The pause between two checks of this node's gateway record.
const POLL_INTERVAL: Duration = Duration::from_secs(3);
