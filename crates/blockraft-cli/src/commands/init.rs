//! `blockraft init`.

use std::fmt::Write as _;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use blockraft_input::shell::{ShellCommand, word};
use blockraft_server::address;
use blockraft_server::data_dir::DataDirError;
use blockraft_server::init::{self, InitError, InitializedCluster};
use blockraft_transport::PeerAddress;
use clap::Args;
use serde_json::{Value, json};

use crate::exit::{CliExitCode, CommandError};
use crate::local_http::{HttpPorts, PortArguments, successive};
use crate::output::Output;
use crate::value_parsers;

/// The options of `init`.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP, mut_group("PortArguments", |ports| ports.requires("http")))]
pub(crate) struct InitArguments {
    /// The directory to create; an existing one must be empty
    #[arg(long, default_value = "blockraft-data", value_parser = value_parsers::path())]
    dir: PathBuf,
    /// How many members the new cluster has: 1, 3, 5 or 7 [default: 3, or the number of addresses]
    #[arg(long)]
    nodes: Option<u16>,
    /// The address of a member, once per member; instead of --host and --base-port
    #[arg(long = "address", value_name = "HOST:PORT", value_parser = address::parse, conflicts_with_all = ["host", "base_port"])]
    addresses: Vec<PeerAddress>,
    /// The shared IP address of all members
    #[arg(long, value_name = "IP", default_value = "127.0.0.1")]
    host: IpAddr,
    /// The UDP port of node 1; the other nodes use the following ports
    #[arg(long, value_name = "PORT", default_value_t = 4001, value_parser = clap::value_parser!(u16).range(1..))]
    base_port: u16,
    /// Write a blockraft.toml for each node that enables the console, RPC and gateway on 127.0.0.1
    #[arg(long)]
    http: bool,
    #[command(flatten)]
    ports: PortArguments,
}

pub(crate) fn run(arguments: &InitArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let addresses = match (arguments.addresses.as_slice(), arguments.nodes) {
        ([], nodes) => successive("--base-port", arguments.base_port, nodes.unwrap_or(3).into())?
            .map(|port| SocketAddr::new(arguments.host, port).into())
            .collect(),
        (given, Some(nodes)) if given.len() != usize::from(nodes) => {
            let message = format!("--nodes {nodes} doesn't match the number of --address options ({})", given.len());
            return Err(CommandError::usage(message));
        }
        (given, _) => given.to_vec(),
    };
    let http = arguments.http.then(|| HttpPorts::new(arguments.ports, addresses.len())).transpose()?;
    let dir = arguments.dir.clone();
    let formed = init::form(dir, &addresses).map_err(|error| failure(arguments, &error))?;
    http.map_or(Ok(()), |http| http.write(&formed))?;
    output.line(text(&formed, &addresses), || object(&formed, &addresses))?;
    output.flush()?;
    output.remark(match arguments.http {
        true => "The HTTP ports of each node are set in blockraft.toml in its data directory.",
        false => "To serve HTTP, set http_api and http_gateway in blockraft.toml in each data directory, as `init --http` does.",
    });
    Ok(CliExitCode::Done)
}

fn failure(arguments: &InitArguments, error: &InitError) -> CommandError {
    let failure = CommandError::failed(format_args!("bootstrapping a cluster in {}", arguments.dir.display()), error);
    let usage = CommandError { exit: CliExitCode::Usage, ..failure };
    match error {
        InitError::Size { .. }
        | InitError::SharedAddress { .. }
        | InitError::SharedName { .. }
        | InitError::NoPort { .. } => usage,
        InitError::NotOneHost { .. } => usage.hint(
            "name the address at which members and clients reach the node; `serve --listen 0.0.0.0:PORT` listens on all",
        ),
        InitError::Directory(DataDirError::Exists { .. }) => CommandError { exit: CliExitCode::Failed, ..usage }.hint(EXISTS),
        _ => CommandError { exit: CliExitCode::Failed, ..usage },
    }
}

fn text(formed: &InitializedCluster, addresses: &[PeerAddress]) -> String {
    let mut text = format!("formed cluster {}\n", formed.cluster);
    let members = formed.members.iter().map(|member| (member.node, member.data_dir.display()));
    for ((node, data_dir), address) in members.zip(addresses) {
        let serve = ShellCommand::new("blockraft serve").option("--data", data_dir);
        let _infallible = writeln!(text, "  node {node} on {address}: {serve}");
    }
    let _infallible = write!(text, "  clients: export BLOCKRAFT_CLIENT={}", word(formed.client_dir.display()));
    text
}

fn object(formed: &InitializedCluster, addresses: &[PeerAddress]) -> Value {
    let members = formed.members.iter().zip(addresses).map(
        |(member, address)| json!({ "node": member.node.0, "address": address.as_str(), "data_dir": member.data_dir }),
    );
    json!({
        "cluster": formed.cluster.to_string(),
        "client_dir": formed.client_dir,
        "members": members.collect::<Vec<_>>(),
    })
}

const EXISTS: &str = "\
name a new directory with --dir; `blockraft serve` without --data keeps its single node in ./blockraft-data";

const AFTER_HELP: &str = "\
Examples:
  blockraft init --http      three nodes on this machine, each with the console, RPC and gateway
  blockraft init --nodes 5 --base-port 7001
  blockraft init --address 10.0.0.1:4001 --address 10.0.0.2:4001 --address 10.0.0.3:4001
  blockraft init --address db-1:4001 --address db-2:4001 --address db-3:4001

Move each data directory to the machine of its member. Never run two copies of a data directory.

Host names are resolved at each connection attempt, so they don't have to exist yet. A member with a host name listens \
on all addresses of its machine, unless you pass `serve --listen`. Write IPv6 addresses in brackets: [::1]:4001.

JSON: {\"cluster\", \"client_dir\", \"members\": [{\"node\", \"address\", \"data_dir\"}]}";
