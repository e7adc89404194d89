//! Refuses writes, and withholds the acknowledgements of those in flight, while the node is fenced.

use core::time::Duration;

use blockraft_node_core::member::write_error::{NotProposedReason, WriteError};
use blockraft_node_core::member::write_machine::CompletedWrite;

use crate::write::writer::CommandWriter;

impl CommandWriter {
    /// Fails if this node has been removed from the cluster, or if another cluster has taken over the bucket.
    pub(super) async fn pass_fences(&self) -> Result<(), WriteError> {
        match self.removal_fence.superseded_by() {
            Some(_) => Err(SUPERSEDED),
            None => self.fence.pass().await,
        }
    }

    /// Passes on the result of a write, unless this node has been removed from the cluster. In that case a success is
    /// reported as an unknown outcome.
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
