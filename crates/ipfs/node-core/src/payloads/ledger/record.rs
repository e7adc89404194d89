//! A block as tracked by the ledger: state, leases and waiters.

use blockraft_types::{LogIndex, NodeId, RemoteTicket};
use smallvec::SmallVec;

use crate::payloads::effect::{Space, StoreIntent};
use crate::payloads::inline::InlinePlace;
use crate::payloads::ledger::schedule::Due;
use crate::payloads::ledger::staging::Charge;
use crate::payloads::status::LeaseCounts;
use crate::payloads::ticket::CheckTicket;

/// The purpose of a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holder {
    /// A put or a proposal.
    Proposer,
    /// An entry held or admitted by the gate.
    Gate,
    /// A read.
    Reader,
    /// An import or a transfer of a snapshot.
    Transfer,
}

/// The component waiting for a payload to be durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Waiter {
    /// The dissemination of a put at this node.
    Put,
    /// A peer waiting for the receipt of a push.
    Receipt { to: NodeId, ticket: RemoteTicket },
    /// An inlined body of an entry.
    Inline(InlinePlace),
    /// A fetch or a repair.
    Fetch,
    /// A write that only tests for room.
    Probe,
}

#[derive(Debug)]
pub(super) struct Record<P> {
    pub(super) state: State,
    pub(super) length: u32,
    pub(super) leases: LeaseCounts,
    pub(super) log_entries: u32,
    pub(super) row: Row,
    /// The delete entry that must be compacted before the block may be reclaimed.
    pub(super) held_until: LogIndex,
    pub(super) staged_since: Option<u64>,
    /// Before this tick, a durable copy counts as intact. Later, the store must compare the copy with a new payload.
    pub(super) trusted_until: u64,
    pub(super) grace: Grace,
    /// Bytes may exist without an answer from the store: an entry named the block, or a write failed half-way.
    pub(super) is_suspected: bool,
    /// The payload to write after the current operation. Boxed, since it is rare and would enlarge every record.
    pub(super) again: Option<Box<(P, StoreIntent)>>,
    pub(super) waiters: SmallVec<Waiter, 1>,
    pub(super) check: Option<CheckTicket>,
    pub(super) due: Option<Due>,
    /// Set while the block is staged.
    pub(super) charge: Option<Charge>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Unknown,
    Statting,
    Storing(StoreIntent, Space),
    Durable,
    Absent,
    Damaged,
    Reclaiming,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Row {
    Unknown,
    Visible,
    Absent,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Grace {
    /// The grace period, or only the minimum age for an eviction if the block is surplus.
    Granted,
    /// The grace period, even if the block is surplus. A node that catches up may be about to need the orphans in its store.
    Orphan,
    /// Evicted, because the space is needed.
    Forfeited,
}

impl<P> Record<P> {
    pub(super) fn new() -> Self {
        Self {
            state: State::Unknown,
            length: 0,
            leases: LeaseCounts { proposer: 0, gate: 0, reader: 0, transfer: 0 },
            log_entries: 0,
            row: Row::Unknown,
            held_until: LogIndex::ZERO,
            staged_since: None,
            trusted_until: 0,
            grace: Grace::Granted,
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
        self.grace == Grace::Granted && self.charge == Some(Charge::Surplus)
    }

    /// How the next write treats an existing copy: a copy known to be damaged is overwritten.
    pub(super) fn intent(&self) -> StoreIntent {
        if self.state == State::Damaged { StoreIntent::Replace } else { StoreIntent::Keep }
    }
}

pub(super) const fn count(leases: &mut LeaseCounts, holder: Holder) -> &mut u64 {
    match holder {
        Holder::Proposer => &mut leases.proposer,
        Holder::Gate => &mut leases.gate,
        Holder::Reader => &mut leases.reader,
        Holder::Transfer => &mut leases.transfer,
    }
}
