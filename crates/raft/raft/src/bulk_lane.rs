//! Passes the transfers of the bulk lane to the snapshot import and to the repairer.

use std::sync::Arc;

use blockraft_transport::{Bulk, Transport};
use tokio::sync::mpsc;

use crate::external::peers::PendingResponses;
use crate::message::Message;
use crate::transfer::import::SnapshotChunk;

/// Runs until the transport is closed. A transfer whose queue is full is dropped, and requested again.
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

/// Each receiver asks for one transfer at a time, so only duplicates queue up.
pub(crate) const QUEUED_MAX: usize = 4;
