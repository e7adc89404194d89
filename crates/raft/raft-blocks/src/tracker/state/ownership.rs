//! Whether a member's block store is known to be its own.

use crate::ownership_record::OwnershipRecord;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct StoreOwnership {
    /// The record as it is saved in the member's directory.
    pub(crate) record: OwnershipRecord,
    pub(crate) verdict: StoreOwnershipVerdict,
    /// Whether a connected voter has a recognised store.
    pub(crate) has_recognised_peer: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum StoreOwnershipVerdict {
    /// The store is the member's own. This verdict also applies while no member is attached, and if the member's saved
    /// states contain the blocks themselves.
    #[default]
    Recognised,
    /// The store has no ownership label, and hasn't yet been checked for the blocks that it should have.
    Undecided,
    /// The store may not be the member's own. None of its copies counts until it is verified, and the member never
    /// confirms that it lacks a block.
    Unrecognised,
}

impl StoreOwnership {
    pub(crate) const fn is_recognised(&self) -> bool {
        matches!(self.verdict, StoreOwnershipVerdict::Recognised)
    }

    pub(crate) fn is_undecided(&self) -> bool {
        self.verdict == StoreOwnershipVerdict::Undecided
    }

    pub(crate) fn is_unrecognised(&self) -> bool {
        self.verdict == StoreOwnershipVerdict::Unrecognised
    }

    /// Whether the store may have block copies that a power cut has torn. Replaying the log normally rewrites them, but
    /// a volume that was unmounted during the replay has missed those writes.
    pub(crate) fn may_have_torn_copies(&self) -> bool {
        self.is_unrecognised() || self.record.has_run_unrecognised
    }

    pub(crate) const fn is_joining(&self) -> bool {
        self.record.is_joining
    }
}
