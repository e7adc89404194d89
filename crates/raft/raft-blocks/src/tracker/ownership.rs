//! Decides whether the store is the member's own.
//!
//! A member writes a label into its store, and keeps that label in its `OwnershipRecord`. Each time the member claims
//! a store, it writes a new label. So if the member has refilled the empty mount point of an unmounted volume, that
//! outdated volume isn't recognised when it is mounted again. A store that keeps no label is recognised by its blocks.

use crate::tracker::BlockTracker;
use crate::tracker::effect::Effects;
use crate::tracker::facts::MemberFacts;
use crate::tracker::state::StartupPhase;
use crate::tracker::state::ownership::StoreOwnershipVerdict;
use crate::tracker::state::pending_writes::PENDING_BYTES_MAX;

impl<Block: Clone, Waiter> BlockTracker<Block, Waiter> {
    pub(super) fn attach(&mut self, member: MemberFacts) {
        let MemberFacts { saves_blocks, max_log_bytes, record, label } = member;
        self.has_saved_lists = self.is_durable && !saves_blocks;
        // Blocks that wait to be written to the store come from the log, so their size limit must exceed the log's
        // size. The log may grow to twice `max_log_bytes`; allow twice that.
        let logged_bytes_max = usize::try_from(max_log_bytes.saturating_mul(4)).unwrap_or(usize::MAX);
        self.pending_writes.bytes_max = PENDING_BYTES_MAX.max(logged_bytes_max);
        self.ownership.verdict = match &record.label {
            _ if !self.has_saved_lists => StoreOwnershipVerdict::Recognised,
            Some(_) if label == record.label => StoreOwnershipVerdict::Recognised,
            None if label.is_none() && !record.has_run_unrecognised => StoreOwnershipVerdict::Undecided,
            _ => StoreOwnershipVerdict::Unrecognised,
        };
        self.ownership.record = record;
    }

    /// Whether to identify the store by its blocks now. If the store isn't expected to have any block yet, that has to
    /// wait until the member has caught up, and so knows all listed blocks.
    pub(super) fn is_identification_due(&self) -> bool {
        let without_file = self.counts.missing + self.pending_writes.count();
        self.ownership.is_undecided() && (self.has_caught_up() || without_file < self.counts.listed)
    }

    pub(super) fn found_replaced(&mut self, effects: &mut Effects<Block, Waiter>) {
        self.ownership.verdict = StoreOwnershipVerdict::Unrecognised;
        self.restart_check(if self.has_caught_up() {
            StartupPhase::Checking { after: None }
        } else {
            StartupPhase::Replaying { needs_check: true }
        });
        self.begin_inquiry(effects);
    }

    pub(super) fn claimed(&mut self, effects: &mut Effects<Block, Waiter>) {
        if self.ownership.is_unrecognised() {
            self.begin_inquiry(effects);
        }
        self.unsettle_all_reads();
        self.ownership.verdict = StoreOwnershipVerdict::Recognised;
        self.removals.request_scan();
    }

    /// Whether to label the store as the member's own now. An unrecognised store is claimed once it has every block.
    /// The original volume, mounted again after a run without it, is claimed once its possibly torn copies have been
    /// saved as missing.
    pub(super) fn is_claim_due(&self) -> bool {
        let may_claim = self.ownership.is_recognised() || self.without_durable_copy() == Some(0);
        self.ownership.may_have_torn_copies() && self.startup == StartupPhase::Ready && may_claim
    }
}
