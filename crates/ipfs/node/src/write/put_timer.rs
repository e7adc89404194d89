//! Latency histograms for the stages of puts on this node, and for the disk writes that puts cause.

use core::array;
use core::convert::Infallible;
use core::sync::atomic::{AtomicU64, Ordering};
use core::time::Duration;
use std::sync::Arc;

use blockraft_driver::internal::WriteTimer;
use blockraft_protocol::client::{Histogram, PutStageDurations, PutStageLatencies};
use tokio::time::{Instant, sleep};
use tracing::{debug, info};

use crate::driver::NodeDriver;

/// Records the latency of each stage of a put.
#[derive(Debug, Default)]
pub(crate) struct PutTimer {
    /// The time to hash the blocks of a request, including the wait for a thread. Not part of `put`, which starts
    /// afterwards.
    pub(crate) hash: StageHistogram,
    /// The time that a put waits for a write permit under backpressure.
    pub(crate) permit_wait: StageHistogram,
    /// The time until a majority has the bytes on disk, for a block that isn't inlined.
    pub(crate) copies: StageHistogram,
    /// The time until a majority has the log entry on disk and this node has applied it.
    pub(crate) entry: StageHistogram,
    /// The total time of a put.
    pub(crate) put: StageHistogram,
    /// The duration of a synced write of blocks to the node's block store.
    pub(crate) block_write: StageHistogram,
    /// The duration of a synced write to the node's Raft log.
    pub(crate) log_write: StageHistogram,
}

/// A latency histogram for one stage of a put.
#[derive(Debug)]
pub(crate) struct StageHistogram([AtomicU64; Histogram::STEPS]);

impl Default for StageHistogram {
    fn default() -> Self {
        Self(array::from_fn(|_| AtomicU64::new(0)))
    }
}

impl StageHistogram {
    /// Records the time since `begun` as one sample.
    pub(crate) fn end(&self, begun: Instant) {
        self.end_many(begun, 1);
    }

    /// Records the time since `begun` as `puts` samples.
    pub(crate) fn end_many(&self, begun: Instant, puts: usize) {
        self.add(begun.elapsed(), puts as u64);
    }

    fn add(&self, time: Duration, puts: u64) {
        if let Some(count) = self.0.get(Histogram::step_of(time)) {
            count.fetch_add(puts, Ordering::Relaxed);
        }
    }

    fn histogram(&self) -> Histogram {
        Histogram { counts: self.0.iter().map(|count| count.load(Ordering::Relaxed)).collect() }
    }
}

impl PutTimer {
    /// Returns the latency histograms of all stages since the node started.
    pub(crate) fn times(&self) -> PutStageLatencies {
        let Self { hash, permit_wait: capacity, copies, entry, put, block_write, log_write } = self;
        let stages = [
            ("put", put),
            ("room", capacity),
            ("copies", copies),
            ("entry", entry),
            ("block_write", block_write),
            ("log_write", log_write),
            ("hash", hash),
        ];
        let of_stage = |(stage, counts): (&str, &StageHistogram)| PutStageDurations {
            stage: stage.to_owned(),
            times: counts.histogram(),
        };
        PutStageLatencies { stages: stages.into_iter().map(of_stage).collect() }
    }
}

impl WriteTimer for PutTimer {
    fn time_write<R>(&self, write: impl FnOnce() -> R) -> R {
        let begun = Instant::now();
        let written = write();
        self.log_write.end(begun);
        written
    }
}

/// Logs the put latencies for every minute that had puts, until the node stops.
pub(crate) async fn trace_times(timer: Arc<PutTimer>, driver: NodeDriver) {
    tokio::select! {
        biased;
        _ = driver.stopped() => {}
        never = trace_minutes(&timer) => match never {},
    }
}

async fn trace_minutes(timer: &PutTimer) -> Infallible {
    let mut before = timer.times();
    loop {
        sleep(TRACE_INTERVAL).await;
        let now = timer.times();
        let since = |(now, before): (&PutStageDurations, &PutStageDurations)| {
            (now.stage.clone(), now.times.since(&before.times))
        };
        let minute: Vec<(String, Histogram)> = now.stages.iter().zip(&before.stages).map(since).collect();
        if let Some((_, puts)) = minute.first()
            && puts.count() > 0
        {
            let counted = minute.iter().filter(|(_, times)| times.count() > 0);
            let stages: Vec<String> = counted.clone().map(in_words).collect();
            info!(puts = puts.count(), "put_times {}", stages.join(", "));
            for (stage, times) in counted {
                debug!(%stage, "put_histogram {}", buckets_in_words(times));
            }
        }
        before = now;
    }
}

/// Formats the median and the 99th percentile of a stage's latency.
fn in_words((stage, times): &(String, Histogram)) -> String {
    let ms = |share| times.quantile(share).as_secs_f64() * 1e3;
    format!("{stage}={:.1}/{:.1}ms", ms(0.5), ms(0.99))
}

/// Formats the upper bound and the count of each non-empty histogram bucket.
fn buckets_in_words(times: &Histogram) -> String {
    let buckets = times.buckets().map(|(end, count)| format!("{:.3}ms={count}", end.as_secs_f64() * 1e3));
    buckets.collect::<Vec<_>>().join(" ")
}

const TRACE_INTERVAL: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests;
