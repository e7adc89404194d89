//! Sends a request about the bucket, and explains its failure.

use blockraft_client::{BucketError, BucketOperation, BucketPhase, BucketStatus, Client};
use blockraft_input::escape::escaped;
use blockraft_protocol::client::GiveUpReason;
use blockraft_types::NodeId;

use crate::exit::{CliExitCode, CommandError, of_unavailable};

/// Sends a bucket operation to the cluster. Returns the node that responded, and the bucket's status after the
/// operation.
pub(super) async fn ask(
    client: &Client,
    attempt: &str,
    operation: &BucketOperation,
) -> Result<(NodeId, BucketStatus), CommandError> {
    let asked = client.bucket(operation).await;
    let may_be_lost = matches!(asked, Err(BucketError::Failed { .. }))
        && matches!(operation, BucketOperation::Attach(_) | BucketOperation::Move(_) | BucketOperation::MoveIfFound(_))
        && client
            .bucket(&BucketOperation::Status)
            .await
            .is_ok_and(|(_, status)| matches!(status.phase, BucketPhase::Attached | BucketPhase::Detaching));
    asked.map_err(|error| failure(attempt, &error)).map_err(|it| if may_be_lost { it.hint(LOST_BUCKET) } else { it })
}

pub(super) fn failure(attempt: &str, error: &BucketError) -> CommandError {
    let (exit, hint) = match error {
        BucketError::Unavailable(unavailable) => (of_unavailable(unavailable), None),
        BucketError::Unknown { .. } => (CliExitCode::Unknown, Some("it is safe to run the command again")),
        BucketError::Refused { reason: GiveUpReason::Forbidden, .. } => (
            CliExitCode::Failed,
            Some("only the client `admin` may do this; pass its credentials directory with --client"),
        ),
        _ => (CliExitCode::Failed, None),
    };
    CommandError {
        hint: hint.map(str::to_owned),
        ..CommandError::new(exit, format!("{attempt}: {}", escaped(error))).caused_by(error)
    }
}

pub(super) const LOST_BUCKET: &str = "only if the current bucket is permanently lost: `blockraft bucket move TARGET \
    --accept-data-loss` switches to a mirror or an empty bucket, without the blocks that neither it nor a member has";
