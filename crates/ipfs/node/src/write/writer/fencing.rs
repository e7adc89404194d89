//! Refuses writes, and withholds the acknowledgements of those in flight, while the node is fenced.

use core::time::Duration;

use blockraft_node_core::member::write_error::{NotProposedReason, WriteError};
use blockraft_node_core::member::write_machine::CompletedWrite;

use crate::write::writer::CommandWriter;

impl CommandWriter {
    /// Fails if this node is superseded, or if its cluster was replaced.
    pub(super) async fn pass_fences(&self) -> Result<(), WriteError> {
        match self.removal_fence.superseded_by() {
            Some(_) => Err(SUPERSEDED),
            None => self.fence.pass().await,
        }
    }

    /// The result of a write as its caller may see it.
    pub(super) fn unless_superseded(
        &self,
        result: Result<CompletedWrite, WriteError>,
    ) -> Result<CompletedWrite, WriteError> {
        match (self.removal_fence.superseded_by(), result) {
            (Some(_), Ok(_) | Err(WriteError::Unknown { .. })) => {
                Err(WriteError::Unknown { reason: "a voter reports that this node was removed from the cluster" })
            }
            (Some(_), Err(WriteError::NotProposed { .. })) => Err(SUPERSEDED),
            (_, result) => result,
        }
    }
}

const SUPERSEDED: WriteError =
    WriteError::NotProposed { within: Duration::ZERO, reason: NotProposedReason::Superseded, leader: None };
