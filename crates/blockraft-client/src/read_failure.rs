//! Asks a node whether its bucket is the cause of a failed read.

use std::time::Duration;

use blockraft_blocks::Multihash;
use blockraft_protocol::client::{InspectionRequest, InspectionResult};
use tokio::time::timeout;

use crate::member_handle::MemberHandle;
use crate::unavailable::MemberFailureKind;

/// Asks the node for the bucket failure that made `block` unreadable or, without a block, caused a refusal. `None` if
/// the cause is different, or the node doesn't report one.
pub(crate) async fn of_bucket(slot: &MemberHandle, block: Option<Multihash>) -> Option<MemberFailureKind> {
    let (head, tail) = InspectionRequest::BucketFailure(block).encode().ok()?.into_parts();
    let asking = async { slot.link(QUERY_TIMEOUT).await.ok()?.request(head, tail).await.ok() };
    let (head, tail) = timeout(QUERY_TIMEOUT, asking).await.ok()??;
    match InspectionResult::decode_parts(head, tail).ok()? {
        InspectionResult::BucketFailure(cause) if !cause.is_empty() => {
            // The text goes to terminals, and may come from the bucket's server.
            Some(MemberFailureKind::Bucket { cause: cause.replace(char::is_control, " ").into() })
        }
        _ => None,
    }
}

/// Short, because the node responds from memory, and has responded a moment ago.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);
