//! `blockraft dev`.

mod directory;
mod process;

use std::path::{Path, PathBuf, absolute};

use blockraft_client::{Client, ClientConfig, Consistency};
use blockraft_input::shell::quoted;
use clap::{Args, value_parser};
use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};

use crate::commands::dev::process::{NodeProcess, ServingNode};
use crate::exit::{CliExitCode, CommandError};
use crate::interrupt::terminate_at_hang_up;
use crate::local_http::PortArguments;
use crate::output::Output;
use crate::value_parsers;

/// The options of `dev`.
#[derive(Debug, Args)]
#[command(long_about = None, after_help = AFTER_HELP)]
pub(crate) struct DevArguments {
    /// The directory with the data of all nodes; the first start creates it
    #[arg(long, default_value = "blockraft-dev", value_parser = value_parsers::path())]
    dir: PathBuf,
    /// The UDP port of node 1 for members and clients; the other nodes use the following ports [default: 4001]
    #[arg(long, value_name = "PORT", value_parser = value_parser!(u16).range(1..))]
    base_port: Option<u16>,
    #[command(flatten)]
    http: PortArguments,
}

pub(crate) async fn run(arguments: &DevArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let listen = |kind| signal(kind).map_err(|error| CommandError::failed("listening for signals", &error));
    let mut interrupt = listen(SignalKind::interrupt())?;
    let mut terminate = listen(SignalKind::terminate())?;
    terminate_at_hang_up()?;
    let mut signalled = async || {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    };
    let dir = &arguments.dir;
    let (_lock, data_dirs) = directory::open(dir, arguments.base_port, arguments.http, output)?;
    let mut nodes = data_dirs.into_iter().map(NodeProcess::start).collect::<Result<Vec<_>, _>>()?;
    let ran = tokio::select! {
        ran = supervise(dir, &mut nodes, output) => ran,
        () = signalled() => Ok(()),
    };
    let stopped = tokio::select! {
        stopped = join_all(nodes.iter_mut().map(NodeProcess::stop)) => stopped,
        () = signalled() => join_all(nodes.iter_mut().map(NodeProcess::kill)).await,
    };
    ran.and(stopped.into_iter().collect::<Result<(), _>>())?;
    output.remark(format_args!("The cluster has stopped. Its data stays in {}.", dir.display()));
    Ok(CliExitCode::Done)
}

/// Prints the addresses once the cluster has a leader, and then reports each node that exits.
async fn supervise(dir: &Path, nodes: &mut [NodeProcess], output: &mut Output) -> Result<(), CommandError> {
    let mut serving = Vec::new();
    for node in &mut *nodes {
        match node.serving().await {
            Err(removed) if removed.exit == CliExitCode::Removed => {}
            started => serving.push(started?),
        }
    }
    let client_dir =
        absolute(dir.join("client")).map_err(|error| CommandError::failed("finding the cluster", &error))?;
    await_leader(&client_dir).await?;
    output.line(summary(dir, &client_dir, &serving), || json!({ "client_dir": client_dir, "members": serving }))?;
    output.flush()?;
    let mut exits: FuturesUnordered<_> = nodes.iter_mut().map(NodeProcess::failure).collect();
    while let Some(exit) = exits.next().await {
        output.warn(exit.message);
        if exit.exit != CliExitCode::Removed {
            output.remark("To start the node again, press Ctrl-C and repeat this command.");
        }
    }
    Err(CommandError::new(CliExitCode::Failed, "all nodes have exited"))
}

async fn await_leader(client_dir: &Path) -> Result<(), CommandError> {
    let config = ClientConfig::load(client_dir).map_err(|error| CommandError::load(&error))?;
    let client = Client::connect(config).await.map_err(|error| CommandError::connect(&error))?;
    let read = client.list(None, 1, Consistency::Linearizable).await;
    client.close().await;
    read.map(drop).map_err(|error| CommandError::failed("waiting for a leader", &error))
}

fn summary(dir: &Path, client_dir: &Path, nodes: &[ServingNode]) -> String {
    let mut lines = vec![
        format!("The cluster is running. Its data, settings and logs are in {}.\n", dir.display()),
        format!("{:<6}{:<9}{:<25}GATEWAY", "NODE", "PID", "CONSOLE AND RPC"),
    ];
    for ServingNode { node, pid, http_api, http_gateway } in nodes {
        let [api, gateway] = [http_api, http_gateway].map(|at| at.map_or("off".into(), |at| format!("http://{at}")));
        lines.push(format!("{node:<6}{pid:<9}{api:<25}{gateway}"));
    }
    let client_dir = quoted(client_dir.display());
    lines.push(format!("\nIn another terminal:\n  export BLOCKRAFT_CLIENT={client_dir}\n  blockraft status"));
    if let Some(api) = nodes.iter().find_map(|node| node.http_api) {
        let version = if api.is_ipv4() { 4 } else { 6 };
        lines.push(format!("  ipfs --api /ip{version}/{}/tcp/{} add FILE", api.ip(), api.port()));
    }
    lines.push("\nPress Ctrl-C to stop the cluster.".to_owned());
    lines.join("\n")
}

const AFTER_HELP: &str = "\
Each node is a process of its own that listens on 127.0.0.1. Ctrl-C stops all nodes, and the same command starts them \
again with their data. The first start chooses the ports, and skips default ports that another program uses.

Files in the directory:
  client/                  the credentials for --client or BLOCKRAFT_CLIENT
  node-N/blockraft.toml    the settings of node N
  node-N.log, node-N.pid   its log, and its process id while it runs

JSON, once the cluster has a leader:
  {\"client_dir\", \"members\": [{\"node\", \"pid\", \"http_api\", \"http_gateway\"}]}";
