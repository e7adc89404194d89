//! A template for `cargo xtask cluster --block-program`. Replace the store, the log or the transport with your own.
//!
//! `docs/rust/fault-tests.md` describes the protocol on standard input and output. For a block store, it differs:
//!
//! - The store is the file or directory `DIRECTORY/store`. Keep the block list outside of it, in the Raft directory.
//! - The environment variable `STORE` repeats `--store`, and may be ignored.
//! - The environment variable `TRANSPORT` is `quic` or `tcp`. With `--transport`, the relays must see only UDP or only
//!   TCP.
//! - The log must be short, and the program must print events from the level `info` on: the test requires an
//!   `installed_snapshot`.
//! - The requests below replace `set` and `get` of the template `fault_test.rs`. A block is a line of up to 100 KiB,
//!   with only letters, digits and hyphens.
//!
//! | request | call | response |
//! |---|---|---|
//! | `put CID TEXT`, `delete CID` | `append_entry` | the reply: `true` or `false` |
//! | `get CID` | `read` with `CidBlocks::get` | `None` or `Some("TEXT")` |
//! | `stored CID` | the store's own `get` | `None` or `Some("TEXT")` |
//! | `missing` | `read` with `CidBlocks::missing_blocks` | `None` or `Some(COUNT)` |
//!
//! `--control skipped-flush` sets `SKIP_FLUSH`, and with `--power-cut` also `POWER_CUT`. Without a power cut, this
//! program then deletes its store at each start, because unflushed files survive a kill.
#![expect(clippy::print_stdout, reason = "the responses are the output")]

#[path = "../../base/transport/examples/tcp_transport.rs"]
#[allow(unfulfilled_lint_expectations, unreachable_pub, reason = "the file is a library in its own crate")]
mod tcp_transport;

use std::{env, fs, io, net::SocketAddr, path::Path, sync::Arc, thread};

use anyhow::{Context, Error, Result, bail};
use blockraft::blocks::segment::{Options, SegmentStore};
use blockraft::blocks::{ByMultihash, Bytes, Cid, CidBlocks, CidCommand, CidStore, Flatfs, RedbTable, StoreResult};
use blockraft::log::{FileLog, RedbLog};
use blockraft::quic::Quic;
use blockraft::transport::{Binding, Transport, TransportOpener};
use blockraft::{DurableMember, NodeId, RaftConfig, RaftNode};
use tokio::sync::oneshot;

use crate::tcp_transport::Tcp;

#[tokio::main]
async fn main() -> Result<()> {
    tracing_subscriber::fmt().with_writer(io::stderr).init();
    let [_, id, directory, members] = &env::args().collect::<Vec<_>>()[..] else { bail!(USAGE) };
    let id = NodeId(id.parse().context(USAGE)?);
    let transport = match env::var("TRANSPORT").context(USAGE)?.as_str() {
        "quic" => ChosenTransport::Quic(Box::new(Quic::from_secret(env::var("SECRET").context(USAGE)?)?)),
        "tcp" => ChosenTransport::Tcp,
        _ => bail!(USAGE),
    };
    match env::var("STORE").context(USAGE)?.as_str() {
        "default" => run_durable_member(id, Path::new(directory), members, transport).await,
        "flatfs" => run_with_builder(id, Path::new(directory), members, transport).await,
        _ => bail!(USAGE),
    }
}

/// The default log and table, and the segment store. The program opens that itself, because `stored` reads it directly.
async fn run_durable_member(id: NodeId, directory: &Path, members: &str, transport: ChosenTransport) -> Result<()> {
    let (sender, store) = oneshot::channel();
    let open_store = move |path: &Path| -> StoreResult<ByMultihash> {
        // With small segments, faults also hit the change from one to the next.
        let options = Options { segment_bytes_max: 1 << 20, extent_bytes: 128 << 10, ..Options::default() };
        let store = ByMultihash::new(Arc::new(SegmentStore::open(path, options)?)).with_label_file(path.join("OWNER"));
        let _start_may_be_cancelled = sender.send(store.clone());
        Ok(store)
    };
    let member = DurableMember::new(directory, transport).with_store("segments", open_store);
    let member = member.configure(|builder| builder.config(short_log()));
    // The test gives every start the same arguments, and deletes stores on purpose. A real program asks its operator.
    let node = if member.is_created().await? {
        member.with_addresses(members).replace_lost_store().open().await?
    } else if id.0 <= FIRST_MEMBERS {
        member.create(id, members).await?
    } else {
        member.join(id, members).await?
    };
    serve(&node, &store.await?).await
}

/// A member that is assembled from its parts.
async fn run_with_builder(id: NodeId, directory: &Path, members: &str, transport: ChosenTransport) -> Result<()> {
    let [blocks, raft] = ["store", "raft"].map(|name| directory.join(name));
    let skips_flush = env::var_os("SKIP_FLUSH").is_some();
    if skips_flush && env::var_os("POWER_CUT").is_none() && blocks.try_exists()? {
        // Unflushed files survive a kill in the page cache. Lose them, as a power cut could.
        fs::remove_dir_all(&blocks)?;
    }
    let store = Arc::new(Store { inner: Flatfs::open(blocks)?, skips_flush });
    let app = CidBlocks::on_disk(Arc::clone(&store), RedbTable::open(raft.join("blocks.redb"))?)?;
    let builder = RaftNode::builder(id, app)
        .members(members)
        .bootstrap()
        .config(short_log())
        // Earlier versions of this program used the redb log. A new program needs only `FileLog::opener()`.
        .on_disk(raft, FileLog::migrating_from(RedbLog::opener()))
        .transport(transport);
    serve(&builder.start().await?, &store).await
}

/// With a short log, faults also hit flushes, compactions and snapshots.
fn short_log() -> RaftConfig {
    RaftConfig::default().with_max_log_entries(40)
}

enum ChosenTransport {
    Quic(Box<Quic>),
    Tcp,
}

impl TransportOpener for ChosenTransport {
    async fn open(self, binding: Binding) -> io::Result<Arc<dyn Transport>> {
        match self {
            Self::Quic(quic) => quic.open(binding).await,
            Self::Tcp => {
                let address: SocketAddr = binding.address().as_str().parse().map_err(io::Error::other)?;
                let (tcp, _) = Tcp::start(binding.peer(), address.port()).await?;
                Ok(tcp)
            }
        }
    }
}

async fn serve<S: CidStore>(node: &RaftNode<CidBlocks<S>>, store: &S) -> Result<()> {
    let (sender, mut lines) = tokio::sync::mpsc::channel(1);
    thread::spawn(move || io::stdin().lines().try_for_each(|line| sender.blocking_send(line)));
    while let Some(line) = tokio::select! { line = lines.recv() => line, reason = node.stopped() => bail!(reason) } {
        println!("{}", respond(node, store, &line?).await.unwrap_or_else(|error| describe(&error)));
    }
    node.shutdown().await;
    Ok(())
}

async fn respond<S: CidStore>(node: &RaftNode<CidBlocks<S>>, store: &S, line: &str) -> Result<String> {
    let show = |block: Option<Bytes>| format!("{:?}", block.as_deref().map(String::from_utf8_lossy));
    Ok(match line.split(' ').collect::<Vec<_>>()[..] {
        ["put", cid, text] => node.append_entry(CidCommand::put(cid.parse()?, text.to_owned())?).await?.to_string(),
        ["delete", cid] => node.append_entry(CidCommand::delete(cid.parse()?)).await?.to_string(),
        ["get", cid] => {
            let cid = cid.parse()?;
            show(node.read(|blocks| blocks.get(&cid)).await?.await?)
        }
        ["stored", cid] => show(store.get(&cid.parse()?).await.map_err(Error::from_boxed)?),
        ["missing"] => format!("{:?}", node.read(CidBlocks::missing_blocks).await?),
        ["add", id, address] => node.add_member(NodeId(id.parse()?), address).await.map(|()| "added".into())?,
        ["remove", id] => node.remove_member(NodeId(id.parse()?)).await.map(|()| "removed".into())?,
        ["stats"] => format!("state: {:?}", node.stats().state),
        _ => bail!("expected `put`, `delete`, `get`, `stored`, `missing`, `add`, `remove` or `stats`, with arguments"),
    })
}

/// The kind tells the checker whether a failed write may have taken effect.
fn describe(error: &Error) -> String {
    match error.downcast_ref::<blockraft::Error>() {
        Some(error) => format!("error: {error} (kind={:?})", error.kind()),
        None => format!("error: {error}"),
    }
}

/// Adds the bug for `--control skipped-flush` to a store.
struct Store {
    inner: Flatfs,
    skips_flush: bool,
}

impl CidStore for Store {
    async fn put_many(&self, blocks: &[(Cid, Bytes)]) -> StoreResult<()> {
        self.inner.put_many(blocks).await
    }

    async fn get(&self, cid: &Cid) -> StoreResult<Option<Bytes>> {
        self.inner.get(cid).await
    }

    async fn has(&self, cid: &Cid) -> StoreResult<bool> {
        self.inner.has(cid).await
    }

    async fn delete_many(&self, cids: &[Cid]) -> StoreResult<()> {
        self.inner.delete_many(cids).await
    }

    async fn flush(&self) -> StoreResult<()> {
        if self.skips_flush { Ok(()) } else { self.inner.flush().await }
    }

    async fn owner(&self) -> StoreResult<Option<String>> {
        self.inner.owner().await
    }

    async fn set_owner(&self, label: &str) -> StoreResult<()> {
        self.inner.set_owner(label).await
    }
}

/// The test starts a group with the ids 1 to 3, and gives higher ones to replacements.
const FIRST_MEMBERS: u64 = 3;

const USAGE: &str = "expected ID DIRECTORY MEMBERS, and SECRET, TRANSPORT (quic or tcp) and STORE (default or flatfs) in the environment";
