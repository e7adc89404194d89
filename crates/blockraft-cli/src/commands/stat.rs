//! `blockraft stat`, and the request code that it shares with `blockraft has`.

use blockraft_blocks::Cid;
use blockraft_client::{Client, Consistency, StatError};
use clap::Args;
use futures::StreamExt;
use serde_json::json;

use crate::connection::{ConnectionArguments, ConsistencyArgument, parse_cid};
use crate::exit::{CliExitCode, CommandError, causes, of_unavailable};
use crate::output::{Output, OutputFormat};
use crate::reachability::MemberReachability;

/// Say how long blocks are.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct StatArguments {
    /// The CIDs of the blocks
    #[arg(value_name = "CID", required = true, value_parser = parse_cid)]
    cids: Vec<Cid>,
    #[command(flatten)]
    consistency: ConsistencyArgument,
    #[command(flatten)]
    connection: ConnectionArguments,
}

/// The result for one block.
pub(super) struct StatResult<'a> {
    pub(super) cid: &'a Cid,
    pub(super) length: Option<u32>,
    pub(super) error: Option<String>,
}

pub(crate) async fn run(arguments: StatArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let client = arguments.connection.connect().await?;
    let exit = look(&client, &arguments.cids, arguments.consistency.get(), output, |stat_result, output| {
        let StatResult { cid, length, error } = stat_result;
        let text = length.map_or("absent".to_owned(), |length| length.to_string());
        output.line(format_args!("{cid}  {text}"), || {
            let present = error.is_none().then_some(length.is_some());
            json!({ "cid": cid.to_string(), "present": present, "bytes": length, "error": error })
        })
    });
    let exit = exit.await?;
    client.close().await;
    Ok(exit)
}

/// Requests the lengths of blocks, and passes each result to `print`, in order.
pub(super) async fn look(
    client: &Client,
    cids: &[Cid],
    consistency: Consistency,
    output: &mut Output,
    mut print: impl FnMut(StatResult<'_>, &mut Output) -> Result<(), CommandError>,
) -> Result<CliExitCode, CommandError> {
    let reachability = MemberReachability::default();
    let looking =
        reachability.while_reachable(cids).map(|cid| async move { (cid, client.stat(cid, consistency).await) });
    let mut looking = std::pin::pin!(looking.buffered(LOOKS_AHEAD));
    let mut exit = CliExitCode::Done;
    while let Some((cid, found)) = looking.next().await {
        let (ended, length, error) = match found {
            Ok(Some(length)) => (CliExitCode::Done, Some(length), None),
            Ok(None) => (CliExitCode::Absent, None, None),
            Err(StatError::Unavailable(unavailable)) => {
                output.note_cause(&unavailable);
                (of_unavailable(&unavailable), None, Some(unavailable.to_string()))
            }
            Err(error) => (CliExitCode::Failed, None, Some(causes(&error))),
        };
        reachability.heard(ended);
        exit = exit.max(ended);
        if let Some(error) = &error {
            output.complain(format_args!("looking for {cid}: {error}"));
            if output.format() == OutputFormat::Text {
                continue;
            }
        }
        print(StatResult { cid, length, error }, output)?;
    }
    reachability.report(cids.len(), output);
    Ok(exit)
}

/// The maximum number of concurrent stat requests.
const LOOKS_AHEAD: usize = 16;

const AFTER_HELP: &str = "\
Example:
  blockraft stat bafkrei…

Prints `CID  bytes`, or `CID  absent`. Exit code 3: at least one block is absent.
JSON: {\"cid\", \"present\", \"bytes\", \"error\"}";
