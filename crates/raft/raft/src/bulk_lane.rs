//! Passes the transfers of the bulk lane to the snapshot import and to the repairer.

use std::sync::Arc;

use blockraft_transport::{Bulk, Transport};
use tokio::sync::mpsc;

use crate::external::peers::Responses;
use crate::message::Message;
use crate::transfer::import::Chunk;

/// Runs until the transport is closed. A transfer that finds its queue full is dropped, and requested again.
pub(crate) async fn dispatch(transport: Arc<dyn Transport>, chunks: mpsc::Sender<Chunk>, repairs: Arc<Responses>) {
    while let Some((from, Bulk { header, body })) = transport.receive_bulk().await {
        let from = from.node;
        match Message::decode(header) {
            Some(Message::Chunk { fetch, total }) => drop(chunks.try_send(Chunk { from, fetch, total, body })),
            Some(Message::Repairing { token }) => repairs.deliver(from, token, Some(body)),
            _ => {}
        }
    }
}

/// Each receiver asks for one transfer at a time, so only repetitions queue up.
pub(crate) const QUEUED_MAX: usize = 4;
