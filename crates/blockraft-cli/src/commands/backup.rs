//! `blockraft backup`.

mod create;
mod keygen;
mod ls;
mod prune;
mod restore;
mod restore_root;
mod state;
pub(crate) mod target;
mod undo_takeover;
mod verify;

use clap::Subcommand;

use crate::exit::{CliExitCode, CommandError};
use crate::output::Output;

/// Make, check and restore backups in a folder or an S3 bucket.
#[derive(Debug, Subcommand)]
#[command(after_help = AFTER_HELP)]
pub(crate) enum BackupCommand {
    /// Create a consistent, incremental backup of the running cluster
    Create(create::CreateArguments),
    /// List the backups, or the pins and references of one backup
    Ls(ls::BackupLsArguments),
    /// Check that every backup can be restored
    Verify(verify::VerifyArguments),
    /// Remove old backups and the blocks that no other backup needs
    Prune(prune::PruneArguments),
    /// Restore a backup as a new single-node cluster, or restore one DAG into a running cluster
    Restore(Box<restore::RestoreArguments>),
    /// Give a bucket prefix back to the original cluster after `restore --take-over`
    UndoTakeover(undo_takeover::UndoTakeoverArguments),
    /// Create a key file for encrypted backups
    Keygen(keygen::KeygenArguments),
}

pub(crate) async fn run(command: BackupCommand, output: &mut Output) -> Result<CliExitCode, CommandError> {
    match command {
        BackupCommand::Create(arguments) => create::run(arguments, output).await,
        BackupCommand::Ls(arguments) => ls::run(arguments, output).await,
        BackupCommand::Verify(arguments) => verify::run(arguments, output).await,
        BackupCommand::Prune(arguments) => prune::run(arguments, output).await,
        BackupCommand::Restore(arguments) => restore::run(*arguments, output).await,
        BackupCommand::UndoTakeover(arguments) => undo_takeover::run(arguments, output).await,
        BackupCommand::Keygen(arguments) => keygen::run(&arguments, output),
    }
}

const AFTER_HELP: &str = "\
Examples:
  blockraft backup create /mnt/backups
  blockraft backup keygen backup.key
  blockraft backup create s3://bucket/prefix --encryption-key backup.key
  blockraft backup verify /mnt/backups
  blockraft backup prune /mnt/backups --keep-last 7
  blockraft backup restore /mnt/backups --data restored     then: blockraft serve --data restored
  blockraft backup restore /mnt/backups --root bafybei…     undo an accidental delete
  blockraft backup restore s3://bucket/prefix --data restored --bucket s3://bucket/prefix

For S3, set AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and, if
the server needs it, AWS_REGION. You can safely interrupt any backup command and
run it again. Temporary files are written to TMPDIR.";
