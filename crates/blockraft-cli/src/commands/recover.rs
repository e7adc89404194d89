//! `blockraft recover`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use blockraft_driver::forced_recovery::{ForcedRecoveryPlan, ForcedRecoveryRefusal};
use blockraft_input::shell::ShellCommand;
use blockraft_server::data_dir::NodeFile;
use blockraft_server::internal::{MemberNames, bucket_prefix, fenced_by, is_rehearsal, starts_with_secret};
use blockraft_server::recover::{
    DataDirStateSummary, RecoveryOutcome, further_checkpoint, is_rolled_back, recover, survey,
};
use blockraft_server::recover::{data_dir_in, lift_fence, mark_as_rehearsal};
use blockraft_types::{Membership, NodeId, Position};
use clap::Args;
use serde_json::json;

use crate::commands::pin::expiry;
use crate::exit::{CliExitCode, CommandError};
use crate::member_name::{MemberIdOrName, legend};
use crate::output::Output;
use crate::value_parsers;

/// Go on with one stopped node when a majority of the voters is permanently lost; without --accept-data-loss, only compare
/// data directories.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct RecoverArguments {
    /// The data directory or volume of a stopped node. Repeat it to compare nodes; give it once to recover
    #[arg(long, value_name = "DIR", required = true, value_parser = value_parsers::path())]
    data: Vec<PathBuf>,
    /// The ids or names of the permanently lost nodes, such as 2,3 or db-2,db-3
    #[arg(long, value_name = "MEMBERS", value_delimiter = ',', requires = "accept_data_loss")]
    lost: Vec<MemberIdOrName>,
    /// Continue from an old disk snapshot of a single node, which has no other members to list in --lost
    #[arg(long, requires = "accept_data_loss", conflicts_with = "lost")]
    from_snapshot: bool,
    /// Perform the recovery, and accept the loss of all data that only the lost nodes had
    #[arg(long)]
    accept_data_loss: bool,
    /// Let a removed node take part again, after a mistaken recovery of another node
    #[arg(long, conflicts_with_all = ["lost", "from_snapshot", "accept_data_loss"])]
    lift_fence: bool,
    /// Recover a copy of a volume as a test. Its node only reads the bucket, has no swarm, and connects to no member
    #[arg(long, requires = "accept_data_loss", conflicts_with = "lift_fence")]
    rehearsal: bool,
}

pub(crate) async fn run(arguments: &RecoverArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let RecoverArguments { data, lost, from_snapshot, accept_data_loss, lift_fence, rehearsal } = arguments;
    let data = data.iter().map(|path| data_dir_in(path).map_err(|error| unreadable(path, &error)));
    let data = data.collect::<Result<Vec<_>, _>>()?;
    match data.as_slice() {
        directories if *lift_fence => lift_fences(directories, output),
        [survivor] if *accept_data_loss => {
            let is_new = go_on(survivor, lost, *from_snapshot, output).await?;
            // Mark the directory as a rehearsal only after the recovery succeeded, so that a refused command leaves it
            // unchanged.
            if *rehearsal {
                mark_as_rehearsal(survivor).map_err(|error| unreadable(survivor, &error))?;
            }
            if is_rehearsal(survivor).map_err(|error| unreadable(survivor, &error))? {
                output.remark(
                    "next: serve this copy at another address, and check its data. While it has the file `rehearsal`, \
                     it only reads the bucket, has no swarm, and connects to no member",
                );
            } else if is_new {
                print_next_steps(survivor, output);
            }
            Ok(CliExitCode::Done)
        }
        _ if *accept_data_loss => {
            Err(CommandError::usage("give --data only once: a recovery continues with a single node"))
        }
        directories => compare(directories, output).await,
    }
}

async fn compare(directories: &[PathBuf], output: &mut Output) -> Result<CliExitCode, CommandError> {
    let mut surveys = Vec::with_capacity(directories.len());
    for path in directories {
        let surveyed = survey(path).map_err(|error| unreadable(path, &error))?;
        let rolled_back = is_rolled_back(path).map_err(|error| unreadable(path, &error))?;
        if let Some(by) = fenced_by(path).map_err(|error| unreadable(path, &error))? {
            output.warn(format_args!(
                "node {} is fenced: node {by} has reported it as removed. Recovering it loses all writes that the \
                 cluster of node {by} has accepted since, so use the members of that cluster if any are left",
                surveyed.remnant.node
            ));
        }
        surveys.push((path, surveyed, rolled_back));
    }
    if surveys.iter().any(|(_, survey, _)| surveys.iter().any(|(_, other, _)| other.cluster != survey.cluster)) {
        return Err(CommandError::usage("these are data directories of different clusters"));
    }
    // Find the most up-to-date data directory, comparing the state that a recovery would keep as a Raft election
    // compares logs (Raft paper, section 5.4.1).
    let furthest = surveys.iter().map(|(_, survey, _)| survey.remnant.reach()).max();
    for (path, DataDirStateSummary { cluster, remnant }, rolled_back) in &surveys {
        let reachability = remnant.reach();
        let is_furthest = Some(reachability) == furthest;
        let node = remnant.node;
        let term = remnant.hard_state.term;
        let last = remnant.last;
        let Membership { voters, outgoing, learners, .. } = remnant.membership();
        let mark = if is_furthest { "  furthest" } else { "" };
        let loss =
            remnant.lost_tail.map_or_else(String::new, |lost| format!("  lost its end: it reached {}", lost.index));
        let catalog = if reachability == last {
            String::new()
        } else {
            format!("  catalog at entry {} of term {}", reachability.index, reachability.term)
        };
        let past = if *rolled_back { "  rolled back" } else { "" };
        output.line(
            format_args!(
                "{}  node {node}  term {term}  last entry {} of term {}  committed through {} at least  {}{loss}{catalog}{past}{mark}",
                path.display(),
                last.index,
                last.term,
                remnant.committed,
                described(remnant.membership()),
            ),
            || {
                json!({
                    "data_dir": path.display().to_string(),
                    "cluster": cluster.to_string(),
                    "node": node.0,
                    "term": term.0,
                    "last_index": last.index.0,
                    "last_term": last.term.0,
                    "reach_index": reachability.index.0,
                    "reach_term": reachability.term.0,
                    "committed": remnant.committed.0,
                    "lost_tail": remnant.lost_tail.map(|lost| lost.index.0),
                    "rolled_back": rolled_back,
                    "voters": ids(voters.keys().copied()),
                    "outgoing": ids(outgoing.keys().copied()),
                    "learners": ids(learners.keys().copied()),
                    "furthest": is_furthest,
                })
            },
        )?;
    }
    if let Some((path, survey, _)) = surveys.iter().max_by_key(|(_, survey, _)| survey.remnant.reach()) {
        match MemberNames::read(path, survey.remnant.membership()) {
            Ok(names) => legend(&names).iter().for_each(|legend| output.remark(legend)),
            Err(error) => output.warn(format_args!("the members' names are unknown: {error:#}")),
        }
        name_later_state(path, survey.remnant.reach(), output).await;
    }
    output.remark("nothing was changed; see `blockraft recover --help` before you recover one of them");
    Ok(CliExitCode::Done)
}

/// Forces a new cluster from the surviving node at `path`, removing the `lost` members. Returns false if an earlier run
/// had already done so.
async fn go_on(
    path: &Path,
    lost: &[MemberIdOrName],
    is_snapshot: bool,
    output: &mut Output,
) -> Result<bool, CommandError> {
    let failed =
        |error: anyhow::Error| CommandError::failed(format_args!("recovering {}", path.display()), error.as_ref());
    let mut names = MemberNames::default();
    if lost.iter().any(|member| matches!(member, MemberIdOrName::Name(_))) {
        let DataDirStateSummary { remnant, .. } = survey(path).map_err(|error| unreadable(path, &error))?;
        let membership = remnant.membership();
        names = MemberNames::read(path, membership).map_err(|error| unreadable(path, &error))?;
        // Whether an earlier recovery already removed a member. Its name is then still listed, but no longer resolves
        // to an id.
        let is_gone = |member: &MemberIdOrName| match member {
            MemberIdOrName::Id(node) => membership.is_removed(*node),
            MemberIdOrName::Name(name) => !names.addresses(name).is_empty() && member.among(&names).is_err(),
        };
        let is_alone = membership.members().map(|(node, _)| node).eq([remnant.node]);
        if is_alone && remnant.lost_tail.is_none() && lost.iter().all(is_gone) {
            // The node is already recovered, but run the recovery again: the earlier run may have been interrupted
            // before its last steps, such as lifting the fence (the record that another node has reported this one as
            // removed).
            let removed: BTreeSet<_> =
                (1..membership.next_id().0).map(NodeId).filter(|it| membership.is_removed(*it)).collect();
            if !removed.is_empty() {
                recover(path, &removed).await.map_err(failed)?;
            }
            return already_so(remnant.node, output);
        }
    }
    let mut lost = lost.iter().map(|member| member.among(&names)).collect::<Result<BTreeSet<_>, _>>()?;
    if is_snapshot {
        let DataDirStateSummary { remnant, .. } = survey(path).map_err(failed)?;
        if remnant.membership().members().count() > 1 {
            return Err(CommandError::usage(
                "this snapshot has other members: list them in --lost, without --from-snapshot",
            ));
        }
        lost.insert(remnant.node);
    } else if let Some(node) = NodeFile::read(path).ok().map(|file| file.node).filter(|node| lost.contains(node)) {
        let refusal = failed(ForcedRecoveryRefusal::SurvivorLost { node }.into());
        return Err(refusal.hint("for an old disk snapshot of a single node, use --from-snapshot"));
    }
    let recovered = recover(path, &lost).await.map_err(failed)?;
    let RecoveryOutcome { before: remnant, plan } = recovered;
    let node = remnant.node;
    let succession = match plan {
        ForcedRecoveryPlan::AlreadySo => return already_so(node, output),
        ForcedRecoveryPlan::Append(succession) => succession,
    };
    let position = succession.entry.head.position;
    let removed = ids(succession.removed);
    let last = position.index.previous();
    let committed = remnant.committed.min(position.index.previous());
    output.line(
        format_args!(
            "recovered: node {node} alone votes, from entry {} of term {} on; removed for ever: {}",
            position.index,
            position.term,
            if removed.is_empty() { "nobody".to_owned() } else { shown(&removed) },
        ),
        || {
            json!({
                "outcome": "recovered",
                "node": node.0,
                "index": position.index.0,
                "term": position.term.0,
                "removed": removed,
                "committed": committed.0,
                "lost_tail": remnant.lost_tail.map(|lost| lost.index.0),
            })
        },
    )?;
    output.remark(format_args!(
        "lost: all committed writes that had not reached node {node}: its log ends at entry {last}"
    ));
    // Warn if the recovery paused pin expiry. Detect that from the log: only the command that pauses expiry can follow
    // the recovery's own entry.
    if survey(path).is_ok_and(|after| position < after.remnant.last) {
        output.warn(expiry::PAUSED);
    }
    if committed < last {
        output.remark(format_args!("kept: entries {} to {last}, which may not have been committed", committed.next()));
    }
    if let Some(lost) = remnant.lost_tail {
        output.remark(format_args!(
            "lost as well: the end of its own log, which had reached entry {} at least",
            lost.index
        ));
    }
    name_later_state(path, remnant.reach(), output).await;
    Ok(true)
}

fn print_next_steps(path: &Path, output: &mut Output) {
    // If the node has a bucket, warn that it will write there. Ignore a failure to read the bucket prefix from the
    // catalog: an unreadable catalog has already been reported.
    if let Ok(Some(prefix)) = bucket_prefix(path) {
        output.warn(format_args!(
            "once started, this node writes to {prefix}. If this is a rehearsal on a copy, first repeat this \
             command with --rehearsal"
        ));
    }
    if starts_with_secret(path) {
        output.remark(
            "next: start this member with its usual command. Start the others on empty volumes, and add each with \
             `blockraft members admit NAME`. Restart running clients",
        );
    } else {
        output.remark(format_args!(
            "next: {}; then add new nodes with `blockraft members invite`. Never start the \
             removed ones again, and restart running clients",
            ShellCommand::new("blockraft serve").option("--data", path.display())
        ));
    }
}

fn lift_fences(directories: &[PathBuf], output: &mut Output) -> Result<CliExitCode, CommandError> {
    for path in directories {
        let failed = |error: anyhow::Error| {
            CommandError::failed(format_args!("lifting the fence of {}", path.display()), error.as_ref())
        };
        let outcome = if lift_fence(path).map_err(failed)? { "lifted" } else { "already so" };
        output.line(
            format_args!("{}  {outcome}", path.display()),
            || json!({ "outcome": outcome, "data_dir": path.display().to_string() }),
        )?;
    }
    output.remark(
        "next: wipe the recovered node's disk, on which it would accept writes until it reaches the others. Then \
         start the others, and replace that member",
    );
    Ok(CliExitCode::Done)
}

fn already_so(node: NodeId, output: &mut Output) -> Result<bool, CommandError> {
    output.line("already so", || json!({ "outcome": "already so", "node": node.0 }))?;
    Ok(false)
}

fn unreadable(path: &Path, error: &anyhow::Error) -> CommandError {
    CommandError::failed(format_args!("looking into {}", path.display()), error.as_ref())
}

async fn name_later_state(path: &Path, reachability: Position, output: &Output) {
    match further_checkpoint(path, reachability).await {
        Ok(None) => {}
        Ok(Some((state, dir))) => output.warn(format_args!(
            "the bucket has a later state: it reaches entry {}, and {} only entry {}. To keep the later writes, use \
             `{}` instead of this node",
            state.position.index,
            path.display(),
            reachability.index,
            ShellCommand::new("blockraft backup restore").operand(dir).option("--id", &state.id).option("--data", "NEW").flag("--take-over").flag("--with-tokens")
        )),
        Err(error) => output.warn(format_args!(
            "if the cluster has a bucket, look for a later state with `blockraft backup ls TARGET --points`; the search \
             failed: {error:#}"
        )),
    }
}

fn described(membership: &Membership) -> String {
    let Membership { voters, outgoing, learners, .. } = membership;
    let parts = [("voters", voters), ("outgoing voters", outgoing), ("learners", learners)];
    let parts = parts.into_iter().filter(|(_, half)| !half.is_empty());
    let parts = parts.map(|(kind, half)| format!("{kind} {}", shown(&ids(half.keys().copied()))));
    parts.collect::<Vec<_>>().join("  ")
}

fn ids(nodes: impl IntoIterator<Item = NodeId>) -> Vec<u64> {
    nodes.into_iter().map(|node| node.0).collect()
}

fn shown(ids: &[u64]) -> String {
    ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

const AFTER_HELP: &str = "\
Use this only after permanent quorum loss. If the cluster still has a quorum,
replace the lost members instead (see `blockraft members --help`).

  1. Stop all surviving nodes. Find the one whose log or catalog is the most
     up to date (marked `furthest`):
       blockraft recover --data node-1 --data node-4
  2. Make that node the only voter, and list the nodes whose disks are lost:
       blockraft recover --data node-1 --lost 2,3,5 --accept-data-loss
       blockraft serve --data node-1     (with a secret: its usual command)
  3. Add new members: with `blockraft members admit` if the cluster has a secret,
     and otherwise with `blockraft members invite`. Replace the other survivors
     too, because their data directories can no longer be used.
  4. Run `blockraft members save` to update the client directory.

Consequences:
- Acknowledged writes that had not reached the recovered node are lost.
- Its whole log is kept, including uncommitted entries, so a put or rm that
  appeared to fail may take effect.
- All other members are removed permanently. Once one has reached the recovered
  node at its configured address, it is fenced: it refuses writes, even after
  a restart and while the recovered node is down.
- Wipe the removed nodes' disks. A majority of the old voters that never reaches
  it forms a separate cluster that accepts writes (split brain).
- Restart running clients, which may be waiting for lost log entries.

To undo a mistaken recovery, and lose the writes made since:
  1. Stop the recovered node, and wipe its disk. On that disk, it fences itself
     once it reaches the others. With `init`, that needs the `client` directory
     beside its data directory, or the setting renew_from.
  2. Stop each of the other nodes, lift its fence, and start it again:
       blockraft recover --data node-2 --lift-fence
  3. Replace the recovered node (see `blockraft members --help`).

Damaged nodes:
- A node cannot vote if the tail of its log is lost, or if `serve` exits with
  code 7. Include it in --lost. If it is the most up-to-date node, recover it
  instead and list all other voters as lost. In a tie, prefer an undamaged node.
- A node does not start if its log or watermark is damaged or, in a cluster of
  one or two voters, if the tail of its log is lost. Recover it if no other node
  is as up to date. Omit --lost if it was the only voter. `recover` keeps the
  catalog and the entries after it, up to the first damage, and saves the
  damaged log as log.damaged-1 in the data directory.
- A node that discarded its log to rebuild its catalog falls back to the files
  in catalog/damaged, if they are readable.

The command refuses a running node. Repeating it is safe, and prints
`already so`. With --from-snapshot, each run starts a new recovery.

JSON of a comparison: {\"data_dir\", \"cluster\", \"node\", \"term\", \"last_index\",
  \"last_term\", \"committed\", \"lost_tail\", \"reach_index\", \"reach_term\",
  \"rolled_back\", \"voters\", \"outgoing\", \"learners\", \"furthest\"}
JSON of --lift-fence: {\"data_dir\", \"outcome\": \"lifted\" | \"already so\"}
JSON of a recovery: {\"outcome\": \"recovered\" | \"already so\", \"node\"}, and if
  recovered also \"index\", \"term\", \"removed\", \"committed\", \"lost_tail\"";
