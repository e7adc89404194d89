//! The handle to a running driver: cheap to clone, usable from any task or thread.

mod leader_choice;

use core::fmt;
use core::future::Future;
use core::panic::RefUnwindSafe;
use core::sync::atomic::{AtomicU64, Ordering};
use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use blockraft_core::MessageTransitProgress;
use blockraft_core::ready::{ActiveMembership, MembershipChangeOutcome};
use blockraft_transport::{Incoming, Peer};
use blockraft_types::frames::raft::{self, RaftMessage};
use blockraft_types::{GroupId, LogIndex, MembershipChange, Message, NodeId, Term};
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, TryAcquireError, oneshot, watch};
use tracing::{debug, warn};

use crate::change::MembershipChangeError;
use crate::condition::{LeadershipHints, MemberHealthReport};
use crate::gate::AppendGate;
use crate::inbox::{Inbox, InboxItem};
use crate::outbox::SendOutcome;
use crate::proposal::{CommittedProposal, ProposalRejection, ProposeError, Unknown};
use crate::proposals::{PendingProposals, ProposalResponder};
use crate::read::{FollowerReadState, ReadError};
use crate::state_machine::StateMachine;
use crate::status::{DriverStatus, RoleStatus};
use crate::stop::{StopReason, Stopped};

/// A handle to one member of one group.
///
/// When the last handle and all futures of handles are dropped, the driver shuts down as with
/// [`shutdown`](Self::shutdown).
pub struct DriverHandle<SM: StateMachine, G: AppendGate> {
    shared: Arc<SharedDriverState<SM::Output, G::Event>>,
    shutdown_on_drop: Arc<ShutdownOnDrop<SM::Output, G::Event>>,
}

impl<SM: StateMachine, G: AppendGate> DriverHandle<SM, G> {
    pub(crate) fn new(shared: Arc<SharedDriverState<SM::Output, G::Event>>) -> Self {
        let shutdown_on_drop = Arc::new(ShutdownOnDrop { shared: Arc::clone(&shared) });
        Self { shared, shutdown_on_drop }
    }

    /// The member's id.
    #[must_use]
    pub fn node(&self) -> NodeId {
        self.shared.node
    }

    /// The member's group.
    #[must_use]
    pub fn group(&self) -> GroupId {
        self.shared.group
    }

    /// Proposes `body` as one entry, and resolves when the entry is committed and applied on this member.
    ///
    /// Waits while the queue is full ([`DriverConfig`](crate::DriverConfig) has the limits). Proposals that a task
    /// awaits one after the other keep that order in the log; concurrent proposals may enter in any order.
    ///
    /// Dropping the future withdraws a proposal that still waits for capacity. After that, the entry may be committed
    /// all the same, without a response.
    ///
    /// # Errors
    ///
    /// See [`ProposeError`]: only `NotProposed` and `Stopped` say that the entry will never be committed.
    #[doc(alias = "append_entry")]
    pub fn propose(
        &self,
        body: Bytes,
    ) -> impl Future<Output = Result<CommittedProposal<SM::Output>, ProposeError>> + Send + use<SM, G> {
        self.clone().propose_with_backpressure(None, body, None)
    }

    /// Like [`propose`](Self::propose), but the entry enters the log in `term` or never, however long it waits.
    ///
    /// Meant for a command to the leader of that term, if a client may have repeated the command at another leader
    /// since.
    ///
    /// # Errors
    ///
    /// [`ProposalRejection::OtherTerm`] in any other term; otherwise as `propose`.
    pub fn propose_in(
        &self,
        term: Term,
        body: Bytes,
    ) -> impl Future<Output = Result<CommittedProposal<SM::Output>, ProposeError>> + Send + use<SM, G> {
        self.clone().propose_with_backpressure(Some(term), body, None)
    }

    /// Like [`propose_in`](Self::propose_in), but resolves as soon as the entry is committed, without waiting for the
    /// state machine to apply it.
    #[doc(hidden)]
    pub async fn commit_in(&self, term: Term, body: Bytes) -> Result<CommittedProposal<()>, ProposeError>
    where
        SM: StateMachine<Output = ()>,
    {
        self.clone().propose_with_backpressure(Some(term), body, Some(())).await
    }

    async fn propose_with_backpressure(
        self,
        term: Option<Term>,
        body: Bytes,
        at_commit: Option<SM::Output>,
    ) -> Result<CommittedProposal<SM::Output>, ProposeError> {
        let shared = &self.shared;
        shared.check_size(&body)?;
        let permits = shared.wait_for_capacity(body.len()).await?;
        let response = shared.enqueue(term, body, permits, at_commit)?;
        outcome(response).await
    }

    /// Like [`propose`](Self::propose), but a full queue is an error at once instead of a wait.
    ///
    /// # Errors
    ///
    /// [`ProposalRejection::Full`] when the queue is full; otherwise, and later, as `propose`.
    pub fn try_propose(
        &self,
        body: Bytes,
    ) -> Result<
        impl Future<Output = Result<CommittedProposal<SM::Output>, ProposeError>> + Send + use<SM, G>,
        ProposeError,
    > {
        self.shared.check_size(&body)?;
        let permits = self.shared.try_reserve(body.len())?;
        let response = self.shared.enqueue(None, body, permits, None)?;
        let handle = self.clone();
        Ok(async move {
            let outcome = outcome(response).await;
            drop(handle);
            outcome
        })
    }

    /// Requests a membership change, and resolves when the change was started, was refused, or had already been made.
    ///
    /// A started change is completed by this leader or a later one, or abandoned: watch
    /// [`memberships`](Self::memberships) for the outcome. Only a leader can start a change. The call is safe to
    /// repeat, and dropping the future doesn't cancel a submitted request.
    ///
    /// # Errors
    ///
    /// See [`MembershipChangeError`].
    pub fn change_membership(
        &self,
        change: MembershipChange,
    ) -> impl Future<Output = Result<MembershipChangeOutcome, MembershipChangeError>> + Send + use<SM, G> {
        let handle = self.clone();
        async move {
            let (responder, response) = oneshot::channel();
            handle
                .shared
                .inbox
                .push(InboxItem::Change { change, responder })
                .map_err(|_| MembershipChangeError::Stopped)?;
            response.await.unwrap_or(Err(MembershipChangeError::Stopped))
        }
    }

    /// Requests that exactly `voters` vote and all other members are learners, as
    /// [`change_membership`](Self::change_membership) requests other changes.
    ///
    /// `based_on` is the index of the committed configuration that the caller has seen in
    /// [`memberships`](Self::memberships). The request is refused if another one is active.
    ///
    /// # Errors
    ///
    /// See [`MembershipChangeError`].
    pub async fn set_voters(
        &self,
        voters: BTreeSet<NodeId>,
        based_on: LogIndex,
    ) -> Result<MembershipChangeOutcome, MembershipChangeError> {
        let (responder, response) = oneshot::channel();
        self.shared
            .inbox
            .push(InboxItem::SetVoters { voters, based_on, responder })
            .map_err(|_| MembershipChangeError::Stopped)?;
        response.await.unwrap_or(Err(MembershipChangeError::Stopped))
    }

    /// Watches this member's active configuration.
    ///
    /// Only the newest value is kept.
    #[must_use]
    pub fn memberships(&self) -> watch::Receiver<ActiveMembership> {
        self.shared.membership.subscribe()
    }

    /// Returns a read index: a read that runs after this index is applied sees all entries committed before the call
    /// (thesis 6.4).
    ///
    /// Waiting calls share one round of confirmation, which begins after the last of the calls. Only a leader can
    /// confirm an index: other members respond at once with the leader, if known. Dropping the future changes nothing.
    ///
    /// # Errors
    ///
    /// See [`ReadError`].
    pub fn read_index(&self) -> impl Future<Output = Result<LogIndex, ReadError>> + Send + use<SM, G> {
        self.read_index_for(None)
    }

    /// As [`read_index`](Self::read_index), for a follower's read, with the follower's state if known.
    ///
    /// The follower must have captured `follower_read` after the read began. The response needs no round of
    /// confirmation if the follower is in the leader's term, has applied all committed entries, and forms a quorum with
    /// the leader.
    ///
    /// # Errors
    ///
    /// See [`ReadError`].
    pub fn read_index_for(
        &self,
        follower_read: Option<FollowerReadState>,
    ) -> impl Future<Output = Result<LogIndex, ReadError>> + Send + use<SM, G> {
        let handle = self.clone();
        async move {
            let (sender, response) = oneshot::channel();
            handle.shared.inbox.push(InboxItem::Read(follower_read, sender)).map_err(|_| ReadError::Stopped)?;
            response.await.unwrap_or(Err(ReadError::Stopped))
        }
    }

    /// Resolves with the applied index once the state machine has applied the entry at `index`.
    ///
    /// # Errors
    ///
    /// [`Stopped`] if the driver stops before.
    pub fn wait_applied(&self, index: LogIndex) -> impl Future<Output = Result<LogIndex, Stopped>> + Send + use<SM, G> {
        let handle = self.clone();
        async move {
            let mut applied = handle.shared.applied.subscribe();
            let reached = |state: &ApplyProgress| index <= state.index() || matches!(state, ApplyProgress::Ended(_));
            let state = applied.wait_for(reached).await.map_err(|_| Stopped)?;
            if state.index() < index { Err(Stopped) } else { Ok(state.index()) }
        }
    }

    /// The last entry that the state machine has applied. This is current, whereas the index in
    /// [`status`](Self::status) can be a tick old.
    #[must_use]
    pub fn applied_index(&self) -> LogIndex {
        self.shared.applied.borrow().index()
    }

    /// Sends an event to the `AppendGate`.
    ///
    /// The queue has no limit for such events, so the sender must limit them. For data from peers, see
    /// [`gate_message`](Self::gate_message) and [`gate_payload`](Self::gate_payload).
    ///
    /// # Errors
    ///
    /// [`Stopped`].
    pub fn gate(&self, event: G::Event) -> Result<(), Stopped> {
        self.shared.inbox.push(InboxItem::Gate(event)).map_err(|_| Stopped)
    }

    /// As [`gate`](Self::gate), but doesn't wake the driver loop: the event is handled with the next event,
    /// [`wake`](Self::wake) or tick. The order of events is kept.
    ///
    /// # Errors
    ///
    /// [`Stopped`].
    #[doc(hidden)]
    pub fn gate_quietly(&self, event: G::Event) -> Result<(), Stopped> {
        self.shared.inbox.push_quietly(InboxItem::Gate(event)).map_err(|_| Stopped)
    }

    /// Lets the gate handle the events of [`gate_quietly`](Self::gate_quietly) now.
    #[doc(hidden)]
    pub fn wake(&self) {
        self.shared.inbox.wake();
    }

    /// Sends a peer's message of `bytes` bytes to the `AppendGate`.
    ///
    /// Never waits: when too many such messages wait already, the message is dropped, as by a network.
    pub fn gate_message(&self, event: G::Event, bytes: usize) -> SendOutcome {
        if self.shared.inbox.push_gate_message(event, bytes) { SendOutcome::Queued } else { SendOutcome::Dropped }
    }

    /// Sends a peer's payload of `bytes` bytes to the `AppendGate`, once the queue has capacity.
    ///
    /// To apply backpressure to the peer, don't read its next payload until this call returns.
    ///
    /// # Errors
    ///
    /// [`Stopped`].
    pub async fn gate_payload(&self, event: G::Event, bytes: usize) -> Result<(), Stopped> {
        if self.shared.inbox.push_gate_payload(event, bytes).await { Ok(()) } else { Err(Stopped) }
    }

    /// Delivers an event or a frame from [`Transport::receive`](blockraft_transport::Transport::receive).
    ///
    /// Drops input from an incarnation other than the one recorded in the configuration: a node that lost its data must
    /// not vote. Accepts only consensus messages of this group, so if several groups share a transport, deliver a clone
    /// of the input to each.
    ///
    /// Never waits. Returns [`SendOutcome::Queued`] if anything was accepted.
    pub fn deliver(&self, incoming: Incoming) -> SendOutcome {
        let is_taken = match incoming {
            Incoming::Connected(peer) => self.shared.admits(peer) && self.peer_connected(peer.node).is_ok(),
            Incoming::Disconnected(node) => self.peer_disconnected(node).is_ok(),
            Incoming::Message { from, frame } => self.shared.admits(from) && self.shared.push_frame(from.node, frame),
        };
        if is_taken { SendOutcome::Queued } else { SendOutcome::Dropped }
    }

    /// As [`deliver`](Self::deliver), for a decoded message of this group from a peer that has proved its identity.
    pub fn receive_from(&self, from: Peer, message: Message, bodies: Vec<Bytes>) -> SendOutcome {
        let is_taken = self.shared.admits(from) && self.shared.inbox.push_message(from.node, message, bodies);
        if is_taken { SendOutcome::Queued } else { SendOutcome::Dropped }
    }

    /// Reports that a large message of `term`, to or from `peer`, is progressing, which postpones election timeouts.
    ///
    /// Never waits: the report is dropped when too many messages are queued.
    pub fn in_transit(&self, peer: Peer, term: Term, transit: MessageTransitProgress) {
        if self.shared.admits(peer) {
            self.shared.inbox.push_from_peer(InboxItem::InTransit { peer: peer.node, term, transit }, 0);
        }
    }

    /// Watches this member's health report. The value is at most a tick old, but a change of the applied index alone
    /// doesn't wake receivers.
    ///
    /// Send the report to the leader twice a second and after each change, and pass it to
    /// [`take_condition`](Self::take_condition) there.
    #[must_use]
    pub fn condition(&self) -> watch::Receiver<MemberHealthReport> {
        self.shared.condition.subscribe()
    }

    /// Records the [health report](Self::condition) of `peer`, which is valid for three seconds. Never waits.
    ///
    /// A leader whose state machine stays three seconds behind a voter's hands over to that voter. It avoids successors
    /// that lag or are obstructed, and refuses proposals while its quorum depends on a full log.
    pub fn take_condition(&self, peer: Peer, condition: MemberHealthReport) {
        if self.shared.admits(peer) {
            self.shared.inbox.push_from_peer(InboxItem::Condition { from: peer.node, condition }, 0);
        }
    }

    /// Whether `node` has reported to this member that its log is full, or that its state machine has been lagging for
    /// long. The result is at most a tick old.
    #[doc(hidden)]
    #[must_use]
    pub fn is_unfit_to_lead(&self, node: NodeId) -> bool {
        self.shared.unfit.lock().contains(&node)
    }

    /// Reports that the transport has a connection to `peer`.
    ///
    /// # Errors
    ///
    /// [`Stopped`].
    pub fn peer_connected(&self, peer: NodeId) -> Result<(), Stopped> {
        self.shared.inbox.push(InboxItem::PeerConnected(peer)).map_err(|_| Stopped)
    }

    /// Reports that the transport lost the connection to `peer`.
    ///
    /// # Errors
    ///
    /// [`Stopped`].
    pub fn peer_disconnected(&self, peer: NodeId) -> Result<(), Stopped> {
        self.shared.inbox.push(InboxItem::PeerDisconnected(peer)).map_err(|_| Stopped)
    }

    /// Asks a leader to hand leadership to the voter `to`.
    ///
    /// Watch [`roles`](Self::roles) to see whether the handover happens; the core gives up after an election timeout.
    ///
    /// # Errors
    ///
    /// [`Stopped`].
    pub fn transfer_leadership(&self, to: NodeId) -> Result<(), Stopped> {
        self.shared.inbox.push(InboxItem::Transfer { to }).map_err(|_| Stopped)
    }

    /// The member's state, at most a tick old.
    #[must_use]
    pub fn status(&self) -> DriverStatus {
        self.shared.status.borrow().clone()
    }

    /// Watches the member's status, which is updated at most once per tick, and only if it has changed.
    #[must_use]
    pub fn watch_status(&self) -> watch::Receiver<DriverStatus> {
        self.shared.status.subscribe()
    }

    /// Watches the role, term and leader.
    ///
    /// Only the newest value is kept. A new term is published before this member sends a vote in that term.
    #[must_use]
    pub fn roles(&self) -> watch::Receiver<RoleStatus> {
        self.shared.role.subscribe()
    }

    /// Stops the driver, and resolves when the driver's threads have exited.
    ///
    /// A leader first tries to transfer leadership, for a limited time, and refuses proposals meanwhile. The state
    /// machine is flushed. Committed entries that it hasn't begun to apply within two seconds are applied after the
    /// next start instead. Dropping the future doesn't cancel the shutdown.
    pub fn shutdown(&self) -> impl Future<Output = StopReason> + Send + use<SM, G> {
        // The driver may have stopped already.
        let _ = self.shared.inbox.push(InboxItem::Shutdown);
        self.stopped()
    }

    /// Stops the driver at once with [`StopReason::GateFailed`], for an `AppendGate` whose storage has failed: a member
    /// that can't keep payloads must not continue to lead.
    pub fn fail_gate(&self, source: Arc<dyn core::error::Error + Send + Sync>) {
        // The driver may have stopped already.
        let _ = self.shared.inbox.push(InboxItem::Failed(StopReason::GateFailed { source }));
    }

    /// Stops the driver at once with [`StopReason::MemberUnfit`], without a handover, for a member that can't be
    /// trusted with a vote.
    pub fn fail_member(&self, source: Arc<dyn core::error::Error + Send + Sync>) {
        // The driver may have stopped already.
        let _ = self.shared.inbox.push(InboxItem::Failed(StopReason::MemberUnfit { source }));
    }

    /// Resolves with the reason when the driver has stopped.
    ///
    /// Every reason but [`StopReason::Shutdown`] should end the process.
    pub fn stopped(&self) -> impl Future<Output = StopReason> + Send + use<SM, G> {
        let shared = Arc::clone(&self.shared);
        async move {
            let mut stop = shared.stop.subscribe();
            let reason = stop.wait_for(Option::is_some).await.ok().and_then(|reason| reason.clone());
            reason.unwrap_or(StopReason::Shutdown)
        }
    }
}

impl<SM: StateMachine, G: AppendGate> Clone for DriverHandle<SM, G> {
    fn clone(&self) -> Self {
        Self { shared: Arc::clone(&self.shared), shutdown_on_drop: Arc::clone(&self.shutdown_on_drop) }
    }
}

impl<SM: StateMachine, G: AppendGate> fmt::Debug for DriverHandle<SM, G> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DriverHandle").field("node", &self.node()).field("group", &self.group()).finish_non_exhaustive()
    }
}

/// The state shared by the handles, the loop and the apply thread.
pub(crate) struct SharedDriverState<O, E> {
    pub(crate) node: NodeId,
    pub(crate) group: GroupId,
    pub(crate) inbox: Arc<Inbox<O, E>>,
    /// How many times input was refused because the sender's incarnation didn't match the configuration.
    pub(crate) refusals: AtomicU64,
    pub(crate) capacity: ProposalCapacity,
    pub(crate) proposals: Mutex<PendingProposals<ProposalResponder<O>>>,
    pub(crate) status: watch::Sender<DriverStatus>,
    pub(crate) role: watch::Sender<RoleStatus>,
    pub(crate) membership: watch::Sender<ActiveMembership>,
    pub(crate) condition: watch::Sender<MemberHealthReport>,
    pub(crate) unfit: Mutex<Vec<NodeId>>,
    pub(crate) choice: Mutex<LeadershipHints>,
    pub(crate) applied: watch::Sender<ApplyProgress>,
    /// Set when the loop exits: the deadline for applying queued entries. Remaining entries are applied after the next
    /// start.
    pub(crate) apply_deadline: OnceLock<Instant>,
    pub(crate) stop: watch::Sender<Option<StopReason>>,
}

// Each update leaves the shared state consistent, so it may be used after a panic.
impl<O, E> RefUnwindSafe for SharedDriverState<O, E> {}

/// Limits the number and size of proposals that aren't applied yet.
#[derive(Debug)]
pub(crate) struct ProposalCapacity {
    pub(crate) proposals: Arc<Semaphore>,
    pub(crate) bytes: Arc<Semaphore>,
    /// Maximum size of a single proposal's body.
    pub(crate) bytes_max: u32,
}

/// The state machine's applied index, and whether it still runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ApplyProgress {
    /// The state machine has applied this entry and is still running.
    Running(LogIndex),
    /// The state machine has applied this entry and stopped.
    Ended(LogIndex),
}

impl ApplyProgress {
    pub(crate) const fn index(self) -> LogIndex {
        match self {
            Self::Running(index) | Self::Ended(index) => index,
        }
    }
}

impl<O, E> SharedDriverState<O, E> {
    /// Whether to accept input from `peer`: false if the configuration records a different incarnation for its id. A
    /// node outside the configuration is accepted, because it may be the leader of a newer one, and its vote isn't
    /// counted.
    fn admits(&self, peer: Peer) -> bool {
        let named = self.membership.borrow().membership.incarnation(peer.node);
        if named.is_none_or(|named| named == peer.incarnation) {
            return true;
        }
        let times = self.refusals.fetch_add(1, Ordering::Relaxed) + 1;
        if times.is_power_of_two() {
            let remedy = "the peer's data directory isn't that member's: remove the member, add the peer with a new id";
            warn!(node = self.node.0, peer = peer.node.0, times, remedy, "ignored_other_incarnation");
        }
        false
    }

    /// Decodes `frame` and queues its messages for this group. Returns whether any message was queued.
    fn push_frame(&self, from: NodeId, frame: Bytes) -> bool {
        let messages = raft::decode(frame).inspect_err(|error| debug!(peer = from.0, %error, "ignored_frame"));
        let mut is_taken = false;
        for RaftMessage { group, message, bodies } in messages.into_iter().flatten() {
            is_taken |= group == self.group && self.inbox.push_message(from, message, bodies);
        }
        is_taken
    }

    fn check_size(&self, body: &Bytes) -> Result<(), ProposeError> {
        let bytes = body.len() as u64;
        let bytes_max = u64::from(self.capacity.bytes_max);
        if bytes > bytes_max {
            return Err(self.not_proposed(ProposalRejection::TooLarge { bytes, bytes_max }));
        }
        Ok(())
    }

    async fn wait_for_capacity(&self, bytes: usize) -> Result<[OwnedSemaphorePermit; 2], ProposeError> {
        let closed = |_| ProposeError::Stopped;
        let proposal = Arc::clone(&self.capacity.proposals).acquire_owned().await.map_err(closed)?;
        let bytes = Arc::clone(&self.capacity.bytes).acquire_many_owned(bytes as u32).await.map_err(closed)?;
        Ok([proposal, bytes])
    }

    fn try_reserve(&self, bytes: usize) -> Result<[OwnedSemaphorePermit; 2], ProposeError> {
        let full = |error| match error {
            TryAcquireError::NoPermits => self.not_proposed(ProposalRejection::Full),
            TryAcquireError::Closed => ProposeError::Stopped,
        };
        let proposal = Arc::clone(&self.capacity.proposals).try_acquire_owned().map_err(full)?;
        let bytes = Arc::clone(&self.capacity.bytes).try_acquire_many_owned(bytes as u32).map_err(full)?;
        Ok([proposal, bytes])
    }

    fn enqueue(
        &self,
        term: Option<Term>,
        body: Bytes,
        permits: [OwnedSemaphorePermit; 2],
        at_commit: Option<O>,
    ) -> Result<ProposalReceiver<O>, ProposeError> {
        let (sender, response) = oneshot::channel();
        let responder = ProposalResponder { response: sender, permits: Some(permits), at_commit };
        self.inbox.push(InboxItem::Propose { term, body, responder }).map_err(|_| ProposeError::Stopped)?;
        Ok(response)
    }

    fn not_proposed(&self, reason: ProposalRejection) -> ProposeError {
        ProposeError::NotProposed { reason, leader: self.role.borrow().leader }
    }
}

type ProposalReceiver<O> = oneshot::Receiver<Result<CommittedProposal<O>, ProposeError>>;

async fn outcome<O>(response: ProposalReceiver<O>) -> Result<CommittedProposal<O>, ProposeError> {
    // If the loop drops the responder without a response, it has panicked. That may have happened before or after the
    // entry was written, so the outcome is unknown.
    response.await.unwrap_or(Err(ProposeError::Unknown { reason: Unknown::Stopped }))
}

/// Shuts the driver down when the last handle is gone.
struct ShutdownOnDrop<O, E> {
    shared: Arc<SharedDriverState<O, E>>,
}

impl<O, E> Drop for ShutdownOnDrop<O, E> {
    fn drop(&mut self) {
        let _ = self.shared.inbox.push(InboxItem::Shutdown);
    }
}
