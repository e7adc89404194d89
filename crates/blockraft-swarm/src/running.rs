//! Implements the `Swarm` trait for a running swarm.

use core::sync::atomic::Ordering;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_blocks::{Cid, Multihash};
use blockraft_node::Consistency;
use blockraft_node::swarm::SwarmErrorKind::{Absent, Failed, Invalid, Unreachable};
use blockraft_node::swarm::{
    BlockSource, Publishing, ResolvedIpnsName, Swarm, SwarmError, SwarmKey, SwarmPeer, SwarmStatus,
};
use tokio_util::sync::DropGuard;
use tokio_util::task::AbortOnDropHandle;

use crate::address::{PeerAddress, parse_id, parse_list};
use crate::candidates::BlockSupplierCandidates;
use crate::counters::SwarmCounters;
use crate::dns::DnsResolver;
use crate::host::SwarmHost;
use crate::names::binding::IndexedNameBinding;
use crate::names::keys::OWN;
use crate::names::publisher::{NamePublisher, describe};
use crate::names::resolver::NameResolver;
use crate::peer_list::PeerList;
use crate::share::BlockSharingPolicy;
use crate::source::FetchSource;
use crate::tasks::SwarmTasks;
use crate::web_address::http_url;

#[derive(Debug)]
pub(crate) struct Libp2pSwarm {
    pub(crate) host: SwarmHost,
    pub(crate) dns: DnsResolver,
    pub(crate) share: BlockSharingPolicy,
    pub(crate) counters: Arc<SwarmCounters>,
    pub(crate) candidates: Arc<BlockSupplierCandidates>,
    pub(crate) publisher: NamePublisher,
    pub(crate) resolver: Arc<NameResolver>,
    pub(crate) tasks: SwarmTasks,
    pub(crate) _ends_tasks: DropGuard,
}

#[async_trait]
impl Swarm for Libp2pSwarm {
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
        if let Some(address) = parse_list(address) {
            let task = self.tasks.spawn(PeerList { dns: self.dns.clone(), address }.connect(self.host.clone()));
            let reached = AbortOnDropHandle::new(task).await.ok().flatten();
            let reached = reached.unwrap_or_else(|| Err("the node is stopping".to_owned()));
            return reached.map(|peer| peer.to_string()).map_err(|reason| Unreachable.because(reason));
        }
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
        if http_url(origin).is_some() {
            return Ok(origin.trim().trim_end_matches('/').to_owned());
        }
        PeerAddress::parse(origin).map(|usable| usable.to_string()).map_err(|reason| Invalid.because(reason))
    }

    fn source(&self, root: &Cid) -> Box<dyn BlockSource> {
        Box::new(FetchSource::new(Arc::clone(&self.candidates), root, &self.tasks))
    }

    async fn keys(&self) -> Result<Vec<SwarmKey>, SwarmError> {
        self.publisher.list().await
    }

    async fn add_key(&self, name: &str, key: Option<Vec<u8>>) -> Result<SwarmKey, SwarmError> {
        self.publisher.stored(name, self.publisher.replication.add(name, key).await?).await
    }

    async fn set_peer_key(&self, key: Vec<u8>) -> Result<SwarmKey, SwarmError> {
        self.publisher.stored(OWN, self.publisher.replication.set_own(key).await?).await
    }

    async fn record(&self, name: &str) -> Result<(ResolvedIpnsName, Vec<u8>), SwarmError> {
        self.resolver.record(name).await
    }

    async fn export_key(&self, name: &str) -> Result<Vec<u8>, SwarmError> {
        let name = name.to_owned();
        self.publisher.keys.with(move |keys| keys.export(&name)).await
    }

    async fn remove_key(&self, name: &str) -> Result<SwarmKey, SwarmError> {
        Ok(describe(Some(name), self.publisher.replication.remove(name).await?, None))
    }

    async fn rename_key(&self, old: &str, new: &str) -> Result<SwarmKey, SwarmError> {
        self.publisher.stored(new, self.publisher.replication.rename(old, new).await?).await
    }

    async fn publish(&self, key: &str, reference: &str, publishing: Publishing) -> Result<SwarmKey, SwarmError> {
        // Spawn this on the swarm's runtime; otherwise the connections to routers would run on the caller's runtime.
        let publisher = self.publisher.clone();
        let key = key.to_owned();
        let reference = reference.to_owned();
        let task = self.tasks.spawn(async move { publisher.publish(&key, &reference, publishing).await });
        AbortOnDropHandle::new(task).await.ok().flatten().unwrap_or_else(|| Err(Failed.because("the node is stopping")))
    }

    async fn unpublish(&self, key: &str) -> Result<SwarmKey, SwarmError> {
        self.publisher.replication.catch_up().await?;
        match (self.publisher.key(key).await, parse_id(key)) {
            (Ok(found), _) => self.publisher.unpublish(Some(key), found.public().to_peer_id()).await,
            (Err(_), Some(id)) => self.publisher.unpublish(None, id).await,
            (Err(error), None) => Err(error),
        }
    }

    async fn resolve_offline(&self, name: &str) -> Result<ResolvedIpnsName, SwarmError> {
        let invalid = || Invalid.because(format!("only IPNS names such as k51… resolve offline, not {name:?}"));
        let absent = || Absent.because(format!("could not resolve name: this cluster doesn't publish {name}"));
        let node = &self.share.node;
        let id = parse_id(name).ok_or_else(invalid)?;
        let bound = IndexedNameBinding::read(node, id, Consistency::Linearizable).await?.ok_or_else(absent)?;
        Ok(ResolvedIpnsName::new(bound.current(node).await?.value, bound.binding.ttl()))
    }

    async fn resolve(&self, name: &str, may_be_cached: bool) -> Result<ResolvedIpnsName, SwarmError> {
        // Spawn this on the swarm's runtime; otherwise the DNS tasks and sockets would run on the caller's runtime.
        let resolver = Arc::clone(&self.resolver);
        let name = name.to_owned();
        let task =
            AbortOnDropHandle::new(self.tasks.spawn(async move { resolver.resolve(&name, may_be_cached).await }));
        task.await.ok().flatten().unwrap_or_else(|| Err(Unreachable.because("the node is stopping")))
    }
}
