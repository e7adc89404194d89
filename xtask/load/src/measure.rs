//! Measures one kind of operation under full load: throughput, latencies and gaps.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use blockraft_blocks::{Block, HashCode};
use blockraft_history::clock::Clock;
use blockraft_history::gaps::Gaps;
use blockraft_history::report::Event;
use blockraft_history::workload::GAP_NS_MIN;
use futures::future::try_join_all;
use hdrhistogram::Histogram;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::kind::{Kind, Operations, premake};
use crate::target::{Connection, Target};

/// The blocks, the clients and the limits of a load.
#[derive(Clone, Copy, Debug)]
pub struct LoadOptions {
    /// The seed of the blocks; different seeds make different blocks.
    pub seed: u64,
    /// The number of concurrent operations.
    pub clients: u32,
    /// The length of each block.
    pub block_bytes: usize,
    /// The maximum duration.
    pub time: Duration,
    /// The maximum number of bytes.
    pub bytes_max: u64,
}

/// The work before the clock starts.
#[derive(Clone, Copy, Debug)]
pub struct Preparation {
    /// The total size of the new blocks that are made and hashed in advance.
    ///
    /// At most 150,000 blocks are premade; further blocks are made during the run. Premade blocks overlap, so a server
    /// that compresses across blocks has an advantage.
    pub premade_bytes: u64,
    /// Whether each connection first puts a few short blocks.
    pub warms_up: bool,
}

/// Repeats an operation until the time or the bytes are used up, and reports gaps, throughput and latencies.
///
/// Gaps are reported as they end, throughput and latencies at the end. Blocks that the operations need are put before,
/// and not counted.
///
/// # Errors
/// No member can be reached at the start, or the needed blocks can't be put.
pub async fn run(
    target: Target,
    kind: Kind,
    options: LoadOptions,
    Preparation { premade_bytes, warms_up }: Preparation,
) -> Result<()> {
    let premade_bytes = if kind == Kind::Put { premade_bytes.min(options.bytes_max) } else { 0 };
    // Hashing blocks the thread, so open connections could time out.
    let premade = premake(options.seed, options.block_bytes, premade_bytes);
    let connections = connect(&target, options.clients).await?;
    if warms_up {
        warm_up(&connections, options.seed).await?;
    }
    let operations = Operations::prepare(kind, options.seed, options.block_bytes, &connections).await?;
    let operations = Arc::new(operations.with_premade(premade));
    let clock = Clock::start();
    let next = Arc::new(AtomicU64::new(0));
    let failed = Arc::new(AtomicU64::new(0));
    let (acknowledged, acknowledgements) = mpsc::channel(QUEUE_ACKNOWLEDGEMENTS);
    let mut clients = JoinSet::new();
    for number in 0..options.clients {
        let index = number as usize % connections.len();
        let Some(connection) = connections.get(index).cloned() else { break };
        let shared = Shared {
            operations: Arc::clone(&operations),
            next: Arc::clone(&next),
            failed: Arc::clone(&failed),
            acknowledged: acknowledged.clone(),
        };
        clients.spawn(work_on(connection, number, options, clock, shared));
    }
    drop(acknowledged);
    Event::Started { bytes: 0 }.tell();
    let took = watch(acknowledgements, clock, options.block_bytes as u64).await;
    while clients.join_next().await.is_some() {}
    for connection in connections {
        connection.close().await;
    }
    took.tell(options.block_bytes as u64);
    // Counts failed operations of every kind, not only puts.
    measured("puts without acknowledgement", failed.load(Ordering::Relaxed) as f64, "puts");
    Ok(())
}

/// Opens the connections. A node accepts a limited number of connections from one address, so many clients share a few.
async fn connect(target: &Target, clients: u32) -> Result<Vec<Connection>> {
    let mut connections = Vec::new();
    for number in 0..clients.min(CONNECTIONS_MAX) as usize {
        connections.push(target.connect(number).await?);
    }
    Ok(connections)
}

/// Lets each connection open its session, find its path's datagram size, and learn who leads.
async fn warm_up(connections: &[Connection], seed: u64) -> Result<()> {
    let puts = connections.iter().enumerate().map(|(index, connection)| async move {
        for number in 0..WARM_UP_PUTS {
            connection.put(Block::hash(HashCode::Sha2_256, format!("warm-up {seed} {index} {number}"))).await?;
        }
        anyhow::Ok(())
    });
    try_join_all(puts).await.context("can't warm the connections up")?;
    sleep(WARM_UP_PAUSE).await;
    Ok(())
}

#[derive(Clone, Copy)]
struct Acknowledgement {
    client: u32,
    invoked_ns: u64,
    returned_ns: u64,
}

/// The shared state of all clients.
struct Shared {
    operations: Arc<Operations>,
    /// The number of the next operation.
    next: Arc<AtomicU64>,
    /// How many operations were refused, or had a lost or wrong response.
    failed: Arc<AtomicU64>,
    acknowledged: mpsc::Sender<Acknowledgement>,
}

async fn work_on(connection: Connection, number: u32, options: LoadOptions, clock: Clock, shared: Shared) {
    let blocks_max = options.bytes_max / (options.block_bytes as u64).max(1);
    while Duration::from_nanos(clock.now_ns()) < options.time {
        let operation_number = shared.next.fetch_add(1, Ordering::Relaxed);
        if operation_number >= blocks_max {
            return;
        }
        let Some(operation) = shared.operations.get(operation_number) else { return };
        let invoked_ns = clock.now_ns();
        if operation.run(&connection).await.is_err() {
            shared.failed.fetch_add(1, Ordering::Relaxed);
            sleep(FAILED_PAUSE).await;
            continue;
        }
        let acknowledgement = Acknowledgement { client: number, invoked_ns, returned_ns: clock.now_ns() };
        if shared.acknowledged.send(acknowledgement).await.is_err() {
            return;
        }
    }
}

async fn watch(
    mut acknowledgements: mpsc::Receiver<Acknowledgement>,
    clock: Clock,
    block_bytes: u64,
) -> LatencyHistogram {
    let mut gaps = Gaps::of_at_least(GAP_NS_MIN);
    let mut took = LatencyHistogram::new();
    let mut told_ns = 0;
    while let Some(Acknowledgement { client, invoked_ns, returned_ns }) = acknowledgements.recv().await {
        took.add(invoked_ns, returned_ns);
        for gap in gaps.acknowledged(client, returned_ns) {
            Event::gap(gap, clock).tell();
        }
        if told_ns + PROGRESS_NS < returned_ns {
            told_ns = returned_ns;
            Event::Progress { blocks: took.count(), bytes: took.count() * block_bytes }.tell();
        }
    }
    took
}

/// The latencies of the acknowledged operations.
#[derive(Clone, Debug)]
struct LatencyHistogram {
    last_ns: u64,
    microseconds: Histogram<u64>,
}

impl LatencyHistogram {
    fn new() -> Self {
        Self { last_ns: 0, microseconds: Histogram::new_with_max(u64::MAX / 1_000, 3).expect("3 digits are allowed") }
    }

    fn add(&mut self, invoked_ns: u64, returned_ns: u64) {
        self.last_ns = self.last_ns.max(returned_ns);
        self.microseconds.saturating_record(returned_ns.saturating_sub(invoked_ns) / 1_000);
    }

    fn count(&self) -> u64 {
        self.microseconds.len()
    }

    /// The latency within which this share of the operations ended, in milliseconds.
    fn quantile_ms(&self, share: f64) -> f64 {
        self.microseconds.value_at_quantile(share) as f64 / 1_000.0
    }

    fn tell(&self, block_bytes: u64) {
        let seconds = self.last_ns as f64 / 1e9;
        measured("acknowledged blocks", self.count() as f64, "blocks");
        measured("throughput", self.count() as f64 / seconds.max(1e-9), "blocks/s");
        measured("payload throughput", (self.count() * block_bytes) as f64 / seconds.max(1e-9) / 1e6, "MB/s");
        measured("median latency", self.quantile_ms(0.5), "ms");
        measured("latency of 99 %", self.quantile_ms(0.99), "ms");
    }
}

fn measured(name: &str, value: f64, unit: &str) {
    Event::Measured { name: name.to_owned(), value, unit: unit.to_owned() }.tell();
}

/// The maximum number of connections of a load.
const CONNECTIONS_MAX: u32 = 15;

/// The puts of each connection's warm-up.
const WARM_UP_PUTS: usize = 32;

/// Lets the servers finish the writes of the warm-up, which must not count as costs of the load.
const WARM_UP_PAUSE: Duration = Duration::from_millis(150);

/// How many acknowledgements may wait to be counted before clients must wait.
const QUEUE_ACKNOWLEDGEMENTS: usize = 4_096;

const FAILED_PAUSE: Duration = Duration::from_millis(10);

/// The interval between reports of progress.
const PROGRESS_NS: u64 = 200_000_000;

#[cfg(test)]
mod tests {
    use super::LatencyHistogram;

    #[test]
    fn quantiles_are_within_a_thousandth() {
        let mut took = LatencyHistogram::new();
        for ms in 1..=100_u64 {
            took.add(0, ms * 1_000_000);
        }
        let median = took.quantile_ms(0.5);
        assert!((50.0..=50.05).contains(&median), "{median}");
        let most = took.quantile_ms(0.99);
        assert!((99.0..=99.1).contains(&most), "{most}");
        assert_eq!(LatencyHistogram::new().quantile_ms(0.5), 0.0);
    }
}
