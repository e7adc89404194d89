//! Requests that only this node can handle: about its storage, and for a leadership transfer.

use blockraft_node::{CatalogAudit, Node, ReadError};
use blockraft_protocol::client::{
    GiveUpReason, InspectionRequest, InspectionResult, Refusal, Response, ScrubCursor, ScrubPage,
};
use blockraft_transport_quic::ClientName;
use blockraft_types::frames::frame::{EncodeError, Frame};

use crate::native::operations::ADMINISTRATOR;
use crate::native::served_node::ServedNode;

/// Handles a request, and returns the frame of the response or of a refusal.
pub(crate) async fn perform(
    served: &ServedNode,
    client: &ClientName,
    inspection: InspectionRequest,
) -> Result<Frame, EncodeError> {
    let node = &served.node;
    let refuse = |reason| Response::Refused(Refusal::GiveUp { reason }).encode();
    match inspection {
        InspectionRequest::Health => InspectionResult::Health(node.health().await).encode(),
        InspectionRequest::Report => InspectionResult::Report(Box::new(Box::pin(node.report()).await)).encode(),
        InspectionRequest::Scrub(_) | InspectionRequest::Audit(Some(_)) | InspectionRequest::TransferLeadership(_)
            if client.as_str() != ADMINISTRATOR =>
        {
            refuse(GiveUpReason::Forbidden)
        }
        InspectionRequest::Audit(None) => audit(node.catalog_audit().await).encode(),
        InspectionRequest::Audit(Some(scope)) => match Box::pin(node.begin_catalog_audit(scope)).await {
            Ok(()) => audit(node.catalog_audit().await).encode(),
            Err(error) => InspectionResult::failed(&error.to_string()).encode(),
        },
        InspectionRequest::Scrub(cursor) => Box::pin(scrub(node, cursor)).await.encode(),
        InspectionRequest::TransferLeadership(to) => {
            InspectionResult::Leadership(Box::pin(node.change_leader(to)).await).encode()
        }
        InspectionRequest::Bucket => InspectionResult::Bucket(Box::new(node.bucket_status())).encode(),
        InspectionRequest::BucketFailure(block) => {
            InspectionResult::bucket_failure(&served.read_failures.of_bucket(block).unwrap_or_default()).encode()
        }
        InspectionRequest::Time => InspectionResult::Time(node.majority_time()).encode(),
        // Report that loopback clients need a token too. That is always correct here: clients of release 0.7.0 ask only
        // after creating a token, and from the first token on, tokens are required on loopback.
        InspectionRequest::TrustsLoopback => InspectionResult::TrustsLoopback(false).encode(),
        InspectionRequest::Setting(key) => InspectionResult::Setting(Box::pin(node.setting_status(key)).await).encode(),
        _ => refuse(GiveUpReason::Malformed),
    }
}

fn audit(read: Result<CatalogAudit, ReadError>) -> InspectionResult {
    read.map_or_else(|error| InspectionResult::failed(&error.to_string()), InspectionResult::Audit)
}

async fn scrub(node: &Node, cursor: Option<ScrubCursor>) -> InspectionResult {
    let mut run = cursor.map_or_else(|| node.scrub_now(), |cursor| node.scrub_from(cursor));
    let step = match run.step().await {
        Ok(step) => step.unwrap_or_default(),
        Err(error) => return InspectionResult::failed(&error.to_string()),
    };
    let mut page = ScrubPage::default();
    (page.checked, page.repaired) = (step.checked, step.repaired);
    page.unrepairable = step.unrepairable;
    page.next = run.cursor();
    InspectionResult::Scrubbed(page)
}
