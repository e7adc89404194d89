//! Carries out a schedule of faults, and heals them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use xtask::live::number_format;
use xtask::live::signal::Signal;

use crate::cluster::disasters;
use crate::cluster::faults::{Fault, Victim};
use crate::cluster::membership_costs::MembershipCosts;
use crate::cluster::membership_plan::{MembershipPlan, Step};
use crate::cluster::model::run_state::RunState;
use crate::cluster::model::unknowns::Outage;
use crate::cluster::operator::{self, unix_ms};
use crate::cluster::outcome::Outcome;
use crate::cluster::schedule::{Schedule, ScheduledFault};
use crate::cluster::stage::Stage;
use crate::cluster::stops::{self, Health};

/// A schedule under way.
pub(crate) struct Nemesis {
    begun: Instant,
    time: Duration,
    /// Coming faults, with the next at the end.
    scheduled_faults: Vec<ScheduledFault>,
    /// Faults to end, with the times.
    active_faults: Vec<ActiveFault>,
    /// Further attempts for the chosen faults that have had no effect when the schedule ends, with the next at the end.
    /// Disasters get their turn only here.
    spare: Vec<Fault>,
    membership_plan: MembershipPlan,
    run_state: Option<Arc<RunState>>,
}

#[derive(Clone, Debug)]
struct ActiveFault {
    from_unix_ms: u64,
    until: Duration,
    fault: Fault,
    node_index: usize,
    /// Sender and receiver of each cut direction.
    cuts: Vec<[usize; 2]>,
}

impl Nemesis {
    pub(crate) fn new(
        schedule: Schedule,
        chosen: &[Fault],
        membership_plan: MembershipPlan,
        time: Duration,
        run_state: Option<Arc<RunState>>,
    ) -> Self {
        let scheduled_faults = schedule.scheduled_faults.into_iter().rev().collect();
        let (mut spare, scheduled): (Vec<Fault>, Vec<Fault>) = chosen.iter().partition(|fault| fault.is_disaster());
        spare.reverse();
        spare.extend(scheduled.repeat(3));
        Self {
            begun: Instant::now(),
            time,
            scheduled_faults,
            active_faults: Vec::new(),
            spare,
            membership_plan,
            run_state,
        }
    }

    pub(crate) fn is_over(&self) -> bool {
        self.scheduled_faults.is_empty() && self.active_faults.is_empty() && self.spare.is_empty() && !self.has_steps()
    }

    /// Whether the node suffers from a fault now.
    pub(crate) fn is_hurt(&self, node_index: usize) -> bool {
        self.active_faults.iter().any(|active_fault| active_fault.node_index == node_index)
    }

    /// Carries out the due actions.
    pub(crate) fn act(&mut self, stage: &mut Stage, outcome: &mut Outcome) -> Result<()> {
        let now = self.begun.elapsed();
        outcome.fallen.extend(stage.members.fallen());
        self.active_faults
            .extract_if(.., |active_fault| active_fault.until <= now)
            .try_for_each(|active_fault| active_fault.repair(stage, outcome))?;
        self.spare.retain(|fault| !outcome.has_struck(*fault));
        if self.has_steps() {
            operator::step(&mut self.membership_plan, stage, &mut outcome.costs)?;
            outcome.struck(Fault::Members);
        } else if let Some(scheduled_fault) = self.scheduled_faults.pop_if(|scheduled_fault| scheduled_fault.at <= now)
        {
            self.strike(scheduled_fault, stage, outcome)?;
        } else if self.scheduled_faults.is_empty() && self.active_faults.is_empty() {
            let scheduled_fault =
                |fault| ScheduledFault { at: now + SPARE_TIME, lasts: SPARE_TIME, fault, victim: Victim::Leader };
            self.scheduled_faults.extend(self.spare.pop().map(scheduled_fault));
        }
        Ok(())
    }

    /// Ends all lasting faults, and reports those that are missing.
    pub(crate) fn finish(mut self, stage: &mut Stage, outcome: &mut Outcome) -> Result<()> {
        if self.membership_plan.is_planned() {
            outcome.fallen.push("the load ended before the course did: give it more --seconds".to_owned());
        }
        self.heal(stage, outcome)
    }

    /// A membership plan without other faults takes the planned steps, and further steps while there is time.
    fn has_steps(&self) -> bool {
        self.membership_plan.is_alone()
            && (self.membership_plan.is_planned() || self.begun.elapsed() + STEP_TIME_USUAL < self.time)
    }

    fn heal(&mut self, stage: &mut Stage, outcome: &mut Outcome) -> Result<()> {
        outcome.fallen.extend(stage.members.fallen());
        self.active_faults.drain(..).try_for_each(|active_fault| active_fault.repair(stage, outcome))?;
        stage.members.start_all()
    }

    fn strike(&mut self, scheduled_fault: ScheduledFault, stage: &mut Stage, outcome: &mut Outcome) -> Result<()> {
        let ScheduledFault { fault, victim, lasts, .. } = scheduled_fault;
        if matches!(fault, Fault::Members | Fault::Rebuild) || fault.is_disaster() {
            return self.operate(scheduled_fault, stage, outcome).context(fault);
        }
        let present = stage.members.present();
        let mut hurt = match victim {
            Victim::All => present.clone(),
            Victim::Node(node_index) => vec![present[node_index % present.len()]],
            // Between two leaders, no node is hit.
            Victim::Leader => stage.members.leader(Duration::ZERO).into_iter().collect(),
        };
        hurt.retain(|node_index| !self.is_hurt(*node_index));
        if hurt.is_empty() {
            return Ok(());
        }
        let nodes: Vec<String> = hurt.iter().map(|node_index| (node_index + 1).to_string()).collect();
        let now = number_format::time(self.begun.elapsed());
        println!("{now:>9}  {fault} {victim} (node {}) for {}", nodes.join(", "), number_format::time(lasts));
        if !fault.is_of_links() {
            outcome.struck(fault);
        }
        let from_unix_ms = unix_ms();
        // A power cut hits all affected disks at the same moment.
        if fault == Fault::PowerCut {
            // Without power, a node can't report its disk's errors to HTTP clients.
            for node_index in hurt.iter().filter(|node_index| stage.apis.lock().contains_key(node_index)) {
                stage.members.node(*node_index).map_or(Ok(()), |node| node.signal(Signal::Stop))?;
            }
            hurt.iter().try_for_each(|node_index| stage.disk(*node_index)?.cut_power())?;
        }
        for node_index in hurt {
            let mut cuts = Vec::new();
            match fault {
                Fault::Kill => stage.members.kill(node_index),
                Fault::PowerCut => {
                    stage.members.kill(node_index);
                    stage.disk(node_index)?.remount()?;
                }
                Fault::Stop => {
                    let health = if self.active_faults.is_empty() { Health::Healthy } else { Health::Degraded };
                    stops::stop(self.run_state.as_deref(), &mut stage.members, &[node_index], health, outcome)?;
                }
                Fault::Pause => stage.members.node(node_index).map_or(Ok(()), |node| node.signal(Signal::Stop))?,
                Fault::Cut | Fault::OneWay => {
                    cuts = self.directions(fault, node_index, &present);
                    cuts.iter().for_each(|direction| stage.links.cut(*direction));
                    let shown: Vec<String> =
                        cuts.iter().map(|[from, to]| format!("{} to {}", from + 1, to + 1)).collect();
                    println!("{:>9}  nothing passes from {}", "", shown.join(", "));
                }
                Fault::Members
                | Fault::Rebuild
                | Fault::OldDisk
                | Fault::OldCluster
                | Fault::LostObject
                | Fault::Shutdown
                | Fault::Alarm
                | Fault::FailedSync => {}
            }
            self.active_faults.push(ActiveFault {
                from_unix_ms,
                until: self.begun.elapsed() + lasts,
                fault,
                node_index,
                cuts,
            });
        }
        Ok(())
    }

    /// The directions between a node and all its peers, or one of them.
    fn directions(&mut self, fault: Fault, node_index: usize, present: &[usize]) -> Vec<[usize; 2]> {
        let mut peers: Vec<usize> = present.iter().copied().filter(|peer| *peer != node_index).collect();
        if self.membership_plan.any(3) == 0 {
            peers = peers.get(self.membership_plan.any(peers.len())).copied().into_iter().collect();
        }
        let both = peers.into_iter().flat_map(|peer| [[node_index, peer], [peer, node_index]]);
        if fault == Fault::Cut { both.collect() } else { both.skip(self.membership_plan.any(2)).step_by(2).collect() }
    }

    /// An operator begins once the other faults have ended. The schedule waits meanwhile.
    fn operate(&mut self, scheduled_fault: ScheduledFault, stage: &mut Stage, outcome: &mut Outcome) -> Result<()> {
        if !self.active_faults.is_empty() {
            self.scheduled_faults.push(scheduled_fault);
            return Ok(());
        }
        self.heal(stage, outcome)?;
        println!("{:>9}  {}", number_format::time(self.begun.elapsed()), scheduled_fault.fault);
        let present = stage.members.present();
        let membership_plan = &mut self.membership_plan;
        let run_state = || {
            self.run_state
                .as_deref()
                .context("the run has no model")
                .and_then(|run_state| run_state.ready().map(|()| run_state))
        };
        match scheduled_fault.fault {
            Fault::Rebuild => operator::rebuild(stage, present[membership_plan.any(present.len())])?,
            // Beside other faults, failed writes aren't the cost of a step.
            Fault::Members => operator::step(membership_plan, stage, &mut MembershipCosts::default())?,
            Fault::OldDisk => {
                run_state()?;
                operator::perform(Step::ReplaceWiped, membership_plan, stage, &mut MembershipCosts::default())?;
            }
            Fault::OldCluster => disasters::run_old_cluster(run_state()?, &mut stage.members, outcome)?,
            Fault::LostObject => disasters::lose_objects(run_state()?)?,
            Fault::Shutdown => disasters::shut_down(run_state()?, &mut stage.members, outcome)?,
            Fault::Alarm => {
                disasters::raise_alarm(run_state()?, stage, present[membership_plan.any(present.len())], outcome)?;
            }
            Fault::FailedSync => disasters::fail_syncs(run_state()?, stage)?,
            Fault::Kill | Fault::Stop | Fault::Pause | Fault::PowerCut | Fault::Cut | Fault::OneWay => {}
        }
        outcome.struck(scheduled_fault.fault);
        let delay = self.begun.elapsed().saturating_sub(scheduled_fault.at);
        self.scheduled_faults.iter_mut().for_each(|later| later.at += delay);
        self.scheduled_faults.retain(|later| later.at + later.lasts < self.time);
        Ok(())
    }
}

impl ActiveFault {
    fn repair(self, stage: &mut Stage, outcome: &mut Outcome) -> Result<()> {
        outcome.outages.push(Outage { node: self.node_index + 1, unix_ms: self.from_unix_ms..=unix_ms() });
        if self.cuts.iter().map(|direction| stage.links.heal(*direction)).sum::<u64>() > 0 {
            outcome.struck(self.fault);
        }
        match stage.members.node(self.node_index) {
            Some(node) => node.signal(Signal::Continue),
            None => stage.members.start(self.node_index),
        }
    }
}

/// The time that must be left to begin a step: its effect on writes shows only while clients write.
const STEP_TIME_USUAL: Duration = Duration::from_secs(10);
const SPARE_TIME: Duration = Duration::from_secs(2);
