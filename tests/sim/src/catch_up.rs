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

use crate::rng::SeededRng;
use crate::fault::Faults;
use crate::invariant::{Violation, Invariant};
use crate::coverage::CoveragePoint;
use crate::node_index::incarnation;
use crate::trace::Lines;
use crate::client_operation::ClientOperation;
use crate::parameters::{Mix, Span, RunParameters};
use crate::simulation::Simulation;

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
/// The first breach of a law; [`Invariant::Progress`] if the catch-up takes more than ten times the time that its bandwidth
/// needs.
pub fn catch_up(backlog: Backlog, progress: impl Fn(u64)) -> Result<CaughtUp, Violation> {
    simulate(backlog, |world| world.members[NEW].blocks.bytes(), progress)
}

/// `bytes` gives the count that triggers the power cut.
fn simulate(backlog: Backlog, bytes: ByteCount, progress: impl Fn(u64)) -> Result<CaughtUp, Violation> {
    let mut weather = fair();
    // Puts share entries, and the log has to outgrow its limit nevertheless.
    (weather.replica.compaction.entries_max, weather.replica.compaction.entries_kept) = (20, 10);
    Simulation::simulate(1, weather, Lines::Dropped, |world| measure(world, backlog, bytes, progress))
}

type ByteCount = fn(&Simulation) -> u64;

fn measure(mut world: Simulation, backlog: Backlog, bytes: ByteCount, progress: impl Fn(u64)) -> Result<CaughtUp, Violation> {
    world.stage.load_factor = 1;
    let names = fill(&mut world, backlog, &progress)?;
    let state_bytes = backlog.blocks * u64::from(backlog.block_bytes);
    let begun = world.stage.now;
    join(&mut world)?;

    let mut held_bytes_max = 0;
    let mut watch = |world: &Simulation| {
        if let Some((_, status)) = world.members[NEW].status() {
            let held = status.staged_bytes + status.gate_fetch_bytes + status.other_fetch_bytes;
            held_bytes_max = held.max(held_bytes_max);
        }
    };
    let limit = begun + 10 * (TIME_MICROS_MIN + state_bytes / BYTES_PER_MICRO);
    let until_cut = state_bytes * backlog.cut_permille / 1_000;
    let is_cut = world.run(limit, |world| {
        watch(world);
        progress(backlog.blocks + world.stage.network.bulk_bytes(NEW) / u64::from(backlog.block_bytes));
        until_cut <= bytes(world)
    })?;
    let sent_before_cut = world.stage.network.bulk_bytes(NEW);
    if !is_cut {
        return Err(stuck(&world, "the new node gets nothing"));
    }
    let Simulation { stage, members, .. } = &mut world;
    members[NEW].cut_power(stage);

    let has_all = world.run(limit, |world| {
        watch(world);
        progress(backlog.blocks + world.stage.network.bulk_bytes(NEW) / u64::from(backlog.block_bytes));
        let applied = world.members[NEW].applied();
        applied.is_some_and(|applied| world.stage.oracle.len() as u64 <= applied.0)
    })?;
    if !has_all || world.stage.marks.count(CoveragePoint::Installed) == 0 {
        return Err(stuck(&world, "the new node didn't catch up by a snapshot"));
    }
    let micros = world.stage.now.0 - begun.0;
    count(&mut world)?;
    serve(&mut world, &names)?;
    Ok(CaughtUp {
        state_bytes,
        sent_bytes: world.stage.network.bulk_bytes(NEW),
        sent_before_cut,
        micros,
        held_bytes_max,
        events: world.stage.trace.events(),
    })
}

fn stuck(world: &Simulation, what: &str) -> Violation {
    Violation { law: Invariant::Progress, at: world.stage.now, what: what.to_owned() }
}

/// Puts all blocks, a few at a time.
fn fill(world: &mut Simulation, backlog: Backlog, progress: &impl Fn(u64)) -> Result<Vec<Multihash>, Violation> {
    let buffer = buffer(backlog);
    let mut names = Vec::new();
    while (names.len() as u64) < backlog.blocks {
        let leader = leader(world)?;
        let count = PUTS_AT_ONCE.min(backlog.blocks - names.len() as u64);
        for _ in 0..count {
            let begin = names.len() * WINDOW_BYTES;
            let block = Block::hash(HashCode::Sha2_256, buffer.slice(begin..begin + backlog.block_bytes as usize));
            names.push(*block.multihash());
            let (id, client) = world.clients.probe();
            world.members[leader].ask(&mut world.stage, id, client, ClientOperation::Put(block, None));
        }
        let limit = world.stage.now + PUT_MICROS_MAX;
        if !world.run(limit, |world| {
            names.len() as u64 <= world.stage.oracle.count(LogIndex(world.stage.oracle.len() as u64)).0
        })? {
            return Err(stuck(world, "blocks can't be put"));
        }
        progress(names.len() as u64);
    }
    Ok(names)
}

/// A buffer with distinct windows.
fn buffer(backlog: Backlog) -> Bytes {
    let mut chance = SeededRng::new(1, 7);
    let length = backlog.blocks as usize * WINDOW_BYTES + backlog.block_bytes as usize;
    let words = (0..length.div_ceil(8)).flat_map(|_| chance.draw().to_le_bytes());
    words.collect::<Vec<u8>>().into()
}

pub(crate) fn leader(world: &mut Simulation) -> Result<usize, Violation> {
    let limit = world.stage.now + PUT_MICROS_MAX;
    world.run(limit, |world| world.stage.leading.iter().any(Option::is_some))?;
    world.stage.leading.iter().position(Option::is_some).ok_or_else(|| stuck(world, "nobody leads"))
}

/// Starts the new node, and adds it as a learner.
pub(crate) fn join(world: &mut Simulation) -> Result<(), Violation> {
    let leader = leader(world)?;
    let Simulation { stage, members, .. } = world;
    members[NEW].format();
    members[NEW].start_after(stage, 1_000);
    let change = MembershipChange::AddLearner { node: NODE, incarnation: incarnation(NEW), address: None };
    members[leader].change(stage, change);
    Ok(())
}

/// Promotes the new node to a voter.
fn count(world: &mut Simulation) -> Result<(), Violation> {
    let limit = world.stage.now + PUT_MICROS_MAX;
    while world.stage.now < limit {
        let leader = leader(world)?;
        let change = MembershipChange::Reconfigure { promote: [NODE].into(), remove: BTreeSet::new() };
        let Simulation { stage, members, .. } = world;
        members[leader].change(stage, change);
        let soon = world.stage.now + RETRY_MICROS;
        if world.run(soon, |world| world.stage.oracle.membership().voters.contains_key(&NODE))? {
            return Ok(());
        }
    }
    Err(stuck(world, "the new node isn't promoted"))
}

/// Reads some of the blocks from the new node.
fn serve(world: &mut Simulation, names: &[Multihash]) -> Result<(), Violation> {
    let step = (names.len() / READS).max(1);
    for name in names.iter().step_by(step) {
        let (id, client) = world.clients.probe();
        world.members[NEW].ask(&mut world.stage, id, client, ClientOperation::Read(*name, Consistency::Linearizable));
        let limit = world.stage.now + PUT_MICROS_MAX;
        if world.run_until_heard(limit, client)?.is_none_or(|end| !end.is_answer()) {
            return Err(stuck(world, "the new node doesn't serve"));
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
        trouble: 0,
        favourite: None,
        strokes: Span { min: u64::MAX / 4, max: u64::MAX / 4 },
        tick: TICK_MICROS,
        clock_permille: vec![1_000; 4],
        replica: ReplicaOptions { core: Config::default(), compaction, ..ReplicaOptions::default() },
        unknown_after_ticks: 60,
        exchange: blockraft_node_core::payloads::ExchangeConfig::for_ticks_of((TICK_MICROS / 1_000) as u32),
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
        patience: PUT_MICROS_MAX,
        inline_bytes_max: 4_096,
        block_bytes_max: 2 << 20,
        keys: 1,
        mix: Mix { fresh_puts: 0, puts: 0, deletes: 0, inline: 0, surveys: 0 },
        sessions: SessionLimits::FORMAT,
    }
}

/// The place of the joining node.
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
        let caught = simulate(backlog, |world| world.stage.network.bulk_bytes(NEW), |_| {}).unwrap();
        let (window, rows) = (32 * u64::from(backlog.block_bytes), 56 * backlog.blocks);
        assert!(caught.sent_bytes <= caught.state_bytes + window + 2 * rows, "{caught:?}");
    }
}
