//! Runs a single seed: faults under load, a quorum alone, all nodes healed, every block read.

use std::panic::{AssertUnwindSafe, catch_unwind};

use blockraft_blocks::Multihash;
use blockraft_node_core::member::consistency::Consistency;

use crate::active_mutation::ActiveMutation;
use crate::bucket::parameters::BucketParameters;
use crate::client_operation::ClientOperation;
use crate::clients::Load;
use crate::coverage::{Coverage, CoveragePoint};
use crate::drain::{check_records, drain};
use crate::drills;
use crate::ending::{audit_catalogs, finish_upkeep};
use crate::environment::End;
use crate::fault::Fault;
use crate::invariant::{Invariant, Violation};
use crate::limits::Limits;
use crate::node_index::index_of;
use crate::operator;
use crate::parameters::RunParameters;
use crate::rng::SeededRng;
use crate::scenario::{self, Record};
use crate::simulation::Simulation;
use crate::time::Time;
use crate::trace::Lines;
use crate::upkeep::plan::{OWNERS_PERMILLE, RUNS_PERMILLE, Upkeep};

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
    /// How many requests got a response.
    pub responses: u64,
    /// How often each fault struck, in the order of [`Fault::ALL`].
    pub struck: Vec<u64>,
    /// The situations met.
    pub coverage: Coverage,
    /// The broken invariant, if any.
    pub violation: Option<Violation>,
    /// The text of the trace, if requested.
    pub lines: Vec<String>,
}

/// Runs `seed`.
#[must_use]
pub fn run(seed: u64, limits: &Limits, mutation: ActiveMutation, lines: Lines) -> Report {
    mutation.choose();
    let mut parameters = RunParameters::draw(seed, limits);
    let bucket_parameters = BucketParameters::draw(seed, limits, &mut parameters);
    let mut report = Simulation::simulate(seed, parameters, lines, |mut simulation| {
        add_features(&mut simulation, seed, limits, bucket_parameters);
        report(simulation, seed)
    });
    if report.violation.is_none() {
        add_scenario(&mut report, limits, lines);
    }
    report
}

fn add_scenario(report: &mut Report, limits: &Limits, lines: Lines) {
    let seed = report.seed;
    let at = Time(report.micros);
    match catch_unwind(|| scenario::run(seed, limits, lines, at)) {
        Ok(None) => {}
        Ok(Some((Record { trace, struck, coverage, violation, .. }, end))) => {
            report.micros = end.0;
            report.violation = violation;
            report.hash ^= trace.hash();
            report.events += trace.events();
            report.lines.extend(trace.into_lines());
            struck.into_iter().for_each(|fault| report.struck[fault as usize] += 1);
            coverage.into_iter().for_each(|mark| report.coverage.meet(mark));
        }
        Err(panic) => {
            report.violation = Some(Violation { invariant: Invariant::NoPanic, at, what: message(panic.as_ref()) });
        }
    }
}

fn add_features(simulation: &mut Simulation, seed: u64, limits: &Limits, bucket_parameters: Option<BucketParameters>) {
    let rng = &mut SeededRng::new(seed, 27);
    if rng.permille(RUNS_PERMILLE) && !limits.plain && !simulation.clients.has_pinner()
        || limits.keeper
        || limits.owners
    {
        // That client releases any pin without a request.
        simulation.clients.dismiss_pinner();
        simulation.env.allow_node_sessions();
        let upkeep = Upkeep::draw(rng, &simulation.env.parameters);
        let has_owners = limits.owners || !limits.keeper && SeededRng::new(seed, 35).permille(OWNERS_PERMILLE);
        simulation.env.upkeep =
            Some(if has_owners { upkeep.with_owners(rng, &simulation.env.parameters) } else { upkeep });
        if has_owners {
            // A voter that waits for a snapshot reports its clock every second, and the nodes' clocks run up to 25 times
            // as fast as the run's. The limit must cover those entries too, or no transfer ends.
            simulation.env.parameters.exchange.pinned_entries_max *= 5;
        }
    }
    if let Some(bucket_parameters) = bucket_parameters {
        simulation.env.add_bucket(bucket_parameters, SeededRng::new(seed, 17));
    }
    if SeededRng::new(seed, 28).permille(500) && !limits.without.has(Fault::Shutdown) {
        simulation.nemesis.add(&mut simulation.env, Fault::Shutdown);
    }
    let env = &mut simulation.env;
    let has_leader_tasks = env.upkeep.is_some() || env.bucket.is_some();
    for (fault, is_drawn) in [
        (Fault::LateNotice, SeededRng::new(seed, 32).permille(200)),
        (Fault::Lingering, SeededRng::new(seed, 39).permille(400) && has_leader_tasks),
    ] {
        if is_drawn && !limits.without.has(fault) {
            env.parameters.faults = env.parameters.faults.with(fault);
        }
    }
    // Most other faults leave a deposed leader down or cut off, where its tasks can do no harm.
    let faults = env.parameters.faults;
    if faults.has(Fault::Lingering) && !faults.has(Fault::Transfer) && !limits.without.has(Fault::Transfer) {
        simulation.nemesis.add(env, Fault::Transfer);
    }
}

fn report(mut simulation: Simulation, seed: u64) -> Report {
    // A panic in a node is a violation like any other. Afterwards the simulation is only inspected, never run.
    let result = catch_unwind(AssertUnwindSafe(|| phases(&mut simulation, seed)));
    let violation = match result {
        Ok(result) => result.err(),
        Err(panic) => {
            Some(Violation { invariant: Invariant::NoPanic, at: simulation.env.now, what: message(panic.as_ref()) })
        }
    };
    let env = simulation.env;
    Report {
        seed,
        nodes: env.parameters.nodes,
        hash: env.trace.hash(),
        events: env.trace.events(),
        micros: env.now.0,
        committed: env.oracle.len() as u64,
        responses: simulation.clients.responses,
        struck: env.struck(),
        coverage: env.coverage,
        violation,
        lines: env.trace.into_lines(),
    }
}

fn message(panic: &(dyn core::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_else(|| "a panic without words".to_owned())
}

fn phases(simulation: &mut Simulation, seed: u64) -> Result<(), Violation> {
    let mut rng = SeededRng::new(seed, 6);
    let fault_duration = simulation.env.parameters.fault_duration;
    simulation.run(Time(fault_duration), |_| false)?;
    quorum_alone(simulation, &mut rng)?;
    all_together(simulation)?;
    everything_is_read(simulation)?;
    drills::run(simulation, timeout(simulation))
}

/// Restarts only a majority, and demands progress.
fn quorum_alone(simulation: &mut Simulation, rng: &mut SeededRng) -> Result<(), Violation> {
    let Simulation { env, members, nemesis, .. } = simulation;
    if let Some(node_index) = env.forked() {
        members[node_index].wipe(env);
    }
    // A node that hasn't detected its rollback would now meet peers that can't prove it.
    if let Some(rolled_back) = env.high_water_model.rolled_back() {
        members[rolled_back.node_index].wipe(env);
    }
    let mut node_indices: Vec<usize> =
        (0..members.len()).filter(|node_index| members[*node_index].is_living()).collect();
    rng.shuffle(&mut node_indices);
    // Nodes with rotted copies are held back first: whole copies must be among the nodes that continue.
    let rotting = nemesis.rotting().to_vec();
    node_indices.sort_by_key(|node_index| !rotting.contains(node_index));
    let mut alone: Vec<usize> = Vec::new();
    for node_index in &node_indices {
        let stays_up = |other: usize| {
            let is_whole = members[other].is_living() && !env.shadows.is_recovering(other);
            other != *node_index && is_whole && !alone.contains(&other)
        };
        if nemesis.admin.is_quorum(env, members, stays_up) {
            alone.push(*node_index);
        }
    }
    if !alone.is_empty() {
        env.meet(CoveragePoint::QuorumAlone);
    }
    for node_index in &alone {
        let member = &mut members[*node_index];
        member.is_held = true;
        member.cut_power(env);
    }
    nemesis.end(env, members);
    operator::calm(env);
    for node_index in node_indices {
        members[node_index].start_after(env, 1_000);
    }
    await_shutdowns(simulation)?;
    put_probe(simulation, "a healed quorum")
}

/// Demands that every requested shutdown ends.
///
/// A shutdown can't be cancelled. The node looks healthy while it saves to the bucket and finishes its requests, and then
/// exits. So the cluster is healed only after that exit.
pub(crate) fn await_shutdowns(simulation: &mut Simulation) -> Result<(), Violation> {
    let terminating = |simulation: &Simulation| {
        simulation
            .members
            .iter()
            .position(|member| member.running.as_ref().is_some_and(|running| running.is_terminating))
    };
    let deadline = simulation.env.now + timeout(simulation) + SHUTDOWN_TIMEOUTS * simulation.env.parameters.timeout;
    simulation.run(deadline, |simulation| terminating(simulation).is_none())?;
    let Some(node_index) = terminating(simulation) else { return Ok(()) };
    let what = format!("node {} doesn't finish its shutdown", node_index + 1);
    Err(Violation { invariant: Invariant::Progress, at: simulation.env.now, what })
}

/// Puts blocks beside the log until a put is acknowledged: commits alone don't prove that payloads spread.
fn put_probe(simulation: &mut Simulation, who: &str) -> Result<(), Violation> {
    let deadline = simulation.env.now + timeout(simulation);
    let before = simulation.env.oracle.len();
    let reached = |simulation: &mut Simulation| {
        let ups = taking_part(simulation);
        let everywhere = |simulation: &Simulation, index: usize| {
            ups.iter().all(|node_index| {
                simulation.members[*node_index].applied().is_some_and(|applied| index as u64 <= applied.0)
            })
        };
        simulation.clients.heard().is_some_and(End::is_response)
            && before + PROGRESS_ENTRIES <= simulation.env.oracle.len()
            && everywhere(simulation, before + PROGRESS_ENTRIES)
    };
    // The clients' load stays as it is.
    let mut reached = reached;
    let (_, client) = simulation.clients.probe();
    simulation.clients.listen(client);
    while simulation.env.now < deadline {
        let RunParameters { latency, log_sync, .. } = &simulation.env.parameters;
        let pause = PROBE_MICROS + 4 * latency.min + 2 * log_sync.min;
        if simulation.run(simulation.env.now + pause, &mut reached)? {
            return Ok(());
        }
        let (id, client) = simulation.clients.probe();
        let block = simulation.clients.fresh(&simulation.env);
        let ups = taking_part(simulation);
        if let Some(node_index) = ups.get(id as usize % ups.len().max(1)) {
            simulation.members[*node_index].ask(&mut simulation.env, id, client, ClientOperation::Put(block, None));
        }
    }
    describe(simulation);
    let committed = simulation.env.oracle.len();
    let entries = committed - before;
    let probe = simulation.clients.heard();
    let what =
        format!("{who} committed {entries} entries in {} ms, and a put ended {probe:?}", timeout(simulation) / 1_000);
    Err(Violation { invariant: Invariant::Progress, at: simulation.env.now, what })
}

/// The running members of the newest committed configuration.
fn taking_part(simulation: &Simulation) -> Vec<usize> {
    let members = simulation.env.oracle.membership().members().map(|(node, _)| index_of(node));
    members.filter(|node_index| simulation.members[*node_index].is_up()).collect()
}

/// Writes the status of every node into the text of the trace.
fn describe(simulation: &mut Simulation) {
    let Simulation { env, members, .. } = simulation;
    let now = env.now;
    for status in members.iter().filter_map(|member| member.status()) {
        env.trace.say(now, format_args!("{status:?}"));
    }
}

/// The time allowed for progress: elections, held puts, a transfer of the whole state, and a leader that has to notice
/// a commit stall.
fn timeout(simulation: &Simulation) -> u64 {
    let parameters = &simulation.env.parameters;
    let stall = u64::from(parameters.replica.core.options().commit_stall_ticks) * parameters.tick;
    let exchange = &parameters.exchange;
    let puts = (exchange.put_ticks_max + exchange.proposal_ticks_max + exchange.full_ticks) * parameters.tick;
    // For a node that has to fetch all payloads.
    let payloads = simulation.env.oracle.present().len() as u64 * parameters.block_bytes_max;
    let transfer = payloads.div_ceil(exchange.snapshot_tick_bytes_max) * parameters.tick;
    // Elections, batches and payloads take several round trips.
    let responses = 200 * (2 * parameters.latency.min + parameters.log_sync.min);
    5_000_000 + 40 * parameters.election_max() + 4 * stall + 4 * puts + 4 * transfer + responses
}

/// Restarts all nodes, stops the load, and demands the same state everywhere.
fn all_together(simulation: &mut Simulation) -> Result<(), Violation> {
    for member in &mut simulation.members {
        member.is_held = false;
        member.start_after(&mut simulation.env, 1_000);
    }
    put_probe(simulation, "the healed cluster")?;
    simulation.clients.load = Load::Off;
    finish_upkeep(simulation, 2 * timeout(simulation))?;
    drain(simulation, 5 * timeout(simulation))?;
    let deadline = simulation.env.now + timeout(simulation);
    let settled = simulation.run(deadline, |simulation| simulation.clients.is_idle() && is_settled(simulation))?;
    if !settled {
        return Err(unsettled(simulation));
    }
    let expected = simulation.env.oracle.catalog();
    for node_index in taking_part(simulation) {
        check_records(simulation, node_index)?;
        let found = simulation.members[node_index].catalog();
        if found != expected {
            let found = found.without_rows();
            let expected = expected.without_rows();
            let what = format!(
                "node {} has {found:?}, perhaps with other rows, and entries make {expected:?}",
                node_index + 1
            );
            return Err(Violation { invariant: Invariant::Convergence, at: simulation.env.now, what });
        }
    }
    audit_catalogs(simulation, &taking_part(simulation))
}

fn is_settled(simulation: &Simulation) -> bool {
    let last = simulation.env.oracle.len() as u64;
    let mut node_indices = simulation.env.oracle.membership().members().map(|(node, _)| index_of(node));
    node_indices.all(|node_index| {
        let member = &simulation.members[node_index];
        !member.is_living()
            || !simulation.env.shadows.is_recovering(node_index)
                && member.applied().is_some_and(|applied| applied.0 == last)
                && member.status().is_some_and(|(driver, _)| driver.last().index.0 == last)
    })
}

fn unsettled(simulation: &mut Simulation) -> Violation {
    describe(simulation);
    let applied = simulation.members.iter().map(|member| {
        let state = member.applied().zip(member.status());
        state.map_or("down".to_owned(), |(applied, (driver, _))| format!("{applied} of {}", driver.last()))
    });
    let applied: Vec<String> = applied.collect();
    let what = format!("nodes applied {applied:?} of {} committed entries", simulation.env.oracle.len());
    Violation { invariant: Invariant::Convergence, at: simulation.env.now, what }
}

/// Demands that every member serves every present block.
fn everything_is_read(simulation: &mut Simulation) -> Result<(), Violation> {
    let names = simulation.env.oracle.present();
    for node_index in taking_part(simulation) {
        for name in &names {
            read_probe(simulation, node_index, *name)?;
        }
    }
    Ok(())
}

fn read_probe(simulation: &mut Simulation, node_index: usize, name: Multihash) -> Result<(), Violation> {
    for _ in 0..READ_TRIES {
        let (id, _) = simulation.clients.probe();
        let listener = usize::MAX - 1;
        let read = ClientOperation::Read(name, Consistency::Linearizable);
        if !simulation.members[node_index].ask(&mut simulation.env, id, listener, read) {
            let what = format!("node {} is down although everything is healed", node_index + 1);
            return Err(Violation { invariant: Invariant::Progress, at: simulation.env.now, what });
        }
        let deadline = simulation.env.now + 2 * simulation.env.parameters.timeout;
        if simulation.run_until_heard(deadline, listener)?.is_some_and(End::is_response) {
            return Ok(());
        }
    }
    let what = format!("node {} doesn't serve {name} although everything is healed", node_index + 1);
    let invariant =
        if simulation.clients.block(&name).is_some() { Invariant::NothingLost } else { Invariant::RightBytes };
    Err(Violation { invariant, at: simulation.env.now, what })
}

/// All faults, with the counts of a report.
pub fn fault_counts(struck: &[u64]) -> impl Iterator<Item = (Fault, u64)> {
    Fault::ALL.into_iter().zip(struck.to_vec())
}

/// Entries that a healed quorum has to commit.
const PROGRESS_ENTRIES: usize = 3;

/// Microseconds between two puts of a probe, without latencies.
const PROBE_MICROS: u64 = 150_000;

/// The request timeouts that a shutdown may wait for: one to save to the bucket, and one to finish requests.
const SHUTDOWN_TIMEOUTS: u64 = 2;

/// How often a read without a response is tried.
const READ_TRIES: usize = 4;
