//! Gradual pins: pins of graphs of any size, set and released in many small steps.
//!
//! A step is a command in the log, so no entry takes long to apply. Between two steps a pin keeps its blocks, and the
//! next step may come from another node.

use core::time::Duration;

use blockraft_blocks::Multihash;
use blockraft_catalog::{
    GradualPin, GraphCommand, GraphOutcome, Hold, Lack, ListedPin, Missing, PinCursor, PinId, PinPage, Vertex,
};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::write_error::WriteError;
use blockraft_types::Position;
use futures::future::BoxFuture;
use tokio::time::Instant;

use crate::answer::Answer;
use crate::node::Node;
use crate::pins::graph::{MISSING_MAX, PinError, unread};
use crate::read::read_error::ReadError;
use crate::write::once::foreign_outcome;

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

/// How far a gradual pin has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PinProgress {
    /// The pin holds all blocks of the graph.
    Complete {
        /// The position of the last step.
        position: Position,
    },
    /// The time is over. The next call goes on from there, at any node.
    GoesOn {
        /// The known blocks that the pin has yet to hold.
        wanted: u64,
        /// The position of the last step.
        position: Position,
    },
}

/// How far the release of a gradual pin has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReleaseProgress {
    /// The pin is gone, or did not exist.
    Released {
        /// The position of the last step.
        position: Position,
    },
    /// The time is over. The leader gives the rest of the blocks back.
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

impl Node {
    /// Carries out a command for gradual pins or references.
    pub(crate) async fn graph_command(&self, command: GraphCommand) -> Result<(GraphOutcome, Position), WriteError> {
        let done = self.shared.writer.run(command).await?;
        let position = done.settled.position;
        self.shared.reader.freshness.returned(position);
        done.graph.map(|outcome| (outcome, position)).ok_or_else(foreign_outcome)
    }

    /// Lets a pin take hold of its blocks, for about `time_max` and one step at least.
    ///
    /// Missing links are read from the blocks and recorded.
    ///
    /// # Errors
    /// See [`PinError`]. The pin keeps what it holds. After [`Incomplete`](PinError::Incomplete), put the missing blocks
    /// and call again.
    pub async fn advance_pin(&self, pin: PinId, time_max: Duration) -> Result<PinProgress, PinError> {
        self.advance_reading(pin, time_max, READ_TIME_MAX).await
    }

    /// Like [`advance_pin`](Self::advance_pin). A stuck pin takes the next step after `read_time_max`, as soon as the
    /// links of one more block are recorded.
    pub(crate) fn advance_reading(
        &self,
        pin: PinId,
        time_max: Duration,
        read_time_max: Duration,
    ) -> BoxFuture<'_, Result<PinProgress, PinError>> {
        Box::pin(async move {
            let deadline = Instant::now() + time_max;
            loop {
                let (outcome, position) = self.graph_command(GraphCommand::AdvancePin { pin }).await?;
                let wanted = match outcome {
                    GraphOutcome::PinComplete => {
                        let position = Box::pin(self.measure_pin(pin, position, MEASURE_TIME_MAX)).await;
                        return Ok(PinProgress::Complete { position });
                    }
                    GraphOutcome::PinGoesOn { wanted } => {
                        // Otherwise a step per thousand vertices would be in vain until the pin is stuck again.
                        let next = self.shared.reader.lacking_next(pin, position.index).await?;
                        self.record_below(unread(&next), Instant::now() + READ_TIME_MAX).await?;
                        wanted
                    }
                    GraphOutcome::PinStuck { lacking } => {
                        self.record_lacking(pin, position, read_time_max).await?;
                        lacking
                    }
                    GraphOutcome::PinAbsent | GraphOutcome::PinReleased => return Err(PinError::Gone { pin }),
                    GraphOutcome::OverQuota => return Err(PinError::OverQuota),
                    _ => return Err(foreign_outcome().into()),
                };
                if deadline <= Instant::now() {
                    return Ok(PinProgress::GoesOn { wanted, position });
                }
            }
        })
    }

    /// Records the links that a stuck pin lacks, for about `time_max`.
    ///
    /// # Errors
    /// [`PinError::Incomplete`] if only blocks are missing.
    async fn record_lacking(&self, pin: PinId, position: Position, time_max: Duration) -> Result<(), PinError> {
        let (mut missing, mut after, mut has_read) = (Vec::new(), None, false);
        let deadline = Instant::now() + time_max;
        loop {
            let page = self.shared.reader.lacking(pin, after, position.index).await?;
            let absent = page.items.iter().filter(|missing| missing.lack == Lack::Block);
            missing.extend(absent.take(MISSING_MAX - missing.len()));
            let unread = unread(&page.items);
            has_read |= !unread.is_empty();
            self.record_below(unread, deadline).await?;
            if has_read && deadline <= Instant::now() {
                return Ok(());
            }
            after = page.next;
            if after.is_none() {
                break;
            }
        }
        // Without anything missing, the last parts have come since the step.
        if has_read || missing.is_empty() { Ok(()) } else { Err(PinError::Incomplete { missing, position }) }
    }

    /// Begins to give back all blocks of a pin, and goes on for about `time_max`.
    ///
    /// The leader finishes a release that takes longer.
    ///
    /// # Errors
    /// See [`WriteError`]. The call may be repeated after any error.
    pub async fn release_pin(&self, pin: PinId, time_max: Duration) -> Result<ReleaseProgress, WriteError> {
        let deadline = Instant::now() + time_max;
        let mut command = GraphCommand::ReleasePin { pin };
        loop {
            let (outcome, position) = self.graph_command(command).await?;
            match outcome {
                GraphOutcome::PinAbsent | GraphOutcome::PinReleased => {
                    return Ok(ReleaseProgress::Released { position });
                }
                GraphOutcome::PinReleasing | GraphOutcome::PinGoesOn { .. } => {}
                _ => return Err(foreign_outcome()),
            }
            if deadline <= Instant::now() {
                return Ok(ReleaseProgress::GoesOn { position });
            }
            command = GraphCommand::AdvancePin { pin };
        }
    }

    /// The record of a gradual pin, with its progress; `None` after its release.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn gradual_pin(
        &self,
        pin: PinId,
        consistency: Consistency,
    ) -> Result<Answer<Option<GradualPin>>, ReadError> {
        self.shared.reader.look_up(consistency, move |rows| rows.gradual_pin(&pin)).await
    }

    /// Lists the missing blocks and links that keep a gradual pin from its completion.
    ///
    /// A pin with vertices ahead may lack more than it knows.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn missing_for_pin(
        &self,
        pin: PinId,
        after: Option<Vertex>,
        limit: usize,
        consistency: Consistency,
    ) -> Result<Answer<PinPage<Missing, Vertex>>, ReadError> {
        self.shared.reader.look_up(consistency, move |rows| rows.lacking(&pin, after, limit)).await
    }

    /// Lists all pins with their names and their progress, also pins that are being released.
    ///
    /// A page may be empty without being the last.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn all_pins(
        &self,
        after: Option<PinCursor>,
        limit: usize,
        consistency: Consistency,
    ) -> Result<Answer<PinPage<ListedPin, PinCursor>>, ReadError> {
        self.shared.reader.look_up(consistency, move |rows| rows.pins(after, limit)).await
    }

    /// Lists the gradual pins that hold a block.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn holders(
        &self,
        multihash: Multihash,
        after: Option<Hold>,
        limit: usize,
        consistency: Consistency,
    ) -> Result<Answer<PinPage<Hold, Hold>>, ReadError> {
        self.shared.reader.look_up(consistency, move |rows| rows.holders(&multihash, after, limit)).await
    }
}

/// How long links are read between two steps, so that a collector and the leader see the pin get on.
const READ_TIME_MAX: Duration = Duration::from_secs(3);

/// How long the answer waits for the size of a complete pin.
const MEASURE_TIME_MAX: Duration = Duration::from_secs(2);
