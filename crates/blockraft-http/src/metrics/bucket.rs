//! The metrics of the cluster's bucket. They hold neither its address nor the text of a failure.

use blockraft_node::{BucketPhase, BucketStatus, BucketTraffic};
use blockraft_types::NodeId;

use crate::metrics::text::{Kind, Page};
use crate::overview::bucket::PHASES;

impl Page {
    /// Writes nothing for a cluster without a bucket.
    pub(super) fn bucket(&mut self, status: &BucketStatus, node: NodeId) {
        const PHASE: &str = "blockraft_bucket_phase";
        if status.phase == BucketPhase::None {
            return;
        }
        self.family(PHASE, Kind::Gauge, "1 for the present phase of the cluster's bucket, 0 for the others.");
        for (phase, word) in PHASES {
            self.sample(PHASE, &[("phase", &word)], u8::from(phase == status.phase));
        }
        let has_trouble = status.members.iter().any(|member| member.node == node && member.trouble.is_some());
        let help = "1 while the node reports a failure of its work on the bucket, else 0.";
        self.gauge("blockraft_bucket_trouble", help, u8::from(has_trouble));
        let help = "1 while objects from before a forced recovery wait for their adoption, else 0.";
        self.gauge("blockraft_bucket_awaits_adoption", help, u8::from(status.awaits_adoption));
        self.packs(status);
        self.checkpoints(status);
        self.local_room(status);
        self.bucket_traffic(&status.traffic);
    }

    fn packs(&mut self, status: &BucketStatus) {
        self.gauge("blockraft_bucket_backlog_blocks", "Blocks that are in no pack yet.", status.backlog_blocks);
        self.gauge("blockraft_bucket_backlog_bytes", "Bytes of the blocks in no pack yet.", status.backlog_bytes);
        self.gauge("blockraft_bucket_cold_blocks", "Blocks in packs.", status.cold_blocks);
        self.gauge("blockraft_bucket_cold_bytes", "Bytes of the blocks in packs.", status.cold_bytes);
        self.gauge("blockraft_bucket_packs", "Packs in the bucket.", status.packs);
        self.gauge("blockraft_bucket_pack_bytes", "Bytes of all packs, with deleted blocks.", status.pack_bytes);
        let help = "Packs that are missing or wrong, and still have blocks.";
        self.gauge("blockraft_bucket_damaged_packs", help, status.damaged_packs);
        let help = "The time since the oldest check of a pack; only on a leader that scrubs.";
        self.optional_gauge("blockraft_bucket_scrub_age_seconds", help, status.scrub_age);
        let help = "The setting bucket_scrub_period_seconds; absent without checks.";
        self.optional_gauge("blockraft_bucket_scrub_period_seconds", help, status.scrub_period);
    }

    fn checkpoints(&mut self, status: &BucketStatus) {
        let help = "The time of the newest checkpoint; absent before the first.";
        self.optional_gauge("blockraft_bucket_checkpoint_timestamp_seconds", help, status.last_checkpoint);
        let help = "The time of the newest restore point; absent before the first.";
        self.optional_gauge("blockraft_bucket_point_timestamp_seconds", help, status.last_point);
        let help = "1 if the cluster has changed since the newest checkpoint, or has none, else 0.";
        self.gauge("blockraft_bucket_checkpoint_outdated", help, u8::from(status.has_changed));
    }

    fn local_room(&mut self, status: &BucketStatus) {
        let help = "About the bytes of the node's local blocks; absent without the setting local_bytes.";
        self.optional_gauge("blockraft_bucket_local_bytes", help, status.local_bytes);
        let help = "The setting local_bytes; absent without a bound.";
        self.optional_gauge("blockraft_bucket_local_limit_bytes", help, status.local_bytes_max);
        let help = "Bytes of the packed blocks without a copy on the node; absent with a bound.";
        self.optional_gauge("blockraft_bucket_lacking_bytes", help, status.lacking_bytes);
    }

    /// `blockraft_gets_total` counts all reads.
    fn bucket_traffic(&mut self, traffic: &BucketTraffic) {
        const REQUESTS: &str = "blockraft_bucket_requests_total";
        let help = "Blocks without a local copy that the node read from a pack.";
        self.counter("blockraft_bucket_cold_reads_total", help, traffic.cold_reads);
        let help = "Cold reads that needed no request of their own.";
        self.counter("blockraft_bucket_cache_hits_total", help, traffic.cache_hits);
        self.counter("blockraft_bucket_failed_reads_total", "Cold reads that failed.", traffic.failed_reads);
        let help = "Bytes of the copies that the node evicted.";
        self.counter("blockraft_bucket_evicted_bytes_total", help, traffic.evicted_bytes);
        self.family(REQUESTS, Kind::Counter, "Requests of the node to the bucket. A listing counts as one.");
        let BucketTraffic { gets, puts, lists, deletes, .. } = traffic;
        for (kind, requests) in [("get", gets), ("put", puts), ("list", lists), ("delete", deletes)] {
            self.sample(REQUESTS, &[("kind", &kind)], requests);
        }
        let help = "Requests to the bucket that failed, except for missing objects.";
        self.counter("blockraft_bucket_failed_requests_total", help, traffic.failures);
        self.counter("blockraft_bucket_read_bytes_total", "Bytes read from the bucket.", traffic.read_bytes);
        self.counter("blockraft_bucket_written_bytes_total", "Bytes written to the bucket.", traffic.written_bytes);
    }
}
