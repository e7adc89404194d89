//! Fences a bootstrapped node when a member of an earlier cluster with the same secret dials it.

use core::time::Duration;
use std::sync::Arc;

use blockraft_node::{ActiveMembership, Consistency, Node};
use blockraft_transport::{IdentityPolicy, IdentityRefusal, Peer};
use blockraft_types::{Incarnation, Membership, NodeId};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tracing::error;

use crate::stored_fence;

/// A peer policy that delegates all decisions to another policy, and records the highest peer id.
#[derive(Debug)]
pub(crate) struct PeerIdRecordingPolicy {
    inner: Arc<dyn IdentityPolicy>,
    highest_peer: watch::Sender<NodeId>,
}

impl PeerIdRecordingPolicy {
    pub(crate) fn new(inner: Arc<dyn IdentityPolicy>) -> Self {
        Self { inner, highest_peer: watch::Sender::new(NodeId(0)) }
    }

    pub(crate) fn highest_peer(&self) -> watch::Receiver<NodeId> {
        self.highest_peer.subscribe()
    }
}

impl IdentityPolicy for PeerIdRecordingPolicy {
    fn admit(&self, peer: Peer) -> Result<(), IdentityRefusal> {
        self.highest_peer.send_modify(|highest| *highest = peer.node.max(*highest));
        self.inner.admit(peer)
    }

    fn admit_beside(&self, newcomer: Peer, running: Peer) -> Result<(), IdentityRefusal> {
        self.inner.admit_beside(newcomer, running)
    }

    fn refused_by(&self, node: NodeId, reason: IdentityRefusal) {
        self.inner.refused_by(node, reason);
    }

    fn heeds_removal_by(&self, node: NodeId, incarnation: Incarnation) -> bool {
        self.inner.heeds_removal_by(node, incarnation)
    }
}

/// Fences `node` if a peer connects with a node id that this cluster has never assigned. Stops watching once the
/// membership changes.
///
/// Node ids come from committed configurations, so such a peer belongs to another cluster with the same id. While this
/// cluster still has its `first` members, the other cluster has the longer history. That no longer holds once the
/// membership has changed: after a forced recovery, the other cluster might be the abandoned one.
pub(crate) async fn guard(node: Node, first: Membership, mut highest_peer: watch::Receiver<NodeId>) {
    let has_changed = |in_force: &ActiveMembership| differs(&first, &in_force.membership);
    let mut memberships = node.memberships();
    let unknown_peer = async {
        let peer = highest_peer.wait_for(|peer| *peer >= first.next_id()).await.map(|peer| *peer).ok()?;
        // Catch up with a linearizable read first: the peer's id may be in a configuration that this node hasn't
        // received yet.
        while node.count(Consistency::Linearizable).await.is_err() {
            sleep(RETRY_INTERVAL).await;
        }
        Some(peer)
    };
    let peer = tokio::select! {
        biased;
        () = async { drop(memberships.wait_for(&has_changed).await) } => None,
        peer = unknown_peer => peer,
    };
    let Some(peer) = peer else { return };
    let is_unchanged = timeout(PUBLICATION_TIMEOUT, memberships.wait_for(&has_changed)).await.is_err();
    if is_unchanged && node.superseded_by().is_none() {
        stored_fence::raise(&node, peer).await;
        error!(peer = peer.0, "fenced_as_second_cluster");
    }
}

/// Whether the membership has changed since `first`. Also compares the next node id, because a cluster that has grown
/// and shrunk again has the same members.
fn differs(first: &Membership, current: &Membership) -> bool {
    !current.members().eq(first.members()) || current.next_id() != first.next_id()
}

const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// How long to wait, after a linearizable read, for a new configuration to show up in the node's membership channel.
const PUBLICATION_TIMEOUT: Duration = Duration::from_millis(250);

#[cfg(test)]
mod tests {
    use super::{Incarnation, Membership, NodeId, differs};

    #[test]
    fn a_cluster_that_has_added_and_removed_a_member_is_no_longer_new() {
        let first =
            Membership { voters: [(NodeId(1), Incarnation::from_bytes([1; 16]))].into(), ..Membership::default() };
        assert!(!differs(&first, &first));
        assert!(differs(&first, &Membership { removed_through: Some(NodeId(2)), ..first.clone() }));
    }
}
