//! The replicated number that says which commands and rules a cluster uses.

use serde::{Deserialize, Serialize};

/// The commands and rules that all members know. The version rises through the log, and never falls.
///
/// The number is that of the newest batches which the version allows. The order of the variants belongs to the format
/// of a batch: new variants come last.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ClusterVersion {
    /// Members may run releases before 0.2.0.
    #[default]
    Initial = 4,
    /// All members run 0.2.0 or later.
    Requests = 6,
    /// All members run 0.3.0 or later.
    Upkeep = 7,
    /// All members run 0.4.0 or later.
    Hosting = 8,
    /// All members apply named denylists, and denylists that are stored as files.
    Denylists = 9,
}

impl ClusterVersion {
    /// The version of this release.
    pub const NEWEST: Self = Self::Denylists;
}
