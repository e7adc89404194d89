//! The events and faults of a member's process.

use core::error::Error;
use core::time::Duration;

use blockraft_core::RestoreError;
use blockraft_driver::DriverConfig;
use blockraft_driver::high_water::HighWaterMarks;
use blockraft_driver::rollback_check::RolledBack;
use blockraft_log::PersistedWritePart;
use blockraft_node::{NodeConfig, NodeLimits, Origin, StartError, StopReason};
use blockraft_types::MembershipChange;
use tokio::time::timeout;

use crate::coverage::CoveragePoint;
use crate::environment::Environment;
use crate::event_queue::EventKind;
use crate::fault::Fault;
use crate::invariant::{Invariant, demand};
use crate::member::{KEEP_TICKS, Member, Sleep, broken, identity};
use crate::node_index::{node_at, peer};
use crate::real::host::{Boot, Host};
use crate::real::running::Running;
use crate::replica_checks::check_bounds;

impl Member {
    /// The node, once it has started.
    pub(crate) fn host(&self) -> Option<Host> {
        self.running.as_ref()?.host.get().cloned()
    }

    pub(super) fn start_process(&mut self, env: &Environment) -> Result<(), Sleep> {
        let parameters = &env.parameters;
        let config = NodeConfig {
            origin: if self.node_index < parameters.nodes { Origin::InitialMember } else { Origin::Joiner },
            seed: self.rng.draw(),
            driver: DriverConfig {
                replica: parameters.replica,
                tick: env.duration(self.tick_micros(env)),
                unknown_after_ticks: parameters.unknown_after_ticks as u32,
                ..DriverConfig::default()
            },
            exchange: Some(parameters.exchange.clone()),
            limits: NodeLimits {
                inline_bytes_max: parameters.inline_bytes_max,
                request_timeout: env.duration(parameters.timeout),
                import_lease: env.duration(3 * parameters.timeout),
                ..NodeLimits::default()
            },
            witness: HighWaterMarks::decode(&self.kept).map_err(broken)?,
            ..NodeConfig::new(identity(self.node_index, self.boots), self.genesis.clone())
        };
        let disks = (self.log.open(), self.blocks.clone(), self.table.clone());
        self.running =
            Some(Running::start(env, Boot { node_index: self.node_index, number: self.boots }, config, disks));
        Ok(())
    }

    pub(super) fn handle(&mut self, env: &mut Environment, what: EventKind) {
        let Some(running) = &self.running else { return };
        match what {
            // Consensus must tolerate messages from earlier connections.
            EventKind::Deliver { from, session, frame }
                if env.network.session(from, self.node_index) == Some(session) || !frame.raft_messages().is_empty() =>
            {
                running.deliver(env, node_at(from), frame);
            }
            EventKind::Resume if self.paused_until <= env.now => running.process.resume(),
            EventKind::Tick => {
                self.inspect(env);
                env.after(KEEP_TICKS * env.parameters.tick, self.node_index, self.boot(), EventKind::Tick);
            }
            EventKind::Wake(wake) => wake.send(),
            EventKind::Exit(exit) => self.exit(env, *exit),
            _ => {}
        }
    }

    /// Asks the node for a change of members.
    ///
    /// The admin has found the change safe only for the current configuration, so the node gets no time to retry,
    /// or to collect reports.
    pub(crate) fn change(&self, env: &Environment, change: MembershipChange) {
        let Some(Host { node, process, .. }) = self.host() else { return };
        let expected = env.shadows.configuration(self.node_index).clone();
        let limit = env.duration(env.parameters.tick);
        process.spawn(async move {
            if node.is_leader() && node.memberships().borrow().membership == expected {
                drop(timeout(limit, node.change_members_accepting_data_loss(change)).await);
            }
        });
    }

    /// Saves the high-water marks as the server does, checks the node's limits, and injects disk and clock faults.
    fn inspect(&mut self, env: &mut Environment) {
        let Some((Host { node, process, .. }, running)) = self.host().zip(self.running.as_ref()) else { return };
        let coverage = node.witness();
        self.kept = coverage.encode();
        for other in 0..env.parameters.node_slots() {
            let id = node_at(other);
            let mark = coverage.recall(peer(other, 0));
            let learnt = running.endpoint.learnt.lock().get(&id).copied().unwrap_or_default();
            let is_right = !mark.lacks(learnt) || node.memberships().borrow().membership.is_removed(id);
            env.check(demand(is_right, Invariant::BehindItsPastIsSilent, || {
                format!(
                    "node {} remembers {mark:?} of node {}, but has learnt {learnt:?}",
                    self.node_index + 1,
                    other + 1
                )
            }));
            env.high_water_model.heard(self.node_index, other, mark);
        }
        let status = node.status();
        check_bounds(env, self.node_index, &status.driver, &status.exchange);
        running.set_failing(
            self.failing,
            if self.rng.permille(500) { PersistedWritePart::Nothing } else { PersistedWritePart::Everything },
        );
        // Runs with owners or a bucket have their own models of wrong clocks.
        let is_modelled = env.bucket.is_some() || env.upkeep.as_ref().is_some_and(|it| it.clocks.is_some());
        let may_jump =
            env.parameters.faults.has(Fault::Drift) && env.now.0 < env.parameters.fault_duration && !is_modelled;
        if may_jump && self.rng.permille(100) {
            env.strike(Fault::Drift);
            process.set_wall_clock(process.wall_clock() - 24 * HOUR + self.rng.below(49) as u32 * HOUR);
        }
    }

    fn die(&mut self, env: &mut Environment, fault: Fault) {
        env.strike(fault);
        self.cut_power(env);
    }

    /// Only an injected fault may stop a node or keep it from starting.
    fn exit(&mut self, env: &mut Environment, exit: Result<StopReason, StartError>) {
        env.trace.say(env.now, format_args!("node {} exits: {exit:?}", self.node_index + 1));
        let failure = self.running.as_ref().and_then(|running| running.observer.state.lock().failure);
        let may_fail = failure.is_some();
        match exit {
            Ok(StopReason::Shutdown) => self.die(env, Fault::Shutdown),
            Ok(StopReason::LogFailed { .. } | StopReason::CompactFailed { .. } | StopReason::ResetFailed { .. })
                if may_fail =>
            {
                if failure == Some(PersistedWritePart::Everything) && matches!(exit, Ok(StopReason::LogFailed { .. })) {
                    env.meet(CoveragePoint::CutAfterSync);
                }
                self.die(env, Fault::LogFailure);
            }
            Ok(StopReason::GateFailed { .. }) if may_fail => self.die(env, Fault::StoreFailure),
            Ok(reason) => {
                if let StopReason::MemberUnfit { source } = &reason
                    && let Some(behind) = source.downcast_ref::<RolledBack>()
                {
                    return self.retire(env, *behind);
                }
                let invariant = if matches!(reason, StopReason::LogContradicted { .. }) {
                    Invariant::NoAlarm
                } else {
                    Invariant::NoPanic
                };
                env.violation(invariant, format!("node {} stopped: {reason:?}", self.node_index + 1));
                self.cut_power(env);
            }
            Err(StartError::BehindItsPast(behind)) => self.retire(env, behind),
            Err(error) => {
                let mut causes = core::iter::successors(error.source(), |cause| (*cause).source());
                let is_lost =
                    causes.any(|cause| matches!(cause.downcast_ref(), Some(RestoreError::Irrecoverable { .. })));
                self.cut_power(env);
                self.stay_down(env, if is_lost { Sleep::Irrecoverable } else { error.into() });
            }
        }
    }
}

const HOUR: Duration = Duration::from_secs(3_600);
