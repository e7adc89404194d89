//! A swarm without a network.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_blocks::{Block, Cid, Codec, HashCode, Multihash};
use blockraft_node::Node;
use blockraft_node::swarm::{
    BlockSource, FetchedBlock, Publishing, ResolvedIpnsName, Swarm, SwarmConfig, SwarmError, SwarmErrorKind, SwarmKey,
    SwarmPeer, SwarmStatus,
};
use multibase::Base;
use parking_lot::Mutex;
use tokio::sync::watch;

#[derive(Debug, Default)]
pub(crate) struct FakeSwarm {
    pub(crate) state: Mutex<State>,
    source: Source,
}

#[derive(Debug, Default)]
pub(crate) struct State {
    pub(crate) status: SwarmStatus,
    pub(crate) shared: Vec<Multihash>,
    pub(crate) keys: Vec<SwarmKey>,
    pub(crate) names: BTreeMap<String, Result<ResolvedIpnsName, SwarmErrorKind>>,
    /// The argument of the last look-up.
    pub(crate) may_be_cached: bool,
    pub(crate) publishing: Option<Publishing>,
    pub(crate) publish_error: Option<SwarmErrorKind>,
    peers: Vec<SwarmPeer>,
}

#[derive(Clone, Debug, Default)]
struct Source {
    blocks: watch::Sender<Vec<Block>>,
    origins: Arc<Mutex<Vec<String>>>,
}

impl FakeSwarm {
    /// Attaches a swarm that fetches. The node has the swarm while the caller keeps it.
    pub(crate) fn attach(node: &Node) -> Arc<Self> {
        Self::attach_with(node, |_| {})
    }

    pub(crate) fn attach_with(node: &Node, change: impl FnOnce(&mut SwarmConfig)) -> Arc<Self> {
        let swarm = Arc::new(Self::default());
        let mut config = SwarmConfig::new("");
        config.fetch = true;
        change(&mut config);
        let mut state = swarm.state.lock();
        state.status.id = "Own".to_owned();
        state.status.addresses = vec!["/ip4/192.0.2.1/tcp/4002".to_owned()];
        state.keys.push(key("self"));
        drop(state);
        tokio::spawn(node.attach_swarm(&(Arc::clone(&swarm) as Arc<dyn Swarm>), &config));
        swarm
    }

    /// Lets a peer have the block of [`remote`].
    pub(crate) fn supply(&self, text: &str) {
        self.source.blocks.send_modify(|blocks| blocks.push(Block::hash(HashCode::Sha2_256, text.as_bytes().to_vec())));
    }

    fn change_key(&self, name: &str, change: impl FnOnce(&mut SwarmKey)) -> SwarmKey {
        let mut state = self.state.lock();
        let key = state.keys.iter_mut().find(|key| key.name.as_deref() == Some(name)).unwrap();
        change(key);
        key.clone()
    }

    /// Whether a fetch is waiting for blocks.
    pub(crate) fn is_asked(&self) -> bool {
        self.source.blocks.receiver_count() > 0
    }

    pub(crate) fn origins(&self) -> Vec<String> {
        self.source.origins.lock().clone()
    }
}

/// The CID of a raw block with this text.
pub(crate) fn remote(text: &str) -> Cid {
    Cid::v1(Codec::RAW, Multihash::of(HashCode::Sha2_256, text.as_bytes()))
}

pub(crate) fn key(name: &str) -> SwarmKey {
    let mut key = SwarmKey::default();
    key.name = Some(name.to_owned());
    key.id = multibase::encode(Base::Base36Lower, name);
    key.peer_id = format!("Peer-{name}");
    key
}

fn split(address: &str) -> Result<(&str, &str), SwarmError> {
    let parts = address.split_once("/p2p/").filter(|(address, _)| address.contains("/tcp/"));
    parts.ok_or_else(|| SwarmErrorKind::Invalid.because(format!("{address} is no TCP address with a peer id")))
}

#[async_trait]
impl Swarm for FakeSwarm {
    fn status(&self) -> SwarmStatus {
        self.state.lock().status.clone()
    }

    fn peers(&self) -> Vec<SwarmPeer> {
        self.state.lock().peers.clone()
    }

    async fn connect(&self, address: &str) -> Result<String, SwarmError> {
        let ((address, id), mut peer) = (split(address)?, SwarmPeer::default());
        (peer.address, peer.id) = (address.to_owned(), id.to_owned());
        self.state.lock().peers.push(peer);
        Ok(id.to_owned())
    }

    async fn disconnect(&self, address: &str) -> Result<String, SwarmError> {
        let id = split(address)?.1;
        let gone = self.state.lock().peers.pop_if(|peer| peer.id == id);
        gone.map(|peer| peer.id).ok_or_else(|| SwarmErrorKind::Absent.because("not connected"))
    }

    async fn shares(&self, name: Multihash) -> bool {
        self.state.lock().shared.contains(&name)
    }

    fn usable_origin(&self, origin: &str) -> Result<String, SwarmError> {
        split(origin).map(|_| origin.to_owned())
    }

    fn source(&self, _: &Cid) -> Box<dyn BlockSource> {
        Box::new(self.source.clone())
    }

    async fn keys(&self) -> Result<Vec<SwarmKey>, SwarmError> {
        Ok(self.state.lock().keys.clone())
    }

    async fn add_key(&self, name: &str, _: Option<Vec<u8>>) -> Result<SwarmKey, SwarmError> {
        self.state.lock().keys.push(key(name));
        Ok(key(name))
    }

    async fn export_key(&self, _: &str) -> Result<Vec<u8>, SwarmError> {
        panic!("no private key leaves over HTTP")
    }

    async fn remove_key(&self, name: &str) -> Result<SwarmKey, SwarmError> {
        let removed = self.change_key(name, |key| assert_eq!(key.reference, None, "a published key was removed"));
        self.state.lock().keys.retain(|key| key.name != removed.name);
        Ok(removed)
    }

    async fn rename_key(&self, old: &str, new: &str) -> Result<SwarmKey, SwarmError> {
        if old != new && self.state.lock().keys.iter().any(|key| key.name.as_deref() == Some(new)) {
            return Err(SwarmErrorKind::Invalid.because("already exists"));
        }
        Ok(self.change_key(old, |key| key.name = Some(new.to_owned())))
    }

    async fn publish(&self, key: &str, reference: &str, publishing: Publishing) -> Result<SwarmKey, SwarmError> {
        let mut state = self.state.lock();
        if let Some(kind) = state.publish_error {
            return Err(kind.because("not published"));
        }
        state.publishing = Some(publishing);
        let key = state.keys.iter_mut().find(|known| known.name.as_deref() == Some(key)).unwrap();
        key.reference = Some(reference.to_owned());
        Ok(key.clone())
    }

    async fn unpublish(&self, name: &str) -> Result<SwarmKey, SwarmError> {
        Ok(self.change_key(name, |key| key.reference = None))
    }

    async fn resolve_offline(&self, name: &str) -> Result<ResolvedIpnsName, SwarmError> {
        if name == "Own" { self.resolve(name, true).await } else { Err(SwarmErrorKind::Absent.because("offline")) }
    }

    async fn record(&self, name: &str) -> Result<(ResolvedIpnsName, Vec<u8>), SwarmError> {
        Ok((self.resolve(name, true).await?, b"signed".to_vec()))
    }

    async fn resolve(&self, name: &str, may_be_cached: bool) -> Result<ResolvedIpnsName, SwarmError> {
        let mut state = self.state.lock();
        state.may_be_cached = may_be_cached;
        let known = state.names.get(name).cloned().unwrap_or(Err(SwarmErrorKind::Absent));
        known.map_err(|kind| kind.because(format!("no record of {name}")))
    }
}

#[async_trait]
impl BlockSource for Source {
    fn add_origins(&self, origins: &[String]) {
        *self.origins.lock() = origins.to_vec();
    }

    async fn get(&self, cid: &Cid) -> FetchedBlock {
        let mut blocks = self.blocks.subscribe();
        loop {
            let found = blocks.borrow_and_update().iter().find(|it| Some(it.multihash()) == cid.multihash()).cloned();
            if let Some(block) = found {
                return FetchedBlock::new(block, ());
            }
            blocks.changed().await.unwrap();
        }
    }

    fn asked(&self) -> Vec<String> {
        vec!["Alice: lacks the block".to_owned()]
    }
}
