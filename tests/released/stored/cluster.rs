//! An old cluster from the archive: unpacked, given free ports, started, queried and stopped.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use blockraft_blocks::{Block, Cid};
use blockraft_client::{
    CatalogAuditScope, Client, ClientConfig, Consistency, OwnerUpdate, PutOutcome, UnlistedMemberPolicy,
};
use blockraft_types::NodeId;
use tempfile::TempDir;
use tokio::runtime::Runtime;
use tokio::time::{interval, timeout};
use xtask::live::daemon::Daemon;
use xtask::live::ports::free_address;

use crate::stored::archive::unpacked;
use crate::stored::process;

/// A cluster from the archive.
pub(crate) struct Cluster {
    archive: TempDir,
    name: &'static str,
    /// The test that uses the cluster.
    test: &'static str,
    running: Vec<Daemon>,
    runtime: Runtime,
}

impl Cluster {
    /// Unpacks the cluster, and gives its nodes and clients free ports to find each other.
    pub(crate) fn unpack(name: &'static str, test: &'static str) -> Self {
        let archive = unpacked("868a06d");
        let cluster = Self { archive, name, test, running: Vec::new(), runtime: Runtime::new().unwrap() };
        let mut moved = BTreeMap::new();
        for dir in cluster.data_dirs() {
            readdress(&dir.join("node.toml"), &mut moved);
            // Election timeouts for a busy machine, and no reserve, for a small file system.
            let settings = "election_min_ms = 600\nelection_max_ms = 1200\ndisk_reserve_bytes = 0\n";
            fs::write(dir.join("blockraft.toml"), settings).unwrap();
        }
        readdress(&cluster.dir().join("client/client.toml"), &mut moved);
        cluster
    }

    /// Starts all nodes that aren't running.
    pub(crate) fn start(&mut self) {
        self.start_first(self.data_dirs().len());
    }

    /// Starts those of the first `count` nodes that aren't running.
    pub(crate) fn start_first(&mut self, count: usize) {
        for data_dir in &self.data_dirs()[self.running.len()..count] {
            self.running.push(process::start(data_dir, self.test));
        }
    }

    /// Stops all nodes as an operator does, one after the other.
    pub(crate) fn stop(&mut self) {
        self.running.drain(..).for_each(|node| assert!(node.stop().unwrap().success()));
    }

    /// Kills all nodes at once.
    pub(crate) fn kill(&mut self) {
        self.running.iter_mut().for_each(|node| node.child.kill().unwrap());
        self.running.clear();
    }

    /// The differences from the original state at any node: missing blocks, and deleted blocks that are back.
    pub(crate) fn faults(&self) -> Vec<String> {
        let kept = self.cids("cids.txt");
        let gone = self.cids("gone.txt");
        assert!(!kept.is_empty() && !gone.is_empty());
        let mut faults = Vec::new();
        for client in self.clients() {
            for cid in &kept {
                let fault = match self.get(&client, cid) {
                    Ok(Some(block)) => Block::for_cid(cid, block.into_bytes()).err().map(|error| error.to_string()),
                    Ok(None) => Some("is absent".to_owned()),
                    Err(error) => Some(error),
                };
                faults.extend(fault.map(|fault| format!("{}: {fault}", name(cid))));
            }
            for cid in &gone {
                let found = self.get(&client, cid);
                if !matches!(found, Ok(None)) {
                    faults.push(format!("{}, which was deleted: {found:?}", name(cid)));
                }
            }
        }
        faults
    }

    /// Puts a new block through the first node.
    pub(crate) fn put(&self, block: &Block) {
        let client = self.clients().remove(0);
        assert_eq!(self.runtime.block_on(client.put(block.clone())).unwrap(), PutOutcome::Created);
    }

    /// Creates an owner through the first node, which needs the current cluster version.
    pub(crate) fn create_owner(&self, name: &str) {
        let client = self.clients().remove(0);
        self.runtime.block_on(client.set_owner(name, OwnerUpdate::default())).unwrap();
    }

    /// Expects exactly this owner at each node.
    pub(crate) fn expect_owner(&self, name: &str) {
        for client in self.clients() {
            let owners = self.runtime.block_on(client.owners(None)).unwrap();
            assert_eq!(Vec::from_iter(owners.into_iter().map(|owner| owner.name)), [name]);
        }
    }

    /// Expects a block at each node.
    pub(crate) fn expect(&self, block: &Block) {
        for client in self.clients() {
            let found = self.runtime.block_on(client.get(block.multihash(), Consistency::Linearizable)).unwrap();
            assert_eq!(found.as_ref(), Some(block));
        }
    }

    /// Expects equal digests and right counts at all nodes, as `blockraft scrub --holds` does.
    pub(crate) fn expect_intact_catalogs(&self) {
        let client = self.clients().remove(0);
        let node = NodeId(1);
        let compared = async {
            let mut looks = interval(Duration::from_millis(50));
            client.begin_catalog_audit(node, CatalogAuditScope::Holds).await.unwrap();
            loop {
                let audit = client.catalog_audit_of(node).await.unwrap();
                if audit.uncompared() == 0 {
                    return audit;
                }
                looks.tick().await;
            }
        };
        let audit = self.runtime.block_on(async { timeout(ELECTION_TIME_MAX, compared).await }).unwrap();
        assert_eq!((audit.members.len(), audit.alarm), (self.running.len(), None));
    }

    /// The longest block of the cluster.
    pub(crate) fn longest(&self) -> Block {
        let client = self.clients().remove(0);
        let blocks = self.cids("cids.txt").into_iter().map(|cid| self.get(&client, &cid).unwrap().unwrap());
        blocks.max_by_key(|block| block.bytes().len()).unwrap()
    }

    /// Overwrites the bytes of a block in all segments of all nodes.
    pub(crate) fn erase(&self, block: &Block) {
        let mut erased = 0;
        for dir in self.data_dirs() {
            let files = fs::read_dir(dir.join("blocks")).unwrap().map(|entry| entry.unwrap().path());
            for path in files.filter(|path| path.extension().is_some_and(|extension| extension == "segment")) {
                let mut segment = fs::read(&path).unwrap();
                let length = block.bytes().len();
                if let Some(at) = segment.windows(length).position(|bytes| bytes == block.bytes()) {
                    segment[at..at + length].fill(0);
                    fs::write(&path, segment).unwrap();
                    erased += 1;
                }
            }
        }
        assert_eq!(erased, self.data_dirs().len());
    }

    fn dir(&self) -> PathBuf {
        self.archive.path().join(self.name)
    }

    fn data_dirs(&self) -> Vec<PathBuf> {
        (1..).map(|node| self.dir().join(format!("node-{node}"))).take_while(|dir| dir.is_dir()).collect()
    }

    fn cids(&self, list: &str) -> Vec<Cid> {
        let text = fs::read_to_string(self.archive.path().join(list)).unwrap();
        text.lines().map(|line| line.parse().unwrap()).collect()
    }

    /// For each running node, a client that asks no other node. On return the cluster responds.
    fn clients(&self) -> Vec<Client> {
        let config = ClientConfig::load(&self.dir().join("client")).unwrap();
        let known = self.cids("cids.txt").remove(0);
        let connect = |member| async {
            let mut config = config.clone();
            config.members = vec![member];
            config.options.others = UnlistedMemberPolicy::Never;
            config.options.request_time_max = ELECTION_TIME_MAX;
            let slow_client = Client::connect(config.clone()).await.unwrap();
            slow_client.has(&known, Consistency::Linearizable).await.unwrap();
            slow_client.close().await;
            config.options.request_time_max = RESPONSE_TIME_MAX;
            Client::connect(config).await.unwrap()
        };
        let members = config.members.iter().take(self.running.len()).cloned();
        members.map(|member| self.runtime.block_on(connect(member))).collect()
    }

    fn get(&self, client: &Client, cid: &Cid) -> Result<Option<Block>, String> {
        self.runtime.block_on(client.get(cid, Consistency::Linearizable)).map_err(|error| error.to_string())
    }
}

fn name(cid: &Cid) -> String {
    cid.multihash().map_or_else(|| cid.to_string(), ToString::to_string)
}

/// Gives each address in a file a free port, the same in all files.
fn readdress(file: &Path, moved: &mut BTreeMap<String, SocketAddr>) {
    let text = fs::read_to_string(file).unwrap();
    let lines = text.lines().map(|line| match line.strip_prefix("address = ") {
        None => line.to_owned(),
        Some(address) => {
            let free = moved.entry(address.to_owned()).or_insert_with(|| free_address().unwrap());
            format!("address = \"{free}\"")
        }
    });
    let text: Vec<String> = lines.collect();
    fs::write(file, text.join("\n")).unwrap();
}

/// How long the nodes may take to agree on a leader.
const ELECTION_TIME_MAX: Duration = Duration::from_secs(60);

/// How long a response may take from then on. An unreadable block is requested for so long.
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(10);
