//! `cargo xtask bench maintenance`: measures backup, scrub, join and restart, each beside a control from the same run.
//!
//! A figure is printed as soon as it is known. A missed limit is marked; only a failed measurement fails the command.

mod backup;
mod join;
mod restart;
mod scrub;

use std::path::PathBuf;

use anyhow::{Result, ensure};
use clap::{Args, ValueEnum, value_parser};
use xtask::live::programs::{Choice, Profile, Programs};
use xtask::live::scratch::Scratch;
use xtask::workspace::Workspace;

use crate::bench::stage::Stage;
use crate::bench::upkeep::backup::Dag;
use crate::bench::upkeep::scrub::Scrub;

/// Measure backup and restore, the cost of the scrub, a join under writes, and a restart
#[derive(Debug, Args)]
pub(crate) struct Upkeep {
    /// Measure only these parts
    #[arg(long, value_enum, value_name = "PART")]
    only: Vec<Part>,

    /// The size of the backup with blocks of 256 KiB, in MiB
    #[arg(long, default_value_t = 2_048, value_parser = value_parser!(u64).range(25..=1 << 20))]
    large_mib: u64,

    /// How many small blocks are stored before the other backup, the join and the restarts
    #[arg(long, default_value_t = 1_000_000, value_parser = value_parser!(u64).range(5_000..=10_000_000))]
    small_blocks: u64,

    /// How long the join may take, in seconds
    #[arg(long, default_value_t = 900, value_parser = value_parser!(u64).range(1..=86_400))]
    join_seconds: u64,

    /// The `blockraft` program to compare restarts with, such as an older release's; by default, the same program
    #[arg(long, value_name = "FILE")]
    control: Option<PathBuf>,

    #[command(flatten)]
    scrub: Scrub,

    /// Create the working directory here instead of in the system's temporary directory
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,

    #[command(flatten)]
    choice: Choice,
}

/// A part of the benchmark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Part {
    /// Backup compared with export, and restore compared with import
    Backup,
    /// The latency of puts with the scrub and without
    Scrub,
    /// A fourth node joins while a client writes at half of the full rate
    Join,
    /// The time until a restarted member is ready, and until the next one may stop
    Restart,
}

impl Upkeep {
    pub(crate) fn run(self, workspace: &Workspace) -> Result<()> {
        let programs = Programs::find_or_build(workspace, &self.choice, Profile::Dist)?;
        let mut failed = Vec::new();
        let mut measure = |part: Part, work: &dyn Fn(&mut Stage) -> Result<()>| -> Result<()> {
            if self.only.is_empty() || self.only.contains(&part) {
                let scratch = Scratch::claim(self.dir.as_deref(), "upkeep")?;
                if let Err(error) = work(&mut Stage::new(programs.clone(), scratch.path())) {
                    eprintln!("failed: {error:#}");
                    failed.push(format!("{part:?}: {error:#}"));
                }
            }
            Ok(())
        };
        measure(Part::Backup, &|stage| backup::measure(stage, Dag::Large(self.large_mib * 4)))?;
        measure(Part::Backup, &|stage| backup::measure(stage, Dag::Small(self.small_blocks)))?;
        measure(Part::Scrub, &|stage| self.scrub.measure(stage))?;
        measure(Part::Join, &|stage| join::measure(stage, self.small_blocks, self.join_seconds))?;
        measure(Part::Restart, &|stage| restart::measure(stage, self.small_blocks, self.control.as_deref()))?;
        ensure!(failed.is_empty(), "not measured: {}", failed.join("; "));
        Ok(())
    }
}
