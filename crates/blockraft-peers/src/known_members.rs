//! Refuses peers that must not take part, and notices refusals of this node.
//!
//! Refused despite a valid certificate are a member under another incarnation, a removed member, and the earlier of two
//! processes that run as the same node.

use core::future::pending;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use blockraft_driver::{InForce, RoleStatus, Standing};
use blockraft_transport::{IdentityPolicy, IdentityRefusal, Peer};
use blockraft_types::{Membership, NodeId};
use parking_lot::RwLock;
use thiserror::Error;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tracing::warn;

use crate::heard_starts::HeardStarts;

/// Judges peers by the membership in force and by the committed removals.
///
/// Unknown ids are admitted: the handshake proves identity, and only the membership decides who is counted.
#[derive(Debug)]
pub struct KnownMembers {
    known: RwLock<Known>,
    starts: OnceLock<Arc<HeardStarts>>,
    /// The refusals of this node by other nodes.
    judgements: watch::Sender<Judgements>,
}

/// The time of the latest refusal, by refusing node and reason.
type Judgements = BTreeMap<(NodeId, IdentityRefusal), Instant>;

#[derive(Debug)]
struct Known {
    in_force: Membership,
    /// The newest membership that can't be rolled back.
    committed: Membership,
}

impl KnownMembers {
    /// Starts from a committed membership. An empty one, as before formation, admits all peers.
    #[must_use]
    pub fn new(membership: Membership) -> Self {
        let known = Known { in_force: membership.clone(), committed: membership };
        Self { known: RwLock::new(known), starts: OnceLock::new(), judgements: watch::Sender::default() }
    }

    /// Waits until this process must end because other nodes refuse its identity.
    ///
    /// Of two processes of one node at most one may run, so a single report of a later process is enough. Reports of a
    /// removal count only while this node neither leads nor hears a leader: after a forced recovery, the survivor takes
    /// all other members for removed, although they may be a running majority.
    pub async fn disowned(&self, mut roles: watch::Receiver<RoleStatus>) -> Disowned {
        let mut judgements = self.judgements.subscribe();
        let mut leaderless_since = None;
        loop {
            let now = Instant::now();
            let is_led = roles.borrow_and_update().leader.is_some();
            leaderless_since = if is_led { None } else { leaderless_since.or(Some(now)) };
            let leaderless = leaderless_since.map(|since| now.duration_since(since));
            if let Some(said) = self.believed(&judgements.borrow_and_update(), leaderless, now) {
                return said;
            }
            let patience =
                leaderless.and_then(|leaderless| LEADERLESS.checked_sub(leaderless)).filter(|left| !left.is_zero());
            let patience_ends = async {
                match patience {
                    Some(left) => sleep(left).await,
                    None => pending().await,
                }
            };
            tokio::select! {
                biased;
                changed = roles.changed() => if changed.is_err() {
                    // The node has stopped, and reports the reason itself.
                    return pending().await;
                },
                // `self` owns the sender.
                _never_closed = judgements.changed() => {}
                () = patience_ends => {}
            }
        }
    }

    /// Waits until a peer has refused this node as [`IdentityRefusal::OtherIncarnation`], and returns that peer.
    pub async fn taken_for_another(&self) -> NodeId {
        self.refused_as(IdentityRefusal::OtherIncarnation).await
    }

    /// Waits until a peer has refused this node for `reason`, and returns that peer.
    pub async fn refused_as(&self, reason: IdentityRefusal) -> NodeId {
        let mut judgements = self.judgements.subscribe();
        loop {
            if let Some((by, _)) = judgements.borrow_and_update().keys().copied().find(|(_, why)| *why == reason) {
                return by;
            }
            // `self` owns the sender.
            let _never_closed = judgements.changed().await;
        }
    }

    fn believed(&self, judgements: &Judgements, leaderless: Option<Duration>, now: Instant) -> Option<Disowned> {
        let by = |reason| judgements.iter().filter(move |((_, why), _)| *why == reason).map(|((by, _), at)| (*by, *at));
        if let Some((by, _)) = by(IdentityRefusal::Superseded).next() {
            return Some(Disowned::Superseded { by });
        }
        let leaderless = leaderless?;
        // Older reports may be from before the last leader. Peers repeat a refusal at each attempt to connect.
        let lately = by(IdentityRefusal::Removed).filter(|(_, at)| now.duration_since(*at) <= LEADERLESS);
        let removed_by: BTreeSet<NodeId> = lately.map(|(by, _)| by).collect();
        let known = self.known.read();
        let voters = &known.committed.voters;
        let by = *removed_by.first()?;
        let others = voters.keys().filter(|voter| !removed_by.contains(voter)).count();
        if !voters.is_empty() && !known.committed.is_joint() && others <= voters.len() / 2 {
            return Some(Disowned::Removed { by });
        }
        (LEADERLESS <= leaderless).then_some(Disowned::PerhapsRemoved { by })
    }

    /// From now on, refuses a process if a later process of the same node has taken part in consensus.
    pub fn judge_starts_by(&self, starts: Arc<HeardStarts>) {
        // A node is assembled once.
        let _first = self.starts.set(starts);
    }

    /// Adopts a configuration that came into force or was committed. Only new connections are judged by it.
    pub fn learn(&self, in_force: &InForce) {
        let mut known = self.known.write();
        known.in_force.clone_from(&in_force.membership);
        if in_force.standing == Standing::Committed {
            known.committed.clone_from(&in_force.membership);
        }
    }
}

impl IdentityPolicy for KnownMembers {
    fn admit(&self, peer: Peer) -> Result<(), IdentityRefusal> {
        let known = self.known.read();
        match known.in_force.incarnation(peer.node) {
            Some(incarnation) if incarnation != peer.incarnation => Err(IdentityRefusal::OtherIncarnation),
            Some(_) if self.starts.get().is_some_and(|starts| starts.is_superseded(peer)) => {
                Err(IdentityRefusal::Superseded)
            }
            Some(_) => Ok(()),
            None if known.committed.is_removed(peer.node) => Err(IdentityRefusal::Removed),
            None => Ok(()),
        }
    }

    fn refused_by(&self, node: NodeId, reason: IdentityRefusal) {
        let mut is_new = false;
        self.judgements.send_modify(|judgements| is_new = judgements.insert((node, reason), Instant::now()).is_none());
        match reason {
            // The peer may be behind: a single refusal doesn't prove that members vote with another data directory.
            IdentityRefusal::OtherIncarnation if is_new => {
                warn!(peer = node.0, "refused_by_peer_that_knows_this_id_with_another_data_directory");
            }
            IdentityRefusal::Removed if is_new => warn!(peer = node.0, "refused_by_peer_as_removed"),
            IdentityRefusal::OtherIncarnation | IdentityRefusal::Removed | IdentityRefusal::Superseded => {}
        }
    }
}

/// Why this process must end, as reported by other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Disowned {
    /// The node was removed: the voters that don't report the removal are no majority.
    #[error(
        "node {by} says that this node was removed from the cluster; to return, add it under a new id, with an empty \
         data directory"
    )]
    Removed {
        /// A node reporting the removal.
        by: NodeId,
    },
    /// Some nodes report a removal. The others could elect a leader, but haven't for a while.
    #[error(
        "node {by} says that this node was removed from the cluster, and this node hears no leader; keep its data \
         directory, and start it again if the leader still lists it as a member"
    )]
    PerhapsRemoved {
        /// A node reporting the removal.
        by: NodeId,
    },
    /// Another process serves as this node.
    #[error(
        "node {by} says that another process runs as this node; one of the two data directories is a copy of the \
         other: delete the copy"
    )]
    Superseded {
        /// A node reporting the other process.
        by: NodeId,
    },
}

/// How long a node waits for a leader after a report of its removal. A running majority elects a leader earlier, even
/// on slow disks.
const LEADERLESS: Duration = Duration::from_secs(15);

#[cfg(test)]
mod tests;
