//! A connected peer.

use core::sync::atomic::{AtomicBool, Ordering};
use core::time::Duration;
use std::io;
use std::sync::Arc;

use libp2p::swarm::ConnectionId;
use libp2p::{Multiaddr, PeerId, Stream, ping};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::bitswap::ledger::PeerWantLedger;
use crate::bitswap::liveness::SenderLiveness;
use crate::bitswap::message::MESSAGE_BYTES_MAX;
use crate::bitswap::wants::OutgoingWants;

#[derive(Debug)]
pub(crate) struct BitswapPeer {
    pub(crate) id: PeerId,
    /// The peer's address on its first connection.
    pub(crate) address: Multiaddr,
    pub(crate) is_inbound: bool,
    /// Whether the operator explicitly chose this peer. Such a peer stays connected, and every fetch asks it.
    pub(crate) is_chosen: AtomicBool,
    /// Set when the peer has stopped reading, or is so slow that it delays other peers. Its connections are then
    /// closed.
    pub(crate) is_stalled: AtomicBool,
    /// Whether the peer was slow to read the last message with blocks that this node sent.
    pub(crate) reads_slowly: AtomicBool,
    /// Limits the total size of the blocks that are being sent to the peer, with one permit per byte.
    pub(crate) sending: Arc<Semaphore>,
    /// When this node last sent the peer a block, or else when the peer connected.
    served: Mutex<Instant>,
    /// When this node last sent the peer a want or a block.
    used: Mutex<Option<Instant>>,
    pub(crate) connections: Mutex<Vec<(ConnectionId, mpsc::Sender<StreamRequest>)>>,
    /// Cancelled when the last connection to the peer closes.
    pub(crate) gone: CancellationToken,
    pub(crate) wants: OutgoingWants,
    pub(crate) ledger: PeerWantLedger,
    pub(crate) liveness: SenderLiveness,
    /// Limits this node's concurrent want-have requests to the peer. Fetches of unavailable blocks may use all of these
    /// permits.
    pub(crate) presences: Semaphore,
    /// Limits this node's concurrent want-block requests.
    pub(crate) blocks: Semaphore,
    /// Limits the peer's concurrent streams while this node wants nothing from it.
    pub(crate) streams: Arc<Semaphore>,
    /// Limits the bytes of long messages that are read from the peer at once.
    pub(crate) reading_long: Semaphore,
    /// Limits the bytes of short messages that are read from the peer at once.
    pub(crate) reading_short: Semaphore,
}

/// A request to open a stream. The sender is dropped if no stream can be opened.
pub(crate) type StreamRequest = oneshot::Sender<Stream>;

impl BitswapPeer {
    pub(crate) fn new(id: PeerId, address: Multiaddr, is_inbound: bool) -> Self {
        Self {
            id,
            address,
            is_inbound,
            is_chosen: AtomicBool::new(false),
            is_stalled: AtomicBool::new(false),
            reads_slowly: AtomicBool::new(false),
            sending: Arc::new(Semaphore::new(MESSAGE_BYTES_MAX)),
            served: Mutex::new(Instant::now()),
            used: Mutex::default(),
            connections: Mutex::default(),
            gone: CancellationToken::new(),
            wants: OutgoingWants::default(),
            ledger: PeerWantLedger::default(),
            liveness: SenderLiveness::default(),
            presences: Semaphore::new(PRESENCES_MAX),
            blocks: Semaphore::new(BLOCKS_MAX),
            streams: Arc::new(Semaphore::new(STREAMS_MAX)),
            reading_long: Semaphore::new(READING_LONG_BYTES_MAX),
            reading_short: Semaphore::new(READING_SHORT_BYTES_MAX),
        }
    }

    pub(crate) fn note_use(&self) {
        *self.used.lock() = Some(Instant::now());
    }

    pub(crate) fn note_served(&self) {
        *self.served.lock() = Instant::now();
        self.note_use();
    }

    /// Whether blocks are on their way to the peer.
    fn is_reading(&self) -> bool {
        self.sending.available_permits() < MESSAGE_BYTES_MAX
    }

    /// Returns the time since the peer was last sent a block. It is zero if the operator chose the peer, and while
    /// blocks are in transit in either direction.
    pub(crate) fn idle_time(&self) -> Duration {
        let is_busy = self.is_reading() || self.blocks.available_permits() < BLOCKS_MAX;
        if is_busy || self.is_chosen.load(Ordering::Relaxed) { Duration::ZERO } else { self.served.lock().elapsed() }
    }

    /// Whether a failed ping shows that `connection` is dead. On a slow link, the ping may just be queued behind
    /// blocks.
    pub(crate) fn has_lost(&self, connection: ConnectionId, failure: &ping::Failure) -> bool {
        let is_late = match failure {
            ping::Failure::Timeout => true,
            // Treat an I/O timeout as a ping timeout too. libp2p doesn't report the first failed ping; the next ping
            // then times out while opening its stream, which is reported as `Other`.
            ping::Failure::Other { error } => {
                error.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == io::ErrorKind::TimedOut)
            }
            ping::Failure::Unsupported => false,
        };
        let is_newest = self.connections.lock().last().is_some_and(|(id, _)| *id == connection);
        let is_busy = self.is_reading() || self.served.lock().elapsed() < DRAIN_TIME || self.liveness.is_active();
        is_late && !(is_newest && is_busy)
    }

    /// Whether the peer's connections stay open even without a stream.
    pub(crate) fn is_kept(&self) -> bool {
        let is_recent = self.used.lock().is_some_and(|used| used.elapsed() < KEPT_AFTER_USE);
        self.is_inbound || is_recent || self.is_chosen.load(Ordering::Relaxed) || !self.wants.is_empty()
    }

    /// Opens a Bitswap stream on the newest connection, because an older connection may be a leftover from before the
    /// peer restarted.
    pub(crate) async fn open(&self) -> Option<Stream> {
        let connection = self.connections.lock().last()?.1.clone();
        let (request, opened) = oneshot::channel();
        connection.send(request).await.ok()?;
        opened.await.ok()
    }
}

/// The maximum number of concurrent want-have requests to one peer. Together with `BLOCKS_MAX`, it is well below the
/// 1,024 wants that Kubo keeps per peer.
const PRESENCES_MAX: usize = 256;

const BLOCKS_MAX: usize = 128;

/// The maximum number of concurrent streams from a peer that this node wants nothing from. Helia sends 50 wants at
/// once, each on a separate stream.
const STREAMS_MAX: usize = 128;

/// How long a connection stays open after its last use. It is longer than the pause between two requests of a fetch.
const KEPT_AFTER_USE: Duration = Duration::from_secs(60);

/// How long a sent block may stay in the buffers of a slow link.
const DRAIN_TIME: Duration = Duration::from_secs(60);

const READING_LONG_BYTES_MAX: usize = 8 << 20;

const READING_SHORT_BYTES_MAX: usize = 256 << 10;
