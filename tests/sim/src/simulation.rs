//! Whole nodes in a single thread, judged after every event.

use blockraft_types::NodeId;

use crate::rng::SeededRng;
use crate::clients::Clients;
use crate::fault::Fault;
use crate::event_queue::{ScheduledEvent, EventKind};
use crate::invariant::Violation;
use crate::coverage::CoveragePoint;
use crate::member::{Connection, Member};
use crate::nemesis::Nemesis;
use crate::operator;
use crate::node_index::genesis;
use crate::real::alarms::AlarmChecker;
use crate::real::executor::Executor;
use crate::environment::{End, Environment};
use crate::time::Time;
use crate::trace::Lines;
use crate::parameters::RunParameters;

/// The nodes, the clients and the nemesis of a run.
#[derive(Debug)]
pub(crate) struct Simulation {
    /// Boxed, because the executor moves it at every poll.
    pub(crate) stage: Box<Environment>,
    pub(crate) members: Vec<Member>,
    pub(crate) clients: Clients,
    pub(crate) nemesis: Nemesis,
    /// The late founder, until its first start.
    awaited: Option<usize>,
    executor: Executor,
}

impl Simulation {
    /// Lets `script` drive a new world, in virtual time.
    pub(crate) fn simulate<T>(seed: u64, weather: RunParameters, lines: Lines, script: impl FnOnce(Self) -> T) -> T {
        let world = Self::new(seed, weather, lines);
        let runtime = world.executor.handle();
        let (_entered, _alarms) = (runtime.enter(), tracing::subscriber::set_default(AlarmChecker));
        script(world)
    }

    fn new(seed: u64, weather: RunParameters, lines: Lines) -> Self {
        let nodes = weather.nodes;
        let mut stage = Box::new(Environment::new(seed, weather, lines));
        let faults = stage.weather.faults;
        for fault in [Fault::Drift, Fault::SlowApply].into_iter().filter(|fault| faults.has(*fault)) {
            stage.strike(fault);
        }
        let member = |place| Member::new(place, seed, genesis(nodes));
        let mut members: Vec<Member> = (0..stage.weather.places()).map(member).collect();
        let late = late_founder(&mut stage, &mut SeededRng::new(seed, 7));
        for (place, member) in members[..nodes].iter_mut().enumerate() {
            member.format();
            let micros = late.filter(|(founder, _)| *founder == place).map_or(0, |(_, micros)| micros);
            member.start_after(&mut stage, micros);
        }

        let mut clients = Clients::new(&mut stage, SeededRng::new(seed, 4), SeededRng::new(seed, 9), SeededRng::new(seed, 11));
        clients.draw_pinner(&mut stage, SeededRng::new(seed, 14));
        clients.draw_requesters(&mut stage, SeededRng::new(seed, 15));
        let nemesis = Nemesis::new(&mut stage, SeededRng::new(seed, 5));
        let executor = Executor::new(seed, &mut stage);
        Self { stage, members, clients, nemesis, executor, awaited: late.map(|(founder, _)| founder) }
    }

    /// Runs events until `end`, or until `enough` returns `true`; returns whether `enough` did.
    ///
    /// # Errors
    /// The first breach of a law.
    pub(crate) fn run(&mut self, end: Time, mut enough: impl FnMut(&mut Self) -> bool) -> Result<bool, Violation> {
        loop {
            if enough(self) {
                return Ok(true);
            }
            if self.stage.queue.next().is_none_or(|next| self.stage.now < next) {
                if end <= self.stage.now {
                    return Ok(false);
                }
                self.executor.advance(&mut self.stage, end);
                self.clients.hear(&mut self.stage);
                self.stage.forked().into_iter().for_each(|place| self.end_rejoined(place));
            } else if let Some((_, happening)) = self.stage.queue.pop() {
                self.happen(happening);
            }
            if let Some(breach) = self.stage.broken() {
                return Err(breach.clone());
            }
        }
    }

    /// As [`run`](Self::run), until the request of `listener` ends.
    ///
    /// # Errors
    /// The first breach of a law.
    pub(crate) fn run_until_heard(&mut self, end: Time, listener: usize) -> Result<Option<End>, Violation> {
        self.clients.listen(listener);
        self.run(end, |world| world.clients.heard().is_some())?;
        Ok(self.clients.heard())
    }

    fn happen(&mut self, happening: ScheduledEvent) {
        let ScheduledEvent { node, boot, ref what } = happening;
        self.stage.trace.take(&[self.stage.now.0, node as u64, boot.unwrap_or(0), what.kind()]);
        match happening.what {
            EventKind::Visit => operator::visit(&mut self.stage, &self.members),
            EventKind::Land(flight) => self.stage.land(node, boot, *flight),
            EventKind::Stroke => self.nemesis.strike(&mut self.stage, &mut self.members),
            EventKind::Client { client } => self.clients.act(&mut self.stage, &mut self.members, client),
            EventKind::Session { other } => self.review_session(node, other),
            _ => {
                let comes =
                    matches!(happening.what, EventKind::Start) && self.awaited.take_if(|founder| *founder == node).is_some();
                if comes && 0 < self.stage.oracle.len() {
                    self.stage.meet(CoveragePoint::BornWithout);
                }
                if let Some(member) = self.members.get_mut(node) {
                    self.stage.before_judges_of(node, |stage| member.happen(stage, happening));
                    self.end_rejoined(node);
                }
            }
        }
        self.clients.hear(&mut self.stage);
    }

    /// Removes a node that has given up the history of its forced recovery.
    fn end_rejoined(&mut self, place: usize) {
        if self.stage.is_taken_back(place) {
            self.members[place].wipe(&mut self.stage);
        }
    }

    /// Opens or closes the connection of two nodes, and tells the nodes that run.
    fn review_session(&mut self, a: usize, b: usize) {
        let may_meet = self.stage.may_meet(a, b);
        let network = &mut self.stage.network;
        let is_open = self.members[a].is_up()
            && self.members[b].is_up()
            && !network.is_cut(a, b)
            && !network.is_cut(b, a)
            && may_meet;
        match (is_open, network.session(a, b)) {
            (true, None) => network.connect(a, b),
            (false, Some(_)) => network.disconnect(a, b),
            (true, Some(_)) | (false, None) => {}
        }
        for (node, other) in [(a, b), (b, a)] {
            if !self.members[node].is_up() {
                continue;
            }
            let (before, after) = self.stage.network.learn(node, other);
            let peer = NodeId(other as u64 + 1);
            if before == after {
                continue;
            }
            if before.is_some() {
                self.members[node].connection(peer, Connection::Lost);
            }
            if let Some(boot) = after.and(self.members[other].boot()) {
                self.members[node].connection(peer, Connection::Gained { boot });
            }
        }
    }
}

/// Draws a founder that starts late, with its delay in microseconds; a group with a single founder can't begin without
/// it.
fn late_founder(stage: &mut Environment, chance: &mut SeededRng) -> Option<(usize, u64)> {
    let (nodes, trouble) = (stage.weather.nodes, stage.weather.trouble);
    if nodes < 2 || !stage.weather.faults.has(Fault::LateBirth) {
        return None;
    }
    stage.strike(Fault::LateBirth);
    Some((chance.below(nodes as u64) as usize, chance.between(1, trouble.max(1))))
}
