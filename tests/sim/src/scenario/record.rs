//! What the tasks of a scenario share: random numbers, the trace, and the findings.

use core::fmt::Arguments;
use core::time::Duration;
use std::collections::BTreeMap;

use blockraft_blocks::Multihash;
use blockraft_types::LogIndex;
use tokio::time::Instant;

use crate::coverage::CoveragePoint;
use crate::fault::Fault;
use crate::invariant::{Invariant, Violation};
use crate::rng::SeededRng;
use crate::time::Time;
use crate::trace::{Lines, Trace};

#[derive(Debug)]
pub(crate) struct Record {
    pub(super) rng: SeededRng,
    pub(crate) trace: Trace,
    /// The blocks of acknowledged puts. None is ever deleted.
    pub(super) acknowledged: BTreeMap<Multihash, LogIndex>,
    pub(crate) struck: Vec<Fault>,
    pub(crate) coverage: Vec<CoveragePoint>,
    pub(crate) violation: Option<Violation>,
    /// The begin of the scenario, for the runtime and in the time of the run.
    began: (Instant, Time),
}

impl Record {
    pub(super) fn new(rng: SeededRng, lines: Lines, now: Time) -> Self {
        Self {
            rng,
            trace: Trace::new(lines),
            acknowledged: BTreeMap::new(),
            struck: Vec::new(),
            coverage: Vec::new(),
            violation: None,
            began: (Instant::now(), now),
        }
    }

    pub(super) fn now(&self) -> Time {
        self.began.1 + self.began.0.elapsed().as_micros() as u64
    }

    pub(super) fn millis(&mut self, first: u64, last: u64) -> Duration {
        Duration::from_millis(self.rng.between(first, last))
    }

    /// Adds a line to the trace, and its time to the hash.
    pub(super) fn say(&mut self, text: Arguments<'_>) {
        let now = self.now();
        self.trace.take(&[now.0]);
        self.trace.say(now, text);
    }

    pub(super) fn strike(&mut self, fault: Fault, node_index: usize) {
        self.say(format_args!("{fault} strikes at node {}", node_index + 1));
        self.struck.push(fault);
    }

    /// Keeps only the first violation.
    pub(super) fn violate(&mut self, invariant: Invariant, what: String) {
        self.say(format_args!("BREACH of {invariant:?}: {what}"));
        let at = self.now();
        self.violation.get_or_insert(Violation { invariant, at, what });
    }
}
