//! A server of a DHT: libp2p's Kademlia. Like Kubo, it silently keeps the better IPNS record.

use std::sync::Arc;
use std::time::SystemTime;

use blockraft_blocks::Cid;
use blockraft_node::swarm::SwarmConfig;
use futures::StreamExt;
use libp2p::identity::Keypair;
use libp2p::kad::store::{MemoryStore, RecordStore};
use libp2p::kad::{self, RecordKey};
use libp2p::swarm::SwarmEvent;
use libp2p::{PeerId, StreamProtocol, Swarm};
use tokio::sync::{Barrier, mpsc, oneshot};

use crate::address::PeerAddress;
use crate::dns::DnsResolver;
use crate::filter::DialFilter;
use crate::names::record::IpnsRecord;
use crate::transport::transport;

pub(super) struct DhtServer {
    pub(super) address: String,
    commands: mpsc::UnboundedSender<ServerCommand>,
}

type Server = Swarm<kad::Behaviour<MemoryStore>>;

type ServerCommand = Box<dyn FnOnce(&mut Server) + Send>;

impl DhtServer {
    pub(super) async fn start() -> Self {
        Self::pausing(None).await
    }

    /// A server that passes the barrier twice at the first record of either kind, and doesn't respond in between.
    pub(super) async fn pausing(barrier: Option<Arc<Barrier>>) -> Self {
        Self::new(barrier, 16 << 10, 0).await
    }

    /// A server that responds to lookups, and ends a stream at a provider record, which is longer.
    pub(super) async fn refusing() -> Self {
        Self::new(None, 64, 0).await
    }

    /// A server that loses the first provider record, and its connection.
    pub(super) async fn interrupted() -> Self {
        Self::new(None, 16 << 10, 1).await
    }

    async fn new(mut barrier: Option<Arc<Barrier>>, message_bytes_max: usize, mut losses: usize) -> Self {
        let key = Keypair::generate_ed25519();
        let id = key.public().to_peer_id();
        let protocol = StreamProtocol::new("/ipfs/lan/kad/1.0.0");
        let mut config = kad::Config::new(protocol);
        config.set_record_filtering(kad::StoreInserts::FilterBoth).set_max_packet_size(message_bytes_max);
        let mut kademlia = kad::Behaviour::with_config(id, MemoryStore::new(id), config);
        kademlia.set_mode(Some(kad::Mode::Server));
        let transport = transport(&key, DialFilter::default(), DnsResolver::new(None).unwrap()).unwrap();
        let mut swarm = Swarm::new(transport, kademlia, id, libp2p::swarm::Config::with_tokio_executor());
        swarm.listen_on("/ip4/127.0.0.1/tcp/0".parse().unwrap()).unwrap();
        let SwarmEvent::NewListenAddr { address, .. } = swarm.select_next_some().await else { panic!("no address") };
        let (commands, mut ordered) = mpsc::unbounded_channel::<ServerCommand>();
        tokio::spawn(async move {
            loop {
                tokio::select! {
                    event = swarm.select_next_some() => {
                        if let SwarmEvent::Behaviour(kad::Event::InboundRequest { request }) = event {
                            if let kad::InboundRequest::AddProvider { record: Some(record) } = &request && losses > 0 {
                                losses -= 1;
                                swarm.disconnect_peer_id(record.provider).unwrap();
                                continue;
                            }
                            let is_record = matches!(request, kad::InboundRequest::PutRecord { .. })
                                || matches!(request, kad::InboundRequest::AddProvider { .. });
                            if let Some(barrier) = barrier.take_if(|_| is_record) {
                                barrier.wait().await;
                                barrier.wait().await;
                            }
                            store(swarm.behaviour_mut().store_mut(), request);
                        }
                    }
                    Some(command) = ordered.recv() => command(&mut swarm),
                }
            }
        });
        Self { address: format!("{address}/p2p/{id}"), commands }
    }

    pub(super) fn join(&self, config: &mut SwarmConfig) {
        config.bootstrap = vec![self.address.clone()];
        config.dht = "lan".to_owned();
    }

    pub(super) async fn with<T: Send + 'static>(&self, act: impl FnOnce(&mut MemoryStore) -> T + Send + 'static) -> T {
        self.with_swarm(|swarm| act(swarm.behaviour_mut().store_mut())).await
    }

    /// Makes the server name a peer in its responses.
    pub(super) async fn introduce(&self, address: &str) {
        let PeerAddress { peer, address } = PeerAddress::parse(address).unwrap();
        self.with_swarm(move |swarm| swarm.behaviour_mut().add_address(&peer, address.unwrap())).await;
    }

    pub(super) async fn with_swarm<T: Send + 'static>(&self, act: impl FnOnce(&mut Server) -> T + Send + 'static) -> T {
        let (done, result) = oneshot::channel();
        self.commands.send(Box::new(|swarm| drop(done.send(act(swarm))))).unwrap();
        result.await.unwrap()
    }

    pub(super) async fn knows(&self, cid: &Cid) -> bool {
        let key = RecordKey::new(&cid.multihash().unwrap().as_bytes());
        self.with(move |store| !store.providers(&key).is_empty()).await
    }
}

fn store(store: &mut MemoryStore, request: kad::InboundRequest) {
    match request {
        kad::InboundRequest::AddProvider { record: Some(record) } => store.add_provider(record).unwrap(),
        kad::InboundRequest::PutRecord { record: Some(new), .. } => {
            let name = PeerId::from_bytes(new.key.as_ref().strip_prefix(b"/ipns/").unwrap()).unwrap();
            let rank =
                |bytes| IpnsRecord::validate(name, bytes, SystemTime::now()).map(|read| (read.sequence, read.end));
            let old = store.get(&new.key).map(|old| old.value.clone()).unwrap_or_default();
            if rank(&old) < rank(&new.value) {
                store.put(new).unwrap();
            }
        }
        _ => {}
    }
}
