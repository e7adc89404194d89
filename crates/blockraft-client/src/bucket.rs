//! Requests about the cluster's bucket.

use core::time::Duration;

use blockraft_protocol::client::{BucketOperation, BucketResult, BucketStatus, GiveUpReason, Refusal, Response};
use blockraft_types::frames::EncodeError;
use blockraft_types::frames::frame::Frame;
use blockraft_types::{NodeId, Position};
use bytes::Bytes;
use thiserror::Error;

use crate::attempts::RetryState;
use crate::client::Client;
use crate::old_node::UPGRADE_NODE;
use crate::pool::{ClusterRequestError, MemberResponse, RequestKind};
use crate::typed_request::{DecodedResponse, TypedRequest};
use crate::unavailable::{MemberFailureKind, Unavailable};

/// Why a request about the bucket failed. Every request may be repeated.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum BucketError {
    /// No member accepted the request.
    #[error(transparent)]
    Unavailable(Unavailable),
    /// The request may have taken effect.
    #[error("the outcome is unknown: node {node} received the request, but {cause}")]
    Unknown {
        /// The member that got the request.
        node: NodeId,
        /// Why the member reported no outcome.
        cause: String,
    },
    /// The node runs an older release that doesn't support the request.
    #[error("node {node} {UPGRADE_NODE}")]
    OldRelease {
        /// The member that got the request.
        node: NodeId,
    },
    /// The cluster permanently refuses the request.
    #[error("node {node} refuses the request: {reason}")]
    Refused {
        /// The member that got the request.
        node: NodeId,
        /// The reason.
        reason: GiveUpReason,
    },
    /// The request can't be carried out, for example because of the current state of the cluster's bucket; `cause` says
    /// why.
    #[error("{cause}")]
    Failed {
        /// The reason, as the node reports it.
        cause: String,
    },
}

impl Client {
    /// Carries out a request about the bucket. Only the client `admin` may ask for more than the status.
    ///
    /// Returns the node that responded, and the status after the request. Attaching a bucket may take three times
    /// [`request_time_max`](crate::ClientOptions::request_time_max), and adopting an old cluster's objects a minute
    /// more than other requests.
    ///
    /// Cancellation: the outcome is unknown; ask again.
    ///
    /// # Errors
    ///
    /// [`BucketError`].
    pub async fn bucket(&self, operation: &BucketOperation) -> Result<(NodeId, BucketStatus), BucketError> {
        let (kind, times) = match operation {
            BucketOperation::Status => (RequestKind::Read, 1),
            BucketOperation::Attach(_)
            | BucketOperation::Move(_)
            | BucketOperation::MoveIfFound(_)
            | BucketOperation::MoveAcceptingLoss(_) => (RequestKind::Repeatable, 3),
            _ => (RequestKind::Repeatable, 1),
        };
        let mut time_max = self.pool.options.request_time_max.saturating_mul(times);
        if matches!(operation, BucketOperation::Adopt | BucketOperation::AdoptIfNewest) {
            time_max = time_max.saturating_add(ADOPTION_TIME);
        }
        let mut attempts = RetryState::new(time_max);
        let mut unknown = None;
        loop {
            let MemberResponse { node, result } = match self.pool.ask(operation, kind, &mut attempts).await {
                Ok(response) => response,
                Err(error) => return Err(unknown.unwrap_or_else(|| failure(error))),
            };
            match result {
                BucketResult::Status(status) => return Ok((node, *status)),
                BucketResult::Failed(cause) => return Err(BucketError::Failed { cause }),
                BucketResult::Unknown(cause) => {
                    unknown = Some(BucketError::Unknown { node, cause: format!("failed: {cause}") });
                    attempts.failed(node, MemberFailureKind::Refused(Refusal::OutcomeUnknown));
                }
                _ => attempts.failed(node, MemberFailureKind::Malformed),
            }
        }
    }
}

fn failure(error: ClusterRequestError) -> BucketError {
    match error {
        ClusterRequestError::Unavailable(unavailable) => BucketError::Unavailable(unavailable),
        ClusterRequestError::Unknown { node } => {
            BucketError::Unknown { node, cause: "no response was received".to_owned() }
        }
        ClusterRequestError::Refused { node, reason: GiveUpReason::Malformed } => BucketError::OldRelease { node },
        ClusterRequestError::Refused { node, reason } => BucketError::Refused { node, reason },
        ClusterRequestError::TooLarge(error) => BucketError::Failed { cause: error.to_string() },
    }
}

impl TypedRequest for BucketOperation {
    type Output = BucketResult;

    fn encode(&self, _position: Position) -> Result<Frame, EncodeError> {
        self.encode()
    }

    fn response_bytes(&self) -> u64 {
        0
    }

    fn read(&self, head: Bytes, tail: Bytes) -> Option<DecodedResponse<BucketResult>> {
        if let Ok(result) = BucketResult::decode_parts(head.clone(), tail.clone()) {
            return Some(DecodedResponse::Success { position: Position::ZERO, result });
        }
        let Response::Refused(refusal) = Response::decode_parts(head, tail).ok()? else { return None };
        Some(DecodedResponse::Refused(refusal))
    }

    /// Returns true because bucket responses have no log position, so they must not be recorded as the last response.
    fn is_status(&self) -> bool {
        true
    }
}

/// The extra timeout for adopting an old cluster's bucket objects. The node first spends 45 seconds checking whether
/// members of that cluster are still running.
const ADOPTION_TIME: Duration = Duration::from_secs(60);
