//! The interface for outgoing consensus messages.
//!
//! The interface is small, so that a caller may share one transport with other traffic.

use core::fmt::Debug;
use std::sync::Arc;

use blockraft_transport::Transport;
use blockraft_types::frames::kind::CONTROL_FRAME_BYTES_MAX;
use blockraft_types::frames::raft::{self, RaftMessage};
use blockraft_types::{GroupId, Message, NodeId};
use bytes::Bytes;
use tracing::warn;

/// Sends the messages of a member.
///
/// The driver's loop calls the outbox, so no call may wait.
pub trait Outbox: Debug + Send + Sync + 'static {
    /// Sends `message` with the bodies of its entries, one body per entry, or drops the message.
    ///
    /// Messages to one receiver keep their order.
    fn send(&self, to: NodeId, group: GroupId, message: Message, bodies: Vec<Bytes>) -> SendOutcome;

    /// The maximum size of an entry body that the outbox can send; unlimited by default. Read once, at the start.
    ///
    /// A larger proposal is refused: in the log, it would block all later entries. A wrapper must forward this call.
    fn body_bytes_max(&self) -> u32 {
        u32::MAX
    }
}

/// Whether a message was accepted for sending.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SendOutcome {
    /// The message is on its way, and may still be lost.
    Queued,
    /// The message was dropped: there is no connection, or the send queue is full.
    Dropped,
}

/// Sends each message as a separate frame on a transport's control lane.
///
/// The maximum size of an entry body is a little more than 4 MiB, so that it fits in one frame.
#[derive(Clone, Debug)]
pub struct TransportOutbox {
    transport: Arc<dyn Transport>,
}

impl TransportOutbox {
    /// An outbox over `transport`.
    #[must_use]
    pub const fn new(transport: Arc<dyn Transport>) -> Self {
        Self { transport }
    }
}

impl Outbox for TransportOutbox {
    fn send(&self, to: NodeId, group: GroupId, message: Message, bodies: Vec<Bytes>) -> SendOutcome {
        let name = message.name();
        let mut message = RaftMessage { group, message, bodies };
        let error = loop {
            match raft::encode(core::slice::from_ref(&message)) {
                Ok(frame) => {
                    return match self.transport.send(to, frame) {
                        Ok(()) => SendOutcome::Queued,
                        Err(_) => SendOutcome::Dropped,
                    };
                }
                Err(error) if !keep_first_half(&mut message) => break error,
                Err(_) => {}
            }
        };
        warn!(peer = to.0, message = name, error = &error as &dyn core::error::Error, "unencodable_message");
        SendOutcome::Dropped
    }

    fn body_bytes_max(&self) -> u32 {
        CONTROL_FRAME_BYTES_MAX - APPEND_HEADER_BYTES_MAX
    }
}

/// Shortens an append that is too large for a frame, for example an append of many configurations. The receiver
/// acknowledges the shorter append, and the leader sends the rest. `false` if the message can't be shortened.
fn keep_first_half(message: &mut RaftMessage) -> bool {
    match &mut message.message {
        Message::AppendEntries(append) if append.heads.len() > 1 => {
            let half = append.heads.len() / 2;
            append.heads.truncate(half);
            message.bodies.truncate(half);
            true
        }
        _ => false,
    }
}

/// The maximum number of frame bytes that an append of one command needs besides the command's body.
const APPEND_HEADER_BYTES_MAX: u32 = 160;

#[cfg(test)]
mod tests;
