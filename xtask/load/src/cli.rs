//! The arguments and commands of the command line.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use blockraft_history::commands::{Cluster, HistoryCommand};
use blockraft_history::recorded_client;
use blockraft_history::report::Event;
use blockraft_history::workload::{self, WorkloadOptions};
use blockraft_load::car::Leaves;
use blockraft_load::kind::Kind;
use blockraft_load::line::LineOptions;
use blockraft_load::measure::{LoadOptions, Preparation};
use blockraft_load::relay::{Relay, Route};
use blockraft_load::target::Target;
use blockraft_load::{car, damage, dataset, measure, uploads};
use clap::{Args, Parser, Subcommand};

/// Drive a blockraft cluster, record its responses, and check them.
#[derive(Debug, Parser)]
#[command(name = "blockraft-load", version, max_term_width = 100)]
pub(crate) struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    #[command(flatten)]
    History(HistoryCommand),
    /// A recorded mix of puts, deletes and reads by concurrent clients
    Workload {
        #[command(flatten)]
        cluster: Cluster,
        #[arg(long, default_value_t = 1)]
        seed: u64,
        #[arg(long, default_value_t = 16)]
        clients: u32,
        #[arg(long, default_value_t = 60)]
        seconds: u64,
        /// Total size of the fresh blocks, in bytes; once reached, only small blocks are put
        #[arg(long, default_value_t = 512 << 20)]
        fresh_bytes_max: u64,
        #[arg(long)]
        history: PathBuf,
    },
    /// Measure one kind of operation; all except puts begin by putting up to 64 MiB
    Measure {
        kind: Kind,
        #[command(flatten)]
        whom: TargetArguments,
        #[command(flatten)]
        load: LoadArguments,
        /// Make and hash new blocks of up to this total size before the clock starts; at most 150,000 blocks
        #[arg(long, default_value_t = 0)]
        premade_bytes: u64,
        /// Put 32 short blocks through each connection before the clock starts
        #[arg(long)]
        warm_up: bool,
    },
    /// Write a CAR file, and print the CIDs of the root and of a leaf
    Car {
        file: PathBuf,
        #[command(flatten)]
        leaves: Leaves,
    },
    /// Write a CAR file with a directory of small files, and print the CID of the root
    Dataset {
        file: PathBuf,
        #[command(flatten)]
        leaves: Leaves,
        /// Change one file, and write only the blocks that revision 0 lacks
        #[arg(long, default_value_t = 0)]
        revision: u32,
    },
    /// Upload new files over Kubo's RPC as fast as possible
    Uploads {
        /// The `http_api` of a node, or the RPC of Kubo
        api: SocketAddr,
        /// `add` or `block/put`
        command: String,
        #[command(flatten)]
        load: LoadArguments,
    },
    /// Remove a record of a pinned block from the catalog of a stopped node
    #[command(hide = true)]
    DamageCatalog {
        catalog: PathBuf,
        /// The bytes of the block's multihash, in decimal
        #[arg(required = true)]
        multihash: Vec<u8>,
    },
    /// Forward datagrams on loopback as a slow or lossy line would, until killed
    #[command(hide = true)]
    Relay {
        /// The address to listen on, and the target; all routes share the line
        #[arg(long = "route", value_name = "FRONT=TARGET", required = true)]
        routes: Vec<Route>,
        #[command(flatten)]
        line: LineArguments,
    },
}

#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
struct TargetArguments {
    /// The directory that `blockraft init` made
    #[arg(long, value_name = "DIR")]
    cluster: Option<PathBuf>,
    /// The client addresses of an etcd cluster instead, separated by commas
    #[arg(long, value_name = "ADDRESSES", value_delimiter = ',')]
    etcd: Vec<SocketAddr>,
    /// The client addresses of a group of the example `block_member` instead
    #[arg(long, value_name = "ADDRESSES", value_delimiter = ',')]
    members: Vec<SocketAddr>,
    /// The same for stores without Raft; each put goes to all of them
    #[arg(long, value_name = "ADDRESSES", value_delimiter = ',')]
    stores: Vec<SocketAddr>,
}

#[derive(Debug, Args)]
struct LoadArguments {
    /// Seed of the blocks: equal seeds make equal blocks
    #[arg(long, default_value_t = 1)]
    seed: u64,
    #[arg(long, default_value_t = 16)]
    clients: u32,
    #[arg(long, default_value_t = 1 << 10)]
    block_bytes: usize,
    #[arg(long, default_value_t = 10)]
    seconds: u64,
    #[arg(long, default_value_t = u64::MAX)]
    bytes_max: u64,
}

#[derive(Debug, Args)]
struct LineArguments {
    /// Delay of a datagram and its response together, in milliseconds
    #[arg(long, default_value_t = 0)]
    round_trip_ms: u64,
    /// Variation of the delay in each direction, in milliseconds
    #[arg(long, default_value_t = 0)]
    jitter_ms: u64,
    /// How many datagrams of 1,000 are lost in each direction
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u16).range(..=1_000))]
    lost_per_mille: u16,
    /// Bandwidth in each direction; unlimited by default
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    kbit_per_second: Option<u64>,
    /// Size of the queue where the line begins
    #[arg(long, default_value_t = 256)]
    queue_kib: u64,
    /// Seed of loss and jitter
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

impl TargetArguments {
    fn target(self) -> Result<Target> {
        Ok(match self.cluster {
            Some(directory) => Target::Cluster(Box::new(recorded_client::load(&directory)?)),
            None if !self.members.is_empty() => Target::Members(self.members),
            None if !self.stores.is_empty() => Target::Stores(self.stores),
            None => Target::Etcd(self.etcd),
        })
    }
}

impl LoadArguments {
    const fn options(&self) -> LoadOptions {
        let Self { seed, clients, block_bytes, seconds, bytes_max } = *self;
        LoadOptions { seed, clients, block_bytes, time: Duration::from_secs(seconds), bytes_max }
    }
}

impl LineArguments {
    fn options(&self) -> LineOptions {
        LineOptions {
            delay: Duration::from_millis(self.round_trip_ms) / 2,
            jitter: Duration::from_millis(self.jitter_ms),
            loss: f64::from(self.lost_per_mille) / 1_000.0,
            bits_per_second: self.kbit_per_second.map(|kbit| kbit.saturating_mul(1_000)),
            queue_bytes_max: self.queue_kib.saturating_mul(1 << 10),
            seed: self.seed,
        }
    }
}

impl Cli {
    pub(crate) async fn run(self) -> Result<()> {
        match self.command {
            Command::History(command) => command.run().await,
            Command::Workload { cluster, seed, clients, seconds, fresh_bytes_max, history } => {
                let time = Duration::from_secs(seconds);
                let options = WorkloadOptions { seed, clients, time, fresh_bytes_max, history };
                workload::run(recorded_client::load(&cluster.dir)?, options).await
            }
            Command::Measure { kind, whom, load, premade_bytes, warm_up } => {
                let preparation = Preparation { premade_bytes, warms_up: warm_up };
                measure::run(whom.target()?, kind, load.options(), preparation).await
            }
            Command::Car { file, leaves } => {
                let file = File::create(&file).with_context(|| format!("can't create {}", file.display()))?;
                let [root, leaf] = car::write(&mut BufWriter::with_capacity(1 << 20, &file), leaves)?;
                // Late writes would slow down the measurement that follows.
                file.sync_all()?;
                Ok(writeln!(io::stdout(), r#"["{root}","{leaf}"]"#)?)
            }
            Command::Dataset { file, leaves, revision } => {
                let file = File::create(&file).with_context(|| format!("can't create {}", file.display()))?;
                let root = dataset::write(&mut BufWriter::new(file), leaves, revision)?;
                Ok(writeln!(io::stdout(), "{root}")?)
            }
            Command::Uploads { api, command, load } => uploads::run(api, &command, load.options()).await,
            Command::DamageCatalog { catalog, multihash } => damage::remove_share(&catalog, &multihash),
            Command::Relay { routes, line } => {
                let relay = Relay::open(&routes, line.options())?;
                Event::Started { bytes: 0 }.tell();
                relay.run().await
            }
        }
    }
}
