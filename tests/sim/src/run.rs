//! Runs a single seed: trouble under load, a quorum alone, all nodes healed, every block read.

use std::panic::{AssertUnwindSafe, catch_unwind};

use blockraft_blocks::Multihash;
use blockraft_node_core::member::consistency::Consistency;

use crate::bucket::parameters::BucketParameters;
use crate::rng::SeededRng;
use crate::clients::Load;
use crate::drain::{drain, judge_records};
use crate::drills;
use crate::ending::{audit_catalogs, finish_upkeep};
use crate::fault::Fault;
use crate::invariant::{Violation, Invariant};
use crate::limits::Limits;
use crate::coverage::{CoveragePoint, Coverage};
use crate::active_mutation::ActiveMutation;
use crate::operator;
use crate::node_index::place_of;
use crate::scenario::{self, Record};
use crate::environment::End;
use crate::time::Time;
use crate::trace::Lines;
use crate::upkeep::plan::{OWNERS_PERMILLE, Upkeep, WORLDS_PERMILLE};
use crate::client_operation::ClientOperation;
use crate::parameters::RunParameters;
use crate::simulation::Simulation;

/// The result of a run.
#[derive(Clone, Debug)]
pub struct Report {
    /// The seed.
    pub seed: u64,
    /// How many members the group was born with.
    pub nodes: usize,
    /// The hash of the trace.
    pub hash: u64,
    /// The number of events.
    pub events: u64,
    /// The virtual time that passed, in microseconds.
    pub micros: u64,
    /// How many entries were committed.
    pub committed: u64,
    /// How many requests were answered.
    pub answered: u64,
    /// How often each fault struck, in the order of [`Fault::ALL`].
    pub struck: Vec<u64>,
    /// The situations met.
    pub marks: Coverage,
    /// The broken law, if any.
    pub breach: Option<Violation>,
    /// The text of the trace, if requested.
    pub lines: Vec<String>,
}

/// Runs `seed`.
#[must_use]
pub fn run(seed: u64, limits: &Limits, planted: ActiveMutation, lines: Lines) -> Report {
    planted.choose();
    let mut weather = RunParameters::draw(seed, limits);
    let climate = BucketParameters::draw(seed, limits, &mut weather);
    let mut report = Simulation::simulate(seed, weather, lines, |mut world| {
        add_features(&mut world, seed, limits, climate);
        report(world, seed)
    });
    if report.breach.is_none() {
        add_scenario(&mut report, limits, lines);
    }
    report
}

fn add_scenario(report: &mut Report, limits: &Limits, lines: Lines) {
    let (seed, at) = (report.seed, Time(report.micros));
    match catch_unwind(|| scenario::run(seed, limits, lines, at)) {
        Ok(None) => {}
        Ok(Some((Record { trace, struck, marks, breach, .. }, end))) => {
            (report.micros, report.breach) = (end.0, breach);
            report.hash ^= trace.hash();
            report.events += trace.events();
            report.lines.extend(trace.into_lines());
            struck.into_iter().for_each(|fault| report.struck[fault as usize] += 1);
            marks.into_iter().for_each(|mark| report.marks.meet(mark));
        }
        Err(panic) => report.breach = Some(Violation { law: Invariant::NoPanic, at, what: message(panic.as_ref()) }),
    }
}

fn add_features(world: &mut Simulation, seed: u64, limits: &Limits, climate: Option<BucketParameters>) {
    let chance = &mut SeededRng::new(seed, 27);
    if chance.permille(WORLDS_PERMILLE) && !limits.plain && !world.clients.has_pinner()
        || limits.keeper
        || limits.owners
    {
        // That client releases any pin without a request.
        world.clients.dismiss_pinner();
        world.stage.allow_node_sessions();
        let upkeep = Upkeep::draw(chance, &world.stage.weather);
        let has_owners = limits.owners || !limits.keeper && SeededRng::new(seed, 35).permille(OWNERS_PERMILLE);
        world.stage.upkeep = Some(if has_owners { upkeep.with_owners(chance, &world.stage.weather) } else { upkeep });
        if has_owners {
            // A voter that waits for a snapshot reports its clock every second, and the nodes' clocks run up to 25 times
            // as fast as the run's. The limit must cover those entries too, or no transfer ends.
            world.stage.weather.exchange.pinned_entries_max *= 5;
        }
    }
    if let Some(climate) = climate {
        world.stage.add_bucket(climate, SeededRng::new(seed, 17));
    }
    if SeededRng::new(seed, 28).permille(500) && !limits.without.has(Fault::Shutdown) {
        world.nemesis.add(&mut world.stage, Fault::Shutdown);
    }
    let stage = &mut world.stage;
    let has_leader_tasks = stage.upkeep.is_some() || stage.bucket.is_some();
    for (fault, is_drawn) in [
        (Fault::LateNotice, SeededRng::new(seed, 32).permille(200)),
        (Fault::Lingering, SeededRng::new(seed, 39).permille(400) && has_leader_tasks),
    ] {
        if is_drawn && !limits.without.has(fault) {
            stage.weather.faults = stage.weather.faults.with(fault);
        }
    }
    // Most other faults leave a deposed leader down or cut off, where its tasks can do no harm.
    let faults = stage.weather.faults;
    if faults.has(Fault::Lingering) && !faults.has(Fault::Transfer) && !limits.without.has(Fault::Transfer) {
        world.nemesis.add(stage, Fault::Transfer);
    }
}

fn report(mut world: Simulation, seed: u64) -> Report {
    // A panic in a node is a breach like any other. Afterwards the world is only inspected, never run.
    let result = catch_unwind(AssertUnwindSafe(|| phases(&mut world, seed)));
    let breach = match result {
        Ok(result) => result.err(),
        Err(panic) => Some(Violation { law: Invariant::NoPanic, at: world.stage.now, what: message(panic.as_ref()) }),
    };
    let stage = world.stage;
    Report {
        seed,
        nodes: stage.weather.nodes,
        hash: stage.trace.hash(),
        events: stage.trace.events(),
        micros: stage.now.0,
        committed: stage.oracle.len() as u64,
        answered: world.clients.answered,
        struck: stage.struck(),
        marks: stage.marks,
        breach,
        lines: stage.trace.into_lines(),
    }
}

fn message(panic: &(dyn core::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_else(|| "a panic without words".to_owned())
}

fn phases(world: &mut Simulation, seed: u64) -> Result<(), Violation> {
    let mut chance = SeededRng::new(seed, 6);
    let trouble = world.stage.weather.trouble;
    world.run(Time(trouble), |_| false)?;
    quorum_alone(world, &mut chance)?;
    all_together(world)?;
    everything_is_read(world)?;
    drills::run(world, patience(world))
}

/// Restarts only a majority, and demands progress.
fn quorum_alone(world: &mut Simulation, chance: &mut SeededRng) -> Result<(), Violation> {
    let Simulation { stage, members, nemesis, .. } = world;
    if let Some(place) = stage.forked() {
        members[place].wipe(stage);
    }
    // A node that hasn't detected its rollback would now meet peers that can't prove it.
    if let Some(trial) = stage.testimony.trial() {
        members[trial.place].wipe(stage);
    }
    let mut places: Vec<usize> = (0..members.len()).filter(|place| members[*place].is_living()).collect();
    chance.shuffle(&mut places);
    // Nodes with rotted copies are held back first: whole copies must be among the nodes that go on.
    let rotting = nemesis.rotting().to_vec();
    places.sort_by_key(|place| !rotting.contains(place));
    let mut alone: Vec<usize> = Vec::new();
    for place in &places {
        let goes_on = |other: usize| {
            let is_whole = members[other].is_living() && !stage.shadows.is_recovering(other);
            other != *place && is_whole && !alone.contains(&other)
        };
        if nemesis.admin.is_quorum(stage, members, goes_on) {
            alone.push(*place);
        }
    }
    if !alone.is_empty() {
        stage.meet(CoveragePoint::QuorumAlone);
    }
    for place in &alone {
        let member = &mut members[*place];
        member.is_held = true;
        member.cut_power(stage);
    }
    nemesis.end(stage, members);
    operator::calm(stage);
    for place in places {
        members[place].start_after(stage, 1_000);
    }
    await_shutdowns(world)?;
    put_probe(world, "a healed quorum")
}

/// Demands that every requested shutdown ends.
///
/// A shutdown can't be cancelled. The node looks healthy while it saves to the bucket and finishes its requests, and then
/// exits. So the cluster is healed only after that exit.
pub(crate) fn await_shutdowns(world: &mut Simulation) -> Result<(), Violation> {
    let terminating = |world: &Simulation| {
        world.members.iter().position(|member| member.running.as_ref().is_some_and(|running| running.is_terminating))
    };
    let deadline = world.stage.now + patience(world) + SHUTDOWN_TIMEOUTS * world.stage.weather.patience;
    world.run(deadline, |world| terminating(world).is_none())?;
    let Some(place) = terminating(world) else { return Ok(()) };
    let what = format!("node {} doesn't finish its shutdown", place + 1);
    Err(Violation { law: Invariant::Progress, at: world.stage.now, what })
}

/// Puts blocks beside the log until a put is acknowledged: commits alone don't prove that payloads spread.
fn put_probe(world: &mut Simulation, who: &str) -> Result<(), Violation> {
    let deadline = world.stage.now + patience(world);
    let before = world.stage.oracle.len();
    let reached = |world: &mut Simulation| {
        let ups = taking_part(world);
        let everywhere = |world: &Simulation, index: usize| {
            ups.iter().all(|place| world.members[*place].applied().is_some_and(|applied| index as u64 <= applied.0))
        };
        world.clients.heard().is_some_and(End::is_answer)
            && before + PROGRESS_ENTRIES <= world.stage.oracle.len()
            && everywhere(world, before + PROGRESS_ENTRIES)
    };
    // The clients' load stays as it is.
    let mut reached = reached;
    let (_, client) = world.clients.probe();
    world.clients.listen(client);
    while world.stage.now < deadline {
        let RunParameters { latency, log_sync, .. } = &world.stage.weather;
        let pause = PROBE_MICROS + 4 * latency.min + 2 * log_sync.min;
        if world.run(world.stage.now + pause, &mut reached)? {
            return Ok(());
        }
        let (id, client) = world.clients.probe();
        let block = world.clients.fresh(&world.stage);
        let ups = taking_part(world);
        if let Some(place) = ups.get(id as usize % ups.len().max(1)) {
            world.members[*place].ask(&mut world.stage, id, client, ClientOperation::Put(block, None));
        }
    }
    describe(world);
    let committed = world.stage.oracle.len();
    let (entries, probe) = (committed - before, world.clients.heard());
    let what =
        format!("{who} committed {entries} entries in {} ms, and a put ended {probe:?}", patience(world) / 1_000);
    Err(Violation { law: Invariant::Progress, at: world.stage.now, what })
}

/// The running members of the newest committed configuration.
fn taking_part(world: &Simulation) -> Vec<usize> {
    let members = world.stage.oracle.membership().members().map(|(node, _)| place_of(node));
    members.filter(|place| world.members[*place].is_up()).collect()
}

/// Writes the status of every node into the text of the trace.
fn describe(world: &mut Simulation) {
    let Simulation { stage, members, .. } = world;
    let now = stage.now;
    for status in members.iter().filter_map(|member| member.status()) {
        stage.trace.say(now, format_args!("{status:?}"));
    }
}

/// The time allowed for progress: elections, held puts, a transfer of the whole state, and a leader that has to notice
/// a commit stall.
fn patience(world: &Simulation) -> u64 {
    let weather = &world.stage.weather;
    let stall = u64::from(weather.replica.core.options().commit_stall_ticks) * weather.tick;
    let exchange = &weather.exchange;
    let puts = (exchange.put_ticks_max + exchange.proposal_ticks_max + exchange.full_ticks) * weather.tick;
    // For a node that has to fetch all payloads.
    let payloads = world.stage.oracle.present().len() as u64 * weather.block_bytes_max;
    let transfer = payloads.div_ceil(exchange.snapshot_tick_bytes_max) * weather.tick;
    // Elections, batches and payloads take several round trips.
    let answers = 200 * (2 * weather.latency.min + weather.log_sync.min);
    5_000_000 + 40 * weather.election_max() + 4 * stall + 4 * puts + 4 * transfer + answers
}

/// Restarts all nodes, stops the load, and demands the same state everywhere.
fn all_together(world: &mut Simulation) -> Result<(), Violation> {
    for member in &mut world.members {
        member.is_held = false;
        member.start_after(&mut world.stage, 1_000);
    }
    put_probe(world, "the healed cluster")?;
    world.clients.load = Load::Off;
    finish_upkeep(world, 2 * patience(world))?;
    drain(world, 5 * patience(world))?;
    let deadline = world.stage.now + patience(world);
    let settled = world.run(deadline, |world| world.clients.is_idle() && is_settled(world))?;
    if !settled {
        return Err(unsettled(world));
    }
    let expected = world.stage.oracle.catalog();
    for place in taking_part(world) {
        judge_records(world, place)?;
        let found = world.members[place].catalog();
        if found != expected {
            let (found, expected) = (found.without_rows(), expected.without_rows());
            let what =
                format!("node {} has {found:?}, perhaps with other rows, and entries make {expected:?}", place + 1);
            return Err(Violation { law: Invariant::Convergence, at: world.stage.now, what });
        }
    }
    audit_catalogs(world, &taking_part(world))
}

fn is_settled(world: &Simulation) -> bool {
    let last = world.stage.oracle.len() as u64;
    let mut places = world.stage.oracle.membership().members().map(|(node, _)| place_of(node));
    places.all(|place| {
        let member = &world.members[place];
        !member.is_living()
            || !world.stage.shadows.is_recovering(place)
                && member.applied().is_some_and(|applied| applied.0 == last)
                && member.status().is_some_and(|(driver, _)| driver.last().index.0 == last)
    })
}

fn unsettled(world: &mut Simulation) -> Violation {
    describe(world);
    let applied = world.members.iter().map(|member| {
        let state = member.applied().zip(member.status());
        state.map_or("down".to_owned(), |(applied, (driver, _))| format!("{applied} of {}", driver.last()))
    });
    let applied: Vec<String> = applied.collect();
    let what = format!("nodes applied {applied:?} of {} committed entries", world.stage.oracle.len());
    Violation { law: Invariant::Convergence, at: world.stage.now, what }
}

/// Demands that every member serves every present block.
fn everything_is_read(world: &mut Simulation) -> Result<(), Violation> {
    let names = world.stage.oracle.present();
    for place in taking_part(world) {
        for name in &names {
            read_probe(world, place, *name)?;
        }
    }
    Ok(())
}

fn read_probe(world: &mut Simulation, place: usize, name: Multihash) -> Result<(), Violation> {
    for _ in 0..READ_TRIES {
        let (id, _) = world.clients.probe();
        let listener = usize::MAX - 1;
        let read = ClientOperation::Read(name, Consistency::Linearizable);
        if !world.members[place].ask(&mut world.stage, id, listener, read) {
            let what = format!("node {} is down although everything is healed", place + 1);
            return Err(Violation { law: Invariant::Progress, at: world.stage.now, what });
        }
        let deadline = world.stage.now + 2 * world.stage.weather.patience;
        if world.run_until_heard(deadline, listener)?.is_some_and(End::is_answer) {
            return Ok(());
        }
    }
    let what = format!("node {} doesn't serve {name} although everything is healed", place + 1);
    let law = if world.clients.block(&name).is_some() { Invariant::NothingLost } else { Invariant::RightBytes };
    Err(Violation { law, at: world.stage.now, what })
}

/// All faults, with the counts of a report.
pub fn strokes(struck: &[u64]) -> impl Iterator<Item = (Fault, u64)> {
    Fault::ALL.into_iter().zip(struck.to_vec())
}

/// Entries that a healed quorum has to commit.
const PROGRESS_ENTRIES: usize = 3;

/// Microseconds between two puts of a probe, without latencies.
const PROBE_MICROS: u64 = 150_000;

/// The request timeouts that a shutdown may wait for: one to save to the bucket, and one to finish requests.
const SHUTDOWN_TIMEOUTS: u64 = 2;

/// How often an unanswered read is tried.
const READ_TRIES: usize = 4;
