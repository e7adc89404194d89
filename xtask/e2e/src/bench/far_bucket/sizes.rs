//! The table for 1, 10 and 100 TB, computed from the measured costs of a block.

use crate::s3::content::BLOCK_BYTES;

/// The costs of a block among many small ones, where the catalog dominates. In bytes, unless the name has a unit.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SmallBlock {
    pub(crate) catalog: f64,
    pub(crate) checkpoint: f64,
    pub(crate) takeover_seconds: f64,
}

/// The costs of a block of 256 KiB, where the packs dominate.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LargeBlock {
    pub(crate) stored: f64,
    pub(crate) write_requests: f64,
    pub(crate) write_up: f64,
    pub(crate) write_down: f64,
    pub(crate) takeover_requests: f64,
    pub(crate) takeover_bytes: f64,
    pub(crate) takeover_seconds: f64,
}

/// Rising sizes, each with its suffix.
type Units = &'static [(f64, &'static str)];

/// Markdown.
pub(crate) fn table(small: SmallBlock, large: LargeBlock) -> String {
    let rows = [
        ("blocks", 1.0, COUNT),
        ("catalog on each member's disk", small.catalog, BYTES),
        ("a full checkpoint", small.checkpoint, BYTES),
        ("writing it all: requests", large.write_requests, COUNT),
        ("writing it all: uploaded", large.write_up, BYTES),
        ("writing it all: read back", large.write_down, BYTES),
        ("a scrub's pass, at 4 MiB/s", large.stored / f64::from(4 << 20), TIME),
        ("a scrub's pass in 15 days: read each second", large.stored / (15.0 * 86_400.0), BYTES),
        ("takeover: requests", large.takeover_requests, COUNT),
        ("takeover: traffic", large.takeover_bytes, BYTES),
        (
            "takeover: time, at the slower of two measured rates",
            small.takeover_seconds.max(large.takeover_seconds),
            TIME,
        ),
        ("a restore to a disk, at an assumed 1 Gbit/s", large.stored / 125e6, TIME),
    ];
    let lines = rows.map(|(name, cost, units)| {
        let sums = [1e12, 1e13, 1e14].map(|bytes| rounded(cost * bytes / BLOCK_BYTES as f64, units));
        format!("| {name} | {} | {} |\n", rounded(cost, units), sums.join(" | "))
    });
    format!(
        "| computed, for pinned blocks of 256 KiB | per block | 1 TB | 10 TB | 100 TB |\n|---|---|---|---|---|\n{}",
        lines.concat()
    )
}

/// With at least two significant digits.
fn rounded(value: f64, units: Units) -> String {
    let (size, suffix) = units.iter().rfind(|(size, _)| *size <= value).unwrap_or(&units[0]);
    let decimals = (1.0 - (value / size).log10().floor()).clamp(0.0, 6.0) as usize;
    format!("{:.decimals$}{suffix}", value / size)
}

const COUNT: Units = &[(1.0, ""), (1e3, " thousand"), (1e6, " million")];
const BYTES: Units = &[(1.0, " B"), (1e3, " kB"), (1e6, " MB"), (1e9, " GB"), (1e12, " TB")];
const TIME: Units = &[(1e-6, " µs"), (1e-3, " ms"), (1.0, " s"), (60.0, " min"), (3_600.0, " h"), (86_400.0, " days")];

#[cfg(test)]
mod tests {
    use super::{LargeBlock, SmallBlock, table};

    #[test]
    fn the_costs_of_a_block_are_scaled_to_terabytes() {
        let small = SmallBlock { checkpoint: 177.0, ..SmallBlock::default() };
        let table = table(small, LargeBlock { stored: 262_144.0, ..LargeBlock::default() });
        assert!(table.contains("| a full checkpoint | 177 B | 675 MB | 6.8 GB | 68 GB |"), "{table}");
        assert!(table.contains("| 2.8 days | 28 days | 276 days |"), "{table}");
    }
}
