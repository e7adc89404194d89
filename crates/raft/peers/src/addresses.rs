//! Keeps the transport's addresses up to date with the membership.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use blockraft_driver::{ActiveMembership, MembershipStatus};
use blockraft_transport::{PeerAddress, Transport};
use blockraft_types::{Membership, NodeId};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use tracing::{info, warn};

/// Keeps the transport's peer addresses in sync with the membership, and disconnects removed nodes, until the driver
/// stops.
///
/// The caller sets the addresses of the `fixed` nodes, and any addresses that no configuration contains.
pub async fn keep_addresses(
    local_id: NodeId,
    mut memberships: watch::Receiver<ActiveMembership>,
    transport: Arc<dyn Transport>,
    fixed: BTreeSet<NodeId>,
) {
    let mut known = BTreeSet::new();
    let mut disconnect_deadlines = BTreeMap::new();
    loop {
        let ActiveMembership { membership, membership_status, .. } = memberships.borrow_and_update().clone();
        set_addresses(local_id, &membership, transport.as_ref(), &fixed);
        known.extend(membership.members().map(|(node, _)| node));
        if membership_status == MembershipStatus::Committed {
            let peers = transport.peers().into_iter().map(|peer| peer.node).chain(known.iter().copied());
            let removed: BTreeSet<NodeId> = peers.filter(|node| membership.is_removed(*node)).collect();
            for node in removed {
                info!(peer = node.0, "peer_removed");
                // Disconnect at once from a node that was removed before this process started, perhaps by a forced
                // recovery. It learns of its removal only when its own dial is refused.
                if !known.remove(&node) && !disconnect_deadlines.contains_key(&node) {
                    transport.set_peer(node, None);
                }
                // Delay the disconnect, because a leader may still be notifying the node of its removal.
                disconnect_deadlines.entry(node).or_insert_with(|| Instant::now() + DISCONNECT_DELAY);
            }
        }
        loop {
            let next = disconnect_deadlines.iter().map(|(node, end)| (*end, *node)).min();
            let changed = match next {
                Some((end, node)) => timeout_at(end, memberships.changed()).await.map_err(|_| node),
                None => Ok(memberships.changed().await),
            };
            match changed {
                Ok(Ok(())) => break,
                Ok(Err(_)) => return,
                Err(overdue) => {
                    disconnect_deadlines.remove(&overdue);
                    transport.set_peer(overdue, None);
                }
            }
        }
    }
}

/// Sets the transport's peer addresses from `membership`, except those of the `fixed` nodes.
pub fn set_addresses(local_id: NodeId, membership: &Membership, transport: &dyn Transport, fixed: &BTreeSet<NodeId>) {
    for (node, address) in membership.addresses.iter().filter(|(node, _)| **node != local_id && !fixed.contains(node)) {
        match address.parse::<PeerAddress>() {
            Ok(address) => transport.set_peer(*node, Some(address)),
            Err(error) => warn!(peer = node.0, error = &error as &dyn std::error::Error, "unusable_address"),
        }
    }
}

/// How long the connection to a removed node is kept: longer than a leader keeps notifying the node of its removal.
const DISCONNECT_DELAY: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests;
