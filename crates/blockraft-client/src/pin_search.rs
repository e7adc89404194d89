//! Searches among pins.

use blockraft_protocol::client::{GraphAnswer, GraphOperation, PinRows, PinSearch};

use crate::pin_set::PinSet;
use crate::pins::GraphError;
use crate::pool::Answered;
use crate::references::check;

impl PinSet {
    /// A page of pins with their owners, sizes, times and states, as of now.
    ///
    /// # Errors
    /// See [`GraphError`].
    pub async fn search(&self, search: &PinSearch) -> Result<PinRows, GraphError> {
        check(&search.text)?;
        match self.client.ask_graph(GraphOperation::SearchPins(search.clone(), self.terms.owner.clone())).await? {
            Answered { answer: GraphAnswer::PinRows(rows), .. } if rows.next.is_none() || rows.next != search.after => {
                Ok(rows)
            }
            Answered { answer: GraphAnswer::PinRefused { reason }, .. } => Err(GraphError::Impossible { reason }),
            Answered { node, .. } => Err(GraphError::Unexpected { node }),
        }
    }
}
