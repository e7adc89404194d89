//! A single node with a bucket behind a delay: the traffic of reads, checkpoints and takeovers, and the memory.

mod reads;
mod restores;
mod rig;
mod sizes;

use std::fs;

use anyhow::{Context, Result};
use clap::{Args, ValueEnum, value_parser};

use crate::bench::far_bucket::rig::Rig;
use crate::bench::row::Row;
use crate::bench::stage::Stage;
use crate::s3::objects::ensure_curl;
use crate::s3::server::Kind;

/// The cases and sizes of the part `far-bucket`.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Far bucket")]
pub(crate) struct FarBucket {
    /// Measure only these cases, separated by commas. The table for 1, 10 and 100 TB needs checkpoint and takeover
    #[arg(long, value_enum, value_delimiter = ',', value_name = "NAMES")]
    pub(crate) cases: Vec<Case>,

    /// The size of the site, in MiB
    #[arg(long, default_value_t = 1_024, value_parser = value_parser!(u64).range(2..=1 << 16))]
    site_mib: u64,

    /// How many ranges are read, each from its own 8 MiB of a file
    #[arg(long, default_value_t = 32, value_parser = value_parser!(u64).range(4..=4_096))]
    ranges: u64,

    /// How many pinned blocks the checkpoints have
    #[arg(long, default_value_t = 1_000_000, value_parser = value_parser!(u64).range(10_000..))]
    checkpoint_blocks: u64,

    /// How much is taken over, in MiB
    #[arg(long, default_value_t = 5_120, value_parser = value_parser!(u64).range(16..=1 << 20))]
    takeover_mib: u64,

    /// How much is added and downloaded in the case memory, in MiB
    #[arg(long, default_value_t = 1_024, value_parser = value_parser!(u64).range(256..=1 << 20))]
    download_mib: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Case {
    /// Skewed reads of a cold site, on a node with enough free space for it
    Site,
    /// Ranges of a cold file
    Ranges,
    /// A checkpoint after 100 changes, compared with a full one
    Checkpoint,
    /// A restore without copying
    Takeover,
    /// An upload and twelve concurrent downloads, compared with a node without a bucket
    Memory,
}

impl FarBucket {
    /// Each case has its own server, whose files go before the next case. A failed case goes to `failed`.
    pub(crate) fn measure(&self, stage: &Stage, server: Kind, failed: &mut Vec<String>) -> Result<Vec<Row>> {
        ensure_curl()?;
        let dir = stage.dir().join("far-bucket");
        let mut rows = Vec::new();
        let mut small = None;
        let mut large = None;
        for case in Case::value_variants().iter().filter(|case| self.cases.is_empty() || self.cases.contains(case)) {
            eprintln!("{case:?}");
            let rig = Rig::new(&stage.programs, server, &dir)?;
            let known = rows.len();
            let measured = match case {
                Case::Site => reads::site(&rig, self.site_mib, &mut rows),
                Case::Ranges => reads::ranges(&rig, self.ranges, &mut rows),
                Case::Checkpoint => {
                    restores::checkpoint(&rig, self.checkpoint_blocks, &mut rows).map(|costs| small = Some(costs))
                }
                Case::Takeover => {
                    restores::takeover(&rig, self.takeover_mib, &mut rows).map(|costs| large = Some(costs))
                }
                Case::Memory => reads::memory(&rig, self.download_mib, &mut rows),
            };
            rows[known..].iter().cloned().for_each(Row::print);
            if let Err(error) = measured {
                eprintln!("{error:#}\n{}", rig.warnings());
                failed.push(format!("{case:?}: {error:#}"));
            }
            drop(rig);
            fs::remove_dir_all(&dir).with_context(|| format!("can't remove {}", dir.display()))?;
        }
        if let Some((small, large)) = small.zip(large) {
            print!("\n{}", sizes::table(small, large));
        }
        Ok(rows)
    }
}
