//! The status of a pin, derived from what the catalog says.

use blockraft_catalog::PinId;
use blockraft_node::{Node, PinInfo, PinState, ReadError};

use crate::rpc::cid_text::cid_of;

/// The states that the API knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Status {
    /// No step has looked at the pin yet.
    Queued,
    /// Steps take hold of the blocks.
    Pinning,
    /// The pin holds all blocks.
    Pinned,
    /// Blocks are missing.
    Failed {
        /// The CIDs of missing blocks, at most [`MISSING_MAX`].
        missing: Vec<String>,
    },
    /// The graph can't be pinned, whatever is uploaded.
    Unfit {
        /// For people.
        reason: String,
    },
}

impl Status {
    /// Reads the status of a pin. A complete pin costs nothing, and others a look at what is missing.
    pub(crate) async fn of(node: &Node, id: PinId, pin: &PinInfo) -> Result<Self, ReadError> {
        if pin.is_complete {
            return Ok(Self::Pinned);
        }
        Ok(match node.pin_set().state(id).await? {
            PinState::Queued => Self::Queued,
            PinState::Lacks(missing) => {
                Self::Failed { missing: missing.iter().map(|vertex| cid_of(vertex).to_string()).collect() }
            }
            // The answer describes `pin`, which was read before any later change.
            _ => Self::Pinning,
        })
    }

    pub(crate) const fn name(&self) -> &'static str {
        match self {
            Self::Queued => "queued",
            Self::Pinning => "pinning",
            Self::Pinned => "pinned",
            Self::Failed { .. } | Self::Unfit { .. } => "failed",
        }
    }

    /// Whether steps can bring the pin further.
    pub(crate) const fn goes_on(&self) -> bool {
        matches!(self, Self::Queued | Self::Pinning)
    }
}

/// All names of states.
pub(crate) const NAMES: [&str; 4] = ["queued", "pinning", "pinned", "failed"];

/// The most missing blocks that an answer names.
pub(crate) const MISSING_MAX: usize = 100;
