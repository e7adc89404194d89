//! Asking nodes for their status.

use std::collections::BTreeSet;
use std::time::Duration;

use blockraft_protocol::client::{
    GiveUpReason, NodeStatus, Operation, OperationResult, PutStageLatencies, PutTimesRequest, Refusal, Response,
};
use blockraft_transport_quic::KeyFingerprint;
use blockraft_transport_quic::pki::authority::CertificateValidity;
use blockraft_types::NodeId;
use futures::future::{BoxFuture, join_all};
use thiserror::Error;
use tokio::time::{Instant, timeout};

use crate::client::Client;
use crate::config::{MemberAddress, UnlistedMemberPolicy};
use crate::member_handle::MemberHandle;
use crate::pool::{AttemptError, RequestKind};
use crate::unavailable::{MemberFailure, MemberFailureKind};

/// Why a node's status isn't known.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum StatusError {
    /// The client doesn't know the node.
    #[error("node {node} is not a member known to the client")]
    UnknownNode {
        /// The id of the unknown node.
        node: NodeId,
    },
    /// The node doesn't respond.
    #[error("node {} at {}: {}", .0.node, .0.address, .0.failure)]
    Unreachable(MemberFailure),
}

/// The status of the node that is furthest ahead: among nodes that know a leader, the highest term, then the highest
/// commit index.
#[must_use]
pub fn furthest(asked: &[(MemberAddress, Result<NodeStatus, StatusError>)]) -> Option<&NodeStatus> {
    let said = asked.iter().filter_map(|(_, status)| status.as_ref().ok());
    said.max_by_key(|status| {
        status.groups.first().map(|group| (group.leader.is_some(), group.term, group.commit_index))
    })
}

impl Client {
    /// The status of one node in its own view; no other node is asked.
    ///
    /// # Errors
    ///
    /// [`StatusError`], after [`connect_time_max`](crate::ClientOptions::connect_time_max) at the latest.
    pub async fn status_of(&self, node: NodeId) -> Result<NodeStatus, StatusError> {
        let slot = self.pool.known_members.slot(node).ok_or(StatusError::UnknownNode { node })?;
        self.status(&slot).await
    }

    /// How long the stages of clients' puts took at a node since its start; `None` if the node's release doesn't report
    /// them.
    ///
    /// # Errors
    ///
    /// As [`status_of`](Self::status_of).
    pub async fn put_times_of(&self, node: NodeId) -> Result<Option<PutStageLatencies>, StatusError> {
        let slot = self.pool.known_members.slot(node).ok_or(StatusError::UnknownNode { node })?;
        let asking = timeout(self.pool.options.connect_time_max, put_times(&slot, self.pool.options.connect_time_max));
        asking.await.unwrap_or(Err(MemberFailureKind::NoResponse)).map_err(|failure| {
            let node = slot.member.node;
            let address = slot.member.address.clone();
            StatusError::Unreachable(MemberFailure { node, address, failure })
        })
    }

    /// Asks every node for its own status: the nodes that the client knows, and any others listed in their responses.
    ///
    /// A node that doesn't respond is left out if the [furthest] node doesn't list it as a member.
    pub async fn status_all(&self) -> Vec<(MemberAddress, Result<NodeStatus, StatusError>)> {
        let mut asked: Vec<(MemberAddress, Result<NodeStatus, StatusError>)> = Vec::new();
        let ask = async |slot: &MemberHandle| {
            let status = self.status(slot).await;
            (slot.endpoint(), status)
        };
        loop {
            let slots = self.pool.known_members.slots();
            let unasked = slots.iter().filter(|slot| asked.iter().all(|(member, _)| member.node != slot.member.node));
            let responses = join_all(unasked.map(|slot| ask(slot))).await;
            if responses.is_empty() {
                break;
            }
            responses.iter().filter_map(|(_, status)| status.as_ref().ok()).for_each(|said| self.pool.learn(said));
            asked.extend(responses);
        }
        // Retry the unresponsive nodes that may have moved: another node's response may have reported their new
        // address.
        for (member, status) in asked.iter_mut().filter(|(_, status)| status.is_err()) {
            if let Some(slot) = self.pool.known_members.slot(member.node).filter(|slot| slot.may_have_moved()) {
                (*member, *status) = ask(&slot).await;
            }
        }
        asked.sort_by_key(|(member, _)| member.node);
        if self.pool.options.others == UnlistedMemberPolicy::Learn
            && let Some(newest) = furthest(&asked).and_then(|status| status.groups.first())
        {
            let named: BTreeSet<NodeId> = newest.members.iter().map(|member| member.node).collect();
            asked.retain(|(member, status)| status.is_ok() || named.contains(&member.node));
        }
        asked
    }

    /// The validity period of a node's certificate; `None` unless the client is connected to the node.
    #[must_use]
    pub fn certificate_of(&self, node: NodeId) -> Option<CertificateValidity> {
        self.pool.known_members.slot(node)?.certificate_validity()
    }

    /// The fingerprint of the key that a node uses; `None` unless the client is connected to the node.
    #[must_use]
    pub fn key_of(&self, node: NodeId) -> Option<KeyFingerprint> {
        self.pool.known_members.slot(node)?.key_fingerprint()
    }

    fn status<'a>(&'a self, slot: &'a MemberHandle) -> BoxFuture<'a, Result<NodeStatus, StatusError>> {
        Box::pin(async move {
            let deadline = Instant::now() + self.pool.options.connect_time_max;
            loop {
                let failure = match self.pool.attempt(slot, &Operation::Status, RequestKind::Read, deadline).await {
                    Ok(OperationResult::Status(status)) => return Ok(status),
                    Ok(_) => unreachable!("the pool returns only responses that match the request type"),
                    // The connection is still being established in the background, so try again until the deadline.
                    Err(AttemptError::Elsewhere(MemberFailureKind::Connecting)) if Instant::now() < deadline => {
                        continue;
                    }
                    Err(
                        AttemptError::Elsewhere(failure)
                        | AttemptError::Later(failure)
                        | AttemptError::Unknown(failure),
                    ) => failure,
                    Err(AttemptError::Refused(_) | AttemptError::TooLarge(_)) => MemberFailureKind::Malformed,
                };
                let MemberAddress { node, address } = slot.endpoint();
                return Err(StatusError::Unreachable(MemberFailure { node, address, failure }));
            }
        })
    }
}

async fn put_times(slot: &MemberHandle, timeout: Duration) -> Result<Option<PutStageLatencies>, MemberFailureKind> {
    let link = slot.link(timeout).await?;
    let (head, tail) = PutTimesRequest.encode().map_err(|_| MemberFailureKind::Malformed)?.into_parts();
    let (head, tail) = link.request(head, tail).await.map_err(|_| link.silence())?;
    match PutStageLatencies::decode_parts(head.clone(), tail.clone()) {
        Ok(times) => Ok(Some(times)),
        Err(_) => match Response::decode_parts(head, tail) {
            Ok(Response::Refused(Refusal::GiveUp { reason: GiveUpReason::Malformed })) => Ok(None),
            Ok(Response::Refused(refusal)) => Err(MemberFailureKind::Refused(refusal)),
            Ok(Response::Success { .. }) | Err(_) => Err(MemberFailureKind::Malformed),
        },
    }
}
