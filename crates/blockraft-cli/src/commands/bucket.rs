//! `blockraft bucket`.

pub(crate) mod report;
mod request;
mod work;

use std::path::{Path, PathBuf};

use blockraft_blocks::Cid;
use blockraft_client::{BucketOperation, Client, Consistency};
use blockraft_input::escape::escaped;
use clap::{Args, Subcommand};
use serde_json::json;

use crate::commands::stat::{self, StatResult};
use crate::commands::status::responses::{buckets, newest_bucket};
use crate::connection::{ConnectionArguments, parse_cid};
use crate::exit::{CliExitCode, CommandError};
use crate::output::Output;
use crate::value_parsers;

use self::request::ask;
use self::work::{BucketWork, BucketWorkArguments};

/// Keep the bulk of the blocks in an S3 bucket. Every command is safe to repeat.
#[derive(Debug, Subcommand)]
#[command(after_help = AFTER_HELP)]
pub(crate) enum BucketCommand {
    /// Start using a bucket, after every member has tested its access. Also cancels a detach or a move
    #[command(after_help = ATTACH_HELP)]
    Attach {
        /// s3://bucket/prefix, or the absolute path of a directory that all members share
        #[arg(value_parser = parse_target)]
        target: String,
        #[command(flatten)]
        connection: ConnectionArguments,
    },
    /// Switch to a copy of the cluster's S3 prefix, after every member has checked that the copy is complete
    #[command(after_help = MOVE_HELP)]
    Move(MoveArguments),
    /// Show the upload backlog, the packs, the checkpoints and the state of each member
    #[command(after_help = STATUS_HELP)]
    Status(ConnectionArguments),
    /// Save the current state to the bucket, so that `backup restore` can recover from the loss of all members
    #[command(after_help = WORK_HELP)]
    Checkpoint(BucketWorkArguments),
    /// Erase the data of all deleted blocks from the bucket now
    #[command(after_help = [PURGE_HELP, WORK_HELP].join("\n\n"))]
    Purge {
        /// Blocks that must be erased. The purge does not start if the cluster still stores any of them
        #[arg(value_name = "CID", value_parser = parse_cid)]
        cids: Vec<Cid>,
        #[command(flatten)]
        work: BucketWorkArguments,
    },
    /// Download all blocks to every member, and stop using the bucket
    #[command(after_help = [DETACH_HELP, WORK_HELP].join("\n\n"))]
    Detach(BucketWorkArguments),
    /// Allow deleting objects written before a forced recovery or a takeover. May destroy data of the lost members
    #[command(after_help = [ADOPT_DANGER, ADOPT_HELP].join("\n\n"))]
    Adopt(AdoptArguments),
}

#[derive(Debug, Args)]
pub(crate) struct MoveArguments {
    /// The copy of the cluster's prefix, or the location that contains the copy
    #[arg(value_parser = parse_target)]
    target: String,
    /// Replace a lost bucket with an incomplete copy or an empty bucket. Blocks that neither the target nor a member has
    /// are lost
    #[arg(long)]
    accept_data_loss: bool,
    /// Pause uploads even if the target has no copy yet, or the members cannot reach it yet
    #[arg(long, conflicts_with = "accept_data_loss")]
    pause_first: bool,
    #[command(flatten)]
    connection: ConnectionArguments,
}

#[derive(Debug, Args)]
pub(crate) struct AdoptArguments {
    /// Confirm that the lost members will never run again, and that blocks known only to them may be deleted
    #[arg(long)]
    accept_data_loss: bool,
    /// Adopt even if the old cluster saved a later state than the one that this cluster began with. That state is deleted
    #[arg(long)]
    discard_later_state: bool,
    #[command(flatten)]
    connection: ConnectionArguments,
}

pub(crate) async fn run(command: BucketCommand, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let connection = match &command {
        BucketCommand::Adopt(AdoptArguments { accept_data_loss: false, .. }) => {
            let refusal = CommandError::usage(format!("nothing was changed. {ADOPT_DANGER}"));
            return Err(refusal.hint("if the lost members are gone for certain, add --accept-data-loss"));
        }
        BucketCommand::Attach { connection, .. }
        | BucketCommand::Move(MoveArguments { connection, .. })
        | BucketCommand::Status(connection)
        | BucketCommand::Adopt(AdoptArguments { connection, .. }) => connection,
        BucketCommand::Checkpoint(work) | BucketCommand::Purge { work, .. } | BucketCommand::Detach(work) => {
            &work.connection
        }
    };
    let client = connection.connect().await?;
    let ended = carry_out(&client, command, output).await;
    client.close().await;
    ended.map(|()| CliExitCode::Done)
}

async fn carry_out(client: &Client, command: BucketCommand, output: &mut Output) -> Result<(), CommandError> {
    match command {
        BucketCommand::Attach { target, .. } => {
            let (_, status) = ask(client, "attaching the bucket", &BucketOperation::Attach(target)).await?;
            output.line(escaped(&status.folder), || json!({ "folder": status.folder }))?;
            output.flush()?;
            output.remark("the leader keeps all blocks in this prefix; see `blockraft bucket status`");
            Ok(())
        }
        BucketCommand::Move(arguments) => move_to(client, arguments, output).await,
        BucketCommand::Status(_) => {
            let (node, status) = ask(client, "reading the bucket's status", &BucketOperation::Status).await?;
            output.line(report::text(node, &status), || report::object(node, &status))
        }
        BucketCommand::Checkpoint(arguments) => BucketWork::Checkpoint.run(client, &arguments, output).await,
        BucketCommand::Purge { cids, work } => {
            check_absent(client, &cids, output).await?;
            BucketWork::Purge.run(client, &work, output).await
        }
        BucketCommand::Detach(arguments) => BucketWork::Detach.run(client, &arguments, output).await,
        BucketCommand::Adopt(AdoptArguments { discard_later_state, .. }) => {
            let attempt = "adopting the bucket's objects";
            let (_, before) = ask(client, attempt, &BucketOperation::Status).await?;
            if before.awaits_adoption {
                output.remark("Checking that the old cluster is stopped. After a forced recovery, this takes 45 s.");
            }
            let operation = if discard_later_state { BucketOperation::Adopt } else { BucketOperation::AdoptIfNewest };
            let (_, status) = ask(client, attempt, &operation).await?;
            if before.awaits_adoption {
                output.remark(
                    "The old cluster's checkpoints, restore points and unused packs will be deleted after the deletion delay.",
                );
            }
            let outcome = if before.awaits_adoption { "adopted" } else { "nothing to adopt" };
            output.line(outcome, || json!({ "outcome": outcome, "folder": status.folder }))
        }
    }
}

async fn move_to(client: &Client, arguments: MoveArguments, output: &mut Output) -> Result<(), CommandError> {
    let MoveArguments { target, accept_data_loss, pause_first, .. } = arguments;
    let attempt = "moving to the copy";
    let (_, before) = ask(client, attempt, &BucketOperation::Status).await?;
    // A move request must give the parent address of the copied prefix. The user may give the prefix's own address
    // instead, as for the copying tool, so strip the last segment if it is the prefix's name.
    let name = before.folder.rsplit_once('/').map(|(_, name)| name);
    let above = name.and_then(|name| target.strip_suffix(name)).filter(|above| above.ends_with('/'));
    let target = above.and_then(|above| parse_target(above).ok()).unwrap_or(target);
    let operation = match (accept_data_loss, pause_first) {
        (true, _) => BucketOperation::MoveAcceptingLoss(target),
        (false, true) => BucketOperation::Move(target),
        (false, false) => BucketOperation::MoveIfFound(target),
    };
    let (_, status) = ask(client, attempt, &operation).await?;
    if accept_data_loss {
        output.warn(format_args!(
            "packs found missing or damaged so far: {}. The leader uploads the blocks that members still have; \
             follow it with `blockraft bucket status`. `blockraft scrub` lists the lost blocks and their pins",
            status.damaged_packs
        ));
    } else if status.folder == before.folder {
        output.warn(
            "the cluster already uses this address, so nothing was moved or checked; a copy on another server needs \
             another bucket name or prefix",
        );
    } else {
        output.remark(format_args!(
            "run `blockraft backup verify` on the copy before you delete {}",
            escaped(&before.folder)
        ));
    }
    output.line(escaped(&status.folder), || json!({ "folder": status.folder }))
}

/// Warns of any problems with the cluster's bucket. Called after a failed request whose error can't say that the bucket
/// was the cause.
pub(crate) async fn warn_of_problems(client: &Client, output: &Output) {
    let nodes = client.status_all().await;
    let buckets = buckets(client, &nodes).await;
    newest_bucket(&nodes, &buckets).into_iter().flat_map(report::problems).for_each(|problem| output.warn(problem));
}

async fn check_absent(client: &Client, cids: &[Cid], output: &mut Output) -> Result<(), CommandError> {
    let mut is_any_present = false;
    let looked =
        stat::look(client, cids, Consistency::Linearizable, output, |StatResult { cid, length, .. }, output| {
            if length.is_some() {
                is_any_present = true;
                output.complain(format_args!("{cid} is still present"));
            }
            Ok(())
        });
    let (exit, hint) = match looked.await? {
        CliExitCode::Done | CliExitCode::Absent if !is_any_present => return Ok(()),
        CliExitCode::Done | CliExitCode::Absent => {
            (CliExitCode::Failed, "remove the pins of these blocks, then use `blockraft rm CID`")
        }
        exit => (exit, "repeat the command"),
    };
    Err(CommandError::new(exit, "the purge wasn't started").hint(hint))
}

/// Parses a bucket or directory address and normalises it, since the nodes compare addresses as strings.
pub(crate) fn parse_target(text: &str) -> Result<String, String> {
    let target = value_parsers::target(text)?;
    let address = target.to_string();
    if target.is_bucket() {
        return Ok(address);
    }
    if Path::new(&address).is_relative() {
        return Err("expected s3://bucket/prefix or an absolute path, because the nodes open the directory themselves"
            .to_owned());
    }
    Ok(Path::new(&address).components().collect::<PathBuf>().display().to_string())
}

const AFTER_HELP: &str = "\
Examples:
  blockraft bucket attach s3://bucket/prefix
  blockraft bucket status
  blockraft rm bafkrei… && blockraft bucket purge bafkrei…     a takedown

With tiered storage, the cluster stores each block once in the bucket, grouped
into objects called packs. A node evicts its local copies only if `local_bytes`
is set. All commands except `status` require the `admin` credentials.";

const ATTACH_HELP: &str = "\
Every node needs AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and,
if the server needs it, AWS_REGION. Set them in the node's environment, or in
bucket.env in its data directory. This command does not read them itself. If the
target is a directory, it must exist.

The command may take up to three times --timeout.

Prints the cluster's own prefix in the bucket.
JSON: {\"folder\"}";

const MOVE_HELP: &str = "\
First copy the cluster's prefix, keeping its name, for example with
`rclone copy --checksum`. If the target has no copy, nothing changes. Otherwise
this command pauses all uploads and deletions. If an object is missing from the
copy, they stay paused. Either copy again and repeat the command, or cancel the
move by running `blockraft bucket attach` with the old location.

To move to another S3 server, run the command with --pause-first, which fails
but starts the pause. Finish the copy, give all members the new server's
credentials, and repeat the command.

The old prefix is not deleted. Never run `rclone sync` after the move: it would
delete the new packs.

If the bucket is permanently lost, add --accept-data-loss. The target may then
be an outdated mirror or an empty bucket, even at the old address. This cancels
a detach. It still fails if the old bucket has an object that the target lacks.

JSON: {\"folder\"}";

const STATUS_HELP: &str = "\
`backlog` counts the blocks that have not been uploaded yet, and `in packs`
those that have. Packs may also contain deleted blocks. The last lines show the
counters of the responding node since it started. Use --node to choose the node.

JSON: {\"phase\": \"none\" | \"probing\" | \"attached\" | \"detaching\", \"folder\",
  \"backlog_blocks\", \"backlog_bytes\", \"cold_blocks\", \"cold_bytes\", \"packs\",
  \"pack_bytes\", \"damaged_packs\", \"checkpoints\", \"last_checkpoint\" and
  \"last_point\": Unix time in seconds, \"changed_since_checkpoint\",
  \"checkpoint_under_way\", \"purge_under_way\", \"awaits_adoption\", \"members\":
  [{\"node\", \"ready\", \"trouble\"}], \"node\": the responding node, \"local_bytes\" and
  \"local_bytes_max\": null without a limit, \"traffic\": {\"reads\", \"cold_reads\",
  \"cache_hits\", \"failed_reads\", \"evicted_bytes\", \"gets\", \"puts\", \"lists\",
  \"deletes\", \"failures\", \"read_bytes\", \"written_bytes\"}}";

const PURGE_HELP: &str = "\
After a purge, no object under the cluster's prefix contains a block that was
deleted before the purge began. A purge that erases a block also removes all
earlier restore points. It does not affect backups, other clusters' prefixes, or
old object versions in a versioned bucket. Deleted data remains on the members'
disks until its segment and the log are compacted.";

const DETACH_HELP: &str = "\
First remove `local_bytes` from all nodes, or raise it well above the total size
of the blocks. Detaching waits while any member is down or short of disk space.
To cancel it, run `blockraft bucket attach`. The objects in the bucket are not
deleted.";

const WORK_HELP: &str = "\
The command waits until the operation finishes; --timeout applies only to each
request. If you press Ctrl-C, the operation continues in the cluster.

JSON: {\"outcome\": \"done\" | \"under way\", \"folder\"}
Exit code 1: another command cancelled the operation, or the checkpoint depends
on damaged packs.
Exit code 4: the cluster stopped responding. The operation resumes when the
cluster is available again.";

const ADOPT_DANGER: &str = "After a forced recovery or a takeover, the cluster keeps all older objects, because the lost members may still \
    be running and need them. Adoption allows the cluster to delete those objects. Any old member that starts again \
    then loses blocks permanently. After a forced recovery, the command first waits 45 seconds, and fails if an old \
    member is running.";

const ADOPT_HELP: &str = "JSON: {\"outcome\": \"adopted\" | \"nothing to adopt\", \"folder\"}";

#[cfg(test)]
mod tests {
    use super::parse_target;

    #[test]
    fn a_target_has_one_notation_and_is_the_same_for_every_node() {
        for (text, address) in [
            ("S3://bucket/prefix/\r\n", "s3://bucket/prefix"),
            ("/mnt//cold/./", "/mnt/cold"),
            ("file:///mnt/cold/", "/mnt/cold"),
        ] {
            assert_eq!(parse_target(text).as_deref(), Ok(address));
        }
        for (text, advice) in [("cold", "absolute"), ("./cold", "absolute"), ("https://a/b", "AWS_ENDPOINT_URL")] {
            assert!(parse_target(text).unwrap_err().contains(advice), "{text}");
        }
    }
}
