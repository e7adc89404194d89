//! The time and the memory of a command.

use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use xtask::live::wait;
use xtask::process;

use crate::bench::process_table::resident_mib_max;
use crate::bench::stage::LOAD_TIME_MAX;

/// Runs a command of `blockraft`, and returns the seconds and the peak memory in MiB.
pub(crate) fn seconds_and_mib(command: &mut Command) -> Result<(f64, f64)> {
    let begun = Instant::now();
    let child = command.spawn().context("can't start blockraft")?;
    let id = child.id();
    let waiter = thread::spawn(move || process::wait(child, LOAD_TIME_MAX));
    let mut peak = 0.0_f64;
    // Linux forgets the peak when a process ends.
    while !waiter.is_finished() {
        peak = peak.max(resident_mib_max(id).unwrap_or_default());
        wait::pause(Duration::from_millis(10));
    }
    let status = waiter.join().ok().context("lost track of blockraft")??;
    ensure!(status.success(), "{command:?} ended with {status}");
    Ok((begun.elapsed().as_secs_f64(), peak))
}
