//! A template for `cargo xtask cluster --block-program`. Replace the store, the log or the transport with your own.
//!
//! `docs/rust/fault-tests.md` describes the protocol on standard input and output.
#![expect(clippy::print_stdout, reason = "the responses are the output")]

#[path = "../../../base/transport/examples/tcp_transport.rs"]
#[allow(unfulfilled_lint_expectations, unreachable_pub, reason = "the file is a library in its own crate")]
mod tcp_transport;

use std::{env, fs, io, net::SocketAddr, path::Path, sync::Arc, thread};

use anyhow::{Context, Error, Result, bail};
use blockraft_flatfs::Flatfs;
use blockraft_log_file::FileLog;
use blockraft_log_redb::RedbLog;
use blockraft_raft::{NodeId, RaftConfig, RaftNode};
use blockraft_raft_blocks::{Bytes, Cid, CidBlocks, CidCommand, CidStore, StoreResult};
use blockraft_table_redb::RedbTable;
use blockraft_transport::Binding;
use blockraft_transport_quic::Quic;

use crate::tcp_transport::Tcp;

#[tokio::main]
async fn main() -> Result<()> {
    tracing_subscriber::fmt().with_writer(io::stderr).init();
    let [_, id, directory, members] = &env::args().collect::<Vec<_>>()[..] else { bail!(USAGE) };
    let [blocks, raft] = ["store", "raft"].map(|name| Path::new(directory).join(name));
    let skips_flush = env::var_os("SKIP_FLUSH").is_some();
    if skips_flush && env::var_os("POWER_CUT").is_none() && blocks.exists() {
        // Unflushed files survive a kill in the page cache. Lose them, as a power cut could.
        fs::remove_dir_all(&blocks)?;
    }
    let store = Arc::new(Store { inner: Flatfs::open(blocks)?, skips_flush });
    let app = CidBlocks::on_disk(Arc::clone(&store), RedbTable::open(raft.join("blocks.redb"))?)?;
    let builder = RaftNode::builder(NodeId(id.parse().context(USAGE)?), app)
        .members(members)
        .bootstrap()
        // With a short log, faults also hit flushes, compactions and snapshots.
        .config(RaftConfig::default().with_max_log_entries(40))
        // Earlier versions of this program used the redb log. A new program needs only `FileLog::opener()`.
        .on_disk(raft, FileLog::migrating_from(RedbLog::opener()));
    let builder = match env::var("TRANSPORT").context(USAGE)?.as_str() {
        "quic" => builder.transport(Quic::from_secret(env::var("SECRET").context(USAGE)?)?),
        "tcp" => builder.transport(async |binding: Binding| {
            let address: SocketAddr = binding.address().as_str().parse().map_err(io::Error::other)?;
            Tcp::start(binding.peer(), address.port()).await.map(|(tcp, _)| tcp)
        }),
        _ => bail!(USAGE),
    };
    let node = builder.start().await?;

    let (sender, mut lines) = tokio::sync::mpsc::channel(1);
    thread::spawn(move || io::stdin().lines().try_for_each(|line| sender.blocking_send(line)));
    while let Some(line) = tokio::select! { line = lines.recv() => line, reason = node.stopped() => bail!(reason) } {
        println!("{}", respond(&node, &store, &line?).await.unwrap_or_else(|error| describe(&error)));
    }
    node.shutdown().await;
    Ok(())
}

async fn respond(node: &RaftNode<CidBlocks<Arc<Store>>>, store: &Store, line: &str) -> Result<String> {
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
    match error.downcast_ref::<blockraft_raft::Error>() {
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

const USAGE: &str = "expected ID DIRECTORY MEMBERS, and SECRET and TRANSPORT (quic or tcp) in the environment";
