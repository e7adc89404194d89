//! Fences a node while a voter of its own configuration reports it as removed.
//!
//! After a forced recovery, the removed members may return as a majority, and only the survivor's refusals tell them
//! that they are superseded. A fenced node exchanges no consensus messages, so it counts towards no quorum, and it
//! acknowledges nothing. It keeps running, because the recovery may be a mistake: the fence is lifted once the reports
//! stop.
//!
//! A healthy cluster makes no false report: a node reports only committed removals, and ids are never reused.
//!
//! If at least half of the voters that the node knows report the removal, `blockraft serve` exits with code 6. If fewer do,
//! and for 15 seconds the node reaches no majority among the others, it exits with code 1. The fence isn't stored.
//!
//! A report counts only if it comes from the voter's configured address, and a recovered node doesn't dial the removed ones.
//! An operator can therefore rehearse a forced recovery on a copy of a volume, and serve the copy at another address.

use core::future::pending;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use blockraft_driver::InForce;
use blockraft_transport::Transport;
use blockraft_types::{Membership, NodeId};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep_until};
use tracing::{info, warn};

/// Whether this node is superseded, according to the other voters.
#[derive(Debug)]
pub struct RemovalFence {
    own: NodeId,
    /// Weak, because the transport's policy holds the fence.
    transport: Weak<dyn Transport>,
    state: Mutex<State>,
    superseded_by: watch::Sender<Option<NodeId>>,
    reported: Notify,
}

#[derive(Debug)]
struct State {
    in_force: Membership,
    /// When each voter's latest report expires.
    expiries: BTreeMap<NodeId, Instant>,
    /// When this node last refused each removed peer.
    refusals: BTreeMap<NodeId, Instant>,
}

impl RemovalFence {
    pub(crate) fn new(own: NodeId, in_force: Membership, transport: &Arc<dyn Transport>) -> Self {
        Self {
            own,
            transport: Arc::downgrade(transport),
            state: Mutex::new(State { in_force, expiries: BTreeMap::new(), refusals: BTreeMap::new() }),
            superseded_by: watch::Sender::new(None),
            reported: Notify::new(),
        }
    }

    /// Records that `by`, dialled at its configured address, has refused this node as removed.
    pub fn report(&self, by: NodeId) {
        self.update(|state| _ = state.expiries.insert(by, Instant::now() + REPORT_LIFETIME));
        self.reported.notify_one();
    }

    /// The voter that reports this node as removed, or the lowest of several.
    #[must_use]
    pub fn superseded_by(&self) -> Option<NodeId> {
        *self.superseded_by.borrow()
    }

    /// Whether the node is fenced.
    #[must_use]
    pub fn is_up(&self) -> bool {
        self.superseded_by().is_some()
    }

    /// Waits until the fence is up, or until it is down.
    pub async fn until(&self, is_up: bool) {
        let mut changes = self.superseded_by.subscribe();
        // `self` owns the sender.
        let _never_closed = changes.wait_for(|by| by.is_some() == is_up).await.is_ok();
    }

    /// Follows the configuration and expires reports, until the driver stops.
    pub async fn maintain(&self, mut memberships: watch::Receiver<InForce>) {
        loop {
            let in_force = memberships.borrow_and_update().membership.clone();
            self.update(|state| state.in_force = in_force);
            let first_expiry = self.state.lock().expiries.values().min().copied();
            let expiry = async {
                match first_expiry {
                    Some(at) => sleep_until(at).await,
                    None => pending().await,
                }
            };
            tokio::select! {
                biased;
                changed = memberships.changed() => if changed.is_err() {
                    return;
                },
                () = self.reported.notified() => {}
                () = expiry => {}
            }
        }
    }

    /// The removed nodes that still run: they keep dialling this node, which refuses them.
    #[must_use]
    pub fn refused_peers(&self) -> Vec<NodeId> {
        let state = self.state.lock();
        state.refusals.iter().filter(|(_, at)| at.elapsed() < REFUSAL_LIFETIME).map(|(node, _)| *node).collect()
    }

    pub(crate) fn record_refusal(&self, node: NodeId) {
        let refusals = &mut self.state.lock().refusals;
        refusals.retain(|_, at| at.elapsed() < REFUSAL_LIFETIME);
        refusals.insert(node, Instant::now());
    }

    /// This node and the peers that it is connected to.
    pub(crate) fn reachable(&self) -> BTreeSet<NodeId> {
        let peers = self.transport.upgrade().map(|transport| transport.peers()).unwrap_or_default();
        peers.iter().filter(|peer| peer.connected.is_some()).map(|peer| peer.node).chain([self.own]).collect()
    }

    fn update(&self, change: impl FnOnce(&mut State)) {
        let (mut state, now) = (self.state.lock(), Instant::now());
        change(&mut state);
        let State { in_force, expiries, .. } = &mut *state;
        expiries.retain(|by, expiry| in_force.is_voter(*by) && now < *expiry);
        let by = expiries.keys().next().copied();
        self.superseded_by.send_if_modified(|known| {
            match (*known, by) {
                (None, Some(peer)) => warn!(node = self.own.0, peer = peer.0, "fenced_as_removed"),
                (Some(peer), None) => info!(node = self.own.0, peer = peer.0, "removal_fence_lifted"),
                _ => {}
            }
            core::mem::replace(known, by) != by
        });
    }
}

/// How long a report counts unless it is repeated. Every dial repeats it, so this must exceed the time between two
/// dials. Over QUIC, that is a pause of up to 2 s, a name lookup that may wait 10 s for dead name servers, and a
/// handshake of up to 5 s, which may have to be tried twice.
pub(crate) const REPORT_LIFETIME: Duration = Duration::from_secs(30);

/// Several times the usual pause between two dials, but short, since the cluster counts as degraded for this long.
const REFUSAL_LIFETIME: Duration = Duration::from_secs(8);

#[cfg(test)]
mod tests;
