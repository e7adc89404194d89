//! The status of a pin, derived from what the catalog says.

use std::error::Error;

use blockraft_catalog::PinId;
use blockraft_node::{Consistency, Node, PinError, PinInfo, PinState, ReadError};

use crate::fetching::awaited;
use crate::rpc::cid_text::cid_of;

#[cfg(test)]
mod tests;

/// The states that the API knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PinningStatus {
    /// No pinning step has processed the pin yet.
    Queued,
    /// The pin is being extended over its blocks, step by step.
    Pinning,
    /// The pin holds all blocks.
    Pinned,
    /// Blocks are missing, and nobody fetches them.
    Failed {
        /// The CIDs of missing blocks, at most [`MISSING_MAX`].
        missing: Vec<String>,
    },
    /// The pin holds all blocks, but some have no good copy.
    Lost {
        /// The CIDs of lost blocks, at most [`MISSING_MAX`].
        missing: Vec<String>,
    },
    /// A member is fetching the missing blocks and performing the pinning steps, or is about to.
    Fetching {
        /// Whether the fetch, or the first pinning step, has yet to start. If so, the API reports `queued` instead of
        /// `pinning`.
        is_queued: bool,
        missing: Vec<String>,
        /// A text that names a missing block and the peers that were asked for it, if known.
        awaited: Option<String>,
    },
    /// The fetch has ended without all blocks.
    FetchFailed {
        /// Why the fetch failed, and which peers were asked.
        reason: String,
        /// The CIDs of missing blocks; empty if the blocks have arrived since the fetch ended.
        missing: Vec<String>,
    },
    /// The DAG can't be pinned, whatever is uploaded: it is malformed, or exceeds a limit or the owner's quota.
    Unfit {
        /// A human-readable reason.
        reason: String,
    },
}

impl PinningStatus {
    /// Reads the status of a pin. For a complete pin, this needs no further read unless some block is lost.
    ///
    /// The replica must be at least as up to date as `pin`. `now` is in milliseconds since 1970.
    pub(crate) async fn of(node: &Node, id: PinId, pin: &PinInfo, now: u64) -> Result<Self, ReadError> {
        if pin.is_complete {
            let lost = node.lost_blocks_of_pin(id, MISSING_MAX).await?;
            let missing: Vec<String> = lost.iter().map(|dag_node| cid_of(dag_node).to_string()).collect();
            return Ok(if missing.is_empty() { Self::Pinned } else { Self::Lost { missing } });
        }
        // Read the fetch record before the pin's state. The record is deleted when the pin completes, so in the
        // opposite order a pin that completes in between would appear to have failed.
        let fetch = node.pin_set().fetch_state(id, Consistency::Local).await?;
        let (is_queued, lacking) = match node.pin_set().state(id).await? {
            PinState::Queued => (true, Vec::new()),
            PinState::Pinning => (false, Vec::new()),
            PinState::OverQuota => return Ok(Self::Unfit { reason: node.pin_set().quota_refusal(id).await? }),
            PinState::Lacks(lacking) => (false, lacking),
            // The pin has changed since `pin` was read. The response describes `pin`, so report it as still pinning.
            _ => return Ok(Self::Pinning),
        };
        let missing: Vec<String> = lacking.iter().map(|dag_node| cid_of(dag_node).to_string()).collect();
        let is_new = || pin.ordered_at().is_some_and(|ordered| ordered.abs_diff(now) < NEW_MILLISECONDS);
        Ok(match fetch {
            Some(fetch) if fetch.node.is_some() => {
                Self::Fetching { is_queued, missing, awaited: awaited(&fetch, &lacking) }
            }
            Some(fetch) => Self::FetchFailed { reason: fetch.details().unwrap_or_default(), missing },
            // Report a new pin as queued, not failed: its fetch is recorded only after the pin, and clients treat
            // `failed` as final.
            None if !missing.is_empty() && node.fetches() && is_new() => {
                Self::Fetching { is_queued: true, missing, awaited: None }
            }
            None if !missing.is_empty() => Self::Failed { missing },
            None if is_queued => Self::Queued,
            None => node.pin_set().defect(id).await.as_ref().map_or(Self::Pinning, Self::unfit),
        })
    }

    pub(crate) fn unfit(error: &PinError) -> Self {
        let source = error.source().map(|source| format!(": {source}")).unwrap_or_default();
        Self::Unfit { reason: format!("{error}{source}") }
    }

    pub(crate) const fn name(&self) -> &'static str {
        match self {
            Self::Queued | Self::Fetching { is_queued: true, .. } => "queued",
            Self::Pinning | Self::Fetching { is_queued: false, .. } => "pinning",
            Self::Pinned => "pinned",
            Self::Failed { .. } | Self::Lost { .. } | Self::FetchFailed { .. } | Self::Unfit { .. } => "failed",
        }
    }

    /// Whether pinning steps can make progress, and no fetch is performing them.
    pub(crate) const fn is_unfinished(&self) -> bool {
        match self {
            Self::Queued | Self::Pinning => true,
            Self::FetchFailed { missing, .. } => missing.is_empty(),
            Self::Pinned | Self::Failed { .. } | Self::Lost { .. } | Self::Fetching { .. } | Self::Unfit { .. } => {
                false
            }
        }
    }
}

/// The names of all pin statuses in the API.
pub(crate) const NAMES: [&str; 4] = ["queued", "pinning", "pinned", "failed"];

/// The maximum number of missing blocks that a response lists.
pub(crate) const MISSING_MAX: usize = 100;

/// How long a new pin without a fetch record is reported as queued. Applies in both directions, since the clock of the
/// node that received the request may be ahead or behind.
const NEW_MILLISECONDS: u64 = 10_000;
