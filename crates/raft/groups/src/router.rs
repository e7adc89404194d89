//! Passes everything that a host's transport receives to the channel that it belongs to.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_transport::{Bulk, Incoming, Transport};
use blockraft_types::NodeId;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::{MissedTickBehavior, interval};
use tracing::debug;

use crate::message::HostMessage;
use crate::state::{HostLink, HostState};
use crate::window::SendWindow;

#[derive(Debug)]
pub(crate) struct HostMessageRouter {
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) state: Mutex<HostState>,
}

impl HostMessageRouter {
    /// Routes incoming frames and transfers, and repeats pending dials and receipt requests, until the transport
    /// closes.
    pub(crate) async fn run(&self) {
        let repeats = async {
            let mut ticks = interval(REPEAT_INTERVAL);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                ticks.tick().await;
                let mut state = self.state.lock();
                state.dial(None);
                for link in state.links.values_mut() {
                    link.channels.retain(|_, receiver| receiver.is_open());
                    link.window.repeat_mark();
                }
            }
        };
        let frames = async {
            while let Some(incoming) = self.transport.receive().await {
                self.take_event(incoming);
            }
        };
        let transfers = async {
            while let Some((from, transfer)) = self.transport.receive_bulk().await {
                self.take_transfer(from.node, transfer);
            }
        };
        tokio::select! {
            biased;
            () = repeats => {}
            () = frames => {}
            () = transfers => {}
        }
    }

    /// Closes the transports of all members, and then the host's.
    pub(crate) async fn close(&self) {
        *self.state.lock() = HostState { is_closed: true, ..HostState::default() };
        self.transport.close().await;
    }

    fn take_event(&self, incoming: Incoming) {
        match incoming {
            Incoming::Connected(host) => {
                let window = Arc::new(SendWindow::new(Arc::clone(&self.transport), host.node));
                let mut state = self.state.lock();
                state
                    .links
                    .insert(host.node, HostLink { window, channels: BTreeMap::new(), is_confirmed: Arc::default() });
                state.dial(None);
            }
            Incoming::Disconnected(host) => drop(self.state.lock().links.remove(&host)),
            Incoming::Message { from, frame } => match HostMessage::decode(&frame) {
                Some((message, rest)) => drop(self.take_message(from.node, message, rest)),
                None => debug!(host = from.node.0, "ignored_unknown_message"),
            },
        }
    }

    /// Handles a control message from `host`. Returns `None` if the message is ignored, for example because its
    /// connection or channel no longer exists.
    fn take_message(&self, host: NodeId, message: HostMessage, rest: Bytes) -> Option<()> {
        let mut state = self.state.lock();
        let link = state.links.get_mut(&host)?;
        match message {
            HostMessage::Dial(request) => state.take_dial(host, request)?,
            HostMessage::Reply { channel, group, verdict } => state.take_reply(host, channel, &group, verdict)?,
            HostMessage::Close { channel } => drop(link.channels.remove(&channel)),
            HostMessage::Piece { channel, frame, offset, length } => match link.channels.get_mut(&channel) {
                Some(receiver) => receiver.take_piece(frame, offset as usize, length as usize, rest),
                None => link.window.tell(&HostMessage::Close { channel }),
            },
            HostMessage::Mark { sent, micros } => link.window.tell(&HostMessage::Receipt { sent, micros }),
            HostMessage::Receipt { sent, micros } => link.window.take_receipt(sent, micros),
            HostMessage::TransferResult { channel, number, is_taken } => {
                link.channels.get(&channel)?.sender.take_result(number, is_taken);
            }
            HostMessage::Transfer { .. } | HostMessage::LongHeader { .. } => return None,
        }
        Some(())
    }

    /// Handles a bulk transfer from `host`. Returns `None` if it is ignored, because its header isn't recognised or its
    /// connection or channel no longer exists.
    fn take_transfer(&self, host: NodeId, Bulk { header, body }: Bulk) -> Option<()> {
        let (message, header) = HostMessage::decode(&header)?;
        let mut state = self.state.lock();
        let link = state.links.get_mut(&host)?;
        match message {
            HostMessage::LongHeader { channel, number } => {
                link.channels.get_mut(&channel)?.take_long_header(number, body);
            }
            HostMessage::Transfer { channel, number, has_long_header } => {
                let receiver = link.channels.get_mut(&channel);
                let taken = receiver.and_then(|to| to.take_transfer(number, has_long_header, Bulk { header, body }));
                link.window.tell(&HostMessage::TransferResult { channel, number, is_taken: taken.is_some() });
            }
            _ => return None,
        }
        Some(())
    }
}

/// The interval at which pending dials and receipt requests are repeated, and closed channels are removed.
const REPEAT_INTERVAL: Duration = Duration::from_millis(200);
