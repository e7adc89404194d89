//! `cargo xtask ci`: the checks of the main branch, in two tiers, with their times.
//!
//! The first tier always runs. Its duration predicts which steps of the second tier fit the time limits. A failed step
//! doesn't hide later failures: the table at the end names them all.

mod bare;
mod deny;
pub(crate) mod dependents;
mod doc;
mod package;
mod rotation;
mod runs;
mod seeded;
mod steps;

use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use clap::Args;

use crate::ci::rotation::Rotation;
use crate::ci::steps::{QUICK, STEPS, Step, When};
use crate::setup;
use crate::skipped::Skipped;
use crate::workspace::Workspace;

/// Run the checks of the main branch
///
/// The first tier always runs. Then come `seeds` and the first rotating step, if they are expected to finish within 80
/// minutes of the start. Further steps run if they are expected to finish within 60 minutes.
///
/// Rotating steps whose paths changed in the last 50 commits go first. The commit hash breaks ties, and for half of
/// all commits it alone picks the first step, so that no step is skipped for ever.
#[derive(Debug, Default, Args)]
pub(crate) struct Ci {
    /// Run only the named steps
    #[arg(long = "only", value_name = "STEP")]
    only: Vec<String>,

    /// Run the static checks, clippy, 200 simulation runs and the fast tests; for use between commits
    #[arg(long, conflicts_with = "only")]
    quick: bool,

    /// Run every step, however long that takes, and fail if one can't run
    #[arg(long, conflicts_with_all = ["only", "quick"])]
    full: bool,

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
                let tier = match step.when {
                    When::Alone | When::Waiting | When::Background => "",
                    When::Afterwards { .. } => " (second tier, first)",
                    When::Rotating { .. } => " (second tier, in rotation)",
                };
                println!("{:<10} {}{tier}", step.name, step.about);
            }
            return Ok(());
        }
        let started = Instant::now();
        let mut rows: Vec<Row> = vec![Row::time("setup", || setup::ensure(workspace))];
        let is_ready = rows.iter().all(|row| row.result.is_ok());
        if is_ready {
            rows.extend(first_tier(&steps, workspace));
        }
        let first = started.elapsed();
        if is_ready {
            rows.extend(self.second_tier(&steps, &Rotation::of(workspace.root()), workspace, first));
        }
        report(&rows, first, started.elapsed());
        if self.quick {
            println!("\nLeft out: {}. `cargo xtask ci --full` runs everything.", left_out(&steps).join(", "));
        }
        self.judge(&rows)
    }

    fn steps(&self) -> Vec<&'static Step> {
        if self.quick {
            return STEPS.iter().filter(|step| QUICK.contains(&step.name)).collect();
        }
        STEPS.iter().filter(|step| self.only.is_empty() || self.only.iter().any(|only| only == step.name)).collect()
    }

    /// `first` is the time that the first tier took.
    fn second_tier(&self, steps: &[&Step], rotation: &Rotation, workspace: &Workspace, first: Duration) -> Vec<Row> {
        let started = Instant::now();
        let run_within = |step: &Step, percent: u32, limit: Duration| {
            let end = first + started.elapsed() + first * percent / 100;
            if self.full || !self.only.is_empty() || end <= limit {
                return Row::of(step, workspace);
            }
            let reason = format!("would end at about {}; `cargo xtask ci --full` runs everything", clock(end));
            Row::time(step.name, || bail!(Skipped(reason)))
        };
        let mut rows = Vec::new();
        for step in steps {
            let When::Afterwards { percent } = step.when else { continue };
            rows.push(run_within(step, percent, FIRST_STEP_TIME_MAX));
        }
        let mut one_has_run = false;
        for step in rotation.order(steps) {
            let When::Rotating { percent, .. } = step.when else { continue };
            let row = run_within(step, percent, if one_has_run { TIME_MAX } else { FIRST_STEP_TIME_MAX });
            // A step that lacks a tool passes its turn to the next one.
            one_has_run |= !row.result.as_ref().is_err_and(|error| error.is::<Skipped>());
            rows.push(row);
        }
        rows
    }

    fn judge(&self, rows: &[Row]) -> Result<()> {
        let fails = |row: &&Row| row.result.as_ref().is_err_and(|error| self.full || !error.is::<Skipped>());
        let failed: Vec<&str> = rows.iter().filter(fails).map(|row| row.name).collect();
        ensure!(failed.is_empty(), "failed: {}", failed.join(", "));
        Ok(())
    }
}

fn left_out(steps: &[&Step]) -> Vec<&'static str> {
    STEPS.iter().map(|step| step.name).filter(|name| !steps.iter().any(|step| step.name == *name)).collect()
}

fn first_tier(steps: &[&Step], workspace: &Workspace) -> Vec<Row> {
    let run = |when| run_all(steps, when, workspace);
    let mut rows = run(When::Alone);
    thread::scope(|scope| {
        let background = scope.spawn(|| run(When::Background));
        rows.extend(run(When::Waiting));
        rows.extend(background.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
    });
    rows
}

fn run_all(steps: &[&Step], when: When, workspace: &Workspace) -> Vec<Row> {
    steps.iter().filter(|step| step.when == when).map(|step| Row::of(step, workspace)).collect()
}

/// A line of the closing table.
struct Row {
    name: &'static str,
    took: Duration,
    result: Result<()>,
}

impl Row {
    fn of(step: &Step, workspace: &Workspace) -> Self {
        println!("\n== {}: {}", step.name, step.about);
        Self::time(step.name, || (step.run)(workspace))
    }

    fn time(name: &'static str, step: impl FnOnce() -> Result<()>) -> Self {
        let started = Instant::now();
        let result = step();
        Self { name, took: started.elapsed(), result }
    }

    fn verdict(&self) -> String {
        match &self.result {
            Ok(()) => "ok".to_owned(),
            Err(error) if error.is::<Skipped>() => format!("SKIPPED: {error}"),
            Err(_) => "FAILED".to_owned(),
        }
    }
}

/// Since steps overlap, the totals can be less than the sum of the rows.
fn report(rows: &[Row], first: Duration, total: Duration) {
    // Errors are printed next to the table, since readers of a long log begin at its end.
    let errors = rows.iter().filter_map(|row| Some((row.name, row.result.as_ref().err()?)));
    for (name, error) in errors.filter(|(_, error)| !error.is::<Skipped>()) {
        println!("\n{name} failed: {error:#}");
    }
    println!();
    for row in rows {
        println!("{:<10} {:>7}  {}", row.name, clock(row.took), row.verdict());
    }
    println!("first tier {:>7}\ntotal      {:>7}", clock(first), clock(total));
}

fn clock(time: Duration) -> String {
    let seconds = time.as_secs();
    format!("{}:{:02}", seconds / 60, seconds % 60)
}

const TIME_MAX: Duration = Duration::from_secs(60 * 60);

/// CI is aborted after 90 minutes, and the predictions are rough. So no step starts if it would end later than this.
const FIRST_STEP_TIME_MAX: Duration = Duration::from_secs(80 * 60);

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use anyhow::bail;

    use super::{Ci, Rotation, Row, STEPS, Skipped, Step, When, Workspace, first_tier, left_out};

    fn passing(name: &'static str, when: When) -> Step {
        Step { name, about: "", when, run: |_| Ok(()) }
    }

    #[test]
    fn a_failure_in_the_background_fails_the_whole_and_is_named() {
        let sim = Step { run: |_| bail!("no"), ..passing("sim", When::Background) };
        let steps = [&sim, &passing("cluster", When::Waiting), &passing("test", When::Alone)];
        let rows = first_tier(&steps, &Workspace::find().unwrap());
        assert!(rows.iter().map(|row| row.name).eq(["test", "cluster", "sim"]));
        assert_eq!(Ci::default().judge(&rows).unwrap_err().to_string(), "failed: sim");
        assert!(Ci::default().judge(&rows[..2]).is_ok());
    }

    fn rotating(name: &'static str, percent: u32) -> Step {
        passing(name, When::Rotating { percent, paths: &[] })
    }

    fn second_tier(ci: &Ci, steps: &[&Step], minutes: u64) -> Vec<Row> {
        ci.second_tier(steps, &Rotation::default(), &Workspace::find().unwrap(), Duration::from_mins(minutes))
    }

    #[test]
    fn a_slow_machine_runs_seeds_and_the_first_rotating_step_that_can_run() {
        let seeds = passing("seeds", STEPS.iter().find(|step| step.name == "seeds").unwrap().when);
        let unable = Step { run: |_| bail!(Skipped("no tool".to_owned())), ..rotating("unable", 10) };
        let steps = [&seeds, &unable, &rotating("too long", 30), &rotating("next", 10), &rotating("last", 10)];
        let rows = second_tier(&Ci::default(), &steps, 63);
        assert!(rows.iter().filter(|row| row.result.is_ok()).map(|row| row.name).eq(["seeds", "next"]));
        let rows = second_tier(&Ci::default(), &steps, 70);
        assert!(rows[0].verdict().starts_with("SKIPPED: would end at about 87:"));
    }

    #[test]
    fn a_further_step_that_would_end_after_the_hour_is_skipped_unless_asked_for_and_is_never_ok() {
        let steps = [&rotating("first", 30), &rotating("long", 30), &rotating("short", 10)];
        let after = |ci: &Ci, minutes| second_tier(ci, &steps, minutes);
        let (plain, full) = (Ci::default(), Ci { full: true, ..Ci::default() });
        let named = Ci { only: vec!["long".to_owned()], ..Ci::default() };
        for rows in [after(&plain, 40), after(&full, 70), after(&named, 70)] {
            assert!(rows.iter().map(Row::verdict).eq(["ok"; 3]));
        }
        let rows = after(&plain, 50);
        assert!(rows[1].verdict().starts_with("SKIPPED: would end at about 65:"));
        assert_eq!(rows[2].verdict(), "ok");
        assert!(plain.judge(&rows).is_ok() && full.judge(&rows).is_err());
    }

    #[test]
    fn a_quick_run_names_the_steps_that_it_leaves_out() {
        let without = |quick| left_out(&Ci { quick, ..Ci::default() }.steps()).join(" ");
        assert_eq!(without(false), "");
        assert_eq!(
            without(true),
            "deny package test-rest tutorial programs s3 cluster drill restarts clients doc seeds seeded api dependents \
             bucket drills ipfrs"
        );
    }

    #[test]
    fn both_parts_of_the_tests_are_in_the_first_tier() {
        for name in ["test", "test-rest"] {
            assert!(STEPS.iter().any(|step| step.name == name && step.when == When::Alone), "{name}");
        }
    }
}
