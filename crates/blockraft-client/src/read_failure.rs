//! Asks a node whether its bucket is the cause of a failed read.

use std::time::Duration;

use blockraft_blocks::Multihash;
use blockraft_protocol::client::{InspectionRequest, InspectionResult};
use tokio::time::timeout;

use crate::member_handle::MemberHandle;
use crate::unavailable::MemberFailureKind;

/// Asks the node which bucket failure made `block` unreadable or, if `block` is `None`, made it refuse a request.
/// Returns `None` if the bucket isn't the cause, or the node doesn't say.
pub(crate) async fn of_bucket(slot: &MemberHandle, block: Option<Multihash>) -> Option<MemberFailureKind> {
    let (head, tail) = InspectionRequest::BucketFailure(block).encode().ok()?.into_parts();
    let asking = async { slot.link(QUERY_TIMEOUT).await.ok()?.request(head, tail).await.ok() };
    let (head, tail) = timeout(QUERY_TIMEOUT, asking).await.ok()??;
    match InspectionResult::decode_parts(head, tail).ok()? {
        InspectionResult::BucketFailure(cause) if !cause.is_empty() => {
            // Replace control characters: the text may come from the bucket's server, and is printed to terminals.
            Some(MemberFailureKind::Bucket { cause: cause.replace(char::is_control, " ").into() })
        }
        _ => None,
    }
}

/// The timeout for asking a node about a bucket failure. It is short because the node responds from memory, and has
/// just responded to the failed read.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);
