//! Requests to the leader: forwarded commands, read indexes, membership changes.
//!
//! A forwarded batch is sent once, with the leader's term, and is refused in any other term. Every request id includes
//! the node's incarnation and boot nonce, so a response to an earlier process finds no caller.

use core::fmt;
use core::pin::pin;
use core::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use core::task::{Context, Waker};
use core::time::Duration;
use std::sync::Arc;

use blockraft_driver::change::MembershipChangeError;
use blockraft_driver::read::ReadError as DriverReadError;
use blockraft_driver::status::RoleStatus;
use blockraft_driver::{ActiveMembership, AppendGate, DriverHandle, MembershipChangeOutcome, StateMachine};
use blockraft_transport::{Peer, Transport};
use blockraft_types::frames::frame::EncodeError;
use blockraft_types::frames::node::{
    self, ChangeMembersRequest, ChangeMembersResult, ForwardRequest, ForwardResult, NodeMessage, ProposalRejection,
    ReadIndex, ReadIndexResult, ReadRequesterState,
};
use blockraft_types::{
    GroupId, LogIndex, MembershipChange, MembershipChangeRefusal, NodeId, RemoteRequestId, Role, Term,
};
use bytes::Bytes;
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, sleep, timeout};
use tracing::debug;

use crate::parts::MessagePartKind;
use crate::pending_requests::PendingRequests;
use crate::removal_fence::RemovalFence;
use crate::response_time::ResponseTimeEstimate;
use crate::rollback_guard::RollbackGuard;

/// Sends requests to the leader, and [responds](Self::take) to the requests of other nodes.
pub struct PeerRequests<SM: StateMachine, G: AppendGate> {
    pub(crate) shared: Arc<SharedPeerRequests<SM, G>>,
}

pub(crate) struct SharedPeerRequests<SM: StateMachine, G: AppendGate> {
    pub(crate) own: Peer,
    pub(crate) group: GroupId,
    pub(crate) driver: DriverHandle<SM, G>,
    pub(crate) memberships: watch::Receiver<ActiveMembership>,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) rollback_guard: Arc<RollbackGuard>,
    /// Forwarded batches that await a response, keyed by request counter and by the node that they were sent to.
    pub(crate) forwards: PendingRequests<(u64, NodeId), ForwardResult>,
    pub(crate) read_indexes: PendingRequests<(u64, NodeId), ReadIndexResult>,
    pub(crate) changes: PendingRequests<(u64, NodeId), ChangeMembersResult>,
    pub(crate) voter_changes: PendingRequests<(u64, NodeId), Option<MembershipChangeRefusal>>,
    /// Limits how many read index and membership change requests from peers are served concurrently.
    pub(crate) serving: Arc<Semaphore>,
    /// Limits how many batches forwarded by peers are served concurrently. They have their own limit because they wait
    /// for the state machine, and must not starve the other requests.
    pub(crate) serving_forwards: Arc<Semaphore>,
    pub(crate) request_timeout: Duration,
    counter: AtomicU64,
    response_time: ResponseTimeEstimate,
    /// The number of read index requests that have timed out since the last response to one.
    timeouts: AtomicU32,
}

impl<SM: StateMachine, G: AppendGate> PeerRequests<SM, G> {
    /// Creates the request handler, which sends over the transport of `rollback_guard`.
    ///
    /// A forwarded batch waits at most `request_timeout` for its response.
    #[must_use]
    pub fn new(driver: DriverHandle<SM, G>, rollback_guard: Arc<RollbackGuard>, request_timeout: Duration) -> Self {
        let shared = SharedPeerRequests {
            own: rollback_guard.own,
            group: rollback_guard.group,
            memberships: driver.memberships(),
            driver,
            transport: Arc::clone(&rollback_guard.transport),
            rollback_guard,
            forwards: PendingRequests::default(),
            read_indexes: PendingRequests::default(),
            changes: PendingRequests::default(),
            voter_changes: PendingRequests::default(),
            serving: Arc::new(Semaphore::new(SERVING_MAX)),
            serving_forwards: Arc::new(Semaphore::new(SERVING_MAX)),
            request_timeout,
            counter: AtomicU64::new(1),
            response_time: ResponseTimeEstimate::default(),
            timeouts: AtomicU32::new(0),
        };
        Self { shared: Arc::new(shared) }
    }

    /// The driver of this node.
    #[must_use]
    pub fn driver(&self) -> &DriverHandle<SM, G> {
        &self.shared.driver
    }

    /// The removal fence. While this node is fenced, it sends no request to the leader, and confirms no request of
    /// another node.
    #[must_use]
    pub fn removal_fence(&self) -> &Arc<RemovalFence> {
        &self.shared.rollback_guard.fence
    }

    /// Accepts no further requests from other nodes, which then try elsewhere.
    ///
    /// Waits for the responses to accepted requests, for `time_limit` at most.
    pub async fn finish(&self, time_limit: Duration) {
        let all = u32::try_from(SERVING_MAX).unwrap_or(u32::MAX);
        let SharedPeerRequests { serving, serving_forwards, .. } = &*self.shared;
        let response = async { tokio::join!(serving.acquire_many(all), serving_forwards.acquire_many(all)) };
        let _responded_or_late = timeout(time_limit, response).await;
        serving.close();
        serving_forwards.close();
    }

    /// Whether this node issued the request id `ticket` since its last start.
    pub(crate) fn asked(&self, ticket: RemoteRequestId) -> bool {
        let Peer { incarnation, boot, .. } = self.shared.own;
        ticket.incarnation == incarnation && ticket.boot == boot
    }

    /// Forwards a batch of commands to the `leader` of `term`, once, and returns the response.
    ///
    /// `permit` is dropped when the batch should no longer hold up other batches.
    ///
    /// # Errors
    /// Why no response came. The batch may be committed all the same.
    pub async fn forward(
        &self,
        leader: NodeId,
        term: Term,
        commands: Bytes,
        repeat: RetrySafety,
        permit: impl Send,
    ) -> Result<ForwardResult, &'static str> {
        if self.removal_fence().is_up() {
            return Ok(FENCED);
        }
        let shared = &self.shared;
        let ticket = self.ticket();
        let mut asked = shared.forwards.wait((ticket.counter, leader));
        let _held = shared.rollback_guard.forwarded.as_ref().and_then(|bodies| bodies.sent(ticket.counter, &commands));
        let question = NodeMessage::Forward(ForwardRequest { group: shared.group, ticket, term, commands });
        let parts = &shared.rollback_guard.parts;
        if !node::encode_frame(&question)
            .is_ok_and(|frame| parts.send(leader, MessagePartKind::Forward, term, frame).is_ok())
        {
            debug!(peer = leader.0, "node_message_dropped");
            return Ok(ForwardResult::NotProposed { reason: ProposalRejection::NotLeader, leader: Some(leader) });
        }
        let response = tokio::select! {
            biased;
            response = timeout(shared.request_timeout, asked.response()) => response,
            () = self.superseded(term), if repeat == RetrySafety::Safe => {
                return Err("another leader was elected");
            }
            () = self.silenced(leader, term, permit) => {
                return Err("another leader was elected, and the previous one no longer responds");
            }
        };
        match response {
            Ok(response) => Ok(response.unwrap_or(ForwardResult::Unknown)),
            Err(_) => Err("the leader did not respond in time"),
        }
    }

    /// Waits for a `response` from `peer`, or returns `None` after `time`.
    ///
    /// The timeout restarts whenever a large frame progresses on a slow link to or from the peer, since the request or
    /// the response may be queued behind it. The total wait is limited to `time` plus the request timeout.
    pub async fn response_within<T>(
        &self,
        peer: NodeId,
        time: Duration,
        response: impl Future<Output = T>,
    ) -> Option<T> {
        let idle = self.shared.rollback_guard.parts.idle_for(peer, time);
        tokio::select! {
            biased;
            response = response => Some(response),
            _ = timeout(time.saturating_add(self.shared.request_timeout), idle) => None,
        }
    }

    /// Obtains a fresh read index: from the local driver if this node leads, otherwise from the leader.
    ///
    /// # Errors
    /// See [`ReadIndexFailure`].
    pub async fn read_index(&self) -> Result<LogIndex, ReadIndexFailure> {
        let index = self.take_read_index().await?;
        if self.removal_fence().is_up() { Err(ReadIndexFailure::NotConfirmed) } else { Ok(index) }
    }

    async fn take_read_index(&self) -> Result<LogIndex, ReadIndexFailure> {
        let shared = &self.shared;
        let RoleStatus { role, term, leader, .. } = *shared.driver.roles().borrow();
        let leader = match (role, leader) {
            (Role::Leader, _) => return shared.driver.read_index().await.map_err(ReadIndexFailure::from),
            (_, Some(leader)) if leader != shared.own.node => leader,
            _ => return Err(ReadIndexFailure::NoLeader),
        };
        let time = self.read_index_time_max().max(self.unmeasured_timeout());
        let response = tokio::select! {
            biased;
            response = self.response_within(leader, time, self.ask_for_read_index(leader)) => response,
            () = self.superseded(term) => return Err(ReadIndexFailure::NotConfirmed),
        };
        let timeouts = if response.is_some() { 0 } else { shared.timeouts.load(Ordering::Relaxed).saturating_add(1) };
        shared.timeouts.store(timeouts, Ordering::Relaxed);
        match response {
            Some(Some(ReadIndexResult::Index { position })) => Ok(position.index),
            Some(Some(ReadIndexResult::NotLeader { .. }) | None) => Err(ReadIndexFailure::NoLeader),
            Some(Some(ReadIndexResult::NoQuorum | ReadIndexResult::Overloaded)) | None => {
                Err(ReadIndexFailure::NotConfirmed)
            }
        }
    }

    /// How long a leader may take to respond with a read index. The leader first confirms its leadership with the other
    /// voters, which may be further away than this node.
    fn read_index_time_max(&self) -> Duration {
        READ_INDEX_TIMEOUT + 4 * self.longest_round_trip()
    }

    /// The timeout for a request to the leader if the transport doesn't measure round-trip times; otherwise zero.
    ///
    /// It is derived from the leader's recent response times, and doubles with each timeout, since a late response
    /// isn't measured.
    fn unmeasured_timeout(&self) -> Duration {
        let shared = &self.shared;
        if !self.longest_round_trip().is_zero() {
            return Duration::ZERO;
        }
        let factor = 2_u32.saturating_pow(shared.timeouts.load(Ordering::Relaxed));
        shared.response_time.timeout().max(READ_INDEX_TIMEOUT.saturating_mul(factor)).min(shared.request_timeout)
    }

    /// Returns a timeout for an operation that takes `base` on a local network, plus up to `round_trips` round trips
    /// between members.
    ///
    /// Network latency never extends it beyond the request timeout.
    #[must_use]
    pub fn adaptive_timeout(&self, base: Duration, round_trips: u32) -> Duration {
        let measured = Some(self.longest_round_trip()).filter(|time| !time.is_zero());
        let round_trip = measured.unwrap_or_else(|| self.shared.response_time.timeout() / 2);
        (base + round_trips * round_trip).min(self.shared.request_timeout).max(base)
    }

    /// The longest measured round trip to any peer; zero if the transport measures none.
    pub(crate) fn longest_round_trip(&self) -> Duration {
        let paths = self.shared.transport.peers().into_iter().filter_map(|status| status.path);
        paths.map(|path| path.round_trip).max().unwrap_or_default()
    }

    /// The measured round trip to `peer`; zero if the transport measures none.
    fn round_trip(&self, peer: NodeId) -> Duration {
        let peers = self.shared.transport.peers();
        let path = peers.iter().find(|status| status.node == peer).and_then(|status| status.path);
        path.map_or(Duration::ZERO, |path| path.round_trip)
    }

    /// Sends a membership change to the leader once, and returns its response; `None` if no leader could be asked or
    /// none responded.
    pub(crate) async fn ask_for_change(&self, change: &MembershipChange) -> Option<ChangeMembersResult> {
        let shared = &self.shared;
        let RoleStatus { role, leader, .. } = *shared.driver.roles().borrow();
        if role == Role::Leader {
            return Some(begin_change(&shared.driver, change.clone()).await);
        }
        let leader = leader.filter(|leader| *leader != shared.own.node)?;
        let ticket = self.ticket();
        let mut permit = shared.changes.wait((ticket.counter, leader));
        let question = ChangeMembersRequest { group: shared.group, ticket, change: change.clone() };
        if !self.send(leader, &NodeMessage::ChangeMembers(question)) {
            return None;
        }
        let time = (CHANGE_TIMEOUT + 2 * self.round_trip(leader)).max(self.unmeasured_timeout());
        self.response_within(leader, time, permit.response()).await.flatten()
    }

    /// Asks the node `leader` for a read index, and returns its response, which may say that it no longer leads.
    /// Returns `None` if the request can't be sent.
    async fn ask_for_read_index(&self, leader: NodeId) -> Option<ReadIndexResult> {
        // A fenced node must not send the request: the leader would count it as a confirmation towards its quorum.
        if self.removal_fence().is_up() {
            return None;
        }
        let shared = &self.shared;
        let ticket = self.ticket();
        let mut permit = shared.read_indexes.wait((ticket.counter, leader));
        let question = ReadIndex { group: shared.group, ticket };
        // The leader treats a term in the request like a heartbeat response, so attach this node's term only if its
        // driver is still running. No rollback check is needed here: a node knows a leader only after passing it.
        let is_running = pin!(shared.driver.stopped()).poll(&mut Context::from_waker(Waker::noop())).is_pending();
        let frame = if is_running {
            let term = shared.driver.roles().borrow().term;
            node::encode_with_state(question, ReadRequesterState { term, applied: shared.driver.applied_index() })
        } else {
            node::encode(&NodeMessage::ReadIndex(question))
        };
        if !send_frame(self.shared.transport.as_ref(), leader, frame) {
            return None;
        }
        let begun = Instant::now();
        let response = permit.response().await;
        if response.is_some() {
            shared.response_time.observe(begun.elapsed());
        }
        response
    }

    /// Waits until this node follows a leader of a later term than `asked`.
    async fn superseded(&self, asked: Term) {
        let mut roles = self.shared.driver.roles();
        // An error means that the driver has stopped, which ends the waiting requests anyway.
        if roles.wait_for(|role| asked < role.term && role.leader.is_some()).await.is_err() {
            core::future::pending::<()>().await;
        }
    }

    /// Waits until another leader has replaced the leader of the term `asked`, and the old leader no longer responds.
    ///
    /// A leader that was merely deposed learns the outcome of its entries, sooner or later, and reports it. So the
    /// batch waits as long as the old leader responds to any request, but releases its `permit`, so that batches for
    /// the new leader can proceed. A dead leader doesn't respond, and its connection closes only seconds later.
    async fn silenced(&self, leader: NodeId, asked: Term, permit: impl Send) {
        self.superseded(asked).await;
        drop(permit);
        // Probe the old leader with read index requests. Any response, even a refusal, shows that it is alive.
        let time_max = self.read_index_time_max();
        let measured = self.shared.response_time.timeout().max(2 * self.round_trip(leader));
        let mut time_limit = measured.clamp(SILENCE_MAX, time_max);
        while let Ok(Some(_)) = timeout(time_limit, self.ask_for_read_index(leader)).await {
            // The old leader has responded since the election, so allow the full timeout for its further responses.
            time_limit = time_max;
            sleep(SIGN_OF_LIFE_PAUSE).await;
        }
        debug!(peer = leader.0, term = asked.0, "gave_up_on_silent_leader");
    }

    pub(crate) fn send(&self, to: NodeId, message: &NodeMessage) -> bool {
        send_frame(self.shared.transport.as_ref(), to, node::encode(message))
    }

    pub(crate) fn ticket(&self) -> RemoteRequestId {
        let Peer { incarnation, boot, .. } = self.shared.own;
        RemoteRequestId { incarnation, boot, counter: self.shared.counter.fetch_add(1, Ordering::Relaxed) }
    }
}

impl<SM: StateMachine, G: AppendGate> Clone for PeerRequests<SM, G> {
    fn clone(&self) -> Self {
        Self { shared: Arc::clone(&self.shared) }
    }
}

impl<SM: StateMachine, G: AppendGate> fmt::Debug for PeerRequests<SM, G> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PeerRequests").field("driver", self.driver()).finish_non_exhaustive()
    }
}

/// Whether the commands of a batch may be submitted again after an unknown outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetrySafety {
    /// Every command has a request id in a session. The batch doesn't wait for the response of a deposed leader.
    Safe,
    /// A repeated command might take effect twice.
    Unsafe,
}

/// Why no read index was obtained.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadIndexFailure {
    /// No leader could be asked. Ask again once the leader is known.
    NoLeader,
    /// No quorum confirmed the index in time.
    NotConfirmed,
    /// The node has stopped.
    Stopped,
}

impl From<DriverReadError> for ReadIndexFailure {
    fn from(error: DriverReadError) -> Self {
        match error {
            DriverReadError::NotLeader { .. } => Self::NoLeader,
            DriverReadError::Full => Self::NotConfirmed,
            DriverReadError::Stopped => Self::Stopped,
        }
    }
}

/// Sends a frame, and returns whether the transport accepted it.
pub(crate) fn send_frame(transport: &dyn Transport, to: NodeId, frame: Result<Bytes, EncodeError>) -> bool {
    let sent = frame.map(|frame| transport.send(to, frame));
    let sent = matches!(sent, Ok(Ok(())));
    if !sent {
        debug!(peer = to.0, "node_message_dropped");
    }
    sent
}

pub(crate) async fn begin_change<SM: StateMachine, G: AppendGate>(
    driver: &DriverHandle<SM, G>,
    change: MembershipChange,
) -> ChangeMembersResult {
    match driver.change_membership(change).await {
        Ok(MembershipChangeOutcome::AlreadySo) => ChangeMembersResult::AlreadySo,
        Ok(MembershipChangeOutcome::Begun { position }) => ChangeMembersResult::Begun { position },
        Err(MembershipChangeError::Refused(refusal)) => ChangeMembersResult::Refused(refusal),
        Err(MembershipChangeError::Stopped) => ChangeMembersResult::Unknown,
    }
}

/// The result of forwarding a batch when either the sender or the receiver is fenced: the batch wasn't proposed.
pub(crate) const FENCED: ForwardResult =
    ForwardResult::NotProposed { reason: ProposalRejection::NotLeader, leader: None };

/// How long a deposed leader may be silent before it counts as dead; longer where responses are measured to take
/// longer. After a leader was killed, callers without a session wait for the election plus this time. A live leader
/// responds at once, unless it is stopped or starved.
const SILENCE_MAX: Duration = Duration::from_millis(200);

/// The pause between two requests that check whether a deposed leader still responds.
const SIGN_OF_LIFE_PAUSE: Duration = Duration::from_millis(50);

/// How long a leader may take to confirm a read index, not counting network latency.
pub(crate) const READ_INDEX_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a leader may take to say whether it has started a membership change, not counting network latency.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(1);

/// The maximum number of forwarded batches from peers that are served concurrently, and separately the maximum for
/// their other requests. Further requests are refused as overloaded.
const SERVING_MAX: usize = 4_096;
