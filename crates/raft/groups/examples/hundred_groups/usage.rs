//! The resources that processes use, from Linux's `/proc`.

use std::time::Duration;
use std::{fs, thread};

/// The mean of some processes.
pub(crate) struct Usage {
    cpu_milliseconds_per_second: f64,
    resident_kib: f64,
    threads: f64,
    descriptors: f64,
}

impl Usage {
    /// Watches the processes for `time`. `None` on another system.
    #[expect(clippy::disallowed_methods, reason = "the measurement takes a fixed time")]
    pub(crate) fn measure(ids: &[u32], time: Duration) -> Option<Self> {
        let mean = |value: &dyn Fn(u32) -> Option<f64>| {
            ids.iter().map(|id| value(*id)).sum::<Option<f64>>().map(|sum| sum / ids.len() as f64)
        };
        let before = mean(&cpu_milliseconds)?;
        thread::sleep(time);
        Some(Self {
            cpu_milliseconds_per_second: (mean(&cpu_milliseconds)? - before) / time.as_secs_f64(),
            resident_kib: mean(&|id| status(id, "VmRSS:"))?,
            threads: mean(&|id| status(id, "Threads:"))?,
            descriptors: mean(&|id| Some(fs::read_dir(format!("/proc/{id}/fd")).ok()?.count() as f64))?,
        })
    }

    /// What each of `groups` adds to `base`.
    pub(crate) fn per_group_beyond(&self, base: &Self, groups: u32) -> String {
        let each = |value: fn(&Self) -> f64| (value(self) - value(base)) / f64::from(groups);
        format!(
            "{:.2} ms of CPU time a second, {:.0} KiB, {:.1} threads, {:.1} file descriptors",
            each(|usage| usage.cpu_milliseconds_per_second),
            each(|usage| usage.resident_kib),
            each(|usage| usage.threads),
            each(|usage| usage.descriptors),
        )
    }
}

/// User and system time, which the kernel counts in hundredths of a second.
fn cpu_milliseconds(id: u32) -> Option<f64> {
    let stat = fs::read_to_string(format!("/proc/{id}/stat")).ok()?;
    let times = stat.rsplit_once(") ")?.1.split(' ').skip(11).take(2);
    times.map(|ticks| Some(ticks.parse::<f64>().ok()? * 10.0)).sum()
}

fn status(id: u32, field: &str) -> Option<f64> {
    let status = fs::read_to_string(format!("/proc/{id}/status")).ok()?;
    status.lines().find_map(|line| line.strip_prefix(field))?.split_whitespace().next()?.parse().ok()
}
