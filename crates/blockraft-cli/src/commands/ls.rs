//! `blockraft ls`.

use blockraft_blocks::{Cid, Codec};
use blockraft_client::ListError;
use clap::Args;
use futures::StreamExt;
use serde_json::json;

use crate::connection::{ConnectionArguments, ConsistencyArgument};
use crate::exit::{CliExitCode, CommandError, causes, of_unavailable};
use crate::output::Output;
use crate::value_parsers;

/// List all blocks.
///
/// Blocks are stored by hash, whatever codec they were put with: the list names all blocks with the codec of --codec. A
/// block that is present throughout is listed once; a block that is put or deleted meanwhile may be missing.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct LsArguments {
    /// Stop after this many blocks
    #[arg(long, value_name = "COUNT")]
    limit: Option<usize>,
    /// The codec of the printed CIDs. Blocks are stored by hash, without their original codec
    #[arg(long, default_value = "raw", value_parser = value_parsers::word::<Codec>)]
    codec: Codec,
    /// Print only CIDs
    #[arg(short, long)]
    quiet: bool,
    #[command(flatten)]
    consistency: ConsistencyArgument,
    #[command(flatten)]
    connection: ConnectionArguments,
}

pub(crate) async fn run(arguments: LsArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let client = arguments.connection.connect().await?;
    let blocks = client.list_all(arguments.consistency.get()).take(arguments.limit.unwrap_or(usize::MAX));
    let mut blocks = std::pin::pin!(blocks);
    while let Some(listed) = blocks.next().await {
        let block = listed.map_err(|error| failure(&error))?;
        let cid = Cid::v1(arguments.codec, block.multihash);
        let object = || json!({ "cid": cid.to_string(), "bytes": block.length });
        if arguments.quiet {
            output.line(&cid, object)?;
        } else {
            output.line(format_args!("{cid}  {}", block.length), object)?;
        }
    }
    client.close().await;
    Ok(CliExitCode::Done)
}

fn failure(error: &ListError) -> CommandError {
    let exit = match error {
        ListError::Unavailable(unavailable) => of_unavailable(unavailable),
        _ => CliExitCode::Failed,
    };
    let hint = Some("the printed list is incomplete".to_owned());
    CommandError { hint, ..CommandError::new(exit, causes(error)).caused_by(error) }
}

const AFTER_HELP: &str = "\
Examples:
  blockraft ls
  blockraft ls --quiet --limit 10
  blockraft ls --json | jq -s 'map(.bytes) | add'

Prints `CID  bytes`. JSON: {\"cid\", \"bytes\"}";
