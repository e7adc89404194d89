//! The metrics of the cluster's bucket. They hold neither its address nor the text of a failure.

use blockraft_node::{BucketPhase, BucketStatus, BucketTraffic};
use blockraft_types::NodeId;

use crate::metrics::text::{MetricKind, MetricsPage};
use crate::overview::bucket::PHASES;

impl MetricsPage {
    /// Writes the bucket's metrics, or nothing if the cluster has no bucket.
    pub(super) fn bucket(&mut self, status: &BucketStatus, node: NodeId) {
        const PHASE: &str = "blockraft_bucket_phase";
        if status.phase == BucketPhase::None {
            return;
        }
        self.family(PHASE, MetricKind::Gauge, "1 for the bucket's current phase, 0 for the others.");
        for (phase, word) in PHASES {
            self.sample(PHASE, &[("phase", &word)], u8::from(phase == status.phase));
        }
        let has_problem = status.members.iter().any(|member| member.node == node && member.trouble.is_some());
        let help = "1 while the node reports a bucket error, otherwise 0.";
        self.gauge("blockraft_bucket_trouble", help, u8::from(has_problem));
        let help = "1 after a forced recovery or a takeover, until blockraft bucket adopt is run.";
        self.gauge("blockraft_bucket_awaits_adoption", help, u8::from(status.awaits_adoption));
        self.packs(status);
        self.checkpoints(status);
        self.local_capacity(status);
        self.bucket_traffic(&status.traffic);
    }

    fn packs(&mut self, status: &BucketStatus) {
        self.gauge(
            "blockraft_bucket_backlog_blocks",
            "Blocks waiting for upload to the bucket.",
            status.backlog_blocks,
        );
        self.gauge("blockraft_bucket_backlog_bytes", "Size of the blocks waiting for upload.", status.backlog_bytes);
        self.gauge("blockraft_bucket_cold_blocks", "Blocks stored in the bucket's packs.", status.cold_blocks);
        self.gauge("blockraft_bucket_cold_bytes", "Size of the blocks stored in packs.", status.cold_bytes);
        self.gauge("blockraft_bucket_packs", "Packs in the bucket.", status.packs);
        self.gauge("blockraft_bucket_pack_bytes", "Size of all packs, including deleted blocks.", status.pack_bytes);
        let help = "Missing or corrupt packs that still hold live blocks.";
        self.gauge("blockraft_bucket_damaged_packs", help, status.damaged_packs);
        let help = "Time since the least recently verified pack was checked. Only on a leader that scrubs.";
        self.optional_gauge("blockraft_bucket_scrub_age_seconds", help, status.scrub_age);
        let help = "The bucket_scrub_period_seconds setting; absent if packs are not scrubbed.";
        self.optional_gauge("blockraft_bucket_scrub_period_seconds", help, status.scrub_period);
    }

    fn checkpoints(&mut self, status: &BucketStatus) {
        let help = "Time of the latest checkpoint; absent before the first.";
        self.optional_gauge("blockraft_bucket_checkpoint_timestamp_seconds", help, status.last_checkpoint);
        let help = "Time of the latest restore point; absent before the first.";
        self.optional_gauge("blockraft_bucket_point_timestamp_seconds", help, status.last_point);
        let help = "1 if the cluster has no checkpoint or has changed since the latest one, otherwise 0.";
        self.gauge("blockraft_bucket_checkpoint_outdated", help, u8::from(status.has_changed));
    }

    fn local_capacity(&mut self, status: &BucketStatus) {
        let help = "Approximate size of the node's local blocks; absent unless local_bytes is set.";
        self.optional_gauge("blockraft_bucket_local_bytes", help, status.local_bytes);
        let help = "The local_bytes setting; absent if not set.";
        self.optional_gauge("blockraft_bucket_local_limit_bytes", help, status.local_bytes_max);
        let help = "Size of the packed blocks that have no local copy; absent if local_bytes is set.";
        self.optional_gauge("blockraft_bucket_lacking_bytes", help, status.lacking_bytes);
    }

    /// Writes the counters of bucket traffic. The read counters cover only cold reads; `blockraft_gets_total` counts
    /// all reads.
    fn bucket_traffic(&mut self, traffic: &BucketTraffic) {
        const REQUESTS: &str = "blockraft_bucket_requests_total";
        let help = "Blocks read from a pack because the node had no local copy.";
        self.counter("blockraft_bucket_cold_reads_total", help, traffic.cold_reads);
        let help = "Cold reads that needed no separate bucket request.";
        self.counter("blockraft_bucket_cache_hits_total", help, traffic.cache_hits);
        self.counter("blockraft_bucket_failed_reads_total", "Cold reads that failed.", traffic.failed_reads);
        let help = "Bytes evicted from the node's local storage.";
        self.counter("blockraft_bucket_evicted_bytes_total", help, traffic.evicted_bytes);
        self.family(REQUESTS, MetricKind::Counter, "Requests sent to the bucket. A listing counts as one request.");
        let BucketTraffic { gets, puts, lists, deletes, .. } = traffic;
        for (kind, requests) in [("get", gets), ("put", puts), ("list", lists), ("delete", deletes)] {
            self.sample(REQUESTS, &[("kind", &kind)], requests);
        }
        let help = "Failed bucket requests, excluding requests for missing objects.";
        self.counter("blockraft_bucket_failed_requests_total", help, traffic.failures);
        self.counter("blockraft_bucket_read_bytes_total", "Bytes read from the bucket.", traffic.read_bytes);
        self.counter("blockraft_bucket_written_bytes_total", "Bytes written to the bucket.", traffic.written_bytes);
    }
}
