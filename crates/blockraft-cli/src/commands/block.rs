//! `blockraft block`.

use std::path::PathBuf;

use blockraft_blocks::Cid;
use clap::Subcommand;

use crate::commands::get::{RequestedBlocks, get_blocks};
use crate::connection::{ConnectionArguments, ConsistencyArgument, parse_cid};
use crate::exit::{CliExitCode, CommandError};
use crate::output::Output;
use crate::{output_file, value_parsers};

#[derive(Debug, Subcommand)]
#[command(after_help = "To store, measure or delete blocks, use `blockraft put`, `blockraft stat` or `blockraft rm`.")]
pub(crate) enum BlockCommand {
    /// Write the bytes of blocks to standard output or a file, one after the other
    #[command(after_help = GET_HELP)]
    Get {
        /// The blocks
        #[arg(value_name = "CID", required = true, value_parser = parse_cid)]
        cids: Vec<Cid>,
        /// The file to write, or `-` for standard output, which is the default
        #[arg(short, long, visible_alias = "out", value_name = "FILE", value_parser = value_parsers::path())]
        output: Option<PathBuf>,
        /// Overwrite an existing file
        #[arg(short, long)]
        force: bool,
        #[command(flatten)]
        consistency: ConsistencyArgument,
        #[command(flatten)]
        connection: ConnectionArguments,
    },
}

pub(crate) async fn run(command: BlockCommand, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let BlockCommand::Get { cids, output: to, force, consistency, connection } = command;
    let blocks = RequestedBlocks { cids: &cids, consistency: consistency.get() };
    get_blocks(&blocks, to.as_deref(), output_file::existing(force), &connection, output).await
}

const GET_HELP: &str = "\
Examples:
  blockraft block get bafkrei… > block.bin
  blockraft block get bafkrei… bafkrei… -o both.bin
  blockraft block get --consistency linearizable bafkrei…

Every block is verified. To download a whole file or directory, use
`blockraft get CID`.

JSON, with --output FILE: {\"cid\", \"present\", \"bytes\", \"error\"}
Exit code 3: at least one block is missing.";
