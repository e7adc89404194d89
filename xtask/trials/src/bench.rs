//! `cargo xtask bench`: measures a cluster of processes beside the limits of the machine.
//!
//! All numbers of a run come from the same machine and the same minutes. A floor is measured before and after each
//! repetition of its row: a number says little without the limit of the machine, or without its spread. Each part has
//! its own clusters, and a failed part doesn't cost the rows of the others. Unless parts are named, the command
//! measures puts, beside those of the systems that the user names.

mod bucket;
mod catch_up;
mod collection;
mod compare;
mod far_bucket;
mod floors;
mod folders;
mod growth;
mod http;
mod imports;
mod jobs;
mod kind;
mod leader_kills;
mod lines;
mod memory;
mod pairs;
mod pins;
pub(crate) mod process_table;
mod puts;
mod raft_node;
mod rafts;
mod restarts;
mod row;
mod samples;
mod serial;
mod stage;
mod stall;
pub(crate) mod subcommand;
mod svg;
mod threads;
mod timed;
mod transfers;
mod upkeep;
mod visitors;

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result, bail};
use clap::{Args, ValueEnum};
use xtask::live::disk;
use xtask::live::network::Network;
use xtask::live::programs::{Choice, Profile, Programs};
use xtask::live::scratch::Scratch;
use xtask::workspace::Workspace;

use crate::bench::bucket::BucketBench;
use crate::bench::compare::Compare;
use crate::bench::compare::block_store::BlockStore;
use crate::bench::far_bucket::FarBucket;
use crate::bench::imports::Imports;
use crate::bench::jobs::Jobs;
use crate::bench::row::{Row, table};
use crate::bench::stage::Stage;
use crate::bench::subcommand::Subcommand;
use crate::clients::kubo;

/// Benchmark a cluster, and compare it with baselines on the same machine
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, disable_help_subcommand = true)]
pub(crate) struct Bench {
    #[command(subcommand)]
    subcommand: Option<Subcommand>,

    /// Write the rows to this file too; unless a part or a comparison is chosen, measure the parts from puts to stall
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,

    /// Draw the first six rates of the parts block-store, jobs, growth and compare into this SVG file
    #[arg(long, value_name = "FILE")]
    plot: Option<PathBuf>,

    /// Measure only these parts, instead of the comparison
    #[arg(long = "only", value_enum, value_name = "PART")]
    only: Vec<Part>,

    /// How long each measurement of puts or gets takes, in seconds; in a comparison, at most
    #[arg(long, default_value_t = 5, default_value_if("hosts", "true", "10"))]
    seconds: u64,

    /// How often each measurement of puts, gets or a large import is made
    #[arg(long, default_value_t = 3)]
    repeats: u32,

    /// How often the leader is killed
    #[arg(long, default_value_t = 20)]
    kills: u32,

    /// How often two nodes of three are started again
    #[arg(long, default_value_t = 20)]
    restarts: u32,

    /// How much 64 clients put while the nodes' memory is measured, in MiB
    #[arg(long, default_value_t = 4096)]
    memory_mib: u64,

    /// How much a new node catches up on, in MiB
    #[arg(long, default_value_t = 1024)]
    catch_up_mib: u64,

    /// How long the segment disk of a node is frozen, in seconds
    #[arg(long, default_value_t = 60)]
    stall_seconds: u64,

    /// The rate limit of garbage collection, in blocks per second
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    collect_rate: u32,

    /// How many idle connections are opened to a gateway; a twentieth as many send slow bodies, and giant headers
    #[arg(long, default_value_t = 10_000)]
    connections: u32,

    /// How many blocks the node of the part growth holds at the end
    #[arg(long, default_value_t = 10_000_000, value_parser = clap::value_parser!(u64).range(10_000..))]
    growth_blocks: u64,

    /// How many pins the node of the part pins holds at the end
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(pins::FEW + 1..))]
    many_pins: u64,

    /// Create the working directory here instead of in the system's temporary directory. It needs up to 30 GB, and with
    /// --hosts space for everything that the compared systems write
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,

    /// Only compare the Raft core, its driver and `RaftNode` in memory with the crates `raft` and `openraft`
    #[arg(long, exclusive = true)]
    rafts: bool,

    #[command(flatten)]
    choice: Choice,

    #[command(flatten)]
    compare: Compare,

    #[command(flatten)]
    block_store: BlockStore,

    #[command(flatten)]
    imports: Imports,

    #[command(flatten)]
    jobs: Jobs,

    #[command(flatten)]
    bucket: BucketBench,

    #[command(flatten)]
    far_bucket: FarBucket,
}

/// A part of the benchmark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Part {
    /// Puts, gets and catch-up of the replicated block stores, compared with etcd and with no Raft (only if named)
    BlockStore,
    /// Puts of three block sizes, compared with the systems that you name
    Compare,
    /// Throughput, latency and disk writes of puts, compared with the baselines
    Puts,
    /// How long writes stop when the leader is killed
    Kills,
    /// How soon two restarted nodes of three take a write while the third is dead
    Restarts,
    /// The memory of nodes: with all up, with one follower dead, with one paused
    Memory,
    /// How a new node catches up from a snapshot if it is killed midway
    CatchUp,
    /// The cost of a frozen segment disk, a follower's and the leader's (as root, on Linux)
    Stall,
    /// Imports compared with puts, a large pin, and lookups among many pins (only if named)
    Imports,
    /// Put latency with and without continuous garbage collection (only if named)
    Collection,
    /// Gateway reads compared with the native client, and under idle and slow connections (only if named)
    Http,
    /// A change in an MFS directory of 100,000 files, compared with one of 1,000 (only if named)
    Folders,
    /// Requests to /pins, memory and restart time with --many-pins, compared with 2,000 pins (only if named)
    Pins,
    /// Requests, cold reads, hot reads and memory with an S3 bucket (only if named; needs micromamba and curl)
    Bucket,
    /// Traffic and memory of a single node whose bucket is 30 ms away (only if named; needs micromamba and curl)
    FarBucket,
    /// Adds, imports, pins and gets over the Kubo RPC; --peers compares with Kubo (only if named, or with --hosts)
    Jobs,
    /// The speed of puts while a node fills (only if named, or with --hosts)
    Growth,
    /// The CPU time of the consensus loop and the other serial parts, for puts and an add (only if named)
    Serial,
    /// Durable writes of three `RaftNode` processes over QUIC, compared with etcd (only if named)
    RaftNode,
}

impl Part {
    /// Whether the part compares the IPFS node with other systems.
    const fn compares(self) -> bool {
        matches!(self, Self::Compare | Self::Jobs | Self::Growth)
    }

    /// Whether the part has bars in the plot.
    const fn is_drawn(self) -> bool {
        self.compares() || matches!(self, Self::BlockStore)
    }

    /// Whether the part works with `--hosts` and `--beside`.
    const fn takes_hosts(self) -> bool {
        self.compares() || matches!(self, Self::Serial)
    }
}

impl Bench {
    pub(crate) fn run(self, workspace: &Workspace) -> Result<()> {
        if let Some(subcommand) = self.subcommand {
            return subcommand.run(workspace);
        }
        if self.rafts {
            return rafts::run(workspace);
        }
        self.check()?;
        let programs = self.programs(workspace)?;
        let network = self.network()?;
        let scratch = Scratch::claim(self.dir.as_deref(), "bench")?;
        let mut stage = Stage::new(programs, scratch.path());
        stage.network = network;
        let mut block_stores = Vec::new();
        let mut compared = Vec::new();
        let mut rows = Vec::new();
        let mut failed = Vec::new();
        for part in Part::value_variants().iter().filter(|part| self.wants(**part)) {
            match self.measure(workspace, *part, &mut stage, &mut failed) {
                // These two parts have printed their own tables.
                Ok(measured) if *part == Part::BlockStore => block_stores.extend(measured),
                Ok(measured) if *part == Part::Compare => compared.extend(measured),
                Ok(measured) => rows.extend(measured),
                Err(error) => failed.push(format!("{part:?}: {error:#}")),
            }
        }
        if !rows.is_empty() {
            print!("\n{}", table(&rows));
        }
        // The plot has its panels in this order.
        let rows = [block_stores, rows, compared].concat();
        if let Some(file) = &self.json {
            let text = serde_json::to_string_pretty(&rows)?;
            fs::write(file, text + "\n").with_context(|| format!("can't write {}", file.display()))?;
        }
        if let Some(file) = &self.plot {
            fs::write(file, svg::plot(&rows)).with_context(|| format!("can't write {}", file.display()))?;
        }
        if !failed.is_empty() {
            bail!("not measured: {}", failed.join("; "));
        }
        Ok(())
    }

    /// Finds or builds the programs, before the machine's network is left.
    fn programs(&self, workspace: &Workspace) -> Result<Programs> {
        let needs_node = Part::value_variants().iter().any(|part| *part != Part::BlockStore && self.wants(*part));
        let programs = match &self.choice.programs {
            Some(folder) if !needs_node => {
                let load = folder.join("blockraft-load");
                let load = load.canonicalize().with_context(|| format!("can't find {}", load.display()))?;
                Programs { blockraft: load.with_file_name("blockraft"), load }
            }
            _ => Programs::find_or_build(workspace, &self.choice, Profile::Dist)?,
        };
        if self.wants(Part::BlockStore) {
            BlockStore::program(workspace, &self.choice)?;
        }
        Ok(programs)
    }

    /// Refuses options that the chosen parts would ignore.
    fn check(&self) -> Result<()> {
        if self.compare.hosts && !self.only.iter().all(|part| part.takes_hosts() || *part == Part::BlockStore) {
            bail!("--hosts works only with the parts block-store, compare, jobs, growth and serial");
        }
        if !self.block_store.store_systems.is_empty() && !self.wants(Part::BlockStore) {
            bail!("--store-systems needs --only block-store");
        }
        if self.block_store.store_beside.is_some() && !self.wants(Part::BlockStore) {
            bail!("--store-beside needs --only block-store");
        }
        if !self.far_bucket.cases.is_empty() && !self.wants(Part::FarBucket) {
            bail!("--cases needs --only far-bucket");
        }
        if self.plot.is_some() && !Part::value_variants().iter().any(|part| part.is_drawn() && self.wants(*part)) {
            bail!("--plot draws the parts block-store, compare, jobs and growth: choose one with --only");
        }
        Ok(())
    }

    /// Fetches the other systems before the machine's network is left.
    fn network(&self) -> Result<Network> {
        if !self.compare.hosts {
            return Ok(Network::Loopback);
        }
        if self.wants(Part::BlockStore) {
            self.block_store.etcd()?;
        }
        if self.wants(Part::Compare) {
            self.compare.fetch()?;
        }
        if self.wants(Part::Jobs) {
            kubo::install()?.context(kubo::LACKING)?;
        }
        Network::enter_hosts(self.compare.mtu)
    }

    /// The comparison is measured if no part is chosen, or if an option asks for a comparison. With a file alone, the
    /// parts from puts to stall are measured: programs read their rows.
    fn wants(&self, part: Part) -> bool {
        if self.only.is_empty() && self.compare.hosts {
            return part.compares();
        }
        if self.only.is_empty() && self.json.is_some() && !self.compare.is_wanted() {
            return !part.is_drawn()
                && !matches!(part, Part::Pins | Part::Serial | Part::RaftNode)
                && !matches!(
                    part,
                    Part::Imports | Part::Collection | Part::Http | Part::Folders | Part::Bucket | Part::FarBucket
                );
        }
        let uses_options = |part: &Part| if self.compare.peers { part.compares() } else { part.takes_hosts() };
        let lacks_part = self.compare.is_wanted() && !self.only.iter().any(uses_options);
        let is_implied = part == Part::Compare && (self.only.is_empty() || lacks_part || self.compare.is_special());
        is_implied || self.only.contains(&part)
    }

    /// Failures inside a part with other results go to `failed`.
    fn measure(
        &self,
        workspace: &Workspace,
        part: Part,
        stage: &mut Stage,
        failed: &mut Vec<String>,
    ) -> Result<Vec<Row>> {
        match part {
            Part::BlockStore => {
                let program = BlockStore::program(workspace, &self.choice)?;
                let compared = self.block_store.measure(stage, &program, self.seconds, self.repeats)?;
                failed.extend(compared.failed);
                Ok(compared.rows)
            }
            Part::Compare => {
                let compared = self.compare.measure(stage, self.seconds, self.repeats)?;
                failed.extend(compared.failed);
                Ok(compared.rows)
            }
            Part::Puts => puts::measure(stage, self.seconds, self.repeats),
            Part::Kills => leader_kills::measure(stage, self.kills),
            Part::Restarts => restarts::measure(stage, self.restarts),
            Part::Memory => memory::measure(stage, self.memory_mib),
            Part::CatchUp => catch_up::measure(stage, self.catch_up_mib),
            Part::Imports | Part::Bucket => {
                let mut rows = Vec::new();
                let measured = if part == Part::Imports {
                    self.imports.measure(stage, self.repeats, &mut rows)
                } else {
                    self.bucket.measure(stage, self.seconds, self.repeats, &mut rows)
                };
                if let Err(error) = measured {
                    failed.push(format!("{part:?}: {error:#}"));
                }
                Ok(rows)
            }
            Part::FarBucket => self.far_bucket.measure(stage, self.bucket.server, failed),
            Part::Collection => collection::measure(stage, self.seconds, self.repeats, self.collect_rate),
            Part::Http => http::measure(stage, self.seconds, self.repeats, self.connections),
            Part::Folders => folders::measure(stage),
            Part::Pins => pins::measure(stage, self.many_pins),
            Part::Jobs => self.jobs.measure(stage, &self.compare, self.seconds, self.repeats),
            Part::Growth => growth::measure(stage, &self.compare.releases(&stage.programs)?, self.growth_blocks),
            Part::Serial => {
                let releases = self.compare.releases(&stage.programs)?;
                serial::measure(stage, &releases, self.seconds, self.repeats)
            }
            Part::RaftNode => {
                raft_node::measure(stage, &BlockStore::program(workspace, &self.choice)?, self.seconds, self.repeats)
            }
            Part::Stall => match disk::lacking() {
                None => stall::measure(stage, self.stall_seconds),
                Some(lacking) => {
                    eprintln!("no segment disk is stalled: {lacking}");
                    Ok(Vec::new())
                }
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::{Bench, Part, ValueEnum};

    #[derive(Debug, Parser)]
    struct Line {
        #[command(flatten)]
        bench: Bench,
    }

    fn parse(line: &str) -> Option<Bench> {
        let words = ["bench"].into_iter().chain(line.split_whitespace());
        Line::try_parse_from(words).ok().map(|line| line.bench)
    }

    fn parts(line: &str) -> Option<Vec<Part>> {
        let bench = parse(line)?;
        bench.check().ok()?;
        Some(Part::value_variants().iter().copied().filter(|part| bench.wants(*part)).collect())
    }

    #[test]
    fn a_file_alone_gets_the_rows_of_the_parts_from_puts_to_stall() {
        let all = parts("--json rows.json").unwrap();
        assert_eq!(all, [Part::Puts, Part::Kills, Part::Restarts, Part::Memory, Part::CatchUp, Part::Stall]);
        assert_eq!(parts("--json rows.json --only http --only imports"), Some(vec![Part::Imports, Part::Http]));
        assert_eq!(parts("--json rows.json --peers"), Some(vec![Part::Compare]));
    }

    #[test]
    fn who_names_no_part_gets_the_comparison_and_who_names_one_gets_that() {
        assert_eq!(parts(""), Some(vec![Part::Compare]));
        assert_eq!(parts("--seconds 2 --repeats 1"), Some(vec![Part::Compare]));
        assert_eq!(parts("--only puts --only kills --kills 3"), Some(vec![Part::Puts, Part::Kills]));
        assert_eq!(parts("--only puts --peers"), Some(vec![Part::Compare, Part::Puts]));
        assert_eq!(parts("--operations get,delete --json rows.json"), Some(vec![Part::Compare]));
        assert_eq!(parts("--only puts --block-bytes 256,1000"), Some(vec![Part::Compare, Part::Puts]));
        assert_eq!(parts("--beside ../older --clients 1,64 --block-kib 4096 --minutes 2"), Some(vec![Part::Compare]));
    }

    #[test]
    fn hosts_bring_the_three_comparisons_and_long_rounds() {
        assert_eq!(parts("--hosts --json rows.json"), Some(vec![Part::Compare, Part::Jobs, Part::Growth]));
        assert_eq!(parts("--hosts --only jobs --peers"), Some(vec![Part::Jobs]));
        assert_eq!(parts("--hosts --mtu 9000 --only serial --beside ../older"), Some(vec![Part::Serial]));
        assert_eq!(Line::parse_from(["bench", "--hosts"]).bench.seconds, 10);
    }

    #[test]
    fn the_block_store_is_measured_if_named_and_comes_first() {
        assert_eq!(parts("--only block-store --store-systems redb,etcd --plot a.svg"), Some(vec![Part::BlockStore]));
        assert_eq!(parts("--hosts --only jobs --only block-store --peers"), Some(vec![Part::BlockStore, Part::Jobs]));
    }

    #[test]
    fn what_could_not_be_measured_is_refused_at_once() {
        for line in [
            "--minutes 0",
            "--clients 0",
            "--clients 1,,2",
            "--block-kib 4097",
            "--block-bytes 0",
            "--block-bytes 256 --block-kib 1",
            "--beside",
            "--only peers",
            "--cases site",
            "--store-systems etcd",
            "--store-beside ../older",
            "--only block-store --store-skip puts",
            "--hosts --only kills",
            "--fill-blocks 5",
            "--mtu 9000",
            "--hosts --mtu 1000",
            "--only kills --plot a.svg",
        ] {
            assert_eq!(parts(line), None, "{line}");
        }
    }
}
