//! The status of the bucket, as one node sees it.

use blockraft_catalog::cold::{Phase, Tier};
use blockraft_protocol::client::{BucketMember, BucketPhase, BucketStatus};

use crate::node::Node;

impl Node {
    /// The status of the bucket by this node's catalog, without a read index and without a request to the bucket.
    #[must_use]
    pub fn bucket_status(&self) -> BucketStatus {
        let (bucket, mut status) = (&self.shared.reader.bucket, BucketStatus::default());
        status.local_bytes_max = bucket.policy.lock().local_bytes;
        status.traffic = *bucket.traffic.lock();
        (status.traffic.reads, status.traffic.evicted_bytes) = (self.gets(), bucket.gauge.evicted_bytes());
        let Some(tier) = self.shared.rows.tier().ok().and_then(|tier| tier.value) else { return status };
        status.folder = format!("{}/{}", tier.address.as_str().trim_end_matches('/'), bucket.folder_name(&tier));
        status.phase = match tier.phase {
            Phase::Probing => BucketPhase::Probing,
            Phase::Attached => BucketPhase::Attached,
            Phase::Detaching => BucketPhase::Detaching,
            Phase::Detached => return status,
        };
        status.local_bytes = status.local_bytes_max.map(|_| bucket.gauge.local_bytes());
        status.paces_puts = self.shared.reader.paces_puts();
        status.scrub_period = bucket.policy.lock().scrub_interval.map(|period| period.as_secs());
        if tier.phase == Phase::Attached {
            let lacking_bytes = bucket.gauge.current_lacking_bytes(&self.shared.rows);
            status.lacking_bytes = lacking_bytes.map(|bytes| bytes.min(tier.packed.bytes));
            let scrubs = status.scrub_period.is_some() && self.current_leader() == Some(self.shared.identity.node);
            let oldest = bucket.gauge.oldest_check().filter(|_| scrubs);
            status.scrub_age = oldest.map(|time| self.shared.reader.clock.now().as_secs().saturating_sub(time));
        }
        let member = |(node, _)| {
            let trouble = tier.report_of(node).and_then(|report| report.trouble.clone());
            BucketMember::new(node, tier.is_ready(node), trouble.map(String::from))
        };
        status.members = self.memberships().borrow().membership.members().map(member).collect();
        // Blocks from before the attachment count before they are queued.
        let all = self.shared.rows.state();
        status.backlog_blocks = all.blocks.saturating_sub(tier.packed.blocks);
        status.backlog_bytes = all.bytes.saturating_sub(tier.packed.bytes);
        describe_packs(&mut status, &tier);
        status
    }
}

fn describe_packs(status: &mut BucketStatus, tier: &Tier) {
    (status.cold_blocks, status.cold_bytes) = (tier.packed.blocks, tier.packed.bytes);
    (status.packs, status.pack_bytes, status.damaged_packs) = (tier.packs, tier.pack_bytes, tier.damaged_packs);
    let newest = tier.published().next_back();
    status.checkpoints = tier.published().count() as u64;
    status.last_checkpoint = newest.map(|checkpoint| checkpoint.time);
    status.last_point = tier.history.map(|history| history.newest.time).filter(|time| 0 < *time);
    status.has_changed = newest.is_none_or(|checkpoint| checkpoint.begun < tier.changed);
    (status.checkpoint_wanted, status.checkpoint_done) = (tier.checkpoint_wanted.0, newest.map_or(0, |it| it.begun.0));
    (status.purge_wanted, status.purge_done) = (tier.purge_wanted.0, tier.purged.0);
    status.awaits_adoption = !tier.former.is_empty();
}
