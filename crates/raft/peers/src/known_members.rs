//! Refuses peers that must not participate, and notices when peers refuse this node.
//!
//! These peers are refused despite a valid certificate: a member under another incarnation, a removed member, and one
//! of two processes that run as the same node.

use core::future::pending;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use blockraft_driver::{ActiveMembership, MembershipStatus, RoleStatus};
use blockraft_log::LogState;
use blockraft_transport::{IdentityPolicy, IdentityRefusal, Peer};
use blockraft_types::{Incarnation, LogIndex, Membership, NodeId};
use parking_lot::RwLock;
use thiserror::Error;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tracing::warn;

use crate::clone_detector::ClonedMemberDetector;
use crate::removal_fence::RemovalFence;

/// Checks peers against the active membership and the committed removals.
///
/// Unknown ids are admitted: the handshake proves identity, and only the membership decides who counts towards a
/// quorum.
#[derive(Debug)]
pub struct KnownMembers {
    known: RwLock<KnownMemberships>,
    starts: OnceLock<Arc<ClonedMemberDetector>>,
    fence: OnceLock<Arc<RemovalFence>>,
    /// Which other nodes have refused a connection with this node, why, and when.
    peer_refusals: watch::Sender<RefusalTimes>,
}

/// The time of the latest refusal, by refusing node and reason.
type RefusalTimes = BTreeMap<(NodeId, IdentityRefusal), Instant>;

#[derive(Debug)]
struct KnownMemberships {
    active_membership: Membership,
    /// The newest membership that can't be rolled back.
    committed: Membership,
}

impl KnownMembers {
    /// Starts from a committed membership. An empty one, as before bootstrap, admits all peers.
    #[must_use]
    pub fn new(membership: Membership) -> Self {
        let known = KnownMemberships { active_membership: membership.clone(), committed: membership };
        Self {
            known: RwLock::new(known),
            starts: OnceLock::new(),
            fence: OnceLock::new(),
            peer_refusals: watch::Sender::default(),
        }
    }

    /// Waits until this process must exit because other nodes refuse its identity.
    ///
    /// At most one process may run as a given node, so a single peer's report that a newer process exists is enough. A
    /// report that this node was removed [fences](RemovalFence) the node, but makes it exit only if it has no leader
    /// and the voters that don't report the removal can't elect one. So a majority that was removed by a mistaken
    /// forced recovery keeps running.
    pub async fn exit_reason(&self, mut roles: watch::Receiver<RoleStatus>) -> ExitReason {
        let mut peer_refusals = self.peer_refusals.subscribe();
        let mut stranded_since = None;
        loop {
            let latest = peer_refusals.borrow_and_update().clone();
            if let Some((by, _)) = latest.keys().copied().find(|(_, why)| *why == IdentityRefusal::Superseded) {
                return ExitReason::Superseded { by };
            }
            let undone = self.fence.get().map(|fence| fence.undone_recoveries()).unwrap_or_default();
            let removed_by = &removal_reporters(&latest) - &undone;
            let is_led = roles.borrow_and_update().leader.is_some();
            let verdict = if is_led { None } else { self.check_removal(&removed_by) };
            stranded_since = verdict.map(|_| stranded_since.unwrap_or_else(Instant::now));
            let has_waited = stranded_since.is_some_and(|since| since.elapsed() >= LEADERLESS);
            if let Some(verdict) = verdict.filter(|verdict| has_waited || matches!(verdict, ExitReason::Removed { .. }))
                && self.store_fence(&removed_by)
            {
                return verdict;
            }
            let next_check =
                async { if removed_by.is_empty() { pending().await } else { sleep(CHECK_INTERVAL).await } };
            tokio::select! {
                biased;
                changed = roles.changed() => if changed.is_err() {
                    // The driver has stopped, and the node reports that reason elsewhere, so never return an exit
                    // reason here.
                    return pending().await;
                },
                // The channel can't close, because `self` owns its sender.
                _never_closed = peer_refusals.changed() => {}
                () = next_check => {}
            }
        }
    }

    /// Persists the removal fence, and returns whether the node may exit now. A service manager may restart the node,
    /// so it must not exit while the fence is only in memory.
    fn store_fence(&self, removed_by: &BTreeSet<NodeId>) -> bool {
        let Some(fence) = self.fence.get() else { return true };
        // Pass the reports of this node's removal to the fence, which persists them. The thread that received a report
        // normally does that, but may not have done so yet.
        for by in removed_by {
            fence.report(*by);
        }
        !fence.is_only_in_memory()
    }

    /// Waits until a peer has refused this node as [`IdentityRefusal::OtherIncarnation`], and returns that peer.
    pub async fn refused_as_other_incarnation(&self) -> NodeId {
        self.refused_as(IdentityRefusal::OtherIncarnation).await
    }

    /// Waits until a peer has refused this node for `reason`, and returns that peer.
    pub async fn refused_as(&self, reason: IdentityRefusal) -> NodeId {
        let mut peer_refusals = self.peer_refusals.subscribe();
        loop {
            if let Some((by, _)) = peer_refusals.borrow_and_update().keys().copied().find(|(_, why)| *why == reason) {
                return by;
            }
            // The channel can't close, because `self` owns its sender.
            let _never_closed = peer_refusals.changed().await;
        }
    }

    /// Decides whether a node without a leader must exit, given the nodes that report its removal. Returns `None` if it
    /// could be part of a quorum without those nodes.
    fn check_removal(&self, removed_by: &BTreeSet<NodeId>) -> Option<ExitReason> {
        let by = *removed_by.first()?;
        // Query the transport before locking `known`, to avoid a deadlock: a transport may call this identity policy
        // while it holds its own lock.
        let reachable = self.fence.get().map(|fence| fence.reachable()).unwrap_or_default();
        let active_membership = &self.known.read().active_membership;
        if !active_membership.voters.is_empty() && !is_quorum(active_membership, |voter| !removed_by.contains(voter)) {
            return Some(ExitReason::Removed { by });
        }
        let is_available = |voter: &NodeId| reachable.contains(voter) && !removed_by.contains(voter);
        (!is_quorum(active_membership, is_available)).then_some(ExitReason::PerhapsRemoved { by })
    }

    /// Passes the reports of this node's removal to its fence, including those that arrived during the start.
    pub fn report_removals_to(&self, fence: &Arc<RemovalFence>) {
        // Setting the cell can't fail: this method is called only once, while the node starts.
        let _first = self.fence.set(Arc::clone(fence));
        let peer_refusals = self.peer_refusals.borrow().clone();
        let reports = peer_refusals.into_keys().filter(|(_, why)| *why == IdentityRefusal::Removed);
        reports.for_each(|(by, _)| fence.report(by));
    }

    /// Installs the detector of cloned members. From now on, a peer process is refused if a newer process of the same
    /// node has taken part in consensus.
    pub fn set_clone_detector(&self, starts: Arc<ClonedMemberDetector>) {
        // Setting the cell can't fail: this method is called only once, while the node starts.
        let _first = self.starts.set(starts);
    }

    /// Updates the known membership when a configuration becomes active or is committed. Only new connections are
    /// checked against it.
    pub fn learn(&self, active_membership: &ActiveMembership) {
        let mut known = self.known.write();
        known.active_membership.clone_from(&active_membership.membership);
        if active_membership.membership_status == MembershipStatus::Committed {
            known.committed.clone_from(&active_membership.membership);
        }
    }
}

impl IdentityPolicy for KnownMembers {
    fn admit(&self, peer: Peer) -> Result<(), IdentityRefusal> {
        let known = self.known.read();
        match known.active_membership.incarnation(peer.node) {
            Some(incarnation) if incarnation != peer.incarnation => Err(IdentityRefusal::OtherIncarnation),
            Some(_) if self.starts.get().is_some_and(|starts| starts.is_superseded(peer)) => {
                Err(IdentityRefusal::Superseded)
            }
            Some(_) => Ok(()),
            None if known.committed.is_removed(peer.node) => {
                self.fence.get().inspect(|fence| fence.record_refusal(peer.node));
                Err(IdentityRefusal::Removed)
            }
            None => Ok(()),
        }
    }

    fn admit_beside(&self, newcomer: Peer, running: Peer) -> Result<(), IdentityRefusal> {
        // Refuse the second process if there is no clone detector yet: this node is still starting, so it has received
        // no consensus message from either process.
        let starts = self.starts.get().ok_or(IdentityRefusal::Superseded)?;
        if starts.record_concurrent_process(newcomer, running) || starts.is_superseded(newcomer) {
            Err(IdentityRefusal::Superseded)
        } else {
            Ok(())
        }
    }

    fn refused_by(&self, node: NodeId, reason: IdentityRefusal) {
        let mut is_new = false;
        self.peer_refusals
            .send_modify(|peer_refusals| is_new = peer_refusals.insert((node, reason), Instant::now()).is_none());
        match reason {
            // Only warn: the refusing peer's membership may be outdated, so a single refusal doesn't prove that the
            // cluster knows this node's id under another incarnation.
            IdentityRefusal::OtherIncarnation if is_new => {
                warn!(peer = node.0, "refused_by_peer_that_knows_this_id_with_another_data_directory");
            }
            IdentityRefusal::Removed if is_new => warn!(peer = node.0, "refused_by_peer_as_removed"),
            IdentityRefusal::OtherIncarnation | IdentityRefusal::Removed | IdentityRefusal::Superseded => {}
        }
        if let Some(fence) = self.fence.get().filter(|_| reason == IdentityRefusal::Removed) {
            fence.report(node);
        }
    }

    fn heeds_removal_by(&self, node: NodeId, incarnation: Incarnation) -> bool {
        self.known.read().active_membership.incarnation(node).is_none_or(|known| known == incarnation)
    }
}

/// Returns the initial membership for the [`KnownMembers`] of node `own`: the `applied` one, unless the log has a later
/// one with this node as its only member, as after a forced recovery. Neither of the two can be undone by a log
/// truncation.
///
/// The caller must not dial the nodes that this membership has removed. They would regard a recovered copy of a data
/// directory as a clone.
#[must_use]
pub fn membership_at_start(own: NodeId, applied: (LogIndex, Membership), log: LogState) -> Membership {
    let (index, applied) = applied;
    let alone = log
        .memberships
        .into_iter()
        .rfind(|(at, membership)| index < at.index && membership.members().map(|(member, _)| member).eq([own]));
    alone.map_or(applied, |(_, alone)| alone)
}

/// Returns the nodes that have refused this node as removed within the last `REPORT_IS_CURRENT`.
fn removal_reporters(peer_refusals: &RefusalTimes) -> BTreeSet<NodeId> {
    let reports = peer_refusals.iter().filter(|((_, why), _)| *why == IdentityRefusal::Removed);
    reports.filter(|(_, at)| at.elapsed() < REPORT_IS_CURRENT).map(|((by, _), _)| *by).collect()
}

/// Whether the voters that satisfy the predicate `counts` are a majority, in both halves of a joint configuration.
fn is_quorum(membership: &Membership, counts: impl Fn(&NodeId) -> bool) -> bool {
    let has_majority =
        |half: &BTreeMap<NodeId, Incarnation>| half.len() / 2 < half.keys().filter(|id| counts(id)).count();
    has_majority(&membership.voters) && (!membership.is_joint() || has_majority(&membership.outgoing))
}

/// Why this process must exit, as reported by other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum ExitReason {
    /// This node was removed from the cluster. So many voters report the removal that the remaining ones aren't a
    /// majority.
    #[error(
        "node {by} says that this node was removed from the cluster; to return, add it under a new id, with an empty \
         data directory"
    )]
    Removed {
        /// A node reporting the removal.
        by: NodeId,
    },
    /// Some nodes report that this node was removed. The voters that don't report it would be a majority, but too few
    /// of them have been reachable for a while.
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
        "node {by} says that another process runs as this node, so this data directory is a copy: check that the \
         other process works, then delete the copy"
    )]
    Superseded {
        /// A node that reports that another process runs as this node.
        by: NodeId,
    },
}

/// How long a peer's report that this node was removed is considered in the decision to exit. The removal fence itself
/// doesn't expire. Every dial repeats the report, so this must exceed the time between two dials. Over QUIC, that is a
/// pause of up to 2 s, a name lookup that may wait 10 s for dead name servers, and a handshake of up to 5 s, which may
/// have to be tried twice.
const REPORT_IS_CURRENT: Duration = Duration::from_secs(30);

/// How long a node waits for a leader, or for connections to a quorum, after a report of its removal.
const LEADERLESS: Duration = Duration::from_secs(15);

/// How often a node that is reported as removed checks its connections.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests;
