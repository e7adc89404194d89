//! Gradual pins: pins of DAGs of any size, set and released in many small steps.
//!
//! A step is a command in the log, so no entry takes long to apply. Between two steps a pin keeps its blocks, and the
//! next step may come from another node.

use blockraft_catalog::PinId;
use blockraft_types::Position;

/// The result of creating a gradual pin, or of finding that it exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenedPin {
    /// The id of the pin.
    pub pin: PinId,
    /// Whether a pin with the same root, mode and name existed.
    pub existed: bool,
    /// A log position at which the pin exists.
    pub position: Position,
}

/// The progress of a gradual pin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PinProgress {
    /// The pin holds all blocks of the DAG.
    Complete {
        /// The log position of the last pinning step.
        position: Position,
    },
    /// The call reached its time limit before the pin was complete. The next call, on any node, continues from here.
    GoesOn {
        /// The number of blocks that have been discovered but aren't pinned yet.
        wanted: u64,
        /// The log position of the last pinning step.
        position: Position,
    },
}

/// The progress of releasing a gradual pin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReleaseProgress {
    /// The pin is gone, or did not exist.
    Released {
        /// The log position of the last release step.
        position: Position,
    },
    /// The call reached its time limit before all blocks were released. The leader releases the remaining blocks.
    GoesOn {
        /// The log position of the last release step.
        position: Position,
    },
}

impl ReleaseProgress {
    /// The log position of the last release step.
    #[must_use]
    pub const fn position(&self) -> Position {
        match self {
            Self::Released { position } | Self::GoesOn { position } => *position,
        }
    }
}
