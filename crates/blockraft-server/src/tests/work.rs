//! The work per block of common jobs has a budget, and doesn't grow with the number of blocks.
//!
//! The node has threads, so it runs in real time. Scrubs and audits are off, and a job's count includes the background
//! work that the job causes. Run the tests with `--nocapture` to see all counts.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use blockraft_blocks::internal::HookedStore;
use blockraft_blocks::{Block, BlockStore, HashCode, MemoryStore};
use blockraft_catalog::MemoryTable;
use blockraft_http::{HttpConfig, Server};
use blockraft_log::MemoryDisk;
use blockraft_node::{
    BucketOpener, BucketOperation, Consistency, Identity, Node, NodeConfig, Parts, ScrubPolicy, TieringPolicy,
};
use blockraft_node_core::payloads::status::OrphanSweepStatus;
use blockraft_transport::{Network, Peer};
use blockraft_types::{BootNonce, ClusterId, Incarnation, Membership, NodeId};
use futures::FutureExt;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;
use tokio::time::{interval, timeout};

use super::counting::{Counters, KINDS, Work};
use super::settle::{WATCHDOG, settle};
use super::stored_cluster::until;
use crate::backup::repository::Repository;
use crate::backup::{BucketTakeover, RestoreOptions, restore_through};
use crate::bucket::opener::DefaultBucketOpener;

/// Per block: lookups, their bytes, table writes, block reads and log entries.
const BUDGETS: [(&str, PerBlock); 7] = [
    ("add", [13.0, 160.0, 6.0, 0.01, 0.1]),
    ("unpin", [4.0, 130.0, 3.0, 0.01, 0.02]),
    ("gc", [7.0, 60.0, 4.0, 0.01, 0.05]),
    ("import", [13.0, 160.0, 6.0, 0.01, 0.1]),
    ("pin", [13.0, 220.0, 5.0, 1.1, 0.05]),
    ("startup", [1.5, 60.0, 0.1, 1.1, 0.01]),
    ("takeover", [5.0, 20.0, 7.0, 0.0, 0.0]),
];

/// Growth up to this amount is tolerated, because timing decides the size of batches and the number of idle polls.
const NOISE: PerBlock = [1.0, 40.0, 0.5, 0.05, 0.03];

type PerBlock = [f64; KINDS.len()];

#[tokio::test]
async fn work_per_block_stays_within_its_budget_and_does_not_grow() {
    let small = run_jobs(2_000).await;
    let large = run_jobs(6_000).await;
    let mut failures = Vec::new();
    for (((job, budget), small), large) in BUDGETS.into_iter().zip(small).zip(large) {
        failures.extend(check(job, budget, small, large).into_iter().map(|failure| (job, failure)));
    }
    assert!(failures.is_empty(), "{failures:?}");
}

#[tokio::test]
async fn a_wasteful_job_fails_every_budget_and_a_quadratic_one_the_growth_check() {
    let waste = async |blocks: u32| {
        let stores = Stores::default();
        let running = stores.start(0).await;
        stores.counters.take();
        for number in 0..blocks {
            let block = Block::hash(HashCode::Blake3, number.to_le_bytes().to_vec());
            running.node.put(block).await.unwrap();
            for earlier in 0..=number {
                let block = Block::hash(HashCode::Blake3, earlier.to_le_bytes().to_vec());
                running.node.get(*block.multihash(), Consistency::Local).await.unwrap().value.unwrap();
            }
        }
        running.stop().await;
        stores.per_block(blocks.into())
    };
    let failures = check("control", [0.9; KINDS.len()], waste(10).await, waste(30).await);
    assert!(KINDS.iter().all(|work| failures.contains(&Failure::OverBudget(*work))), "{failures:?}");
    assert!(failures.contains(&Failure::Grows(Work::BlockReads)), "{failures:?}");
}

#[derive(Debug, PartialEq)]
enum Failure {
    OverBudget(Work),
    Grows(Work),
}

fn check(job: &str, budget: PerBlock, small: PerBlock, large: PerBlock) -> Vec<Failure> {
    let mut failures = Vec::new();
    for work in KINDS {
        let [budget, small, large, noise] = [budget, small, large, NOISE].map(|counts| counts[work as usize]);
        println!("{job:<9} small {small:>8.3}  large {large:>8.3}  budget {budget:>7.2}  {work:?}");
        failures.extend((small.max(large) > budget).then_some(Failure::OverBudget(work)));
        failures.extend((small + noise < large).then_some(Failure::Grows(work)));
    }
    failures
}

/// Runs the jobs of [`BUDGETS`] with Kubo's default options, on a tree of small files.
async fn run_jobs(files: usize) -> [PerBlock; BUDGETS.len()] {
    // Inlined blocks could be read back from memory, which isn't counted.
    let stores = Stores::default();
    let running = stores.start(0).await;
    stores.counters.take();
    let added = String::from_utf8(running.call("add", &tree(files)).await).unwrap();
    let root = added.rsplit_once(r#""Hash":""#).and_then(|(_, rest)| rest.split('"').next()).unwrap();
    let blocks = running.node.status().catalog.blocks;
    assert_eq!(blocks as usize, files + files / FILES_PER_DIRECTORY + 1);
    running.await_pins(root, 1).await;
    let add = stores.per_block(blocks);

    let car = part("car", FILE, &running.call(&format!("dag/export?arg={root}"), &[]).await);
    stores.counters.take();
    running.call(&format!("pin/rm?arg={root}"), &[]).await;
    running.await_pins(root, 0).await;
    let unpin = stores.per_block(blocks);

    running.call("repo/gc", &[]).await;
    until(|| matches!(stores.blocks.count().now_or_never(), Some(Ok(0)))).await;
    let gc = stores.per_block(blocks);

    running.call("dag/import", &car).await;
    running.await_pins(root, 1).await;
    let import = stores.per_block(blocks);
    running.stop().await;

    // A start has the most to check when the blocks are inlined in the log.
    let stores = Stores::default();
    let running = stores.start(INLINE_BYTES).await;
    running.call("dag/import?pin-roots=false", &car).await;
    until(|| stores.blocks.count().now_or_never().and_then(Result::ok) == Some(blocks)).await;
    running.stop().await;
    stores.counters.take();
    let running = stores.start(INLINE_BYTES).await;
    let startup = stores.per_block(blocks);

    running.call(&format!("pin/add?arg={root}"), &[]).await;
    running.await_pins(root, 1).await;
    let pin = stores.per_block(blocks);

    take_over(running, &stores.counters).await;
    [add, unpin, gc, import, pin, startup, stores.per_block(blocks)]
}

/// Moves the node's blocks to a bucket, and counts only the takeover, which has a table but no running node.
async fn take_over(original: Running, counters: &Counters) {
    let bucket = tempfile::tempdir().unwrap();
    let home = tempfile::tempdir().unwrap();
    let node = &original.node;
    let address = bucket.path().display().to_string();
    let (opener, mut policy) = (DefaultBucketOpener::new(home.path()), TieringPolicy::default());
    (policy.beat, policy.pack_delay) = (Duration::from_millis(10), Duration::ZERO);
    node.set_cold_policy(policy);
    node.set_bucket_opener(Arc::new(opener.clone()));
    node.bucket(BucketOperation::Attach(address.clone())).await.unwrap();
    let wanted = node.bucket(BucketOperation::Checkpoint).await.unwrap().checkpoint_wanted;
    until(|| wanted <= node.bucket_status().checkpoint_done).await;
    let prefix = node.bucket_status().folder;
    original.stop().await;

    let repository = Repository::new(opener.open(&prefix).await.unwrap());
    let checkpoint = repository.find(None).await.unwrap();
    let prefix_name = Path::new(&prefix).file_name().unwrap().display().to_string();
    let takeover = Some(BucketTakeover { folder: prefix_name, wait: Duration::ZERO });
    let options = RestoreOptions { bucket: Some(address), takeover, ..RestoreOptions::default() };
    let new = home.path().join("new");
    let wrapper = counters.clone();
    counters.take();
    let restored =
        restore_through(&repository, &checkpoint, &new, &options, &move |table| Arc::new(wrapper.wrap(table))).await;
    assert_eq!(restored.unwrap().lack.blocks, 0);
    opener.stop().await;
}

/// The parts of a single node that outlive a restart.
#[derive(Default)]
struct Stores {
    log: MemoryDisk,
    blocks: Arc<MemoryStore>,
    table: Arc<MemoryTable>,
    counters: Counters,
}

impl Stores {
    /// Returns when the node has checked its store and accepts all commands.
    async fn start(&self, inline_bytes_max: u32) -> Running {
        let node = NodeId(1);
        let incarnation = Incarnation::from_bytes([1; 16]);
        let boot = BootNonce(rand::random());
        let identity = Identity { cluster: ClusterId::from_bytes([1; 16]), node, incarnation, boot };
        let mut config = NodeConfig::new(identity, Membership::of_voters([(node, incarnation)]));
        config.limits.inline_bytes_max = inline_bytes_max;
        config.limits.request_timeout = TIMEOUT;
        // Garbage collection frees the space at once, at both sizes.
        config
            .exchange
            .insert(blockraft_node_core::payloads::PayloadExchangeConfig::for_ticks_of(10))
            .deleted_blocks_max = 0;
        self.blocks.reopen();
        let parts = Parts {
            log: Box::new(self.counters.wrap(self.log.open())),
            transport: Arc::new(Network::new().endpoint(Peer { node, incarnation, boot })),
            blocks: Arc::new(HookedStore(self.counters.wrap(Arc::clone(&self.blocks)))),
            table: Arc::new(self.counters.wrap(Arc::clone(&self.table))),
        };
        let node = blockraft_node::start(config, parts).await.unwrap();
        let mut scrub = ScrubPolicy::default();
        scrub.period = None;
        node.set_scrub_policy(scrub);
        settle("all copies", WATCHDOG, async || (!node.health().await.lacks_copies).then_some(())).await;
        until(|| node.is_leader() && node.status().exchange.sweep == OrphanSweepStatus::Done).await;
        let mut http = HttpConfig::new("1.2.3");
        http.api = Some(SocketAddr::from(([127, 0, 0, 1], 0)));
        http.gateway = None;
        let server = Server::bind(node.clone(), http).await.unwrap();
        Running { node, api: server.api_address().unwrap(), server: tokio::spawn(server.run()) }
    }

    fn per_block(&self, blocks: u64) -> PerBlock {
        self.counters.take().map(|count| count as f64 / blocks as f64)
    }
}

struct Running {
    node: Node,
    api: SocketAddr,
    server: JoinHandle<()>,
}

impl Running {
    /// Calls a command of the Kubo RPC, and returns the response body.
    async fn call(&self, command: &str, parts: &[u8]) -> Vec<u8> {
        let (kind, body) = match parts {
            [] => ("text/plain", Vec::new()),
            _ => ("multipart/form-data; boundary=boundary", [parts, b"--boundary--\r\n"].concat()),
        };
        let head = format!(
            "POST /api/v0/{command} HTTP/1.0\r\nHost: {}\r\nContent-Length: {}\r\nContent-Type: {kind}\r\n\r\n",
            self.api,
            body.len()
        );
        let request = [head.into_bytes(), body].concat();
        let mut response = Vec::new();
        let mut stream = TcpStream::connect(self.api).await.unwrap();
        let (mut input, mut output) = stream.split();
        let exchange = async { tokio::try_join!(output.write_all(&request), input.read_to_end(&mut response)) };
        timeout(TIMEOUT, exchange).await.unwrap().unwrap();
        assert!(response.starts_with(b"HTTP/1.0 200"), "{command}: {}", String::from_utf8_lossy(&response));
        let head_bytes = response.windows(4).position(|bytes| bytes == b"\r\n\r\n").unwrap() + 4;
        response.split_off(head_bytes)
    }

    /// Waits until the node has `count` pins, and has finished releasing and measuring pins in the background.
    async fn await_pins(&self, root: &str, count: usize) {
        let mut polls = interval(Duration::from_millis(200));
        let waiting = async {
            loop {
                polls.tick().await;
                let pins = self.node.all_pins(None, 10, Consistency::Linearizable).await.unwrap().value.items;
                let listed = self.node.pin_set().of(&root.parse().unwrap()).await.unwrap();
                if pins.len() == count && listed.iter().all(|pin| pin.is_complete && pin.is_measured) {
                    break;
                }
            }
        };
        timeout(TIMEOUT, waiting).await.unwrap();
    }

    async fn stop(self) {
        self.server.abort();
        self.node.shutdown().await;
    }
}

/// The upload of `ipfs add -r`.
fn tree(files: usize) -> Vec<u8> {
    let mut parts = part("tree", DIRECTORY, &[]);
    for file in 0..files {
        let directory = format!("tree%2F{:03}", file / FILES_PER_DIRECTORY);
        if file.is_multiple_of(FILES_PER_DIRECTORY) {
            parts.extend(part(&directory, DIRECTORY, &[]));
        }
        parts.extend(part(&format!("{directory}%2F{file:05}"), FILE, file.to_string().as_bytes()));
    }
    parts
}

fn part(name: &str, kind: &str, content: &[u8]) -> Vec<u8> {
    let head = format!(
        "--boundary\r\nContent-Disposition: form-data; name=\"file\"; filename=\"{name}\"\r\nContent-Type: {kind}\r\n\r\n"
    );
    [head.as_bytes(), content, b"\r\n"].concat()
}

const FILES_PER_DIRECTORY: usize = 200;
const FILE: &str = "application/octet-stream";
const DIRECTORY: &str = "application/x-directory";
const INLINE_BYTES: u32 = 4 << 10;
const TIMEOUT: Duration = Duration::from_secs(120);
