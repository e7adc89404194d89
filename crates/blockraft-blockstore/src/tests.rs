//! The trait over a single node in memory, through QUIC.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use blockraft_blocks::{Block, Codec, HashCode, MemoryStore};
use blockraft_client::{Client, ClientConfig, MemberAddress};
use blockraft_log::MemoryDisk;
use blockraft_node::{Identity, Node, NodeConfig, Parts};
use blockraft_server::internal::{NodeInfo, Service};
use blockraft_table::MemoryTable;
use blockraft_transport_quic::{AdmitAll, Authority, QuicConfig, QuicLimits, QuicTransport, ResetKey, Subject};
use blockraft_types::{BootNonce, ClusterId, Incarnation, Membership, NodeId};
use blockstore::block::CidError;
use blockstore::{Blockstore, Error};
use tokio::task::JoinHandle;

use crate::ClusterBlockstore;

struct Cluster {
    node: Node,
    serving: JoinHandle<()>,
    store: ClusterBlockstore,
}

async fn cluster() -> Cluster {
    let cluster = ClusterId::from_bytes([1; 16]);
    let node = NodeId(1);
    let incarnation = Incarnation::from_bytes([1; 16]);
    let identity = Identity { cluster, node, incarnation, boot: BootNonce(1) };
    let authority = Authority::generate(cluster).unwrap();
    let (transport, clients) = QuicTransport::bind(QuicConfig {
        listen: ([127, 0, 0, 1], 0).into(),
        credentials: authority.issue(&Subject::Node { cluster, node, incarnation }).unwrap(),
        cluster,
        node,
        incarnation,
        boot: identity.boot,
        reset_key: ResetKey::from_bytes([1; 64]),
        wire_versions: blockraft_node::WIRE_VERSIONS,
        policy: Arc::new(AdmitAll),
        limits: QuicLimits::default(),
    })
    .unwrap();
    let address = transport.local_address().into();
    let parts = Parts {
        log: Box::new(MemoryDisk::new().open()),
        transport: Arc::new(transport),
        blocks: Arc::new(MemoryStore::new()),
        table: Arc::new(MemoryTable::new()),
    };
    let config = NodeConfig::new(identity, Membership::of_voters([(node, incarnation)]));
    let node = blockraft_node::start(config, parts).await.unwrap();
    let about = NodeInfo { release: "test".to_owned(), started: Instant::now(), addresses: BTreeMap::new() };
    let serving = tokio::spawn(Service::new(node.clone(), about).run(clients));
    let credentials = authority.issue(&Subject::Client { cluster, name: "test".parse().unwrap() }).unwrap();
    let members = vec![MemberAddress { node: NodeId(1), address }];
    let client = Client::connect(ClientConfig::new(cluster, members, credentials)).await.unwrap();
    Cluster { node, serving, store: ClusterBlockstore::new(client) }
}

impl Cluster {
    async fn stop(self) {
        self.store.close().await.unwrap();
        self.node.shutdown().await;
        self.serving.abort();
    }
}

fn cid(bytes: &[u8]) -> cid::Cid {
    let cid = Block::hash(HashCode::Sha2_256, bytes.to_vec()).cid(Codec::RAW);
    cid::Cid::try_from(cid).unwrap()
}

#[tokio::test]
async fn blocks_are_put_found_and_removed() {
    let cluster = cluster().await;
    let store = &cluster.store;
    assert_eq!(store.get(&cid(b"one")).await.unwrap(), None);
    store.put_keyed(&cid(b"one"), b"one").await.unwrap();
    assert_eq!(store.get(&cid(b"one")).await.unwrap().as_deref(), Some(&b"one"[..]));
    assert!(store.has(&cid(b"one")).await.unwrap());
    store.remove(&cid(b"one")).await.unwrap();
    assert!(!store.has(&cid(b"one")).await.unwrap());
    store.remove(&cid(b"one")).await.unwrap();
    cluster.stop().await;
}

#[tokio::test]
async fn many_blocks_are_put_in_several_batches() {
    let cluster = cluster().await;
    let store = &cluster.store;
    let bodies: Vec<Vec<u8>> = (0..5_000_u32).map(|number| number.to_le_bytes().to_vec()).collect();
    store.put_many_keyed(bodies.iter().map(|body| (cid(body), body))).await.unwrap();
    for body in bodies.iter().step_by(499) {
        assert_eq!(store.get(&cid(body)).await.unwrap().as_ref(), Some(body));
    }
    cluster.stop().await;
}

#[tokio::test]
async fn bytes_that_do_not_match_are_refused_and_identity_cids_need_no_store() {
    let cluster = cluster().await;
    let store = &cluster.store;
    let refused = store.put_keyed(&cid(b"one"), b"two").await;
    assert!(matches!(refused, Err(Error::CidError(CidError::InvalidCid(_)))), "{refused:?}");
    assert!(!store.has(&cid(b"one")).await.unwrap());

    let unknown = cid::Cid::new_v1(0x55, cid::multihash::Multihash::wrap(0x99_9999, b"digest").unwrap());
    assert_eq!((store.get(&unknown).await.unwrap(), store.has(&unknown).await.unwrap()), (None, false));
    assert!(store.put_keyed(&unknown, b"one").await.is_err());

    let identity = cid::Cid::new_v1(0x55, cid::multihash::Multihash::wrap(0, b"inside").unwrap());
    assert_eq!(store.get(&identity).await.unwrap().as_deref(), Some(&b"inside"[..]));
    store.put_keyed(&identity, b"inside").await.unwrap();
    store.remove(&identity).await.unwrap();
    assert!(store.has(&identity).await.unwrap());
    cluster.stop().await;
}
