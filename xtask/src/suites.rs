//! Runs the test binaries of a `cargo test` side by side, so that waiting tests don't leave the cores idle.
//!
//! Cargo builds and selects as always, and runs the doctests. In place of each test binary, cargo starts a runner that
//! only reports arguments, environment and working folder.

pub(crate) mod runner;
pub(crate) mod suite;

use std::num::NonZeroUsize;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use crate::process;
use crate::suites::suite::Suite;
use crate::workspace::Workspace;

/// `cargo test`, for [`collect`].
pub(crate) fn cargo_test(workspace: &Workspace) -> Result<Command> {
    let own = std::env::current_exe().context("can't find this program")?;
    let runner = toml::Value::from(vec![own.to_str().context("this program's path is not UTF-8")?, "runner", "--"]);
    let mut cargo = workspace.cargo();
    cargo.args(["test", "--locked", "--config"]).arg(format!("target.'cfg(all())'.runner={runner}"));
    Ok(cargo)
}

/// Runs `cargo`, adds its test binaries to `suites`, and hands the output of doctests to `line`.
pub(crate) fn collect(
    cargo: &mut Command,
    limit: Duration,
    suites: &mut Vec<Suite>,
    mut line: impl FnMut(&str) + Send,
) -> Result<()> {
    let mut reports = Vec::new();
    let ended = process::run_lines(cargo, limit, |text| {
        if let Some((_, report)) = text.split_once(runner::MARK) {
            reports.push(report.to_owned());
        } else {
            println!("{text}");
            line(text);
        }
    });
    for report in reports {
        suites.push(serde_json::from_str(&report).context("can't understand the report of a test binary")?);
    }
    ended
}

/// Starts `suites` in order, `overlap` at a time, and hands all output to `line`. The output of overlapping suites is
/// printed in one piece each, and failures come last.
pub(crate) fn run(suites: &[Suite], overlap: NonZeroUsize, limit: Duration, mut line: impl FnMut(&str)) -> Result<()> {
    let (started, next, lanes) = (Instant::now(), AtomicUsize::new(0), overlap.get().min(suites.len()));
    let show = |suite: &Suite, output: &[String]| {
        if 1 < lanes {
            println!("Output of {}:\n{}", suite.name(), output.join("\n"));
        }
    };
    let mut failed = Vec::new();
    thread::scope(|scope| {
        let (ended, ends) = mpsc::channel();
        for _ in 0..lanes {
            let (ended, next) = (ended.clone(), &next);
            scope.spawn(move || {
                while let Some(suite) = suites.get(next.fetch_add(1, Ordering::Relaxed)) {
                    println!("Starting {}", suite.name());
                    let mut output = Vec::new();
                    let result = suite.run(limit.saturating_sub(started.elapsed()), |text| {
                        if lanes == 1 {
                            println!("{text}");
                        }
                        output.push(text.to_owned());
                    });
                    ended.send((suite, output, result)).ok();
                }
            });
        }
        drop(ended);
        for (suite, output, result) in ends {
            output.iter().for_each(|text| line(text));
            match result {
                Ok(()) => show(suite, &output),
                Err(error) => {
                    println!("FAILED: {}", suite.name());
                    output.iter().filter(|text| text.ends_with("... FAILED")).for_each(|text| println!("  {text}"));
                    failed.push((suite, output, error));
                }
            }
        }
    });
    let mut reasons = Vec::new();
    for (suite, output, error) in failed {
        show(suite, &output);
        reasons.push(format!("{}: {error:#}", suite.name()));
    }
    ensure!(reasons.is_empty(), "{}", reasons.join("; "));
    Ok(())
}

/// Each suite has a thread per core already, and many tests run clusters with real timeouts.
pub(crate) const OVERLAP: NonZeroUsize = NonZeroUsize::new(2).expect("two is not zero");

#[cfg(test)]
mod tests;
