//! `cargo xtask bench`: measures a cluster of processes, and compares it with other systems.
//!
//! All numbers of a run come from the same machine and the same minutes. Each part has its own clusters, and a failed
//! part doesn't cost the rows of the others. Unless parts are named, the command measures puts, beside those of the
//! systems that the user names.

mod bucket;
mod compare;
mod far_bucket;
mod jobs;
mod kind;
mod library;
mod pairs;
pub(crate) mod process_table;
mod rafts;
mod row;
mod samples;
mod slow_links;
mod stage;
pub(crate) mod subcommand;
mod svg;
mod timed;
mod transfers;
mod upkeep;
mod visitors;

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result, bail};
use clap::{Args, ValueEnum};
use xtask::live::network::Network;
use xtask::live::programs::{Choice, Profile, Programs};
use xtask::live::scratch::Scratch;
use xtask::workspace::Workspace;

use crate::bench::bucket::BucketBench;
use crate::bench::compare::Compare;
use crate::bench::compare::block_store::BlockStore;
use crate::bench::far_bucket::FarBucket;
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

    /// Also write the rows to this file, as JSON
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,

    /// Draw the first six rates of the parts block-store, jobs and compare into this SVG file
    #[arg(long, value_name = "FILE")]
    plot: Option<PathBuf>,

    /// Measure only these parts, instead of the comparison
    #[arg(long = "only", value_enum, value_name = "PART")]
    only: Vec<Part>,

    /// How long each measurement of puts or gets takes, in seconds; in a comparison, at most
    #[arg(long, default_value_t = 5, default_value_if("hosts", "true", "10"))]
    seconds: u64,

    /// How often each measurement is repeated
    #[arg(long, default_value_t = 3)]
    repeats: u32,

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
    /// Requests, cold reads, hot reads and memory with an S3 bucket (only if named; needs micromamba and curl)
    Bucket,
    /// Traffic and memory of a single node whose bucket is 30 ms away (only if named; needs micromamba and curl)
    FarBucket,
    /// Adds, imports, pins and gets over the Kubo RPC; --peers compares with Kubo (only if named, or with --hosts)
    Jobs,
}

impl Part {
    /// Whether the part compares the IPFS node with other systems.
    const fn compares(self) -> bool {
        matches!(self, Self::Compare | Self::Jobs)
    }

    /// Whether the part needs an S3 server. Such a part has no bars in the plot, and doesn't work with `--hosts`.
    const fn uses_bucket(self) -> bool {
        matches!(self, Self::Bucket | Self::FarBucket)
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
            Some(directory) if !needs_node => {
                let load = directory.join("blockraft-load");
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
        if self.compare.hosts && self.only.iter().any(|part| part.uses_bucket()) {
            bail!("--hosts works only with the parts block-store, compare and jobs");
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
        if self.plot.is_some() && !Part::value_variants().iter().any(|part| !part.uses_bucket() && self.wants(*part)) {
            bail!("--plot draws the parts block-store, compare and jobs: choose one with --only");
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

    /// The comparison is measured if no part is chosen, or if an option asks for a comparison.
    fn wants(&self, part: Part) -> bool {
        if self.only.is_empty() && self.compare.hosts {
            return part.compares();
        }
        let lacks_part = self.compare.is_wanted() && !self.only.iter().any(|part| part.compares());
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
            Part::Bucket => {
                let mut rows = Vec::new();
                if let Err(error) = self.bucket.measure(stage, self.seconds, self.repeats, &mut rows) {
                    failed.push(format!("{part:?}: {error:#}"));
                }
                Ok(rows)
            }
            Part::FarBucket => self.far_bucket.measure(stage, self.bucket.server, failed),
            Part::Jobs => self.jobs.measure(stage, &self.compare, self.seconds, self.repeats),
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
    fn a_json_file_does_not_change_the_parts() {
        assert_eq!(parts("--json rows.json"), Some(vec![Part::Compare]));
        assert_eq!(parts("--json rows.json --only jobs --only bucket"), Some(vec![Part::Bucket, Part::Jobs]));
    }

    #[test]
    fn the_commands_of_the_manual_are_accepted() {
        let manual = include_str!("../../../docs/reference/performance.md");
        let commands = manual.split("cargo xtask bench").skip(1).filter_map(|rest| rest.split(['`', '\n']).next());
        let commands = Vec::from_iter(commands.filter(|options| options.trim() != "--help"));
        assert!(!commands.is_empty());
        for options in commands {
            assert!(parts(options).is_some(), "{options}");
        }
    }

    #[test]
    fn who_names_no_part_gets_the_comparison_and_who_names_one_gets_that() {
        assert_eq!(parts(""), Some(vec![Part::Compare]));
        assert_eq!(parts("--seconds 2 --repeats 1"), Some(vec![Part::Compare]));
        assert_eq!(parts("--only bucket --only far-bucket"), Some(vec![Part::Bucket, Part::FarBucket]));
        assert_eq!(parts("--only bucket --peers"), Some(vec![Part::Compare, Part::Bucket]));
        assert_eq!(parts("--operations get,delete --json rows.json"), Some(vec![Part::Compare]));
        assert_eq!(parts("--only bucket --block-bytes 256,1000"), Some(vec![Part::Compare, Part::Bucket]));
        assert_eq!(parts("--beside ../older --clients 1,64 --block-kib 4096 --minutes 2"), Some(vec![Part::Compare]));
    }

    #[test]
    fn hosts_bring_both_comparisons_and_long_rounds() {
        assert_eq!(parts("--hosts --json rows.json"), Some(vec![Part::Compare, Part::Jobs]));
        assert_eq!(parts("--hosts --only jobs --peers"), Some(vec![Part::Jobs]));
        assert_eq!(parts("--hosts --mtu 9000 --only jobs --beside ../older"), Some(vec![Part::Jobs]));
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
            "--hosts --only bucket",
            "--fill-blocks 5",
            "--mtu 9000",
            "--hosts --mtu 1000",
            "--only bucket --plot a.svg",
        ] {
            assert_eq!(parts(line), None, "{line}");
        }
    }
}
