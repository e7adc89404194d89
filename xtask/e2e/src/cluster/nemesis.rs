//! Carries out a schedule of faults, and heals them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use xtask::live::signal::Signal;
use xtask::live::number_format;

use crate::cluster::membership_costs::MembershipCosts;
use crate::cluster::membership_plan::{MembershipPlan, Step};
use crate::cluster::disasters;
use crate::cluster::faults::{Fault, Victim};
use crate::cluster::model::unknowns::Outage;
use crate::cluster::model::run_state::RunState;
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
    strokes: Vec<ScheduledFault>,
    /// Faults to end, with the times.
    wounds: Vec<ActiveFault>,
    /// Further attempts for the chosen faults that have had no effect when the schedule ends, with the next at the end.
    /// Disasters get their turn only here.
    spare: Vec<Fault>,
    course: MembershipPlan,
    world: Option<Arc<RunState>>,
}

#[derive(Clone, Debug)]
struct ActiveFault {
    from_unix_ms: u64,
    until: Duration,
    fault: Fault,
    place: usize,
    /// Sender and receiver of each cut direction.
    cuts: Vec<[usize; 2]>,
}

impl Nemesis {
    pub(crate) fn new(
        schedule: Schedule,
        chosen: &[Fault],
        course: MembershipPlan,
        time: Duration,
        world: Option<Arc<RunState>>,
    ) -> Self {
        let strokes = schedule.strokes.into_iter().rev().collect();
        let (mut spare, scheduled): (Vec<Fault>, Vec<Fault>) = chosen.iter().partition(|fault| fault.is_disaster());
        spare.reverse();
        spare.extend(scheduled.repeat(3));
        Self { begun: Instant::now(), time, strokes, wounds: Vec::new(), spare, course, world }
    }

    pub(crate) fn is_over(&self) -> bool {
        self.strokes.is_empty() && self.wounds.is_empty() && self.spare.is_empty() && !self.has_steps()
    }

    /// Whether the node suffers from a fault now.
    pub(crate) fn is_hurt(&self, place: usize) -> bool {
        self.wounds.iter().any(|wound| wound.place == place)
    }

    /// Carries out the due actions.
    pub(crate) fn act(&mut self, stage: &mut Stage, outcome: &mut Outcome) -> Result<()> {
        let now = self.begun.elapsed();
        outcome.fallen.extend(stage.members.fallen());
        self.wounds.extract_if(.., |wound| wound.until <= now).try_for_each(|wound| wound.mend(stage, outcome))?;
        self.spare.retain(|fault| !outcome.has_struck(*fault));
        if self.has_steps() {
            operator::step(&mut self.course, stage, &mut outcome.chronicle)?;
            outcome.struck(Fault::Members);
        } else if let Some(stroke) = self.strokes.pop_if(|stroke| stroke.at <= now) {
            self.strike(stroke, stage, outcome)?;
        } else if self.strokes.is_empty() && self.wounds.is_empty() {
            let stroke = |fault| ScheduledFault { at: now + SPARE_TIME, lasts: SPARE_TIME, fault, victim: Victim::Leader };
            self.strokes.extend(self.spare.pop().map(stroke));
        }
        Ok(())
    }

    /// Ends all lasting faults, and reports those that are missing.
    pub(crate) fn finish(mut self, stage: &mut Stage, outcome: &mut Outcome) -> Result<()> {
        if self.course.is_planned() {
            outcome.fallen.push("the load ended before the course did: give it more --seconds".to_owned());
        }
        self.heal(stage, outcome)
    }

    /// A course without other faults takes the planned steps, and further steps while there is time.
    fn has_steps(&self) -> bool {
        self.course.is_alone() && (self.course.is_planned() || self.begun.elapsed() + STEP_TIME_USUAL < self.time)
    }

    fn heal(&mut self, stage: &mut Stage, outcome: &mut Outcome) -> Result<()> {
        outcome.fallen.extend(stage.members.fallen());
        self.wounds.drain(..).try_for_each(|wound| wound.mend(stage, outcome))?;
        stage.members.start_all()
    }

    fn strike(&mut self, stroke: ScheduledFault, stage: &mut Stage, outcome: &mut Outcome) -> Result<()> {
        let ScheduledFault { fault, victim, lasts, .. } = stroke;
        if matches!(fault, Fault::Members | Fault::Rebuild) || fault.is_disaster() {
            return self.operate(stroke, stage, outcome).context(fault);
        }
        let present = stage.members.present();
        let mut hurt = match victim {
            Victim::All => present.clone(),
            Victim::Node(place) => vec![present[place % present.len()]],
            // Between two leaders, no node is hit.
            Victim::Leader => stage.members.leader(Duration::ZERO).into_iter().collect(),
        };
        hurt.retain(|place| !self.is_hurt(*place));
        if hurt.is_empty() {
            return Ok(());
        }
        let nodes: Vec<String> = hurt.iter().map(|place| (place + 1).to_string()).collect();
        let now = number_format::time(self.begun.elapsed());
        println!("{now:>9}  {fault} {victim} (node {}) for {}", nodes.join(", "), number_format::time(lasts));
        if !fault.is_of_links() {
            outcome.struck(fault);
        }
        let from_unix_ms = unix_ms();
        // A power cut hits all affected disks at the same moment.
        if fault == Fault::PowerCut {
            // Without power, a node can't report its disk's errors to HTTP clients.
            for place in hurt.iter().filter(|place| stage.apis.lock().contains_key(place)) {
                stage.members.node(*place).map_or(Ok(()), |node| node.signal(Signal::Stop))?;
            }
            hurt.iter().try_for_each(|place| stage.disk(*place)?.cut_power())?;
        }
        for place in hurt {
            let mut cuts = Vec::new();
            match fault {
                Fault::Kill => stage.members.kill(place),
                Fault::PowerCut => {
                    stage.members.kill(place);
                    stage.disk(place)?.remount()?;
                }
                Fault::Stop => {
                    let health = if self.wounds.is_empty() { Health::Healthy } else { Health::Degraded };
                    stops::stop(self.world.as_deref(), &mut stage.members, &[place], health, outcome)?;
                }
                Fault::Pause => stage.members.node(place).map_or(Ok(()), |node| node.signal(Signal::Stop))?,
                Fault::Cut | Fault::OneWay => {
                    cuts = self.directions(fault, place, &present);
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
            self.wounds.push(ActiveFault { from_unix_ms, until: self.begun.elapsed() + lasts, fault, place, cuts });
        }
        Ok(())
    }

    /// The directions between a node and all its peers, or one of them.
    fn directions(&mut self, fault: Fault, place: usize, present: &[usize]) -> Vec<[usize; 2]> {
        let mut peers: Vec<usize> = present.iter().copied().filter(|peer| *peer != place).collect();
        if self.course.any(3) == 0 {
            peers = peers.get(self.course.any(peers.len())).copied().into_iter().collect();
        }
        let both = peers.into_iter().flat_map(|peer| [[place, peer], [peer, place]]);
        if fault == Fault::Cut { both.collect() } else { both.skip(self.course.any(2)).step_by(2).collect() }
    }

    /// An operator begins once the other faults have ended. The schedule waits meanwhile.
    fn operate(&mut self, stroke: ScheduledFault, stage: &mut Stage, outcome: &mut Outcome) -> Result<()> {
        if !self.wounds.is_empty() {
            self.strokes.push(stroke);
            return Ok(());
        }
        self.heal(stage, outcome)?;
        println!("{:>9}  {}", number_format::time(self.begun.elapsed()), stroke.fault);
        let (present, course) = (stage.members.present(), &mut self.course);
        let world =
            || self.world.as_deref().context("the run has no model").and_then(|world| world.ready().map(|()| world));
        match stroke.fault {
            Fault::Rebuild => operator::rebuild(stage, present[course.any(present.len())])?,
            // Beside other faults, failed writes aren't the cost of a step.
            Fault::Members => operator::step(course, stage, &mut MembershipCosts::default())?,
            Fault::OldDisk => {
                world()?;
                operator::perform(Step::ReplaceWiped, course, stage, &mut MembershipCosts::default())?;
            }
            Fault::OldCluster => disasters::run_old_cluster(world()?, &mut stage.members, outcome)?,
            Fault::LostObject => disasters::lose_objects(world()?)?,
            Fault::Shutdown => disasters::shut_down(world()?, &mut stage.members, outcome)?,
            Fault::Alarm => disasters::raise_alarm(world()?, stage, present[course.any(present.len())], outcome)?,
            Fault::FailedSync => disasters::fail_syncs(world()?, stage)?,
            Fault::Kill | Fault::Stop | Fault::Pause | Fault::PowerCut | Fault::Cut | Fault::OneWay => {}
        }
        outcome.struck(stroke.fault);
        let delay = self.begun.elapsed().saturating_sub(stroke.at);
        self.strokes.iter_mut().for_each(|later| later.at += delay);
        self.strokes.retain(|later| later.at + later.lasts < self.time);
        Ok(())
    }
}

impl ActiveFault {
    fn mend(self, stage: &mut Stage, outcome: &mut Outcome) -> Result<()> {
        outcome.outages.push(Outage { node: self.place + 1, unix_ms: self.from_unix_ms..=unix_ms() });
        if 0 < self.cuts.iter().map(|direction| stage.links.mend(*direction)).sum::<u64>() {
            outcome.struck(self.fault);
        }
        match stage.members.node(self.place) {
            Some(node) => node.signal(Signal::Continue),
            None => stage.members.start(self.place),
        }
    }
}

/// The time that must be left to begin a step: its effect on writes shows only while clients write.
const STEP_TIME_USUAL: Duration = Duration::from_secs(10);
const SPARE_TIME: Duration = Duration::from_secs(2);
