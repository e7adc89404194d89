//! `cargo xtask ci`: the checks of the main branch, as one fixed list of steps.
//!
//! A failed step doesn't hide later failures: the table at the end names them all.

mod bare;
mod bazel;
mod clippy;
mod deny;
pub(crate) mod dependents;
mod features;
mod last_release;
mod mutations;
mod package;
mod platforms;
mod providers;
mod report;
mod runs;
mod schedule;
mod steps;
mod workspaces;

use std::time::Instant;

use anyhow::{Result, bail};
use clap::Args;

use crate::ci::report::Row;
use crate::ci::steps::{QUICK, STEPS, Step, Tier};
use crate::setup;
use crate::test::timings;
use crate::workspace::Workspace;

/// Run the checks of the main branch
///
/// The list of steps is fixed. A step that lacks a third-party program runs what it can, and reports the rest as skipped.
#[derive(Debug, Default, Args)]
pub(crate) struct Ci {
    /// Run only the named steps
    #[arg(long = "only", value_name = "STEP")]
    only: Vec<String>,

    /// Run the static checks, clippy and the tests of the library; for use between commits
    #[arg(long, conflicts_with = "only")]
    quick: bool,

    /// Also run the long steps and all seeds, and fail at the end if anything couldn't run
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
        if self.list {
            self.print_list();
            return Ok(());
        }
        let started = Instant::now();
        let steps = self.steps();
        let mut rows = vec![Row::time("setup", started, || setup::ensure(workspace).and(timings::clear(workspace)))];
        if rows.iter().all(|row| row.result.is_ok()) {
            rows.extend(schedule::run(&steps, workspace, started));
        }
        print!("{}", report::render(&rows, &timings::slowest(workspace, SLOWEST_TESTS), started.elapsed()));
        if self.quick {
            println!("\nLeft out: {}. `cargo xtask ci --full` runs everything.", left_out(&steps).join(", "));
        }
        report::check(&rows, if self.full { Tier::Full } else { Tier::Short })
    }

    fn steps(&self) -> Vec<&'static Step> {
        let is_chosen = |step: &&Step| match (self.quick, self.full) {
            _ if !self.only.is_empty() => self.only.iter().any(|only| only == step.name),
            (true, _) => QUICK.contains(&step.name),
            (_, true) => step.tier != Tier::Short,
            (false, false) => step.tier != Tier::Full,
        };
        STEPS.iter().filter(is_chosen).collect()
    }

    fn print_list(&self) {
        let is_chosen = self.quick || self.full || !self.only.is_empty();
        for step in if is_chosen { self.steps() } else { STEPS.iter().collect() } {
            let tier = match step.tier {
                Tier::Both => "",
                Tier::Short => " (--full has a longer step instead)",
                Tier::Full => " (only with --full)",
            };
            println!("{:<10} {}{tier}", step.name, step.about);
        }
    }
}

fn left_out(steps: &[&Step]) -> Vec<&'static str> {
    STEPS.iter().map(|step| step.name).filter(|name| !steps.iter().any(|step| step.name == *name)).collect()
}

const SLOWEST_TESTS: usize = 20;

#[cfg(test)]
mod tests {
    use super::{Ci, left_out};

    #[test]
    fn a_plain_run_leaves_out_only_the_long_steps() {
        let long = [
            "doc",
            "platforms",
            "workspaces",
            "variants",
            "clients",
            "test-full",
            "bazel",
            "large-object",
            "seeds",
            "random",
            "mutations",
            "facade",
            "first-command",
            "dependents",
            "released-programs",
            "tls-host",
            "upgrade",
            "bucket",
            "drills",
            "controls",
            "containers",
            "restic",
            "object-store",
            "ipfrs",
        ];
        assert_eq!(left_out(&Ci::default().steps()), long);
    }

    #[test]
    fn a_full_run_leaves_out_only_the_steps_that_longer_ones_contain() {
        assert_eq!(left_out(&Ci { full: true, ..Ci::default() }.steps()), ["drill", "kubo", "test-rest"]);
    }

    #[test]
    fn a_quick_run_and_a_named_step_run_nothing_else() {
        let names = |ci: Ci| Vec::from_iter(ci.steps().iter().map(|step| step.name)).join(" ");
        assert_eq!(
            names(Ci { quick: true, ..Ci::default() }),
            "fmt tidy deps light-deps features providers lock clippy test"
        );
        assert_eq!(names(Ci { only: vec!["seeds".to_owned()], ..Ci::default() }), "seeds");
    }
}
