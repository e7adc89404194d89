//! The benchmark `blobs`: what names and chunks cost, compared with plain blocks.

use anyhow::Result;
use clap::{Args, ValueEnum, value_parser};

use crate::group::{Group, Site};
use crate::request::{Items, Request};
use crate::table;

/// Compare one large upload and many small blobs with plain puts and gets from 64 clients
#[derive(Args)]
pub(crate) struct BlobsBench {
    /// Measure only these sizes
    #[arg(long, value_enum, value_delimiter = ',', default_value = "large,small")]
    only: Vec<Size>,
    /// The size of the large upload, and of all large plain puts together, in MiB
    #[arg(long, default_value_t = 1_024, value_parser = value_parser!(u64).range(1..=1 << 20))]
    mib: u64,
    /// The number of small puts and gets. The large blob gets a tenth as many range reads
    #[arg(long, default_value_t = 40_000, value_parser = value_parser!(u64).range(10..=100_000_000))]
    count: u64,
}

#[derive(Clone, Copy, ValueEnum)]
enum Size {
    Large,
    Small,
}

impl BlobsBench {
    /// Blocks and blobs each get a new group, so that neither inherits the other's log or memory.
    pub(crate) fn run(self, site: &Site) -> Result<()> {
        table::head(&[
            "Work",
            "Calls/s",
            "MiB/s",
            "Ratio to plain",
            "CPU time, all members (s)",
            "Leader's file reads per call (KiB)",
            "Peak memory (MiB)",
        ]);
        self.only.iter().try_for_each(|size| match size {
            Size::Large => self.large(site),
            Size::Small => self.small(site),
        })
    }

    fn large(&self, site: &Site) -> Result<()> {
        let bytes = self.mib << 20;
        let blocks = Items { count: bytes / LARGE_BYTES, bytes: LARGE_BYTES };
        let mut group = Group::create(site)?;
        let puts = measure(&mut group, "plain puts of 256 KiB", &Request::PutBlocks(blocks), blocks, None)?;
        let gets = measure(&mut group, "plain gets of 256 KiB", &Request::GetBlocks(blocks), blocks, None)?;
        drop(group);

        let blob = Items { count: 1, bytes };
        let ranges = Items { count: self.count / 10, bytes: SMALL_BYTES };
        let mut group = Group::create(site)?;
        measure(&mut group, &format!("one upload of {} MiB", self.mib), &Request::Upload { bytes }, blob, Some(puts))?;
        measure(&mut group, "its download", &Request::Download { bytes }, blob, Some(gets))?;
        measure(&mut group, "its ranges of 4 KiB", &Request::GetRanges { bytes, ranges }, ranges, None).map(drop)
    }

    fn small(&self, site: &Site) -> Result<()> {
        let items = Items { count: self.count, bytes: SMALL_BYTES };
        let mut group = Group::create(site)?;
        let puts = measure(&mut group, "plain puts of 4 KiB", &Request::PutBlocks(items), items, None)?;
        let gets = measure(&mut group, "plain gets of 4 KiB", &Request::GetBlocks(items), items, None)?;
        drop(group);

        let mut group = Group::create(site)?;
        measure(&mut group, "blob puts of 4 KiB", &Request::PutBlobs(items), items, Some(puts))?;
        measure(&mut group, "blob gets of 4 KiB", &Request::GetBlobs(items), items, Some(gets)).map(drop)
    }
}

/// Prints a row, and returns its MiB per second, which a later row may get as `plain`.
fn measure(group: &mut Group, work: &str, request: &Request, items: Items, plain: Option<f64>) -> Result<f64> {
    let measured = group.measure(request)?;
    let calls = items.count as f64 / measured.time.as_secs_f64();
    let rate = calls * items.bytes as f64 / f64::from(1 << 20);
    table::row(&[
        work.to_owned(),
        if items.count > 1 { format!("{calls:.0}") } else { String::new() },
        format!("{rate:.1}"),
        plain.map(|plain| format!("{:.2}", rate / plain)).unwrap_or_default(),
        format!("{:.1}", measured.cpu_time().as_secs_f64()),
        format!("{:.1}", measured.members[0].read_bytes as f64 / 1_024.0 / items.count as f64),
        measured.peaks(),
    ]);
    Ok(rate)
}

const LARGE_BYTES: u64 = 256 << 10;
const SMALL_BYTES: u64 = 4 << 10;
