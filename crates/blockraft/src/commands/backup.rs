//! `blockraft backup`.

mod create;
mod ls;
mod prune;
mod restore;
mod restore_root;
mod target;
mod verify;

use clap::Subcommand;

use crate::exit::{Exit, Failure};
use crate::output::Output;

/// Make, check and restore backups in a folder or an S3 bucket.
#[derive(Debug, Subcommand)]
#[command(after_help = AFTER_HELP)]
pub(crate) enum BackupCommand {
    /// Store one state of the running cluster; only new blocks are copied
    Create(create::Arguments),
    /// List the backups, or the pins and references of one backup
    Ls(ls::Arguments),
    /// Check that every backup can be restored
    Verify(verify::Arguments),
    /// Remove old backups, and the blocks that only they need
    Prune(prune::Arguments),
    /// Make a new lone node from a backup, or bring one root back into a running cluster
    Restore(Box<restore::Arguments>),
}

pub(crate) async fn run(command: BackupCommand, output: &mut Output) -> Result<Exit, Failure> {
    match command {
        BackupCommand::Create(arguments) => create::run(arguments, output).await,
        BackupCommand::Ls(arguments) => ls::run(arguments, output).await,
        BackupCommand::Verify(arguments) => verify::run(arguments, output).await,
        BackupCommand::Prune(arguments) => prune::run(arguments, output).await,
        BackupCommand::Restore(arguments) => restore::run(*arguments, output).await,
    }
}

const AFTER_HELP: &str = "\
Examples:
  blockraft backup create /mnt/backups
  blockraft backup create s3://bucket/prefix
  blockraft backup verify /mnt/backups
  blockraft backup prune /mnt/backups --keep-last 7
  blockraft backup restore /mnt/backups --data restored     then: blockraft serve --data restored
  blockraft backup restore /mnt/backups --root bafybei…     after a wrong delete
  blockraft backup restore s3://bucket/prefix --data restored --bucket s3://bucket/prefix

A bucket needs AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and perhaps AWS_REGION.
Every command can be interrupted and repeated. Temporary files go to TMPDIR.";
