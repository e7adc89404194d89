//! Counts and times requests.

use core::time::Duration;

use blockraft_raft::{ErrorKind, RequestKind, RequestOutcome};
use metrics::{Counter, Histogram};

use crate::registry::{MetricsRegistry, snake_case};

pub(crate) struct RequestMetrics {
    registry: MetricsRegistry,
    counters: Vec<((RequestKind, RequestOutcome), Counter)>,
    times: [(RequestKind, Histogram); 2],
}

impl RequestMetrics {
    pub(crate) fn new(registry: MetricsRegistry) -> Self {
        let counters = COMMON.map(|(kind, outcome)| ((kind, outcome), counter(&registry, kind, outcome))).into();
        let help = "Time until a request returned or was cancelled.";
        let times = [RequestKind::Write, RequestKind::Read]
            .map(|kind| (kind, registry.histogram("blockraft_request_seconds", help, &[("kind", &snake_case(&kind))])));
        Self { registry, counters, times }
    }

    pub(crate) fn record(&self, kind: RequestKind, outcome: RequestOutcome, time: Duration) {
        match self.counters.iter().find(|(key, _)| *key == (kind, outcome)) {
            Some((_, counter)) => counter.increment(1),
            None => counter(&self.registry, kind, outcome).increment(1),
        }
        if let Some((_, times)) = self.times.iter().find(|(key, _)| *key == kind) {
            times.record(time);
        }
    }
}

fn counter(registry: &MetricsRegistry, kind: RequestKind, outcome: RequestOutcome) -> Counter {
    let outcome = if let RequestOutcome::Error(error) = outcome { snake_case(&error) } else { snake_case(&outcome) };
    let help = "Writes and linearizable reads that were called on this node, by outcome.";
    registry.counter("blockraft_requests_total", help, &[("kind", &snake_case(&kind)), ("outcome", &outcome)])
}

/// The request kinds and outcomes whose counters are registered up front, so that Prometheus's `rate` sees their first
/// increase, and recording them needs no lookup in the recorder.
const COMMON: [(RequestKind, RequestOutcome); 7] = [
    (RequestKind::Write, RequestOutcome::Ok),
    (RequestKind::Read, RequestOutcome::Ok),
    (RequestKind::Write, RequestOutcome::Error(ErrorKind::Unavailable)),
    (RequestKind::Read, RequestOutcome::Error(ErrorKind::Unavailable)),
    (RequestKind::Write, RequestOutcome::Error(ErrorKind::Unknown)),
    (RequestKind::Write, RequestOutcome::Cancelled),
    (RequestKind::Read, RequestOutcome::Cancelled),
];
