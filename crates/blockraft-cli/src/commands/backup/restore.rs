//! `blockraft backup restore`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use blockraft_blocks::Cid;
use blockraft_input::escape::escaped;
use blockraft_input::shell::{ShellCommand, word};
use blockraft_server::address;
use blockraft_server::backup::repository::{BackupError, IntactBackupSearchOptions, OnMissingBlocks};
use blockraft_server::backup::{BucketTakeover, RestoreOptions, RestoreOutcome, restore, s3_opener};
use blockraft_server::data_dir::DataDirError;
use blockraft_server::init::InitError;
use blockraft_transport::PeerAddress;
use clap::{ArgGroup, Args};
use serde_json::json;

use crate::commands::backup::target::{BackupTargetArgument, parse_id, parse_time};
use crate::commands::backup::{ls, restore_root, state};
use crate::commands::bucket::parse_target;
use crate::commands::cluster_config::read_lists;
use crate::commands::pin::expiry;
use crate::connection::{ConnectionArguments, parse_cid};
use crate::exit::{CliExitCode, CommandError};
use crate::output::Output;
use crate::size;
use crate::value_parsers;

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP, group = ArgGroup::new("into").required(true))]
pub(crate) struct RestoreArguments {
    #[command(flatten)]
    target: BackupTargetArgument,
    /// The backup to restore. Defaults to the newest backup or intact restore point; with --root, to the newest one that
    /// pins the root
    #[arg(long, value_parser = parse_id)]
    id: Option<String>,
    /// Point-in-time recovery: use the last backup or restore point up to this time, such as "2030-01-31 12:00" (UTC
    /// unless you give an offset)
    #[arg(long, value_name = "TIME", value_parser = parse_time, conflicts_with = "id")]
    at: Option<u64>,
    /// Create a new single-node cluster in this directory, which must hold no files of a node
    #[arg(long, value_name = "DIR", group = "into", conflicts_with_all = ["node", "timeout"], value_parser = value_parsers::path())]
    data: Option<PathBuf>,
    /// The address at which clients and future members reach the new node [default: 127.0.0.1:4001]
    #[arg(long, value_name = "HOST:PORT", value_parser = address::parse, conflicts_with = "root")]
    address: Option<PeerAddress>,
    /// Also restore access tokens, including any that were revoked after the backup
    #[arg(long, conflicts_with = "root")]
    with_tokens: bool,
    /// Replace the backup's default denylist, or its named list, with this file. Can be repeated
    #[arg(long, value_name = "[NAME=]FILE", conflicts_with = "root")]
    denylist: Vec<String>,
    /// Also restore the peer and IPNS keys of an encrypted backup. The new node then publishes the original cluster's
    /// names, so that cluster must be stopped
    #[arg(long, conflicts_with_all = ["root", "take_over"])]
    with_keys: bool,
    /// Skip blocks that are lost or in damaged packs. The new node reports them as damaged
    #[arg(long, conflicts_with = "root")]
    accept_data_loss: bool,
    /// Attach this bucket to the new cluster, and restore all blocks into it instead of to the local disk
    #[arg(long, value_name = "TARGET", value_parser = parse_target, conflicts_with = "root")]
    bucket: Option<String>,
    /// Take over the original cluster's S3 prefix or directory instead of copying its blocks. The original cluster must
    /// be stopped
    #[arg(long, conflicts_with_all = ["root", "bucket"])]
    take_over: bool,
    /// With --take-over: how long to wait for a sign that the original cluster is still running. Its members check
    /// every 30 seconds [default: 45]
    #[arg(long, value_name = "SECONDS", requires = "take_over", conflicts_with_all = ["root", "bucket"], value_parser = value_parsers::seconds(0..=3_600))]
    wait: Option<u64>,
    /// Restore the DAG with this root, and its pins, into the running cluster
    #[arg(long, value_name = "CID", group = "into", value_parser = parse_cid)]
    root: Option<Cid>,
    #[command(flatten)]
    pins: restore_root::RestoreRootArguments,
    #[command(flatten)]
    connection: ConnectionArguments,
}

pub(super) async fn run(mut arguments: RestoreArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let target = &arguments.target.clone().for_reading(output).await?;
    if let Some(time) = arguments.at {
        arguments.id = Some(target.id_at(time, output).await?);
    }
    let RestoreArguments { id, data, root, connection, .. } = &arguments;
    match (data, root) {
        (Some(dir), _) => new_node(&arguments, target, dir, output).await,
        (_, Some(root)) => restore_root::run(target, id.as_deref(), root, &arguments.pins, connection, output).await,
        _ => Err(CommandError::usage("specify --data or --root")),
    }
}

async fn new_node(
    arguments: &RestoreArguments,
    target: &BackupTargetArgument,
    dir: &Path,
    output: &mut Output,
) -> Result<CliExitCode, CommandError> {
    let denylists = read_lists(&arguments.denylist)?;
    let (repository, progress) = target.open(output).await?;
    let mut search = IntactBackupSearchOptions::default();
    search.up_to.clone_from(&arguments.id);
    search.on_missing = if arguments.accept_data_loss { OnMissingBlocks::GoOn } else { OnMissingBlocks::Fail };
    let id = arguments.id.as_deref().filter(|_| arguments.at.is_none());
    let mut backup =
        state::choose(&repository, id, (&search, arguments.take_over), output).await.map_err(|error| match error {
            BackupError::Incomplete { .. } | BackupError::Lost { .. } => target.failure(&error).hint(LACKS_BLOCKS),
            _ => target.failure(&error),
        })?;
    let mut options = RestoreOptions::default();
    options.denylists = denylists;
    options.address.clone_from(&arguments.address);
    options.bucket.clone_from(&arguments.bucket);
    if arguments.take_over {
        let unfit =
            || CommandError::usage("--take-over needs a cluster's own prefix, such as s3://bucket/prefix/FOLDER");
        let (bucket, name) = target.split().ok_or_else(unfit)?;
        let mut takeover = BucketTakeover::new(name);
        takeover.wait = arguments.wait.map_or(takeover.wait, Duration::from_secs);
        output.remark(format_args!(
            "Checking that the original cluster is stopped: it has {} s to respond to each probe.",
            takeover.wait.as_secs()
        ));
        options.bucket = Some(bucket);
        options.takeover = Some(takeover);
        options.bucket_opener = Some(s3_opener(target.settings()?.clone()));
    }
    options.with_tokens = arguments.with_tokens;
    options.with_keys = arguments.with_keys;
    options.on_missing = search.on_missing;
    let mut restored = restore(&repository, &backup, dir, &options).await;
    // Corrupted blocks are detected only when they are read. If the restore hit damage, search for an intact state
    // again, this time reading the blocks, and restore that state instead.
    search.reads_blocks = true;
    if restored.as_ref().is_err_and(|error| error.find_cause().is_some_and(BackupError::is_damage))
        && let Ok(intact) = state::choose(&repository, id, (&search, arguments.take_over), output).await
        && intact != backup
    {
        backup = intact;
        restored = restore(&repository, &backup, dir, &options).await;
    }
    progress.finish();
    let RestoreOutcome { lack: missing, bucket_folder: bucket_prefix, abandoned_prefix, is_pin_expiry_paused, .. } =
        restored.map_err(|error| {
            let failure = CommandError::failed(format_args!("restoring {} into {}", backup.id, dir.display()), &error);
            match (error.find_cause(), error.find_cause()) {
                (Some(BackupError::Incomplete { .. } | BackupError::Lost { .. }), _) => failure.hint(LACKS_BLOCKS),
                (Some(BackupError::Damaged { key, .. }), _) if key.ends_with("keys") => {
                    failure.hint("restore without --with-keys, or choose another backup with --id")
                }
                (Some(cause), _) => CommandError { hint: target.failure(cause).hint, ..failure },
                (_, Some(InitError::Directory(DataDirError::Exists { .. }))) => {
                    failure.hint("a restore creates a new cluster: name a directory without the files of a node")
                }
                _ => failure,
            }
        })?;
    if missing.blocks > 0 {
        output.warn(format_args!(
            "lost blocks: {}; once the node runs, `blockraft scrub` lists them and how to repair them",
            missing.blocks
        ));
    }
    // After a takeover, warn if the bucket prefix now has a newer state than the restored one. The original cluster may
    // have stored a restore point, and then stopped, while the restore was reading the catalog.
    if arguments.take_over
        && repository.find(None).await.is_ok_and(|newest| newest.id != backup.id)
        && let Ok(Some(newest)) =
            repository.newest_intact(&IntactBackupSearchOptions::default()).await.map(|intact| intact.state)
        && backup.id < newest.id
    {
        output.warn(format_args!(
            "the prefix has a later state, which `bucket adopt` removes: to keep its writes, repeat the takeover into \
             another prefix with --id {}",
            newest.id
        ));
    }
    if let Some(dir) = abandoned_prefix {
        output.warn(format_args!("an earlier attempt left {dir}: delete that prefix unless a cluster uses it"));
    }
    let data_dir = dir.display().to_string();
    let client_dir = dir.join("client").display().to_string();
    let bucket = bucket_prefix.as_ref().map(|dir| format!("\n  blocks: {dir}")).unwrap_or_default();
    let text = format!(
        "restored {}: {} in {} blocks\n  node 1: {}\n  clients: export BLOCKRAFT_CLIENT={}{bucket}",
        backup.id,
        size::human(backup.bytes),
        backup.blocks,
        ShellCommand::new("blockraft serve").option("--data", &data_dir),
        word(&client_dir)
    );
    let tokens = (!arguments.with_tokens).then_some(TOKENS);
    let keys = if backup.swarm_keys.is_some() { KEYS_NOT_ASKED_FOR } else { NO_KEYS };
    let keys = (!arguments.with_keys).then_some(("ipns_keys", keys));
    let (not_restored, remarks): (Vec<_>, Vec<_>) = keys.into_iter().chain(NOT_RESTORED).chain(tokens).unzip();
    for key in backup.missing_keys.iter().filter(|_| arguments.with_keys) {
        output.warn(escaped(format_args!("the backup lacks {key}")));
    }
    output.line(text, || {
        json!({ "backup": ls::object(&backup, &repository), "data_dir": data_dir, "client_dir": client_dir, "lost_blocks": missing.blocks, "bucket_folder": bucket_prefix, "not_restored": not_restored, "pin_expiry_paused": is_pin_expiry_paused })
    })?;
    if bucket_prefix.is_some_and(|dir| dir.starts_with("s3:")) {
        let file = dir.join("bucket.env");
        output.remark(format_args!(
            "The node needs the bucket to read blocks. Give it the S3 credentials in its environment or in {}.",
            file.display()
        ));
    }
    output.remark(format_args!(
        "For `serve --members`, all members need the new secret: `{}` prints it.",
        ShellCommand::new("blockraft secret").option("--ca", &data_dir)
    ));
    remarks.into_iter().for_each(|remark| output.remark(remark));
    output.remark(if options.denylists.is_empty() {
        "Public pins, sites and the denylist are as in the backup: repeat later takedowns before you let users in."
    } else {
        "The given denylists apply from the first start. Public pins, sites and other denylists are as in the backup."
    });
    if is_pin_expiry_paused {
        output.warn(expiry::PAUSED);
    }
    if arguments.take_over {
        output.remark(
            "All old objects are kept. Once the original cluster is permanently shut down, see \
            `blockraft bucket adopt --help`.",
        );
    }
    Ok(CliExitCode::Done)
}

/// The items that no backup contains. Each pair has the item's name for JSON output, and the message for text output.
const NOT_RESTORED: [(&str, &str); 2] = [
    ("local_settings", "Local settings aren't restored: copy blockraft.toml and the files that it names."),
    ("certificates", "The old clients' certificates aren't valid for the new cluster; see `blockraft client --help`."),
];

const NO_KEYS: &str =
    "IPNS keys and the peer id aren't restored: `blockraft key import` reads a key file or an encrypted backup.";

const KEYS_NOT_ASKED_FOR: &str = "The backup has peer and IPNS keys, which aren't restored: use `blockraft key import --backup`, or \
     restore again with --with-keys.";

const LACKS_BLOCKS: &str =
    "`blockraft backup verify` shows which backups are intact; --accept-data-loss restores all other blocks";

const TOKENS: (&str, &str) = ("tokens", "The new cluster has no tokens; `blockraft token add` makes new ones.");

const AFTER_HELP: &str = "\
--data works without a running cluster. The new cluster has a new id and a new
CA. Add members to it with `blockraft members invite --ca DIR`. After a
failure, run the command again: blocks that were already restored are kept.
If any pins expire, the new cluster starts with pin_expiry_paused set to true.

You can also use DIR as a volume for `serve --members`, without --address. Give
all members the output of `blockraft secret --ca DIR`, start the other members
on empty volumes, and run `blockraft members admit` for each.

--bucket takes s3://bucket/prefix or an absolute directory path. The new cluster
gets its own prefix below it. S3 credentials are read from DIR/bucket.env, or
else from the environment. A repeated restore reuses the uploaded packs.

--take-over reads only the catalog and the indexes, and fails if a member of the
original cluster responds. Afterwards the original cluster can no longer use its
prefix, so do not use this option to rehearse a restore.

--root accepts any CID in a backup; `blockraft backup ls TARGET --id ID` lists
the pinned ones. Existing pins and references are not changed. Pins return with
their name, metadata, owner and expiry, except in these cases:
- A CID that had no pin of its own, such as a kept version of a reference, gets
  a plain pin.
- A direct pin restores only the root block, unless you add --recursive.
- A Pinning Service API request becomes an ordinary pin.
- A pin that has expired since returns without an expiry.
- If the owner was removed, or lacks the quota or permission, a plain pin
  protects the blocks, and the exit code is 1.
A cluster that shares all content also shares the restored blocks.

From a cluster's prefix, --data restores the newest intact state, and warns if
it skips damaged ones. With --accept-data-loss, only the catalog must be intact.
--id restores exactly that state or fails. The restore also fails if the running
cluster deletes the state meanwhile: run it again. --id is required if a target
has backups of several clusters, or of several bootstraps of one cluster. A
restored cluster counts as its original, unless that has a newer backup than the
state that was restored.

JSON with --data: {\"backup\": as in `backup ls`, \"data_dir\", \"client_dir\",
  \"lost_blocks\", \"bucket_folder\", \"not_restored\": [\"ipns_keys\",
  \"local_settings\", \"certificates\", \"tokens\"], \"pin_expiry_paused\"}
JSON with --root: {\"cid\", \"blocks\", \"created\", \"bytes\", \"pins\",
  \"pin_details\": [{\"type\", \"owner\", \"name\", \"set\": false if it existed}]}
Exit code 3: with --root, a block of the DAG is missing from the backups, or
the owner had no pin of the root.";
