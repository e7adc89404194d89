//! The replicated number that says which commands and rules a cluster uses.

use serde::{Deserialize, Serialize};

/// The commands and rules that all members know. The version is raised by a log entry, and never decreases.
///
/// Stored logs are replayed under the rules of the version that was current at each entry. The order of the variants is
/// part of the batch format: add new variants at the end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ClusterVersion {
    /// The version of a log without request commands.
    #[default]
    Initial = 4,
    /// Request commands, shared holds and buckets.
    Requests = 6,
    /// Owners, expiry, the pin index, cluster settings and catalog comparison.
    Upkeep = 7,
    /// Pin updates, upload records, and the current accounting of usage.
    Hosting = 8,
    /// Named denylists, and denylists that are stored as files.
    Denylists = 9,
}

impl ClusterVersion {
    /// The version of this release.
    pub const NEWEST: Self = Self::Denylists;
}
