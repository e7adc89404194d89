//! Messages between the exchanges of different nodes.
//!
//! Small messages ([`ExchangeMessage`]) go over the control lane and may be lost; payloads go over the bulk lane,
//! preceded by a [`BulkTransferHeader`]. The sender is responsible for versions and encoding. No content is trusted:
//! the receiving node checks payloads against their multihashes, and a receipt must match the id of a push.

use blockraft_blocks::Multihash;
use blockraft_types::{BodyDigest, LogIndex, RemoteRequestId};
use serde::{Deserialize, Serialize};

use crate::payloads::manifest::{ChunkContinuation, SnapshotManifest};

/// A message for the control lane.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExchangeMessage {
    /// The sender has started pushing a payload over the bulk lane.
    PushBegun(PayloadPushAnnouncement),
    /// The result of a push.
    Receipt(PayloadPushReceipt),
    /// A request for a payload.
    Fetch(PayloadRequest),
    /// The response to a fetch that the peer can't serve.
    Missing(PayloadMissingResponse),
    /// A member far behind asks for a snapshot.
    SnapshotWanted(SnapshotExportRequest),
    /// A snapshot is ready for export.
    ExportOpened(SnapshotExportResponse),
    /// The receiver of a snapshot requests the next chunk.
    ChunkWanted(SnapshotChunkRequest),
    /// The requested snapshot export doesn't exist, or was closed. The receiver should ask for a new snapshot.
    ExportGone(RemoteRequestId),
    /// The receiver no longer needs the snapshot.
    ExportClosed(RemoteRequestId),
    /// The receiver is making progress with the snapshot or with the log after the snapshot.
    ExportNeeded(SnapshotExportKeepAlive),
}

/// Asks the exporting node to keep its log, so that the receiver can continue from the snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotExportKeepAlive {
    /// The id of the snapshot export.
    pub export: RemoteRequestId,
    /// The exporting node must keep the log entries after this index. During the import, this is the last entry covered
    /// by the snapshot; after the installation, the last durable entry of the receiver's log.
    pub after: LogIndex,
}

/// Asks for a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotExportRequest {
    /// Identifies the request.
    pub ticket: RemoteRequestId,
    /// The minimum log index that the snapshot must cover.
    pub least: LogIndex,
}

/// The response to [`SnapshotExportRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotExportResponse {
    /// The id of the request that this responds to.
    pub ticket: RemoteRequestId,
    /// The id that the sender assigned to the snapshot export.
    pub export: RemoteRequestId,
    /// The manifest of the snapshot.
    pub manifest: SnapshotManifest,
}

/// Requests the chunk of a snapshot that follows a given multihash.
///
/// The response comes over the bulk lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotChunkRequest {
    /// The id of the snapshot export.
    pub export: RemoteRequestId,
    /// The last multihash already received; `None` for the first chunk.
    pub after: Option<Multihash>,
}

/// Announces a payload on its way, so that the receiver doesn't fetch the same bytes meanwhile.
///
/// Every push is announced at its start: even bytes that the transport has delivered may still be awaiting verification
/// when their log entry arrives. An announcement may arrive after its payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PayloadPushAnnouncement {
    /// The id of the push.
    pub ticket: RemoteRequestId,
    /// The block.
    pub name: Multihash,
    /// The length in bytes.
    pub length: u32,
}

/// The response to a push.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PayloadPushReceipt {
    /// The id of the push that this responds to.
    pub ticket: RemoteRequestId,
    /// The block.
    pub name: Multihash,
    /// The length in bytes.
    pub length: u32,
    /// Whether the receiver stored the payload.
    pub verdict: PayloadPushResult,
}

/// The result of a push at the receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PayloadPushResult {
    /// The receiver has stored the payload durably.
    Durable,
    /// The payload was not kept.
    Refused(PayloadRefusalReason),
}

/// Why a receiver didn't keep a payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PayloadRefusalReason {
    /// The receiver has no capacity for the payload at the moment; try again later.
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
    /// The expected length of the payload, in bytes.
    pub length: u32,
}

/// The response to a fetch that can't be served.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PayloadMissingResponse {
    /// The id of the fetch request that this responds to.
    pub ticket: RemoteRequestId,
    /// The multihash of the requested block.
    pub name: Multihash,
    /// Why the payload can't be sent.
    pub reason: PayloadMissingReason,
}

/// Why a fetch isn't served.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PayloadMissingReason {
    /// The node has no durable copy.
    Absent,
    /// The node's copy doesn't match its multihash.
    Damaged,
    /// The peer is already serving too many payloads. The requester should retry later.
    Busy,
}

/// The header before a payload on the bulk lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BulkTransferHeader {
    /// A payload to be stored by the receiver, acknowledged by a [`PayloadPushReceipt`].
    Push {
        /// The id of the push.
        ticket: RemoteRequestId,
        /// The multihash that the payload must match.
        name: Multihash,
    },
    /// A payload requested by the receiver.
    Fetched {
        /// The id of the [`PayloadRequest`].
        ticket: RemoteRequestId,
        /// The multihash that the payload must match.
        name: Multihash,
    },
    /// A chunk of a snapshot's block records, in multihash order.
    Chunk {
        /// The id of the snapshot export.
        export: RemoteRequestId,
        /// The last multihash of the previous chunk; `None` for the first chunk.
        after: Option<Multihash>,
        /// Whether more chunks follow.
        rest: ChunkContinuation,
        /// The expected digest of the bytes.
        digest: BodyDigest,
    },
}

impl BulkTransferHeader {
    /// Returns the multihash of the block that follows the header; `None` for a snapshot chunk. Verify the bytes
    /// against it before using them.
    #[must_use]
    pub const fn name(&self) -> Option<Multihash> {
        match self {
            Self::Push { name, .. } | Self::Fetched { name, .. } => Some(*name),
            Self::Chunk { .. } => None,
        }
    }
}
