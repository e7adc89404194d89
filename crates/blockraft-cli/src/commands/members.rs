//! `blockraft members`.

mod data_loss;

use std::collections::BTreeSet;
use std::fs;
use std::net::{SocketAddr, ToSocketAddrs};
use std::path::PathBuf;
use std::time::Duration;

use blockraft_client::status::furthest;
use blockraft_client::{BucketPhase, ChangeMembersError, ChangeMembersOutcome, Client, MemberAddress};
use blockraft_input::escape::escaped;
use blockraft_input::shell::ShellCommand;
use blockraft_protocol::client::{MemberKind, NodeStatus};
use blockraft_protocol::health::member_problems;
use blockraft_server::address::{self, ip_of, is_dialable, listening_for};
use blockraft_server::address_file::{self, MemberAddresses};
use blockraft_server::certificates::CaDirectory;
use blockraft_server::data_dir::NodeFile;
use blockraft_server::internal::recorded_names;
use blockraft_server::token::JoinToken;
use blockraft_transport::PeerAddress;
use blockraft_transport_quic::pki::files::write_secret;
use blockraft_types::{Incarnation, MembershipChange, MembershipChangeRefusal, NodeId};
use clap::{Args, Subcommand};
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::commands::admit::{self, AdmitArguments};
use crate::commands::bucket::report;
use crate::commands::can_stop::{self, CanStopArguments};
use crate::commands::members::data_loss::{DataLossArguments, LAST_COPY_HINT};
use crate::commands::relocate::{self, RelocateArguments};
use crate::commands::renew::{self, RenewArguments};
use crate::commands::status::responses::{buckets, newest_bucket, of_leader, reports};
use crate::commands::transfer::{self, LeaderTransferArguments};
use crate::commands::{copying, listen_setting, only_keys};
use crate::connection::ConnectionArguments;
use crate::exit::{CliExitCode, CommandError, causes, of_unavailable};
use crate::member_name::MemberIdOrName;
use crate::output::Output;
use crate::size;
use crate::value_parsers;

/// Show and change the members of the cluster. Every change is safe to repeat.
#[derive(Debug, Subcommand)]
#[command(after_help = AFTER_HELP)]
pub(crate) enum MembersCommand {
    /// List the members
    List(ListArguments),
    /// Check whether a member can stop now without loss of quorum, and set the exit code accordingly
    CanStop(CanStopArguments),
    /// Admit a member that is waiting on an empty volume. It replaces any member with the same address
    Admit(AdmitArguments),
    /// Add a new node as a learner and write its join token
    Invite(InviteArguments),
    /// Add a node that already has an identity as a learner, which receives all data but does not vote
    Add(AddArguments),
    /// Change a member's address while the cluster is running
    Move(MoveArguments),
    /// Write new member addresses to stopped nodes and client directories, when the whole cluster moves
    Relocate(RelocateArguments),
    /// Renew a member's certificate, even if it has expired. The member can keep running
    Renew(RenewArguments),
    /// Promote a learner to a voter once it has caught up
    Promote(PromoteArguments),
    /// Remove a member permanently
    Remove(RemoveArguments),
    /// Promote a learner and remove a member in one step, once the learner has caught up
    Replace(ReplaceArguments),
    /// Cancel a membership change that is not committed yet
    Revert(RevertArguments),
    /// Transfer leadership to another voter
    Transfer(LeaderTransferArguments),
    /// Save the current member addresses in the client directory, for clients that start later
    Save(SaveArguments),
}

#[derive(Debug, Args)]
pub(crate) struct ListArguments {
    #[command(flatten)]
    connection: ConnectionArguments,
}

#[derive(Debug, Args)]
pub(crate) struct InviteArguments {
    /// The address at which others reach the new node
    #[arg(long, value_name = "HOST:PORT", value_parser = address::parse)]
    address: PeerAddress,
    /// The directory with the CA key: the one that `init` created, or the volume of a member that was started with a
    /// cluster secret
    #[arg(long, value_name = "DIR", default_value = "blockraft-data", value_parser = value_parsers::path())]
    ca: PathBuf,
    /// The token file to write. Keep it secret: it contains the node's private key
    #[arg(long, visible_alias = "output", value_name = "FILE", value_parser = value_parsers::path())]
    out: PathBuf,
    /// How long the token is valid, such as 24 (hours) or 7d
    #[arg(long, value_name = "HOURS", default_value_t = 24, value_parser = value_parsers::hours(1..=8_760))]
    valid: u64,
    #[command(flatten)]
    connection: ConnectionArguments,
}

#[derive(Debug, Args)]
pub(crate) struct AddArguments {
    /// The new node's id, which must never have been used in this cluster
    #[arg(value_name = "ID")]
    id: u64,
    /// The incarnation (unique id) of the node's data directory, from its node.toml
    #[arg(long, value_name = "HEX")]
    incarnation: Incarnation,
    /// The node's address
    #[arg(long, value_name = "HOST:PORT", value_parser = address::parse)]
    address: PeerAddress,
    #[command(flatten)]
    connection: ConnectionArguments,
}

#[derive(Debug, Args)]
pub(crate) struct MoveArguments {
    /// The member's data directory. The member may be running
    #[arg(long, value_name = "DIR", value_parser = value_parsers::path())]
    data: PathBuf,
    /// The member's new address
    #[arg(long, value_name = "HOST:PORT", value_parser = address::parse)]
    address: PeerAddress,
    #[command(flatten)]
    connection: ConnectionArguments,
}

#[derive(Debug, Args)]
pub(crate) struct PromoteArguments {
    /// The learner, by id or name
    #[arg(value_name = "MEMBER")]
    member: MemberIdOrName,
    #[command(flatten)]
    connection: ConnectionArguments,
}

#[derive(Debug, Args)]
pub(crate) struct RemoveArguments {
    /// The member, by id or name
    #[arg(value_name = "MEMBER")]
    member: MemberIdOrName,
    #[command(flatten)]
    data_loss: DataLossArguments,
    #[command(flatten)]
    connection: ConnectionArguments,
}

#[derive(Debug, Args)]
pub(crate) struct ReplaceArguments {
    /// The member to remove, by id or name. It may be down
    #[arg(value_name = "MEMBER")]
    old: MemberIdOrName,
    /// The learner to promote, by id or name
    #[arg(long, value_name = "MEMBER")]
    with: MemberIdOrName,
    #[command(flatten)]
    data_loss: DataLossArguments,
    #[command(flatten)]
    connection: ConnectionArguments,
}

#[derive(Debug, Args)]
pub(crate) struct RevertArguments {
    #[command(flatten)]
    connection: ConnectionArguments,
}

#[derive(Debug, Args)]
pub(crate) struct SaveArguments {
    #[command(flatten)]
    connection: ConnectionArguments,
}

pub(crate) async fn run(command: MembersCommand, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let reconfigure = |promote: Option<NodeId>, remove: Option<NodeId>| {
        let set = |id: Option<NodeId>| id.into_iter().collect::<BTreeSet<_>>();
        MembershipChange::Reconfigure { promote: set(promote), remove: set(remove) }
    };
    match command {
        MembersCommand::List(ListArguments { connection }) => list(&connection, output).await,
        MembersCommand::CanStop(arguments) => can_stop::run(arguments, output).await,
        MembersCommand::Admit(arguments) => admit::run(arguments, output).await,
        MembersCommand::Invite(arguments) => invite(&arguments, output).await,
        MembersCommand::Add(AddArguments { id, incarnation, address, connection }) => {
            check_dialable(&address)?;
            let change = add(NodeId(id), incarnation, &address);
            change_members(
                &connection,
                change,
                DataLossArguments::REFUSE,
                Some(MemberAddress { node: NodeId(id), address }),
                output,
            )
            .await
        }
        MembersCommand::Move(arguments) => move_member(&arguments, output).await,
        MembersCommand::Relocate(arguments) => relocate::run(&arguments, output),
        MembersCommand::Renew(arguments) => renew::run(&arguments, output).await,
        MembersCommand::Promote(PromoteArguments { member, connection }) => {
            let id = connection.id_of(&member).await?;
            change_members(&connection, reconfigure(Some(id), None), DataLossArguments::REFUSE, None, output).await
        }
        MembersCommand::Remove(RemoveArguments { member, data_loss, connection }) => {
            let id = connection.id_of(&member).await?;
            change_members(&connection, reconfigure(None, Some(id)), data_loss, None, output).await
        }
        MembersCommand::Replace(ReplaceArguments { old, with, data_loss, connection }) => {
            let old = connection.id_of(&old).await?;
            let with = connection.id_of(&with).await?;
            change_members(&connection, reconfigure(Some(with), Some(old)), data_loss, None, output).await
        }
        MembersCommand::Revert(RevertArguments { connection }) => {
            change_members(&connection, MembershipChange::Revert, DataLossArguments::REFUSE, None, output).await
        }
        MembersCommand::Transfer(arguments) => transfer::run(arguments, output).await,
        MembersCommand::Save(SaveArguments { connection }) => save(&connection, output).await,
    }
}

fn add(node: NodeId, incarnation: Incarnation, address: &PeerAddress) -> MembershipChange {
    MembershipChange::AddLearner { node, incarnation, address: Some(address.to_string()) }
}

/// Asks all members for their status, and returns that of the most up-to-date one.
async fn newest_status(client: &Client) -> Result<NodeStatus, CommandError> {
    furthest(&client.status_all().await).cloned().ok_or_else(nobody_says)
}

fn nobody_says() -> CommandError {
    CommandError::new(CliExitCode::Unreachable, "no node returned the member list")
}

async fn list(connection: &ConnectionArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let client = connection.connect().await?;
    let (nodes, recorded) = tokio::join!(client.status_all(), recorded_names(&client));
    let status = furthest(&nodes).ok_or_else(nobody_says)?;
    // Only the leader knows the lag of each member.
    let lags = of_leader(&nodes).map_or(&[][..], |group| &group.members);
    let reached = addresses(&client, status);
    let names = connection.names_from(&nodes, &recorded).await?;
    for group in &status.groups {
        for member in &group.members {
            let kind = match member.kind {
                MemberKind::Voter => "voter",
                MemberKind::Learner => "learner",
                MemberKind::Joining => "joining",
                MemberKind::Leaving => "leaving",
            };
            let leads = group.leader == Some(member.node);
            let address = reached.iter().find(|known| known.node == member.node).map(|known| known.address.as_str());
            let shown = address.unwrap_or("-");
            let mark = if leads { "  leads" } else { "" };
            let lag = lags.iter().find(|lag| lag.node == member.node).and_then(|lag| lag.payload_lag_bytes);
            let lacks = lag.map_or_else(String::new, |bytes| format!("  lacks {}", size::human(bytes)));
            let responds = nodes.iter().any(|(asked, status)| asked.node == member.node && status.is_ok());
            // Show "unreachable" instead of the lag for a member that doesn't respond. Until the next write it has no
            // lag, and would look healthy.
            let state = if responds { lacks.as_str() } else { "  unreachable" };
            let name = names.of(member.node);
            let named = name.map_or_else(String::new, |name| format!("  named {name}"));
            output.line(format_args!("{}  {kind}  {shown}{state}{named}{mark}", member.node), || {
                let node = member.node.0;
                let mut object =
                    json!({ "node": node, "kind": kind, "address": address, "leads": leads, "payload_lag_bytes": lag });
                object["reachable"] = json!(responds);
                if let Some(name) = name {
                    object["name"] = json!(name);
                }
                object
            })?;
        }
    }
    client.close().await;
    Ok(CliExitCode::Done)
}

async fn save(connection: &ConnectionArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let client = connection.connect().await?;
    let members = addresses(&client, &newest_status(&client).await?);
    client.close().await;
    connection.save_members(&members)?;
    for MemberAddress { node, address } in &members {
        output.line(format_args!("{node}  {address}"), || json!({ "node": node.0, "address": address.to_string() }))?;
    }
    Ok(CliExitCode::Done)
}

/// Returns the best known address of each member.
///
/// Nodes report only IP addresses, so a host name from the client credentials directory is preferred, unless it
/// resolves to a different address. Loopback doesn't count as different, because the name often resolves to it on the
/// member's own machine.
fn addresses(client: &Client, status: &NodeStatus) -> Vec<MemberAddress> {
    let known = client.members();
    let members = status.groups.iter().flat_map(|group| &group.members);
    let reached = members.filter_map(|member| {
        let known = known.iter().find(|known| known.node == member.node).map(|known| &known.address);
        let told = member.address.filter(|address| !address.ip().is_unspecified());
        let Some(told) = told else { return known.cloned().map(|address| (member.node, address)) };
        let leads_there = |name: &&PeerAddress| {
            let is_there = |found: SocketAddr| found == told || found.ip().is_loopback();
            ip_of(name).is_none() && name.as_str().to_socket_addrs().map_or(true, |mut found| found.any(is_there))
        };
        Some((member.node, known.filter(leads_there).cloned().unwrap_or_else(|| told.into())))
    });
    reached.map(|(node, address)| MemberAddress { node, address }).collect()
}

async fn move_member(arguments: &MoveArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let MoveArguments { data, address, connection } = arguments;
    check_dialable(address)?;
    let file = NodeFile::read(data).map_err(|error| CommandError::failed("reading the member's identity", &error))?;
    let client = connection.connect().await?;
    let status = newest_status(&client).await?;
    let is_member = status.groups.iter().flat_map(|group| &group.members).any(|member| member.node == file.node);
    if status.cluster != file.cluster || !is_member {
        let message = format!("node {} of {} is not a member of this cluster", file.node, data.display());
        return Err(CommandError::new(CliExitCode::Failed, message).hint("nothing was changed"));
    }
    let outcome =
        ask(&client, connection, add(file.node, file.incarnation, address), DataLossArguments::REFUSE).await?;
    let exit = told(&outcome, None, output)?;
    if exit == CliExitCode::Done {
        let moved = MemberAddress { node: file.node, address: address.clone() };
        keep_up(&client, connection, Some(moved), output).await;
        address_file::tell(data, &MemberAddresses::from([(file.node, address.clone())])).map_err(|error| {
            CommandError::failed("the cluster has the new address, but the data directory wasn't updated", &error)
                .hint("run the command again, or set the address with `blockraft serve --listen`")
        })?;
        if outcome == ChangeMembersOutcome::Changed {
            // Wait until clients have learned the new address before the user can stop the node. Otherwise, moving all
            // members one after the other would leave clients without a known address.
            sleep(CLIENTS_HEAR_WITHIN).await;
        }
        listen_setting::remind(data, address, output);
        output.remark(format_args!("next: restart node {}", file.node));
    }
    client.close().await;
    Ok(exit)
}

/// Refuses addresses on which a node can listen, but which other machines can't reach.
fn check_dialable(address: &PeerAddress) -> Result<(), CommandError> {
    if is_dialable(address) {
        return Ok(());
    }
    Err(CommandError::usage(format!("other members can't reach a node at {address}: name its own address and port")))
}

/// Updates the member list in the client credentials directory after a membership change, because a client can't
/// connect if that list has only removed members.
///
/// `moved` is the member that was just added or given a new address.
async fn keep_up(client: &Client, connection: &ConnectionArguments, moved: Option<MemberAddress>, output: &Output) {
    let before = connection.saved_members();
    let saved = newest_status(client).await.and_then(|status| {
        let mut members = addresses(client, &status);
        if let Some(moved) = moved {
            members.retain(|member| member.node != moved.node);
            members.push(moved);
            members.sort_by_key(|member| member.node);
        }
        connection.save_members(&members).map(|()| members)
    });
    let Ok(members) = saved else {
        return output
            .remark("running clients learn of the change; for clients that start later, run `blockraft members save`");
    };
    output.remark("running clients learn of the change; update other client directories with `blockraft members save`");
    if !before.iter().any(|old| members.iter().any(|member| member.node == old.node)) {
        let addresses: Vec<_> = members.iter().map(|member| format!("{}={}", member.node, member.address)).collect();
        output.remark(format_args!(
            "client directories that list none of the current members need \
             `{}` instead",
            addresses.iter().fold(ShellCommand::new("blockraft members relocate --client DIR"), ShellCommand::operand)
        ));
    }
}

async fn invite(arguments: &InviteArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let InviteArguments { address, ca, out, valid, connection } = arguments;
    check_dialable(address)?;
    let dir = CaDirectory::open(ca).map_err(|error| CommandError::certificate(&error))?;
    let client = connection.connect().await?;
    let members = newest_status(&client).await?.groups.into_iter().flat_map(|group| group.members);
    let mut node = NodeId(members.map(|member| member.node.0).max().unwrap_or(0) + 1);
    let lifetime = Duration::from_secs(valid * 3_600);
    loop {
        let token = JoinToken::issue(dir.authority(), &dir.bootstrap_record, node, listening_for(address), lifetime);
        let token = token.map_err(|error| CommandError::failed("creating a node identity", &error))?;
        // Write the token to disk before adding the learner, so that an interrupted command never leaves a learner
        // without a token.
        write_secret(out, token.to_text().as_bytes())
            .map_err(|error| CommandError::failed(format_args!("writing {}", out.display()), &error))?;
        let outcome =
            ask(&client, connection, add(node, token.incarnation, address), DataLossArguments::REFUSE).await?;
        if let ChangeMembersOutcome::Refused { refusal: MembershipChangeRefusal::IdUsed { next, .. } } = outcome {
            fs::remove_file(out)
                .map_err(|error| CommandError::failed(format_args!("writing {}", out.display()), &error))?;
            node = next;
            continue;
        }
        client.close().await;
        let exit = told(&outcome, Some(node), output)?;
        if exit == CliExitCode::Done {
            if ip_of(address).is_none() {
                save_name(connection, MemberAddress { node, address: address.clone() }, output);
            }
            output.remark(format_args!(
                "next, on the machine for node {node}: {}, then \
                 blockraft serve --data node-{node}, then blockraft members promote {node}",
                ShellCommand::new("blockraft join")
                    .option("--token", out.display())
                    .option("--data", format_args!("node-{node}"))
            ));
        }
        return Ok(exit);
    }
}

/// Saves the address of a newly added member, as the user typed it, in the client credentials directory. Later commands
/// couldn't learn its host name otherwise, because nodes report IP addresses.
fn save_name(connection: &ConnectionArguments, invited: MemberAddress, output: &Output) {
    let mut members = connection.saved_members();
    members.retain(|member| member.node != invited.node);
    members.push(invited);
    if let Err(failure) = connection.save_members(&members) {
        output.remark(format_args!("the host name is missing in client.toml: {}", failure.message));
    }
}

async fn change_members(
    connection: &ConnectionArguments,
    change: MembershipChange,
    data_loss: DataLossArguments,
    added: Option<MemberAddress>,
    output: &mut Output,
) -> Result<CliExitCode, CommandError> {
    let client = connection.connect().await?;
    // Copy the IPNS keys to members that are being promoted, and warn about keys that only a member being removed has.
    // Do both before the change, while that member is still in the cluster.
    if let MembershipChange::Reconfigure { promote, remove } = &change {
        for member in promote {
            client.copy_keys_to(*member).await.iter().for_each(|warning| output.warn(escaped(warning)));
        }
        for member in remove {
            Box::pin(only_keys::warn_before_removal(&client, *member, output)).await;
        }
    }
    let asking = Box::pin(ask(&client, connection, change.clone(), data_loss));
    let promotes = matches!(&change, MembershipChange::Reconfigure { promote, .. } if !promote.is_empty());
    let outcome = if promotes { copying::report_during(asking, connection, output).await } else { asking.await };
    // If the membership change hasn't finished, warn of problems that may delay it. Do so after an unknown outcome too:
    // with a short timeout, the client gives up before the leader responds with `NotYet`.
    if matches!(outcome, Ok(ChangeMembersOutcome::NotYet { .. }) | Err(CommandError { exit: CliExitCode::Unknown, .. }))
    {
        warn_of_problems(&client, &change, output).await;
    }
    let exit = told(&outcome?, None, output)?;
    // Update the saved member list even if the change was already in effect: an earlier command may have made it, but
    // exited before it learned the outcome.
    if exit == CliExitCode::Done {
        keep_up(&client, connection, added, output).await;
    }
    client.close().await;
    Ok(exit)
}

/// Warns of problems that may delay a membership change.
async fn warn_of_problems(client: &Client, change: &MembershipChange, output: &Output) {
    let nodes = client.status_all().await;
    let seen = reports(client, &nodes).await;
    seen.members.iter().flat_map(|member| member_problems(&seen, member.node)).for_each(|problem| output.warn(problem));
    // A promotion also waits until the member has used the cluster's bucket. `ChangeMembersOutcome` can't report that
    // cause, so check the bucket's status here.
    let buckets = buckets(client, &nodes).await;
    if let Some(bucket) = newest_bucket(&nodes, &buckets).filter(|bucket| bucket.phase == BucketPhase::Attached)
        && let MembershipChange::Reconfigure { promote, .. } = change
    {
        for member in bucket.members.iter().filter(|member| !member.is_ready && promote.contains(&member.node)) {
            output.warn(format_args!(
                "node {} becomes a voter only after it has used the cluster's bucket: it must be running and \
                 have the S3 credentials",
                member.node
            ));
        }
        report::problems(bucket).iter().for_each(|warning| output.warn(warning));
    }
}

/// Requests the membership change repeatedly, until it is complete or refused, or the command's timeout expires.
async fn ask(
    client: &Client,
    connection: &ConnectionArguments,
    change: MembershipChange,
    data_loss: DataLossArguments,
) -> Result<ChangeMembersOutcome, CommandError> {
    let deadline = Instant::now() + connection.time_max();
    let mut changed = false;
    loop {
        match data_loss.request(client, change.clone()).await {
            Ok(ChangeMembersOutcome::NotYet { .. }) if Instant::now() < deadline => {
                changed = true;
                sleep(PAUSE).await;
            }
            // An earlier iteration of this loop began the change, so report it as made by this command.
            Ok(ChangeMembersOutcome::AlreadySo) if changed => return Ok(ChangeMembersOutcome::Changed),
            Ok(outcome) => return Ok(outcome),
            Err(error @ ChangeMembersError::LastCopy { .. }) => {
                return Err(CommandError::failed("the members were not changed", &error).hint(LAST_COPY_HINT));
            }
            Err(error) => {
                let exit = match &error {
                    ChangeMembersError::Unknown { .. } => CliExitCode::Unknown,
                    ChangeMembersError::Unavailable(unavailable) => of_unavailable(unavailable),
                    _ => CliExitCode::Failed,
                };
                let message = format!("changing the members: {}", causes(&error));
                return Err(CommandError::new(exit, message)
                    .caused_by(&error)
                    .hint("it is safe to run the command again"));
            }
        }
    }
}

/// Prints the outcome of a membership change; `invited` is the node that the change added, if any.
fn told(
    outcome: &ChangeMembersOutcome,
    invited: Option<NodeId>,
    output: &mut Output,
) -> Result<CliExitCode, CommandError> {
    let (exit, word, reason) = match outcome {
        ChangeMembersOutcome::AlreadySo => (CliExitCode::Done, "already so", None),
        ChangeMembersOutcome::Changed => (CliExitCode::Done, "changed", None),
        ChangeMembersOutcome::NotYet { refusal } => {
            (CliExitCode::Failed, "not yet", refusal.as_ref().map(ToString::to_string))
        }
        ChangeMembersOutcome::Refused { refusal } => (CliExitCode::Failed, "refused", Some(refusal.to_string())),
    };
    let shown = reason.as_ref().map_or_else(String::new, |reason| format!(": {reason}"));
    output.line(format_args!("{word}{shown}"), || match invited {
        Some(node) => json!({ "outcome": word, "reason": reason, "node": node.0 }),
        None => json!({ "outcome": word, "reason": reason }),
    })?;
    if matches!(outcome, ChangeMembersOutcome::NotYet { .. }) {
        output.warn("the change isn't complete: repeat this command, perhaps with a longer --timeout");
    }
    Ok(exit)
}

/// How long to wait for running clients to learn a member's new address. Active clients refresh the addresses every 2
/// seconds.
const CLIENTS_HEAR_WITHIN: Duration = Duration::from_secs(3);

/// The pause before a request for a membership change is repeated.
const PAUSE: Duration = Duration::from_millis(300);

const AFTER_HELP: &str = "\
Admit a `serve --members` node that is new or has lost its volume:
  blockraft members admit db-3
It keeps its name but gets a new id. A number always means an id. Ids are never
reused.

Add a fourth node to a cluster created by `init`:
  blockraft members invite --address 10.0.0.4:4001 --ca cluster --out node-4.token
  blockraft join --token node-4.token --data node-4      (on the new machine)
  blockraft serve --data node-4
  blockraft members promote 4

Replace the failed node 3 with node 4, which has joined and is running:
  blockraft members replace 3 --with 4

Change the address of node 3 while the cluster has a quorum, then restart it:
  blockraft members move --data node-3 --address 10.0.0.9:4001
To move all members without downtime, move one at a time and run
`blockraft status --wait 60` in between. To move them all at once, see
`blockraft members relocate --help`.

Addresses are HOST:PORT, with a host name, an IPv4 address or an IPv6 address in
brackets. Host names are resolved on every connection attempt. Nodes resolve
them for clients and send IP addresses.

Certificates expire after at most five years, and `blockraft status` warns 90
days ahead. See `blockraft members renew --help` and
`blockraft client renew --help`.

Cancel a change that is stuck, with `joining` or `leaving` shown by `list`:
  blockraft members revert
The leader that began the change also reverts it after a while. Learners stay
learners, and a change that is already committed is completed instead. If no
change is in progress, `revert` prints `already so`. If it keeps printing
`not yet`, the old or the new voters have no quorum: bring them back online.

Membership changes require the `admin` credentials, which `init` creates. If a
change prints `not yet`, run the command again: it may not finish by itself.

Clients discover members from the nodes; client.toml only lists the initial
endpoints. Each membership change updates the client.toml that it uses (`invite`
only for a host name). Use `save` to update other client directories.

`list` shows how many bytes of blocks each member is missing, according to the
leader. If a member needs log entries that the leader has compacted, all blocks
count as missing, although it may have most of them. A member that doesn't respond
to this client is shown as `unreachable` instead.

JSON of list: {\"node\", \"kind\": \"voter\" | \"learner\" | \"joining\" | \"leaving\",
  \"address\", \"leads\", \"reachable\", \"payload_lag_bytes\": null if unknown,
  \"name\": if any}
JSON of save: {\"node\", \"address\"}
JSON of renew: {\"node\", \"certificate_days\": days until the certificate expires}
JSON of transfer: {\"outcome\", \"leader\"}
JSON of the others: {\"outcome\": \"already so\" | \"changed\" | \"not yet\" |
  \"refused\", \"reason\"}; invite adds \"node\"";
