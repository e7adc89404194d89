//! Proofs of durability: the log store gets a ticket with each write batch, and exchanges it for a receipt once the
//! batch is durable.
//!
//! These types enforce "persist before reply": data that must wait for the disk can be accessed only with the batch's
//! receipt.

use serde::{Deserialize, Serialize};

use crate::id::GroupId;

/// The sequence number of a batch of log writes. Each group's Raft core numbers its batches from 1 after every start.
///
/// Batches of a group become durable in ascending order, so a receipt covers all earlier batches.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PersistBatchNumber(pub u64);

/// A token that is passed to the log store with a write batch. The store exchanges it for a receipt once the batch is
/// durable.
///
/// Tickets can't be copied: a batch has exactly one receipt.
#[derive(Debug, PartialEq, Eq, Hash)]
#[must_use = "the core waits for the receipt of every ticket that it hands out"]
pub struct PersistTicket {
    group: GroupId,
    number: PersistBatchNumber,
}

/// The proof that a batch and all earlier batches are durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PersistReceipt {
    group: GroupId,
    number: PersistBatchNumber,
}

impl PersistTicket {
    /// Creates the ticket for a batch.
    ///
    /// Only the Raft core calls this function, never a log store.
    pub const fn new(group: GroupId, number: PersistBatchNumber) -> Self {
        Self { group, number }
    }

    /// The group of the batch.
    #[must_use]
    pub const fn group(&self) -> GroupId {
        self.group
    }

    /// The batch's number.
    #[must_use]
    pub const fn number(&self) -> PersistBatchNumber {
        self.number
    }

    /// Turns the ticket into the receipt.
    ///
    /// Call it once the batch would survive a power cut, never before.
    #[must_use]
    pub const fn redeem(self) -> PersistReceipt {
        PersistReceipt { group: self.group, number: self.number }
    }
}

impl PersistReceipt {
    /// The group of the durable batch.
    #[must_use]
    pub const fn group(&self) -> GroupId {
        self.group
    }

    /// The last durable batch; all earlier batches are durable too.
    #[must_use]
    pub const fn number(&self) -> PersistBatchNumber {
        self.number
    }
}
