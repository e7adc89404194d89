//! Searches among pins.

use blockraft_protocol::client::{DagOperation, DagResult, PinRows, PinSearch};

use crate::pin_set::PinSet;
use crate::pins::DagError;
use crate::pool::MemberResponse;
use crate::references::check;

impl PinSet {
    /// Returns a page of the pins that match `search`, with their current owners, sizes, times and states.
    ///
    /// # Errors
    /// See [`DagError`].
    pub async fn search(&self, search: &PinSearch) -> Result<PinRows, DagError> {
        check(&search.text)?;
        match self.client.ask_dag(DagOperation::SearchPins(search.clone(), self.terms.owner.clone())).await? {
            MemberResponse { result: DagResult::PinRows(rows), .. }
                if rows.next.is_none() || rows.next != search.after =>
            {
                Ok(rows)
            }
            MemberResponse { result: DagResult::PinRefused { reason }, .. } => Err(DagError::Impossible { reason }),
            MemberResponse { node, .. } => Err(DagError::Unexpected { node }),
        }
    }
}
