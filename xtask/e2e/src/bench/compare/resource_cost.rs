//! The costs of a measurement: processor time, disk writes and flushes, network bytes.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::Result;
use xtask::live::wait;
use xtask::process;

use crate::bench::process_table;

/// The counters at a moment. Disk and network are counted for the whole machine, which has no other work.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counters {
    cpu_seconds: f64,
    written_bytes: u64,
    /// `None` if the directory is on no block device.
    device_bytes: Option<u64>,
    /// `None` if Linux doesn't count the flushes of the disk.
    flushes: Option<u64>,
    network_bytes: Option<u64>,
}

/// The costs of an operation.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct ResourceCost {
    /// For all servers together.
    pub(crate) cpu_ms: f64,
    /// For each of the three copies, as charged to the processes. A small write may be charged a whole large folio.
    pub(crate) disk_kib: f64,
    /// For each of the three copies, as counted by the block device, with the file system's own writes.
    pub(crate) device_kib: Option<f64>,
    pub(crate) flushes: Option<f64>,
    pub(crate) network_kib: Option<f64>,
}

/// A cost, with the words for tables.
#[derive(Debug)]
pub(crate) struct Cost {
    pub(crate) name: &'static str,
    pub(crate) unit: &'static str,
    pub(crate) of: fn(&ResourceCost) -> Option<f64>,
}

/// All costs.
pub(crate) const COSTS: [Cost; 5] = [
    Cost { name: "processor time", unit: "ms", of: |spent| Some(spent.cpu_ms) },
    Cost { name: "flushes of the disk", unit: "flushes", of: |spent| spent.flushes },
    Cost { name: "disk writes of each server", unit: "KiB", of: |spent| Some(spent.disk_kib) },
    Cost { name: "network bytes", unit: "KiB", of: |spent| spent.network_kib },
    Cost { name: "device writes per server", unit: "KiB", of: |spent| spent.device_kib },
];

impl Counters {
    /// Reads the counters of the processes `ids`, which write to `dir`.
    pub(crate) fn read(ids: &[u32], dir: &Path) -> Result<Self> {
        let disk = disk_file(dir).and_then(|file| fs::read_to_string(file).ok()).unwrap_or_default();
        let mut counters = Self {
            device_bytes: column(&disk, SECTORS_COLUMN).map(|sectors| sectors * SECTOR_BYTES),
            flushes: column(&disk, FLUSHES_COLUMN).filter(|flushes| *flushes > 0),
            network_bytes: fs::read_to_string("/proc/net/dev").ok().and_then(|text| network_bytes(&text)),
            ..Self::default()
        };
        for id in ids {
            counters.cpu_seconds += process_table::cpu_seconds(*id)?;
            counters.written_bytes += process_table::bytes_to_disk(*id)?;
        }
        Ok(counters)
    }

    /// Reads the counters repeatedly until the servers hardly write any more: the late writes of a load are its own
    /// cost, not a cost of the next load.
    pub(crate) fn settled(ids: &[u32], dir: &Path) -> Result<Self> {
        let end = Instant::now() + SETTLE_TIME_MAX;
        let mut seen = Self::read(ids, dir)?;
        while Instant::now() < end {
            wait::pause(LOOK_INTERVAL);
            let now = Self::read(ids, dir)?;
            if now.written_bytes.saturating_sub(seen.written_bytes) < QUIET_BYTES {
                break;
            }
            seen = now;
        }
        // Unsynced pages would otherwise reach the device during the next system's turn.
        process::capture(Command::new("sync").arg("-f").arg(dir))?;
        Self::read(ids, dir)
    }

    /// The costs of an operation since `self` was read, as an average over `operations`.
    pub(crate) fn until(&self, later: &Self, operations: f64) -> ResourceCost {
        let each = |before: u64, after: u64| after.saturating_sub(before) as f64 / operations;
        let both = |before: Option<u64>, after: Option<u64>| Some(each(before?, after?));
        ResourceCost {
            cpu_ms: (later.cpu_seconds - self.cpu_seconds) * 1_000.0 / operations,
            disk_kib: each(self.written_bytes, later.written_bytes) / 1_024.0 / COPIES,
            device_kib: both(self.device_bytes, later.device_bytes).map(|bytes| bytes / 1_024.0 / COPIES),
            flushes: both(self.flushes, later.flushes),
            network_kib: both(self.network_bytes, later.network_bytes).map(|bytes| bytes / 1_024.0),
        }
    }
}

/// Linux's file with the counters of the disk below `dir`. The flushes of a partition are counted for its disk.
fn disk_file(dir: &Path) -> Option<PathBuf> {
    let device = fs::metadata(dir).ok()?.dev();
    let major = (device >> 8) & 0xfff;
    let minor = (device & 0xff) | ((device >> 12) & 0xf_ff00);
    let device = PathBuf::from(format!("/sys/dev/block/{major}:{minor}"));
    let disk = if device.join("partition").exists() { device.join("..") } else { device };
    Some(disk.join("stat"))
}

fn column(text: &str, index: usize) -> Option<u64> {
    text.split_whitespace().nth(index)?.parse().ok()
}

/// The bytes sent over loopback, by the hosts and to their bridge, from the kernel's table.
fn network_bytes(text: &str) -> Option<u64> {
    let count = |name: &str, index| column(text.lines().find_map(|line| line.trim_start().strip_prefix(name))?, index);
    let hosts: Option<u64> = [("port1:", 0), ("port2:", 0), ("port3:", 0), ("lan:", 8)]
        .into_iter()
        .map(|(name, index)| count(name, index))
        .sum();
    hosts.or_else(|| count("lo:", 0))
}

/// The columns in a disk's counters, see Linux' `Documentation/block/stat.rst`.
const FLUSHES_COLUMN: usize = 15;
const SECTORS_COLUMN: usize = 6;

/// The unit of the counter, whatever the size of the disk's sectors.
const SECTOR_BYTES: u64 = 512;

const COPIES: f64 = 3.0;

/// How long the disks may take to become quiet.
const SETTLE_TIME_MAX: Duration = Duration::from_secs(5);

/// Longer than the 100 ms between two commits of etcd's store.
const LOOK_INTERVAL: Duration = Duration::from_millis(150);

/// Idle servers write less than this between two readings.
const QUIET_BYTES: u64 = 1 << 20;

#[cfg(test)]
mod tests {
    use super::{Counters, ResourceCost, column, network_bytes};

    #[test]
    fn costs_are_told_for_each_operation() {
        let before = Counters {
            cpu_seconds: 1.0,
            written_bytes: 1_000,
            device_bytes: Some(0),
            flushes: Some(5),
            network_bytes: None,
        };
        let after = Counters {
            cpu_seconds: 1.5,
            written_bytes: 1_000 + 3 * 10 * 2_048,
            device_bytes: Some(3 * 10 * 1_024),
            flushes: Some(25),
            network_bytes: None,
        };
        let expected =
            ResourceCost { cpu_ms: 50.0, disk_kib: 2.0, device_kib: Some(1.0), flushes: Some(2.0), network_kib: None };
        assert_eq!(before.until(&after, 10.0), expected);
    }

    #[test]
    fn the_tables_of_linux_are_understood() {
        let network = "Inter-|   Receive  |\n face |bytes    packets\n  eth0: 7 1\n    lo: 4096 12 0 0\n";
        assert_eq!(network_bytes(network), Some(4_096));
        assert_eq!(network_bytes(""), None);
        assert_eq!(network_bytes("lo: 0\nlan: 99 0 0 0 0 0 0 0 8\nport1: 1\nport2: 2\nport3: 4\n"), Some(15));
        let disk = " 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 847 1183\n";
        assert_eq!(column(disk, super::FLUSHES_COLUMN), Some(847));
        assert_eq!(column(disk, super::SECTORS_COLUMN), Some(7));
        assert_eq!(column("1 2 3", super::FLUSHES_COLUMN), None);
    }
}
