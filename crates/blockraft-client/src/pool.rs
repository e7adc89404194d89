//! The state that a client's clones share, and the code that sends a request with retries and failover.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use blockraft_blocks::{Block, Multihash};
use blockraft_protocol::client::{
    GiveUpReason, NodeStatus, Operation, OperationResult, PutOutcome, Refusal, RetryElsewhereReason, RetryLaterReason,
};
use blockraft_transport_quic::RequestError;
use blockraft_types::frames::EncodeError;
use blockraft_types::{NodeId, Position};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, sleep, sleep_until};

use crate::attempts::RetryState;
use crate::config::{ClientOptions, UnlistedMemberPolicy};
use crate::delete::outcome::{DeleteError, DeleteOutcome};
use crate::duplicates::DuplicateBlockPredictor;
use crate::known_members::{ASKED_EVERY, KnownMembers};
use crate::leader_route::LeaderRoute;
use crate::member_handle::MemberHandle;
use crate::progress::until_stalled;
use crate::put::error::PutError;
use crate::read_failure;
use crate::session::CurrentSession;
use crate::typed_request::{DecodedResponse, TypedRequest};
use crate::unavailable::{MemberFailureKind, Unavailable};
use crate::write_batcher::WriteBatcher;

/// The shared state of a client: the known members, the member that gets the next request, the session, the batched
/// writes and the log positions seen so far.
#[derive(Debug)]
pub(crate) struct MemberPool {
    pub(crate) known_members: KnownMembers,
    pub(crate) options: ClientOptions,
    /// The id of the member that gets the next request.
    current: AtomicU64,
    pub(crate) leader_route: LeaderRoute,
    seen: Mutex<ObservedPositions>,
    request_permits: Semaphore,
    pub(crate) session: CurrentSession,
    /// Counts the scoped imports that haven't ended yet: each one holds a receiver of this channel.
    pub(crate) scoped_imports: watch::Sender<()>,
    pub(crate) duplicates: DuplicateBlockPredictor,
    pub(crate) small_puts: WriteBatcher<Block, Result<PutOutcome, PutError>>,
    pub(crate) deletes: WriteBatcher<Multihash, Result<DeleteOutcome, DeleteError>>,
}

/// The log positions seen in responses.
#[derive(Clone, Copy, Debug, Default)]
struct ObservedPositions {
    /// The highest log position that any response has reported.
    highest: Position,
    /// The member that responded last, and the position of its response. Status responses don't count, since the client
    /// also requests them in the background.
    last: Option<(NodeId, Position)>,
    /// The member that last refused any request because a disk is full, and when.
    full: Option<(NodeId, Instant)>,
}

/// The kind of a request, which decides whether the request may be repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestKind {
    /// The request has no effect, and may be repeated after any outcome.
    Read,
    /// The request may be repeated after any outcome. Once a response has been lost, the outcome stays unknown until a
    /// later attempt gets a response.
    Repeatable,
    /// The request may be repeated only if it was certainly not carried out.
    Write,
    /// A background read by the client itself, which doesn't need one of the permits that limit the callers' requests.
    Background,
}

/// A response, and the member that sent it.
#[derive(Debug)]
pub(crate) struct MemberResponse<A = OperationResult> {
    pub(crate) node: NodeId,
    pub(crate) result: A,
}

/// Why a request failed, after all its attempts.
#[derive(Clone, Debug)]
pub(crate) enum ClusterRequestError {
    /// The request was not carried out.
    Unavailable(Unavailable),
    /// The request may have been carried out.
    Unknown { node: NodeId },
    /// The request will never be carried out.
    Refused { node: NodeId, reason: GiveUpReason },
    /// The request is over the limits of the protocol.
    TooLarge(Arc<EncodeError>),
}

/// Why a single attempt failed.
#[derive(Debug)]
pub(crate) enum AttemptError {
    /// The request was not carried out; another member may do so now.
    Elsewhere(MemberFailureKind),
    /// The request was not carried out; a retry may succeed after a pause.
    Later(MemberFailureKind),
    /// The request may have been carried out.
    Unknown(MemberFailureKind),
    /// The request will never be carried out.
    Refused(GiveUpReason),
    /// The request is over the limits of the protocol.
    TooLarge(EncodeError),
}

impl MemberPool {
    pub(crate) fn new(
        known_members: KnownMembers,
        first: NodeId,
        leader_route: LeaderRoute,
        options: ClientOptions,
    ) -> Self {
        Self {
            known_members,
            options,
            current: AtomicU64::new(first.0),
            leader_route,
            seen: Mutex::default(),
            request_permits: Semaphore::new(options.requests_max.max(1)),
            session: CurrentSession::default(),
            scoped_imports: watch::Sender::new(()),
            duplicates: DuplicateBlockPredictor::default(),
            small_puts: WriteBatcher::default(),
            deletes: WriteBatcher::default(),
        }
    }

    /// The highest log position that any response has reported so far.
    pub(crate) fn position(&self) -> Position {
        self.seen.lock().highest
    }

    /// The member that responded last, and the log position that its response reported.
    pub(crate) fn last_response(&self) -> Option<(NodeId, Position)> {
        self.seen.lock().last
    }

    /// Records `position`, so that later reads see a state that is at least this recent.
    pub(crate) fn observe(&self, position: Position) {
        let mut seen = self.seen.lock();
        seen.highest = position.max(seen.highest);
    }

    /// The member that gets the next request.
    pub(crate) fn current(&self) -> NodeId {
        NodeId(self.current.load(Ordering::Relaxed))
    }

    pub(crate) fn attempts(&self) -> RetryState {
        RetryState::new(self.options.request_time_max)
    }

    /// Returns the next member to try for a request; `None` once every member has failed in the current pass over the
    /// members.
    pub(crate) fn next(&self, attempts: &RetryState) -> Option<Arc<MemberHandle>> {
        attempts.next(&self.known_members.slots(), self.current())
    }

    /// Connects to a member and makes it the current one.
    pub(crate) async fn reach(&self, slot: &MemberHandle, attempts: &RetryState) -> Result<(), MemberFailureKind> {
        let left = attempts.deadline().saturating_duration_since(Instant::now());
        slot.link(DIAL_TIMEOUT.min(left)).await?;
        slot.record_response();
        self.current.store(slot.member.node.0, Ordering::Relaxed);
        Ok(())
    }

    /// Refreshes the client's member list in the background, by requesting the status of the member `slot`.
    pub(crate) fn discover_members(self: &Arc<Self>, slot: Arc<MemberHandle>) {
        let pool = Arc::clone(self);
        tokio::spawn(async move {
            let deadline = Instant::now() + pool.options.connect_time_max;
            if let Ok(OperationResult::Status(status)) =
                pool.attempt(&slot, &Operation::Status, RequestKind::Background, deadline).await
            {
                pool.learn(&status);
            }
        });
    }

    /// Updates the client's member list and known leader from a node's `status`.
    pub(crate) fn learn(&self, status: &NodeStatus) {
        if self.options.others == UnlistedMemberPolicy::Learn {
            self.known_members.learn(status);
            self.leader_route.learn(status);
        }
    }

    /// Resolves when a member reports another leader. A leader that is cut off from its peers may still look
    /// alive, and would hold a write until its own deadline.
    async fn until_replaced(self: &Arc<Self>, leader: NodeId) {
        let mut checks = 0;
        while self.leader_route.leader() == Some(leader) {
            sleep(LEADER_CHECKED_EVERY).await;
            // Ask the current member who leads, then the others in turn: the current member may be dead, or partitioned
            // together with the leader.
            let slots = self.known_members.slots();
            let current = self.current();
            let mut others: Vec<_> =
                slots.iter().filter(|slot| slot.member.node != leader && !slot.is_avoided()).collect();
            others.sort_by_key(|slot| slot.member.node != current);
            if let Some(slot) = others.iter().cycle().nth(checks / CHECKS_PER_MEMBER)
                && self.known_members.is_due(LEADER_CHECKED_EVERY)
            {
                self.discover_members(Arc::clone(slot));
            }
            checks += 1;
        }
    }

    /// Repeats a request until a member responds, an error is final, or the deadline has passed.
    pub(crate) fn ask<'a, Q: TypedRequest>(
        self: &'a Arc<Self>,
        operation: &'a Q,
        kind: RequestKind,
        attempts: &'a mut RetryState,
    ) -> BoxFuture<'a, Result<MemberResponse<Q::Output>, ClusterRequestError>> {
        Box::pin(async move {
            let under_way = self.options.requests_max.saturating_sub(self.request_permits.available_permits());
            let small_writes = operation.small_writes(LeaderRoute::block_bytes_max(under_way));
            let mut leader = self.leader_route.choose(small_writes, self.current(), &self.known_members);
            while !attempts.is_over() {
                let is_routed = leader.is_some();
                let Some(slot) = leader.take().or_else(|| self.next(attempts)) else {
                    let unavailable = attempts.unavailable(&self.known_members.slots());
                    if unavailable.is_unreachable()
                        && unavailable.members.iter().any(|member| matches!(member.failure, MemberFailureKind::LostKey))
                    {
                        break;
                    }
                    attempts.begin_anew().await;
                    continue;
                };
                let node = slot.member.node;
                let attempted = tokio::select! {
                    biased;
                    attempted = self.attempt_among(&slot, operation, kind, attempts) => attempted,
                    () = self.until_replaced(node), if is_routed => Err(AttemptError::Unknown(MemberFailureKind::NoResponse)),
                };
                if is_routed && !matches!(attempted, Ok(_) | Err(AttemptError::Refused(_))) {
                    self.leader_route.failed();
                }
                match attempted {
                    Ok(result) => {
                        if !is_routed {
                            self.current.store(node.0, Ordering::Relaxed);
                        }
                        if self.known_members.is_due(ASKED_EVERY) {
                            self.discover_members(slot);
                        }
                        return Ok(MemberResponse { node, result });
                    }
                    Err(AttemptError::Elsewhere(failure)) => attempts.failed(node, failure),
                    Err(AttemptError::Later(failure)) => {
                        attempts.failed(node, failure);
                        attempts.pause().await;
                    }
                    Err(AttemptError::Unknown(failure)) => match kind {
                        RequestKind::Read | RequestKind::Background => attempts.failed(node, failure),
                        RequestKind::Repeatable => {
                            attempts.record_unknown(node);
                            attempts.failed(node, failure);
                        }
                        RequestKind::Write => return Err(ClusterRequestError::Unknown { node }),
                    },
                    Err(AttemptError::Refused(reason)) => {
                        let refused = ClusterRequestError::Refused { node, reason };
                        return Err(attempts.unknown().map_or(refused, |node| ClusterRequestError::Unknown { node }));
                    }
                    Err(AttemptError::TooLarge(error)) => return Err(ClusterRequestError::TooLarge(Arc::new(error))),
                }
            }
            let unknown = attempts.unknown();
            Err(unknown.map_or_else(
                || ClusterRequestError::Unavailable(self.too_late(attempts)),
                |node| ClusterRequestError::Unknown { node },
            ))
        })
    }

    /// Returns a member that has refused a request since `then` because a disk is full, if there is one.
    pub(crate) fn full_since(&self, then: Instant) -> Option<NodeId> {
        self.seen.lock().full.and_then(|(node, when)| (then <= when).then_some(node))
    }

    /// Builds the error to return at the deadline. If no attempt has failed, the operation spent its time queued behind
    /// the client's other requests, and the current member is reported as busy.
    pub(crate) fn too_late(&self, attempts: &mut RetryState) -> Unavailable {
        let slots = self.known_members.slots();
        if attempts.unavailable(&slots).members.is_empty() {
            attempts.failed(self.current(), MemberFailureKind::Busy);
        }
        attempts.unavailable(&slots)
    }

    /// Sends a request to a member, once.
    pub(crate) fn attempt<'a, Q: TypedRequest>(
        &'a self,
        slot: &'a MemberHandle,
        operation: &'a Q,
        kind: RequestKind,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<Q::Output, AttemptError>> {
        Box::pin(async move { self.attempt_among(slot, operation, kind, &mut RetryState::until(deadline)).await })
    }

    /// Makes one attempt to send a request to a member. If the node reports progress, the deadline in `attempts` is
    /// extended, for later retries too.
    async fn attempt_among<Q: TypedRequest>(
        &self,
        slot: &MemberHandle,
        operation: &Q,
        kind: RequestKind,
        attempts: &mut RetryState,
    ) -> Result<Q::Output, AttemptError> {
        let deadline = attempts.deadline();
        // Background requests take no permit. Writes stuck at a deposed leader may hold all permits, and only a
        // background request can discover the new leader and end their wait.
        let permit_count = u32::from(kind != RequestKind::Background);
        let _permit = tokio::select! {
            permit = self.request_permits.acquire_many(permit_count) => permit,
            () = sleep_until(deadline) => return Err(AttemptError::Later(MemberFailureKind::Busy)),
        };
        let timeout = DIAL_TIMEOUT.min(deadline.saturating_duration_since(Instant::now()));
        let link = slot.link(timeout).await.map_err(AttemptError::Elsewhere)?;
        // Check that the member is alive before sending a write: if it is found dead afterwards, the outcome is
        // unknown.
        if matches!(kind, RequestKind::Repeatable | RequestKind::Write) {
            tokio::select! {
                proven = slot.prove(&link, self.options.silence_min) => proven.map_err(AttemptError::Elsewhere)?,
                () = sleep_until(deadline) => return Err(AttemptError::Elsewhere(MemberFailureKind::NoResponse)),
            }
        }
        let (header, body) = operation.encode(self.position()).map_err(AttemptError::TooLarge)?.into_parts();
        let bytes = body.len() as u64 + operation.response_bytes();
        let silence = match kind {
            RequestKind::Read | RequestKind::Repeatable | RequestKind::Background => slot.probe_timeout(),
            RequestKind::Write => self.options.silence_max,
        };
        let overdue = MemberHandle::until_overdue(&*link, attempts.response_deadline(), bytes);
        let member_response = tokio::select! {
            biased;
            member_response = link.request(header, body) => member_response,
            () = slot.until_dead(&*link, self.options.silence_min, silence) => {
                tracing::info!(node = %slot.member.node, "member_found_dead");
                Err(RequestError::Unknown)
            }
            () = until_stalled(&*link, slot.member.node, operation, attempts, overdue) => {
                return Err(AttemptError::Unknown(MemberFailureKind::NoResponse));
            }
        };
        let response = match member_response {
            Ok((header, body)) => operation.read(header, body),
            Err(RequestError::Busy) => return Err(AttemptError::Elsewhere(MemberFailureKind::Busy)),
            Err(RequestError::NotSent) => {
                slot.forget(&link);
                return Err(AttemptError::Elsewhere(link.silence()));
            }
            // This shouldn't happen: both ends have the same limits, so every encoded request fits. An oversized
            // request isn't sent, so it is safe to try another member.
            Err(RequestError::TooLarge { .. }) => return Err(AttemptError::Elsewhere(MemberFailureKind::Malformed)),
            Err(_unknown) => {
                slot.forget(&link);
                return Err(AttemptError::Unknown(link.silence()));
            }
        };
        slot.record_response();
        match response {
            Some(DecodedResponse::Success { position, result }) => {
                self.observe(position);
                if !operation.is_status() {
                    self.seen.lock().last = Some((slot.member.node, position));
                }
                Ok(result)
            }
            Some(DecodedResponse::Refused(
                refusal @ Refusal::RetryElsewhere { reason: RetryElsewhereReason::Unreadable, .. },
            )) => {
                let failure = Box::pin(read_failure::of_bucket(slot, None)).await;
                Err(AttemptError::Elsewhere(failure.unwrap_or(MemberFailureKind::Refused(refusal))))
            }
            Some(DecodedResponse::Refused(refusal)) => {
                if refusal == DISK_FULL {
                    self.seen.lock().full = Some((slot.member.node, Instant::now()));
                }
                Err(refused(refusal))
            }
            None => {
                tracing::warn!(node = %slot.member.node, "received_malformed_answer");
                Err(AttemptError::Unknown(MemberFailureKind::Malformed))
            }
        }
    }
}

fn refused(refusal: Refusal) -> AttemptError {
    match refusal {
        Refusal::RetryElsewhere { .. } => AttemptError::Elsewhere(MemberFailureKind::Refused(refusal)),
        Refusal::RetryLater { .. } => AttemptError::Later(MemberFailureKind::Refused(refusal)),
        Refusal::OutcomeUnknown => AttemptError::Unknown(MemberFailureKind::Refused(refusal)),
        Refusal::GiveUp { reason } => AttemptError::Refused(reason),
    }
}

pub(crate) const DISK_FULL: Refusal = Refusal::RetryLater { reason: RetryLaterReason::DiskFull };

/// How long a caller waits for a dial before it asks another member; the dial continues.
const DIAL_TIMEOUT: Duration = Duration::from_millis(250);

/// How often a client asks who leads, while a write waits at the leader.
const LEADER_CHECKED_EVERY: Duration = Duration::from_millis(100);

/// How many consecutive leader checks go to the same member before the next member is asked. This keeps a briefly slow
/// write from making the client connect to all members.
const CHECKS_PER_MEMBER: usize = 5;

/// The maximum time that a caller waits for an import to end, since the cluster may be unreachable.
pub(crate) const END_TIMEOUT: Duration = Duration::from_secs(5);
