//! Requests about the cluster's bucket.

use blockraft_node::BucketError;
use blockraft_protocol::client::{
    BucketOperation, BucketResult, GiveUpReason, Refusal, Response, RetryElsewhereReason,
};
use blockraft_transport_quic::ClientName;
use blockraft_types::frames::frame::{EncodeError, Frame};

use crate::native::operations::{ADMINISTRATOR, elsewhere};
use crate::native::served_node::ServedNode;

/// Handles a request, and returns the frame of the response or of a refusal.
pub(crate) async fn respond(
    served: &ServedNode,
    client: &ClientName,
    operation: BucketOperation,
) -> Result<Frame, EncodeError> {
    let is_change = operation != BucketOperation::Status;
    if is_change && client.as_str() != ADMINISTRATOR {
        return Response::Refused(Refusal::GiveUp { reason: GiveUpReason::Forbidden }).encode();
    }
    match Box::pin(served.node.bucket(operation)).await {
        Ok(status) => BucketResult::Status(Box::new(status)).encode(),
        Err(BucketError::Unavailable { what }) if is_change => BucketResult::unknown(&what).encode(),
        Err(BucketError::Unavailable { .. }) => {
            Response::Refused(elsewhere(served, RetryElsewhereReason::NoQuorum)).encode()
        }
        Err(error) => BucketResult::failed(&error.to_string()).encode(),
    }
}
