//! The size of a pin that shares subgraphs with other pins.
//!
//! A pin that skipped sub-DAGs doesn't know its size, so a node computes it from the difference to a similar pin. If
//! that takes over two seconds, the request returns with a provisional size, and the leader finishes the work.

use core::time::Duration;

use blockraft_catalog::{AsOf, CatalogReader, GraphCommand, PinId, RequestCommand};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_types::Position;
use tokio::time::Instant;
use tracing::debug;

use crate::node::Node;
use crate::pins::graph::PinError;

impl Node {
    /// Corrects the counts of a pin that is complete as of `position`, unless that takes longer than `time_max`. Returns
    /// the position of the last change.
    pub(crate) async fn measure_pin(&self, pin: PinId, position: Position, time_max: Duration) -> Position {
        let (begun, closing) = (Instant::now(), self.shared.writer.closing.clone());
        let measure = move |rows: &CatalogReader<_>| {
            let value = rows.measure_pin(&pin, || begun.elapsed() < time_max && !closing.is_cancelled())?;
            Ok(AsOf { position, value })
        };
        let measured = async {
            let size = self.shared.reader.look_up(Consistency::Confirmed { at_least: position }, measure).await?.value;
            let Some(size) = size else { return Ok::<_, PinError>(position) };
            Ok(self.graph_command(GraphCommand::Request(RequestCommand::SetPinSize { pin, size })).await?.1)
        };
        // The pin holds its blocks in any case, and the leader measures what is left.
        measured.await.unwrap_or_else(|error| {
            debug!(%pin, error = &error as &dyn core::error::Error, "pin_not_measured");
            position
        })
    }
}
