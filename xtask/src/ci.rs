//! `cargo xtask ci`: all checks of the main branch, in order, with their times.
//!
//! Quick steps come first. A failed step doesn't hide later failures: the table at the end names them all.

mod bare;
mod built;
mod clients;
mod cluster;
mod deny;
mod dependents;
mod doc;
mod seeded;
mod steps;

use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use clap::Args;

use crate::ci::steps::{BACKGROUND, QUICK, SHORTENED, STEPS, Step, WAITING};
use crate::setup;
use crate::workspace::Workspace;

/// Run the steps of CI, in order
#[derive(Debug, Args)]
pub(crate) struct Ci {
    /// Run only the named steps
    #[arg(long = "only", value_name = "STEP")]
    only: Vec<String>,

    /// Run the checks for use between commits, and name the others
    #[arg(long, conflicts_with = "only")]
    quick: bool,

    /// Print the steps, with the purpose of each
    #[arg(long)]
    list: bool,
}

impl Ci {
    pub(crate) fn run(self, workspace: &Workspace) -> Result<()> {
        if let Some(unknown) = self.only.iter().find(|name| !STEPS.iter().any(|step| step.name == name.as_str())) {
            bail!("there is no step `{unknown}`; `cargo xtask ci --list` names them");
        }
        let steps = self.steps();
        if self.list {
            for step in steps {
                println!("{:<10} {}", step.name, step.about);
            }
            return Ok(());
        }
        let started = Instant::now();
        let mut rows: Vec<Row> = vec![Row::time("setup", || setup::ensure(workspace))];
        if rows.iter().all(|row| row.result.is_ok()) {
            rows.extend(run_all(&steps, workspace));
        }
        let result = report(&rows, started.elapsed());
        if self.quick {
            println!("\nLeft out: {}. `cargo xtask ci` runs everything.", left_out(&steps).join(", "));
            for step in SHORTENED {
                println!("Shortened: {}, {}.", step.name, step.about);
            }
        }
        result
    }

    fn steps(&self) -> Vec<&'static Step> {
        if self.quick {
            return STEPS.iter().filter(|step| QUICK.contains(&step.name)).chain(SHORTENED).collect();
        }
        STEPS.iter().filter(|step| self.only.is_empty() || self.only.iter().any(|only| only == step.name)).collect()
    }
}

fn left_out(steps: &[&Step]) -> Vec<&'static str> {
    STEPS.iter().map(|step| step.name).filter(|name| !steps.iter().any(|step| step.name == *name)).collect()
}

fn run_all(steps: &[&Step], workspace: &Workspace) -> Vec<Row> {
    let run = |step: &Step| {
        println!("\n== {}: {}", step.name, step.about);
        Row::time(step.name, || (step.run)(workspace))
    };
    let (mut rows, mut steps) = (Vec::new(), steps.iter().peekable());
    while let Some(step) = steps.next() {
        thread::scope(|scope| {
            let running = scope.spawn(|| run(step));
            while let Some(beside) = steps.next_if(|next| step.name == BACKGROUND && WAITING.contains(&next.name)) {
                rows.push(run(beside));
            }
            rows.push(running.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        });
    }
    rows
}

/// A line of the closing table.
struct Row {
    name: &'static str,
    took: Duration,
    result: Result<()>,
}

impl Row {
    fn time(name: &'static str, step: impl FnOnce() -> Result<()>) -> Self {
        let started = Instant::now();
        let result = step();
        Self { name, took: started.elapsed(), result }
    }
}

/// Since steps overlap, `total` can be less than the sum of the rows.
fn report(rows: &[Row], total: Duration) -> Result<()> {
    // Errors are printed next to the table, since readers of a long log begin at its end.
    for (row, error) in rows.iter().filter_map(|row| Some((row, row.result.as_ref().err()?))) {
        println!("\n{} failed: {error:#}", row.name);
    }
    println!();
    for row in rows {
        let verdict = if row.result.is_ok() { "ok" } else { "FAILED" };
        println!("{:<10} {:>7}  {verdict}", row.name, clock(row.took));
    }
    println!("{:<10} {:>7}", "total", clock(total));
    let failed: Vec<&str> = rows.iter().filter(|row| row.result.is_err()).map(|row| row.name).collect();
    if !failed.is_empty() {
        bail!("failed: {}", failed.join(", "));
    }
    Ok(())
}

fn clock(time: Duration) -> String {
    let seconds = time.as_secs();
    format!("{}:{:02}", seconds / 60, seconds % 60)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use anyhow::bail;

    use super::{Ci, Row, STEPS, Step, Workspace, left_out, report, run_all};

    #[test]
    fn one_failed_step_fails_the_whole_and_is_named() {
        let rows = [Row::time("good", || Ok(())), Row::time("bad", || bail!("no"))];
        assert_eq!(report(&rows, Duration::ZERO).unwrap_err().to_string(), "failed: bad");
        assert!(report(&rows[..1], Duration::ZERO).is_ok());
    }

    #[test]
    fn a_failure_in_the_background_counts_and_ends_before_the_next_busy_step() {
        let [cluster, seeded] = ["cluster", "seeded"].map(|name| Step { name, about: "", run: |_| Ok(()) });
        let sim = Step { name: "sim", about: "", run: |_| bail!("no") };
        let rows = run_all(&[&sim, &cluster, &seeded], &Workspace::find().unwrap());
        assert!(rows.iter().map(|row| row.name).eq(["cluster", "sim", "seeded"]));
        assert_eq!(report(&rows, Duration::ZERO).unwrap_err().to_string(), "failed: sim");
    }

    #[test]
    fn only_a_quick_run_leaves_steps_out() {
        let without = |quick| left_out(&Ci { only: Vec::new(), quick, list: false }.steps());
        assert!(without(false).is_empty());
        assert_eq!(without(true), ["deny", "doc", "package", "dependents", "s3", "cluster", "clients", "seeded"]);
    }

    #[test]
    fn the_readme_test_command_is_a_step() {
        assert!(STEPS.iter().any(|step| step.name == "test"));
    }
}
