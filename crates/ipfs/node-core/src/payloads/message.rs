//! Messages between the exchanges of different nodes.
//!
//! Small messages ([`ExchangeMessage`]) go over the control lane and may be lost; payloads go over the bulk lane behind a
//! [`BulkHeader`]. The sender is responsible for versions and encoding. No content is trusted: the receiver's
//! shell checks payloads against their names, and receipts must match the ticket of a push.

use blockraft_blocks::Multihash;
use blockraft_types::{BodyDigest, LogIndex, RemoteTicket};
use serde::{Deserialize, Serialize};

use crate::payloads::manifest::{MoreRows, SnapshotManifest};

/// A message for the control lane.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExchangeMessage {
    /// A push has been handed to the bulk lane.
    PushBegun(PushBegun),
    /// The result of a push.
    Receipt(PushReceipt),
    /// A request for a payload.
    Fetch(PayloadRequest),
    /// The response to a fetch that fails.
    Missing(PayloadMissing),
    /// A member far behind asks for a snapshot.
    SnapshotWanted(SnapshotWanted),
    /// A snapshot is ready for export.
    ExportOpened(ExportOpened),
    /// The receiver asks for the next names.
    ChunkWanted(ChunkWanted),
    /// The snapshot doesn't exist (any more): ask for another snapshot.
    ExportGone(RemoteTicket),
    /// The receiver no longer needs the snapshot.
    ExportClosed(RemoteTicket),
    /// The receiver is making progress with the snapshot or with the log after the snapshot.
    ExportNeeded(ExportNeeded),
}

/// Asks the exporting node to keep its log, so that the receiver can continue from the snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExportNeeded {
    /// The snapshot.
    pub export: RemoteTicket,
    /// Entries after this index are needed. During the import, the last entry covered by the snapshot; after the
    /// installation, the last durable entry of the receiver's log.
    pub after: LogIndex,
}

/// Asks for a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotWanted {
    /// Identifies the request.
    pub ticket: RemoteTicket,
    /// The last entry to be covered by the snapshot.
    pub least: LogIndex,
}

/// The response to [`SnapshotWanted`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExportOpened {
    /// The ticket of the request.
    pub ticket: RemoteTicket,
    /// The snapshot's ticket at the sender.
    pub export: RemoteTicket,
    /// The manifest of the snapshot.
    pub manifest: SnapshotManifest,
}

/// Asks for the names of a snapshot after a cursor.
///
/// The response comes over the bulk lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChunkWanted {
    /// The snapshot.
    pub export: RemoteTicket,
    /// The last name already received.
    pub after: Option<Multihash>,
}

/// Announces a payload on its way, so that the receiver doesn't fetch the same bytes meanwhile.
///
/// Every push is announced at its start: bytes that the transport has delivered may still wait for the receiver's check
/// when their entry arrives. An announcement may arrive after its payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PushBegun {
    /// The push.
    pub ticket: RemoteTicket,
    /// The block.
    pub name: Multihash,
    /// The length in bytes.
    pub length: u32,
}

/// The response to a push.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PushReceipt {
    /// The ticket of the push.
    pub ticket: RemoteTicket,
    /// The block.
    pub name: Multihash,
    /// The length in bytes.
    pub length: u32,
    /// The result.
    pub verdict: PushVerdict,
}

/// The result of a push at the receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PushVerdict {
    /// The payload would survive a power cut of the receiver.
    Durable,
    /// The payload was not kept.
    Refused(RefusalReason),
}

/// Why a receiver didn't keep a payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RefusalReason {
    /// No capacity for staged payloads at the moment; try later.
    Full,
    /// The receiver's store accepts no more writes.
    Poisoned,
}

/// Asks a peer for a payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PayloadRequest {
    /// Identifies the request.
    pub ticket: RemoteTicket,
    /// The block.
    pub name: Multihash,
    /// The expected length.
    pub length: u32,
}

/// The response to a fetch that can't be served.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PayloadMissing {
    /// The ticket of the fetch.
    pub ticket: RemoteTicket,
    /// The block.
    pub name: Multihash,
    /// The reason.
    pub reason: MissingReason,
}

/// Why a fetch isn't served.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MissingReason {
    /// The node has no durable copy.
    Absent,
    /// The node's copy doesn't hash to its name.
    Damaged,
    /// Too many payloads are being served; ask again later.
    Busy,
}

/// The header before a payload on the bulk lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BulkHeader {
    /// A payload to be stored by the receiver, acknowledged by a [`PushReceipt`].
    Push {
        /// The push.
        ticket: RemoteTicket,
        /// The expected name of the payload.
        name: Multihash,
    },
    /// A payload requested by the receiver.
    Fetched {
        /// The ticket of the [`PayloadRequest`].
        ticket: RemoteTicket,
        /// The expected name of the payload.
        name: Multihash,
    },
    /// Rows of a snapshot, in the order of their names.
    Chunk {
        /// The snapshot.
        export: RemoteTicket,
        /// The last name before the rows.
        after: Option<Multihash>,
        /// Whether more rows follow.
        rest: MoreRows,
        /// The expected digest of the bytes.
        digest: BodyDigest,
    },
}

impl BulkHeader {
    /// The name of the block after the header, if any; the bytes must be checked against the name before use.
    #[must_use]
    pub const fn name(&self) -> Option<Multihash> {
        match self {
            Self::Push { name, .. } | Self::Fetched { name, .. } => Some(*name),
            Self::Chunk { .. } => None,
        }
    }
}
