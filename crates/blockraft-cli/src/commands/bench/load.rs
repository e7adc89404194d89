//! Runs puts and gets in a fixed number of concurrent tasks.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Instant;

use blockraft_blocks::{Block, HashCode, Multihash};
use blockraft_client::{Client, Consistency};
use parking_lot::Mutex;
use rand::Rng;
use tokio::task::JoinSet;

/// The parameters of the load that one benchmark run generates.
#[derive(Debug)]
pub(super) struct BenchLoad {
    /// The clients, which are assigned to the concurrent tasks round-robin.
    pub(super) clients: Vec<Client>,
    pub(super) tasks: usize,
    pub(super) block_bytes: usize,
    pub(super) blocks_max: u64,
    pub(super) time: Duration,
    /// When set, no further operations are started.
    pub(super) is_over: Arc<AtomicBool>,
}

/// The measured operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BenchOperation {
    Put,
    Get,
}

/// The result of a measurement.
#[derive(Clone, Debug)]
pub(super) struct BenchResult {
    pub(super) operation: BenchOperation,
    pub(super) block_bytes: usize,
    pub(super) failed: u64,
    /// The latencies of the successful operations.
    pub(super) times: LatencyHistogram,
    /// The duration of the measurement.
    pub(super) took: Duration,
}

/// A latency histogram whose buckets grow in steps of 5 %, so that it stays small even for millions of samples.
#[derive(Clone, Debug, Default)]
pub(super) struct LatencyHistogram {
    count: u64,
    steps: BTreeMap<u32, u64>,
}

/// Generates a different block for each number from one buffer of random bytes.
#[derive(Debug)]
struct BlockGenerator {
    bytes: Vec<u8>,
}

/// The shared state of the tasks of one measurement.
#[derive(Debug, Default)]
struct BenchState {
    next: AtomicU64,
    failed: AtomicU64,
    times: Mutex<LatencyHistogram>,
}

impl BenchLoad {
    /// Runs the put benchmark. Returns its result, and the multihashes of all blocks that may now be stored.
    pub(super) async fn put(&self) -> (BenchResult, Vec<Multihash>) {
        let material = Arc::new(BlockGenerator::new(self.block_bytes));
        let names = Arc::new(Mutex::new(Vec::new()));
        let begun = Arc::clone(&names);
        let put = move |client: Client, number: u64| {
            let material = Arc::clone(&material);
            let begun = Arc::clone(&begun);
            async move {
                let block = material.block(number);
                // Record the block before sending it, so that it is cleaned up even after an error: a failed put may
                // still have been committed.
                begun.lock().push(*block.multihash());
                let started = Instant::now();
                client.put(block).await.ok().map(|_| started.elapsed())
            }
        };
        let measured = self.measure(BenchOperation::Put, self.blocks_max, put).await;
        let names = core::mem::take(&mut *names.lock());
        (measured, names)
    }

    /// Runs the get benchmark, cycling through the blocks with these multihashes.
    pub(super) async fn get(&self, names: &[Multihash]) -> BenchResult {
        let names: Arc<[Multihash]> = names.into();
        let count = if names.is_empty() { 0 } else { u64::MAX };
        let get = move |client: Client, number: u64| {
            let name = names.get(number as usize % names.len().max(1)).copied();
            async move {
                let started = Instant::now();
                client.get(name?, Consistency::default()).await.ok()?.map(|_| started.elapsed())
            }
        };
        self.measure(BenchOperation::Get, count, get).await
    }

    /// Repeats `perform` until the benchmark's duration has elapsed, `count` operations have begun, or `is_over` is
    /// set.
    async fn measure<F, D>(&self, operation: BenchOperation, count: u64, perform: F) -> BenchResult
    where
        F: Fn(Client, u64) -> D + Clone + Send + Sync + 'static,
        D: Future<Output = Option<Duration>> + Send,
    {
        let shared = Arc::new(BenchState::default());
        let begun = Instant::now();
        let time = self.time;
        let mut tasks = JoinSet::new();
        for client in self.clients.iter().cycle().take(if self.clients.is_empty() { 0 } else { self.tasks }) {
            let client = client.clone();
            let perform = perform.clone();
            let shared = Arc::clone(&shared);
            let is_over = Arc::clone(&self.is_over);
            tasks.spawn(async move {
                while begun.elapsed() < time && !is_over.load(Ordering::Relaxed) {
                    let number = shared.next.fetch_add(1, Ordering::Relaxed);
                    if count <= number {
                        return;
                    }
                    match perform(client.clone(), number).await {
                        Some(time) => shared.times.lock().add(time),
                        None => drop(shared.failed.fetch_add(1, Ordering::Relaxed)),
                    }
                }
            });
        }
        while tasks.join_next().await.is_some() {}
        let times = core::mem::take(&mut *shared.times.lock());
        let failed = shared.failed.load(Ordering::Relaxed);
        BenchResult { operation, block_bytes: self.block_bytes, failed, times, took: begun.elapsed() }
    }
}

impl BenchResult {
    /// Successful operations per second.
    pub(super) fn rate(&self) -> f64 {
        self.times.count as f64 / self.took.as_secs_f64().max(1e-9)
    }
}

impl LatencyHistogram {
    pub(super) fn add(&mut self, time: Duration) {
        let micros = time.as_micros().max(1) as f64;
        self.count += 1;
        *self.steps.entry(micros.log(STEP).ceil() as u32).or_default() += 1;
    }

    /// Returns the latency at the quantile `share` (0 to 1), rounded up by at most 5 %; zero if the histogram is empty.
    pub(super) fn quantile(&self, share: f64) -> Duration {
        let wanted = (self.count as f64 * share).ceil() as u64;
        let mut seen = 0;
        let step = self.steps.iter().find(|(_, count)| {
            seen += **count;
            wanted <= seen
        });
        step.map_or(Duration::ZERO, |(step, _)| Duration::from_secs_f64(STEP.powf((*step).into()) / 1e6))
    }
}

impl BlockGenerator {
    fn new(block_bytes: usize) -> Self {
        let mut bytes = vec![0; block_bytes.max(BLOCK_BYTES_MIN)];
        rand::rng().fill_bytes(&mut bytes);
        Self { bytes }
    }

    fn block(&self, number: u64) -> Block {
        let mut bytes = self.bytes.clone();
        // Write `number` over the first bytes to make the block unique in this run. The remaining random bytes
        // distinguish it from the blocks of other runs.
        for (byte, digit) in bytes.iter_mut().zip(number.to_le_bytes()) {
            *byte = digit;
        }
        Block::hash(HashCode::Sha2_256, bytes)
    }
}

/// The minimum block size in bytes: enough for the block's number, and for enough random bytes to differ from the
/// blocks of all other runs.
pub(super) const BLOCK_BYTES_MIN: usize = 32;

const STEP: f64 = 1.05;

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use super::{BLOCK_BYTES_MIN, BenchOperation, BenchResult, BlockGenerator, LatencyHistogram};

    #[test]
    fn no_two_blocks_are_equal() {
        let [one, other] = [BlockGenerator::new(BLOCK_BYTES_MIN), BlockGenerator::new(BLOCK_BYTES_MIN)];
        assert_ne!(one.block(1), one.block(2));
        assert_ne!(one.block(1), other.block(1));
    }

    #[test]
    fn throughput_and_latency_count_what_succeeded() {
        let mut times = LatencyHistogram::default();
        (1..=200).map(Duration::from_millis).for_each(|time| times.add(time));
        for (share, ms) in [(0.5, 100.0), (0.99, 198.0)] {
            let found = times.quantile(share).as_secs_f64() * 1e3;
            assert!((ms..=ms * 1.051).contains(&found), "{share}: {found}");
        }
        assert_eq!(LatencyHistogram::default().quantile(0.5), Duration::ZERO);
        let took = Duration::from_secs(4);
        assert_eq!(BenchResult { operation: BenchOperation::Put, block_bytes: 1, failed: 3, times, took }.rate(), 50.0);
    }
}
