//! A channel carries the frames and bulk transfers between two members of a group, multiplexed over the connection
//! between their hosts.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use blockraft_transport::bulk_inbox::BulkBudget;
use blockraft_transport::connections::Connection;
use blockraft_transport::limits::{BULK_HEADER_BYTES_MAX, FRAME_BYTES_MAX};
use blockraft_transport::{Bulk, BulkError};
use blockraft_types::NodeId;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::message::{ChannelId, HostMessage, PREFIX_BYTES_MAX};
use crate::window::SendWindow;

/// The sending side of a channel.
#[derive(Debug)]
pub(crate) struct ChannelSender {
    pub(crate) channel: ChannelId,
    pub(crate) window: Arc<SendWindow>,
    transfers: Mutex<PendingTransfers>,
}

#[derive(Debug, Default)]
struct PendingTransfers {
    newest: u64,
    /// The callers that wait for the peer to accept or refuse their bulk transfer, by transfer number.
    waiting: BTreeMap<u64, oneshot::Sender<bool>>,
}

/// The receiving side of a channel. Dropping it closes the channel.
#[derive(Debug)]
pub(crate) struct ChannelReceiver {
    /// Weak because the sending task owns the connection: the channel is closed once that task exits.
    connection: Weak<Connection<Arc<ChannelSender>>>,
    pub(crate) sender: Arc<ChannelSender>,
    budget: BulkBudget,
    /// The frame being reassembled: its number, and the bytes received so far.
    arriving: Option<(u32, Vec<u8>)>,
    /// A long header that arrived ahead of its bulk transfer, with the transfer's number.
    long_header: Option<(u64, Bytes)>,
}

impl ChannelSender {
    pub(crate) fn new(channel: ChannelId, window: Arc<SendWindow>) -> Self {
        Self { channel, window, transfers: Mutex::default() }
    }

    /// Sends the outgoing frames of `connection` until it closes, and then tells the peer that the channel is closed.
    async fn send_frames(self: Arc<Self>, connection: Arc<Connection<Arc<Self>>>) {
        let sending = async {
            let mut number = 0u32;
            while let Some(frame) = connection.next_frame().await {
                number = number.wrapping_add(1);
                self.send_frame(number, &frame).await;
            }
        };
        tokio::select! {
            biased;
            () = connection.ended() => {}
            () = sending => {}
        }
        self.window.tell(&HostMessage::Close { channel: self.channel });
    }

    async fn send_frame(&self, number: u32, frame: &[u8]) {
        let length = frame.len() as u32;
        let pieces = frame.chunks(PIECE_BYTES_MAX).chain(frame.is_empty().then_some(frame));
        for (offset, piece) in (0..).step_by(PIECE_BYTES_MAX).zip(pieces) {
            let message = HostMessage::Piece { channel: self.channel, frame: number, offset, length };
            self.window.send(message.encode(piece)).await;
        }
    }

    /// Sends a bulk transfer, and waits until it is in the receive queue of the member `peer`.
    pub(crate) async fn send_transfer(&self, peer: NodeId, Bulk { header, body }: Bulk) -> Result<(), BulkError> {
        let channel = self.channel;
        let (number, result) = self.transfers.lock().begin();
        let has_long_header = PREFIX_BYTES_MAX + header.len() > BULK_HEADER_BYTES_MAX;
        let message = HostMessage::Transfer { channel, number, has_long_header };
        let header = if has_long_header {
            self.send_to_host(peer, HostMessage::LongHeader { channel, number }.encode(&[]), header).await?;
            message.encode(&[])
        } else {
            message.encode(&header)
        };
        self.send_to_host(peer, header, body).await?;
        match timeout(RESULT_TIMEOUT, result).await {
            Ok(Ok(true)) => Ok(()),
            Ok(Ok(false)) => Err(BulkError::Refused { peer }),
            Ok(Err(_)) | Err(_) => Err(BulkError::Lost { peer }),
        }
    }

    async fn send_to_host(&self, peer: NodeId, header: Bytes, body: Bytes) -> Result<(), BulkError> {
        self.window.transport.bulk(self.window.host, Bulk { header, body }).await.map_err(|error| match error {
            BulkError::Refused { .. } => BulkError::Refused { peer },
            _ => BulkError::Lost { peer },
        })
    }

    pub(crate) fn take_result(&self, number: u64, is_taken: bool) {
        if let Some(caller) = self.transfers.lock().waiting.remove(&number) {
            let _may_have_left = caller.send(is_taken);
        }
    }
}

impl PendingTransfers {
    fn begin(&mut self) -> (u64, oneshot::Receiver<bool>) {
        let (caller, result) = oneshot::channel();
        self.newest += 1;
        self.waiting.retain(|_, caller| !caller.is_closed());
        self.waiting.insert(self.newest, caller);
        (self.newest, result)
    }
}

impl ChannelReceiver {
    /// Creates the receiving side of a channel, and spawns the task that sends the outgoing frames of `connection`.
    pub(crate) fn start(
        connection: Connection<Arc<ChannelSender>>,
        sender: Arc<ChannelSender>,
        budget: BulkBudget,
    ) -> Self {
        let connection = Arc::new(connection);
        tokio::spawn(Arc::clone(&sender).send_frames(Arc::clone(&connection)));
        Self { connection: Arc::downgrade(&connection), sender, budget, arriving: None, long_header: None }
    }

    pub(crate) fn is_open(&self) -> bool {
        self.connection.strong_count() > 0
    }

    /// Handles one piece of frame number `number`, which has `length` bytes in total, and delivers the frame once it is
    /// complete. A frame with a missing piece is dropped.
    pub(crate) fn take_piece(&mut self, number: u32, offset: usize, length: usize, piece: Bytes) {
        let arriving = self.arriving.take();
        if offset == 0 && piece.len() == length {
            return self.deliver(piece);
        }
        let mut bytes = match arriving {
            _ if length > FRAME_BYTES_MAX => return,
            _ if offset == 0 => Vec::with_capacity(length),
            Some((begun, bytes)) if begun == number && bytes.len() == offset => bytes,
            _ => return,
        };
        bytes.extend_from_slice(&piece);
        if bytes.len() == length {
            self.deliver(bytes.into());
        } else if bytes.len() < length {
            self.arriving = Some((number, bytes));
        }
    }

    fn deliver(&self, frame: Bytes) {
        // Drop the frame if this member's receive queue is full: waiting would block all other groups on the host.
        let _dropped_if_full = self.connection.upgrade().map(|connection| connection.offer(frame));
    }

    pub(crate) fn take_long_header(&mut self, number: u64, header: Bytes) {
        self.long_header = Some((number, header));
    }

    /// Queues a received bulk transfer for the local member. Returns `None` if the member's receive queue is full, or
    /// if the transfer's header was sent separately (`has_long_header`) and hasn't arrived.
    pub(crate) fn take_transfer(&mut self, number: u64, has_long_header: bool, mut transfer: Bulk) -> Option<()> {
        if has_long_header {
            transfer.header = self.long_header.take_if(|(of, _)| *of == number)?.1;
        }
        self.budget.try_admit(transfer.bytes())?.deliver(transfer);
        Some(())
    }
}

impl Drop for ChannelReceiver {
    fn drop(&mut self) {
        self.connection.upgrade().inspect(|connection| connection.close());
    }
}

/// Maximum size of the pieces into which a frame is split. A `RaftNode` sends large appends in parts of 16 KiB, each of
/// which fits in one piece.
const PIECE_BYTES_MAX: usize = 17 << 10;

/// How long to wait for the peer to accept or refuse a bulk transfer. The peer responds at once, so a response that
/// takes longer was lost.
const RESULT_TIMEOUT: Duration = Duration::from_secs(10);
