//! Sends a request about the bucket, and explains its failure.

use blockraft_client::{BucketError, BucketOperation, BucketStatus, Client};
use blockraft_input::shown::escaped;
use blockraft_types::NodeId;
use blockraft_wire::client::GiveUpReason;

use crate::exit::{Exit, Failure, of_unavailable};

/// The node that answered, and the status after the request.
pub(super) async fn ask(
    client: &Client,
    attempt: &str,
    operation: &BucketOperation,
) -> Result<(NodeId, BucketStatus), Failure> {
    client.bucket(operation).await.map_err(|error| {
        let (exit, hint) = match &error {
            BucketError::Unavailable(unavailable) => (of_unavailable(unavailable), None),
            BucketError::Unknown { .. } => (Exit::Unknown, Some("it is safe to run the command again")),
            BucketError::Refused { reason: GiveUpReason::Forbidden, .. } => (
                Exit::Failed,
                Some("only the client `admin` may do this; pass its credentials directory with --client"),
            ),
            _ => (Exit::Failed, None),
        };
        Failure { exit, message: format!("{attempt}: {}", escaped(&error)), hint: hint.map(str::to_owned) }
    })
}
