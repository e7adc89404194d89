//! How many C++ compilers may run at once, by cores and by memory.

use std::fs;
use std::thread;

/// As many compilers as there are cores and memory for, at `bytes_each`; `None` if a single compiler needs more memory
/// than is free. If the free memory is unknown, only the cores count.
pub(crate) fn compilers(bytes_each: u64) -> Option<usize> {
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let read = |path| fs::read_to_string(path).unwrap_or_default();
    let free = available(&read("/proc/meminfo"));
    // The memory limit of a container. In both versions of control groups, a container finds its own limit at these
    // paths.
    let granted = [
        ("/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory.current", "/sys/fs/cgroup/memory.stat"),
        (
            "/sys/fs/cgroup/memory/memory.limit_in_bytes",
            "/sys/fs/cgroup/memory/memory.usage_in_bytes",
            "/sys/fs/cgroup/memory/memory.stat",
        ),
    ]
    .into_iter()
    .find_map(|(limit, used, stat)| left(&read(limit), &read(used), &read(stat)));
    fitting(cores, free.into_iter().chain(granted).min(), bytes_each)
}

fn fitting(cores: usize, free: Option<u64>, bytes_each: u64) -> Option<usize> {
    let capacity = free.map_or(cores, |free| usize::try_from(free / bytes_each).unwrap_or(cores));
    Some(cores.min(capacity)).filter(|compilers| *compilers > 0)
}

/// The free memory in bytes, as reported by Linux.
fn available(meminfo: &str) -> Option<u64> {
    let line = meminfo.lines().find_map(|line| line.strip_prefix("MemAvailable:"))?;
    line.trim().strip_suffix("kB")?.trim().parse::<u64>().ok()?.checked_mul(1024)
}

/// The free memory under a limit. Merely cached files are evicted when needed, and so count as free.
fn left(limit: &str, used: &str, stat: &str) -> Option<u64> {
    let limit: u64 = limit.trim().parse().ok()?;
    let used: u64 = used.trim().parse().unwrap_or(0);
    let cached = stat.lines().find_map(|line| line.strip_prefix("inactive_file ")?.trim().parse().ok());
    Some(limit.saturating_sub(used.saturating_sub(cached.unwrap_or(0))))
}

#[cfg(test)]
mod tests {
    use super::{available, fitting, left};

    const GIB: u64 = 1 << 30;

    #[test]
    fn memory_bounds_what_the_cores_could_do() {
        assert_eq!(fitting(8, Some(7 * GIB), 2 * GIB), Some(3));
        assert_eq!(fitting(2, Some(64 * GIB), 2 * GIB), Some(2));
        assert_eq!(fitting(8, Some(GIB), 2 * GIB), None);
        assert_eq!(fitting(8, None, 2 * GIB), Some(8));
    }

    #[test]
    fn what_the_system_says_is_read() {
        assert_eq!(available("MemTotal: 9 kB\nMemAvailable:   2048 kB\n"), Some(2 << 20));
        assert_eq!(available("no such line"), None);
        assert_eq!(left("4096\n", "96\n", ""), Some(4000));
        assert_eq!(left("4096\n", "96\n", "anon 6\ninactive_file 90\n"), Some(4090));
        assert_eq!(left("max\n", "96\n", ""), None);
    }
}
