//! Tells the user which full disks caused an upload to fail.
//!
//! The upload's error isn't enough: the cluster's refusal doesn't say which member's disk is full, and a batch that was
//! only partly stored is reported as an unknown outcome.

use blockraft_client::Unavailable;
use blockraft_protocol::health::{HealthVerdict, ProblemKind};

use crate::commands::status::responses::reports;
use crate::connection::ConnectionArguments;
use crate::exit::{CliExitCode, CommandError};
use crate::output::Output;
use crate::size::human;

/// Returns the result of an upload. If the upload failed while members' disks are full, prints its error, and returns
/// an error that identifies those disks instead.
pub(crate) async fn explain(
    ended: Result<CliExitCode, CommandError>,
    connection: &ConnectionArguments,
    output: &Output,
) -> Result<CliExitCode, CommandError> {
    let may_lack_space = |failure: &CommandError| failure.timeout.as_ref().is_some_and(Unavailable::may_lack_space);
    let exit = match &ended {
        Ok(exit @ (CliExitCode::Failed | CliExitCode::Unknown)) => *exit,
        Err(failure) if failure.exit == CliExitCode::Unknown || may_lack_space(failure) => failure.exit,
        Ok(_) | Err(_) => return ended,
    };
    let Ok(client) = connection.connect().await else { return ended };
    let seen = reports(&client, &client.status_all().await).await;
    client.close().await;
    let full = HealthVerdict::of(&seen)
        .problems
        .into_iter()
        .filter(|problem| matches!(problem.kind, ProblemKind::DiskFull(_)));
    let message = full.map(|problem| problem.to_string()).collect::<Vec<_>>().join("; ");
    if message.is_empty() {
        return ended;
    }
    if let Err(failure) = ended {
        output.complain_of(&failure);
    }
    if let Some(bucket) = seen.bucket().filter(|bucket| bucket.backlog_bytes > 0)
        && seen
            .members
            .iter()
            .filter_map(|it| it.report.as_ref().ok()?.bucket.as_ref())
            .any(|bucket| bucket.local_bytes_max.is_some())
    {
        output.warn(format_args!(
            "a backlog of {} is waiting for upload to the bucket; `blockraft bucket status` lists failed uploads",
            human(bucket.backlog_bytes)
        ));
    }
    let hint = "enlarge the disk, or remove pins and run `blockraft gc --remove`, which deletes all unpinned blocks; \
        then repeat the command";
    Err(CommandError::new(exit, message).hint(hint))
}
