//! `blockraft backup create`.

use blockraft_blocks::{Cid, Codec};
use blockraft_client::DagError;
use blockraft_input::escape::escaped;
use blockraft_protocol::health::catalog_fault;
use blockraft_server::backup::ClusterBackupSource;
use blockraft_server::backup::repository::{BackupError, CreatedBackup, OnMissingBlocks};
use clap::Args;
use serde_json::json;

use crate::commands::backup::ls;
use crate::commands::backup::target::{BackupTargetArgument, RepositoryLockArgument};
use crate::commands::status::responses::reports;
use crate::connection::ConnectionArguments;
use crate::exit::{CliExitCode, CommandError, causes};
use crate::output::Output;
use crate::size;

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct CreateArguments {
    #[command(flatten)]
    target: BackupTargetArgument,
    #[command(flatten)]
    locks: RepositoryLockArgument,
    #[command(flatten)]
    connection: ConnectionArguments,
}

pub(super) async fn run(
    CreateArguments { target, locks, connection }: CreateArguments,
    output: &mut Output,
) -> Result<CliExitCode, CommandError> {
    let client = connection.connect().await?;
    target.create(output)?;
    let (repository, progress) = target.open(output).await?;
    let mut source = ClusterBackupSource::new(client.clone(), connection.config()?.cluster);
    let repository = locks.apply(repository);
    let created = repository.create_with(&mut source, OnMissingBlocks::GoOn).await;
    progress.finish();
    let nodes = client.status_all().await;
    let fault = catalog_fault(&reports(&client, &nodes).await);
    let CreatedBackup { backup, new_blocks, written_bytes, lost, reread_bytes, damaged_packs, .. } =
        created.map_err(|error| match (&error, &fault) {
            (BackupError::Source(cause), Some(fault))
                if matches!(cause.downcast_ref(), Some(DagError::Unavailable(_))) =>
            {
                target.failure(&error).hint(format!("a member whose catalog may be wrong refuses backups; {fault}"))
            }
            _ => target.failure(&error),
        })?;
    if let Err(error) = source.finish(&backup).await {
        output
            .warn(format_args!("the backup is complete, but `status` and metrics may not show it: {}", causes(&error)));
    }
    if backup.formation.is_none() {
        output.warn(
            "the backup is complete, but has no bootstrap id (`formation`) because the cluster did not accept a \
             write; see `blockraft status`",
        );
    }
    for key in &backup.missing_keys {
        output.warn(escaped(format_args!("the backup lacks {key}")));
    }
    if !damaged_packs.is_empty() {
        damaged_packs.iter().for_each(|key| output.warn(format_args!("{key} is damaged or unreadable")));
        output.warn(
            "the affected blocks were copied again, as far as the cluster still has them; check the target's storage, \
             and run `blockraft backup verify` to check the other packs and the earlier backups",
        );
    }
    if let Some(fault) = fault {
        output.warn(format_args!("keep the earlier backups until the catalogs agree; {fault}"));
    }
    client.close().await;
    let lost: Vec<String> = lost.into_iter().map(|name| Cid::v1(Codec::RAW, name).to_string()).collect();
    output.line(&backup.id, || {
        let mut object = ls::object(&backup, &repository);
        (object["new_blocks"], object["written_bytes"]) = (json!(new_blocks), json!(written_bytes));
        object["lost"] = json!(lost);
        object["reread_bytes"] = json!(reread_bytes);
        object["damaged_packs"] = json!(damaged_packs);
        object["missing_keys"] = json!(backup.missing_keys);
        object
    })?;
    let bytes = size::human(backup.bytes);
    let written = size::human(written_bytes);
    output.remark(format_args!("{bytes} in {} blocks; {new_blocks} new, {written} written", backup.blocks));
    output.remark(ls::encryption(&repository));
    if !repository.is_encrypted() && repository.list().await.is_ok_and(|listing| listing.backups.len() == 1) {
        output.warn("this new location is not encrypted; for encrypted backups, use another one with --encryption-key");
    }
    if lost.is_empty() {
        return Ok(CliExitCode::Done);
    }
    output.flush()?;
    lost.iter().for_each(|cid| output.warn(format_args!("{cid} is lost: no member has a good copy")));
    let message = format!(
        "backup {} was made without {} of its blocks, which the cluster has lost",
        backup.id, backup.lost_blocks
    );
    let hint = "`blockraft scrub` lists their pins and how to repair them; `backup restore --accept-data-loss` restores \
        all other blocks";
    Err(CommandError::new(CliExitCode::Failed, message).hint(hint))
}

const AFTER_HELP: &str = "\
Requires the `admin` credentials. After a failure, run the command again: blocks
that were already copied are kept. Up to 10,000 blocks that all members have
lost are skipped and listed, and the exit code is then 1.

Each run rereads a share of the earlier packs, and copies damaged blocks again.
With a backup at least every week, each pack is reread every 30 days. A run
reads 1 GiB or its share, whichever is more: 1/30 per day, and at most 1/4.

Only an encrypted backup includes the peer and IPNS keys. A warning names each
IPNS key that is left out, for that reason or because a member is down, and
`blockraft status` warns until a backup has them all.

Prints the backup id.
JSON: {\"id\", \"cluster\", \"formation\", \"time\", \"index\", \"blocks\", \"bytes\",
  \"new_blocks\", \"written_bytes\", \"lost_blocks\", \"lost\": their CIDs, \"has_keys\",
  \"missing_keys\", \"encrypted\", \"reread_bytes\", \"damaged_packs\"}";
