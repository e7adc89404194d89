//! `blockraft backup prune`.

use std::collections::BTreeSet;
use std::time::Duration;

use blockraft_server::backup::repository::{BackupError, Listing, PruneReport, Repository, RetentionPolicy};
use clap::{ArgGroup, Args, value_parser};
use serde_json::json;

use crate::commands::backup::target::{BackupTargetArgument, RepositoryLockArgument, parse_id};
use crate::exit::{CliExitCode, CommandError};
use crate::output::Output;
use crate::size;
use crate::value_parsers;

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP, group = ArgGroup::new("rule").required(true).multiple(true))]
pub(crate) struct PruneArguments {
    #[command(flatten)]
    target: BackupTargetArgument,
    /// Keep the newest COUNT backups of each cluster
    #[arg(long, value_name = "COUNT", group = "rule", value_parser = value_parser!(u32).range(1..))]
    keep_last: Option<u32>,
    /// Keep the backups of the last DAYS days before the newest backup, such as 14 or 2w
    #[arg(long, value_name = "DAYS", group = "rule", value_parser = value_parsers::days)]
    keep_days: Option<u32>,
    /// Remove this backup; may be repeated
    #[arg(long, value_name = "ID", group = "rule", value_parser = parse_id)]
    remove: Vec<String>,
    /// Count a restored cluster and its original as one cluster, so that the backups from before the restore expire too
    #[arg(long)]
    across_restores: bool,
    /// Only list the backups that would be removed
    #[arg(long, conflicts_with = "break_locks")]
    dry_run: bool,
    #[command(flatten)]
    locks: RepositoryLockArgument,
}

pub(super) async fn run(arguments: PruneArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let PruneArguments { target, keep_last, keep_days, remove, across_restores, dry_run, locks } = arguments;
    let mut retention = remove.into_iter().fold(RetentionPolicy::default(), RetentionPolicy::remove);
    if let Some(count) = keep_last {
        retention = retention.keep_last(count as usize);
    }
    if let Some(days) = keep_days {
        retention = retention.keep_within(days * Duration::from_hours(24));
    }
    if across_restores {
        retention = retention.across_restores();
    }
    let (repository, progress) = target.open(output).await?;
    let repository = locks.apply(repository);
    let before = if dry_run { None } else { ids(&repository).await };
    let pruned = if dry_run { repository.preview_prune(&retention).await } else { repository.prune(&retention).await };
    progress.finish();
    // A failed prune may already have removed backups, so report which. That is because pruning deletes backups first,
    // to free space in the backup location, and rewrites packs afterwards.
    if let (Err(_), Some(before)) = (&pruned, before) {
        match ids(&repository).await {
            Some(left) => {
                before
                    .difference(&left)
                    .for_each(|id| output.warn(format_args!("{id} was removed before the failure")));
            }
            None => output.warn("backups may have been removed before the failure; check with `blockraft backup ls`"),
        }
    }
    let PruneReport { removed, kept, freed_bytes, kept_for_keys, .. } =
        pruned.map_err(|error| target.failure(&error))?;
    let (verb, freed) = if dry_run { ("would be removed", None) } else { ("removed", Some(freed_bytes)) };
    let lines: String = removed.iter().map(|id| format!("{id}  {verb}\n")).collect();
    let space = freed.map(|bytes| format!("; freed: {}", size::human(bytes))).unwrap_or_default();
    output.line(
        format_args!("{lines}kept: {kept}{space}"),
        || json!({ "removed": removed, "kept": kept, "freed_bytes": freed, "kept_for_keys": kept_for_keys }),
    )?;
    for id in &kept_for_keys {
        output.warn(format_args!(
            "{id} is kept, because later backups lack one of its peer or IPNS keys: restore the key with \
             `blockraft key import --backup TARGET`, or give it up with --remove {id}"
        ));
    }
    if dry_run {
        output.flush()?;
        output.remark("Not checked: write access to the target, and the blocks in packs that would be rewritten.");
    }
    if let Ok(Listing { backups, .. }) = repository.list().await {
        let formations = BTreeSet::from_iter(backups.iter().map(|backup| (&backup.cluster, backup.formation)));
        if formations.iter().zip(formations.iter().skip(1)).any(|(one, next)| one.0 == next.0) {
            output.warn(
                "the last backups from before an upgrade or a start on empty volumes never expire; \
                 find them with `backup ls`, and remove them with --remove",
            );
        }
        // Detect a restore: a restored cluster gets a new cluster id but keeps its bootstrap id, so look for one
        // bootstrap id with two cluster ids.
        let clusters =
            BTreeSet::from_iter(backups.iter().filter_map(|backup| Some((backup.formation?, &backup.cluster))));
        let has_restore = clusters.iter().zip(clusters.iter().skip(1)).any(|(one, next)| one.0 == next.0);
        if has_restore && matches!(repository.find(None).await, Err(BackupError::Ambiguous)) {
            output.warn(
                "backups from before and after a restore are separate histories, so the last earlier ones never \
                 expire; find them with `backup ls`, and remove them with --remove",
            );
        } else if has_restore && !across_restores {
            output.warn("the last backups from before a restore expire only with --across-restores");
        }
    }
    Ok(CliExitCode::Done)
}

/// The ids of all backups, including unreadable ones.
async fn ids(repository: &Repository) -> Option<BTreeSet<String>> {
    let Listing { backups, unreadable, .. } = repository.list().await.ok()?;
    Some(backups.into_iter().map(|backup| backup.id).chain(unreadable.into_iter().map(|(id, _)| id)).collect())
}

const AFTER_HELP: &str = "\
A backup is kept if any --keep option selects it. The newest backup of each
cluster, and its newest backup without lost blocks, can only be deleted with
--remove. A cluster that was bootstrapped again on empty volumes counts as a
separate cluster. You cannot create a backup while pruning is in progress.

The last backup with a peer or IPNS key is also kept, until a later backup has
keys and reports none as missing. An original's last backup is kept while it has
an IPNS key that the restored cluster lacks.

--across-restores has no effect while the history has a fork: the original has a
backup that is newer than the restored state, or two clusters that were restored
from it have backups. Remove the unwanted branch with --remove.

--keep-days counts back from the newest backup, or from the local time if that
is earlier. A gap between two backups counts as at most the gap before it, or a
day if that is longer. So a clock that jumps ahead removes no more than the next
scheduled backup would.

Packs that are more than half unused are rewritten, which temporarily needs
space. Unused blocks in other packs remain, so pruning does not guarantee that a
block is erased.

JSON: {\"removed\": the ids, \"kept\", \"freed_bytes\": null with --dry-run,
  \"kept_for_keys\": the ids that are kept only for a key}";
