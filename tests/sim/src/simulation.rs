//! Whole nodes in a single thread, checked after every event.

use blockraft_types::NodeId;

use crate::clients::Clients;
use crate::coverage::CoveragePoint;
use crate::environment::{End, Environment};
use crate::event_queue::{EventKind, ScheduledEvent};
use crate::fault::Fault;
use crate::invariant::Violation;
use crate::member::{Connection, Member};
use crate::nemesis::Nemesis;
use crate::node_index::genesis;
use crate::operator;
use crate::parameters::RunParameters;
use crate::real::alarms::AlarmChecker;
use crate::real::executor::Executor;
use crate::rng::SeededRng;
use crate::time::Time;
use crate::trace::Lines;

/// The nodes, the clients and the nemesis of a run.
#[derive(Debug)]
pub(crate) struct Simulation {
    /// Boxed, because the executor moves it at every poll.
    pub(crate) env: Box<Environment>,
    pub(crate) members: Vec<Member>,
    pub(crate) clients: Clients,
    pub(crate) nemesis: Nemesis,
    /// The late initial member, until its first start.
    awaited: Option<usize>,
    executor: Executor,
}

impl Simulation {
    /// Lets `script` drive a new simulation, in virtual time.
    pub(crate) fn simulate<T>(seed: u64, parameters: RunParameters, lines: Lines, script: impl FnOnce(Self) -> T) -> T {
        let simulation = Self::new(seed, parameters, lines);
        let runtime = simulation.executor.handle();
        let _entered = runtime.enter();
        let _alarms = tracing::subscriber::set_default(AlarmChecker);
        script(simulation)
    }

    fn new(seed: u64, parameters: RunParameters, lines: Lines) -> Self {
        let nodes = parameters.nodes;
        let mut env = Box::new(Environment::new(seed, parameters, lines));
        let faults = env.parameters.faults;
        for fault in [Fault::Drift, Fault::SlowApply].into_iter().filter(|fault| faults.has(*fault)) {
            env.strike(fault);
        }
        let member = |node_index| Member::new(node_index, seed, genesis(nodes));
        let mut members: Vec<Member> = (0..env.parameters.node_slots()).map(member).collect();
        let late = late_initial_member(&mut env, &mut SeededRng::new(seed, 7));
        for (node_index, member) in members[..nodes].iter_mut().enumerate() {
            member.format();
            let micros =
                late.filter(|(initial_member, _)| *initial_member == node_index).map_or(0, |(_, micros)| micros);
            member.start_after(&mut env, micros);
        }

        let mut clients =
            Clients::new(&mut env, SeededRng::new(seed, 4), SeededRng::new(seed, 9), SeededRng::new(seed, 11));
        clients.draw_pinner(&mut env, SeededRng::new(seed, 14));
        clients.draw_requesters(&mut env, SeededRng::new(seed, 15));
        let nemesis = Nemesis::new(&mut env, SeededRng::new(seed, 5));
        let executor = Executor::new(seed, &mut env);
        Self { env, members, clients, nemesis, executor, awaited: late.map(|(initial_member, _)| initial_member) }
    }

    /// Runs events until `end`, or until `enough` returns `true`; returns whether `enough` did.
    ///
    /// # Errors
    /// The first violation of an invariant.
    pub(crate) fn run(&mut self, end: Time, mut enough: impl FnMut(&mut Self) -> bool) -> Result<bool, Violation> {
        loop {
            if enough(self) {
                return Ok(true);
            }
            if self.env.queue.next().is_none_or(|next| self.env.now < next) {
                if end <= self.env.now {
                    return Ok(false);
                }
                self.executor.advance(&mut self.env, end);
                self.clients.hear(&mut self.env);
                self.env.forked().into_iter().for_each(|node_index| self.end_rejoined(node_index));
            } else if let Some((_, event)) = self.env.queue.pop() {
                self.happen(event);
            }
            if let Some(violation) = self.env.broken() {
                return Err(violation.clone());
            }
        }
    }

    /// As [`run`](Self::run), until the request of `listener` ends.
    ///
    /// # Errors
    /// The first violation of an invariant.
    pub(crate) fn run_until_heard(&mut self, end: Time, listener: usize) -> Result<Option<End>, Violation> {
        self.clients.listen(listener);
        self.run(end, |simulation| simulation.clients.heard().is_some())?;
        Ok(self.clients.heard())
    }

    fn happen(&mut self, event: ScheduledEvent) {
        let ScheduledEvent { node, boot, ref what } = event;
        self.env.trace.take(&[self.env.now.0, node as u64, boot.unwrap_or(0), what.kind()]);
        match event.what {
            EventKind::Visit => operator::visit(&mut self.env, &self.members),
            EventKind::Land(flight) => self.env.land(node, boot, *flight),
            EventKind::Stroke => self.nemesis.strike(&mut self.env, &mut self.members),
            EventKind::Client { client } => self.clients.act(&mut self.env, &mut self.members, client),
            EventKind::Session { other } => self.review_session(node, other),
            _ => {
                let comes = matches!(event.what, EventKind::Start)
                    && self.awaited.take_if(|initial_member| *initial_member == node).is_some();
                if comes && self.env.oracle.len() > 0 {
                    self.env.meet(CoveragePoint::BornWithout);
                }
                if let Some(member) = self.members.get_mut(node) {
                    self.env.before_checkers_of(node, |env| member.happen(env, event));
                    self.end_rejoined(node);
                }
            }
        }
        self.clients.hear(&mut self.env);
    }

    /// Removes a node that has given up the history of its forced recovery.
    fn end_rejoined(&mut self, node_index: usize) {
        if self.env.is_taken_back(node_index) {
            self.members[node_index].wipe(&mut self.env);
        }
    }

    /// Opens or closes the connection of two nodes, and tells the nodes that run.
    fn review_session(&mut self, a: usize, b: usize) {
        let may_meet = self.env.may_meet(a, b);
        let network = &mut self.env.network;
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
            let (before, after) = self.env.network.learn(node, other);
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

/// Draws an initial member that starts late, with its delay in microseconds; a group with a single initial member can't
/// begin without it.
fn late_initial_member(env: &mut Environment, rng: &mut SeededRng) -> Option<(usize, u64)> {
    let nodes = env.parameters.nodes;
    let fault_duration = env.parameters.fault_duration;
    if nodes < 2 || !env.parameters.faults.has(Fault::LateBirth) {
        return None;
    }
    env.strike(Fault::LateBirth);
    Some((rng.below(nodes as u64) as usize, rng.between(1, fault_duration.max(1))))
}
