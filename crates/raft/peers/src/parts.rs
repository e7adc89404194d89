//! Splits large append messages and forwarded command batches into parts, so that both ends of a slow link can see them
//! progress.
//!
//! The control lane delivers in order, so heartbeats wait behind a large frame, possibly for many election timeouts.
//! While a frame arrives slowly, the receiver reports that to its own driver, and sends receipts to the sender. The
//! sender never waits for a receipt, and a frame that arrives quickly causes none.
//!
//! ```text
//! "bP" | kind: u8 | group: u32 | term: u64 | frame number: u32 | offset: u32 | frame length: u32 | bytes
//! ```
//!
//! Numbers are little-endian. A receipt repeats the header of a part with its own kind, and has no bytes. Kind 4 is a
//! [health report](crate::conditions).
//!
//! Each part counts as contact. This only postpones elections and retransmissions: it never confirms a commit or a
//! read. A driver that uses `TransportOutbox` directly sends whole messages, so its election timeout must exceed the
//! transfer time of the largest one.
//!
//! Heartbeats don't overtake large messages. That would require a send window above the transport, which would limit
//! throughput between distant members.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_driver::MessageTransitProgress;
use blockraft_transport::{SendError, Transport};
use blockraft_types::frames::Frame;
use blockraft_types::frames::kind::CONTROL_FRAME_BYTES_MAX;
use blockraft_types::{GroupId, NodeId, Term};
use bytes::{Buf, BufMut, Bytes};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

#[derive(Debug)]
pub(crate) struct MultipartMessageTransfers {
    transport: Arc<dyn Transport>,
    group: GroupId,
    /// The sequence number of the last frame that was split into parts. Locked while a frame is queued, so that the
    /// parts of two frames don't interleave.
    number: Mutex<u32>,
    links: Mutex<BTreeMap<NodeId, PeerTransferState>>,
}

#[derive(Debug, Default)]
struct PeerTransferState {
    arriving: Option<PartialMessage>,
    /// When a slowly transferred frame last made progress, to or from this peer.
    progressed: Option<Instant>,
    /// When the peer last confirmed that it had received a part of a frame.
    confirmed: Option<Instant>,
    /// When the send queue began to overflow: since then, no split frame has been queued completely. `None` if the last
    /// one was.
    overflowed: Option<Instant>,
    /// How many times the part size has been doubled for this connection.
    doublings: u32,
}

#[derive(Debug)]
struct PartialMessage {
    /// The header that the next part of this frame must have.
    next: MessagePartHeader,
    bytes: Vec<u8>,
    reported: Instant,
}

/// The result of handling a received frame part or receipt: progress to report, and the frame if it is now complete.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct MessagePartOutcome {
    pub(crate) progress: Option<(Term, MessageTransitProgress)>,
    pub(crate) frame: Option<Bytes>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MessagePartKind {
    Append = 1,
    Forward = 2,
    Receipt = 3,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct MessagePartHeader {
    kind: MessagePartKind,
    group: GroupId,
    term: Term,
    number: u32,
    offset: u32,
    length: u32,
}

impl MultipartMessageTransfers {
    pub(crate) fn new(transport: Arc<dyn Transport>, group: GroupId) -> Self {
        Self { transport, group, number: Mutex::default(), links: Mutex::default() }
    }

    /// Queues a frame, in parts if it is large. After an error the frame never arrives.
    ///
    /// The encoder has already checked the frame's size. The frame's bodies are copied once, directly into the parts.
    pub(crate) fn send(&self, to: NodeId, kind: MessagePartKind, term: Term, frame: Frame) -> Result<(), SendError> {
        let length = frame.frame_bytes();
        if length <= PART_BYTES {
            return self.transport.send(to, frame.into_contiguous());
        }
        // If the peer's send queue overflowed and is still draining, refuse the frame. Otherwise retries could keep the
        // queue full of the parts of frames that never arrive in full.
        let size = match self.links.lock().entry(to).or_default() {
            link if link.is_draining() => return Err(SendError::QueueFull { peer: to }),
            link => (PART_BYTES << link.doublings).min(CONTROL_FRAME_BYTES_MAX as usize - HEADER_BYTES),
        };
        let mut number = self.number.lock();
        *number = number.wrapping_add(1);
        let header =
            MessagePartHeader { kind, group: self.group, term, number: *number, offset: 0, length: length as u32 };
        let sent = header
            .split(&frame, size)
            .try_for_each(|(offset, part)| self.transport.send(to, part).map_err(|error| (offset, error)));
        // Record whether the parts fitted into the peer's send queue, unless the peer wasn't connected: that failure
        // says nothing about the queue's capacity.
        if !matches!(sent, Err((_, SendError::NotConnected { .. }))) {
            self.links.lock().entry(to).or_default().record(sent.as_ref().err().map(|(offset, _)| *offset));
        }
        sent.map_err(|(_, error)| error)
    }

    /// Handles a received frame part or receipt, whose [`MAGIC`] prefix has been stripped. Returns `None` if it is
    /// malformed, or isn't the expected next part of a frame.
    pub(crate) fn receive(&self, from: NodeId, mut part: &[u8]) -> Option<MessagePartOutcome> {
        let header = MessagePartHeader::decode(&mut part).filter(|header| header.group == self.group)?;
        let now = Instant::now();
        let mut links = self.links.lock();
        let link = links.entry(from).or_default();
        let transit = match header.kind {
            MessagePartKind::Append => MessageTransitProgress::AppendArriving,
            MessagePartKind::Forward => MessageTransitProgress::RequestArriving,
            MessagePartKind::Receipt => {
                link.progressed = Some(now);
                link.confirmed = Some(now);
                return Some(MessagePartOutcome {
                    progress: Some((header.term, MessageTransitProgress::Confirmed)),
                    frame: None,
                });
            }
        };
        let end = header.offset.checked_add(part.len().try_into().ok()?).filter(|end| *end <= header.length)?;
        if header.offset == 0 {
            let bytes = Vec::with_capacity(header.length as usize);
            link.arriving = Some(PartialMessage { next: header, bytes, reported: now });
        }
        let arriving = link.arriving.as_mut().filter(|arriving| arriving.next == header)?;
        arriving.bytes.extend_from_slice(part);
        arriving.next.offset = end;
        let is_slow = now.duration_since(arriving.reported) >= REPORT_INTERVAL;
        if is_slow {
            arriving.reported = now;
            link.progressed = Some(now);
        }
        let frame = link.arriving.take_if(|_| end == header.length).map(|complete| complete.bytes.into());
        drop(links);
        if is_slow {
            let _more_follow = self
                .transport
                .send(from, MessagePartHeader { kind: MessagePartKind::Receipt, ..header }.with_capacity(0).into());
        }
        Some(MessagePartOutcome { progress: is_slow.then_some((header.term, transit)), frame })
    }

    pub(crate) fn disconnected(&self, peer: NodeId) {
        self.links.lock().remove(&peer);
    }

    /// Waits until no slowly transferred frame to or from `peer` has made progress for the duration `time`.
    pub(crate) async fn idle_for(&self, peer: NodeId, time: Duration) {
        let mut left = time;
        while !left.is_zero() {
            sleep(left).await;
            let progressed = self.links.lock().get(&peer).and_then(|link| link.progressed);
            left = progressed.map_or(Duration::ZERO, |at| time.saturating_sub(at.elapsed()));
        }
    }
}

impl PeerTransferState {
    fn is_draining(&self) -> bool {
        self.overflowed.is_some() && self.confirmed.is_some_and(|at| at.elapsed() < DRAINED_AFTER)
    }

    /// Records the result of queueing a split frame: the offset of the part that the transport refused, or `None` if it
    /// accepted all.
    ///
    /// If even a drained send queue accepts only some of the parts, its limit is a number of frames rather than bytes.
    /// The part size is then doubled, so that fewer parts are needed.
    fn record(&mut self, refused_at: Option<u32>) {
        if refused_at.is_some_and(|offset| offset > 0)
            && self.overflowed.take_if(|since| since.elapsed() >= DRAINED_AFTER).is_some()
        {
            self.doublings = DOUBLINGS_MAX.min(self.doublings + 1);
        }
        self.overflowed = refused_at.map(|_| self.overflowed.unwrap_or_else(Instant::now));
    }
}

impl MessagePartHeader {
    /// The encoded parts of `frame` with their offsets. Each but the last has `size` bytes of the frame.
    fn split(self, frame: &Frame, size: usize) -> impl Iterator<Item = (u32, Bytes)> {
        let mut bodies = frame.bodies.iter();
        let mut rest = frame.head.as_ref();
        (0..self.length).step_by(size).map(move |offset| {
            let mut missing = size.min((self.length - offset) as usize);
            let mut part = Self { offset, ..self }.with_capacity(missing);
            loop {
                let (taken, later) = rest.split_at(missing.min(rest.len()));
                part.put_slice(taken);
                missing -= taken.len();
                rest = later;
                match if missing == 0 { None } else { bodies.next() } {
                    Some(body) => rest = body,
                    None => return (offset, part.into()),
                }
            }
        })
    }

    /// Encodes the header into a new buffer that has spare capacity for a part of `part_bytes` bytes.
    fn with_capacity(self, part_bytes: usize) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(HEADER_BYTES + part_bytes);
        bytes.put_slice(MAGIC);
        bytes.put_u8(self.kind as u8);
        bytes.put_u32_le(self.group.0);
        bytes.put_u64_le(self.term.0);
        bytes.put_u32_le(self.number);
        bytes.put_u32_le(self.offset);
        bytes.put_u32_le(self.length);
        bytes
    }

    fn decode(bytes: &mut &[u8]) -> Option<Self> {
        let code = bytes.try_get_u8().ok()?;
        Some(Self {
            kind: [MessagePartKind::Append, MessagePartKind::Forward, MessagePartKind::Receipt]
                .into_iter()
                .find(|kind| *kind as u8 == code)?,
            group: GroupId(bytes.try_get_u32_le().ok()?),
            term: Term(bytes.try_get_u64_le().ok()?),
            number: bytes.try_get_u32_le().ok()?,
            offset: bytes.try_get_u32_le().ok()?,
            length: bytes.try_get_u32_le().ok().filter(|length| *length <= CONTROL_FRAME_BYTES_MAX)?,
        })
    }
}

/// The prefix that identifies frame parts, receipts and health reports. Unsplit frames begin with `bR`, and greetings
/// with `bS`.
pub(crate) const MAGIC: &[u8] = b"bP";

const HEADER_BYTES: usize = 27;

/// The initial size of a frame part, which takes 13 ms to send at 10 Mbit/s. Two parts and a heartbeat interval must
/// fit into the shortest election timeout.
pub(crate) const PART_BYTES: usize = 16 << 10;

/// The maximum number of times that the part size is doubled, which limits a part to 4 MiB.
const DOUBLINGS_MAX: u32 = 8;

/// The minimum time before the receiver first reports the progress of an arriving frame, and between two such reports.
const REPORT_INTERVAL: Duration = Duration::from_millis(10);

/// The send queue for a peer is assumed to be empty once that peer has confirmed no frame part for this long.
const DRAINED_AFTER: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests;
