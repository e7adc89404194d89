//! Names the full disks behind a failed upload.
//!
//! A refusal doesn't tell whose disk is full, and a batch that fitted in part has an unknown outcome.

use blockraft_client::StoreHealth;
use blockraft_wire::client::RetryLaterReason;

use crate::commands::status::asked::{buckets, healths, newest_bucket};
use crate::commands::status::health::store_trouble;
use crate::connection::ConnectionArguments;
use crate::exit::{Exit, Failure};
use crate::output::Output;
use crate::size::human;

/// Passes on the end of an upload. If the upload failed while disks are full, the last error names the disks.
pub(crate) async fn explain(
    ended: Result<Exit, Failure>,
    connection: &ConnectionArguments,
    output: &Output,
) -> Result<Exit, Failure> {
    let is_about_room = |message: &str| {
        let reasons = [RetryLaterReason::DiskFull, RetryLaterReason::NotEnoughCopies];
        reasons.iter().any(|reason| message.contains(&reason.to_string()))
    };
    let exit = match &ended {
        Ok(exit @ (Exit::Failed | Exit::Unknown)) => *exit,
        Err(failure) if failure.exit == Exit::Unknown || is_about_room(&failure.message) => failure.exit,
        Ok(_) | Err(_) => return ended,
    };
    let Ok(client) = connection.connect().await else { return ended };
    let nodes = client.status_all().await;
    let (healths, buckets) = (healths(&client, &nodes).await, buckets(&client, &nodes).await);
    client.close().await;
    let full = healths.into_iter().filter_map(|(node, health)| {
        let health = health.ok().filter(|health| health.store == StoreHealth::Full)?;
        Some(format!("node {node}: {}", store_trouble(&health)?))
    });
    let message = full.collect::<Vec<_>>().join("; ");
    if message.is_empty() {
        return ended;
    }
    if let Err(failure) = ended {
        output.complain(failure.message);
    }
    if let Some(bucket) = newest_bucket(&nodes, &buckets).filter(|bucket| 0 < bucket.backlog_bytes)
        && buckets.values().any(|bucket| bucket.local_bytes_max.is_some())
    {
        output.warn(format_args!(
            "a backlog of {} waits for the bucket; `blockraft bucket status` names failed uploads",
            human(bucket.backlog_bytes)
        ));
    }
    let hint = "enlarge the disk, or remove pins and run `blockraft gc --remove`, which deletes all unpinned blocks; \
        then repeat the command";
    Err(Failure { exit, message, hint: Some(hint.to_owned()) })
}
