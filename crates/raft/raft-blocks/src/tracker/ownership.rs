//! Decides whether the store is the member's own.
//!
//! A member writes a label into its store, and keeps that label in its [`OwnershipRecord`]. Each time the member claims
//! a store, it writes a new label. So if the member has refilled the empty mount point of an unmounted volume, that
//! outdated volume isn't recognised when it is mounted again. A store that keeps no label is recognised by its blocks.

use std::io;

use blockraft_raft::StoreAttachment;

use crate::backend::BlockStoreBackend;
use crate::key::Key;
use crate::rows::KeySet;
use crate::tracker::state::ownership::{OwnershipRecord, StoreOwnershipVerdict};
use crate::tracker::state::pending_writes::PENDING_BYTES_MAX;
use crate::tracker::state::{BlockTracker, StartupPhase};

impl<B: BlockStoreBackend> BlockTracker<B> {
    /// Attaches the tracker to a member with `record`, whose store has `label`.
    pub(crate) fn attach(&mut self, member: &StoreAttachment, record: OwnershipRecord, label: Option<&str>) {
        self.has_saved_lists = self.is_durable && !member.saves_blocks;
        // Blocks that wait to be written to the store come from the log, so their size limit must exceed the log's
        // size. The log may grow to twice `max_log_bytes`; allow twice that.
        let logged_bytes_max = usize::try_from(member.max_log_bytes.saturating_mul(4)).unwrap_or(usize::MAX);
        self.pending_writes.bytes_max = PENDING_BYTES_MAX.max(logged_bytes_max);
        self.ownership.verdict = match record.label.as_deref() {
            _ if !self.has_saved_lists => StoreOwnershipVerdict::Recognised,
            Some(expected) if label == Some(expected) => StoreOwnershipVerdict::Recognised,
            None if label.is_none() && !record.has_run_unrecognised => StoreOwnershipVerdict::Undecided,
            _ => StoreOwnershipVerdict::Unrecognised,
        };
        self.ownership.record = record;
    }

    pub(crate) const fn record(&self) -> &OwnershipRecord {
        &self.ownership.record
    }

    /// Records that `record` is now saved in the member's directory.
    pub(crate) fn recorded(&mut self, record: OwnershipRecord) {
        self.ownership.record = record;
    }

    pub(crate) const fn is_recognised(&self) -> bool {
        self.ownership.is_recognised()
    }

    pub(crate) fn is_undecided(&self) -> bool {
        self.ownership.is_undecided()
    }

    pub(crate) fn is_unrecognised(&self) -> bool {
        self.ownership.is_unrecognised()
    }

    pub(crate) const fn set_has_recognised_peer(&mut self, has_one: bool) {
        self.ownership.has_recognised_peer = has_one;
    }

    /// The ownership label that the store should have. `None` if the store has no label or isn't recognised, or if the
    /// member's saved states contain the blocks, and so don't rely on the store.
    pub(crate) fn expected_label(&self) -> Option<String> {
        self.ownership.record.label.clone().filter(|_| self.has_saved_lists && self.ownership.is_recognised())
    }

    /// Whether to identify the store by its blocks now. If the store isn't expected to have any block yet, that has to
    /// wait until the member has caught up, and so knows all listed blocks.
    pub(super) fn is_identification_due(&self) -> bool {
        let without_file = self.list.rows.count(KeySet::Missing) + self.pending_writes.count();
        self.ownership.is_undecided() && (self.has_caught_up() || without_file < self.list.count())
    }

    /// Records that the store was replaced: it has lost its label, or has none of the blocks that it should have.
    pub(crate) fn found_replaced(&mut self) {
        self.ownership.verdict = StoreOwnershipVerdict::Unrecognised;
        self.stage = if self.has_caught_up() {
            StartupPhase::Checking { after: None }
        } else {
            StartupPhase::Replaying { needs_check: true }
        };
        self.begin_inquiry();
    }

    /// Records that the member has claimed the store as its own: the store and the member's `OwnershipRecord` now have
    /// the same label.
    pub(crate) fn claimed(&mut self) {
        if self.ownership.is_unrecognised() {
            self.begin_inquiry();
        }
        self.ownership.verdict = StoreOwnershipVerdict::Recognised;
        self.removals.request_scan();
    }

    /// Whether to label the store as the member's own now. An unrecognised store is claimed once it has every block.
    /// The original volume, mounted again after a run without it, is claimed once its possibly torn copies have been
    /// saved as missing.
    pub(super) fn is_claim_due(&self) -> bool {
        let may_claim = self.ownership.is_recognised() || self.without_durable_copy() == Some(0);
        self.ownership.may_have_torn_copies() && self.stage == StartupPhase::Ready && may_claim
    }

    /// Whether the store should have the listed block `key`.
    pub(crate) fn expects_file(&self, key: &Key) -> io::Result<bool> {
        Ok(self.pending_writes.get(key).is_none() && !self.list.rows.contains(KeySet::Missing, key)?)
    }
}
