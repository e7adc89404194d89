//! The parameters drawn from a seed: cluster size, faults, limits and delays.
//!
//! Every seed has its own mix of faults (swarm testing, Groce et al. 2012): with all faults at once, a run hides the
//! bugs that need some part to work.

use blockraft_catalog::SessionLimits;
use blockraft_core::{Config, Options};
use blockraft_driver::ReplicaOptions;
use blockraft_driver::config::CompactionPolicy;

use crate::bias::ScenarioBias;
use crate::fault::{Fault, Faults};
use crate::limits::Limits;
use crate::rng::SeededRng;

/// A span of microseconds to draw from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// The shortest.
    pub min: u64,
    /// The longest.
    pub max: u64,
}

impl Span {
    /// Draws a value from the span.
    pub fn draw(self, rng: &mut SeededRng) -> u64 {
        rng.between(self.min, self.max)
    }
}

/// All parameters of a run.
#[derive(Clone, Debug)]
pub struct RunParameters {
    /// How many members the group is born with.
    pub nodes: usize,
    /// How many nodes may join later.
    pub spares: usize,
    /// The kinds of faults.
    pub faults: Faults,
    /// How long the faults last, in microseconds.
    pub fault_duration: u64,
    /// The fault that strikes as often as all others together, if any.
    pub favourite: Option<Fault>,
    /// Microseconds between two faults of the nemesis.
    pub fault_counts: Span,
    /// Microseconds of a tick on an exact clock.
    pub tick: u64,
    /// The speed of every node's clock, in thousandths.
    pub clock_permille: Vec<u64>,
    /// The settings of the replica.
    pub replica: ReplicaOptions,
    /// Ticks from a loss of leadership until open proposals are given up as unknown.
    pub unknown_after_ticks: u64,
    /// The limits of the data plane.
    pub exchange: blockraft_node_core::payloads::PayloadExchangeConfig,
    /// How long a message takes.
    pub latency: Span,
    /// How often a message vanishes, in thousandths.
    pub loss_permille: u64,
    /// How often a message of consensus comes twice.
    pub duplication_permille: u64,
    /// How often a message is late by `straggling`.
    pub straggling_permille: u64,
    /// The delay of a late message.
    pub straggling: Span,
    /// How often a payload is lost.
    pub bulk_loss_permille: u64,
    /// How often a bit of a payload flips on its way.
    pub garbling_permille: u64,
    /// Microseconds that a byte takes on the bulk lane.
    pub bulk_byte: u64,
    /// How long a sync of the log takes.
    pub log_sync: Span,
    /// The initial member with a slower log, if any, and the duration of its syncs.
    pub slow_log: Option<(usize, Span)>,
    /// How long a write of a block takes.
    pub store_write: Span,
    /// How long a lookup in a store takes.
    pub store_read: Span,
    /// How long a batch waits for capacity for its next block, the read included.
    pub batch_read: Span,
    /// How long hashing, catalog scans and other blocking work take.
    pub blocking: Span,
    /// The delay before entries are applied.
    pub apply: Span,
    /// The delay before two nodes notice a new or closed connection.
    pub session: Span,
    /// How long a node is down.
    pub downtime: Span,
    /// The capacity of a block store that is short of space, in bytes.
    pub store_bytes: u64,
    /// How many clients there are, besides the clients of gradual pins that some runs have.
    pub clients: usize,
    /// How long a client waits between two requests.
    pub think: Span,
    /// How long a client waits for a response.
    pub timeout: u64,
    /// The longest block that may ride in the log.
    pub inline_bytes_max: u32,
    /// The longest block that clients put.
    pub block_bytes_max: u64,
    /// How many of the newest blocks clients use again.
    pub keys: u64,
    /// The shares of the clients' operations.
    pub mix: Mix,
    /// The limits of the session tables.
    pub sessions: SessionLimits,
}

/// The shares of the clients' operations, in thousandths; the rest are reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mix {
    /// Puts of new blocks.
    pub fresh_puts: u64,
    /// Puts of blocks that were put or deleted before.
    pub puts: u64,
    /// Deletes.
    pub deletes: u64,
    /// The share of the puts that ride in the log.
    pub inline: u64,
    /// Listings, counts and batches, drawn before all other operations.
    pub surveys: u64,
}

impl RunParameters {
    /// Draws the parameters of `seed`, as far as `limits` allow.
    #[must_use]
    pub fn draw(seed: u64, limits: &Limits) -> Self {
        let rng = &mut SeededRng::new(seed, 1);
        let nodes = [1, 3, 3, 3, 3, 3, 5, 5, 4, 2, 6, 7][rng.below(12) as usize];
        let nodes = limits.nodes.map_or(nodes, |most| nodes.min(most.max(1)));
        // Most runs have few kinds of faults, some have many.
        let density = rng.pick(&[80, 200, 400, 650]).unwrap_or(200);
        let mut faults = Faults::NONE;
        // Operator errors come from a random sequence of their own, so that other draws don't shift.
        let operators = &mut SeededRng::new(seed, 12);
        let is_drawn_here = |fault: &Fault| {
            !matches!(fault, Fault::Shutdown | Fault::LateNotice | Fault::Lingering | Fault::InterruptedUploads)
                && !Fault::OF_SCENARIOS.contains(fault)
        };
        for fault in Fault::ALL.into_iter().filter(is_drawn_here) {
            let drawn = if matches!(fault, Fault::Copy | Fault::ForcedRecovery) { &mut *operators } else { &mut *rng };
            if drawn.permille(density) {
                faults = faults.with(fault);
            }
        }
        let bias_rng = &mut SeededRng::new(seed, 8);
        let bias = ScenarioBias::draw(bias_rng);
        let faults = bias.faults(faults).minus(limits.without);
        let strength = |rng: &mut SeededRng, fault: Fault, most: u64| {
            let drawn = rng.between(1, most);
            if faults.has(fault) { drawn } else { 0 }
        };
        let spares = strength(rng, Fault::Members, 3) as usize;
        let tick = rng.pick(&[10_000, 15_000, 20_000]).unwrap_or(10_000);
        // The same number of values is drawn with and without a fault, so a run without the fault is otherwise the
        // same.
        let drift = |rng: &mut SeededRng| {
            let drawn = rng.between(900, 1_100);
            if faults.has(Fault::Drift) { drawn } else { 1_000 }
        };
        let slow = |rng: &mut SeededRng, (slow_min, slow_max), usual: u64| {
            let drawn = rng.between(slow_min, slow_max);
            if faults.has(Fault::SlowApply) { drawn } else { usual }
        };
        let (core, unknown_after_ticks) = options(rng);
        let straggling_max = rng.between(20_000, 1_500_000);
        let sync_max = rng.between(300, 12_000);
        let write_max = rng.between(300, 12_000);
        let apply_max = slow(rng, (20_000, 400_000), 2_000);
        let many = &mut SeededRng::new(seed, 10);
        let surveys = many.between(0, 150);
        let batch_read_max = many.pick(&[1_000, 50_000, 400_000]).unwrap_or(1_000);
        // In some runs faults come so fast that leaders fail before they commit.
        let haste = rng.pick(&[120_000, 300_000, 900_000]).unwrap_or(900_000);
        let mut parameters = Self {
            nodes,
            spares,
            faults,
            favourite: bias.favourite().filter(|fault| faults.has(*fault)),
            fault_duration: limits.fault_duration.unwrap_or_else(|| rng.between(3_000_000, 8_000_000)),
            fault_counts: Span { min: 5_000, max: rng.between(50_000, haste) },
            tick,
            clock_permille: (0..NODE_SLOTS_MAX).map(|_| drift(rng)).collect(),
            replica: ReplicaOptions {
                core: Config::new(core).unwrap_or_default(),
                compaction: compaction(rng),
                recent_bytes_max: rng.between(200, 8_000),
                recent_entries_max: rng.between(2, 60) as usize,
                held_bytes_max: rng.between(400, 4_000),
                apply_bytes_max: rng.between(400, 4_000),
            },
            unknown_after_ticks,
            exchange: bounds(rng),
            latency: Span { min: 100, max: rng.between(500, 15_000) },
            loss_permille: strength(rng, Fault::Loss, 120),
            duplication_permille: strength(rng, Fault::Duplication, 100),
            straggling_permille: strength(rng, Fault::Straggling, 150),
            straggling: Span { min: 5_000, max: straggling_max },
            bulk_loss_permille: strength(rng, Fault::BulkLoss, 300),
            garbling_permille: strength(rng, Fault::Garbling, 150),
            bulk_byte: rng.between(0, 20),
            log_sync: Span { min: 100, max: sync_max },
            slow_log: None,
            store_write: Span { min: 100, max: write_max },
            store_read: Span { min: 50, max: 1_000 },
            batch_read: Span { min: 50, max: batch_read_max },
            blocking: Span { min: 0, max: rng.between(0, 1_500) },
            apply: Span { min: 0, max: apply_max },
            session: Span { min: 500, max: rng.between(2_000, 400_000) },
            downtime: Span { min: 5_000, max: rng.between(50_000, 1_500_000) },
            store_bytes: rng.between(400, 3_000),
            clients: limits.clients.unwrap_or(usize::MAX).min(rng.between(1, 5) as usize),
            think: Span { min: 0, max: rng.between(10_000, 200_000) },
            timeout: rng.between(800_000, 3_000_000),
            inline_bytes_max: 24,
            block_bytes_max: 160,
            keys: rng.between(2, 12),
            mix: Mix {
                fresh_puts: rng.between(50, 400),
                puts: rng.between(50, 250),
                deletes: rng.between(20, 250),
                inline: rng.between(0, 1_000),
                surveys,
            },
            sessions: session_limits(rng),
        };
        parameters.lean(bias, limits, bias_rng);
        parameters.settle(&mut SeededRng::new(seed, 11));
        parameters
    }

    /// Puts members far apart or slows their disks in some runs, from start to end: [`calm`](Self::calm) keeps the
    /// minima.
    fn settle(&mut self, rng: &mut SeededRng) {
        let distance = rng.between(5_000, FAR_MICROS);
        let sync = rng.between(5_000, SLOW_SYNC_MICROS);
        let is_far = rng.permille(150);
        let is_slow = rng.permille(150);
        if is_far {
            // On a long link, messages hardly ever overtake others.
            self.latency = Span { min: distance - distance / 20, max: distance };
        }
        if is_slow {
            self.log_sync = Span { min: sync - sync / 5, max: sync };
        }
        if !is_far && !is_slow {
            return;
        }
        let response_time = 2 * self.latency.max + self.log_sync.max;
        let ticks = response_time.div_ceil(self.tick);
        // Production waits seconds for payloads and sends a thousand rows at a time, so the drawn limits would be too
        // tight.
        let exchange = &mut self.exchange;
        exchange.fetch_ticks_max = exchange.fetch_ticks_max.max(3 * ticks);
        exchange.push_ticks_max = exchange.push_ticks_max.max(3 * ticks);
        exchange.put_ticks_max = exchange.put_ticks_max.max(12 * ticks);
        exchange.proposal_ticks_max = exchange.proposal_ticks_max.max(6 * ticks);
        exchange.repair_ticks_max = exchange.repair_ticks_max.max(6 * ticks);
        exchange.grace_ticks += exchange.put_ticks_max + exchange.push_ticks_max;
        exchange.export_ticks_max = exchange.export_ticks_max.max(12 * ticks);
        exchange.gate_fetches_max *= LONG_LINE;
        exchange.gate_fetch_bytes_max *= LONG_LINE as u64;
        exchange.chunk_rows_max *= LONG_LINE;
        exchange.chunk_payload_bytes_max *= LONG_LINE as u64;
        exchange.snapshot_names_max *= LONG_LINE;
        exchange.snapshot_fetches_max *= LONG_LINE;
        exchange.snapshot_fetch_bytes_max *= LONG_LINE as u64;
        exchange.snapshot_tick_bytes_max *= LONG_LINE as u64;
        exchange.pinned_entries_max *= LONG_LINE as u64;
        exchange.pinned_payload_bytes_max *= LONG_LINE as u64;
        self.timeout = self.timeout.max(12 * response_time);
        self.think = Span { min: self.think.min, max: self.think.max + response_time };
        // Election timeouts adapt to responses that take several times as long, but not to any delay.
        let least = u32::try_from(ticks / 3).unwrap_or(u32::MAX);
        self.set_options(|options| {
            options.election_ticks_max = options.election_ticks_max.max(least);
            options.commit_stall_ticks = options.commit_stall_ticks.max(2 * options.election_ticks_max + 1);
            // A full queue must commit within a request's timeout, or an overloaded leader responds to nobody in time.
            let append_bytes = options.append_bytes_max.min(options.append_entries_max * ENTRY_BYTES);
            let window_bytes = options.inflight_bytes_max.min(options.inflight_messages_max as u64 * append_bytes);
            options.uncommitted_entries_max = options.uncommitted_entries_max.min(6 * window_bytes / ENTRY_BYTES);
        });
    }

    /// Ends the continuous faults.
    pub fn calm(&mut self) {
        self.loss_permille = 0;
        self.duplication_permille = 0;
        self.straggling_permille = 0;
        self.bulk_loss_permille = 0;
        self.garbling_permille = 0;
        self.slow_log = None;
        self.log_sync.max = self.log_sync.max.min(CALM_DISK_MICROS).max(self.log_sync.min);
        self.store_write.max = self.store_write.max.min(CALM_DISK_MICROS).max(self.store_write.min);
        self.apply.max = self.apply.max.min(CALM_DISK_MICROS);
        self.session.max = self.session.max.min(CALM_SESSION_MICROS).max(self.session.min);
        self.latency.max = self.latency.max.min(CALM_LATENCY_MICROS).max(self.latency.min);
    }

    /// Makes the situations of `bias` likely.
    fn lean(&mut self, bias: ScenarioBias, limits: &Limits, rng: &mut SeededRng) {
        match bias {
            ScenarioBias::Nowhere => {}
            ScenarioBias::Leases => {
                let exchange = &mut self.exchange;
                exchange.put_ticks_max = rng.between(6, 12);
                exchange.push_ticks_max = rng.between(2, 4);
                exchange.grace_ticks = exchange.put_ticks_max + exchange.push_ticks_max + 1;
                let grace = exchange.grace_ticks * self.tick;
                let node_index = rng.below(self.nodes as u64) as usize;
                self.slow_log = Some((node_index, Span { min: grace / 4, max: 3 * grace }));
                // Admitted entries wait for the previous sync, with their payloads beside the log.
                self.set_options(|options| options.persists_inflight_max = 1);
                self.mix.inline /= 4;
            }
            ScenarioBias::Elections => {
                if self.faults.has(Fault::Duplication) {
                    self.duplication_permille = rng.between(200, 600);
                }
                self.set_options(|options| options.election_ticks_max = options.election_ticks_min + 2);
            }
            ScenarioBias::Members => self.fault_counts.max = rng.between(30_000, 120_000),
            ScenarioBias::Reads => {
                self.keys = 2;
                self.clients = limits.clients.unwrap_or(5).min(5);
                self.think.max = 40_000;
                self.mix = Mix { fresh_puts: 100, puts: 150, deletes: 200, surveys: 100, ..self.mix };
                self.fault_counts = Span { min: 200_000, max: 900_000 };
                let compaction = &mut self.replica.compaction;
                compaction.entries_max = 4;
                compaction.entries_kept = 3;
            }
            ScenarioBias::Inlines => {
                self.mix.inline = 1_000;
                self.exchange.inline_bytes_max = 400;
                self.store_write.max = rng.between(100_000, 400_000);
                self.fault_counts = Span { min: 300_000, max: 900_000 };
                let compaction = &mut self.replica.compaction;
                compaction.entries_max = 2;
                compaction.entries_kept = 0;
                compaction.bytes_kept = 0;
            }
        }
    }

    fn set_options(&mut self, set: impl FnOnce(&mut Options)) {
        let mut options = *self.replica.core.options();
        set(&mut options);
        self.replica.core = Config::new(options).unwrap_or_default();
    }

    /// How long a sync of the log takes on the node at `node_index`.
    #[must_use]
    pub fn log_sync_at(&self, node_index: usize) -> Span {
        self.slow_log.filter(|(slow, _)| *slow == node_index).map_or(self.log_sync, |(_, span)| span)
    }

    /// The number of node slots, spares included.
    #[must_use]
    pub const fn node_slots(&self) -> usize {
        self.nodes + self.spares
    }

    /// The longest election timeout, in microseconds of an exact clock.
    #[must_use]
    pub fn election_max(&self) -> u64 {
        u64::from(self.replica.core.options().election_ticks_max) * self.tick
    }

    /// The shortest election timeout, in microseconds of a node's own clock: the lifetime of a proof of freshness.
    #[must_use]
    pub fn freshness(&self) -> u64 {
        u64::from(self.replica.core.options().election_ticks_min) * self.tick
    }
}

/// The highest number of nodes in any run.
const NODE_SLOTS_MAX: usize = 10;

/// The longest latency between two members of any run, in a single direction.
const FAR_MICROS: u64 = 150_000;

/// The slowest sync of any run.
const SLOW_SYNC_MICROS: u64 = 250_000;

/// The factor for transfer limits in runs with long delays.
const LONG_LINE: usize = 20;

/// About the size of an entry with one put.
const ENTRY_BYTES: u64 = 40;

/// The longest duration of a disk operation without faults.
const CALM_DISK_MICROS: u64 = 4_000;

/// The longest time to notice a connection without faults.
const CALM_SESSION_MICROS: u64 = 20_000;

/// The longest latency of a message without faults.
const CALM_LATENCY_MICROS: u64 = 3_000;

fn options(rng: &mut SeededRng) -> (Options, u64) {
    let heartbeat_ticks = rng.between(1, 3) as u32;
    let election_ticks_min = heartbeat_ticks * 2 + 1 + rng.below(8) as u32;
    let election_ticks_max = election_ticks_min + 2 + rng.below(14) as u32;
    let options = Options {
        heartbeat_ticks,
        election_ticks_min,
        election_ticks_max,
        commit_stall_ticks: election_ticks_max * 2 + 1 + rng.below(40) as u32,
        append_entries_max: rng.pick(&[1, 1, 3, 12]).unwrap_or(12),
        append_bytes_max: rng.between(40, 1_500),
        inflight_messages_max: rng.between(1, 8) as usize,
        inflight_bytes_max: rng.between(80, 4_000),
        uncommitted_bytes_max: rng.between(400, 6_000),
        uncommitted_entries_max: rng.between(6, 80),
        reads_pending_max: rng.between(2, 32) as usize,
        persists_inflight_max: rng.between(1, 6) as usize,
    };
    (options, rng.between(5, 60))
}

/// Draws a policy with short logs, so that a node absent for a while needs a snapshot; some runs keep entries for slow
/// members.
fn compaction(rng: &mut SeededRng) -> CompactionPolicy {
    let entries_max = rng.between(2, 60);
    let bytes_max = rng.between(300, 9_000);
    let waits = rng.permille(300);
    let kept = |most: u64, rng: &mut SeededRng| if waits { most * 1_000 } else { rng.below(most) };
    CompactionPolicy {
        entries_max,
        bytes_max,
        entries_kept: kept(entries_max, rng),
        bytes_kept: kept(bytes_max, rng),
        ticks_max: rng.between(20, 2_000),
    }
}

/// Draws session limits: in most runs sessions expire, because of their number or their outcomes.
fn session_limits(rng: &mut SeededRng) -> SessionLimits {
    let drawn = SessionLimits { sessions_max: rng.between(1, 6) as usize, outcomes_max: rng.between(1, 16) as usize };
    if rng.permille(600) { drawn } else { SessionLimits::FORMAT }
}

/// Draws limits so small that runs reach them.
fn bounds(rng: &mut SeededRng) -> blockraft_node_core::payloads::PayloadExchangeConfig {
    let put_ticks_max = rng.between(20, 80);
    let push_ticks_max = rng.between(4, 20);
    blockraft_node_core::payloads::PayloadExchangeConfig {
        lane_bytes_max: rng.between(100, 600),
        puts_max: rng.between(3, 16) as usize,
        put_bytes_max: rng.between(400, 2_000),
        put_ticks_max,
        push_ticks_max,
        retry_ticks: rng.between(1, 6),
        announced_max: rng.between(1, 8) as usize,
        arriving_bytes_max: rng.between(200, 1_200),
        staged_bytes_max: rng.between(300, 1_500),
        staged_blocks_max: rng.between(3, 12) as usize,
        evict_ticks_min: rng.between(2, 12),
        grace_ticks: put_ticks_max + push_ticks_max + rng.between(1, 40),
        reclaims_max: rng.between(1, 6) as usize,
        deleted_blocks_max: rng.between(1, 30) as usize,
        full_ticks: rng.between(4, 20),
        stall_ticks: rng.between(10, 100),
        gate_fetches_max: rng.between(1, 4) as usize,
        gate_fetch_bytes_max: rng.between(150, 600),
        other_fetches_max: rng.between(1, 3) as usize,
        other_fetch_bytes_max: rng.between(150, 400),
        snapshot_fetches_max: rng.between(1, 3) as usize,
        snapshot_fetch_bytes_max: rng.between(150, 400),
        snapshot_tick_bytes_max: rng.between(40, 400),
        snapshot_names_max: rng.between(1, 6) as usize,
        chunk_rows_max: rng.between(1, 5) as usize,
        chunk_payload_bytes_max: rng.between(100, 600),
        exports_max: rng.between(1, 2) as usize,
        export_ticks_max: rng.between(20, 100),
        // Must cover the entries committed while all rows are read, or no member catches up under load.
        pinned_entries_max: rng.between(30, 90),
        pinned_payload_bytes_max: rng.between(500, 4_000),
        fetch_ticks_max: rng.between(3, 12),
        gate_names_max: rng.between(2, 12) as usize,
        proposals_max: rng.between(2, 12) as usize,
        proposal_ticks_max: rng.between(8, 40),
        repairs_max: rng.between(1, 6) as usize,
        repair_ticks_max: rng.between(10, 40),
        serves_max: rng.between(1, 5) as usize,
        serve_bytes_max: 600,
        inline_bytes_max: rng.between(30, 400),
        sweep_page: rng.between(1, 6) as usize,
        sweep_ticks: rng.between(1, 4),
    }
}
