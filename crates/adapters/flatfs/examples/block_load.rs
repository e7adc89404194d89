//! A benchmark of durable members, each in its own process, with `Flatfs`, `FileLog` and a redb list, over QUIC on loopback.
//!
//! - `scale DIRECTORY MEMBERS BLOCKS BYTES CALLERS`: fills the group and restarts it. Then adds a member while `CALLERS`
//!   callers put up to `BLOCKS` further blocks.
//! - `list DIRECTORY BLOCKS [join]`: lists so many small blocks on one member, whose store computes them instead of keeping them.
//!   Then measures restarts, and puts of real blocks. With `join`, it adds a member that has all blocks already.
//!
//! The data is in a temporary directory below `DIRECTORY`. Memory and CPU time need Linux.
#![expect(clippy::print_stdout, reason = "the measurements are the output")]

use std::io::{self, BufRead, BufReader, Write};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};
use std::{env, fs, net::UdpSocket, ops::Range, path::Path, path::PathBuf, sync::Arc, thread};

use anyhow::{Context, Result, anyhow, bail, ensure};
use blockraft_flatfs::Flatfs;
use blockraft_log_file::FileLog;
use blockraft_raft::{Error, ErrorKind, NodeId, RaftNode};
use blockraft_raft_blocks::{BlockNode, Bytes, Cid, CidBlocks, CidCommand, CidStore, StoreResult, cid_of};
use blockraft_table_redb::RedbTable;
use blockraft_transport_quic::Quic;
use cid::multihash::Multihash;
use futures::future::{FutureExt, try_join, try_join_all};
use parking_lot::Mutex;
use tracing_subscriber::filter::LevelFilter;

fn main() -> Result<()> {
    let quic = Quic::from_secret(env::var("SECRET").context(USAGE)?)?;
    let arguments = Vec::from_iter(env::args().skip(1));
    match Vec::from_iter(arguments.iter().map(String::as_str))[..] {
        ["scale", directory, members, blocks, bytes, callers] => {
            scale(Group::new(directory, bytes)?, members.parse()?, blocks, callers)
        }
        ["list", directory, blocks] => list(Group::new(directory, "100")?, blocks, false),
        ["list", directory, blocks, "join"] => list(Group::new(directory, "100")?, blocks, true),
        ["member", id, members, bytes] => member(NodeId(id.parse()?), members, bytes.parse()?, quic),
        _ => bail!(USAGE),
    }
}

fn scale(mut group: Group, members: usize, blocks: &str, callers: &str) -> Result<()> {
    group.start(members)?;
    group.ask(1, "lead")?;
    println!("fill: {}", group.ask(1, &format!("fill {blocks}"))?);
    group.report()?;
    group.stop()?;
    group.restart(members)?;
    group.check()?;
    group.add(callers)?;
    println!("new member: {}", group.ask(members + 1, &format!("verify {}", group.blocks))?);
    group.stop()
}

fn list(mut group: Group, blocks: &str, joins: bool) -> Result<()> {
    group.start(1)?;
    println!("fill: {}", group.ask(1, &format!("compute {blocks}"))?);
    group.report()?;
    for _ in 0..5 {
        group.stop()?;
        group.restart(1)?;
    }
    group.check()?;
    println!("64 callers, with the store: {}", group.ask(1, &format!("put {MEASURED_PUTS}"))?);
    println!("`put_many`, without a store: {}", group.ask(1, &format!("compute {MEASURED_PUTS}"))?);
    group.report()?;
    if joins {
        group.add("0")?;
    }
    group.running.drain(..).try_for_each(|(mut child, _)| child.kill().and_then(|()| child.wait().map(drop)))?;
    print!("after kill -9, ");
    group.restart(if joins { 2 } else { 1 })?;
    group.stop()
}

/// The members' processes. Each responds to a line with a line, and shuts down at the end of its input.
struct Group {
    running: Vec<(Child, BufReader<ChildStdout>)>,
    addresses: Vec<String>,
    block_bytes: String,
    /// The number of blocks at the last report.
    blocks: u64,
    directory: tempfile::TempDir,
}

impl Group {
    fn new(directory: &str, block_bytes: &str) -> Result<Self> {
        let sockets = (0..4).map(|_| UdpSocket::bind("127.0.0.1:0")).collect::<io::Result<Vec<_>>>()?;
        let addresses = sockets.iter().map(|socket| Ok(socket.local_addr()?.to_string())).collect::<Result<_>>()?;
        let block_bytes = block_bytes.to_owned();
        let directory = tempfile::tempdir_in(directory)?;
        Ok(Self { running: Vec::new(), addresses, block_bytes, blocks: 0, directory })
    }

    fn restart(&mut self, count: usize) -> Result<()> {
        let begun = Instant::now();
        self.start(count)?;
        (1..=count).try_for_each(|id| self.ask(id, "count").map(drop))?;
        println!("restart: serving after {:.2?}", begun.elapsed());
        Ok(())
    }

    fn check(&mut self) -> Result<()> {
        let begun = Instant::now();
        (1..=self.running.len()).try_for_each(|id| self.ask(id, "complete").map(drop))?;
        println!("stores checked after another {:.2?}", begun.elapsed());
        self.report()
    }

    /// With the logs compacted, the new member needs a snapshot.
    fn add(&mut self, callers: &str) -> Result<()> {
        let id = self.running.len() + 1;
        (1..id).try_for_each(|id| self.ask(id, "snapshot").map(drop))?;
        self.ask(1, "lead")?;
        let address = self.addresses.get(id - 1).context("a group begins with at most three members")?.clone();
        self.start(id)?;
        println!("until member {id} votes: {}", self.ask(1, &format!("add {id} {address} {callers}"))?);
        self.report()
    }

    /// Starts those of the members 1 to `count` that aren't running.
    fn start(&mut self, count: usize) -> Result<()> {
        let members = (1..=count).zip(&self.addresses).map(|(id, address)| format!("{id}={address}"));
        let members = Vec::from_iter(members).join(",");
        for id in self.running.len() + 1..=count {
            let mut command = Command::new(env::current_exe()?);
            command.args(["member", &id.to_string(), &members, &self.block_bytes]).current_dir(self.directory.path());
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
            println!("  member {id}: {}", self.ask(id, "stats")?);
        }
        Ok(())
    }

    fn stop(&mut self) -> Result<()> {
        self.running.iter_mut().for_each(|(child, _)| drop(child.stdin.take()));
        for (id, (mut child, _)) in (1..).zip(core::mem::take(&mut self.running)) {
            ensure!(child.wait()?.success(), "member {id} failed");
        }
        Ok(())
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
async fn member(id: NodeId, members: &str, bytes: usize, quic: Quic) -> Result<()> {
    ensure!(bytes >= 8, "a block needs 8 bytes for its number");
    tracing_subscriber::fmt().with_max_level(LevelFilter::WARN).with_writer(io::stderr).init();
    let store = Flatfs::open(format!("store-{id}"))?;
    let directory = PathBuf::from(format!("raft-{id}"));
    let blocks = CidBlocks::on_disk(Computing(store.clone()), RedbTable::open(directory.join("blocks.redb"))?)?;
    let builder = RaftNode::builder(id, blocks).members(members).bootstrap();
    let node = builder.on_disk(&directory, FileLog::opener()).transport(quic).start().await?;
    let largest = Arc::new(AtomicU64::new(0));
    let measured = Arc::clone(&largest);
    let watched = directory.clone();
    thread::spawn(move || {
        while let Ok(bytes) = size(&watched) {
            measured.fetch_max(bytes, Relaxed);
            #[expect(clippy::disallowed_methods, reason = "the size is sampled at intervals")]
            thread::sleep(Duration::from_millis(100));
        }
    });

    // This blocks only the main thread, which runs no other task.
    for line in io::stdin().lines() {
        // Every response includes all earlier puts, however far this member lags.
        let count = node.wait_for(|blocks| Some(blocks.count() as u64)).await?;
        let response = match line?.split(' ').collect::<Vec<_>>()[..] {
            ["count"] => count.to_string(),
            ["snapshot"] => node.snapshot().await?.to_string(),
            ["lead"] => node.transfer_leadership(id).await.map(|()| String::new())?,
            ["fill", blocks] => {
                let blocks: usize = blocks.parse()?;
                let filled = node.wait_for(|stored| (blocks <= stored.count()).then_some(()));
                load(&node, CALLERS, bytes, count..blocks as u64, filled).await?
            }
            ["put", blocks] => {
                let end = count + blocks.parse::<u64>()?;
                let filled = node.wait_for(|stored| (end <= stored.count() as u64).then_some(()));
                cpu_time_per_block(&node, end - count, load(&node, CALLERS, bytes, count..end, filled)).await?
            }
            ["compute", blocks] => {
                let blocks: u64 = blocks.parse()?;
                let put = async { Ok(format!("{} puts", node.put_many((count..count + blocks).map(computed)).await?)) };
                cpu_time_per_block(&node, blocks, put).await?
            }
            ["add", id, address, callers] => {
                let added = node.add_member(NodeId(id.parse()?), address);
                load(&node, callers.parse()?, bytes, count..2 * count, added).await?
            }
            ["complete"] => node.wait_for(|blocks| (blocks.missing_blocks()? == 0).then(String::new)).await?,
            ["verify", blocks] => {
                ensure!(count == blocks.parse::<u64>()?, "{count} of {blocks} blocks are replicated");
                // The latest puts reach the store in the background.
                node.wait_for(|blocks| (blocks.missing_blocks()? == 0).then_some(())).await?;
                // A read through the node would repair a missing block.
                for (cid, bytes) in (0..count).map(|number| block(number, bytes)) {
                    let stored = store.get(&cid).await.map_err(|error| anyhow!(error))?;
                    ensure!(stored == Some(bytes), "the store lacks {cid}");
                }
                format!("the store has all {count} blocks")
            }
            ["stats"] => {
                let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
                let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap_or("unknown").trim();
                let [log, list] = ["log", "blocks.redb"].map(|name| size(&directory.join(name)).unwrap_or(0) >> 20);
                let stats = node.stats();
                let largest = largest.load(Relaxed) >> 20;
                let role = format!("{:?} in term {}", stats.state, stats.term.0);
                format!(
                    "{role}, peak memory {peak}, log {log} MiB, list {list} MiB, Raft directory at most {largest} MiB"
                )
            }
            _ => bail!("unknown request"),
        };
        println!("{response}");
    }
    node.shutdown().await;
    Ok(())
}

/// Includes the flush of the store and of the list.
async fn cpu_time_per_block(node: &Node, blocks: u64, put: impl Future<Output = Result<String>>) -> Result<String> {
    let ticks = || -> Result<u64> {
        let fields = fs::read_to_string("/proc/self/stat")?;
        fields.split(' ').skip(13).take(2).map(|field| Ok(field.parse::<u64>()?)).sum()
    };
    let before = ticks()?;
    let text = put.await?;
    node.snapshot().await?;
    Ok(format!("{text}, {:.1} µs of CPU time per put", (ticks()? - before) as f64 * 1e4 / blocks as f64))
}

/// Puts the blocks with these numbers until `stop` resolves. Each caller waits for one put at a time.
async fn load(
    node: &Node,
    callers: u32,
    bytes: usize,
    numbers: Range<u64>,
    stop: impl Future<Output = Result<(), Error>>,
) -> Result<String> {
    let begun = Instant::now();
    let first = numbers.start;
    let numbers = Arc::new(Mutex::new(numbers));
    let caller = |_| tokio::spawn(put_all(node.clone(), bytes, Arc::clone(&numbers))).map(|joined| joined?);
    let stop = async { Ok(stop.await.map(|()| numbers.lock().end = 0)?) };
    let (slowest, ()) = try_join(try_join_all((0..callers).map(caller)), stop).await?;
    let (puts, seconds) = (numbers.lock().start - first, begun.elapsed().as_secs_f64());
    let rate = puts as f64 / seconds;
    let slowest = slowest.into_iter().max().unwrap_or_default();
    Ok(format!("{seconds:.2} s, {puts} puts, {rate:.0} puts/s, slowest put {slowest:.2?}"))
}

/// Returns the time of the slowest put, including its retries.
async fn put_all(node: Node, bytes: usize, numbers: Arc<Mutex<Range<u64>>>) -> Result<Duration> {
    let next = || numbers.lock().next();
    let mut slowest = Duration::ZERO;
    while let Some(number) = next() {
        let begun = Instant::now();
        let (cid, bytes) = block(number, bytes);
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
    let bytes = Bytes::from(number.to_le_bytes().repeat(bytes.div_ceil(8))).slice(..bytes);
    (cid_of(RAW, &bytes), bytes)
}

/// A block of eight bytes. Its CID has the usual length and a random order, and ends with these bytes.
fn computed(number: u64) -> (Cid, Bytes) {
    let bytes = number.to_le_bytes();
    let multihash = Computing::digest(REVEALING, &bytes).and_then(|digest| Multihash::wrap(REVEALING, &digest).ok());
    (Cid::new_v1(RAW, multihash.unwrap_or_default()), Bytes::copy_from_slice(&bytes))
}

type Node = RaftNode<CidBlocks<Computing>>;

/// A `Flatfs` that also has every [`computed`] block, at no cost.
struct Computing(Flatfs);

fn revealed(cid: &Cid) -> Option<&[u8; 8]> {
    cid.hash().digest().last_chunk().filter(|_| cid.hash().code() == REVEALING)
}

impl CidStore for Computing {
    async fn put_many(&self, blocks: &[(Cid, Bytes)]) -> StoreResult<()> {
        self.0.put_many(&Vec::from_iter(blocks.iter().filter(|(cid, _)| revealed(cid).is_none()).cloned())).await
    }

    async fn get(&self, cid: &Cid) -> StoreResult<Option<Bytes>> {
        match revealed(cid) {
            Some(bytes) => Ok(Some(Bytes::copy_from_slice(bytes))),
            None => self.0.get(cid).await,
        }
    }

    async fn has(&self, cid: &Cid) -> StoreResult<bool> {
        Ok(revealed(cid).is_some() || self.0.has(cid).await?)
    }

    async fn delete_many(&self, cids: &[Cid]) -> StoreResult<()> {
        self.0.delete_many(cids).await
    }

    async fn flush(&self) -> StoreResult<()> {
        self.0.flush().await
    }

    async fn owner(&self) -> StoreResult<Option<String>> {
        self.0.owner().await
    }

    async fn set_owner(&self, label: &str) -> StoreResult<()> {
        self.0.set_owner(label).await
    }

    fn digest(code: u64, bytes: &[u8]) -> Option<Vec<u8>> {
        let mixed = u64::from_le_bytes(bytes.try_into().ok()?).wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes();
        (code == REVEALING).then(|| [&mixed.repeat(3), bytes].concat())
    }
}

/// The multihash code of [`computed`] blocks.
const REVEALING: u64 = 0x7f;
const MEASURED_PUTS: u64 = 100_000;
const CALLERS: u32 = 64;
const PUT_TIMEOUT: Duration = Duration::from_secs(60);
const RAW: u64 = 0x55;
const USAGE: &str = "expected `scale DIRECTORY MEMBERS BLOCKS BYTES CALLERS` or `list DIRECTORY BLOCKS [join]`, \
                     and the group's SECRET in the environment";
