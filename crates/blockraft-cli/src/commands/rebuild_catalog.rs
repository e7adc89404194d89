//! `blockraft rebuild-catalog`.

use std::path::PathBuf;

use blockraft_server::internal::request_rebuild;
use blockraft_server::recover::data_dir_in;
use clap::Args;
use serde_json::json;

use crate::exit::{CliExitCode, CommandError};
use crate::output::Output;
use crate::value_parsers;

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct RebuildCatalogArguments {
    /// The data directory or volume of the stopped node
    #[arg(long, value_name = "DIR", value_parser = value_parsers::path())]
    data: PathBuf,
}

pub(crate) fn run(arguments: &RebuildCatalogArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let data = &arguments.data;
    data_dir_in(data).and_then(|path| request_rebuild(&path)).map_err(|error| {
        CommandError::failed(format_args!("requesting a rebuild in {}", data.display()), error.as_ref())
    })?;
    output.line("requested", || json!({ "outcome": "requested" }))?;
    output.flush()?;
    output.remark("Start the node, wait for `catalog_rebuilt` in its log, then run `blockraft scrub`.");
    Ok(CliExitCode::Done)
}

const AFTER_HELP: &str = "\
Examples:
  blockraft rebuild-catalog --data node-2

Use this if `blockraft scrub` reports that one member's catalog differs. Stop
that node first. The command only saves the request, and refuses if neither the
node's log nor a quorum of other voters can supply a new catalog.

After its start, the node rebuilds the catalog from its log, or copies the
leader's. If the old catalog still opens, the node waits with the copy until all
members are up and no other is rebuilding. It keeps its blocks, and it keeps the
old catalog and log until it has caught up.

JSON: {\"outcome\": \"requested\"}";
