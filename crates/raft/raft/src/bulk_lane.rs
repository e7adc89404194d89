//! Dispatches the transfers that arrive on the bulk lane: snapshot chunks to the snapshot import, and block repair
//! responses to the requests that await them.

use std::sync::Arc;

use blockraft_transport::{Bulk, Transport};
use tokio::sync::mpsc;

use crate::external::peers::PendingResponses;
use crate::message::Message;
use crate::transfer::import::SnapshotChunk;

/// Dispatches incoming bulk transfers until the transport is closed. If the destination queue is full, the transfer is
/// dropped, and this member requests it again.
pub(crate) async fn dispatch(
    transport: Arc<dyn Transport>,
    chunks: mpsc::Sender<SnapshotChunk>,
    repairs: Arc<PendingResponses>,
) {
    while let Some((from, Bulk { header, body })) = transport.receive_bulk().await {
        let from = from.node;
        match Message::decode(header) {
            Some(Message::Chunk { fetch, total }) => drop(chunks.try_send(SnapshotChunk { from, fetch, total, body })),
            Some(Message::Repairing { token }) => repairs.deliver(from, token, Some(body)),
            _ => {}
        }
    }
}

/// The capacity of the queue of received snapshot chunks. It is small because chunks are requested one at a time, so
/// only duplicates queue up.
pub(crate) const QUEUED_MAX: usize = 4;
