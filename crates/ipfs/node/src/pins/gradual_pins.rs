//! Gradual pins: pins of DAGs of any size, set and released in many small steps.
//!
//! A step is a command in the log, so no entry takes long to apply. Between two steps a pin keeps its blocks, and the
//! next step may come from another node.

use blockraft_catalog::PinId;
use blockraft_types::Position;

/// An open gradual pin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenedPin {
    /// The id of the pin.
    pub pin: PinId,
    /// Whether a pin with the same root, mode and name existed.
    pub existed: bool,
    /// The position as of which the pin is open.
    pub position: Position,
}

/// The progress of a gradual pin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PinProgress {
    /// The pin holds all blocks of the DAG.
    Complete {
        /// The position of the last step.
        position: Position,
    },
    /// The time limit was reached. The next call, on any node, continues from here.
    GoesOn {
        /// The known blocks that the pin has yet to hold.
        wanted: u64,
        /// The position of the last step.
        position: Position,
    },
}

/// The progress of releasing a gradual pin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReleaseProgress {
    /// The pin is gone, or did not exist.
    Released {
        /// The position of the last step.
        position: Position,
    },
    /// The time limit was reached. The leader releases the remaining blocks.
    GoesOn {
        /// The position of the last step.
        position: Position,
    },
}

impl ReleaseProgress {
    /// The position of the last step.
    #[must_use]
    pub const fn position(&self) -> Position {
        match self {
            Self::Released { position } | Self::GoesOn { position } => *position,
        }
    }
}
