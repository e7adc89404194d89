//! `blockraft cat`.

use blockraft_files::dag::path::ContentPath;
use blockraft_files::{cat, resolve};
use blockraft_input::escape::escaped;
use clap::Args;
use futures::StreamExt;

use crate::connection::{ConnectionArguments, ConsistencyArgument, parse_path};
use crate::exit::{CliExitCode, CommandError};
use crate::file_failure::file_failure;
use crate::output::{Output, OutputFormat};
use crate::size;

/// Write a file, or a part of it, to standard output.
///
/// Every block is verified. After a failure, the bytes so far are right.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct CatArguments {
    /// The file: a CID, CID/name, /ipfs/CID/name, ipfs://CID/name or a gateway URL
    #[arg(value_name = "PATH", value_parser = parse_path)]
    path: ContentPath,
    /// Start at this byte offset, such as 1048576 or 1MiB
    #[arg(long, value_name = "SIZE", default_value = "0", value_parser = size::parse)]
    offset: u64,
    /// Write at most this many bytes
    #[arg(long, value_name = "SIZE", value_parser = size::parse)]
    length: Option<u64>,
    #[command(flatten)]
    consistency: ConsistencyArgument,
    #[command(flatten)]
    connection: ConnectionArguments,
}

pub(crate) async fn run(arguments: CatArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    if output.format() == OutputFormat::Json {
        return Err(CommandError::usage("--json can't be used here, because the file is written to standard output"));
    }
    let client = arguments.connection.connect().await?;
    let access = arguments.consistency.access(&client).reading_ahead();
    let attempt = format!("reading {}", escaped(&arguments.path));
    let root = resolve(&access, arguments.path).await.map_err(|error| file_failure(&attempt, &error))?;
    let end = arguments.length.map_or(u64::MAX, |length| arguments.offset.saturating_add(length));
    let mut pieces = cat(&access, root, arguments.offset..end);
    while let Some(piece) = pieces.next().await {
        output.bytes(&piece.map_err(|error| file_failure(&attempt, &error))?)?;
    }
    drop(pieces);
    client.close().await;
    Ok(CliExitCode::Done)
}

const AFTER_HELP: &str = "\
Examples:
  blockraft cat bafybei…/notes/may.txt
  blockraft cat ipfs://bafybei…/movie.mkv --offset 1GiB --length 10MiB > part

Exit code 3: the file does not exist, or one of its blocks is missing.";
