//! Requests that only this node can answer: about its storage, and for a leadership transfer.

use blockraft_node::{CatalogAudit, Node, ReadError};
use blockraft_protocol::client::{
    GiveUpReason, Inspection, InspectionAnswer, Refusal, Response, ScrubCursor, ScrubPage,
};
use blockraft_transport_quic::ClientName;
use blockraft_types::frames::frame::{EncodeError, Frame};

use crate::native::operations::ADMINISTRATOR;
use crate::native::served::Served;

/// The frame of the answer, or of a refusal.
pub(crate) async fn perform(
    served: &Served,
    client: &ClientName,
    inspection: Inspection,
) -> Result<Frame, EncodeError> {
    let node = &served.node;
    let refuse = |reason| Response::Refused(Refusal::GiveUp { reason }).encode();
    match inspection {
        Inspection::Health => InspectionAnswer::Health(node.health().await).encode(),
        Inspection::Report => InspectionAnswer::Report(Box::new(Box::pin(node.report()).await)).encode(),
        Inspection::Scrub(_) | Inspection::Audit(Some(_)) | Inspection::TransferLeadership(_)
            if client.as_str() != ADMINISTRATOR =>
        {
            refuse(GiveUpReason::Forbidden)
        }
        Inspection::Audit(None) => audit(node.catalog_audit().await).encode(),
        Inspection::Audit(Some(scope)) => match Box::pin(node.begin_catalog_audit(scope)).await {
            Ok(()) => audit(node.catalog_audit().await).encode(),
            Err(error) => InspectionAnswer::failed(&error.to_string()).encode(),
        },
        Inspection::Scrub(cursor) => Box::pin(scrub(node, cursor)).await.encode(),
        Inspection::TransferLeadership(to) => {
            InspectionAnswer::Leadership(Box::pin(node.change_leader(to)).await).encode()
        }
        Inspection::Bucket => InspectionAnswer::Bucket(Box::new(node.bucket_status())).encode(),
        Inspection::BucketFailure(block) => {
            InspectionAnswer::bucket_failure(&served.read_failures.of_bucket(block).unwrap_or_default()).encode()
        }
        Inspection::Time => InspectionAnswer::Time(node.majority_time()).encode(),
        // Clients of release 0.7.0 ask this after they have created a token, which closes loopback.
        Inspection::TrustsLoopback => InspectionAnswer::TrustsLoopback(false).encode(),
        Inspection::Setting(key) => InspectionAnswer::Setting(Box::pin(node.setting_status(key)).await).encode(),
        _ => refuse(GiveUpReason::Malformed),
    }
}

fn audit(read: Result<CatalogAudit, ReadError>) -> InspectionAnswer {
    read.map_or_else(|error| InspectionAnswer::failed(&error.to_string()), InspectionAnswer::Audit)
}

async fn scrub(node: &Node, cursor: Option<ScrubCursor>) -> InspectionAnswer {
    let mut run = cursor.map_or_else(|| node.scrub_now(), |cursor| node.scrub_from(cursor));
    let step = match run.step().await {
        Ok(step) => step.unwrap_or_default(),
        Err(error) => return InspectionAnswer::failed(&error.to_string()),
    };
    let mut page = ScrubPage::default();
    (page.checked, page.repaired) = (step.checked, step.repaired);
    (page.unrepairable, page.next) = (step.unrepairable, run.cursor());
    InspectionAnswer::Scrubbed(page)
}
