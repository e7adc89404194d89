//! A connected peer.

use core::sync::atomic::AtomicBool;
use std::sync::Arc;

use libp2p::swarm::ConnectionId;
use libp2p::{Multiaddr, PeerId, Stream};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::bitswap::ledger::Ledger;
use crate::bitswap::wants::Wants;

#[derive(Debug)]
pub(crate) struct Peer {
    pub(crate) id: PeerId,
    /// The remote end of the first connection.
    pub(crate) address: Multiaddr,
    pub(crate) is_inbound: bool,
    /// Whether the operator has named the peer. Its connections don't end when idle, and every fetch asks it.
    pub(crate) is_chosen: AtomicBool,
    pub(crate) connections: Mutex<Vec<(ConnectionId, mpsc::Sender<StreamRequest>)>>,
    /// Cancelled with the end of the last connection.
    pub(crate) gone: CancellationToken,
    pub(crate) wants: Wants,
    pub(crate) ledger: Ledger,
    /// When bytes last came.
    pub(crate) heard: Mutex<Instant>,
    /// Places for this node's questions about presence, which fetches that find nothing may fill.
    pub(crate) presences: Semaphore,
    /// Places for this node's wants of blocks.
    pub(crate) blocks: Semaphore,
    /// Places for the peer's streams while this node wants nothing.
    pub(crate) streams: Arc<Semaphore>,
    /// The bytes of long messages that are read from the peer at once.
    pub(crate) reading: Semaphore,
}

/// Dropped if no stream can be opened.
pub(crate) type StreamRequest = oneshot::Sender<Stream>;

impl Peer {
    pub(crate) fn new(id: PeerId, address: Multiaddr, is_inbound: bool) -> Self {
        Self {
            id,
            address,
            is_inbound,
            is_chosen: AtomicBool::new(false),
            connections: Mutex::default(),
            gone: CancellationToken::new(),
            wants: Wants::default(),
            ledger: Ledger::default(),
            heard: Mutex::new(Instant::now()),
            presences: Semaphore::new(PRESENCES_MAX),
            blocks: Semaphore::new(BLOCKS_MAX),
            streams: Arc::new(Semaphore::new(STREAMS_MAX)),
            reading: Semaphore::new(READING_BYTES_MAX),
        }
    }

    /// Opens a Bitswap stream on the newest connection: an older one may be left from the peer's last process.
    pub(crate) async fn open(&self) -> Option<Stream> {
        let connection = self.connections.lock().last()?.1.clone();
        let (request, opened) = oneshot::channel();
        connection.send(request).await.ok()?;
        opened.await.ok()
    }
}

/// Together well below the 1,024 wants that Kubo keeps for a peer.
const PRESENCES_MAX: usize = 256;

const BLOCKS_MAX: usize = 128;

const STREAMS_MAX: usize = 32;

const READING_BYTES_MAX: usize = 8 << 20;
