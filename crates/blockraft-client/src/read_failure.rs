//! Asks a node whether its bucket is the cause of a failed read.

use std::time::Duration;

use blockraft_blocks::Multihash;
use blockraft_protocol::client::{InspectionRequest, InspectionResult};
use tokio::time::timeout;

use crate::member_handle::MemberHandle;
use crate::unavailable::MemberFailureKind;

/// The failure of the bucket behind an unreadable block, or else behind a refusal. `None` for another cause, and if the
/// node doesn't tell.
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

/// The node answers from its memory, and has answered a moment ago.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);
