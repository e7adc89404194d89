//! The cost of whole implementations: three nodes in one process, with logs in memory and function calls as network.

pub(crate) mod node;
pub(crate) mod openraft;
pub(crate) mod ours;
mod plain_log;

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use tokio::task::JoinSet;

/// A running group of three nodes. Clones are handles of the same group.
pub(crate) trait Group: Clone + Send + Sync + 'static {
    /// Starts a group with state machines that count into `tallies`, and waits for a leader.
    fn start(tallies: [Tally; 3]) -> impl Future<Output = Result<Self>> + Send;

    /// Resolves when the leader has applied `command`.
    fn propose(&self, command: Bytes) -> impl Future<Output = Result<()>> + Send;

    /// Resolves when the leader has applied all `commands`. A library with a call for many commands overrides this.
    fn propose_many(&self, commands: Vec<Bytes>) -> impl Future<Output = Result<()>> + Send {
        async move {
            for command in commands {
                self.propose(command).await?;
            }
            Ok(())
        }
    }

    /// Ends all nodes.
    fn stop(self) -> impl Future<Output = Result<()>> + Send;
}

/// The commands that a node's state machine has applied: their number, and the sum of their numbers.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tally(Arc<Counts>);

/// Aligned, so that nodes on different threads don't share a cache line.
#[derive(Debug, Default)]
#[repr(align(128))]
struct Counts([AtomicU64; 2]);

impl Tally {
    fn apply(&self, command: &[u8]) {
        let number = command.first_chunk().map_or(0, |number| u64::from_le_bytes(*number));
        self.0.0[0].fetch_add(1, Ordering::Relaxed);
        self.0.0[1].fetch_add(number, Ordering::Relaxed);
    }

    fn read(&self) -> [u64; 2] {
        [0, 1].map(|at| self.0.0[at].load(Ordering::Relaxed))
    }
}

/// Lets `clients` tasks propose `batch` commands per call, and returns how many commands a second completed.
pub(crate) async fn measure<G: Group>(clients: u64, batch: u64, time: Duration) -> Result<f64> {
    let tallies: [Tally; 3] = Default::default();
    let group = G::start(tallies.clone()).await?;
    let warm = propose_for(&group, clients, batch, time / 10, 0).await?;
    let started = Instant::now();
    let last = propose_for(&group, clients, batch, time, warm).await?;
    let rate = (last - warm) as f64 / started.elapsed().as_secs_f64();
    let expected = [last, (1..=last).sum()];
    let deadline = Instant::now() + CATCH_UP;
    while tallies.iter().any(|tally| tally.read() != expected) && Instant::now() < deadline {
        tokio::task::yield_now().await;
    }
    group.stop().await?;
    for tally in tallies {
        let [applied, _] = tally.read();
        ensure!(tally.read() == expected, "{last} commands were answered, and a node applied {applied}");
    }
    Ok(rate)
}

/// Returns the number of the last command; the first command comes after `before`.
async fn propose_for<G: Group>(group: &G, clients: u64, batch: u64, time: Duration, before: u64) -> Result<u64> {
    let last = Arc::new(AtomicU64::new(before));
    let end = Instant::now() + time;
    let mut tasks = JoinSet::new();
    for _ in 0..clients {
        let group = group.clone();
        let last = Arc::clone(&last);
        tasks.spawn(async move {
            while Instant::now() < end || last.load(Ordering::Relaxed) == before {
                let first = last.fetch_add(batch, Ordering::Relaxed) + 1;
                if batch == 1 {
                    group.propose(command(first)).await?;
                } else {
                    // Boxed, so that it doesn't enlarge the tasks that propose single commands.
                    Box::pin(group.propose_many((first..first + batch).map(command).collect())).await?;
                }
            }
            Ok::<_, anyhow::Error>(())
        });
    }
    while let Some(ended) = tasks.join_next().await {
        ended.context("a client panicked")??;
    }
    let last = last.load(Ordering::Relaxed);
    ensure!(before < last, "nothing was proposed");
    Ok(last)
}

fn command(number: u64) -> Bytes {
    let mut command = vec![0; COMMAND_BYTES];
    command[..8].copy_from_slice(&number.to_le_bytes());
    command.into()
}

/// The length of a small command of a store.
const COMMAND_BYTES: usize = 48;

/// The most entries in an append, as in openraft's own benchmark.
const APPEND_ENTRIES_MAX: u64 = 1_024;

/// The number of entries after which a log is compacted.
const LOG_ENTRIES_MAX: u64 = 100_000;

/// The time for followers to apply all acknowledged commands.
const CATCH_UP: Duration = Duration::from_secs(3);

/// The time for the first election.
const ELECTION: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests;
