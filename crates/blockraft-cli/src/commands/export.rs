//! `blockraft export`.

use std::io::{self, IsTerminal};

use blockraft_files::dag::path::ContentPath;
use blockraft_files::internal::{CidMap, MemoryBudget};
use blockraft_files::{ExportError, export_large, resolve};
use blockraft_input::escape::escaped;
use clap::Args;
use tokio::io::BufWriter;

use crate::connection::{ConnectionArguments, ConsistencyArgument, parse_path};
use crate::exit::{CliExitCode, CommandError};
use crate::file_failure::file_failure;
use crate::output::{Output, OutputFormat};
use crate::progress::TransferProgress;
use crate::size;

/// Write a file, a folder or another graph as a CAR file to standard output.
///
/// The file has version 1 and each CID once, depth first: equal graphs give equal files.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct ExportArguments {
    /// The root: a CID, CID/name, /ipfs/CID/name, ipfs://CID/name or a gateway URL
    #[arg(value_name = "PATH", value_parser = parse_path)]
    path: ContentPath,
    #[command(flatten)]
    consistency: ConsistencyArgument,
    #[command(flatten)]
    connection: ConnectionArguments,
}

pub(crate) async fn run(arguments: ExportArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    if output.format() == OutputFormat::Json {
        return Err(CommandError::usage(
            "--json can't be used here, because the CAR file is written to standard output",
        ));
    }
    if io::stdout().is_terminal() {
        return Err(CommandError::usage("refusing to write a binary CAR file to a terminal")
            .hint("write it to a file: `> dag.car`"));
    }
    let client = arguments.connection.connect().await?;
    let access = arguments.consistency.access(&client);
    let attempt = format!("exporting {}", escaped(&arguments.path));
    let root = resolve(&access, arguments.path).await.map_err(|error| file_failure(&attempt, &error))?;
    let progress = TransferProgress::new(None, output.format());
    let file = BufWriter::with_capacity(BUFFER_BYTES, tokio::io::stdout());
    let mut record = CidMap::new(&MemoryBudget::default());
    let exported = export_large(&access, vec![root], file, &mut record, &|done| progress.show(done)).await;
    progress.finish();
    let exported = exported.map_err(|error| match &error {
        ExportError::Write(cause) if cause.kind() == io::ErrorKind::BrokenPipe => {
            CommandError::new(CliExitCode::ClosedPipe, "the output is closed")
        }
        ExportError::Record(_) => file_failure(&attempt, &error)
            .hint("the CAR output is incomplete; set TMPDIR to a directory with free space"),
        _ => file_failure(&attempt, &error).hint("the CAR output is incomplete"),
    })?;
    client.close().await;
    output.remark(format_args!("{} in {} blocks", size::human(exported.bytes), exported.blocks));
    Ok(CliExitCode::Done)
}

/// The size of the output buffer in bytes, which combines small blocks into one write.
const BUFFER_BYTES: usize = 1 << 20;

const AFTER_HELP: &str = "\
Examples:
  blockraft export bafybei… > site.car
  blockraft export bafybei…/photos | ipfs dag import

Writes a CARv1 file that contains each CID once, in depth-first order. For
DAGs of more than 262144 blocks, the list of written blocks is kept in temporary
files in TMPDIR.

Exit code 3: the path does not exist, or a block of the DAG is missing.";
