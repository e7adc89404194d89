//! A peer as a block supplier for one fetch, independent of any single connection to it.

use core::future::pending;
use core::time::Duration;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_blocks::Cid;
use futures::future::{join, join_all};
use libp2p::{Multiaddr, PeerId};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::bitswap::requester::{CLOSED, FetchFailure, ask};
use crate::bitswap::wants::{ReceivedBlock, WantType};
use crate::candidates::BlockSupplierCandidates;
use crate::routers::DelegatedRouter;
use crate::supplier::BlockSupplier;

#[derive(Debug)]
pub(super) struct PeerSupplier {
    candidates: Arc<BlockSupplierCandidates>,
    id: PeerId,
    /// The addresses at which to dial the peer; `None` if it is never dialled, and asked only while it is connected.
    addresses: Mutex<Option<Vec<Multiaddr>>>,
    /// Locked while the peer is being dialled. Stores the last dial failure, which is returned to every caller that
    /// waited for that dial.
    dialling: tokio::sync::Mutex<Option<(Instant, FetchFailure)>>,
    /// Whether the most recent block from this peer arrived over a connection that the peer had dialled.
    has_dialled_in: Mutex<bool>,
}

impl PeerSupplier {
    pub(super) fn new(candidates: Arc<BlockSupplierCandidates>, id: PeerId) -> Self {
        let (addresses, dialling, has_dialled_in) = Default::default();
        Self { candidates, id, addresses, dialling, has_dialled_in }
    }

    /// Adds addresses for the peer, and allows it to be dialled, even if `addresses` is empty.
    pub(super) fn learn(&self, addresses: impl IntoIterator<Item = Multiaddr>) {
        let mut known = self.addresses.lock();
        let known = known.get_or_insert_default();
        for address in addresses {
            if known.len() < ADDRESSES_MAX && !known.contains(&address) {
                known.push(address);
            }
        }
    }

    async fn dial(&self) -> Result<(), FetchFailure> {
        let begun = Instant::now();
        let mut failure = self.dialling.lock().await;
        if let Some((_, miss)) = failure.as_ref().filter(|(at, _)| begun <= *at) {
            return Err(miss.clone());
        }
        let addresses = self.addresses.lock().clone().ok_or_else(|| FetchFailure::Failed(CLOSED.to_owned()))?;
        let delay = if addresses.is_empty() { Duration::ZERO } else { ROUTERS_AFTER };
        let routers = self.candidates.finders.iter().filter_map(|finder| finder.router.as_deref());
        let by_routers = join_all(routers.map(|router| self.dial_by(router, delay)));
        let (Err(reason), _) = join(self.candidates.host.reach(self.id, addresses), by_routers).await else {
            return Ok(());
        };
        let miss = FetchFailure::Failed(if *self.has_dialled_in.lock() { LEFT.to_owned() } else { reason });
        *failure = Some((Instant::now(), miss.clone()));
        Err(miss)
    }

    async fn dial_by(&self, router: &DelegatedRouter, delay: Duration) {
        sleep(delay).await;
        let addresses = router.addresses(self.id).await.unwrap_or_default();
        if !addresses.is_empty() {
            self.learn(addresses.clone());
            let _reach_sees_the_connection = self.candidates.host.dial(self.id, addresses).await;
        }
    }
}

#[async_trait]
impl BlockSupplier for PeerSupplier {
    fn name(&self) -> String {
        self.id.to_string()
    }

    fn wants_max(&self) -> usize {
        WANTS_MAX
    }

    async fn reach(&self) -> Result<(), FetchFailure> {
        if self.candidates.host.exchange.peer(self.id).is_some() {
            return Ok(());
        }
        tokio::select! {
            biased;
            () = self.candidates.host.exchange.connected(self.id) => Ok(()),
            dialled = Box::pin(self.dial()) => dialled,
        }
    }

    async fn ask(&self, cid: &Cid, first: WantType) -> Result<ReceivedBlock, FetchFailure> {
        let peer =
            self.candidates.host.exchange.peer(self.id).ok_or_else(|| FetchFailure::Failed(CLOSED.to_owned()))?;
        let received = ask(&peer, cid, first).await?;
        self.learn((!peer.is_inbound).then(|| peer.address.clone()));
        *self.has_dialled_in.lock() = peer.is_inbound;
        Ok(received)
    }

    /// Resolves when the disconnected peer connects again. A client behind NAT can't be dialled, so it has to dial this
    /// node.
    async fn returned(&self) {
        if self.candidates.host.exchange.peer(self.id).is_some() {
            pending::<()>().await;
        }
        sleep(RECONNECT_PAUSE).await;
        self.candidates.host.exchange.connected(self.id).await;
    }
}

const LEFT: &str = "has disconnected; run `ipfs swarm connect` there";

/// The minimum delay before a disconnected peer is asked again. It limits the request rate to a peer that closes every
/// connection.
const RECONNECT_PAUSE: Duration = Duration::from_millis(20);

/// How long a peer's known addresses are tried before the routers are asked for other addresses of the peer.
const ROUTERS_AFTER: Duration = Duration::from_secs(1);

const WANTS_MAX: usize = 128;

const ADDRESSES_MAX: usize = 96;
