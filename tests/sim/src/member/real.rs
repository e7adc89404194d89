//! The events and faults of a member's process.

use core::error::Error;
use core::time::Duration;

use blockraft_core::RestoreError;
use blockraft_driver::DriverConfig;
use blockraft_driver::high_water::HighWaterMarks;
use blockraft_driver::rollback_check::RolledBack;
use blockraft_log::PersistedPart;
use blockraft_node::{NodeConfig, NodeLimits, Origin, StartError, StopReason};
use blockraft_types::MembershipChange;
use tokio::time::timeout;

use crate::fault::Fault;
use crate::event_queue::EventKind;
use crate::invariant::{Invariant, demand};
use crate::coverage::CoveragePoint;
use crate::member::{KEEP_TICKS, Member, Sleep, broken, identity};
use crate::node_index::{node_at, peer};
use crate::real::host::{Boot, Host};
use crate::real::running::Running;
use crate::replica_checks::judge_bounds;
use crate::environment::Environment;

impl Member {
    /// The node, once it has started.
    pub(crate) fn host(&self) -> Option<Host> {
        self.running.as_ref()?.host.get().cloned()
    }

    pub(super) fn start_process(&mut self, stage: &Environment) -> Result<(), Sleep> {
        let weather = &stage.weather;
        let config = NodeConfig {
            origin: if self.place < weather.nodes { Origin::Founder } else { Origin::Joiner },
            seed: self.chance.draw(),
            driver: DriverConfig {
                replica: weather.replica,
                tick: stage.duration(self.tick_micros(stage)),
                unknown_after_ticks: weather.unknown_after_ticks as u32,
                ..DriverConfig::default()
            },
            exchange: Some(weather.exchange.clone()),
            limits: NodeLimits {
                inline_bytes_max: weather.inline_bytes_max,
                request_timeout: stage.duration(weather.patience),
                import_lease: stage.duration(3 * weather.patience),
                ..NodeLimits::default()
            },
            witness: HighWaterMarks::decode(&self.kept).map_err(broken)?,
            ..NodeConfig::new(identity(self.place, self.boots), self.genesis.clone())
        };
        let disks = (self.log.open(), self.blocks.clone(), self.table.clone());
        self.running = Some(Running::start(stage, Boot { place: self.place, number: self.boots }, config, disks));
        Ok(())
    }

    pub(super) fn handle(&mut self, stage: &mut Environment, what: EventKind) {
        let Some(running) = &self.running else { return };
        match what {
            // Consensus must tolerate messages from earlier connections.
            EventKind::Deliver { from, session, frame }
                if stage.network.session(from, self.place) == Some(session) || !frame.raft_messages().is_empty() =>
            {
                running.deliver(stage, node_at(from), frame);
            }
            EventKind::Resume if self.paused_until <= stage.now => running.process.resume(),
            EventKind::Tick => {
                self.inspect(stage);
                stage.after(KEEP_TICKS * stage.weather.tick, self.place, self.boot(), EventKind::Tick);
            }
            EventKind::Wake(wake) => wake.send(),
            EventKind::Exit(exit) => self.exit(stage, *exit),
            _ => {}
        }
    }

    /// Asks the node for a change of members.
    ///
    /// The admin has found the change safe only for the current configuration, so the node gets no time to retry,
    /// or to collect reports.
    pub(crate) fn change(&self, stage: &Environment, change: MembershipChange) {
        let Some(Host { node, process, .. }) = self.host() else { return };
        let (expected, limit) = (stage.shadows.configuration(self.place).clone(), stage.duration(stage.weather.tick));
        process.spawn(async move {
            if node.is_leader() && node.memberships().borrow().membership == expected {
                drop(timeout(limit, node.change_members_accepting_data_loss(change)).await);
            }
        });
    }

    /// Saves the high-water marks as the server does, checks the node's limits, and injects disk and clock faults.
    fn inspect(&mut self, stage: &mut Environment) {
        let Some((Host { node, process, .. }, running)) = self.host().zip(self.running.as_ref()) else { return };
        let marks = node.witness();
        self.kept = marks.encode();
        for other in 0..stage.weather.places() {
            let (id, mark) = (node_at(other), marks.recall(peer(other, 0)));
            let learnt = running.endpoint.learnt.lock().get(&id).copied().unwrap_or_default();
            let is_right = !mark.lacks(learnt) || node.memberships().borrow().membership.is_removed(id);
            stage.judge(demand(is_right, Invariant::BehindItsPastIsSilent, || {
                format!("node {} remembers {mark:?} of node {}, but has learnt {learnt:?}", self.place + 1, other + 1)
            }));
            stage.testimony.heard(self.place, other, mark);
        }
        let status = node.status();
        judge_bounds(stage, self.place, &status.driver, &status.exchange);
        running
            .set_failing(self.failing, if self.chance.permille(500) { PersistedPart::Nothing } else { PersistedPart::Everything });
        // Runs with owners or a bucket have their own models of wrong clocks.
        let is_modelled = stage.bucket.is_some() || stage.upkeep.as_ref().is_some_and(|it| it.clocks.is_some());
        let may_jump = stage.weather.faults.has(Fault::Drift) && stage.now.0 < stage.weather.trouble && !is_modelled;
        if may_jump && self.chance.permille(100) {
            stage.strike(Fault::Drift);
            process.set_wall_clock(process.wall_clock() - 24 * HOUR + self.chance.below(49) as u32 * HOUR);
        }
    }

    fn die(&mut self, stage: &mut Environment, fault: Fault) {
        stage.strike(fault);
        self.cut_power(stage);
    }

    /// Only an injected fault may stop a node or keep it from starting.
    fn exit(&mut self, stage: &mut Environment, exit: Result<StopReason, StartError>) {
        stage.trace.say(stage.now, format_args!("node {} exits: {exit:?}", self.place + 1));
        let failure = self.running.as_ref().and_then(|running| running.observer.state.lock().failure);
        let may_fail = failure.is_some();
        match exit {
            Ok(StopReason::Shutdown) => self.die(stage, Fault::Shutdown),
            Ok(StopReason::LogFailed { .. } | StopReason::CompactFailed { .. } | StopReason::ResetFailed { .. })
                if may_fail =>
            {
                if failure == Some(PersistedPart::Everything) && matches!(exit, Ok(StopReason::LogFailed { .. })) {
                    stage.meet(CoveragePoint::CutAfterSync);
                }
                self.die(stage, Fault::LogFailure);
            }
            Ok(StopReason::GateFailed { .. }) if may_fail => self.die(stage, Fault::StoreFailure),
            Ok(reason) => {
                if let StopReason::MemberUnfit { source } = &reason
                    && let Some(behind) = source.downcast_ref::<RolledBack>()
                {
                    return self.retire(stage, *behind);
                }
                let law =
                    if matches!(reason, StopReason::LogContradicted { .. }) { Invariant::NoAlarm } else { Invariant::NoPanic };
                stage.breach(law, format!("node {} stopped: {reason:?}", self.place + 1));
                self.cut_power(stage);
            }
            Err(StartError::BehindItsPast(behind)) => self.retire(stage, behind),
            Err(error) => {
                let mut causes = core::iter::successors(error.source(), |cause| (*cause).source());
                let is_lost =
                    causes.any(|cause| matches!(cause.downcast_ref(), Some(RestoreError::Irrecoverable { .. })));
                self.cut_power(stage);
                self.stay_down(stage, if is_lost { Sleep::Irrecoverable } else { error.into() });
            }
        }
    }
}

const HOUR: Duration = Duration::from_secs(3_600);
