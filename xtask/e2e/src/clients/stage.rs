//! Reports where a run spends its time, including installations and cluster startup, which no row covers.

use std::time::Instant;

use xtask::live::number_format;

use crate::bench::process_table::own_cpu_seconds;

/// Runs `work`, and prints its wall time and, on Linux, its CPU time. A child process counts once it has exited.
pub(crate) fn timed<T>(name: &str, work: impl FnOnce() -> T) -> T {
    let begun = Instant::now();
    let before = own_cpu_seconds();
    let result = work();
    let cpu = before.zip(own_cpu_seconds()).map(|(before, after)| format!(", {:.1} s of CPU", after - before));
    println!("time: {name}: {}{}", number_format::time(begun.elapsed()), cpu.unwrap_or_default());
    result
}
