//! Runs the steps in three queues, so that one step computes while another waits for its timers.

use std::sync::OnceLock;
use std::thread;
use std::time::Instant;

use crate::ci::report::Row;
use crate::ci::steps::{Queue, Step};
use crate::workspace::Workspace;

/// Runs all `steps`, and returns their rows in the same order. A step waits only for steps before it in the list, so
/// the queues can't block each other.
pub(crate) fn run(steps: &[&Step], workspace: &Workspace, started: Instant) -> Vec<Row> {
    let rows: Vec<OnceLock<Row>> = steps.iter().map(|_| OnceLock::new()).collect();
    let work_through = |queue: Queue| {
        lower_priority(queue);
        for (position, (step, row)) in steps.iter().zip(&rows).enumerate().filter(|(_, (step, _))| step.queue == queue)
        {
            for (_, earlier) in steps.iter().zip(&rows).take(position).filter(|(other, _)| step.waits_for(other)) {
                earlier.wait();
            }
            println!("\n== {}: {}", step.name, step.about);
            row.get_or_init(|| Row::time(step.name, started, || (step.run)(workspace)));
        }
    };
    thread::scope(|scope| {
        for queue in [Queue::Foreground, Queue::Compiler, Queue::Idle] {
            scope.spawn(move || work_through(queue));
        }
    });
    rows.into_iter().filter_map(OnceLock::into_inner).collect()
}

/// On Linux, this changes only the calling thread and the processes that it starts.
fn lower_priority(queue: Queue) {
    let increment = match queue {
        Queue::Foreground => return,
        Queue::Compiler => 15,
        Queue::Idle => 19,
    };
    if cfg!(target_os = "linux")
        && let Err(error) = rustix::process::nice(increment)
    {
        eprintln!("warning: can't lower the priority of the background steps: {error}");
    }
}

#[cfg(test)]
mod tests {
    use std::sync::OnceLock;

    use anyhow::{Context, bail, ensure};
    use rustix::process::getpriority_process;

    use super::{Instant, Queue, Step, Workspace, run};

    fn outcomes(steps: &[Step]) -> Vec<(&'static str, bool)> {
        let rows = run(&Vec::from_iter(steps), &Workspace::find().unwrap(), Instant::now());
        rows.iter().map(|row| (row.name, row.result.is_ok())).collect()
    }

    #[test]
    fn queues_overlap_and_a_step_waits_for_the_queue_that_it_names() {
        static STARTED: OnceLock<()> = OnceLock::new();
        static BUILT: OnceLock<()> = OnceLock::new();
        let build = |_: &Workspace| {
            STARTED.wait();
            BUILT.set(()).ok().context("built twice")
        };
        let test = |_: &Workspace| BUILT.get().copied().context("too early");
        let steps = [
            Step::new("build", "", build).on(Queue::Compiler),
            Step::new("cluster", "", |_| STARTED.set(()).ok().context("started twice")),
            Step::new("test", "", test).after(Queue::Compiler),
        ];
        assert_eq!(outcomes(&steps), [("build", true), ("cluster", true), ("test", true)]);
    }

    #[test]
    fn a_step_that_fails_or_panics_stops_no_other() {
        let steps = [
            Step::new("fails", "", |_| bail!("no")).on(Queue::Idle),
            Step::new("panics", "", |_| panic!("no")).on(Queue::Idle),
            Step::new("last", "", |_| Ok(())).after(Queue::Idle),
        ];
        assert_eq!(outcomes(&steps), [("fails", false), ("panics", false), ("last", true)]);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn only_the_background_has_a_lower_priority() {
        fn has_priority(expected: i32) -> anyhow::Result<()> {
            ensure!(getpriority_process(None)? == expected);
            Ok(())
        }
        static BEFORE: OnceLock<i32> = OnceLock::new();
        BEFORE.set(getpriority_process(None).unwrap()).unwrap();
        let steps = [
            Step::new("idle", "", |_| has_priority(19)).on(Queue::Idle),
            Step::new("test", "", |_| has_priority(*BEFORE.wait())).after(Queue::Idle),
        ];
        assert_eq!(outcomes(&steps), [("idle", true), ("test", true)]);
    }
}
