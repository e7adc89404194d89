//! The health of a node's disk and copies.
//!
//! The format is a list of optional numbers. A later release appends numbers, which this release skips.

use blockraft_types::frames::bounded;
use serde::{Deserialize, Serialize};

/// The health of a node's disk and copies, in the node's own view.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "WireHealthNumbers", into = "WireHealthNumbers")]
#[non_exhaustive]
pub struct NodeHealth {
    /// Whether the block store takes writes.
    pub store: StoreHealth,
    /// The free bytes of the disk, including the store's reserve; `None` if the store doesn't report them in time.
    pub free_bytes: Option<u64>,
    /// Damaged or missing copies found since the node's start.
    pub damaged: u64,
    /// Damaged or missing copies that have been repaired.
    pub repaired: u64,
    /// Blocks for which no member has sent a good copy so far, counted up to 1,024.
    pub unrepairable: u64,
    /// Whether copies wait for a repair, or the node still looks for missing copies after damage.
    pub lacks_copies: bool,
    /// The end of the last full pass of the scrub, in seconds since 1970.
    pub last_scrub: Option<u64>,
    /// The number of blocks that the scrub's background pass has covered so far; `None` between passes.
    pub scrub_blocks: Option<u64>,
    /// The blocks taken from the snapshot that the node is importing; `None` without an import.
    pub snapshot_blocks: Option<u64>,
    /// Whether the node is finishing its requests in order to stop.
    pub is_shutting_down: bool,
    /// A digest of the unrepairable blocks' names; `None` without such blocks, or if the node may lack others too.
    #[doc(hidden)]
    pub unrepairable_digest: Option<u64>,
}

/// Whether a block store takes writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum StoreHealth {
    /// A state that only a later release knows.
    #[default]
    Unknown = 0,
    /// The store takes writes.
    Working = 1,
    /// A write or the check at startup found no free space, and the store has found none since.
    Full = 2,
    /// No write has completed for a while.
    Stalled = 3,
    /// A sync failed: the store takes no writes until a restart.
    Failed = 4,
}

impl StoreHealth {
    /// The state in a lower-case word.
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
