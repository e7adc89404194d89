//! The default of `transfer_memory_bytes`, which scales with the memory of the machine or the cgroup.
//!
//! Read-ahead uses only the first third of that budget. Beyond that, each transfer holds about one block, or waits for
//! it. If stalled clients hold the whole budget, the node exceeds it by one block per second.
//!
//! A node's other large buffers have fixed limits:
//!
//! | Area | Use | Limit in MiB |
//! |---|---|---|
//! | Databases | Raft log | 30 |
//! | | Catalog and index, with the default `database_cache_bytes` | 88 each |
//! | | Key filters of the catalog and index. Above 200 million keys, no filter is built | 256 each |
//! | Clients | Requests that arrive over the native protocol | 64 |
//! | Block store | Blocks from members and puts, waiting for the disk | 128 |
//! | | Small blocks from the log, waiting for the disk | 16 |
//! | | Idle receive buffers | 32 |
//! | | Write buffers | 16 |
//! | Replication | Blocks fetched for log entries and for snapshots | 32 each |
//! | | Blocks fetched for repairs and other purposes | 16 |
//! | | Blocks read for other members | 64 |
//! | Log entries | Proposed | 64 |
//! | | Received, decoded, and being applied | 32 each |
//! | | Cached, and waiting for their blocks | 16 each |
//! | Tiered storage | Cold reads and read-ahead | 48 each |
//! | | Cached cold blocks, and those being written back to disk | 32 each |
//! | | Three packs being uploaded by the leader | about 100 |
//! | IPFS network | Incoming blocks | 96 |
//! | | Unsolicited messages | 16, plus buffers for each connection |
//! | | CAR files from each server in `swarm_gateways` | about 48 |
//! | | CAR files from all other servers | about 96 |

use std::fs;
use std::path::Path;

/// The minimum of `transfer_memory_bytes`. On a busy node, the connection buffers alone take half of this amount.
pub(super) const TRANSFER_BYTES_MIN: u64 = 64 << 20;

pub(super) fn default_transfer_bytes() -> u64 {
    transfer_bytes(memory_bytes(&|path| fs::read_to_string(path).ok()))
}

fn transfer_bytes(memory: Option<u64>) -> u64 {
    memory.map_or(USUAL_BYTES, |memory| (memory / 8).clamp(TRANSFER_BYTES_MIN, USUAL_BYTES).max(memory / 64))
}

/// Returns the memory available to the process: the minimum of the machine's memory and the limits of the process's
/// cgroups and their ancestors.
fn memory_bytes(read: &dyn Fn(&Path) -> Option<String>) -> Option<u64> {
    let machine = read(Path::new("/proc/meminfo")).and_then(|text| {
        let kib = text.lines().find_map(|line| line.strip_prefix("MemTotal:"))?.split_whitespace().next()?;
        kib.parse::<u64>().ok()?.checked_mul(1024)
    });
    let mut limits = Vec::from_iter(machine);
    for line in read(Path::new("/proc/self/cgroup")).unwrap_or_default().lines() {
        let Some((controllers, group)) = line.split_once(':').and_then(|(_, rest)| rest.split_once(':')) else {
            continue;
        };
        let (mount, files): (&str, &[&str]) = if controllers.is_empty() {
            ("/sys/fs/cgroup", &["memory.max", "memory.high"])
        } else if controllers.split(',').any(|controller| controller == "memory") {
            ("/sys/fs/cgroup/memory", &["memory.limit_in_bytes"])
        } else {
            continue;
        };
        // Check every ancestor up to and including the root, because a container may have its own cgroup mounted as the
        // root.
        for ancestor in Path::new(group.trim_start_matches('/')).ancestors() {
            let limit = |file: &&str| read(&Path::new(mount).join(ancestor).join(file))?.trim().parse::<u64>().ok();
            limits.extend(files.iter().filter_map(limit));
        }
    }
    limits.into_iter().min()
}

const USUAL_BYTES: u64 = 256 << 20;

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{memory_bytes, transfer_bytes};

    fn memory(cgroup: &str, limits: &[(&str, &str)]) -> Option<u64> {
        let files = [&[("/proc/meminfo", "MemTotal:  8 kB\n"), ("/proc/self/cgroup", cgroup)][..], limits].concat();
        memory_bytes(&|path| files.iter().find(|(name, _)| Path::new(name) == path).map(|(_, text)| (*text).to_owned()))
    }

    #[test]
    fn the_lowest_limit_of_the_machine_and_all_enclosing_cgroups_counts() {
        assert_eq!(memory("0::/a\n", &[("/sys/fs/cgroup/a/memory.max", "max\n")]), Some(8192));
        let nested = [("/sys/fs/cgroup/a/b/memory.max", "7000\n"), ("/sys/fs/cgroup/a/memory.max", "5000\n")];
        assert_eq!(memory("0::/a/b\n", &nested), Some(5000));
        let version_1 = [("/sys/fs/cgroup/memory/memory.limit_in_bytes", "3000\n")];
        assert_eq!(memory("5:cpu:/x\n4:memory:/docker/1\n", &version_1), Some(3000));
        assert_eq!(memory_bytes(&|_| None), None);
    }

    #[test]
    fn the_default_grows_with_the_memory() {
        let budgets = [256_u64, 1024, 8192, 65536].map(|mib| transfer_bytes(Some(mib << 20)) >> 20);
        assert_eq!(budgets, [64, 128, 256, 1024]);
    }
}
