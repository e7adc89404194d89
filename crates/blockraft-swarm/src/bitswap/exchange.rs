//! The connected peers, and their tasks.

use std::collections::HashMap;
use std::sync::Arc;

use futures::future::join;
use libp2p::swarm::ConnectionId;
use libp2p::{Multiaddr, PeerId, Stream};
use tokio::sync::{mpsc, watch};

use crate::address::without_id;
use crate::bitswap::inbox::BitswapInbox;
use crate::bitswap::peer::{BitswapPeer, StreamRequest};
use crate::bitswap::requester::send_wants;
use crate::bitswap::responder::WantResponder;
use crate::counters::SwarmCounters;
use crate::share::BlockSharingPolicy;
use crate::tasks::SwarmTasks;

#[derive(Debug)]
pub(crate) struct BitswapExchange {
    peers: watch::Sender<HashMap<PeerId, Arc<BitswapPeer>>>,
    responder: WantResponder,
    pub(crate) inbox: BitswapInbox,
    tasks: SwarmTasks,
}

/// Keeps a connection registered in the peer table, until the value is dropped.
#[derive(Debug)]
pub(crate) struct PeerRegistration {
    exchange: Arc<BitswapExchange>,
    id: ConnectionId,
    pub(crate) peer: Arc<BitswapPeer>,
    pub(crate) requests: mpsc::Receiver<StreamRequest>,
}

impl BitswapExchange {
    pub(crate) fn new(share: BlockSharingPolicy, counters: &Arc<SwarmCounters>, tasks: SwarmTasks) -> Arc<Self> {
        let responder = WantResponder::new(share, Arc::clone(counters));
        let inbox = BitswapInbox::new(Arc::clone(counters));
        Arc::new(Self { peers: watch::Sender::default(), responder, inbox, tasks })
    }

    pub(crate) fn peer(&self, id: PeerId) -> Option<Arc<BitswapPeer>> {
        self.peers.borrow().get(&id).cloned()
    }

    pub(crate) fn peers(&self) -> Vec<Arc<BitswapPeer>> {
        self.peers.borrow().values().cloned().collect()
    }

    /// Waits until the peer is connected.
    pub(crate) async fn connected(&self, id: PeerId) {
        let _sender_is_here = self.peers.subscribe().wait_for(|peers| peers.contains_key(&id)).await.is_ok();
    }

    pub(crate) fn link(
        self: &Arc<Self>,
        id: ConnectionId,
        peer: PeerId,
        address: &Multiaddr,
        is_inbound: bool,
    ) -> PeerRegistration {
        // The channel carries requests to open an outbound stream. Two slots suffice: one for the stream of wants, and
        // one for the stream of responses.
        let (sender, requests) = mpsc::channel(2);
        let mut linked = Arc::new(BitswapPeer::new(peer, without_id(address), is_inbound));
        let is_new = self.peers.send_if_modified(|peers| {
            let is_new = !peers.contains_key(&peer);
            linked = Arc::clone(peers.entry(peer).or_insert_with(|| Arc::clone(&linked)));
            linked.connections.lock().push((id, sender));
            is_new
        });
        if is_new {
            let exchange = Arc::clone(self);
            let peer = Arc::clone(&linked);
            self.tasks.spawn(async move {
                peer.gone.run_until_cancelled(join(send_wants(&peer), exchange.responder.serve(&peer))).await;
            });
        } else {
            linked.wants.repeat();
        }
        PeerRegistration { exchange: Arc::clone(self), id, peer: linked, requests }
    }
}

impl PeerRegistration {
    /// Reads an incoming stream of the peer, or resets it if the peer has too many. Responses to this node's wants may
    /// use any number of streams.
    pub(crate) fn accept(&self, mut stream: Stream) {
        // Kubo keeps a stream of wants open to every peer, so an incoming stream must not keep the connection alive.
        stream.ignore_for_keep_alive();
        let permit = Arc::clone(&self.peer.streams).try_acquire_owned();
        if permit.is_ok() || !self.peer.wants.is_empty() {
            let exchange = Arc::clone(&self.exchange);
            let peer = Arc::clone(&self.peer);
            self.exchange.tasks.spawn(async move {
                let _place = permit;
                peer.gone.run_until_cancelled(exchange.inbox.read(&peer, stream)).await;
            });
        }
    }
}

impl Drop for PeerRegistration {
    fn drop(&mut self) {
        // Remove the connection without notifying the watchers of `peers`, because none of them waits for a peer to
        // disconnect.
        self.exchange.peers.send_if_modified(|peers| {
            let mut connections = self.peer.connections.lock();
            connections.retain(|(id, _)| *id != self.id);
            if connections.is_empty() {
                peers.remove(&self.peer.id);
                self.peer.gone.cancel();
            } else {
                self.peer.wants.repeat();
            }
            false
        });
    }
}
