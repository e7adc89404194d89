//! Numbers to match a later event with an earlier request, unique while the process runs.

/// A put requested by a client.
///
/// The node chooses the number and never reuses it while the process runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PutId(pub u64);

/// A proposal waiting for its payloads.
///
/// The node chooses the number and never reuses it while the process runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PendingProposalId(pub u64);

/// A read of a payload for a peer.
///
/// The exchange chooses the number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PeerReadId(pub u64);

/// A snapshot exported to a peer.
///
/// The exchange chooses the number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SnapshotExportId(pub u64);

/// Identifies a query about catalog rows.
///
/// The exchange chooses the number, and ignores responses to outdated queries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CatalogQueryId(pub u64);
