//! The cluster version: a replicated number that selects which commands and rules a cluster uses.

use serde::{Deserialize, Serialize};

/// The set of commands and rules that all members support. The version is raised by a log entry, and never decreases.
///
/// Stored logs are replayed under the rules of the version that was current at each entry. The order of the variants is
/// part of the batch format: add new variants at the end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ClusterVersion {
    /// The version of a cluster whose log contains no `RequestCommand` yet.
    #[default]
    Initial = 4,
    /// Adds `RequestCommand`, sharing of DAG nodes between pins, and tiered storage.
    Requests = 6,
    /// Adds owners, pin expiry, the pin index, cluster settings and the comparison of catalogs between members.
    Upkeep = 7,
    /// Adds pin updates, upload records, and the current rules for computing an owner's storage usage.
    Hosting = 8,
    /// Adds named denylists, and denylists that are stored as files.
    Denylists = 9,
}

impl ClusterVersion {
    /// The highest cluster version that this release supports.
    pub const NEWEST: Self = Self::Denylists;
}
