//! The end of a node with rolled-back disks, and its restarts by a supervisor.

use blockraft_driver::rollback_check::RolledBack;

use crate::coverage::CoveragePoint;
use crate::environment::Environment;
use crate::event_queue::EventKind;
use crate::high_water_model::RollbackKind;
use crate::invariant::Invariant;
use crate::member::{Member, Verdict};

impl Member {
    /// Ends a node that has detected the rollback of its disks.
    pub(super) fn retire(&mut self, env: &mut Environment, behind: RolledBack) {
        let now = env.now;
        env.trace.say(now, format_args!("{behind}"));
        let Some(rolled_back) =
            env.high_water_model.rolled_back().filter(|rolled_back| rolled_back.node_index == self.node_index)
        else {
            return env.violation(Invariant::Starts, format!("nothing happened to its disks, and yet: {behind}"));
        };
        env.meet(if self.host().is_none() { CoveragePoint::BehindAtStart } else { CoveragePoint::BehindLater });
        if rolled_back.disks == RollbackKind::Emptied {
            env.meet(CoveragePoint::ReturnedEmpty);
        }
        env.high_water_model.note_detected();
        let starts_left = self.rng.between(0, 5);
        self.verdict.get_or_insert(Verdict { starts_left });
        self.cut_power(env);
        self.supervise(env);
    }

    /// Restarts the node a few times, as a supervisor would, until an operator replaces it.
    pub(super) fn supervise(&mut self, env: &mut Environment) {
        let Some(verdict) = self.verdict.as_mut().filter(|verdict| verdict.starts_left > 0) else {
            return self.wipe(env);
        };
        verdict.starts_left -= 1;
        let downtime = env.parameters.downtime.draw(&mut self.rng);
        env.after(downtime, self.node_index, None, EventKind::Start);
    }
}
