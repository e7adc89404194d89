//! `blockraft serve`.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::task::{Context, Waker};

use anyhow::anyhow;
use blockraft_cli::serve::{self, MissingDataDirAction, Removed, ServeOptions, StartedNode};
use blockraft_input::shell::ShellCommand;
use blockraft_input::size;
use blockraft_server::address;
use blockraft_server::data_dir::{DataDir, is_empty_directory};
use blockraft_server::internal::advice_for;
use blockraft_server::node::swarm::SwarmStatus;
use blockraft_server::recover::data_dir_in;
use blockraft_server::{ClusterPlan, ClusterSecret, ErrorKind, Server, ServerBuilder};
use clap::Args;
use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};

use crate::exit::{CliExitCode, CommandError};
use crate::interrupt::{terminate_at_end_of_input, terminate_at_hang_up};
use crate::output::Output;
use crate::panics;
use crate::streams;
use crate::threads::ThreadCount;
use crate::variables;

/// The options of `serve`.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct ServeArguments {
    /// The node's data directory, or its volume with --members [default: a single node in ./blockraft-data, created
    /// if missing]
    #[arg(long = "data", value_name = "DIR", env = "BLOCKRAFT_DATA")]
    data_dir: Option<PathBuf>,
    /// Create a single node in the directory of --data, which must be empty or missing; omit --new on later starts
    #[arg(long, requires = "data_dir")]
    new: bool,
    /// All members, as NAME=HOST:PORT separated by commas; without NAME=, the name is the host up to the first dot
    #[arg(long, value_name = "LIST", env = "BLOCKRAFT_MEMBERS", requires_all = ["name", "secret_file", "data_dir"], conflicts_with = "new")]
    #[arg(value_parser = variables::text(|text| Ok(text.to_owned())))]
    members: Option<String>,
    /// This member's name in --members
    #[arg(long, env = "BLOCKRAFT_NAME", requires = "members")]
    #[arg(value_parser = variables::text(|text| Ok(text.to_owned())))]
    name: Option<String>,
    /// The file that `blockraft secret` created, the same for all members
    #[arg(long, value_name = "FILE", env = "BLOCKRAFT_SECRET_FILE", requires = "members")]
    secret_file: Option<PathBuf>,
    /// With --members, a directory outside the volume that records this host's cluster, so that an unmounted volume
    /// never bootstraps it again
    #[arg(long, value_name = "DIR", env = "BLOCKRAFT_HOST_STATE")]
    host_state: Option<PathBuf>,
    /// The settings file; by default blockraft.toml in the data directory or on its volume, if present
    #[arg(long, value_name = "FILE", env = "BLOCKRAFT_CONFIG")]
    config: Option<PathBuf>,
    /// The listen address, instead of the one in the settings; a host name is resolved at the start
    #[arg(long, value_name = "HOST:PORT", value_parser = address::parse_listen)]
    listen: Option<SocketAddr>,
    /// The largest block accepted from clients, such as 4MiB; at most 64MiB
    #[arg(long = "block-max", value_name = "SIZE", value_parser = size::parse)]
    block_bytes_max: Option<u64>,
    /// The disk capacity for blocks on this node, such as 500GiB; at least 256MiB. With a bucket, older copies are evicted
    #[arg(long, value_name = "SIZE", value_parser = size::parse)]
    local_bytes: Option<u64>,
    /// The threads for requests and the network; log and stores have their own. With 1, consensus shares the thread.
    /// `auto` is 1 on up to two cores, otherwise one for each core
    #[arg(long, value_name = "N", env = "BLOCKRAFT_THREADS", default_value = "auto")]
    #[arg(value_parser = variables::text(ThreadCount::parse))]
    pub(crate) threads: ThreadCount,
    /// Log a line for each request of a client. Removals and administrative changes are logged by default
    #[arg(long)]
    pub(crate) log_requests: bool,
    /// Stop when standard input closes; `dev` starts its nodes this way
    #[arg(long, hide = true)]
    stop_with_stdin: bool,
}

/// The options derived from the arguments of `serve`.
pub(crate) struct StartOptions {
    options: ServeOptions,
    local_bytes: Option<u64>,
    plan: Option<ClusterPlan>,
}

impl StartOptions {
    pub(crate) fn of(arguments: &ServeArguments) -> Result<Self, CommandError> {
        let plan = plan(arguments)?;
        let (data_dir, missing) = match arguments.data_dir.clone() {
            // Refuse --new if the data directory exists. Otherwise users could pass the flag on every start, and a lost
            // data directory would silently be replaced by a new one.
            Some(data_dir)
                if arguments.new && data_dir.symlink_metadata().is_ok() && !is_empty_directory(&data_dir) =>
            {
                let message = format!("{} exists already; nothing was changed", data_dir.display());
                return Err(CommandError::new(CliExitCode::Failed, message).hint(SERVE_AGAIN));
            }
            Some(data_dir) if arguments.new => (data_dir, MissingDataDirAction::InitSingleNode),
            Some(data_dir) => (data_dir, MissingDataDirAction::Refuse),
            // Don't bootstrap in an empty default directory: it may be a mount point whose disk isn't mounted.
            None if is_empty_directory(DEFAULT_DIR.as_ref()) => (DEFAULT_DIR.into(), MissingDataDirAction::Refuse),
            None => (DEFAULT_DIR.into(), MissingDataDirAction::InitSingleNode),
        };
        let options = ServeOptions {
            data_dir,
            missing,
            config: arguments.config.clone(),
            listen: arguments.listen,
            block_bytes_max: arguments.block_bytes_max,
        };
        Ok(Self { options, local_bytes: arguments.local_bytes, plan })
    }

    /// The path of the settings file that the node reads when --config isn't given.
    pub(crate) fn settings_path(&self) -> PathBuf {
        self.options.data_dir.join("blockraft.toml")
    }

    pub(crate) fn builder(&self) -> ServerBuilder {
        let mut builder = self.options.clone().builder().settings_from_env();
        if let Some(bytes) = self.local_bytes {
            builder = builder.set("local_bytes", bytes);
        }
        if let Some(plan) = self.plan.clone() {
            builder = builder.member_of(plan);
        }
        builder
    }
}

pub(crate) async fn run(arguments: ServeArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    streams::start_queues().map_err(|error| CommandError::failed("starting the output threads", &error))?;
    let start = StartOptions::of(&arguments)?;
    let has_plan = start.plan.is_some();
    let data_dir = start.options.data_dir.clone();
    let attempt = format!("serving {}", data_dir.display());
    terminate_at_hang_up()?;
    if arguments.stop_with_stdin {
        terminate_at_end_of_input();
    }
    let panicked = panics::first();
    let served = tokio::select! {
        served = serve_through_rebuilds(start, output) => served,
        Ok(panicked) = panicked => Err(anyhow!("{panicked}, which is a bug; the node can't continue")),
    };
    let failed = |error: anyhow::Error| {
        let failure = CommandError::failed(attempt, error.as_ref());
        if error.is::<Removed>() {
            return CommandError {
                exit: CliExitCode::Removed,
                hint: has_plan.then(|| EMPTY_THE_VOLUME.to_owned()),
                ..failure
            };
        }
        if serve::is_rolled_back(&error) {
            return CommandError { exit: CliExitCode::RolledBack, ..failure }.hint(if has_plan {
                EMPTY_THE_VOLUME
            } else {
                REPLACE
            });
        }
        let advice = advice_for(&error).map(|advice| fitted(advice, has_plan));
        if serve::is_missing(&error) {
            return failure.hint(advice.or_else(|| node_on_volume(&data_dir)).unwrap_or_else(|| FORM.to_owned()));
        }
        if serve::is_irrecoverable(&error) {
            return failure.hint(FORCED_RECOVERY);
        }
        match advice {
            Some(advice) => failure.hint(advice),
            None => failure,
        }
    };
    served.map_err(failed)?;
    Ok(CliExitCode::Done)
}

/// Returns advice for the user if `VOLUME/node`, the container image's default data directory, is missing because a
/// backup was restored directly into `VOLUME`.
fn node_on_volume(data_dir: &Path) -> Option<String> {
    let volume = data_dir.parent().filter(|volume| data_dir.ends_with("node") && volume.file_name().is_some())?;
    let has_node = data_dir_in(volume).is_ok_and(|found| DataDir::exists(&found));
    has_node.then(|| {
        format!(
            "{} is a node's data directory: serve it with `{}`",
            volume.display(),
            ShellCommand::arguments().option("--data", volume.display())
        )
    })
}

/// Adapts advice on replacing a member to how the member was set up. One that bootstraps from a shared cluster secret
/// (`has_plan`) is replaced with `members admit`, not with `members replace`.
fn fitted(advice: &str, has_plan: bool) -> String {
    let admit = "empty the volume except for your settings files, start the member and run `blockraft members admit`";
    if has_plan { advice.replace("use `blockraft members replace`", admit) } else { advice.to_owned() }
}

/// Runs the node, and starts it again after it has stopped for a rebuild of its catalog.
async fn serve_through_rebuilds(mut start: StartOptions, output: &mut Output) -> Result<(), anyhow::Error> {
    let mut rebuilds = 0;
    let mut signals = Vec::new();
    loop {
        let ready = |server: &Server| {
            if rebuilds == 0 {
                // Keep listening for signals across restarts, so that one that arrives while the node is stopped for a
                // catalog rebuild isn't lost.
                signals.extend([SignalKind::interrupt(), SignalKind::terminate()].into_iter().flat_map(signal));
                // Flush the queued startup log lines, so that they appear before the announcement that the node is
                // ready.
                streams::drain_briefly();
                // Ignore a failure to print that the node is ready: the parent process may have closed the pipe, and
                // that must not stop the node.
                drop(announce(server, output));
            }
        };
        match serve::run_showing(start.builder().rebuild_in_turn(), ready, streams::drain).await {
            Err(error) if rebuilds < REBUILDS_MAX && ErrorKind::of(&error) == Some(ErrorKind::CatalogDamaged) => {}
            served => return served,
        }
        if signals.iter_mut().any(|signal| signal.poll_recv(&mut Context::from_waker(Waker::noop())).is_ready()) {
            return Ok(());
        }
        start.options.missing = MissingDataDirAction::Refuse;
        rebuilds += 1;
    }
}

fn plan(arguments: &ServeArguments) -> Result<Option<ClusterPlan>, CommandError> {
    let ServeArguments { name: Some(name), members: Some(members), secret_file: Some(file), .. } = arguments else {
        return Ok(None);
    };
    let secret = ClusterSecret::read(file);
    let secret =
        secret.map_err(|error| CommandError::failed(format_args!("using the secret {}", file.display()), &error))?;
    let plan = ClusterPlan::new(name, members, secret).map(|plan| match &arguments.host_state {
        Some(dir) => plan.with_host_state(dir),
        None => plan,
    });
    plan.map(Some)
        .map_err(|error| CommandError { exit: CliExitCode::Usage, ..CommandError::failed("--members", &error) })
}

fn announce(server: &Server, output: &mut Output) -> Result<(), CommandError> {
    let StartedNode { cluster, node, address, client_dir } = server.into();
    let clients = match &client_dir {
        Some(dir) => format!("; clients: {}", ShellCommand::arguments().option("--client", dir.display())),
        None => String::new(),
    };
    let mut lines = vec![format!("node {node} of cluster {cluster} serves on {address}{clients}")];
    let peer = server.node().swarm().map(|swarm| {
        let SwarmStatus { id, addresses, .. } = swarm.status();
        (addresses.iter().map(|address| format!("{address}/p2p/{id}")).collect::<Vec<_>>(), id)
    });
    if let Some((addresses, id)) = &peer {
        lines.push(format!("peer {id} on the IPFS network"));
        lines.extend(addresses.iter().map(|address| format!("  {address}")));
    }
    output.line(lines.join("\n"), || {
        let mut event = json!({
            "event": "serving",
            "cluster": cluster.to_string(),
            "node": node.0,
            "address": address.to_string(),
            "client_dir": client_dir,
            "http_api": server.http_api(),
            "http_gateway": server.http_gateway(),
        });
        if let Some((addresses, id)) = peer {
            event["swarm"] = json!({ "id": id, "addresses": addresses });
        }
        event
    })?;
    output.flush()
}

/// Limits how often one process rebuilds its catalog, so that a failing disk can't cause endless rebuilds.
const REBUILDS_MAX: u32 = 3;

const DEFAULT_DIR: &str = "blockraft-data";

const EMPTY_THE_VOLUME: &str = "\
if `blockraft status` shows a leader among the other members, empty this volume except for your settings files, and start \
again: the member then prints the command that admits it; without a leader, see `blockraft recover --help`";

const FORM: &str = "\
`blockraft serve --data DIR --new` creates a single node in an empty or missing directory; `blockraft init` creates the \
directories of a cluster's members; a member with a secret needs --name, --members and --secret-file, which the systemd unit \
takes from /etc/blockraft/blockraft.env";

const SERVE_AGAIN: &str = "without --new, `blockraft serve` serves the node in an existing directory";

const FORCED_RECOVERY: &str = "\
if another node has the log, replace this node; otherwise see `blockraft recover --help` to continue with the remaining data";

const REPLACE: &str = "\
invite a new node with `blockraft members invite`, and replace this node with it using `blockraft members replace`; \
if the other members have no quorum, see `blockraft recover --help`";

const AFTER_HELP: &str = "\
Examples:
  blockraft serve                                   start a single node
  blockraft serve --data blockraft-data/node-1      start a member that `init` created
  blockraft serve --data /srv/blocks --new          create a single node in a new directory
  blockraft serve --data /srv/blocks                start that node again

To bootstrap a cluster from a secret, start and restart each member with its own name:
  blockraft serve --data /srv/blockraft --secret-file cluster.secret \\
      --name db-1 --members db-1:4001,db-2:4001,db-3:4001
The cluster forms once all members have started. A member that lost its volume waits for `blockraft members admit`.

Each setting of blockraft.toml has an environment variable that overrides it, such as BLOCKRAFT_HTTP_API for http_api. \
`blockraft config show` lists the settings, and `blockraft config check` validates them before a restart.

On SIGINT, SIGTERM or SIGHUP, the node lets running requests finish for up to drain_timeout_seconds (20), transfers \
leadership and stops. With shutdown_delay_seconds, it first keeps serving for that long while /ready fails. A second \
SIGINT or SIGTERM stops it at once. A supervisor should not restart a node after these exit codes:
  6  the node was removed from its cluster (1 if too few members are up to confirm that)
  7  the data directory was restored from an old copy, or the disk lost synced writes

JSON, once the node listens:
  {\"event\": \"serving\", \"cluster\", \"node\", \"address\", \"client_dir\", \"http_api\", \"http_gateway\"}
On the IPFS network, the object also has \"swarm\": {\"id\", \"addresses\"}";
