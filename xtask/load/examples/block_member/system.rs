//! The measured stores, with and without Raft. Each block store verifies the blocks that it receives and reads.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::{env, thread};

use anyhow::{Context, Result, anyhow, bail};
use blockraft::DurableMember;
use blockraft::blocks::DefaultStore;
use blockraft_blocks::{Block, BlockStore, Lookup, Multihash};
use blockraft_blocks_segment::SegmentStore;
use blockraft_flatfs::Flatfs;
use blockraft_raft::{App, NodeId, RaftNode};
use blockraft_raft_blocks::{BlockNode, Blocks, Cid, CidBlocks, CidCommand, CidStore, Command};
use blockraft_table_redb::RedbTable;
use blockraft_transport_quic::Quic;
use bytes::Bytes;
use clap::{Args, ValueEnum};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};

use crate::raft::Log;

#[derive(Args)]
pub(crate) struct Options {
    /// The TCP address for clients
    #[arg(long)]
    pub(crate) listen: SocketAddr,
    #[arg(long)]
    store: Store,
    /// The engine of the Raft log. Without it, the store isn't replicated
    #[arg(long, requires = "members")]
    log: Option<Log>,
    #[arg(long)]
    dir: PathBuf,
    #[arg(long)]
    id: u64,
    /// The members as ID=ADDRESS, separated by commas. Their shared secret is in the environment variable SECRET
    #[arg(long)]
    members: Option<String>,
}

#[derive(Clone, Copy, ValueEnum)]
enum Store {
    Flatfs,
    /// The segment store. With a log, `Blocks` replicates it
    Segments,
    /// The segment store, which `CidBlocks` replicates: `DurableMember` with nothing replaced. It needs the file log
    CidSegments,
}

pub(crate) enum System {
    CidBlocks(RaftNode<CidBlocks<Flatfs>>),
    Durable(RaftNode<CidBlocks<DefaultStore>>),
    Blocks(RaftNode<Blocks>),
    Flatfs(Flatfs, mpsc::Sender<Put>),
    Segments(SegmentStore),
}

/// A block for [`write_and_flush`], and the sender of its acknowledgement.
type Put = ((Cid, Bytes), oneshot::Sender<()>);

impl System {
    pub(crate) async fn start(options: Options) -> Result<Self> {
        let path = options.dir.join("store");
        let segments = || SegmentStore::open(&path, blockraft_blocks_segment::Options::default());
        let list = || RedbTable::open(options.dir.join("raft/blocks.redb"));
        Ok(match (options.store, options.log) {
            (Store::Flatfs, Some(log)) => {
                Self::CidBlocks(replicate(CidBlocks::on_disk(Flatfs::open(&path)?, list()?)?, log, &options).await?)
            }
            (Store::Segments, Some(log)) => {
                Self::Blocks(replicate(Blocks::on_disk(Arc::new(segments()?), list()?)?, log, &options).await?)
            }
            (Store::CidSegments, Some(Log::File)) => Self::Durable(start_durable(&options).await?),
            (Store::CidSegments, Some(Log::Redb | Log::Rocksdb)) => bail!("--store cid-segments needs --log file"),
            (Store::Flatfs, None) => {
                let store = Flatfs::open(&path)?;
                let (sender, puts) = mpsc::channel(BATCH_BLOCKS_MAX);
                let written = store.clone();
                let runtime = Handle::current();
                thread::spawn(move || runtime.block_on(write_and_flush(written, puts)));
                Self::Flatfs(store, sender)
            }
            (Store::Segments | Store::CidSegments, None) => Self::Segments(segments()?),
        })
    }

    /// Returns once the block is durable. A failed put isn't repeated, as in the client of etcd.
    pub(crate) async fn put(&self, multihash: Multihash, bytes: Bytes) -> Result<()> {
        match self {
            Self::CidBlocks(node) => {
                node.append_entry(CidCommand::put(raw_cid(multihash)?, bytes)?).await?;
            }
            Self::Durable(node) => {
                node.append_entry(CidCommand::put(raw_cid(multihash)?, bytes)?).await?;
            }
            Self::Blocks(node) => {
                node.append_entry(Command::Put(Block::verify(multihash, bytes)?)).await?;
            }
            Self::Flatfs(_, puts) => {
                let block = (raw_cid(multihash)?, Block::verify(multihash, bytes)?.into_bytes());
                let (sender, flushed) = oneshot::channel();
                puts.send((block, sender)).await.ok().context("the store has failed")?;
                flushed.await.context("the store has failed")?;
            }
            Self::Segments(store) => {
                store.put(Block::verify(multihash, bytes)?).await?;
            }
        }
        Ok(())
    }

    /// With Raft, the read is linearizable.
    pub(crate) async fn get(&self, multihash: Multihash) -> Result<Option<Bytes>> {
        let block = match self {
            Self::CidBlocks(node) => return Ok(node.get(&raw_cid(multihash)?).await?),
            Self::Durable(node) => return Ok(node.get(&raw_cid(multihash)?).await?),
            Self::Blocks(node) => node.read(|blocks| blocks.fetch(multihash)).await?.await?,
            Self::Flatfs(store, _) => {
                let bytes = store.get(&raw_cid(multihash)?).await.map_err(|error| anyhow!(error))?;
                bytes.map(|bytes| Block::verify(multihash, bytes)).transpose()?
            }
            Self::Segments(store) => match store.get(multihash).await? {
                Lookup::Present(block) => Some(block),
                Lookup::Absent => None,
                Lookup::Damaged => bail!("block {multihash} is damaged"),
            },
        };
        Ok(block.map(Block::into_bytes))
    }
}

async fn start_durable(options: &Options) -> Result<RaftNode<CidBlocks<DefaultStore>>> {
    let member = DurableMember::new(&options.dir, quic()?);
    let id = NodeId(options.id);
    let members = options.members.as_deref().unwrap_or_default();
    Ok(if options.id <= FIRST_MEMBERS { member.create(id, members).await? } else { member.join(id, members).await? })
}

async fn replicate<A: App>(app: A, log: Log, options: &Options) -> Result<RaftNode<A>> {
    let members = options.members.as_deref().unwrap_or_default();
    let builder = RaftNode::builder(NodeId(options.id), app).members(members).transport(quic()?);
    log.start(builder, options.dir.join("raft")).await
}

fn quic() -> Result<Quic> {
    Ok(Quic::from_secret(env::var("SECRET").context("set SECRET to the group's secret")?)?)
}

/// Group commit: without a log, a put is durable only after a flush, which all waiting puts share.
async fn write_and_flush(store: Flatfs, mut puts: mpsc::Receiver<Put>) {
    let mut batch = Vec::new();
    while puts.recv_many(&mut batch, BATCH_BLOCKS_MAX).await > 0 {
        let (blocks, senders): (Vec<_>, Vec<_>) = batch.drain(..).unzip();
        if let Err(error) = store.put_many(&blocks).await.and(store.flush().await) {
            tracing::error!("the store has failed: {error}");
            return;
        }
        for sender in senders {
            let _client_may_be_gone = sender.send(());
        }
    }
}

fn raw_cid(multihash: Multihash) -> Result<Cid> {
    Ok(Cid::try_from([RAW_CID_PREFIX, multihash.as_bytes()].concat())?)
}

/// CID version 1, and the codec `raw`.
const RAW_CID_PREFIX: &[u8] = &[0x01, 0x55];

const BATCH_BLOCKS_MAX: usize = 1_024;

/// A member with a higher id joins a group that exists.
const FIRST_MEMBERS: u64 = 3;
