//! Counts the reasons why members stop. The gauges of a stopped member no longer show the reason.

use blockraft_raft::ErrorKind;
use metrics::Counter;

use crate::registry::{MetricsRegistry, snake_case};

pub(crate) struct MemberStopMetrics {
    registry: MetricsRegistry,
    /// The counters for failure reasons. They are registered up front, so that Prometheus's `increase` sees the first
    /// failure.
    failures: [(ErrorKind, Counter); 4],
}

impl MemberStopMetrics {
    pub(crate) fn new(registry: MetricsRegistry) -> Self {
        let failures = FAILURES.map(|reason| (reason, counter(&registry, reason)));
        Self { registry, failures }
    }

    pub(crate) fn record(&self, reason: ErrorKind) {
        match self.failures.iter().find(|(known, _)| *known == reason) {
            Some((_, counter)) => counter.increment(1),
            None => counter(&self.registry, reason).increment(1),
        }
    }
}

fn counter(registry: &MetricsRegistry, reason: ErrorKind) -> Counter {
    let help = "Times that the member has stopped, by the kind of the reason.";
    registry.counter("blockraft_stops_total", help, &[("reason", &snake_case(&reason))])
}

const FAILURES: [ErrorKind; 4] =
    [ErrorKind::Failed, ErrorKind::StorageFull, ErrorKind::DataLost, ErrorKind::Unsupported];
