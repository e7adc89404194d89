//! The four front ends for pins behind one trait: `Node`, `Client`, the command line and the RPC.

#![expect(clippy::panic, reason = "an unexpected answer fails the test")]

use std::fs;
use std::sync::Arc;

use blockraft_blocks::{Block, Cid, Codec, MemoryStore};
use blockraft_catalog::MemoryTable;
use blockraft_client::{Client, ClientConfig, DagError};
use blockraft_log::MemoryDisk;
use blockraft_node::{
    Consistency, Identity, Node, NodeConfig, Parts, PinError, PinExtent, PinOptions, PinOutcome, UnpinExtentFilter,
    UnpinOptions,
};
use blockraft_transport::{Network, Peer};
use blockraft_types::{BootNonce, ClusterId, Incarnation, Membership, NodeId};
use serde_json::Value;
use tokio::runtime::Runtime;

use crate::harness::{SingleNode, TEST_TIMEOUT, wait_until};
use crate::http_client::{HttpClient, Reply};

/// A front end. An unforeseen error is a panic.
pub(crate) trait Front {
    fn put(&self, blocks: Vec<&Block>);
    /// Those of the CIDs whose blocks are present.
    fn present(&self, cids: Vec<Cid>) -> Vec<Cid>;
    fn add(&self, root: &Cid, extent: PinExtent, name: &str) -> Said;
    fn remove(&self, root: &Cid, removal: Removal) -> Said;
    fn list(&self) -> Vec<(Cid, PinExtent, String)>;
    /// The roots of pins that cover a block.
    fn covering(&self, cid: &Cid) -> Vec<Cid>;
    fn collect(&self);
    fn view(&self) -> View;
}

/// The response to a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Said {
    Pinned,
    AlreadyPinned,
    Incomplete,
    PinnedRecursively,
    Unpinned,
    NotPinned,
}

/// The pins to remove.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Removal {
    /// `pin rm` without options.
    Plain,
    DirectOnly,
    Named(&'static str),
}

/// How much a front end tells.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum View {
    /// Each pin, spelled as given.
    Full,
    /// Roots are listed as CIDv1, and both CID versions of a root appear as one entry.
    Merged,
    /// As Kubo: the newest name of a pin, one covering root, and the same response to new and repeated pins.
    Rpc,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rules {
    Native,
    Kubo,
}

impl Rules {
    fn pin(self, extent: PinExtent, name: &str) -> PinOptions {
        let options = PinOptions::new(extent).named(name);
        match self {
            Self::Native => options,
            Self::Kubo => options.exact_cid().exclusive(),
        }
    }

    fn unpin(self, removal: Removal) -> UnpinOptions {
        match (self, removal) {
            (Self::Native, Removal::Plain) => UnpinOptions::default(),
            (Self::Native, Removal::DirectOnly) => UnpinOptions::new(UnpinExtentFilter::Only(PinExtent::Direct)),
            (Self::Kubo, Removal::Plain) => UnpinOptions::new(UnpinExtentFilter::Both).exact_cid(),
            (Self::Kubo, Removal::DirectOnly) => {
                UnpinOptions::new(UnpinExtentFilter::DirectUnlessRecursive).exact_cid()
            }
            (Self::Native | Self::Kubo, Removal::Named(name)) => self.unpin(Removal::Plain).named(name),
        }
    }
}

/// A single node in memory.
pub(crate) struct NodeFront {
    node: Node,
    rules: Rules,
    runtime: Runtime,
}

impl NodeFront {
    pub(crate) fn start(rules: Rules) -> Self {
        let node = NodeId(1);
        let incarnation = Incarnation::from_bytes([1; 16]);
        let boot = BootNonce(1);
        let identity = Identity { cluster: ClusterId::from_bytes([1; 16]), node, incarnation, boot };
        let config = NodeConfig::new(identity, Membership::of_voters([(node, incarnation)]));
        let runtime = Runtime::new().unwrap();
        let node = runtime.block_on(async {
            let parts = Parts {
                log: Box::new(MemoryDisk::new().open()),
                transport: Arc::new(Network::new().endpoint(Peer { node, incarnation, boot })),
                blocks: Arc::new(MemoryStore::new()),
                table: Arc::new(MemoryTable::new()),
            };
            blockraft_node::start(config, parts).await.unwrap()
        });
        wait_until("the election", TEST_TIMEOUT, || node.is_leader());
        Self { node, rules, runtime }
    }
}

impl Drop for NodeFront {
    fn drop(&mut self) {
        self.runtime.block_on(self.node.shutdown());
    }
}

impl Front for NodeFront {
    fn put(&self, blocks: Vec<&Block>) {
        for block in blocks {
            self.runtime.block_on(self.node.put(block.clone())).unwrap();
        }
    }

    fn present(&self, mut cids: Vec<Cid>) -> Vec<Cid> {
        cids.retain(|cid| {
            self.runtime.block_on(self.node.has(*cid.multihash().unwrap(), Consistency::Linearizable)).unwrap().value
        });
        cids
    }

    fn add(&self, root: &Cid, extent: PinExtent, name: &str) -> Said {
        let added = self.runtime.block_on(self.node.pin_set().add(root, &self.rules.pin(extent, name)));
        added.map_or_else(|error| node_refusal(&error), |response| pinned(response.value))
    }

    fn remove(&self, root: &Cid, removal: Removal) -> Said {
        let removed = self.runtime.block_on(self.node.pin_set().remove(root, &self.rules.unpin(removal)));
        removed.map_or_else(|error| node_refusal(&error), |response| unpinned(response.value))
    }

    fn list(&self) -> Vec<(Cid, PinExtent, String)> {
        let page = self.runtime.block_on(self.node.pin_set().list(None, Consistency::Linearizable)).unwrap().value;
        page.items.into_iter().map(|pin| (pin.cid, pin.extent, pin.name.into())).collect()
    }

    fn covering(&self, cid: &Cid) -> Vec<Cid> {
        let page = self.runtime.block_on(self.node.pin_set().covering(*cid.multihash().unwrap(), None, PAGE));
        page.unwrap().value.pins.iter().map(|pin| pin.cid.clone()).collect()
    }

    fn collect(&self) {
        self.runtime.block_on(self.node.sweep(None, PAGE)).unwrap();
    }

    fn view(&self) -> View {
        View::Full
    }
}

fn node_refusal(error: &PinError) -> Said {
    match error {
        PinError::Incomplete { .. } => Said::Incomplete,
        PinError::PinnedRecursively => Said::PinnedRecursively,
        other => panic!("{other:?}"),
    }
}

pub(crate) struct ClientFront {
    client: Client,
    rules: Rules,
    runtime: Runtime,
}

impl ClientFront {
    pub(crate) fn connect(node: &SingleNode, rules: Rules) -> Self {
        let config = ClientConfig::load(&node.dir().join("blockraft-data/client")).unwrap();
        let runtime = Runtime::new().unwrap();
        Self { client: runtime.block_on(Client::connect(config)).unwrap(), rules, runtime }
    }
}

impl Front for ClientFront {
    fn put(&self, blocks: Vec<&Block>) {
        for block in blocks {
            self.runtime.block_on(self.client.put(block.clone())).unwrap();
        }
    }

    fn present(&self, mut cids: Vec<Cid>) -> Vec<Cid> {
        cids.retain(|cid| {
            self.runtime.block_on(self.client.has(cid, blockraft_client::Consistency::Linearizable)).unwrap()
        });
        cids
    }

    fn add(&self, root: &Cid, extent: PinExtent, name: &str) -> Said {
        let added = self.runtime.block_on(self.client.pin_set().add(root, &self.rules.pin(extent, name)));
        added.map_or_else(|error| client_refusal(&error), pinned)
    }

    fn remove(&self, root: &Cid, removal: Removal) -> Said {
        let removed = self.runtime.block_on(self.client.pin_set().remove(root, &self.rules.unpin(removal)));
        removed.map_or_else(|error| client_refusal(&error), unpinned)
    }

    fn list(&self) -> Vec<(Cid, PinExtent, String)> {
        let mut list = self.client.pin_set().list();
        let pins = std::iter::from_fn(|| self.runtime.block_on(list.next()).unwrap());
        pins.map(|pin| (pin.root, pin.extent, pin.name)).collect()
    }

    fn covering(&self, cid: &Cid) -> Vec<Cid> {
        let page = self.runtime.block_on(self.client.pin_set().covering(cid, None)).unwrap();
        page.pins.into_iter().map(|found| found.pin.root).collect()
    }

    fn collect(&self) {
        self.runtime.block_on(self.client.sweep(None)).unwrap();
    }

    fn view(&self) -> View {
        View::Merged
    }
}

fn client_refusal(error: &DagError) -> Said {
    match error {
        DagError::Incomplete { .. } => Said::Incomplete,
        DagError::Impossible { reason } if reason.contains("recursive") => Said::PinnedRecursively,
        other => panic!("{other:?}"),
    }
}

/// The command line.
impl Front for SingleNode {
    fn put(&self, blocks: Vec<&Block>) {
        let files: Vec<String> = (0..blocks.len()).map(|number| format!("block-{number}")).collect();
        for (file, block) in files.iter().zip(blocks) {
            fs::write(self.dir().join(file), block.bytes()).unwrap();
        }
        self.done(&["put"].into_iter().chain(files.iter().map(String::as_str)).collect::<Vec<_>>());
    }

    fn present(&self, mut cids: Vec<Cid>) -> Vec<Cid> {
        let listed = self.run(&["ls", "--quiet"]);
        assert_eq!(listed.code, 0, "{}", listed.stderr);
        cids.retain(|cid| listed.text().contains(&Cid::v1(Codec::RAW, *cid.multihash().unwrap()).to_string()));
        cids
    }

    fn add(&self, root: &Cid, extent: PinExtent, name: &str) -> Said {
        let mut arguments = if name.is_empty() { vec!["add"] } else { vec!["add", "--name", name] };
        arguments.extend((extent == PinExtent::Direct).then_some("--direct"));
        run_pin(self, &arguments, root)
    }

    fn remove(&self, root: &Cid, removal: Removal) -> Said {
        match removal {
            Removal::Plain => run_pin(self, &["rm"], root),
            Removal::DirectOnly => run_pin(self, &["rm", "--direct"], root),
            Removal::Named(name) => run_pin(self, &["rm", "--name", name], root),
        }
    }

    fn list(&self) -> Vec<(Cid, PinExtent, String)> {
        self.done(&["pin", "ls"]).iter().map(|pin| listed(pin, ["cid", "type", "name"])).collect()
    }

    fn covering(&self, cid: &Cid) -> Vec<Cid> {
        let run = self.run(&["pin", "ls", "--json", &cid.to_string()]);
        assert_eq!(run.code, if run.stdout.is_empty() { 3 } else { 0 }, "{}", run.stderr);
        run.objects().iter().map(|pin| pin["via"].as_str().or(pin["cid"].as_str()).unwrap().parse().unwrap()).collect()
    }

    fn collect(&self) {
        self.done(&["gc", "--remove", "--wait", "0"]);
    }

    fn view(&self) -> View {
        View::Merged
    }
}

fn run_pin(node: &SingleNode, arguments: &[&str], root: &Cid) -> Said {
    let run = node.run(&[&["pin"], arguments, &[&root.to_string()]].concat());
    match (run.code, run.text().trim_end().strip_prefix(&format!("{root}  "))) {
        (0, Some("pinned")) => Said::Pinned,
        (0, Some("already pinned")) => Said::AlreadyPinned,
        (0, Some("unpinned")) => Said::Unpinned,
        (0, Some("not pinned")) => Said::NotPinned,
        (3, None) => Said::Incomplete,
        other => panic!("{other:?}: {}", run.stderr),
    }
}

/// The RPC.
impl Front for HttpClient {
    fn put(&self, blocks: Vec<&Block>) {
        for block in blocks {
            self.upload("block/put", block.bytes()).done();
        }
    }

    fn present(&self, mut cids: Vec<Cid>) -> Vec<Cid> {
        cids.retain(|cid| {
            let reply = self.rpc(&format!("block/stat?arg={cid}"));
            assert!(reply.status == 200 || reply.text().contains("could not find"), "{}", reply.text());
            reply.status == 200
        });
        cids
    }

    fn add(&self, root: &Cid, extent: PinExtent, name: &str) -> Said {
        let reply = self.rpc(&format!("pin/add?arg={root}&name={name}&recursive={}", extent == PinExtent::Recursive));
        rpc_refusal(&reply, root).unwrap_or(Said::Pinned)
    }

    fn remove(&self, root: &Cid, removal: Removal) -> Said {
        let option = match removal {
            Removal::Plain => "",
            Removal::DirectOnly => "&recursive=false",
            Removal::Named(_) => panic!("Kubo's RPC can't remove a pin by its name"),
        };
        rpc_refusal(&self.rpc(&format!("pin/rm?arg={root}{option}")), root).unwrap_or(Said::Unpinned)
    }

    fn list(&self) -> Vec<(Cid, PinExtent, String)> {
        let of_type = |kind| self.rpc(&format!("pin/ls?type={kind}&names=true&stream=true")).done();
        ["direct", "recursive"].into_iter().flat_map(of_type).map(|pin| listed(&pin, ["Cid", "Type", "Name"])).collect()
    }

    fn covering(&self, cid: &Cid) -> Vec<Cid> {
        let reply = self.rpc(&format!("pin/ls?arg={cid}&stream=true"));
        if reply.text().contains("is not pinned") {
            return Vec::new();
        }
        let pin = reply.done().remove(0);
        let above = pin["Type"].as_str().unwrap().strip_prefix("indirect through ");
        vec![above.or(pin["Cid"].as_str()).unwrap().parse().unwrap()]
    }

    fn collect(&self) {
        self.rpc("repo/gc").done();
    }

    fn view(&self) -> View {
        View::Rpc
    }
}

fn rpc_refusal(reply: &Reply, root: &Cid) -> Option<Said> {
    match reply.text() {
        text if text.contains("could not find") => Some(Said::Incomplete),
        text if text.contains("pinned recursively") => Some(Said::PinnedRecursively),
        text if text.contains("not pinned or pinned indirectly") => Some(Said::NotPinned),
        _ => {
            assert_eq!(reply.done()[0]["Pins"][0], root.to_string());
            None
        }
    }
}

const fn pinned(outcome: PinOutcome) -> Said {
    match outcome {
        PinOutcome::Pinned => Said::Pinned,
        PinOutcome::AlreadyPinned => Said::AlreadyPinned,
    }
}

const fn unpinned(widest: Option<PinExtent>) -> Said {
    if widest.is_some() { Said::Unpinned } else { Said::NotPinned }
}

fn listed(pin: &Value, keys: [&str; 3]) -> (Cid, PinExtent, String) {
    let [root, extent, name] = keys.map(|key| pin[key].as_str().unwrap_or_default());
    let extent = match extent {
        "direct" => PinExtent::Direct,
        "recursive" => PinExtent::Recursive,
        _ => panic!("{pin}"),
    };
    (root.parse().unwrap(), extent, name.to_owned())
}

/// More than the blocks of all scenarios.
const PAGE: usize = 1_000;
