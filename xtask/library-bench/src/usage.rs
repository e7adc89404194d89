//! What Linux has counted for a member's process.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result};

#[derive(Clone, Copy, Debug)]
pub(crate) struct Usage {
    pub(crate) cpu_time: Duration,
    /// From files, also if they are in the page cache.
    pub(crate) read_bytes: u64,
    /// The largest resident size since [`reset_peak`].
    pub(crate) peak_mib: u64,
}

impl Usage {
    pub(crate) fn of(process: u32) -> Result<Self> {
        let read = |name| fs::read_to_string(format!("/proc/{process}/{name}")).context("can't read /proc");
        let stat = read("stat")?;
        let (_, fields) = stat.rsplit_once(')').context("can't understand /proc")?;
        let ticks = fields.split_whitespace().skip(11).take(2).map(str::parse::<u32>).sum::<Result<u32, _>>()?;
        Ok(Self {
            cpu_time: TICK * ticks,
            read_bytes: number_after(&read("io")?, "rchar:")?,
            peak_mib: number_after(&read("status")?, "VmHWM:")? >> 10,
        })
    }

    pub(crate) fn since(self, earlier: Self) -> Self {
        Self { cpu_time: self.cpu_time - earlier.cpu_time, read_bytes: self.read_bytes - earlier.read_bytes, ..self }
    }
}

/// Lowers the peak to the present resident size.
pub(crate) fn reset_peak(process: u32) -> Result<()> {
    fs::write(format!("/proc/{process}/clear_refs"), "5").context("can't reset the peak memory")
}

fn number_after(text: &str, label: &str) -> Result<u64> {
    let number = text.split_whitespace().skip_while(|word| *word != label).nth(1);
    Ok(number.with_context(|| format!("/proc lacks `{label}`"))?.parse()?)
}

const TICK: Duration = Duration::from_millis(10);
