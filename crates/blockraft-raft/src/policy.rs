//! The policy that a member gives to its transport.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_peers::known_members::KnownMembers;
use blockraft_transport::{IdentityPolicy, IdentityRefusal, Peer};
use blockraft_types::NodeId;
use parking_lot::Mutex;
use tokio::time::Instant;

/// Lets a process with a member's id and other data connect for a while, so that the greeting can refuse it.
///
/// A transport reports a refusal only to the end that dialled, and a wiped member that lists only itself dials nobody.
/// Later connections are refused at once, since each would displace a connection of the real member.
#[derive(Debug)]
pub(crate) struct LatePolicy {
    known: Arc<KnownMembers>,
    /// By member: the last such process, and its first connection.
    met: Mutex<BTreeMap<NodeId, (Peer, Instant)>>,
}

impl LatePolicy {
    pub(crate) fn new(known: Arc<KnownMembers>) -> Self {
        Self { known, met: Mutex::default() }
    }
}

impl IdentityPolicy for LatePolicy {
    fn admit(&self, peer: Peer) -> Result<(), IdentityRefusal> {
        let verdict = self.known.admit(peer);
        if verdict != Err(IdentityRefusal::OtherIncarnation) {
            return verdict;
        }
        let mut met = self.met.lock();
        let since =
            met.get(&peer.node).filter(|(last, _)| *last == peer).map_or_else(Instant::now, |(_, since)| *since);
        met.insert(peer.node, (peer, since));
        if since.elapsed() < REDIAL_TIME { Ok(()) } else { verdict }
    }

    fn refused_by(&self, node: NodeId, reason: IdentityRefusal) {
        self.known.refused_by(node, reason);
    }
}

/// Running members reach a restarted peer within this time.
pub(crate) const REDIAL_TIME: Duration = Duration::from_secs(5);
