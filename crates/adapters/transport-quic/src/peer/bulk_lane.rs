//! Sends and receives bulk transfers, each on its own unidirectional stream.
//!
//! The sender writes the transfer but doesn't finish the stream. After reading the whole transfer, the receiver stops
//! the stream with [`RECEIVED`](TransferStopCode::Received), so a single QUIC frame confirms the transfer. QUIC's own
//! acknowledgement can't serve as confirmation, since it comes before the receiver has decided to accept the bytes.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use blockraft_transport::bulk_inbox::BulkBudget;
use blockraft_transport::limits::{BULK_BODY_BYTES_MAX, BULK_HEADER_BYTES_MAX};
use blockraft_transport::{Bulk, BulkError};
use blockraft_types::NodeId;
use parking_lot::Mutex;
use quinn::{Connection, RecvStream, SendStream, VarInt, WriteError};
use tokio::time::{sleep, timeout};

use crate::frame::{FramePreamble, StreamError, read_counted};
use crate::limits::STREAMS_MAX;

/// The outcome of a transfer, as reported by the receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TransferStopCode {
    Received,
    NoCapacity,
    Malformed,
    TooSlow,
}

/// The sending side of a bulk connection.
#[derive(Clone, Debug)]
pub(crate) struct BulkLane {
    pub(crate) connection: Connection,
    /// The streams of confirmed transfers, not reset yet. They are reset when the next transfer begins, so that the
    /// resets share its datagrams, which saves a datagram and its acknowledgement.
    spent: Arc<Mutex<Vec<ResetOnDropStream>>>,
}

impl BulkLane {
    pub(crate) fn new(connection: Connection) -> Self {
        Self { connection, spent: Arc::default() }
    }

    /// Sends a transfer and waits for the receiver to confirm or reject it.
    pub(crate) async fn give(&self, peer: NodeId, transfer: Bulk) -> Result<(), BulkError> {
        self.spent.lock().clear();
        let lost = BulkError::Lost { peer };
        let stream = self.connection.open_uni().await.map_err(|_| lost)?;
        let mut stream = ResetOnDropStream { stream };
        let told = match stream.write(transfer).await {
            Ok(()) => stream.stream.stopped().await.map_err(|_| lost)?.ok_or(lost)?,
            Err(WriteError::Stopped(code)) => code,
            Err(WriteError::ConnectionLost(_) | WriteError::ClosedStream | WriteError::ZeroRttRejected) => {
                return Err(lost);
            }
        };
        match TransferStopCode::from_code(told) {
            Some(TransferStopCode::Received) => {
                let mut spent = self.spent.lock();
                if spent.len() < SPENT_STREAMS_MAX {
                    spent.push(stream);
                }
                Ok(())
            }
            Some(TransferStopCode::NoCapacity) => Err(BulkError::Refused { peer }),
            Some(TransferStopCode::Malformed | TransferStopCode::TooSlow) | None => Err(lost),
        }
    }
}

/// Receives a transfer, or stops it when no bytes come for `stall_timeout`.
pub(crate) async fn take(mut stream: RecvStream, budget: &BulkBudget, timeout: Duration, stall_timeout: Duration) {
    let received = AtomicU64::new(0);
    let code = tokio::select! {
        biased;
        code = receive(&mut stream, budget, timeout, &received) => code,
        () = until_still(&received, stall_timeout) => TransferStopCode::TooSlow,
    };
    let _already_gone = stream.stop(code.code());
}

async fn until_still(received: &AtomicU64, stall_timeout: Duration) {
    let mut before = None;
    while before != Some(received.load(Ordering::Relaxed)) {
        before = Some(received.load(Ordering::Relaxed));
        sleep(stall_timeout).await;
    }
}

async fn receive(
    stream: &mut RecvStream,
    budget: &BulkBudget,
    time_limit: Duration,
    received: &AtomicU64,
) -> TransferStopCode {
    let preamble = match FramePreamble::read(stream, BULK_HEADER_BYTES_MAX, BULK_BODY_BYTES_MAX).await {
        Ok(preamble) => preamble,
        Err(StreamError::Malformed | StreamError::Ended | StreamError::Reset { .. }) => {
            return TransferStopCode::Malformed;
        }
    };
    let Ok(slot) = timeout(time_limit, budget.admit(preamble.bytes())).await else {
        return TransferStopCode::NoCapacity;
    };
    let Ok(header) = read_counted(stream, preamble.header_bytes as usize, received).await else {
        return TransferStopCode::Malformed;
    };
    let Ok(body) = read_counted(stream, preamble.body_bytes as usize, received).await else {
        return TransferStopCode::Malformed;
    };
    slot.deliver(Bulk { header, body });
    TransferStopCode::Received
}

/// A send stream that is reset on drop. By default, quinn would finish it instead.
#[derive(Debug)]
struct ResetOnDropStream {
    stream: SendStream,
}

impl ResetOnDropStream {
    async fn write(&mut self, Bulk { header, body }: Bulk) -> Result<(), WriteError> {
        self.stream.write_all(&FramePreamble::of(&header, &body).encode()).await?;
        self.stream.write_chunk(header).await?;
        self.stream.write_chunk(body).await
    }
}

impl Drop for ResetOnDropStream {
    fn drop(&mut self) {
        let _already_stopped = self.stream.reset(VarInt::from_u32(0));
    }
}

impl TransferStopCode {
    fn code(self) -> VarInt {
        VarInt::from_u32(match self {
            Self::Received => 1,
            Self::NoCapacity => 2,
            Self::Malformed => 3,
            Self::TooSlow => 4,
        })
    }

    fn from_code(code: VarInt) -> Option<Self> {
        [Self::Received, Self::NoCapacity, Self::Malformed, Self::TooSlow]
            .into_iter()
            .find(|known| known.code() == code)
    }
}

/// Maximum number of streams of confirmed transfers whose reset is delayed. They count against [`STREAMS_MAX`] until a
/// new transfer begins, so enough streams must remain for the transfers that are already waiting for one.
const SPENT_STREAMS_MAX: usize = STREAMS_MAX as usize / 8;
