//! Ids that match a later event to an earlier request. They are unique within one run of the process.

/// Identifies a put requested by a client.
///
/// The node chooses the number and never reuses it while the process runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PutId(pub u64);

/// Identifies a proposal waiting for its payloads.
///
/// The node chooses the number and never reuses it while the process runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PendingProposalId(pub u64);

/// Identifies a read of a payload for a peer.
///
/// The exchange chooses the number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PeerReadId(pub u64);

/// Identifies a snapshot exported to a peer.
///
/// The exchange chooses the number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SnapshotExportId(pub u64);

/// Identifies a query that looks up blocks in the catalog.
///
/// The exchange chooses the number, and ignores responses to outdated queries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CatalogQueryId(pub u64);
