//! A server with content.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use blockraft_blocks::{Block, Cid, Codec, HashCode, MemoryStore};
use blockraft_catalog::MemoryTable;
use blockraft_files::dag::car::{CarDecoder, CarItem, CarOptions};
use blockraft_files::dag::directory::DirectoryBuilder;
use blockraft_files::dag::entry::Entry;
use blockraft_files::dag::profile::UnixFsProfile;
use blockraft_files::{AddedFile, BlockAccess, add};
use blockraft_log::MemoryDisk;
use blockraft_node::{Consistency, Identity, Node, NodeConfig, Parts};
use blockraft_transport::{Network, Peer};
use blockraft_types::{BootNonce, ClusterId, Incarnation, Membership, NodeId};

use crate::caller::AddressScope;
use crate::response_timeouts::ResponseTimeouts;
use crate::tests::client::{TestResponse, ask};
use crate::tests::settle::WATCHDOG;
use crate::{ActiveDenylist, HttpConfig, NodeAccess, Server};

/// A node in memory with a server.
pub(crate) struct Site {
    pub(crate) access: NodeAccess,
    pub(crate) gateway: SocketAddr,
    pub(crate) api: SocketAddr,
    pub(crate) denylist: ActiveDenylist,
}

impl Site {
    pub(crate) async fn new() -> Self {
        Self::of(1, HttpConfig::new("1.2.3")).await
    }

    /// A node of a cluster with `voters` initial members, of which only the node runs.
    pub(crate) async fn of(voters: u8, config: HttpConfig) -> Self {
        Self::reached_from(AddressScope::Loopback, voters, config).await
    }

    /// A node on loopback addresses that may count as addresses for other machines.
    pub(crate) async fn reached_from(address_scope: AddressScope, voters: u8, config: HttpConfig) -> Self {
        Self::serve(node(voters).await, address_scope, config).await
    }

    /// A server for a node that the test started.
    pub(crate) async fn of_node(node: Node) -> Self {
        Self::serve(node, AddressScope::Loopback, HttpConfig::new("1.2.3")).await
    }

    pub(crate) async fn serve(node: Node, address_scope: AddressScope, mut config: HttpConfig) -> Self {
        let loopback = SocketAddr::from(([127, 0, 0, 1], 0));
        config.api = Some(loopback);
        config.gateway = Some(loopback);
        config.response_timeouts = COMPLETE_RESPONSES;
        let server = Server::bind_as(node.clone(), config, |_| address_scope).await.unwrap();
        let api = server.api_address().unwrap();
        let gateway = server.gateway_address().unwrap();
        let denylist = server.denylist();
        tokio::spawn(server.run());
        Self { access: NodeAccess { node, consistency: Consistency::default() }, gateway, api, denylist }
    }

    pub(crate) async fn get(&self, target: &str, headers: &[&str]) -> TestResponse {
        ask(self.gateway, "GET", target, headers).await
    }

    pub(crate) async fn head(&self, target: &str, headers: &[&str]) -> TestResponse {
        ask(self.gateway, "HEAD", target, headers).await
    }

    pub(crate) async fn ask_api(&self, target: &str, headers: &[&str]) -> TestResponse {
        ask(self.api, "GET", target, headers).await
    }

    /// Adds a file in chunks of ten bytes, with three chunks to a node.
    pub(crate) async fn add(&self, bytes: &[u8]) -> AddedFile {
        add(&self.access, bytes, SMALL, &|_| {}).await.unwrap()
    }

    pub(crate) async fn add_directory(&self, profile: UnixFsProfile, entries: Vec<Entry>) -> Entry {
        let mut directory = DirectoryBuilder::new(profile);
        for entry in entries {
            directory.add(entry).unwrap();
        }
        let built = directory.finish().unwrap();
        self.put(built.blocks.iter().map(|named| named.block.clone()).collect()).await;
        built.into_entry("")
    }

    /// Adds a directory with files and their texts. A name may start with one subdirectory.
    pub(crate) async fn add_text_files(&self, files: &[(&str, &str)]) -> Cid {
        let mut entries = Vec::new();
        for (path, text) in files {
            let file = add(&self.access, text.as_bytes(), UnixFsProfile::KUBO_CID_V1, &|_| {}).await.unwrap();
            let (name, entry) = match path.split_once('/') {
                Some((dir, name)) => (dir, self.add_directory(SMALL, vec![file.into_entry(name.to_owned())]).await),
                None => (*path, file.into_entry("")),
            };
            entries.push(Entry { name: name.to_owned().into(), ..entry });
        }
        self.add_directory(SMALL, entries).await.cid
    }

    /// Asks the subdomain of a root.
    pub(crate) async fn visit(&self, root: &Cid, target: &str, headers: &[&str]) -> TestResponse {
        self.get(target, &[&[format!("Host: {root}.ipfs.localhost:8080").as_str()], headers].concat()).await
    }

    pub(crate) async fn add_block(&self, codec: Codec, bytes: impl Into<Vec<u8>>) -> Cid {
        let block = Block::hash(HashCode::Sha2_256, bytes.into());
        self.put(vec![block.clone()]).await;
        block.cid(codec)
    }

    pub(crate) async fn put(&self, blocks: Vec<Block>) {
        self.access.put_blocks(blocks).await.unwrap();
    }

    pub(crate) async fn delete(&self, cid: &Cid) {
        self.access.node.delete(*cid.multihash().unwrap()).await.unwrap();
    }
}

async fn node(voters: u8) -> Node {
    node_with(voters, Arc::default()).await
}

pub(crate) async fn node_with(voters: u8, blocks: Arc<MemoryStore>) -> Node {
    let member = |id: u8| (NodeId(id.into()), Incarnation::from_bytes([id; 16]));
    let (node, incarnation) = member(1);
    let boot = BootNonce(1);
    let identity = Identity { cluster: ClusterId::from_bytes([1; 16]), node, incarnation, boot };
    let parts = Parts {
        log: Box::new(MemoryDisk::new().open()),
        transport: Arc::new(Network::new().endpoint(Peer { node, incarnation, boot })),
        blocks,
        table: Arc::new(MemoryTable::new()),
    };
    let mut config = NodeConfig::new(identity, Membership::of_voters((1..=voters).map(member)));
    // With more voters, no other member responds in any case.
    config.limits.request_timeout = if voters > 1 { Duration::from_millis(100) } else { WATCHDOG };
    blockraft_node::start(config, parts).await.unwrap()
}

/// The blocks of a CAR file, all verified, behind its roots.
pub(crate) fn read_car(bytes: &[u8]) -> (Vec<Cid>, Vec<Cid>) {
    let mut decoder = CarDecoder::new(CarOptions::default());
    decoder.push(bytes.to_vec());
    let mut roots = Vec::new();
    let mut cids = Vec::new();
    while let Some(item) = decoder.next_item().unwrap() {
        match item {
            CarItem::Header(header) => roots = header.roots,
            CarItem::Section(section) => {
                Block::verify(*section.cid.multihash().unwrap(), section.bytes).unwrap();
                cids.push(section.cid);
            }
        }
    }
    decoder.finish().unwrap();
    (roots, cids)
}

/// A response has all its optional parts, however slow the machine is.
pub(crate) const COMPLETE_RESPONSES: ResponseTimeouts =
    ResponseTimeouts { position: WATCHDOG, pin: WATCHDOG, catalog: WATCHDOG };

/// Deep DAGs from few bytes.
pub(crate) const SMALL: UnixFsProfile =
    UnixFsProfile { chunk_bytes: 10, links_per_node: 3, ..UnixFsProfile::KUBO_CID_V1 };

/// Every directory is sharded.
pub(crate) const SHARDED: UnixFsProfile = UnixFsProfile { directory_bytes_max: 0, ..SMALL };
