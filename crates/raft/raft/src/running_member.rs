//! A member that is running in its group, and its operations other than proposing commands.

use core::time::Duration;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use blockraft_driver::{DriverHandle, RoleStatus};
use blockraft_log::Anchor;
use blockraft_peers::{MemberChangeError, PeerRequests, ReadIndexRequester, RequestedVoters};
use blockraft_transport::{Peer, PeerAddress, Transport};
use blockraft_types::{
    BootNonce, Incarnation, LogIndex, Membership, MembershipChange, MembershipChangeRefusal, NodeId,
};
use tokio::sync::{broadcast, mpsc, oneshot, watch};
use tokio::time::{sleep, timeout};

use crate::app::App;
use crate::error::{Error, ErrorKind, cause_in_parentheses, unavailable};
use crate::external::store::ExternalStore;
use crate::flusher::StateFlusher;
use crate::health::PeerHealthTracker;
use crate::machine::{AppStateMachine, StateMachineHandle};
use crate::message::TransferFailure;
use crate::outbox::CommitNoticeFilter;
use crate::state::AppState;
use crate::transfer::gate::{SnapshotTransferGate, SnapshotTransferState};
use crate::versions::Version;

pub(crate) struct RunningMember<A: App> {
    pub(crate) driver: DriverHandle<AppStateMachine<A>, SnapshotTransferGate>,
    pub(crate) roles: watch::Receiver<RoleStatus>,
    pub(crate) requests: PeerRequests<AppStateMachine<A>, SnapshotTransferGate>,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) outbox: Arc<CommitNoticeFilter>,
    pub(crate) state: Arc<AppState<A>>,
    pub(crate) transfers: Arc<SnapshotTransferState>,
    pub(crate) read_indexes: mpsc::Sender<ReadIndexRequester>,
    /// Broadcasts each inquiry from a node that has no group yet, with the minimum versions that the node is known to
    /// run.
    pub(crate) newcomers: broadcast::Sender<(Peer, Version)>,
    pub(crate) machine: StateMachineHandle<A>,
    pub(crate) health: PeerHealthTracker,
    pub(crate) request_timeout: Duration,
    pub(crate) boot: BootNonce,
    /// The application's block store, if it has one.
    pub(crate) store: Option<Arc<dyn ExternalStore>>,
    /// Whether the application can restore a snapshot that lists the blocks without their data.
    pub(crate) accepts_lists: bool,
}

impl<A: App> RunningMember<A> {
    pub(crate) fn role(&self) -> RoleStatus {
        *self.roles.borrow()
    }

    pub(crate) fn membership(&self) -> Membership {
        self.driver.memberships().borrow().membership.clone()
    }

    pub(crate) fn is_member(&self, peer: Peer) -> bool {
        self.driver.memberships().borrow().membership.incarnation(peer.node) == Some(peer.incarnation)
    }

    /// Waits, without a timeout, until this member has applied all entries that were committed before the call.
    pub(crate) async fn catch_up(&self) {
        while self.driver.wait_applied(self.read_index().await).await.is_err() {
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Waits, without a timeout, until this member knows all configurations that were committed before the call. Unlike
    /// [`catch_up`](Self::catch_up), it doesn't depend on the state machine.
    pub(crate) async fn refresh_membership(&self) {
        let index = self.read_index().await;
        let mut status = self.driver.watch_status();
        tokio::select! {
            biased;
            // An applied entry is also committed. This branch usually completes first, because the status with the
            // commit index is published only once per tick.
            Ok(_) = self.driver.wait_applied(index) => {}
            _ = status.wait_for(|status| index <= status.commit_index()) => {}
        }
    }

    async fn read_index(&self) -> LogIndex {
        loop {
            let (requester, response) = oneshot::channel();
            if self.read_indexes.send(requester).await.is_ok()
                && let Ok(Ok(index)) = response.await
            {
                return index;
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Writes a snapshot, or syncs the database. `None` if the database has deferred the sync. This call blocks.
    pub(crate) fn save(&self, flusher: &StateFlusher<A>) -> io::Result<Option<Anchor>> {
        let stop = |error: &io::Error| {
            self.driver.fail_member(Arc::new(ErrorKind::Failed.because("syncing the database", error)));
        };
        if flusher.has_database { flusher.try_sync().inspect_err(stop) } else { flusher.snapshot_now().map(Some) }
    }

    /// Adds `node` as a learner, and promotes it once it has caught up.
    pub(crate) async fn add_member(&self, node: NodeId, address: PeerAddress) -> Result<(), Error> {
        let nodes = [node].into();
        let earlier = self.transfer_failures_of(&nodes);
        self.admit(node, &address).await?;
        tokio::select! {
            biased;
            promoted = self.promote(node) => promoted?,
            error = self.next_transfer_failure(&nodes, &earlier) => return Err(error),
        }
        self.until_connected(node, &address).await
    }

    pub(crate) async fn add_learner(&self, node: NodeId, address: PeerAddress) -> Result<(), Error> {
        if self.membership().is_voter(node) {
            let text = format!("member {node} is a voter: call `demote_member` to make it a learner");
            return Err(ErrorKind::Invalid.saying(text));
        }
        self.admit(node, &address).await?;
        self.until_connected(node, &address).await
    }

    /// Records the address of `node`, and makes it a learner unless it is a member.
    async fn admit(&self, node: NodeId, address: &PeerAddress) -> Result<(), Error> {
        let incarnation = self.incarnation_of(node, address).await?;
        let learner = MembershipChange::AddLearner { node, incarnation, address: Some(address.to_string()) };
        self.change(&learner).await.map_err(change_error)
    }

    pub(crate) fn transfer_failures_of(&self, nodes: &BTreeSet<NodeId>) -> Vec<(NodeId, TransferFailure)> {
        nodes.iter().flat_map(|node| self.transfer_failures(*node)).collect()
    }

    pub(crate) async fn next_transfer_failure(
        &self,
        nodes: &BTreeSet<NodeId>,
        earlier: &[(NodeId, TransferFailure)],
    ) -> Error {
        loop {
            if let Some((at, failure)) = self.transfer_failures_of(nodes).iter().find(|found| !earlier.contains(found))
            {
                return ErrorKind::Unavailable.saying(format_args!(
                    "{}; fix the cause and repeat the call, or remove member {}",
                    failure.describe(*at),
                    failure.receiver
                ));
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn promote(&self, node: NodeId) -> Result<(), Error> {
        timeout(self.request_timeout, self.refresh_membership()).await.map_err(|_| unavailable())?;
        self.change_voters(&RequestedVoters::Promote(node)).await
    }

    pub(crate) fn is_connected(&self, node: NodeId) -> bool {
        node == self.driver.node() || self.peers().iter().any(|peer| peer.id == node && peer.connected)
    }

    /// Waits until `node` is connected. A successful membership change doesn't prove that: a wiped member is still in
    /// the configuration, so adding it again doesn't contact it.
    async fn until_connected(&self, node: NodeId, address: &PeerAddress) -> Result<(), Error> {
        let response = async {
            while !self.is_connected(node) {
                sleep(RETRY_PAUSE).await;
            }
        };
        timeout(self.request_timeout, response).await.map_err(|_| {
            let cause = cause_in_parentheses(self.transport.as_ref(), node);
            ErrorKind::Unavailable.saying(format_args!(
                "member {node} is recorded at {address}, but doesn't respond{cause}: start it, with a new id if it has \
                 lost its data"
            ))
        })
    }

    pub(crate) async fn remove_member(&self, node: NodeId) -> Result<(), Error> {
        let removal = MembershipChange::Reconfigure { promote: BTreeSet::new(), remove: [node].into() };
        self.change(&removal).await.map_err(change_error)
    }

    async fn change(&self, change: &MembershipChange) -> Result<(), MemberChangeError> {
        self.requests.change_members(change, self.request_timeout).await.map(drop)
    }

    /// Returns the incarnation of `node`: from the membership, or else from its inquiries as a node without a group. A
    /// member of another group isn't accepted, since it would lose its data.
    async fn incarnation_of(&self, node: NodeId, address: &PeerAddress) -> Result<Incarnation, Error> {
        let membership = self.membership();
        match membership.incarnation(node) {
            Some(incarnation) => return self.check_address(node, incarnation, address).await.map(|()| incarnation),
            None if node < membership.next_id() => {
                return Err(
                    ErrorKind::Invalid.saying(MembershipChangeRefusal::IdUsed { node, next: membership.next_id() })
                );
            }
            None => {}
        }
        let mut newcomers = self.newcomers.subscribe();
        // Remember the peer's current address, to restore it on failure. It may come from the builder's member list, in
        // which case no configuration has it.
        let earlier = self.transport.peers().into_iter().find(|peer| peer.node == node).and_then(|peer| peer.address);
        self.transport.set_peer(node, Some(address.clone()));
        // The application version that the new member needs: the group's, or the one that all members run if that is
        // higher, since the group version may be about to rise to it.
        let needed = || self.health.versions.group().max(self.common_version().app);
        let mut too_old = None;
        let mut refusals = 0;
        let mut protocol = Ok(());
        let inquiry = async {
            while refusals < OLD_INQUIRIES_MAX {
                if let Some((peer, own)) = newcomers.recv().await.ok().filter(|(peer, _)| peer.node == node) {
                    protocol = self.require_protocol(node, own.protocol);
                    protocol.as_ref().ok()?;
                    let version = own.app;
                    if needed() <= version {
                        return Some(peer.incarnation);
                    }
                    too_old = too_old.max(Some(version));
                    refusals += 1;
                }
            }
            None
        };
        let heard = timeout(self.request_timeout, inquiry).await.ok().flatten();
        // If the node didn't respond, take its incarnation from the membership: another caller may have added the node
        // meanwhile.
        let found = match (heard.or_else(|| self.membership().incarnation(node)), too_old) {
            _ if let Err(outdated) = &protocol => Err(outdated.clone()),
            (Some(incarnation), _) => self.check_address(node, incarnation, address).await.map(|()| incarnation),
            // A node with application version 0 sends no version message, but a newer node's messages may just have
            // been lost. So after only a few inquiries without a version, fail with a retryable error.
            (None, Some(0)) if refusals < OLD_INQUIRIES_MAX => Err(ErrorKind::Unavailable.saying(format_args!(
                "member {node} hasn't stated its application version in time: check that it has version {} or later, and \
                 repeat the call",
                needed()
            ))),
            (None, Some(version)) => Err(ErrorKind::Unsupported.saying(format_args!(
                "member {node} runs application version {version}, but the group has reached version {}: upgrade it",
                needed()
            ))),
            (None, None) => Err(ErrorKind::Unavailable.saying(format_args!(
                "no member {node} waits to join at {address}{}: start it on an empty storage, with a list that also names this \
                 member",
                cause_in_parentheses(self.transport.as_ref(), node)
            ))),
        };
        let recorded = || self.membership().addresses.get(&node)?.parse().ok();
        found.inspect_err(|_| self.transport.set_peer(node, earlier.or_else(recorded)))
    }
}

pub(crate) fn change_error(error: MemberChangeError) -> Error {
    let kind = match error {
        MemberChangeError::Refused(_) => ErrorKind::Invalid,
        MemberChangeError::Stopping => ErrorKind::Stopped,
        _ => ErrorKind::Unavailable,
    };
    kind.saying(error)
}

/// The number of messages without a sufficient application version after which a joining node is refused. Fewer aren't
/// conclusive, because the messages with its version may be lost.
const OLD_INQUIRIES_MAX: u32 = 20;

/// The time before a refused request is repeated.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(20);
