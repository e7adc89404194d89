//! The health of a node's disk and of its local block copies.
//!
//! It is encoded as a list of optional numbers, so that a later release can append numbers, which this release skips.

use blockraft_types::frames::bounded;
use serde::{Deserialize, Serialize};

/// The health of a node's disk and of its local block copies, as reported by the node itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "WireHealthNumbers", into = "WireHealthNumbers")]
#[non_exhaustive]
pub struct NodeHealth {
    /// Whether the block store accepts writes.
    pub store: StoreHealth,
    /// The free disk space in bytes, including the space that the block store reserves; `None` if the store doesn't
    /// report it in time.
    pub free_bytes: Option<u64>,
    /// The number of damaged or missing block copies found since the node started.
    pub damaged: u64,
    /// The number of damaged or missing block copies that have been repaired.
    pub repaired: u64,
    /// The number of blocks for which no member has supplied an intact copy so far, capped at 1,024.
    pub unrepairable: u64,
    /// Whether the node may be missing block copies: some await repair, or the node is still searching for missing ones
    /// after damage.
    pub lacks_copies: bool,
    /// The end of the last full pass of the scrub, in seconds since 1970.
    pub last_scrub: Option<u64>,
    /// The number of blocks that the current background scrub pass has checked; `None` between passes.
    pub scrub_blocks: Option<u64>,
    /// The number of blocks received so far from the snapshot that the node is installing; `None` if it isn't
    /// installing one.
    pub snapshot_blocks: Option<u64>,
    /// Whether the node is finishing its requests in order to stop.
    pub is_shutting_down: bool,
    /// A digest of the multihashes of the unrepairable blocks; `None` if there are none, or if the node may be missing
    /// other blocks too.
    #[doc(hidden)]
    pub unrepairable_digest: Option<u64>,
}

/// Whether a block store accepts writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum StoreHealth {
    /// A state that only a later release knows.
    #[default]
    Unknown = 0,
    /// The store accepts writes.
    Working = 1,
    /// The disk is full: a write or the startup check found no free space, and none has become available since.
    Full = 2,
    /// No write has completed for a while.
    Stalled = 3,
    /// A sync failed: the store rejects writes until the node restarts.
    Failed = 4,
}

impl StoreHealth {
    /// Returns the state's name in lower case.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Working => "working",
            Self::Full => "full",
            Self::Stalled => "stalled",
            Self::Failed => "failed",
        }
    }
}

#[derive(Serialize, Deserialize)]
struct WireHealthNumbers(#[serde(deserialize_with = "bounded::vec::<_, _, NUMBERS_MAX>")] Vec<Option<u64>>);

impl From<NodeHealth> for WireHealthNumbers {
    fn from(health: NodeHealth) -> Self {
        let mut numbers = vec![
            Some(health.store as u64),
            health.free_bytes,
            Some(health.damaged),
            Some(health.repaired),
            Some(health.unrepairable),
            Some(health.lacks_copies.into()),
            health.last_scrub,
            health.scrub_blocks,
            health.snapshot_blocks,
        ];
        let later = [health.is_shutting_down.then_some(1), health.unrepairable_digest];
        numbers.extend(later.iter().take(later.iter().rposition(Option::is_some).map_or(0, |last| last + 1)));
        Self(numbers)
    }
}

impl From<WireHealthNumbers> for NodeHealth {
    fn from(WireHealthNumbers(numbers): WireHealthNumbers) -> Self {
        let at = |index: usize| numbers.get(index).copied().flatten();
        let stores = [StoreHealth::Working, StoreHealth::Full, StoreHealth::Stalled, StoreHealth::Failed];
        Self {
            store: stores.into_iter().find(|store| Some(*store as u64) == at(0)).unwrap_or_default(),
            free_bytes: at(1),
            damaged: at(2).unwrap_or(0),
            repaired: at(3).unwrap_or(0),
            unrepairable: at(4).unwrap_or(0),
            lacks_copies: at(5) != Some(0),
            last_scrub: at(6),
            scrub_blocks: at(7),
            snapshot_blocks: at(8),
            is_shutting_down: at(9) == Some(1),
            unrepairable_digest: at(10),
        }
    }
}

const NUMBERS_MAX: usize = 128;
