//! The seam's methods on a running swarm.

use core::sync::atomic::Ordering;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_blocks::{Cid, Multihash};
use blockraft_node::Consistency;
use blockraft_node::swarm::SwarmErrorKind::{Absent, Invalid, Unreachable};
use blockraft_node::swarm::{BlockSource, Publishing, Resolved, Swarm, SwarmError, SwarmKey, SwarmPeer, SwarmStatus};
use tokio_util::sync::DropGuard;
use tokio_util::task::AbortOnDropHandle;

use crate::address::{PeerAddress, parse_id};
use crate::counters::Counters;
use crate::host::Host;
use crate::names::binding::Bound;
use crate::names::publisher::{Publisher, describe};
use crate::names::resolver::Resolver;
use crate::share::Share;
use crate::source::{Candidates, Source};
use crate::tasks::Tasks;

#[derive(Debug)]
pub(crate) struct Running {
    pub(crate) host: Host,
    pub(crate) share: Share,
    pub(crate) counters: Arc<Counters>,
    pub(crate) candidates: Arc<Candidates>,
    pub(crate) publisher: Publisher,
    pub(crate) resolver: Arc<Resolver>,
    pub(crate) tasks: Tasks,
    pub(crate) _ends_tasks: DropGuard,
}

#[async_trait]
impl Swarm for Running {
    fn status(&self) -> SwarmStatus {
        let mut status = self.counters.status();
        status.peers = self.host.exchange.peers().len() as u64;
        status
    }

    fn peers(&self) -> Vec<SwarmPeer> {
        let mut peers = Vec::new();
        for peer in self.host.exchange.peers() {
            let mut told = SwarmPeer::default();
            (told.id, told.address, told.is_inbound) = (peer.id.to_string(), peer.address.to_string(), peer.is_inbound);
            peers.push(told);
        }
        peers.sort_by(|one, other| (&one.address, &one.id).cmp(&(&other.address, &other.id)));
        peers
    }

    async fn connect(&self, address: &str) -> Result<String, SwarmError> {
        let is_id_alone = address.trim().starts_with("/p2p/") || address.trim().starts_with("/ipfs/");
        let parse = if is_id_alone { PeerAddress::parse } else { PeerAddress::parse_dialable };
        let PeerAddress { peer, address } = parse(address).map_err(|reason| Invalid.because(reason))?;
        let reached = self.host.reach(peer, address.into_iter().collect()).await;
        let reached = reached.map_err(|reason| Unreachable.because(format!("{peer}: {reason}")))?;
        reached.is_chosen.store(true, Ordering::Relaxed);
        Ok(peer.to_string())
    }

    async fn disconnect(&self, address: &str) -> Result<String, SwarmError> {
        let id = PeerAddress::parse(address).map_err(|reason| Invalid.because(reason))?.peer;
        let peer = self.host.exchange.peer(id).ok_or_else(|| Absent.because(format!("{id} isn't connected")))?;
        self.host.with(move |driver| driver.swarm.disconnect_peer_id(id).is_ok()).await;
        peer.gone.cancelled().await;
        Ok(id.to_string())
    }

    async fn shares(&self, name: Multihash) -> bool {
        matches!(self.share.length(name).await, Ok(Some(_)))
    }

    fn usable_origin(&self, origin: &str) -> Result<String, SwarmError> {
        PeerAddress::parse(origin).map(|usable| usable.to_string()).map_err(|reason| Invalid.because(reason))
    }

    fn source(&self, root: &Cid) -> Box<dyn BlockSource> {
        Box::new(Source::new(Arc::clone(&self.candidates), root))
    }

    async fn keys(&self) -> Result<Vec<SwarmKey>, SwarmError> {
        self.publisher.list().await
    }

    async fn add_key(&self, name: &str, key: Option<Vec<u8>>) -> Result<SwarmKey, SwarmError> {
        let owned = name.to_owned();
        let id = self.publisher.with_keys(move |keys| keys.add(&owned, key)).await?.public().to_peer_id();
        let bound = Bound::read(&self.share.node, id, Consistency::Local).await?;
        Ok(describe(Some(name), id, bound.map(|bound| bound.binding.reference)))
    }

    async fn export_key(&self, name: &str) -> Result<Vec<u8>, SwarmError> {
        let name = name.to_owned();
        self.publisher.with_keys(move |keys| keys.export(&name)).await
    }

    async fn remove_key(&self, name: &str) -> Result<SwarmKey, SwarmError> {
        let (id, owned) = (self.publisher.key(name).await?.public().to_peer_id(), name.to_owned());
        if Bound::read(&self.share.node, id, Consistency::Linearizable).await?.is_some() {
            return Err(
                Invalid.because(format!("the key is in use: run `blockraft name unpublish --key {name}` first"))
            );
        }
        self.publisher.with_keys(move |keys| keys.remove(&owned)).await?;
        Ok(describe(Some(name), id, None))
    }

    async fn publish(&self, key: &str, reference: &str, publishing: Publishing) -> Result<SwarmKey, SwarmError> {
        self.publisher.publish(key, reference, publishing).await
    }

    async fn unpublish(&self, key: &str) -> Result<SwarmKey, SwarmError> {
        match (self.publisher.key(key).await, parse_id(key)) {
            (Ok(found), _) => self.publisher.unpublish(Some(key), found.public().to_peer_id()).await,
            (Err(_), Some(id)) => self.publisher.unpublish(None, id).await,
            (Err(error), None) => Err(error),
        }
    }

    async fn resolve(&self, name: &str, may_be_cached: bool) -> Result<Resolved, SwarmError> {
        // The tasks and sockets of DNS belong to the runtime of the caller.
        let (resolver, name) = (Arc::clone(&self.resolver), name.to_owned());
        let task =
            AbortOnDropHandle::new(self.tasks.spawn(async move { resolver.resolve(&name, may_be_cached).await }));
        task.await.ok().flatten().unwrap_or_else(|| Err(Unreachable.because("the node is stopping")))
    }
}
