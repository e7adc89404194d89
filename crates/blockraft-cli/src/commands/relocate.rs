//! `blockraft members relocate`.

use std::path::{Path, PathBuf};

use blockraft_client::{ClientConfig, MemberAddress};
use blockraft_input::value;
use blockraft_server::address;
use blockraft_server::address_file::{self, MemberAddresses};
use blockraft_server::data_dir::{DataDir, DataDirError};
use blockraft_server::recover::survey;
use blockraft_transport::PeerAddress;
use blockraft_types::NodeId;
use clap::Args;
use serde_json::json;

use crate::commands::listen_setting;
use crate::exit::{CliExitCode, CommandError};
use crate::output::Output;
use crate::value_parsers;

/// Tell stopped nodes and client folders the new addresses of members: for a cluster that moves as a whole.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct RelocateArguments {
    /// The id and new address of each member that moved, such as 1=10.0.0.1:4001
    #[arg(value_name = "ID=HOST:PORT", value_parser = parse_move, required = true)]
    moves: Vec<(NodeId, PeerAddress)>,
    /// The data directory of a stopped node; may be repeated
    #[arg(long, value_name = "DIR", required_unless_present = "client", value_parser = value_parsers::path())]
    data: Vec<PathBuf>,
    /// A directory with client credentials; may be repeated
    #[arg(long, value_name = "DIR", value_parser = value_parsers::path())]
    client: Vec<PathBuf>,
}

pub(super) fn run(arguments: &RelocateArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let RelocateArguments { moves, data, client } = arguments;
    let moved = distinct(moves)?;
    // Validate all data directories before changing any of them.
    let nodes = data.iter().map(|path| check(path, &moved)).collect::<Result<Vec<_>, _>>()?;
    let clients = client.iter().map(|path| ClientConfig::load(path).map_err(|error| CommandError::load(&error)));
    let clients = clients.collect::<Result<Vec<_>, _>>()?;
    for (path, directory) in data.iter().zip(&nodes) {
        address_file::tell(path, &moved)
            .map_err(|error| CommandError::failed(format_args!("telling {}", path.display()), &error))?;
        let node = directory.identity.node;
        let address = moved.get(&node).map(PeerAddress::as_str);
        let listens = address.map_or_else(|| "stays where it is".to_owned(), |address| format!("listens at {address}"));
        output.line(
            format_args!("{}: node {node} {listens} from its next start on", path.display()),
            || json!({ "data_dir": path.display().to_string(), "node": node.0, "address": address }),
        )?;
        if let Some(address) = moved.get(&node) {
            listen_setting::remind(path, address, output);
        }
    }
    for (path, config) in client.iter().zip(clients) {
        let mut members: MemberAddresses =
            config.members.iter().map(|known| (known.node, known.address.clone())).collect();
        members.extend(moved.clone());
        let members: Vec<_> = members.into_iter().map(|(node, address)| MemberAddress { node, address }).collect();
        config
            .save_members(path, &members)
            .map_err(|error| CommandError::failed(format_args!("telling {}", path.display()), &error))?;
        output.line(
            format_args!("{}: clients find the members there", path.display()),
            || json!({ "client_dir": path.display().to_string() }),
        )?;
    }
    Ok(CliExitCode::Done)
}

fn distinct(moves: &[(NodeId, PeerAddress)]) -> Result<MemberAddresses, CommandError> {
    let mut moved = MemberAddresses::new();
    for (node, address) in moves {
        if let Some((other, _)) = moved.iter().find(|(other, taken)| *other == node || *taken == address) {
            let message = match other == node {
                true => format!("node {node} can't have two addresses"),
                false => format!("nodes {other} and {node} can't both listen at {address}"),
            };
            return Err(CommandError::usage(message));
        }
        moved.insert(*node, address.clone());
    }
    Ok(moved)
}

/// Opens the data directory of a stopped node, and thereby locks it against other processes.
fn check(path: &Path, moved: &MemberAddresses) -> Result<DataDir, CommandError> {
    let open = || {
        DataDir::open(path).map_err(|error| {
            let failure = CommandError::failed("nothing was changed", &error);
            match error {
                DataDirError::Locked { .. } => {
                    failure.hint("stop the node first; if the cluster stays online, use `blockraft members move`")
                }
                _ => failure,
            }
        })
    };
    let identity = open()?.identity.clone();
    // Fall back to the cluster's initial members if the log is unreadable or the node has never run.
    let members = survey(path).map_or(identity.genesis(), |survey| survey.remnant.membership().clone());
    if let Some(unknown_node) =
        moved.keys().find(|node| **node != identity.node && members.incarnation(**node).is_none())
    {
        let known: Vec<_> = members.members().map(|(node, _)| node.to_string()).collect();
        let message = format!(
            "nothing was changed: node {unknown_node} is not a member known to {}; known members: {}",
            path.display(),
            known.join(", ")
        );
        return Err(CommandError::new(CliExitCode::Failed, message).hint("leave that node out"));
    }
    open()
}

fn parse_move(text: &str) -> Result<(NodeId, PeerAddress), String> {
    let expected = "expected the id of a member and its new address, such as 1=10.0.0.1:4001";
    let (node, address) = value::clean(text).split_once('=').ok_or(expected)?;
    let node = node.trim().parse().ok().filter(|node| *node != 0).ok_or(expected)?;
    let address = address::parse(address).map_err(|error| error.to_string())?;
    if !address::is_dialable(&address) {
        return Err(format!("other members can't reach a node at {address}: name its own address and port"));
    }
    Ok((NodeId(node), address))
}

const AFTER_HELP: &str = "\
To move all three nodes of a cluster, stop them. Run this on each machine, with
that node's data directory:
  blockraft members relocate --data node-1 1=10.1.0.1:4001 2=10.1.0.2:4001 3=10.1.0.3:4001
Update each client directory:
  blockraft members relocate --client client 1=10.1.0.1:4001 2=10.1.0.2:4001 3=10.1.0.3:4001
Then start the nodes and restart running clients. Each node reports its address
to the cluster, which passes it on to nodes that join later.

Give every node all new addresses, or the nodes may not find each other. The
command is safe to repeat. If the cluster has a quorum, you can instead move one
member at a time without downtime, with `blockraft members move`.

JSON for each directory: {\"data_dir\", \"node\", \"address\": null if unchanged} or
  {\"client_dir\"}";
