//! The status that a block store reports to its member, and through the member to its peers.

use serde::{Deserialize, Serialize};

/// Whether a member's block store has all replicated blocks. See [`PeerHealth::blocks`](crate::PeerHealth::blocks).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct BlockHealth {
    /// The number of blocks that the member has yet to verify, fetch or flush, or can't store; `None` until it has
    /// checked its store after a start.
    pub missing: Option<u64>,
    /// How many of the missing blocks no member has.
    pub lost: u64,
    /// Whether the store has refused a block for lack of space, or the volume of the block list is nearly full.
    pub is_full: bool,
}

impl BlockHealth {
    /// Whether the member has every block that any member has.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.missing == Some(self.lost)
    }
}

/// The condition of an [`ExternalStore`](crate::ExternalStore). The default is pessimistic: neither complete nor
/// recognised.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoreReport {
    /// The missing and lost blocks, and whether the store is full.
    pub health: BlockHealth,
    /// A value that changes whenever the member gets closer to having all blocks.
    pub progress: u64,
    /// Whether the store is known to be the one that the member had before, or has been accepted in its place.
    pub is_recognised: bool,
    /// The number of missing blocks that no member has found, but that aren't declared lost yet, because a member's
    /// store is unrecognised and its original store may have them.
    pub unconfirmed_losses: u64,
    /// The store's last error, for as long as that error prevents the member from having all blocks.
    pub error: Option<String>,
    /// The number of blocks in the replicated block list. This number isn't sent to peers.
    pub blocks: u64,
    /// The number of missing blocks that the member has fetched since it started. This number isn't sent to peers.
    pub repaired: u64,
}

impl StoreReport {
    /// Reassembles a peer's report from its messages. `condition` arrives separately; while it is `None`, the store is
    /// assumed to be recognised.
    pub(crate) fn of_peer(health: BlockHealth, progress: u64, condition: Option<StoreCondition>) -> Self {
        let usual = StoreCondition { is_recognised: true, unconfirmed_losses: 0, error: None };
        let StoreCondition { is_recognised, unconfirmed_losses, error } = condition.unwrap_or(usual);
        Self { health, progress, is_recognised, unconfirmed_losses, error, ..Self::default() }
    }

    pub(crate) const fn blocks(&self) -> BlockReport {
        BlockReport { health: self.health, progress: self.progress }
    }

    pub(crate) fn condition(&self) -> StoreCondition {
        StoreCondition {
            is_recognised: self.is_recognised,
            unconfirmed_losses: self.unconfirmed_losses,
            error: self.error.as_ref().map(|error| error.chars().take(ERROR_CHARS_MAX).collect()),
        }
    }

    /// Formats the store's error as a parenthesised suffix for a message. Empty if there is no error.
    pub(crate) fn error_suffix(&self) -> String {
        self.error.as_ref().map(|error| format!(" ({error})")).unwrap_or_default()
    }
}

/// The part of a [`StoreReport`] that membership changes use to check whether a member has all blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BlockReport {
    pub(crate) health: BlockHealth,
    pub(crate) progress: u64,
}

/// The part of a [`StoreReport`] that peers receive separately from the `BlockReport`. Safety doesn't depend on its
/// arrival.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoreCondition {
    pub(crate) is_recognised: bool,
    pub(crate) unconfirmed_losses: u64,
    pub(crate) error: Option<String>,
}

const ERROR_CHARS_MAX: usize = 400;
