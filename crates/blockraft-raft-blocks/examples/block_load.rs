//! A benchmark of three durable members, each in its own process, with redb logs and stores, over QUIC on loopback.
//!
//! - `rate DIRECTORY SECONDS [sync]`: 64 callers on the leader put 4 KiB blocks. With `sync`, each store write syncs.
//! - `scale DIRECTORY BLOCKS BYTES CALLERS`: fills the group and restarts it. Then adds a member while `CALLERS`
//!   callers put up to `BLOCKS` further blocks.
//!
//! The data is in a temporary directory below `DIRECTORY`. Peak memory needs Linux, and includes the store's cache.
#![expect(clippy::print_stdout, reason = "the measurements are the output")]

#[path = "stores/redb_store.rs"]
mod redb_store;

use std::io::{self, BufRead, BufReader, Write};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};
use std::{env, fs, net::UdpSocket, ops::Range, path::Path, sync::Arc};

use anyhow::{Context, Result, anyhow, bail, ensure};
use blockraft_log_redb::RedbLog;
use blockraft_raft::{Error, ErrorKind, NodeId, RaftNode};
use blockraft_raft_blocks::{Block, Bytes, Cid, CidBlocks, CidCommand, CidStore, HashCode, StoreResult};
use blockraft_transport_quic::Quic;
use futures::future::{FutureExt, try_join, try_join_all};
use parking_lot::Mutex;
use tokio::time::sleep;

use crate::redb_store::RedbStore;

fn main() -> Result<()> {
    let quic = Quic::from_secret(env::var("SECRET").context(USAGE)?)?;
    let arguments = Vec::from_iter(env::args().skip(1));
    match Vec::from_iter(arguments.iter().map(String::as_str))[..] {
        ["rate", directory, seconds] => rate(Group::new(directory, "4096", "flush")?, seconds),
        ["rate", directory, seconds, "sync"] => rate(Group::new(directory, "4096", "sync")?, seconds),
        ["scale", directory, blocks, bytes, callers] => scale(Group::new(directory, bytes, "flush")?, blocks, callers),
        ["member", id, members, bytes, mode] => member(NodeId(id.parse()?), members, bytes.parse()?, mode, quic),
        _ => bail!(USAGE),
    }
}

fn rate(mut group: Group, seconds: &str) -> Result<()> {
    group.start(3)?;
    group.ask(1, "lead")?;
    println!("{}", group.ask(1, &format!("load {seconds}"))?);
    group.report()?;
    group.stop()
}

fn scale(mut group: Group, blocks: &str, callers: &str) -> Result<()> {
    group.start(3)?;
    group.ask(1, "lead")?;
    println!("fill: {}", group.ask(1, &format!("fill {blocks}"))?);
    group.report()?;
    group.stop()?;

    let begun = Instant::now();
    group.start(3)?;
    (1..=3).try_for_each(|id| group.ask(id, "count").map(drop))?;
    let serving = begun.elapsed();
    (1..=3).try_for_each(|id| group.ask(id, "complete").map(drop))?;
    println!("restart: serving after {serving:.2?}, stores checked after {:.2?}", begun.elapsed());
    group.report()?;

    // With the logs compacted, the new member needs a snapshot.
    (1..=3).try_for_each(|id| group.ask(id, "snapshot").map(drop))?;
    group.ask(1, "lead")?;
    group.start(4)?;
    let address = group.addresses.last().context("the group has no address")?.clone();
    println!("until member 4 votes: {}", group.ask(1, &format!("add {address} {callers}"))?);
    group.report()?;
    println!("member 4: {}", group.ask(4, &format!("verify {}", group.blocks))?);
    group.stop()
}

/// The members' processes. Each responds to a line with a line, and shuts down at the end of its input.
struct Group {
    running: Vec<(Child, BufReader<ChildStdout>)>,
    addresses: Vec<String>,
    options: [String; 2],
    /// The number of blocks at the last report.
    blocks: u64,
    directory: tempfile::TempDir,
}

impl Group {
    fn new(directory: &str, bytes: &str, mode: &str) -> Result<Self> {
        let sockets = (0..4).map(|_| UdpSocket::bind("127.0.0.1:0")).collect::<io::Result<Vec<_>>>()?;
        let addresses = sockets.iter().map(|socket| Ok(socket.local_addr()?.to_string())).collect::<Result<_>>()?;
        let (options, directory) = ([bytes, mode].map(str::to_owned), tempfile::tempdir_in(directory)?);
        Ok(Self { running: Vec::new(), addresses, options, blocks: 0, directory })
    }

    /// Starts those of the members 1 to `count` that aren't running.
    fn start(&mut self, count: usize) -> Result<()> {
        let members = (1..=count).zip(&self.addresses).map(|(id, address)| format!("{id}={address}"));
        let members = Vec::from_iter(members).join(",");
        for id in self.running.len() + 1..=count {
            let mut command = Command::new(env::current_exe()?);
            command.args(["member", &id.to_string(), &members]).args(&self.options).current_dir(self.directory.path());
            let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
            let output = BufReader::new(child.stdout.take().context("the output is not piped")?);
            self.running.push((child, output));
        }
        Ok(())
    }

    fn ask(&mut self, id: usize, request: &str) -> Result<String> {
        let (child, output) = self.running.get_mut(id - 1).context("no such member")?;
        writeln!(child.stdin.as_mut().context("the input is not piped")?, "{request}")?;
        Ok(output.lines().next().with_context(|| format!("member {id} exited during `{request}`"))??)
    }

    fn report(&mut self) -> Result<()> {
        self.blocks = self.ask(1, "count")?.parse()?;
        for id in 1..=self.running.len() {
            println!("  member {id}: {}\n    {}", self.ask(id, "stats")?, self.sizes(id)?);
        }
        Ok(())
    }

    fn stop(&mut self) -> Result<()> {
        self.running.iter_mut().for_each(|(child, _)| drop(child.stdin.take()));
        for (id, (mut child, _)) in (1..).zip(core::mem::take(&mut self.running)) {
            ensure!(child.wait()?.success(), "member {id} failed");
            println!("  member {id} stopped: {}", self.sizes(id)?);
        }
        Ok(())
    }

    fn sizes(&self, id: usize) -> Result<String> {
        let size = |name: String| size(&self.directory.path().join(name));
        let (log, store) = (size(format!("raft-{id}/log"))?, size(format!("store-{id}"))?);
        let rest = size(format!("raft-{id}"))?.saturating_sub(log);
        let per_block = rest as f64 / self.blocks.max(1) as f64;
        Ok(format!("store {} MiB, log {} MiB, rest {rest} bytes ({per_block:.1} per block)", store >> 20, log >> 20))
    }
}

/// The bytes in a file or a directory. A running member may have just removed a file.
fn size(path: &Path) -> io::Result<u64> {
    match fs::metadata(path) {
        Ok(found) if found.is_dir() => fs::read_dir(path)?.map(|entry| size(&entry?.path())).sum(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
        found => Ok(found?.len()),
    }
}

#[tokio::main]
async fn member(id: NodeId, members: &str, bytes: usize, mode: &str, quic: Quic) -> Result<()> {
    ensure!(8 <= bytes, "a block needs 8 bytes for its number");
    tracing_subscriber::fmt().with_max_level(tracing::Level::WARN).with_writer(io::stderr).init();
    let redb = RedbStore::open(format!("store-{}", id.0).as_ref()).map_err(|error| anyhow!(error))?;
    let store = Arc::new(Counted { redb, syncs_each_write: mode == "sync", counts: Counts::default() });
    let builder = RaftNode::builder(id, CidBlocks::durable(Arc::clone(&store))).members(members);
    let node = builder.on_disk(format!("raft-{}", id.0), RedbLog::opener()).transport(quic).start().await?;

    // This blocks only the main thread, which runs no other task.
    for line in io::stdin().lines() {
        // Every response includes all earlier puts, however far this member lags.
        let count = node.wait_for(|blocks| Some(blocks.count() as u64)).await?;
        let response = match line?.split(' ').collect::<Vec<_>>()[..] {
            ["count"] => count.to_string(),
            ["snapshot"] => node.snapshot().await?.to_string(),
            ["lead"] => node.transfer_leadership(id).await.map(|()| String::new())?,
            ["load", seconds] => {
                let time = Duration::from_secs(seconds.parse()?);
                load(&node, CALLERS, bytes, count..u64::MAX, sleep(time).map(Ok)).await?
            }
            ["fill", blocks] => {
                let blocks: usize = blocks.parse()?;
                let filled = node.wait_for(|stored| (blocks <= stored.count()).then_some(()));
                load(&node, CALLERS, bytes, count..blocks as u64, filled).await?
            }
            ["add", address, callers] => {
                load(&node, callers.parse()?, bytes, count..2 * count, node.add_member(NodeId(4), address)).await?
            }
            ["complete"] => {
                while node.read_stale(CidBlocks::missing_blocks).await? != Some(0) {
                    sleep(Duration::from_millis(10)).await;
                }
                String::new()
            }
            ["verify", blocks] => {
                ensure!(count == blocks.parse::<u64>()?, "{count} of {blocks} blocks are replicated");
                // A read through the node would repair a missing block.
                for (cid, bytes) in (0..count).map(|number| block(number, bytes)) {
                    let stored = store.redb.get(&cid).await.map_err(|error| anyhow!(error))?;
                    ensure!(stored == Some(bytes), "the store lacks {cid}");
                }
                format!("the store has all {count} blocks")
            }
            ["stats"] => {
                let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
                let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap_or("unknown").trim();
                let (Counts { puts, writes, .. }, stats) = (&store.counts, node.stats());
                let per_put = writes.load(Relaxed) as f64 / puts.load(Relaxed).max(1) as f64;
                let role = format!("{:?} in term {}", stats.state, stats.term.0);
                format!("{role}, peak memory {peak}, {:?}, {per_put:.4} writes per put", store.counts)
            }
            _ => bail!("unknown request"),
        };
        println!("{response}");
    }
    node.shutdown().await;
    Ok(())
}

/// Puts the blocks with these numbers until `stop` resolves. Each caller waits for one put at a time.
async fn load(
    node: &Node,
    callers: u32,
    bytes: usize,
    numbers: Range<u64>,
    stop: impl Future<Output = Result<(), Error>>,
) -> Result<String> {
    let (begun, first, numbers) = (Instant::now(), numbers.start, Arc::new(Mutex::new(numbers)));
    let caller = |_| tokio::spawn(put_all(node.clone(), bytes, Arc::clone(&numbers))).map(|joined| joined?);
    let stop = async { Ok(stop.await.map(|()| numbers.lock().end = 0)?) };
    let (slowest, ()) = try_join(try_join_all((0..callers).map(caller)), stop).await?;
    let (puts, seconds) = (numbers.lock().start - first, begun.elapsed().as_secs_f64());
    let (rate, slowest) = (puts as f64 / seconds, slowest.into_iter().max().unwrap_or_default());
    Ok(format!("{seconds:.2} s, {puts} puts, {rate:.0} puts/s, slowest put {slowest:.2?}"))
}

/// Returns the time of the slowest put, including its retries.
async fn put_all(node: Node, bytes: usize, numbers: Arc<Mutex<Range<u64>>>) -> Result<Duration> {
    let (next, mut slowest) = (|| numbers.lock().next(), Duration::ZERO);
    while let Some(number) = next() {
        let (begun, (cid, bytes)) = (Instant::now(), block(number, bytes));
        let put = CidCommand::put(cid, bytes)?;
        while let Err(error) = node.append_entry(put.clone()).await {
            let may_pass = matches!(error.kind(), ErrorKind::Unavailable | ErrorKind::Unknown);
            ensure!(may_pass && begun.elapsed() < PUT_TIMEOUT, error);
        }
        slowest = slowest.max(begun.elapsed());
    }
    Ok(slowest)
}

fn block(number: u64, bytes: usize) -> (Cid, Bytes) {
    let block =
        Block::hash(HashCode::Sha2_256, Bytes::from(number.to_le_bytes().repeat(bytes.div_ceil(8))).slice(..bytes));
    (Cid::new_v1(RAW, block.multihash().into()), block.into_bytes())
}

type Node = RaftNode<CidBlocks<Arc<Counted>>>;

struct Counted {
    redb: RedbStore,
    syncs_each_write: bool,
    counts: Counts,
}

/// The calls of the store since the process started. A write is a call with any number of puts.
#[derive(Debug, Default)]
struct Counts {
    writes: AtomicU64,
    puts: AtomicU64,
    gets: AtomicU64,
    has: AtomicU64,
    flushes: AtomicU64,
}

impl CidStore for Counted {
    async fn put_many(&self, blocks: &[(Cid, Bytes)]) -> StoreResult<()> {
        self.counts.writes.fetch_add(1, Relaxed);
        self.counts.puts.fetch_add(blocks.len() as u64, Relaxed);
        self.redb.put_many(blocks).await?;
        if self.syncs_each_write { self.flush().await } else { Ok(()) }
    }

    async fn get(&self, cid: &Cid) -> StoreResult<Option<Bytes>> {
        self.counts.gets.fetch_add(1, Relaxed);
        self.redb.get(cid).await
    }

    async fn has(&self, cid: &Cid) -> StoreResult<bool> {
        self.counts.has.fetch_add(1, Relaxed);
        self.redb.has(cid).await
    }

    async fn delete_many(&self, cids: &[Cid]) -> StoreResult<()> {
        self.redb.delete_many(cids).await
    }

    async fn flush(&self) -> StoreResult<()> {
        self.counts.flushes.fetch_add(1, Relaxed);
        self.redb.flush().await
    }
}

const CALLERS: u32 = 64;
const PUT_TIMEOUT: Duration = Duration::from_secs(60);
const RAW: u64 = 0x55;
const USAGE: &str = "expected `rate DIRECTORY SECONDS [sync]` or `scale DIRECTORY BLOCKS BYTES CALLERS`, and the \
                     group's SECRET in the environment";
