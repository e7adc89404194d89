//! A node joins a group with a large state, under production's settings and a power cut.
//!
//! The state is larger than any seed draws. Block lengths and digests are real; the bytes are windows of a single
//! buffer, so that a state of any size fits into memory.

use std::collections::BTreeSet;

use blockraft_blocks::{Block, HashCode, Multihash};
use blockraft_catalog::SessionLimits;
use blockraft_core::Config;
use blockraft_driver::ReplicaOptions;
use blockraft_driver::config::CompactionPolicy;
use blockraft_node_core::member::consistency::Consistency;
use blockraft_types::{LogIndex, MembershipChange, NodeId};
use bytes::Bytes;

use crate::client_operation::ClientOperation;
use crate::coverage::CoveragePoint;
use crate::fault::Faults;
use crate::invariant::{Invariant, Violation};
use crate::node_index::incarnation;
use crate::parameters::{Mix, RunParameters, Span};
use crate::rng::SeededRng;
use crate::simulation::Simulation;
use crate::trace::Lines;

/// The size of the group's state, and the moment of the power cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backlog {
    /// The number of blocks in the group.
    pub blocks: u64,
    /// The length of a block in bytes, at least 8,192.
    pub block_bytes: u32,
    /// The joining node loses power once it has stored so many thousandths of the state, and then starts again.
    pub cut_permille: u64,
}

/// The result of a catch-up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CaughtUp {
    /// Bytes of all blocks.
    pub state_bytes: u64,
    /// Bytes sent to the new node over the bulk lane, rows included.
    pub sent_bytes: u64,
    /// Bytes sent before the power cut, included in `sent_bytes`.
    pub sent_before_cut: u64,
    /// Microseconds of virtual time from the new node's first start until it held the whole state.
    pub micros: u64,
    /// The most bytes held outside of the new node's store at any time: staged, arriving, or being fetched.
    pub held_bytes_max: u64,
    /// The number of events.
    pub events: u64,
}

/// Fills a group of three, lets a fourth node join through a power cut, and waits until the node has caught up, votes
/// and serves reads.
///
/// # Errors
/// The first violation of an invariant; [`Invariant::Progress`] if the catch-up takes more than ten times the time that
/// its bandwidth needs.
pub fn catch_up(backlog: Backlog, progress: impl Fn(u64)) -> Result<CaughtUp, Violation> {
    simulate(backlog, |simulation| simulation.members[NEW].blocks.bytes(), progress)
}

/// `bytes` gives the count that triggers the power cut.
fn simulate(backlog: Backlog, bytes: ByteCount, progress: impl Fn(u64)) -> Result<CaughtUp, Violation> {
    let mut parameters = fair();
    // Puts share entries, and the log has to outgrow its limit nevertheless.
    parameters.replica.compaction.entries_max = 20;
    parameters.replica.compaction.entries_kept = 10;
    Simulation::simulate(1, parameters, Lines::Dropped, |simulation| measure(simulation, backlog, bytes, progress))
}

type ByteCount = fn(&Simulation) -> u64;

fn measure(
    mut simulation: Simulation,
    backlog: Backlog,
    bytes: ByteCount,
    progress: impl Fn(u64),
) -> Result<CaughtUp, Violation> {
    simulation.env.load_factor = 1;
    let names = fill(&mut simulation, backlog, &progress)?;
    let state_bytes = backlog.blocks * u64::from(backlog.block_bytes);
    let begun = simulation.env.now;
    join(&mut simulation)?;

    let mut held_bytes_max = 0;
    let mut watch = |simulation: &Simulation| {
        if let Some((_, status)) = simulation.members[NEW].status() {
            let held = status.staged_bytes + status.gate_fetch_bytes + status.other_fetch_bytes;
            held_bytes_max = held.max(held_bytes_max);
        }
    };
    let limit = begun + 10 * (TIME_MICROS_MIN + state_bytes / BYTES_PER_MICRO);
    let until_cut = state_bytes * backlog.cut_permille / 1_000;
    let is_cut = simulation.run(limit, |simulation| {
        watch(simulation);
        progress(backlog.blocks + simulation.env.network.bulk_bytes(NEW) / u64::from(backlog.block_bytes));
        until_cut <= bytes(simulation)
    })?;
    let sent_before_cut = simulation.env.network.bulk_bytes(NEW);
    if !is_cut {
        return Err(stuck(&simulation, "the new node gets nothing"));
    }
    let Simulation { env, members, .. } = &mut simulation;
    members[NEW].cut_power(env);

    let has_all = simulation.run(limit, |simulation| {
        watch(simulation);
        progress(backlog.blocks + simulation.env.network.bulk_bytes(NEW) / u64::from(backlog.block_bytes));
        let applied = simulation.members[NEW].applied();
        applied.is_some_and(|applied| simulation.env.oracle.len() as u64 <= applied.0)
    })?;
    if !has_all || simulation.env.coverage.count(CoveragePoint::Installed) == 0 {
        return Err(stuck(&simulation, "the new node didn't catch up by a snapshot"));
    }
    let micros = simulation.env.now.0 - begun.0;
    count(&mut simulation)?;
    serve(&mut simulation, &names)?;
    Ok(CaughtUp {
        state_bytes,
        sent_bytes: simulation.env.network.bulk_bytes(NEW),
        sent_before_cut,
        micros,
        held_bytes_max,
        events: simulation.env.trace.events(),
    })
}

fn stuck(simulation: &Simulation, what: &str) -> Violation {
    Violation { invariant: Invariant::Progress, at: simulation.env.now, what: what.to_owned() }
}

/// Puts all blocks, a few at a time.
fn fill(simulation: &mut Simulation, backlog: Backlog, progress: &impl Fn(u64)) -> Result<Vec<Multihash>, Violation> {
    let buffer = buffer(backlog);
    let mut names = Vec::new();
    while (names.len() as u64) < backlog.blocks {
        let leader = leader(simulation)?;
        let count = PUTS_AT_ONCE.min(backlog.blocks - names.len() as u64);
        for _ in 0..count {
            let begin = names.len() * WINDOW_BYTES;
            let block = Block::hash(HashCode::Sha2_256, buffer.slice(begin..begin + backlog.block_bytes as usize));
            names.push(*block.multihash());
            let (id, client) = simulation.clients.probe();
            simulation.members[leader].ask(&mut simulation.env, id, client, ClientOperation::Put(block, None));
        }
        let limit = simulation.env.now + PUT_MICROS_MAX;
        if !simulation.run(limit, |simulation| {
            names.len() as u64 <= simulation.env.oracle.count(LogIndex(simulation.env.oracle.len() as u64)).0
        })? {
            return Err(stuck(simulation, "blocks can't be put"));
        }
        progress(names.len() as u64);
    }
    Ok(names)
}

/// A buffer with distinct windows.
fn buffer(backlog: Backlog) -> Bytes {
    let mut rng = SeededRng::new(1, 7);
    let length = backlog.blocks as usize * WINDOW_BYTES + backlog.block_bytes as usize;
    let words = (0..length.div_ceil(8)).flat_map(|_| rng.draw().to_le_bytes());
    words.collect::<Vec<u8>>().into()
}

pub(crate) fn leader(simulation: &mut Simulation) -> Result<usize, Violation> {
    let limit = simulation.env.now + PUT_MICROS_MAX;
    simulation.run(limit, |simulation| simulation.env.leading.iter().any(Option::is_some))?;
    simulation.env.leading.iter().position(Option::is_some).ok_or_else(|| stuck(simulation, "nobody leads"))
}

/// Starts the new node, and adds it as a learner.
pub(crate) fn join(simulation: &mut Simulation) -> Result<(), Violation> {
    let leader = leader(simulation)?;
    let Simulation { env, members, .. } = simulation;
    members[NEW].format();
    members[NEW].start_after(env, 1_000);
    let change = MembershipChange::AddLearner { node: NODE, incarnation: incarnation(NEW), address: None };
    members[leader].change(env, change);
    Ok(())
}

/// Promotes the new node to a voter.
fn count(simulation: &mut Simulation) -> Result<(), Violation> {
    let limit = simulation.env.now + PUT_MICROS_MAX;
    while simulation.env.now < limit {
        let leader = leader(simulation)?;
        let change = MembershipChange::Reconfigure { promote: [NODE].into(), remove: BTreeSet::new() };
        let Simulation { env, members, .. } = simulation;
        members[leader].change(env, change);
        let soon = simulation.env.now + RETRY_MICROS;
        if simulation.run(soon, |simulation| simulation.env.oracle.membership().voters.contains_key(&NODE))? {
            return Ok(());
        }
    }
    Err(stuck(simulation, "the new node isn't promoted"))
}

/// Reads some of the blocks from the new node.
fn serve(simulation: &mut Simulation, names: &[Multihash]) -> Result<(), Violation> {
    let step = (names.len() / READS).max(1);
    for name in names.iter().step_by(step) {
        let (id, client) = simulation.clients.probe();
        simulation.members[NEW].ask(
            &mut simulation.env,
            id,
            client,
            ClientOperation::Read(*name, Consistency::Linearizable),
        );
        let limit = simulation.env.now + PUT_MICROS_MAX;
        if simulation.run_until_heard(limit, client)?.is_none_or(|end| !end.is_response()) {
            return Err(stuck(simulation, "the new node doesn't serve"));
        }
    }
    Ok(())
}

/// No faults and production's settings, except for a log too short to help the new node.
pub(crate) fn fair() -> RunParameters {
    let compaction = CompactionPolicy { entries_max: 200, entries_kept: 100, ..CompactionPolicy::default() };
    RunParameters {
        nodes: 3,
        spares: 1,
        faults: Faults::NONE,
        fault_duration: 0,
        favourite: None,
        fault_counts: Span { min: u64::MAX / 4, max: u64::MAX / 4 },
        tick: TICK_MICROS,
        clock_permille: vec![1_000; 4],
        replica: ReplicaOptions { core: Config::default(), compaction, ..ReplicaOptions::default() },
        unknown_after_ticks: 60,
        exchange: blockraft_node_core::payloads::PayloadExchangeConfig::for_ticks_of((TICK_MICROS / 1_000) as u32),
        latency: Span { min: 100, max: 500 },
        loss_permille: 0,
        duplication_permille: 0,
        straggling_permille: 0,
        straggling: Span { min: 0, max: 0 },
        bulk_loss_permille: 0,
        garbling_permille: 0,
        bulk_byte: 0,
        log_sync: Span { min: 100, max: 1_000 },
        slow_log: None,
        store_write: Span { min: 100, max: 2_000 },
        store_read: Span { min: 50, max: 500 },
        batch_read: Span { min: 50, max: 500 },
        blocking: Span { min: 0, max: 100 },
        apply: Span { min: 0, max: 1_000 },
        session: Span { min: 500, max: 2_000 },
        downtime: Span { min: 100_000, max: 200_000 },
        store_bytes: u64::MAX,
        clients: 0,
        think: Span { min: 1_000, max: 1_000 },
        timeout: PUT_MICROS_MAX,
        inline_bytes_max: 4_096,
        block_bytes_max: 2 << 20,
        keys: 1,
        mix: Mix { fresh_puts: 0, puts: 0, deletes: 0, inline: 0, surveys: 0 },
        sessions: SessionLimits::FORMAT,
    }
}

/// The index of the joining node.
pub(crate) const NEW: usize = 3;
const NODE: NodeId = NodeId(NEW as u64 + 1);

/// The distance between the windows of two blocks.
const WINDOW_BYTES: usize = 64;

const PUTS_AT_ONCE: u64 = 16;
const TICK_MICROS: u64 = 10_000;
const PUT_MICROS_MAX: u64 = 60_000_000;
const RETRY_MICROS: u64 = 500_000;
const TIME_MICROS_MIN: u64 = 5_000_000;

/// The highest transfer rate in bytes per microsecond, as configured by default.
const BYTES_PER_MICRO: u64 = 100;

/// How many blocks are read at the end.
const READS: usize = 50;

#[cfg(test)]
mod tests {
    use super::{Backlog, NEW, simulate};

    /// This is the worst moment, because peers send small blocks in groups.
    #[test]
    fn a_power_cut_right_after_a_send_costs_one_window_of_fetches_and_the_rows() {
        let backlog = Backlog { blocks: 1_200, block_bytes: 16_384, cut_permille: 900 };
        let caught = simulate(backlog, |simulation| simulation.env.network.bulk_bytes(NEW), |_| {}).unwrap();
        let window = 32 * u64::from(backlog.block_bytes);
        let rows = 56 * backlog.blocks;
        assert!(caught.sent_bytes <= caught.state_bytes + window + 2 * rows, "{caught:?}");
    }
}
