//! A block as tracked by the ledger: state, leases and waiters.

use blockraft_types::{LogIndex, NodeId, RemoteRequestId};
use smallvec::SmallVec;

use crate::payloads::effect::{ExistingCopyPolicy, WriteSpaceAllowance};
use crate::payloads::inline::InlineBodyId;
use crate::payloads::ledger::schedule::ReclaimDeadline;
use crate::payloads::ledger::staging::StagingCharge;
use crate::payloads::status::LeaseCounts;
use crate::payloads::ticket::CatalogQueryId;

/// The kind of operation that holds a lease on a block, which prevents the block's reclamation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseHolder {
    /// The lease is held by a put or a proposal.
    Proposer,
    /// An entry that is waiting for payloads, or has been admitted but not yet appended.
    Gate,
    /// The lease is held by a read of the block.
    Reader,
    /// An import or a transfer of a snapshot.
    Transfer,
}

/// The component waiting for a payload to be durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PayloadWaiter {
    /// A put at this node, which is replicating its payload to the peers.
    Put,
    /// A peer waiting for the receipt of a push.
    Receipt { to: NodeId, ticket: RemoteRequestId },
    /// The write of a block that is inlined in an applied entry.
    Inline(InlineBodyId),
    /// A fetch of the payload from a peer, or a repair of the local copy.
    Fetch,
    /// A write that only tests for free space.
    Probe,
}

#[derive(Debug)]
pub(super) struct LedgerRecord<P> {
    pub(super) state: StorageState,
    pub(super) length: u32,
    pub(super) leases: LeaseCounts,
    pub(super) log_entries: u32,
    pub(super) row: CatalogVisibility,
    /// The index of the last log entry that deleted the block. The log must be compacted past it before the block may
    /// be reclaimed.
    pub(super) held_until: LogIndex,
    pub(super) staged_since: Option<u64>,
    /// Before this tick, a durable copy is assumed to be intact. If the same payload arrives later, the store must
    /// compare the copy with it.
    pub(super) trusted_until: u64,
    pub(super) grace: GracePeriodState,
    /// Whether the store may have bytes of the block although it hasn't reported any: a log entry referenced the block,
    /// or a write failed half-way.
    pub(super) is_suspected: bool,
    /// The payload to write once the store operation in progress on this block has ended. Boxed, since it is rare and
    /// would enlarge every record.
    pub(super) again: Option<Box<(P, ExistingCopyPolicy)>>,
    pub(super) waiters: SmallVec<PayloadWaiter, 1>,
    pub(super) check: Option<CatalogQueryId>,
    pub(super) due: Option<ReclaimDeadline>,
    /// How the block counts against the staging limits; `None` unless it is staged (stored but unreferenced).
    pub(super) charge: Option<StagingCharge>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StorageState {
    Unknown,
    Statting,
    Storing(ExistingCopyPolicy, WriteSpaceAllowance),
    Durable,
    Absent,
    Damaged,
    Reclaiming,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CatalogVisibility {
    Unknown,
    Visible,
    Absent,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GracePeriodState {
    /// The block is kept for `grace_ticks`, or only for `evict_ticks_min` if it doesn't fit within the staging limits.
    Granted,
    /// The sweep for orphans found the block in the store, but not in the catalog. It is kept for `grace_ticks` even if
    /// it doesn't fit within the staging limits, because a node that is catching up may be about to need it.
    Orphan,
    /// The block may be reclaimed at once, because its space is needed.
    Forfeited,
}

impl<P> LedgerRecord<P> {
    pub(super) fn new() -> Self {
        Self {
            state: StorageState::Unknown,
            length: 0,
            leases: LeaseCounts { proposer: 0, gate: 0, reader: 0, transfer: 0 },
            log_entries: 0,
            row: CatalogVisibility::Unknown,
            held_until: LogIndex::ZERO,
            staged_since: None,
            trusted_until: 0,
            grace: GracePeriodState::Granted,
            is_suspected: false,
            again: None,
            waiters: SmallVec::new(),
            check: None,
            due: None,
            charge: None,
        }
    }

    /// Whether the block is evicted as soon as it is old enough, because the staging area has no space for it.
    pub(super) fn awaits_eviction(&self) -> bool {
        self.grace == GracePeriodState::Granted && self.charge == Some(StagingCharge::Surplus)
    }

    /// How the next write treats an existing copy: a copy known to be damaged is overwritten.
    pub(super) fn intent(&self) -> ExistingCopyPolicy {
        if self.state == StorageState::Damaged { ExistingCopyPolicy::Replace } else { ExistingCopyPolicy::Keep }
    }
}

pub(super) const fn count(leases: &mut LeaseCounts, holder: LeaseHolder) -> &mut u64 {
    match holder {
        LeaseHolder::Proposer => &mut leases.proposer,
        LeaseHolder::Gate => &mut leases.gate,
        LeaseHolder::Reader => &mut leases.reader,
        LeaseHolder::Transfer => &mut leases.transfer,
    }
}
