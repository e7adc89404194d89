//! Runs many seeds on all cores, sums the results, and shrinks failures.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::active_mutation::ActiveMutation;
use crate::coverage::{Coverage, CoveragePoint};
use crate::fault::Fault;
use crate::invariant::Violation;
use crate::limits::Limits;
use crate::run::{Report, run};
use crate::trace::Lines;

/// The seeds to run, and their settings.
#[derive(Clone, Debug)]
pub struct Campaign {
    /// The first seed.
    pub from: u64,
    /// The end of the seeds, exclusive.
    pub to: u64,
    /// The time after which no further seed begins.
    pub within: Option<Duration>,
    /// The number of threads.
    pub threads: usize,
    /// The limits of all seeds.
    pub limits: Limits,
    /// The mutation that is enabled in all nodes.
    pub mutation: ActiveMutation,
    /// Whether every seed runs twice, to compare the hashes.
    pub times: Times,
}

/// How often each seed runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Times {
    /// Once.
    Once,
    /// Twice, with equal hashes demanded.
    Twice,
}

/// The result of a campaign.
#[derive(Clone, Debug)]
pub struct Sum {
    /// How many seeds ran.
    pub seeds: u64,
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
    /// The hashes of all seeds, folded regardless of order.
    pub hash: u64,
    /// The first failures, by seed.
    pub failures: Vec<(u64, Failure)>,
    /// The duration of the campaign.
    pub took: Duration,
}

/// How a seed failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// An invariant was broken.
    Broke(Violation),
    /// Two runs of a seed had different hashes.
    Differs {
        /// The hashes of the two runs.
        hashes: (u64, u64),
    },
}

impl Campaign {
    /// Runs all seeds, or until a seed fails; `progress` gets the number of finished seeds after every seed.
    #[must_use]
    pub fn run(&self, progress: impl Fn(u64) + Sync) -> Sum {
        let begun = Instant::now();
        let next = AtomicU64::new(self.from);
        let stop = AtomicBool::new(false);
        let sum = Mutex::new(Sum::empty());
        let ran = AtomicU64::new(0);
        thread::scope(|scope| {
            for _ in 0..self.threads.max(1) {
                scope.spawn(|| {
                    loop {
                        let is_late = self.within.is_some_and(|within| within <= begun.elapsed());
                        let seed = next.fetch_add(1, Ordering::Relaxed);
                        if self.to <= seed || is_late || stop.load(Ordering::Relaxed) {
                            return;
                        }
                        let (report, failure) = self.seed(seed);
                        if failure.is_some() {
                            stop.store(true, Ordering::Relaxed);
                        }
                        sum.lock().add(&report, failure);
                        progress(ran.fetch_add(1, Ordering::Relaxed) + 1);
                    }
                });
            }
        });
        let mut sum = sum.into_inner();
        sum.took = begun.elapsed();
        sum.failures.sort_by_key(|(seed, _)| *seed);
        sum
    }

    fn seed(&self, seed: u64) -> (Report, Option<Failure>) {
        let report = run(seed, &self.limits, self.mutation, Lines::Dropped);
        if let Some(violation) = report.violation.clone() {
            return (report, Some(Failure::Broke(violation)));
        }
        let differs = match self.times {
            Times::Once => None,
            Times::Twice => {
                let again = run(seed, &self.limits, self.mutation, Lines::Dropped).hash;
                (again != report.hash).then_some(Failure::Differs { hashes: (report.hash, again) })
            }
        };
        (report, differs)
    }
}

impl Sum {
    fn empty() -> Self {
        Self {
            seeds: 0,
            events: 0,
            micros: 0,
            committed: 0,
            responses: 0,
            struck: vec![0; Fault::ALL.len()],
            coverage: Coverage::default(),
            hash: 0,
            failures: Vec::new(),
            took: Duration::ZERO,
        }
    }

    fn add(&mut self, report: &Report, failure: Option<Failure>) {
        self.seeds += 1;
        self.events += report.events;
        self.micros += report.micros;
        self.committed += report.committed;
        self.responses += report.responses;
        for (sum, struck) in self.struck.iter_mut().zip(&report.struck) {
            *sum += struck;
        }
        self.coverage.add(&report.coverage);
        self.hash ^= report.hash.rotate_left((report.seed % 64) as u32);
        self.failures.extend(failure.map(|failure| (report.seed, failure)));
    }

    /// Marks that weren't met.
    pub fn missing(&self) -> impl Iterator<Item = CoveragePoint> + '_ {
        // A store is seldom full for long enough in these runs: `tests/setbacks.rs` demands that coverage point.
        CoveragePoint::ALL
            .iter()
            .copied()
            .filter(|mark| *mark != CoveragePoint::Shed && self.coverage.count(*mark) == 0)
    }
}

/// Shrinks a failure: fewer kinds of faults, fewer nodes and clients, and a shorter run, as long as the same invariant
/// breaks.
#[must_use]
pub fn shrink(seed: u64, limits: Limits, mutation: ActiveMutation, violation: &Violation) -> (Limits, Violation) {
    let still = |limits: &Limits| {
        run(seed, limits, mutation, Lines::Dropped).violation.filter(|found| found.invariant == violation.invariant)
    };
    let mut best = (limits, violation.clone());
    // The command that replays the run takes whole milliseconds.
    let fault_duration = (violation.at.0 + 1).next_multiple_of(1_000);
    let mut candidates = vec![Limits { fault_duration: Some(fault_duration), ..limits }];
    while let Some(candidate) = candidates.pop() {
        if let Some(found) = still(&candidate) {
            best = (candidate, found);
        }
    }
    for fault in Fault::ALL {
        let candidate = Limits { without: best.0.without.with(fault), ..best.0 };
        if let Some(found) = still(&candidate) {
            best = (candidate, found);
        }
    }
    for clients in 1..=2 {
        let candidate = Limits { clients: Some(clients), ..best.0 };
        if let Some(found) = still(&candidate) {
            best = (candidate, found);
            break;
        }
    }
    for nodes in 1..=5 {
        let candidate = Limits { nodes: Some(nodes), ..best.0 };
        if let Some(found) = still(&candidate) {
            best = (candidate, found);
            break;
        }
    }
    best
}
