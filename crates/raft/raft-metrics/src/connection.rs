//! Attaches an observer that turns a member's measurements into metrics.

use blockraft_raft::{App, Error, MemberMeasurement, RaftNode};
use parking_lot::Mutex;

use crate::registry::MetricsRegistry;
use crate::requests::RequestMetrics;
use crate::status::StatusMetrics;
use crate::stops::MemberStopMetrics;

/// Reports the metrics of `node` from now on. Install the recorder first: without one, nothing is recorded.
///
/// This starts no task, and doesn't keep the member alive. When the member stops, all its gauges become NaN, and
/// `blockraft_stops_total` counts the reason.
///
/// # Errors
/// [`Invalid`](blockraft_raft::ErrorKind::Invalid) if the member is already connected, or has another observer.
pub fn connect<A: App>(node: &RaftNode<A>) -> Result<(), Error> {
    connect_with_labels(node, &[])
}

/// As [`connect`], and adds `labels` to every metric. Use it if a process has several members.
///
/// A metric's own label replaces one of the same name. Those are `kind`, `member`, `node`, `outcome`, `reason`, `release`,
/// `role`, `stage` and `state`.
///
/// # Errors
/// As [`connect`].
pub fn connect_with_labels<A: App>(node: &RaftNode<A>, labels: &[(&str, &str)]) -> Result<(), Error> {
    let registry = MetricsRegistry::new(labels);
    let help = "Time to apply one batch of log entries to the state machine.";
    let apply = registry.histogram("blockraft_apply_seconds", help, &[]);
    let help = "Duration of a stage of a write. The stage log_write is one synced write to the Raft log.";
    let log_sync = registry.histogram("blockraft_put_stage_seconds", help, &[("stage", "log_write")]);
    let snapshot = registry.histogram("blockraft_snapshot_seconds", "Time to write a snapshot file.", &[]);
    let requests = RequestMetrics::new(registry.clone());
    let stops = MemberStopMetrics::new(registry.clone());
    let status = Mutex::new(StatusMetrics::new(registry, node.stats().node_id));
    node.observe(move |measurement| match measurement {
        MemberMeasurement::Status(now) => status.lock().record(now),
        MemberMeasurement::Request { kind, outcome, time, .. } => requests.record(kind, outcome, time),
        MemberMeasurement::Apply(time) => apply.record(time),
        MemberMeasurement::LogSync(time) => log_sync.record(time),
        MemberMeasurement::Snapshot(time) => snapshot.record(time),
        MemberMeasurement::Stop(reason) => stops.record(reason),
        _ => {}
    })
}

/// Histogram buckets for your exporter, in seconds: the IPFS node's, which double from 64 microseconds to 67 seconds.
pub const BUCKETS: &[f64] = &[
    0.000_064, 0.000_128, 0.000_256, 0.000_512, 0.001_024, 0.002_048, 0.004_096, 0.008_192, 0.016_384, 0.032_768,
    0.065_536, 0.131_072, 0.262_144, 0.524_288, 1.048_576, 2.097_152, 4.194_304, 8.388_608, 16.777_216, 33.554_432,
    67.108_864,
];
