//! The stage with a fourth member.

use std::time::Instant;

use anyhow::{Context, Result, anyhow};
use xtask::live::number_format;

use crate::bench::process_table::bytes_written;
use crate::cluster::bucket::check::Check;
use crate::cluster::bucket::fixture::{BucketFixture, LEVEL_TIME_MAX};

/// Fails unless a new voter has taken less than a twentieth of the data. All writes of the process count, also those to
/// log and catalog, and all reads from the bucket.
pub(crate) fn check(fixture: &mut BucketFixture<'_>) -> Result<()> {
    let index = fixture.members.join()?;
    let begun = Instant::now();
    fixture.launch(index)?;
    fixture.members.promote(index, LEVEL_TIME_MAX)?;
    fixture.members.level(LEVEL_TIME_MAX)?;
    let id = fixture.members.node(index).map(|node| node.id()).context("the new node doesn't run")?;
    let written = bytes_written(id)?;
    let read = fixture.data.tenant.status(index)?.traffic.read_bytes;
    let percent = 100.0 * (written + read) as f64 / fixture.data.bytes() as f64;
    fixture.passed(&format!(
        "node {} became a voter in {}: wrote {} and read {} from the bucket, {percent:.2} % of the data",
        index + 1,
        number_format::time(begun.elapsed()),
        number_format::bytes(written),
        number_format::bytes(read),
    ))?;
    if percent >= PERCENT_MAX {
        return Err(anyhow!("{percent:.2} % of the data, and the limit is {PERCENT_MAX} %").context(Check::Join));
    }
    fixture.data.read_through(index, READ_BLOCKS).context(Check::Reads).map(drop)
}

const PERCENT_MAX: f64 = 5.0;

/// The new member has to return so many of the oldest blocks.
const READ_BLOCKS: usize = 256;
