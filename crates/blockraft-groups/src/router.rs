//! Passes everything that a host's transport receives to the channel that it belongs to.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_transport::bulk_inbox::BulkInbox;
use blockraft_transport::connections::Connections;
use blockraft_transport::{Bulk, IdentityPolicy, Incoming, Peer, PeerAddress, Transport};
use blockraft_types::NodeId;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::{MissedTickBehavior, interval};
use tracing::debug;

use crate::channel::{Receiver, Sender};
use crate::message::{ChannelId, Message};
use crate::window::Window;

#[derive(Debug)]
pub(crate) struct Router {
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) state: Mutex<State>,
}

#[derive(Debug, Default)]
pub(crate) struct State {
    /// The ids of the other hosts.
    pub(crate) hosts: BTreeMap<PeerAddress, NodeId>,
    /// The connected hosts.
    pub(crate) links: BTreeMap<NodeId, Link>,
    /// The running members, by the name of their group.
    pub(crate) members: BTreeMap<String, Member>,
    pub(crate) newest_channel: u64,
    pub(crate) is_closed: bool,
}

#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) window: Arc<Window>,
    pub(crate) channels: BTreeMap<ChannelId, Receiver>,
}

/// Dropping a member closes its transport.
#[derive(Debug)]
pub(crate) struct Member {
    pub(crate) own: Peer,
    pub(crate) policy: Arc<dyn IdentityPolicy>,
    pub(crate) queues: Arc<Queues>,
    /// The peers to which the member wants a channel.
    pub(crate) dials: BTreeMap<NodeId, Dial>,
}

#[derive(Debug)]
pub(crate) struct Queues {
    pub(crate) connections: Connections<Arc<Sender>>,
    pub(crate) bulks: BulkInbox,
}

#[derive(Debug)]
pub(crate) struct Dial {
    pub(crate) address: PeerAddress,
    /// The host and the channel of a dial without a reply.
    pub(crate) pending: Option<(NodeId, ChannelId)>,
    /// Why the last reply opened no channel.
    pub(crate) failure: Option<String>,
}

impl Router {
    /// Runs until the transport closes.
    pub(crate) async fn run(self: &Arc<Self>) {
        let repeats = async {
            let mut ticks = interval(REPEAT_INTERVAL);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                ticks.tick().await;
                let mut state = self.state.lock();
                state.dial_all();
                state.links.values().for_each(|link| link.window.repeat_mark());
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
        *self.state.lock() = State { is_closed: true, ..State::default() };
        self.transport.close().await;
    }

    fn take_event(self: &Arc<Self>, incoming: Incoming) {
        match incoming {
            Incoming::Connected(host) => {
                let window = Arc::new(Window::new(Arc::clone(&self.transport), host.node));
                let mut state = self.state.lock();
                state.links.insert(host.node, Link { window, channels: BTreeMap::new() });
                state.dial_all();
            }
            Incoming::Disconnected(host) => drop(self.state.lock().links.remove(&host)),
            Incoming::Message { from, frame } => match Message::decode(&frame) {
                Some((message, rest)) => drop(self.take_message(from.node, message, rest)),
                None => debug!(host = from.node.0, "ignored_unknown_message"),
            },
        }
    }

    /// `None` if the message is outdated.
    fn take_message(self: &Arc<Self>, host: NodeId, message: Message, rest: Bytes) -> Option<()> {
        let mut state = self.state.lock();
        let link = state.links.get_mut(&host)?;
        match message {
            Message::Dial { channel, group, from, to } => state.take_dial(self, host, channel, group, from.0, to)?,
            Message::Reply { channel, group, verdict } => state.take_reply(self, host, channel, &group, verdict)?,
            Message::Close { channel } => drop(link.channels.remove(&channel)),
            Message::Piece { channel, frame, offset, length } => match link.channels.get_mut(&channel) {
                Some(receiver) => receiver.take_piece(frame, offset as usize, length as usize, rest),
                None => link.window.tell(&Message::Close { channel }),
            },
            Message::Mark { sent, micros } => link.window.tell(&Message::Receipt { sent, micros }),
            Message::Receipt { sent, micros } => link.window.take_receipt(sent, micros),
            Message::TransferResult { channel, number, is_taken } => {
                link.channels.get(&channel)?.sender.take_result(number, is_taken);
            }
            Message::Transfer { .. } | Message::LongHeader { .. } => return None,
        }
        Some(())
    }

    /// `None` if the transfer is outdated or unknown.
    fn take_transfer(&self, host: NodeId, Bulk { header, body }: Bulk) -> Option<()> {
        let (message, header) = Message::decode(&header)?;
        let mut state = self.state.lock();
        let link = state.links.get_mut(&host)?;
        match message {
            Message::LongHeader { channel, number } => link.channels.get_mut(&channel)?.take_long_header(number, body),
            Message::Transfer { channel, number, has_long_header } => {
                let receiver = link.channels.get_mut(&channel);
                let taken = receiver.and_then(|to| to.take_transfer(number, has_long_header, Bulk { header, body }));
                link.window.tell(&Message::TransferResult { channel, number, is_taken: taken.is_some() });
            }
            _ => return None,
        }
        Some(())
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.queues.connections.close();
        self.queues.bulks.close();
    }
}

/// How often dials and marks are repeated.
const REPEAT_INTERVAL: Duration = Duration::from_millis(200);
