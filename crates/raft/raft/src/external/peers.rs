//! Requests between members for data that an application stores outside its state, such as blocks.
//!
//! A request is repeated on the control lane until its response arrives on the bulk lane.

use core::fmt;
use core::pin::Pin;
use core::sync::atomic::{AtomicU64, Ordering};
use core::time::Duration;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use blockraft_transport::Transport;
use blockraft_types::NodeId;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use crate::message::Message;
use crate::storage::delays::StorageWorkKind;
use crate::storage::files::{FileStore, with_files};

pub(crate) type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The member and its peers, as the task of an [`ExternalStore`](crate::ExternalStore) sees them.
pub struct Peers {
    group: Arc<dyn TypeErasedMember>,
    files: Arc<dyn FileStore>,
    next_token: AtomicU64,
    responses: Arc<PendingResponses>,
    /// One lock per peer, held during a request, because a peer serves only one request from this member at a time.
    peer_locks: Mutex<BTreeMap<NodeId, Arc<tokio::sync::Mutex<()>>>>,
}

/// The pending request to each peer, with its token.
#[derive(Default)]
pub(crate) struct PendingResponses(Mutex<BTreeMap<NodeId, (u64, ResponseSender)>>);

type ResponseSender = mpsc::Sender<Option<Bytes>>;

impl PendingResponses {
    /// Passes a peer's response to the request that awaits it. A `body` of `None` is a notice that the peer is still
    /// sending. If the queue is full, the response is dropped and the request is repeated.
    pub(crate) fn deliver(&self, from: NodeId, token: u64, body: Option<Bytes>) {
        if let Some((_, sender)) = self.0.lock().get(&from).filter(|(open, _)| *open == token) {
            drop(sender.try_send(body));
        }
    }

    fn expect(&self, peer: NodeId, token: u64) -> mpsc::Receiver<Option<Bytes>> {
        let (sender, receiver) = mpsc::channel(NOTICES_MAX);
        let mut open = self.0.lock();
        open.retain(|_, (_, sender)| !sender.is_closed());
        open.insert(peer, (token, sender));
        receiver
    }
}

impl Peers {
    /// Creates the handle. Request tokens count up from `token`, which should be random.
    pub(crate) fn new(
        group: Arc<dyn TypeErasedMember>,
        files: Arc<dyn FileStore>,
        token: u64,
        responses: Arc<PendingResponses>,
    ) -> Self {
        Self { group, files, next_token: token.into(), responses, peer_locks: Mutex::default() }
    }

    /// All other members, connected or not.
    #[must_use]
    pub fn others(&self) -> Vec<NodeId> {
        self.group.others()
    }

    /// Makes the applied state durable, by writing a snapshot or syncing the database. Returns false if the application
    /// has deferred the sync.
    ///
    /// # Errors
    /// The snapshot or the sync failed.
    pub async fn save_state(&self) -> io::Result<bool> {
        let group = Arc::clone(&self.group);
        with_files(&self.files, move |_| group.save_state()).await
    }

    /// Notifies waiting readers that the store's report has changed. If `is_urgent`, also notifies the peers.
    pub fn announce(&self, is_urgent: bool) {
        self.group.announce(is_urgent);
    }

    /// Returns the other members that are connected and responsive.
    #[must_use]
    pub fn connected(&self) -> Vec<NodeId> {
        self.group.connected()
    }

    /// Waits until this member has applied all entries that were committed before the call.
    pub async fn caught_up(&self) {
        self.group.caught_up().await;
    }

    /// Whether a connected voter has a [recognised](crate::StoreReport::is_recognised) store.
    #[must_use]
    pub fn has_recognised_peer(&self) -> bool {
        self.group.has_recognised_peer()
    }

    /// For simulations: sleeps for the simulated duration of the store's next operation.
    #[doc(hidden)]
    pub async fn simulated_delay(&self) {
        if let Some(delays) = self.files.delays() {
            delays.wait(StorageWorkKind::Store).await;
        }
    }

    /// Sends `request` to the store of `peer`, and returns its response. Returns `None` if the peer disconnects, or is
    /// silent for the request timeout.
    pub async fn ask(&self, peer: NodeId, request: Vec<u8>) -> Option<Bytes> {
        let peer_lock = {
            let mut peer_locks = self.peer_locks.lock();
            peer_locks.retain(|_, peer_lock| Arc::strong_count(peer_lock) > 1);
            Arc::clone(peer_locks.entry(peer).or_default())
        };
        let _peer_guard = peer_lock.lock().await;
        let token = self.next_token.fetch_add(1, Ordering::Relaxed).wrapping_add(1);
        let mut responses = self.responses.expect(peer, token);
        let message = Message::Repair { token, request };
        let mut heard = Instant::now();
        while heard.elapsed() < self.group.request_timeout() && self.connected().contains(&peer) {
            message.send(peer, self.group.transport());
            let receive = async {
                loop {
                    match responses.recv().await? {
                        None => heard = Instant::now(),
                        body => return body,
                    }
                }
            };
            if let Ok(body) = timeout(REPEAT_INTERVAL, receive).await {
                return body;
            }
        }
        None
    }
}

/// The operations of a running member that `Peers` needs, without the application's type parameter.
pub(crate) trait TypeErasedMember: Send + Sync {
    fn transport(&self) -> &dyn Transport;
    fn request_timeout(&self) -> Duration;
    fn connected(&self) -> Vec<NodeId>;
    fn others(&self) -> Vec<NodeId>;
    fn has_recognised_peer(&self) -> bool;
    fn caught_up(&self) -> BoxFuture<'_, ()>;
    fn announce(&self, is_urgent: bool);
    /// Saves the applied state. This call blocks.
    fn save_state(&self) -> io::Result<bool>;
}

impl fmt::Debug for Peers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Peers").finish_non_exhaustive()
    }
}

/// The maximum number of transfer progress notices that may be queued ahead of the response.
const NOTICES_MAX: usize = 8;

const REPEAT_INTERVAL: Duration = Duration::from_millis(250);
