//! The identity policy that a member gives to its transport.
//!
//! Former peers accept the connection of a wiped member in order to tell it that it has lost its data. Two groups that
//! share an id refuse each other in the same way, so only a member that bootstrapped alone stops. Once its group has
//! grown, it stops only while it lists no other member, and only if two peers object, because fewer can't form a quorum
//! without it.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use blockraft_peers::known_members::KnownMembers;
use blockraft_transport::{IdentityPolicy, IdentityRefusal, Peer};
use blockraft_types::{Incarnation, NodeId};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

/// Admits peers according to the membership, and evaluates their refusals of this member.
#[derive(Debug)]
pub(crate) struct MembershipPolicy {
    known: Arc<KnownMembers>,
    /// The member ids whose latest process this member refused as wiped or removed. Such a process may belong to
    /// another group, so it is ignored if it reports this member as removed.
    outsiders: Mutex<BTreeMap<NodeId, IdentityRefusal>>,
    /// The peers that have refused this member because they have a different incarnation on record for its id.
    objectors: watch::Sender<BTreeSet<NodeId>>,
}

impl MembershipPolicy {
    pub(crate) fn new(known: Arc<KnownMembers>) -> Self {
        Self { known, outsiders: Mutex::default(), objectors: watch::Sender::default() }
    }

    /// Waits until `enough` accepts the number of peers that have refused this member's incarnation, and returns one of
    /// those peers.
    pub(crate) async fn objection(&self, enough: impl Fn(usize) -> bool) -> NodeId {
        let mut changes = self.objectors.subscribe();
        loop {
            let objectors = changes.borrow_and_update().clone();
            if let Some(by) = objectors.first().filter(|_| enough(objectors.len())) {
                return *by;
            }
            let _never_closed = changes.changed().await;
        }
    }
}

impl IdentityPolicy for MembershipPolicy {
    fn admit(&self, peer: Peer) -> Result<(), IdentityRefusal> {
        let verdict = self.known.admit(peer);
        let mut outsiders = self.outsiders.lock();
        match verdict {
            Ok(()) => _ = outsiders.remove(&peer.node),
            Err(why) if why != IdentityRefusal::Superseded && outsiders.len() < IDS_MAX => {
                outsiders.insert(peer.node, why);
            }
            Err(_) => {}
        }
        verdict
    }

    fn admit_beside(&self, newcomer: Peer, running: Peer) -> Result<(), IdentityRefusal> {
        self.known.admit_beside(newcomer, running)
    }

    fn refused_by(&self, node: NodeId, reason: IdentityRefusal) {
        if reason == IdentityRefusal::OtherIncarnation {
            self.objectors.send_if_modified(|objectors| objectors.len() < IDS_MAX && objectors.insert(node));
        }
        if reason != IdentityRefusal::Removed || !self.outsiders.lock().contains_key(&node) {
            self.known.refused_by(node, reason);
        }
    }

    fn heeds_removal_by(&self, node: NodeId, incarnation: Incarnation) -> bool {
        let is_heeded = self.known.heeds_removal_by(node, incarnation);
        let mut outsiders = self.outsiders.lock();
        // If this id was refused because a wiped process used it, the real member is now back, so take the id out of
        // `outsiders`. `admit` normally does that, but isn't called for a peer that refuses this member as removed.
        if is_heeded && outsiders.get(&node) == Some(&IdentityRefusal::OtherIncarnation) {
            outsiders.remove(&node);
        }
        is_heeded
    }
}

/// Lets a process with a member's id but another incarnation connect for a while, so that it can be told of the refusal
/// in the greeting that follows the connection.
///
/// A transport reports a refusal only to the end that dialled, and a wiped member that lists only itself dials nobody.
/// Later connections are refused at once, since each would displace a connection of the real member.
#[derive(Debug)]
pub(crate) struct DelayedRefusalPolicy {
    policy: Arc<MembershipPolicy>,
    /// For each member id, the latest process that connected with a different incarnation, and when it first connected.
    met: Mutex<BTreeMap<NodeId, (Peer, Instant)>>,
}

impl DelayedRefusalPolicy {
    pub(crate) fn new(policy: Arc<MembershipPolicy>) -> Self {
        Self { policy, met: Mutex::default() }
    }
}

impl IdentityPolicy for DelayedRefusalPolicy {
    fn admit(&self, peer: Peer) -> Result<(), IdentityRefusal> {
        let verdict = self.policy.admit(peer);
        if verdict != Err(IdentityRefusal::OtherIncarnation) {
            return verdict;
        }
        let mut met = self.met.lock();
        let since =
            met.get(&peer.node).filter(|(last, _)| *last == peer).map_or_else(Instant::now, |(_, since)| *since);
        met.insert(peer.node, (peer, since));
        if since.elapsed() < REDIAL_TIME { Ok(()) } else { verdict }
    }

    fn admit_beside(&self, newcomer: Peer, running: Peer) -> Result<(), IdentityRefusal> {
        self.policy.admit_beside(newcomer, running)
    }

    fn refused_by(&self, node: NodeId, reason: IdentityRefusal) {
        self.policy.refused_by(node, reason);
    }

    fn heeds_removal_by(&self, node: NodeId, incarnation: Incarnation) -> bool {
        self.policy.heeds_removal_by(node, incarnation)
    }
}

/// The maximum number of member ids in each of `outsiders` and `objectors`.
const IDS_MAX: usize = 256;

/// The maximum time that running members need to reconnect to a restarted peer.
pub(crate) const REDIAL_TIME: Duration = Duration::from_secs(5);

#[cfg(test)]
pub(crate) mod tests {
    use core::time::Duration;
    use std::sync::Arc;

    use blockraft_peers::known_members::KnownMembers;
    use blockraft_transport::{IdentityPolicy, IdentityRefusal, Peer};
    use blockraft_types::{BootNonce, Incarnation, Membership, NodeId};
    use tokio::time::timeout;

    use super::MembershipPolicy;

    #[tokio::test(start_paused = true)]
    pub(crate) async fn a_wiped_process_does_not_silence_the_real_members_report_of_a_removal() {
        let node = NodeId(1);
        let [real, wiped] = [1, 2].map(|byte| Incarnation::from_bytes([byte; 16]));
        let mut membership = Membership::default();
        membership.voters.insert(node, real);
        let known = Arc::new(KnownMembers::new(membership));
        let policy = MembershipPolicy::new(Arc::clone(&known));
        let reporter = || timeout(Duration::from_secs(1), known.refused_as(IdentityRefusal::Removed));

        policy.admit(Peer { node, incarnation: wiped, boot: BootNonce(1) }).unwrap_err();
        assert!(!policy.heeds_removal_by(node, wiped));
        policy.refused_by(node, IdentityRefusal::Removed);
        reporter().await.unwrap_err();

        assert!(policy.heeds_removal_by(node, real));
        policy.refused_by(node, IdentityRefusal::Removed);
        assert_eq!(reporter().await, Ok(node));
    }
}
