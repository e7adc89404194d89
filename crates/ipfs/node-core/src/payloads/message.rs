//! Messages between the exchanges of different nodes.
//!
//! Small messages ([`ExchangeMessage`]) go over the control lane and may be lost; payloads go over the bulk lane behind a
//! [`BulkTransferHeader`]. The sender is responsible for versions and encoding. No content is trusted: the receiver's
//! shell checks payloads against their names, and receipts must match the ticket of a push.

use blockraft_blocks::Multihash;
use blockraft_types::{BodyDigest, LogIndex, RemoteRequestId};
use serde::{Deserialize, Serialize};

use crate::payloads::manifest::{ChunkContinuation, SnapshotManifest};

/// A message for the control lane.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExchangeMessage {
    /// A push has been handed to the bulk lane.
    PushBegun(PayloadPushAnnouncement),
    /// The result of a push.
    Receipt(PayloadPushReceipt),
    /// A request for a payload.
    Fetch(PayloadRequest),
    /// The response to a fetch that fails.
    Missing(PayloadMissingResponse),
    /// A member far behind asks for a snapshot.
    SnapshotWanted(SnapshotExportRequest),
    /// A snapshot is ready for export.
    ExportOpened(SnapshotExportResponse),
    /// The receiver asks for the next names.
    ChunkWanted(SnapshotChunkRequest),
    /// The snapshot doesn't exist (any more): ask for another snapshot.
    ExportGone(RemoteRequestId),
    /// The receiver no longer needs the snapshot.
    ExportClosed(RemoteRequestId),
    /// The receiver is making progress with the snapshot or with the log after the snapshot.
    ExportNeeded(SnapshotExportKeepAlive),
}

/// Asks the exporting node to keep its log, so that the receiver can continue from the snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotExportKeepAlive {
    /// The snapshot.
    pub export: RemoteRequestId,
    /// Entries after this index are needed. During the import, the last entry covered by the snapshot; after the
    /// installation, the last durable entry of the receiver's log.
    pub after: LogIndex,
}

/// Asks for a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotExportRequest {
    /// Identifies the request.
    pub ticket: RemoteRequestId,
    /// The last entry to be covered by the snapshot.
    pub least: LogIndex,
}

/// The response to [`SnapshotExportRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotExportResponse {
    /// The ticket of the request.
    pub ticket: RemoteRequestId,
    /// The snapshot's ticket at the sender.
    pub export: RemoteRequestId,
    /// The manifest of the snapshot.
    pub manifest: SnapshotManifest,
}

/// Asks for the names of a snapshot after a cursor.
///
/// The response comes over the bulk lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotChunkRequest {
    /// The snapshot.
    pub export: RemoteRequestId,
    /// The last name already received.
    pub after: Option<Multihash>,
}

/// Announces a payload on its way, so that the receiver doesn't fetch the same bytes meanwhile.
///
/// Every push is announced at its start: bytes that the transport has delivered may still wait for the receiver's check
/// when their entry arrives. An announcement may arrive after its payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PayloadPushAnnouncement {
    /// The push.
    pub ticket: RemoteRequestId,
    /// The block.
    pub name: Multihash,
    /// The length in bytes.
    pub length: u32,
}

/// The response to a push.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PayloadPushReceipt {
    /// The ticket of the push.
    pub ticket: RemoteRequestId,
    /// The block.
    pub name: Multihash,
    /// The length in bytes.
    pub length: u32,
    /// The result.
    pub verdict: PayloadPushResult,
}

/// The result of a push at the receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PayloadPushResult {
    /// The payload would survive a power cut of the receiver.
    Durable,
    /// The payload was not kept.
    Refused(PayloadRefusalReason),
}

/// Why a receiver didn't keep a payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PayloadRefusalReason {
    /// No capacity for staged payloads at the moment; try later.
    Full,
    /// The receiver's store accepts no more writes.
    Poisoned,
}

/// Asks a peer for a payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PayloadRequest {
    /// Identifies the request.
    pub ticket: RemoteRequestId,
    /// The block.
    pub name: Multihash,
    /// The expected length.
    pub length: u32,
}

/// The response to a fetch that can't be served.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PayloadMissingResponse {
    /// The ticket of the fetch.
    pub ticket: RemoteRequestId,
    /// The block.
    pub name: Multihash,
    /// The reason.
    pub reason: PayloadMissingReason,
}

/// Why a fetch isn't served.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PayloadMissingReason {
    /// The node has no durable copy.
    Absent,
    /// The node's copy doesn't hash to its name.
    Damaged,
    /// Too many payloads are being served; ask again later.
    Busy,
}

/// The header before a payload on the bulk lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BulkTransferHeader {
    /// A payload to be stored by the receiver, acknowledged by a [`PayloadPushReceipt`].
    Push {
        /// The push.
        ticket: RemoteRequestId,
        /// The expected name of the payload.
        name: Multihash,
    },
    /// A payload requested by the receiver.
    Fetched {
        /// The ticket of the [`PayloadRequest`].
        ticket: RemoteRequestId,
        /// The expected name of the payload.
        name: Multihash,
    },
    /// Rows of a snapshot, in the order of their names.
    Chunk {
        /// The snapshot.
        export: RemoteRequestId,
        /// The last name before the rows.
        after: Option<Multihash>,
        /// Whether more rows follow.
        rest: ChunkContinuation,
        /// The expected digest of the bytes.
        digest: BodyDigest,
    },
}

impl BulkTransferHeader {
    /// The name of the block after the header, if any; the bytes must be checked against the name before use.
    #[must_use]
    pub const fn name(&self) -> Option<Multihash> {
        match self {
            Self::Push { name, .. } | Self::Fetched { name, .. } => Some(*name),
            Self::Chunk { .. } => None,
        }
    }
}
