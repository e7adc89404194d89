//! `blockraft rm`.

use blockraft_blocks::Cid;
use blockraft_client::unavailable::MemberFailureKind;
use blockraft_client::{DeleteError, DeleteOutcome};
use blockraft_protocol::client::{Refusal, RetryLaterReason};
use clap::Args;
use futures::StreamExt;
use serde_json::json;

use crate::connection::{ConnectionArguments, parse_cid};
use crate::exit::{CliExitCode, CommandError, causes, of_unavailable};
use crate::output::{Output, OutputFormat};
use crate::reachability::MemberReachability;
use crate::versions::remark_on_keeper;

/// Delete blocks.
///
/// A block is stored by its hash: deleting a CID deletes the block under all codecs.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct RmArguments {
    /// The CIDs of the blocks to delete
    #[arg(value_name = "CID", required = true, value_parser = parse_cid)]
    cids: Vec<Cid>,
    #[command(flatten)]
    connection: ConnectionArguments,
}

pub(crate) async fn run(arguments: RmArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let client = arguments.connection.connect().await?;
    let asked = &client;
    let reachability = MemberReachability::default();
    let deleting =
        reachability.while_reachable(&arguments.cids).map(|cid| async move { (cid, asked.delete(cid).await) });
    let mut deleting = std::pin::pin!(deleting.buffered(DELETES_AHEAD));
    let mut exit = CliExitCode::Done;
    let mut held = None;
    let mut was_postponed = false;
    while let Some((cid, deleted)) = deleting.next().await {
        let (ended, word, error) = match deleted {
            Ok(DeleteOutcome::Deleted) => (CliExitCode::Done, "deleted", None),
            Ok(DeleteOutcome::Absent) => (CliExitCode::Done, "absent", None),
            Err(error) => {
                output.note_cause(&error);
                if let DeleteError::Unavailable(unavailable) = &error {
                    was_postponed |= unavailable.members.iter().any(|member| may_wait_for_pin(&member.failure));
                }
                let ended = match &error {
                    DeleteError::Unknown { .. } => CliExitCode::Unknown,
                    DeleteError::Unavailable(unavailable) => of_unavailable(unavailable),
                    _ => CliExitCode::Failed,
                };
                let word = match &error {
                    DeleteError::HeldByPin => "held",
                    _ if ended == CliExitCode::Unknown => "unknown",
                    _ => "failed",
                };
                (ended, word, Some(causes(&error)))
            }
        };
        held = held.or((word == "held").then_some(cid));
        reachability.heard(ended);
        exit = exit.max(ended);
        if let Some(error) = &error {
            output.complain(format_args!("deleting {cid}: {error}"));
            if output.format() == OutputFormat::Text {
                continue;
            }
        }
        output.line(
            format_args!("{cid}  {word}"),
            || json!({ "cid": cid.to_string(), "outcome": word, "error": error }),
        )?;
    }
    if let Some(cid) = held {
        output.remark(format_args!(
            "hint: `blockraft pin ls {cid}` lists the pins that protect the block; removing one with `blockraft pin rm` \
             unpins its whole DAG, not only this block"
        ));
        remark_on_keeper(&client, cid, output).await;
    }
    if was_postponed {
        output.remark(
            "hint: a deletion also waits while an unfinished pin may need the block; `blockraft pin ls --long` shows the \
             state of each pin",
        );
    }
    reachability.report(arguments.cids.len(), output);
    client.close().await;
    Ok(exit)
}

/// Whether a failed delete may be due to the node waiting for an incomplete pin. Nodes report that as overload, since
/// the protocol has no specific error for it.
const fn may_wait_for_pin(failure_kind: &MemberFailureKind) -> bool {
    matches!(failure_kind, MemberFailureKind::Refused(Refusal::RetryLater { reason: RetryLaterReason::Overloaded }))
}

/// How many deletes run at once.
const DELETES_AHEAD: usize = 16;

const AFTER_HELP: &str = "\
Example:
  blockraft rm bafkrei…

Blocks are stored by hash, so this deletes a block under all of its CIDs.
Deleting a pinned block fails: find its pins with `blockraft pin ls CID`, and
remove them first.

Prints `CID  deleted`, or `CID  absent` if the block was not stored, which is
not an error.
JSON: {\"cid\", \"outcome\": \"deleted\" | \"absent\" | \"held\" | \"unknown\" | \"failed\",
  \"error\"}";

#[cfg(test)]
mod tests {
    use blockraft_client::unavailable::MemberFailureKind;
    use blockraft_protocol::client::{Refusal, RetryLaterReason};

    use super::may_wait_for_pin;

    #[test]
    fn only_an_overload_may_be_the_wait_for_a_pin() {
        let refused = |reason| MemberFailureKind::Refused(Refusal::RetryLater { reason });
        assert!(may_wait_for_pin(&refused(RetryLaterReason::Overloaded)));
        assert!(!may_wait_for_pin(&refused(RetryLaterReason::DiskFull)));
    }
}
