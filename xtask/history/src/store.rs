//! Stores a tree of files in a cluster, and compares the stored blocks with the files.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use blockraft_blocks::Block;
use blockraft_client::{ClientConfig, Consistency};
use blockraft_types::NodeId;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::clock::Clock;
use crate::gaps::Gaps;
use crate::history::{Action, Continuation, HistoryWriter, Operation};
use crate::recorded_client::{Reach, RecordedClient};
use crate::report::Event;
use crate::tree::{Tree, blocks};
use crate::workload::{GAP_NS_MIN, Tally, is_acknowledged_write};

/// The options for storing a tree.
#[derive(Clone, Debug)]
pub struct StoreOptions {
    /// The directory.
    pub tree: PathBuf,
    /// Files that would raise the total size above this many bytes are left out.
    pub bytes_max: u64,
    /// The number of concurrent clients.
    pub clients: u32,
    /// The path of the history.
    pub history: PathBuf,
}

/// Stores the blocks of each file, repeats puts until they are acknowledged, and reports progress and gaps.
///
/// # Errors
/// A file can't be read, or a block is not acknowledged for [`TIMEOUT`].
pub async fn store(config: ClientConfig, options: StoreOptions) -> Result<()> {
    let Continuation { begins_ns, first_client } = Continuation::behind(&options.history)?;
    let clock = Clock::continued(begins_ns);
    let tree = Arc::new(Tree::walk(&options.tree, options.bytes_max)?);
    let history = HistoryWriter::append(&options.history)?;
    let next_file = Arc::new(AtomicUsize::new(0));
    let (ended, operations) = mpsc::channel(QUEUE_OPERATIONS);
    let mut clients = JoinSet::new();
    for number in 0..options.clients {
        let reach = Reach::Any { first: number as usize };
        let client = RecordedClient::connect(config.clone(), first_client + number, reach, clock).await?;
        clients.spawn(store_files(client, Arc::clone(&tree), Arc::clone(&next_file), ended.clone()));
    }
    drop(ended);
    Event::Started { bytes: tree.bytes }.tell();
    let tally = watch(operations, &history, clock).await;
    while let Some(client) = clients.join_next().await {
        client.context("a client panicked")??;
    }
    tokio::task::spawn_blocking(move || history.finish()).await??;
    tally.tell((clock.now_ns() - begins_ns) / 1_000_000);
    Ok(())
}

async fn store_files(
    client: RecordedClient,
    tree: Arc<Tree>,
    next_file: Arc<AtomicUsize>,
    ended: mpsc::Sender<Operation>,
) -> Result<()> {
    loop {
        let tree = Arc::clone(&tree);
        let next_file = Arc::clone(&next_file);
        let reading = tokio::task::spawn_blocking(move || next_batch(&tree, &next_file));
        let batch = reading.await.context("reading files panicked")??;
        if batch.is_empty() {
            break;
        }
        put(&client, batch, &ended).await?;
    }
    client.client().close().await;
    Ok(())
}

/// Reads files until their blocks fill a batch; the batch is empty when no file is left. Equal blocks of a batch, such
/// as those of empty files, are included once.
fn next_batch(tree: &Tree, next_file: &AtomicUsize) -> Result<Vec<Block>> {
    let mut batch = BTreeMap::new();
    let mut bytes = 0;
    while bytes < BATCH_BYTES && batch.len() < BATCH_BLOCKS {
        let Some(file) = tree.files.get(next_file.fetch_add(1, Ordering::Relaxed)) else { break };
        for block in blocks(file)? {
            bytes += block.bytes().len();
            batch.insert(*block.multihash(), block);
        }
    }
    Ok(batch.into_values().collect())
}

/// Repeats a put without a response, which is safe because no client deletes blocks while a tree is stored.
async fn put(client: &RecordedClient, mut batch: Vec<Block>, ended: &mpsc::Sender<Operation>) -> Result<()> {
    let begun = Instant::now();
    while !batch.is_empty() {
        let operations = client.put_many(&batch).await;
        let is_acknowledged: Vec<bool> = operations.iter().map(is_acknowledged_write).collect();
        let mut acknowledged = is_acknowledged.iter();
        batch.retain(|_| acknowledged.next() == Some(&false));
        for operation in operations {
            ended.send(operation).await.ok().context("the history can't be written")?;
        }
        if let Some(block) = batch.first() {
            if begun.elapsed() > TIMEOUT {
                bail!("block {} is not acknowledged after {TIMEOUT:?}", block.multihash());
            }
            sleep(PUT_PAUSE).await;
        }
    }
    Ok(())
}

async fn watch(mut operations: mpsc::Receiver<Operation>, history: &HistoryWriter, clock: Clock) -> Tally {
    let history = history.sender();
    let mut tally = Tally::default();
    let mut gaps = Gaps::of_at_least(GAP_NS_MIN);
    let mut blocks = 0;
    let mut bytes = 0;
    let mut told_ns = 0;
    while let Some(operation) = operations.recv().await {
        tally.count(&operation);
        if let (true, Action::Put { bytes: length, .. }) = (is_acknowledged_write(&operation), &operation.action) {
            blocks += 1;
            bytes += length;
            for gap in gaps.acknowledged(operation.client, operation.returned) {
                Event::gap(gap, clock).tell();
            }
        }
        if told_ns + PROGRESS_NS < operation.returned {
            told_ns = operation.returned;
            Event::Progress { blocks, bytes }.tell();
        }
        if history.send(operation).await.is_err() {
            break; // `finish` reports why the file can't be written
        }
    }
    Event::Progress { blocks, bytes }.tell();
    tally
}

/// The options for comparing a tree.
#[derive(Clone, Debug)]
pub struct CompareOptions {
    /// The directory.
    pub tree: PathBuf,
    /// The same limit as when the tree was stored.
    pub bytes_max: u64,
    /// The only node to ask.
    pub node: u64,
}

/// Reads the blocks of every file from one node, and compares them with the file, byte for byte.
///
/// # Errors
/// A block is absent or differs, or the node can't be reached.
pub async fn compare(config: ClientConfig, options: CompareOptions) -> Result<()> {
    let clock = Clock::start();
    let tree = Tree::walk(&options.tree, options.bytes_max)?;
    let client = RecordedClient::connect(config, 0, Reach::Only(NodeId(options.node)), clock).await?;
    Event::Started { bytes: tree.bytes }.tell();
    let mut blocks_read = 0;
    let mut bytes = 0;
    let tree = Arc::new(tree);
    let next_file = Arc::new(AtomicUsize::new(0));
    loop {
        let tree = Arc::clone(&tree);
        let next_file = Arc::clone(&next_file);
        let reading = tokio::task::spawn_blocking(move || next_batch(&tree, &next_file));
        let expected = reading.await.context("reading files panicked")??;
        if expected.is_empty() {
            break;
        }
        let names: Vec<_> = expected.iter().map(|block| *block.multihash()).collect();
        let found = client.client().get_many(&names, Consistency::Confirmed).await;
        for (expected, found) in expected.iter().zip(found) {
            let name = expected.multihash();
            match found.with_context(|| format!("can't read block {name} from node {}", options.node))? {
                Some(block) if block.bytes() == expected.bytes() => {}
                Some(_) => bail!("node {} has other bytes for block {name}", options.node),
                None => bail!("node {} says that block {name} is absent", options.node),
            }
            blocks_read += 1;
            bytes += expected.bytes().len() as u64;
        }
        Event::Progress { blocks: blocks_read, bytes }.tell();
    }
    client.client().close().await;
    Event::Done { done: blocks_read, refused: 0, unknown: 0, bytes, ms: clock.now_ns() / 1_000_000 }.tell();
    Ok(())
}

/// How long a block may stay without an acknowledgement.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// The limits of a batch, in bytes and blocks.
const BATCH_BYTES: usize = 2 << 20;
const BATCH_BLOCKS: usize = 64;

const PUT_PAUSE: Duration = Duration::from_millis(20);

/// How many operations may wait to be recorded before clients must wait.
const QUEUE_OPERATIONS: usize = 1_024;

/// The interval between reports of progress.
const PROGRESS_NS: u64 = 200_000_000;
