//! Fences a node once a voter of its own configuration has reported it as removed.
//!
//! After a forced recovery, the removed members may return as a majority, and only the survivor's refusals tell them
//! that they are superseded. A fenced node exchanges no consensus messages, so it counts towards no quorum, and it
//! acknowledges nothing. If the survivor stops responding, the removal still stands, so the fence is
//! [stored](crate::fence_file), and a running node never lifts it. To undo a mistaken recovery, the operator has the
//! fence file deleted before a start, and the reporting voter is [recorded](crate::lifted_fence_file).
//!
//! A healthy cluster makes no false report, however far the reporter lags: a node reports only committed removals, and a
//! new id is higher than all removed ones. Four kinds of reports are ignored, because they may come from a recovery
//! that doesn't concern this node:
//!
//! - A report from another address than the voter's. A recovered node doesn't dial the removed ones, so an operator can
//!   rehearse a forced recovery on a copy of a volume, and serve the copy at another address.
//! - A report from a node that isn't a voter, such as a former member whose old disk was recovered.
//! - A report to a new member whose log hasn't reached its own addition. The voters that it knows may have left long ago.
//! - A report from a voter whose recovery the operator has undone, until that voter accepts a connection again. It then runs
//!   on a disk without the recovery, and a later recovery of it is a new one.
//!
//! If at least half of the voters that the node knows report the removal, `blockraft serve` exits with code 6. If fewer do,
//! and for 15 seconds the node reaches no majority among the others, it exits with code 1. It never exits before the fence is stored.

use core::fmt;
use core::future::pending;
use core::pin::pin;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Weak};

use blockraft_driver::ActiveMembership;
use blockraft_transport::Transport;
use blockraft_types::{Membership, NodeId};
use parking_lot::Mutex;
use tokio::sync::{SetOnce, watch};
use tokio::time::{Instant, sleep};
use tracing::warn;

use crate::{fence_file, lifted_fence_file};

/// Keeps this node out of consensus once another voter has reported it as removed.
#[derive(Debug)]
pub struct RemovalFence {
    own: NodeId,
    /// Weak to avoid a reference cycle: the transport's identity policy owns a reference to this fence.
    transport: Weak<dyn Transport>,
    state: Mutex<RemovalFenceState>,
    superseded_by: Arc<SetOnce<NodeId>>,
    /// The function that writes the fence file; `None` once the file has been written.
    unwritten: Mutex<Option<PendingFileWrite>>,
    undone_writer: Mutex<Option<UndoneRemovalWriter>>,
}

#[derive(Debug)]
struct RemovalFenceState {
    active_membership: Membership,
    /// When this node last refused each removed peer.
    refusals: BTreeMap<NodeId, Instant>,
    /// The voters whose forced recovery the operator has undone.
    undone: BTreeSet<NodeId>,
}

struct PendingFileWrite {
    write: Box<WriteFile>,
    has_failed: bool,
}

type WriteFile = dyn Fn(&[u8]) -> io::Result<()> + Send;

impl fmt::Debug for PendingFileWrite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PendingFileWrite").field("has_failed", &self.has_failed).finish_non_exhaustive()
    }
}

struct UndoneRemovalWriter(Box<WriteFile>);

impl fmt::Debug for UndoneRemovalWriter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("UndoneRemovalWriter")
    }
}

impl RemovalFence {
    pub(crate) fn new(own: NodeId, active_membership: Membership, transport: &Arc<dyn Transport>) -> Self {
        Self {
            own,
            transport: Arc::downgrade(transport),
            state: Mutex::new(RemovalFenceState {
                active_membership,
                refusals: BTreeMap::new(),
                undone: BTreeSet::new(),
            }),
            superseded_by: Arc::default(),
            unwritten: Mutex::default(),
            undone_writer: Mutex::default(),
        }
    }

    /// Restores the [`stored`](fence_file::decode) fence of an earlier run. Call this before the driver starts, and
    /// before any removal is reported.
    ///
    /// `write` must replace the fence file durably. It blocks the caller of [`report`](Self::report), since a node may
    /// exit right after the report. It is never called again after a success.
    pub fn restore(&self, stored: Option<NodeId>, write: impl Fn(&[u8]) -> io::Result<()> + Send + 'static) {
        if let Some(by) = stored {
            self.raise(by);
            warn!(node = self.own.0, peer = by.0, "fenced_as_removed");
        } else {
            *self.unwritten.lock() = Some(PendingFileWrite { write: Box::new(write), has_failed: false });
        }
    }

    /// Restores the [`stored`](lifted_fence_file::decode) voters whose forced recovery was undone, so that their
    /// reports of this node's removal are ignored. Call this when you call [`restore`](Self::restore).
    ///
    /// `write` must durably replace the file that lists these voters.
    pub fn restore_undone(&self, stored: BTreeSet<NodeId>, write: impl Fn(&[u8]) -> io::Result<()> + Send + 'static) {
        self.state.lock().undone = stored;
        *self.undone_writer.lock() = Some(UndoneRemovalWriter(Box::new(write)));
    }

    /// The voters whose reports of this node's removal are ignored, because the operator has undone their forced
    /// recovery.
    #[must_use]
    pub fn undone_recoveries(&self) -> BTreeSet<NodeId> {
        self.state.lock().undone.clone()
    }

    /// Records that `by`, dialled at its configured address, has refused this node as removed.
    pub fn report(&self, by: NodeId) {
        let counts = {
            let state = self.state.lock();
            state.active_membership.is_voter(by)
                && self.own < state.active_membership.next_id()
                && !state.undone.contains(&by)
        };
        let is_new = counts && self.raise(by);
        self.store();
        if is_new {
            warn!(node = self.own.0, peer = by.0, "fenced_as_removed");
        }
    }

    /// The first voter that has reported this node as removed.
    #[must_use]
    pub fn superseded_by(&self) -> Option<NodeId> {
        self.superseded_by.get().copied()
    }

    /// The cell behind [`superseded_by`](Self::superseded_by). Unlike the fence, it keeps no file open.
    #[must_use]
    pub fn superseded_by_cell(&self) -> Arc<SetOnce<NodeId>> {
        Arc::clone(&self.superseded_by)
    }

    /// Whether the node is fenced.
    #[must_use]
    pub fn is_up(&self) -> bool {
        self.superseded_by().is_some()
    }

    /// Waits until the node is fenced if `is_up` is true, or unfenced if it is false. A running node never leaves the
    /// fenced state.
    pub async fn until(&self, is_up: bool) {
        if is_up {
            self.superseded_by.wait().await;
        } else if self.is_up() {
            pending::<()>().await;
        }
    }

    /// Keeps the fence's copy of the membership up to date, and retries a failed write of the fence file, until the
    /// driver stops.
    pub async fn maintain(&self, mut memberships: watch::Receiver<ActiveMembership>) {
        // Retry the write on a timer rather than at the next removal report: the reporting voter may be down by the
        // time the disk works again.
        let mut retries = pin!(async {
            self.until(true).await;
            while self.is_only_in_memory() {
                sleep(RETRY_INTERVAL).await;
                self.store();
            }
            pending::<()>().await;
        });
        let mut returns = pin!(async {
            while self.has_undone_member() {
                sleep(RETRY_INTERVAL).await;
                self.forget_returned_voters();
            }
            pending::<()>().await;
        });
        loop {
            let active_membership = memberships.borrow_and_update().membership.clone();
            self.state.lock().active_membership = active_membership;
            tokio::select! {
                biased;
                changed = memberships.changed() => if changed.is_err() {
                    return;
                },
                () = &mut retries => {}
                () = &mut returns => {}
            }
        }
    }

    fn has_undone_member(&self) -> bool {
        let state = self.state.lock();
        state.undone.iter().any(|node| !state.active_membership.is_removed(*node))
    }

    /// Stops ignoring removal reports from voters that are connected again. A voter that still had its forced recovery
    /// would refuse this node, so a connected one runs on a disk without that recovery.
    fn forget_returned_voters(&self) {
        let undone = self.undone_recoveries();
        let left = &undone - &self.reachable();
        if left != undone {
            let bytes = lifted_fence_file::encode(&left);
            self.state.lock().undone = left;
            let _repeated_after_the_next_start = self.undone_writer.lock().as_ref().map(|file| (file.0)(&bytes));
        }
    }

    /// Whether a restart would lift the fence, because it hasn't been written to the fence file yet.
    pub(crate) fn is_only_in_memory(&self) -> bool {
        self.is_up() && self.unwritten.lock().is_some()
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

    /// Fences this node because voter `by` reported its removal. Returns true if it wasn't fenced before.
    fn raise(&self, by: NodeId) -> bool {
        self.superseded_by.set(by).is_ok()
    }

    /// Writes the fence file, if this node is fenced and the file hasn't been written yet.
    fn store(&self) {
        let mut unwritten = self.unwritten.lock();
        let (Some(by), Some(file)) = (self.superseded_by(), unwritten.as_mut()) else { return };
        match (file.write)(&fence_file::encode(by)) {
            Ok(()) => *unwritten = None,
            Err(_) if file.has_failed => {}
            Err(error) => {
                file.has_failed = true;
                warn!(node = self.own.0, error = &error as &dyn std::error::Error, "fence_not_stored");
            }
        }
    }
}

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// How long a removed node counts as still running after this node last refused its connection. That is several times
/// the usual pause between two dials, but short, since the cluster counts as degraded for this long.
const REFUSAL_LIFETIME: Duration = Duration::from_secs(8);

#[cfg(test)]
mod tests;
