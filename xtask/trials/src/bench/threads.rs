//! Linux's counters for the threads of processes: CPU time and wake-ups.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

/// The name and the counters of each thread, at one moment.
#[derive(Debug, Default)]
pub(crate) struct Threads(BTreeMap<PathBuf, (String, Usage)>);

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Usage {
    pub(crate) seconds: f64,
    /// How often a thread slept and was woken. Preemptions don't count.
    pub(crate) wake_ups: f64,
}

impl Threads {
    pub(crate) fn read(processes: &[u32]) -> Result<Self> {
        let mut threads = BTreeMap::new();
        for id in processes {
            let directory = format!("/proc/{id}/task");
            let entries = fs::read_dir(&directory).with_context(|| format!("can't list {directory}"))?;
            // A thread may exit meanwhile.
            threads.extend(entries.flatten().filter_map(|entry| Some((entry.path(), read_thread(&entry.path())?))));
        }
        ensure!(!threads.is_empty(), "the CPU time of threads needs a Linux with /proc/PID/schedstat");
        Ok(Self(threads))
    }

    /// What the threads with this name, or all threads, have used since `earlier`. Omits threads that have exited.
    pub(crate) fn since(&self, earlier: &Self, name: Option<&str>) -> Usage {
        let mut sum = Usage::default();
        for (thread, (own_name, now)) in &self.0 {
            if name.is_none_or(|name| name == own_name) {
                let before = earlier.0.get(thread).map(|(_, usage)| *usage).unwrap_or_default();
                sum.seconds += now.seconds - before.seconds;
                sum.wake_ups += now.wake_ups - before.wake_ups;
            }
        }
        sum
    }
}

fn read_thread(directory: &Path) -> Option<(String, Usage)> {
    let status = fs::read_to_string(directory.join("status")).ok()?;
    let field = |name: &str| status.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
    let schedstat = fs::read_to_string(directory.join("schedstat")).ok()?;
    let nanoseconds: f64 = schedstat.split(' ').next()?.parse().ok()?;
    let usage = Usage { seconds: nanoseconds / 1e9, wake_ups: field("voluntary_ctxt_switches:")?.parse().ok()? };
    Some((field("Name:")?.to_owned(), usage))
}

#[cfg(test)]
mod tests {
    use super::{Threads, Usage};

    #[test]
    fn usage_is_summed_by_name_and_a_new_thread_counts_in_full() {
        let threads = |list: &[(&str, &str, f64)]| {
            let usage = |count| Usage { seconds: count, wake_ups: count };
            Threads(list.iter().map(|&(id, name, count)| (id.into(), (name.to_owned(), usage(count)))).collect())
        };
        let before = threads(&[("1", "log", 1.0), ("2", "log-read", 1.0), ("3", "log", 9.0)]);
        let after = threads(&[("1", "log", 3.0), ("2", "log-read", 9.0), ("4", "log", 4.0)]);
        assert_eq!(after.since(&before, Some("log")), Usage { seconds: 6.0, wake_ups: 6.0 });
        assert_eq!(after.since(&before, None), Usage { seconds: 14.0, wake_ups: 14.0 });
    }
}
