//! The interface through which a run drives the clients and their checker.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use xtask::live::event::Event;
use xtask::live::load::{Next, Run};

use crate::cluster::model::run_state::RunState;
use crate::cluster::outcome::Outcome;
use crate::cluster::stage::Stage;

/// Clients at work.
pub(crate) trait Workload {
    /// Lets the clients work for at most `time`.
    fn watch(&mut self, time: Duration, outcome: &mut Outcome) -> Progress;

    /// The model, if the clients have one.
    fn run_state(&self) -> Option<Arc<RunState>> {
        None
    }

    /// Ends the work and checks the cluster. All faults are healed.
    fn check(self: Box<Self>, stage: &mut Stage, outcome: &mut Outcome) -> Result<()>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    Working,
    /// The clients continue until the faults are over.
    Enough,
    Ended,
}

/// Waits for an event of the load generator, and takes all that have come.
pub(crate) fn watch(load: &Run, mut time: Duration, outcome: &mut Outcome) -> Progress {
    loop {
        match load.next(std::mem::take(&mut time)) {
            Next::Event(event) => outcome.see(&event),
            Next::Silence => return Progress::Enough,
            Next::End => return Progress::Ended,
        }
    }
}

/// Waits until the load generator is ready for the next part of the run.
pub(crate) fn started(load: Run) -> Result<Run> {
    if matches!(load.next(SILENCE_MAX), Next::Event(Event::Started { .. })) {
        return Ok(load);
    }
    load.finish(LEVEL_TIME_MAX)?;
    bail!("the load generator did not start")
}

pub(crate) const LEVEL_TIME_MAX: Duration = Duration::from_secs(60);
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(360);
pub(crate) const VERIFY_TIME_MAX: Duration = Duration::from_secs(1_800);
