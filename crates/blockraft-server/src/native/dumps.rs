//! Handles the native requests with which a backup reads the catalog dump and its blocks.

use blockraft_protocol::client::{DUMP_BYTES_MAX, DumpOperation, GiveUpReason, Refusal, Response, RetryLaterReason};
use blockraft_transport_quic::ClientName;
use blockraft_types::frames::frame::{EncodeError, Frame};

use crate::native::operations::{ADMINISTRATOR, unread};
use crate::native::response_budget::ResponseMemoryReservation;
use crate::native::served_node::ServedNode;

pub(crate) async fn respond(
    served: &ServedNode,
    client: &ClientName,
    share: &mut ResponseMemoryReservation,
    operation: DumpOperation,
) -> Result<Frame, EncodeError> {
    let refuse = |refusal| Response::Refused(refusal).encode();
    if client.as_str() != ADMINISTRATOR {
        return refuse(Refusal::GiveUp { reason: GiveUpReason::Forbidden });
    }
    if let DumpOperation::Blocks { blocks, .. } = &operation {
        let bytes: u64 = blocks.iter().map(|(_, length)| u64::from(*length)).sum();
        if blocks.len() > 1 && bytes > DUMP_BYTES_MAX {
            return refuse(Refusal::GiveUp { reason: GiveUpReason::Malformed });
        }
        if share.take(usize::try_from(bytes).unwrap_or(usize::MAX)).await.is_err() {
            return refuse(Refusal::RetryLater { reason: RetryLaterReason::Overloaded });
        }
    }
    match served.node.dump(operation).await {
        Ok(result) => result.encode(),
        Err(error) => refuse(unread(served, &error)),
    }
}
