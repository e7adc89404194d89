//! `blockraft backup restore`.

use std::path::{Path, PathBuf};

use blockraft::address;
use blockraft_backup::{BackupError, Depth, OnLack};
use blockraft_blocks::Cid;
use blockraft_server::backup::{RestoreOptions, Restored, restore};
use blockraft_server::data_dir::DataDirError;
use blockraft_server::init::InitError;
use blockraft_transport::PeerAddress;
use clap::{ArgGroup, Args};
use serde_json::json;

use crate::commands::backup::target::{TargetArgument, parse_id};
use crate::commands::backup::{ls, restore_root};
use crate::commands::bucket::parse_target;
use crate::connection::{ConnectionArguments, parse_cid};
use crate::exit::{Exit, Failure};
use crate::output::Output;
use crate::size;
use crate::typed;

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP, group = ArgGroup::new("into").required(true))]
pub(crate) struct Arguments {
    #[command(flatten)]
    target: TargetArgument,
    /// The backup. By default the newest, or the newest whole checkpoint; with --root, the newest that pins the root
    #[arg(long, value_parser = parse_id)]
    id: Option<String>,
    /// Make a new cluster of one node in this empty or missing folder
    #[arg(long, value_name = "DIR", group = "into", conflicts_with_all = ["node", "timeout"], value_parser = typed::path())]
    data: Option<PathBuf>,
    /// Where clients and later members reach the new node [default: 127.0.0.1:4001]
    #[arg(long, alias = "listen", value_name = "HOST:PORT", value_parser = address::parse, conflicts_with = "root")]
    address: Option<PeerAddress>,
    /// Make the backup's tokens valid again, also those that were removed since
    #[arg(long, conflicts_with = "root")]
    with_tokens: bool,
    /// Go on without lost blocks and those of damaged packs; the node lists those blocks as damaged
    #[arg(long, conflicts_with = "root")]
    accept_data_loss: bool,
    /// Start the new cluster with this bucket, and put all blocks there instead of on the disk
    #[arg(long, value_name = "TARGET", value_parser = parse_target, conflicts_with = "root")]
    bucket: Option<String>,
    /// Put the graph below this CID into the running cluster, with its pins
    #[arg(long, value_name = "CID", group = "into", value_parser = parse_cid)]
    root: Option<Cid>,
    /// With --root: restore and pin the whole graph, even if the root had only direct pins
    #[arg(long, conflicts_with = "data")]
    recursive: bool,
    #[command(flatten)]
    connection: ConnectionArguments,
}

pub(super) async fn run(arguments: Arguments, output: &mut Output) -> Result<Exit, Failure> {
    let Arguments { target, id, data, root, connection, .. } = &arguments;
    let target = &target.clone().for_reading(output).await?;
    match (data, root) {
        (Some(folder), _) => new_node(&arguments, target, folder, output).await,
        (_, Some(root)) => {
            restore_root::run(target, id.as_deref(), root, arguments.recursive, connection, output).await
        }
        _ => Err(Failure::usage("name --data or --root")),
    }
}

async fn new_node(
    arguments: &Arguments,
    target: &TargetArgument,
    folder: &Path,
    output: &mut Output,
) -> Result<Exit, Failure> {
    let (repository, progress) = target.open(output)?;
    // A cluster goes on storing checkpoints that share a damaged pack, so the newest needn't be the best.
    let whole_instead = async |error: Option<&BackupError>| {
        let error = error.filter(|error| {
            arguments.id.is_none()
                && matches!(
                    error,
                    BackupError::Damaged { .. } | BackupError::Incomplete { .. } | BackupError::Lost { .. }
                )
        })?;
        let whole = repository.whole_checkpoint(Depth::Blocks).await.ok()??;
        output.warn(format_args!(
            "{error}; restoring {}, the newest whole checkpoint, which lacks all later writes",
            whole.id
        ));
        Some(whole)
    };
    let mut backup = match repository.find(arguments.id.as_deref()).await {
        Ok(backup) => backup,
        Err(error) => whole_instead(Some(&error)).await.ok_or_else(|| target.failure(&error))?,
    };
    let mut options = RestoreOptions::default();
    options.address.clone_from(&arguments.address);
    options.bucket.clone_from(&arguments.bucket);
    options.with_tokens = arguments.with_tokens;
    options.on_lack = if arguments.accept_data_loss { OnLack::GoOn } else { OnLack::Fail };
    let mut restored = restore(&repository, &backup, folder, &options).await;
    if let Some(whole) = whole_instead(restored.as_ref().err().and_then(|error| error.find_cause())).await {
        backup = whole;
        restored = restore(&repository, &backup, folder, &options).await;
    }
    progress.finish();
    let Restored { lack, bucket_folder, abandoned_folder, .. } = restored.map_err(|error| {
        let failure = Failure::failed(format_args!("restoring {} into {}", backup.id, folder.display()), &error);
        match (error.find_cause(), error.find_cause()) {
            (Some(BackupError::Incomplete { .. } | BackupError::Lost { .. }), _) => failure.hint(
                "`blockraft backup verify` tells which backups are whole; --accept-data-loss restores all other blocks",
            ),
            (Some(cause), _) => Failure { hint: target.failure(cause).hint, ..failure },
            (_, Some(InitError::Folder(DataDirError::Exists { .. }))) => {
                failure.hint("a restore makes a new cluster: name an empty or missing folder")
            }
            _ => failure,
        }
    })?;
    if 0 < lack.blocks {
        output.warn(format_args!(
            "lost blocks: {}; once the node runs, `blockraft scrub` lists them, and the cure",
            lack.blocks
        ));
    }
    if let Some(folder) = abandoned_folder {
        output.warn(format_args!("an earlier attempt has left {folder}: delete that folder unless a cluster uses it"));
    }
    let (data_dir, client_dir) = (folder.display().to_string(), folder.join("client").display().to_string());
    let bucket = bucket_folder.as_ref().map(|folder| format!("\n  blocks: {folder}")).unwrap_or_default();
    let text = format!(
        "restored {}: {} in {} blocks\n  node 1: blockraft serve --data {data_dir}\n  clients: export BLOCKRAFT_CLIENT={client_dir}{bucket}",
        backup.id,
        size::human(backup.bytes),
        backup.blocks
    );
    output.line(text, || {
        json!({ "backup": ls::object(&backup), "data_dir": data_dir, "client_dir": client_dir, "lost_blocks": lack.blocks, "bucket_folder": bucket_folder })
    })?;
    if bucket_folder.is_some_and(|folder| folder.starts_with("s3:")) {
        let file = folder.join("bucket.env");
        output.remark(format_args!(
            "The node needs the bucket to read blocks. Give it the keys of an S3 server in its environment or in {}.",
            file.display()
        ));
    }
    output.remark(format_args!(
        "For `serve --members`, all members need the new secret: `blockraft secret --ca {data_dir}` prints it."
    ));
    if !arguments.with_tokens {
        output.remark("The new cluster has no tokens; `blockraft token add` makes new ones.");
    }
    Ok(Exit::Done)
}

const AFTER_HELP: &str = "\
--data needs no cluster. The new cluster has a new id and new keys, and grows with `blockraft members
invite --ca DIR`. After a failure, repeat the command: the restored blocks are kept.
DIR is also a volume for `serve --members`, which needs no --address: give all members the output of
`blockraft secret --ca DIR`, start the others on empty volumes, and run `blockraft members admit` for each.
JSON: {\"backup\": as from `backup ls`, \"data_dir\", \"client_dir\", \"lost_blocks\", \"bucket_folder\"}

--bucket takes s3://bucket/prefix or an absolute folder, and makes a folder of the new cluster's own there.
Its keys come from DIR/bucket.env, or else from the environment. A repeated restore uploads all blocks anew.

--root takes any CID in a backup; `blockraft backup ls TARGET --id ID` lists the pinned ones. References
stay as they are. Exit code 3: the backups lack a block of the graph.
JSON: {\"cid\", \"blocks\", \"created\", \"bytes\", \"pins\"}";
