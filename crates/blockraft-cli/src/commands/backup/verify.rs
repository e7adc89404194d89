//! `blockraft backup verify`.

use blockraft_input::escape::escaped;
use blockraft_server::backup::repository::{BackupError, VerifyDepth, VerifyReport};
use clap::Args;
use serde_json::json;

use crate::commands::backup::ls;
use crate::commands::backup::target::BackupTargetArgument;
use crate::exit::{CliExitCode, CommandError};
use crate::output::Output;

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct VerifyArguments {
    #[command(flatten)]
    target: BackupTargetArgument,
    /// Do not read blocks. Check only for missing or truncated packs, and for damaged catalogs and indexes
    #[arg(long, conflicts_with = "repair")]
    quick: bool,
    /// Discard damaged copies, so that the next `backup create` copies those blocks again
    #[arg(long)]
    repair: bool,
}

pub(super) async fn run(
    VerifyArguments { target, quick, repair }: VerifyArguments,
    output: &mut Output,
) -> Result<CliExitCode, CommandError> {
    let target = target.for_reading(output).await?;
    let (repository, progress) = target.open(output).await?;
    let depth = match (quick, repair) {
        (true, _) => VerifyDepth::Names,
        (_, true) => VerifyDepth::Repair,
        _ => VerifyDepth::Blocks,
    };
    let verified = repository.verify(depth).await;
    progress.finish();
    let VerifyReport { backups, damaged, fallback, missing_keys, .. } =
        verified.map_err(|error| target.failure(&error))?;
    for (id, result) in &backups {
        let error = result.as_ref().err().map(ToString::to_string);
        let keys = missing_keys.get(id).map(Vec::as_slice).unwrap_or_default();
        let object = || json!({ "id": id, "restorable": error.is_none(), "error": error, "encrypted": repository.is_encrypted(), "missing_keys": keys });
        output.line(format_args!("{id}  {}", error.as_deref().unwrap_or("ok")), object)?;
    }
    output.flush()?;
    output.remark(ls::encryption(&repository));
    if quick {
        output.remark("Not checked: the contents of blocks. Run without --quick to verify their hashes.");
    }
    if let Some((id, keys)) = missing_keys.last_key_value() {
        keys.iter().for_each(|key| output.warn(escaped(format_args!("backup {id} lacks {key}"))));
    }
    if missing_keys.len() > 1 {
        output.warn(format_args!("earlier backups that lack keys: {}; --json lists them", missing_keys.len() - 1));
    }
    damaged.iter().for_each(|key| output.warn(format_args!("{key} is damaged or missing")));
    if let Some(state) = fallback {
        output.warn(format_args!("the newest intact state is {}, which `backup restore` uses by default", state.id));
    }
    let broken = backups.iter().filter(|(_, result)| result.is_err()).count();
    let first_step = if repair || damaged.is_empty() { "" } else { "`backup verify --repair`, and then " };
    let (message, hint) = match broken {
        0 if first_step.is_empty() => return Ok(CliExitCode::Done),
        0 if quick => ("objects are damaged, but no backup lacks a block".into(), "run `backup verify --repair`".into()),
        0 => ("objects are damaged, but all backups can be restored".into(), "run `backup verify --repair`".into()),
        _ if damaged.is_empty() && backups.iter().all(|(_, result)| matches!(result, Ok(()) | Err(BackupError::Lost { .. }))) => (
            format!("{broken} of {} backups lack blocks that the cluster had lost", backups.len()),
            "`backup restore --accept-data-loss` restores all other blocks. Store the lost blocks again, and the next \
             `backup create` completes those backups".into(),
        ),
        _ => (
            format!("{broken} of {} backups can't be restored in full", backups.len()),
            format!(
                "run {first_step}`backup create`: the blocks that the cluster still has are copied again, for older \
                 backups too. Remove a backup that stays damaged with `backup prune --remove ID`"
            ),
        ),
    };
    let is_of_cluster = repository.is_cluster_prefix().await.map_err(|error| target.failure(&error))?;
    let hint = if is_of_cluster { OF_A_CLUSTER.to_owned() } else { hint };
    Err(CommandError::new(CliExitCode::Failed, message).hint(hint))
}

const OF_A_CLUSTER: &str = "\
if the cluster still runs, wait until `blockraft bucket status` shows no damaged pack, and save a new state with \
`blockraft bucket checkpoint`. Without the cluster, `backup restore --accept-data-loss` restores the remaining blocks \
of the newest state with an intact catalog";

const AFTER_HELP: &str = "\
Reads all blocks and verifies their hashes. No running cluster is needed. In a
cluster's prefix, checks all checkpoints but only the newest restore point. Run
--repair also after you replace a damaged pack with an intact copy.

Prints `ID  ok` or an error for each backup, and warns of keys that were left out.
JSON: {\"id\", \"restorable\", \"error\", \"encrypted\", \"missing_keys\"}
Exit code 1: damage was found.";
