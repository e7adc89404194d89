//! `blockraft backup undo-takeover`.

use blockraft_input::shell::ShellCommand;
use blockraft_server::backup::{BucketTakeover, s3_opener};
use clap::Args;
use serde_json::json;

use crate::commands::backup::target::BackupTargetArgument;
use crate::exit::{CliExitCode, CommandError};
use crate::output::Output;

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct UndoTakeoverArguments {
    #[command(flatten)]
    target: BackupTargetArgument,
    /// Give up everything that was written to the new cluster
    #[arg(long)]
    accept_data_loss: bool,
}

pub(super) async fn run(arguments: UndoTakeoverArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let target = arguments.target.for_reading(output).await?;
    let unfit = || CommandError::usage("name the cluster's own prefix, such as s3://bucket/prefix/FOLDER");
    let (bucket, name) = target.split().ok_or_else(unfit)?;
    let takeover = BucketTakeover::new(name);
    let opener = s3_opener(target.settings()?.clone());
    output.remark(format_args!(
        "Checking that the new cluster is stopped: it has {} s to respond.",
        takeover.wait.as_secs()
    ));
    let undone = takeover.undo(&*opener, &bucket, arguments.accept_data_loss).await;
    undone.map_err(|error| CommandError::failed("undoing the takeover", error.as_ref()))?;
    output.line("undone", || json!({ "outcome": "undone" }))?;
    output.flush()?;
    output.remark(format_args!(
        "Start the original cluster, and run `{}` on it.",
        ShellCommand::new("blockraft bucket attach").operand(&bucket)
    ));
    Ok(CliExitCode::Done)
}

const AFTER_HELP: &str = "\
Examples:
  blockraft backup undo-takeover s3://bucket/prefix

Undoes `backup restore --take-over`, even one that failed. Stop the new cluster
permanently first. The command deletes only that cluster's ownership marker.
Afterwards, run `blockraft bucket attach` on the original cluster.

It refuses while the new cluster is running, and after `bucket adopt`. If the
new cluster has saved a state, it requires --accept-data-loss. Such states stay
in the prefix, so select the right one with --id in a later restore.

JSON: {\"outcome\": \"undone\"}";
