//! The state of a node in the text format of Prometheus.

use std::sync::Arc;
use std::time::UNIX_EPOCH;

use blockraft_node::swarm::{FetchCounts, SwarmStatus};
use blockraft_node::{
    BucketStatus, CatalogAudit, CertificateExpiryTimes, NodeHealth, ScrubStatus, Status, StoreStatus,
};
use blockraft_protocol::client::{Histogram, PutStageLatencies};
use blockraft_protocol::health::{HealthState, HealthVerdict};
use blockraft_types::Role;

use crate::dropped_log_lines::dropped_log_lines;
use crate::metrics::text::{MetricKind, MetricsPage};
use crate::metrics::usage::PinCount;
use crate::overview::store_word;
use crate::traffic::TrafficMetrics;

/// The measurements that a node reports in addition to its status.
#[derive(Debug)]
pub(crate) struct NodeMeasurements {
    pub(crate) verdict: HealthVerdict,
    pub(crate) put_times: PutStageLatencies,
    pub(crate) scrub: ScrubStatus,
    pub(crate) audit: Option<CatalogAudit>,
    pub(crate) gets: u64,
    pub(crate) health: NodeHealth,
    pub(crate) has_spare_voter: Option<bool>,
    pub(crate) certificate_ends: Option<CertificateExpiryTimes>,
    pub(crate) https_end: Option<i64>,
    pub(crate) is_insecure: bool,
    pub(crate) overloads: u64,
    pub(crate) memory_budget: blockraft_files::internal::MemoryBudget,
    pub(crate) traffic: Arc<TrafficMetrics>,
    pub(crate) pins: Option<PinCount>,
    pub(crate) is_expiry_paused: Option<bool>,
    pub(crate) last_backup: Option<u64>,
    pub(crate) bucket: BucketStatus,
    pub(crate) swarm: Option<(SwarmStatus, FetchCounts)>,
}

/// Writes all metrics of a node.
pub(crate) fn page(release: &str, status: &Status, measured: &NodeMeasurements) -> String {
    let mut page = MetricsPage(String::with_capacity(32 << 10));
    let driver = &status.driver;
    page.family(
        "blockraft_info",
        MetricKind::Gauge,
        "Always 1. The labels give the blockraft version and the node ID.",
    );
    page.sample("blockraft_info", &[("release", &release), ("node", &status.node())], 1);
    page.family("blockraft_role", MetricKind::Gauge, "1 for the node's current Raft role, 0 for the others.");
    for role in ROLES {
        page.sample("blockraft_role", &[("role", &role)], u8::from(role == status.role()));
    }
    page.gauge("blockraft_term", "The node's current Raft term.", status.term().0);
    let leader_known = u8::from(status.leader().is_some());
    page.gauge("blockraft_leader_known", "1 if the node knows the current leader, otherwise 0.", leader_known);
    let applied = status.last_applied().index;
    // The Raft status can be a few ticks older than the catalog. Applied entries are committed, so report at least the
    // applied index.
    let committed = status.commit_index().max(applied);
    page.gauge("blockraft_commit_index", "Index of the last log entry known to be committed.", committed.0);
    page.gauge("blockraft_applied_index", "Index of the last applied log entry.", applied.0);
    page.gauge("blockraft_log_entries", "Number of entries in the Raft log.", status.log_entries());
    page.gauge("blockraft_log_bytes", "Total size of the entries in the Raft log.", driver.log_bytes);
    page.gauge("blockraft_blocks", "Number of blocks in the cluster, according to this node.", status.catalog.blocks);
    page.gauge("blockraft_block_bytes", "Total size of the blocks in the cluster.", status.catalog.bytes);
    let help = "Messages from other members dropped because the node could not keep up.";
    page.counter("blockraft_messages_dropped_total", help, driver.messages_dropped);
    let help = "Raft log writes that took longer than an election timeout.";
    page.counter("blockraft_log_write_stalls_total", help, driver.persist_stalls);
    let help = "Lines for standard error, including audit lines, dropped because it was blocked or failed.";
    page.counter("blockraft_log_lines_dropped_total", help, dropped_log_lines());
    let help = "Block reads by clients and the HTTP server, including reads of missing blocks.";
    page.counter("blockraft_gets_total", help, measured.gets);
    let help = "1 if remote HTTP clients need no token, otherwise 0.";
    page.gauge("blockraft_http_insecure", help, u8::from(measured.is_insecure));
    page.counter("blockraft_http_overloads_total", "HTTP requests rejected with status 429.", measured.overloads);
    let help = "Memory that uploads and downloads hold or have reserved.";
    page.gauge("blockraft_transfer_memory_used_bytes", help, measured.memory_budget.used() as u64);
    let help = "The memory budget for uploads and downloads.";
    page.gauge("blockraft_transfer_memory_limit_bytes", help, measured.memory_budget.total() as u64);
    page.http_requests(&measured.traffic);
    page.pins(measured.pins);
    let help = "1 while pin expiry is paused, as after a restore, otherwise 0.";
    page.optional_gauge("blockraft_pin_expiry_paused", help, measured.is_expiry_paused.map(u64::from));
    page.verdict(&measured.verdict);
    page.problems(status, measured.has_spare_voter);
    page.snapshot(measured.health.snapshot_blocks);
    page.scrub(&measured.scrub);
    measured.audit.iter().for_each(|audit| page.audit(audit));
    page.space(status, measured.health.free_bytes);
    page.certificates(measured.certificate_ends, measured.https_end);
    page.members(status);
    page.put_times(&measured.put_times);
    let help = "Time of the state saved by the cluster's last backup; absent before the first.";
    page.optional_gauge("blockraft_backup_timestamp_seconds", help, measured.last_backup);
    page.bucket(&measured.bucket, status.node());
    if let Some((swarm, fetches)) = &measured.swarm {
        page.swarm(swarm, fetches);
    }
    page.0
}

impl MetricsPage {
    fn verdict(&mut self, verdict: &HealthVerdict) {
        const HEALTH: &str = "blockraft_cluster_health";
        self.family(
            HEALTH,
            MetricKind::Gauge,
            "1 for the cluster's health verdict as this node sees it, 0 for the others.",
        );
        for state in HealthState::ALL {
            self.sample(HEALTH, &[("verdict", &state.as_str())], u8::from(state == verdict.state));
        }
        let help = "Number of further voter failures that the cluster tolerates.";
        self.gauge("blockraft_voter_failures_tolerated", help, verdict.tolerates);
    }

    /// Writes the metrics for work that waits for other members, and for whether another failure could be tolerated.
    fn problems(&mut self, status: &Status, has_spare_voter: Option<bool>) {
        const SPARE: &str = "blockraft_voter_to_spare";
        let exchange = &status.exchange;
        self.gauge(
            "blockraft_repairs",
            "Blocks whose damaged or missing local copy is being repaired.",
            exchange.repairs,
        );
        let help = "Blocks that the node needs from other members for replication, repairs or a snapshot.";
        self.gauge("blockraft_blocks_wanted", help, exchange.wanted);
        let lost = u8::from(status.driver.core.lost_tail.is_some());
        self.gauge(
            "blockraft_log_end_lost",
            "1 while the Raft log is missing entries that the disk lost, otherwise 0.",
            lost,
        );
        let help = "0 if one more voter failure would pause writes, otherwise 1. Leader only.";
        self.family(SPARE, MetricKind::Gauge, help);
        if let Some(has_spare_voter) = has_spare_voter {
            self.sample(SPARE, &[], u8::from(has_spare_voter));
        }
    }

    fn snapshot(&mut self, blocks: Option<u64>) {
        const NAME: &str = "blockraft_snapshot_imported_blocks";
        self.family(NAME, MetricKind::Gauge, "Blocks imported so far while the node catches up from a snapshot.");
        if let Some(blocks) = blocks {
            self.sample(NAME, &[], blocks);
        }
    }

    fn scrub(&mut self, scrub: &ScrubStatus) {
        const LAST: &str = "blockraft_scrub_last_pass_timestamp_seconds";
        let help = "Damaged or missing local copies found by the scrub, plus damaged copies found by reads.";
        self.counter("blockraft_blocks_damaged_total", help, scrub.damaged);
        self.counter(
            "blockraft_blocks_repaired_total",
            "Damaged or missing copies that were repaired.",
            scrub.repaired,
        );
        let help = "Blocks for which no member has supplied an intact copy yet, counted up to 1024.";
        self.gauge("blockraft_blocks_unrepairable", help, scrub.unrepairable);
        self.counter("blockraft_scrub_checked_blocks_total", "Block copies checked by the scrub.", scrub.checked);
        let period = scrub.policy.period.unwrap_or_default().as_secs();
        self.gauge("blockraft_scrub_period_seconds", "The configured scrub period; 0 if disabled.", period);
        self.family(LAST, MetricKind::Gauge, "Time when the last full scrub finished; absent before the first.");
        if let Some(end) = scrub.last_pass.and_then(|end| end.duration_since(UNIX_EPOCH).ok()) {
            self.sample(LAST, &[], end.as_secs());
        }
    }

    fn audit(&mut self, audit: &CatalogAudit) {
        let help = "1 if the members' catalogs differ or have wrong counts, which stops garbage collection.";
        self.gauge("blockraft_catalog_suspect", help, u8::from(audit.alarm.is_some()));
        let help = "Members that supplied no digest for the latest catalog comparison.";
        self.gauge("blockraft_catalog_uncompared_members", help, audit.uncompared());
        let help = "Times that a counter in the catalog would have dropped below zero.";
        self.counter("blockraft_catalog_underflows_total", help, audit.underflows);
    }

    fn space(&mut self, status: &Status, free_bytes: Option<u64>) {
        const FREE: &str = "blockraft_disk_free_bytes";
        const STATE: &str = "blockraft_store_state";
        self.family(FREE, MetricKind::Gauge, "Free space on the disk that holds the node's blocks.");
        if let Some(bytes) = free_bytes {
            self.sample(FREE, &[], bytes);
        }
        self.family(STATE, MetricKind::Gauge, "1 for the current state of the node's block store, 0 for the others.");
        for store in STORES {
            self.sample(STATE, &[("state", &store_word(store))], u8::from(store == status.exchange.store));
        }
    }

    fn certificates(&mut self, ends: Option<CertificateExpiryTimes>, https_end: Option<i64>) {
        const END: &str = "blockraft_certificate_end_timestamp_seconds";
        self.family(END, MetricKind::Gauge, "Expiry time of the node, CA and HTTPS certificates.");
        for (owner, end) in ends.iter().flat_map(|ends| [("node", ends.node), ("authority", ends.authority)]) {
            self.sample(END, &[("owner", &owner)], end.as_secs());
        }
        if let Some(end) = https_end {
            self.sample(END, &[("owner", &"https")], end);
        }
    }

    fn members(&mut self, status: &Status) {
        const ENTRIES: &str = "blockraft_member_lag_entries";
        const BYTES: &str = "blockraft_member_lag_bytes";
        const CONNECTED: &str = "blockraft_peer_connected";
        const ROUND_TRIP: &str = "blockraft_peer_round_trip_seconds";
        self.family(ENTRIES, MetricKind::Gauge, "Replication lag of a member in log entries. Leader only.");
        for lag in status.lags() {
            self.sample(ENTRIES, &[("member", &lag.node)], lag.entries);
        }
        self.family(
            BYTES,
            MetricKind::Gauge,
            "Upper estimate of a member's replication lag in block bytes. Leader only.",
        );
        for lag in status.lags() {
            self.sample(BYTES, &[("member", &lag.node)], lag.bytes);
        }
        self.family(CONNECTED, MetricKind::Gauge, "1 if the node is connected to the member, otherwise 0.");
        for peer in &status.peers {
            self.sample(CONNECTED, &[("member", &peer.node)], u8::from(peer.connected.is_some()));
        }
        self.family(ROUND_TRIP, MetricKind::Gauge, "Round-trip time to a connected member.");
        for peer in &status.peers {
            if let Some(path) = peer.path {
                self.sample(ROUND_TRIP, &[("member", &peer.node)], path.round_trip.as_secs_f64());
            }
        }
    }

    fn put_times(&mut self, PutStageLatencies { stages }: &PutStageLatencies) {
        const NAME: &str = "blockraft_put_stage_seconds";
        let help = "Duration of each stage of a block write. The sum is an estimate within 20 percent.";
        self.family(NAME, MetricKind::Histogram, help);
        let bucket = format!("{NAME}_bucket");
        let sum = format!("{NAME}_sum");
        let count = format!("{NAME}_count");
        for times in stages {
            let mut seen = 0_u64;
            let mut seconds = 0.0;
            for (step, times_in_step) in times.times.counts.iter().enumerate() {
                seen = seen.saturating_add(*times_in_step);
                // Estimate the sum from the geometric middle of each histogram step, whose end is √2 times its start.
                seconds += *times_in_step as f64 * end_of(step) / 2_f64.powf(0.25);
                if BUCKETS.contains(&step) && step % 2 == 1 {
                    self.sample(&bucket, &[("stage", &times.stage), ("le", &end_of(step))], seen);
                }
            }
            self.sample(&bucket, &[("stage", &times.stage), ("le", &"+Inf")], seen);
            self.sample(&sum, &[("stage", &times.stage)], seconds);
            self.sample(&count, &[("stage", &times.stage)], seen);
        }
    }
}

const ROLES: [Role; 5] = [Role::Learner, Role::Follower, Role::PreCandidate, Role::Candidate, Role::Leader];

const STORES: [StoreStatus; 4] = [StoreStatus::Working, StoreStatus::Full, StoreStatus::Stalled, StoreStatus::Poisoned];

/// Returns the upper limit of a histogram step, in seconds.
fn end_of(step: usize) -> f64 {
    2_f64.powf((step + 1) as f64 / 2.0) / 1e6
}

/// The histogram steps from which the Prometheus buckets are taken: 64 microseconds to 67 seconds. Longer times are
/// only in the `+Inf` bucket.
const BUCKETS: std::ops::RangeInclusive<usize> = 11..=51;

const _: () = assert!(*BUCKETS.end() < Histogram::STEPS);
