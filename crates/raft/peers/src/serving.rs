//! Serves the requests of other nodes. If too many requests are in progress, further ones are refused, and their
//! senders can safely repeat them.

use core::fmt;
use core::pin::{Pin, pin};
use std::sync::Arc;

use blockraft_driver::{AppendGate, FollowerReadState, ReadError, StateMachine};
use blockraft_transport::{Peer, Transport};
use blockraft_types::frames::node::{
    self, ChangeMembersReply, ChangeMembersRequest, ChangeMembersResult, ForwardReply, ForwardRequest, ForwardResult,
    NodeMessage, ProposalRejection, ReadIndex, ReadIndexReply, ReadIndexResult, ReadRequesterState,
};
use blockraft_types::{GroupId, MembershipChangeRefusal, NodeId, Position, RemoteRequestId, Term};
use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use crate::forwarded_bodies::ReceivedBodyGuard;
use crate::removal_fence::RemovalFence;
use crate::requests::{FENCED, PeerRequests, READ_INDEX_TIMEOUT, begin_change, send_frame};

/// The work that a peer's message leaves to the caller of [`PeerRequests::take`].
pub enum IncomingPeerWork {
    /// Responds to a request. Run the future concurrently with reading further messages.
    Serve(Pin<Box<dyn Future<Output = ()> + Send>>),
    /// A batch of commands that a peer has forwarded, for the caller to propose.
    Forward(Forwarded),
    /// A frame of the kind [`Exchange`](blockraft_types::frames::FrameKind::Exchange).
    Other {
        /// The sender.
        from: Peer,
        /// The whole frame.
        frame: Bytes,
    },
}

impl fmt::Debug for IncomingPeerWork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Serve(_) => f.write_str("Serve"),
            Self::Forward(forwarded) => forwarded.fmt(f),
            Self::Other { from, .. } => f.debug_struct("Other").field("from", from).finish_non_exhaustive(),
        }
    }
}

/// A batch of commands that another node has forwarded. It counts against the limit of concurrently served batches
/// until it is responded to or dropped.
#[derive(Debug)]
pub struct Forwarded {
    /// The only term in which the batch may be proposed.
    pub term: Term,
    /// The encoded commands, which become the body of the log entry.
    pub commands: Bytes,
    from: NodeId,
    group: GroupId,
    ticket: RemoteRequestId,
    transport: Arc<dyn Transport>,
    fence: Arc<RemovalFence>,
    received: Option<ReceivedBodyGuard>,
    _permit: OwnedSemaphorePermit,
}

impl Forwarded {
    /// Sends the response, which may be lost. A node that was fenced meanwhile doesn't confirm a commit.
    pub fn respond(self, result: ForwardResult) {
        // Until now, appends to the forwarding node could omit this batch's body, since that node has a copy. Stop
        // omitting it, because the node discards its copy when the response arrives.
        drop(self.received);
        let is_withheld = matches!(result, ForwardResult::Committed { .. }) && self.fence.is_up();
        let result = if is_withheld { ForwardResult::Unknown } else { result };
        let reply = NodeMessage::ForwardReply(ForwardReply { group: self.group, ticket: self.ticket, result });
        send_frame(self.transport.as_ref(), self.from, node::encode(&reply));
    }
}

impl<SM: StateMachine, G: AppendGate> PeerRequests<SM, G> {
    pub(crate) fn serve_forward(&self, from: NodeId, forward: ForwardRequest) -> Option<IncomingPeerWork> {
        let ForwardRequest { group, ticket, term, commands } = forward;
        let fence = Arc::clone(self.removal_fence());
        if fence.is_up() {
            self.send(from, &NodeMessage::ForwardReply(ForwardReply { group, ticket, result: FENCED }));
            return None;
        }
        let result = ForwardResult::NotProposed { reason: ProposalRejection::Overloaded, leader: None };
        let refusal = NodeMessage::ForwardReply(ForwardReply { group, ticket, result });
        let permit = self.admit(&self.shared.serving_forwards, from, &refusal)?;
        let transport = Arc::clone(&self.shared.transport);
        let received =
            self.shared.rollback_guard.forwarded.as_ref().and_then(|bodies| bodies.received(from, &commands));
        let forwarded = Forwarded { term, commands, from, group, ticket, transport, fence, received, _permit: permit };
        Some(IncomingPeerWork::Forward(forwarded))
    }

    pub(crate) fn serve_read_index(
        &self,
        from: NodeId,
        question: ReadIndex,
        state: Option<ReadRequesterState>,
    ) -> Option<IncomingPeerWork> {
        let ReadIndex { group, ticket } = question;
        let reply = move |result| NodeMessage::ReadIndexReply(ReadIndexReply { group, ticket, result });
        let permit = self.admit(&self.shared.serving, from, &reply(ReadIndexResult::Overloaded))?;
        let following =
            state.map(|ReadRequesterState { term, applied }| FollowerReadState { node: from, term, applied });
        let requests = self.clone();
        Some(IncomingPeerWork::Serve(Box::pin(async move {
            let mut confirmation = pin!(requests.driver().read_index_for(following));
            let mut confirmed = requests.response_within(from, READ_INDEX_TIMEOUT, &mut confirmation).await;
            if confirmed.is_none() {
                // Wait longer before giving up: the other voters may be far away, and the read may be queued behind an
                // earlier round of heartbeats.
                let round_trip = requests.longest_round_trip();
                let time = if round_trip.is_zero() { requests.shared.request_timeout } else { 3 * round_trip };
                confirmed = timeout(time, confirmation).await.ok();
            }
            let result = match confirmed.filter(|_| !requests.removal_fence().is_up()) {
                Some(Ok(index)) => {
                    let term = requests.driver().roles().borrow().term;
                    ReadIndexResult::Index { position: Position { term, index } }
                }
                Some(Err(ReadError::NotLeader { leader })) => ReadIndexResult::NotLeader { leader },
                Some(Err(ReadError::Full)) => ReadIndexResult::Overloaded,
                Some(Err(ReadError::Stopped)) | None => ReadIndexResult::NoQuorum,
            };
            requests.send(from, &reply(result));
            drop(permit);
        })))
    }

    pub(crate) fn serve_change(&self, from: NodeId, question: ChangeMembersRequest) -> Option<IncomingPeerWork> {
        let ChangeMembersRequest { group, ticket, change } = question;
        let reply = move |result| NodeMessage::ChangeMembersReply(ChangeMembersReply { group, ticket, result });
        let permit = self.admit(&self.shared.serving, from, &reply(ChangeMembersResult::Unknown))?;
        let requests = self.clone();
        Some(IncomingPeerWork::Serve(Box::pin(async move {
            let result = if requests.removal_fence().is_up() {
                ChangeMembersResult::Refused(MembershipChangeRefusal::NotLeader { leader: None })
            } else {
                begin_change(requests.driver(), change).await
            };
            requests.send(from, &reply(result));
            drop(permit);
        })))
    }

    /// Acquires a permit to serve a request. If none is free, sends `refusal` to the requester and returns `None`.
    fn admit(&self, permits: &Arc<Semaphore>, from: NodeId, refusal: &NodeMessage) -> Option<OwnedSemaphorePermit> {
        let permit = Arc::clone(permits).try_acquire_owned().ok();
        if permit.is_none() {
            self.send(from, refusal);
        }
        permit
    }
}
