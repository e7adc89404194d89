//! The end of a node with rolled-back disks, and its restarts by a supervisor.

use blockraft_driver::rollback_check::RolledBack;

use crate::event_queue::EventKind;
use crate::invariant::Invariant;
use crate::coverage::CoveragePoint;
use crate::member::{Member, Verdict};
use crate::environment::Environment;
use crate::high_water_model::RollbackKind;

impl Member {
    /// Ends a node that has detected the rollback of its disks.
    pub(super) fn retire(&mut self, stage: &mut Environment, behind: RolledBack) {
        let now = stage.now;
        stage.trace.say(now, format_args!("{behind}"));
        let Some(trial) = stage.testimony.trial().filter(|trial| trial.place == self.place) else {
            return stage.breach(Invariant::Starts, format!("nothing happened to its disks, and yet: {behind}"));
        };
        stage.meet(if self.host().is_none() { CoveragePoint::BehindAtStart } else { CoveragePoint::BehindLater });
        if trial.disks == RollbackKind::Emptied {
            stage.meet(CoveragePoint::ReturnedEmpty);
        }
        stage.testimony.convict();
        let starts_left = self.chance.between(0, 5);
        self.verdict.get_or_insert(Verdict { starts_left });
        self.cut_power(stage);
        self.supervise(stage);
    }

    /// Restarts the node a few times, as a supervisor would, until an operator replaces it.
    pub(super) fn supervise(&mut self, stage: &mut Environment) {
        let Some(verdict) = self.verdict.as_mut().filter(|verdict| 0 < verdict.starts_left) else {
            return self.wipe(stage);
        };
        verdict.starts_left -= 1;
        let downtime = stage.weather.downtime.draw(&mut self.chance);
        stage.after(downtime, self.place, None, EventKind::Start);
    }
}
