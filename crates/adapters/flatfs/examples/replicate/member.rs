//! One member of the group, in a process of its own.
//!
//! Its standard input is a socket to the parent process. A request and its response are one line each, and the blocks of
//! a `put` follow its line. The member exits if a request fails, or once the parent closes the socket.

use std::env;
use std::error::Error;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use blockraft_flatfs::Flatfs;
use blockraft_log::LogStore;
use blockraft_raft::{ErrorKind, NodeId, RaftNode};
use blockraft_raft_blocks::{BlockNode, Cid, CidBlocks, cid_of};
use blockraft_table_redb::RedbTable;
use blockraft_transport_quic::Quic;
use tokio::time::{sleep, timeout};

type Node = RaftNode<CidBlocks<Flatfs>>;

/// Starts the member, and responds to the parent's requests.
#[tokio::main]
pub(crate) async fn serve<L: LogStore>(
    settings: Settings,
    open_log: impl FnOnce(&Path) -> Result<L, Box<dyn Error + Send + Sync>> + Send + 'static,
) -> Result<()> {
    // A member that stays in the group needs `open`, so that it can store and repair blocks.
    let store = match settings.access {
        Access::ReadWrite => Flatfs::open(&settings.store)?,
        Access::ReadOnly => Flatfs::open_read_only(&settings.store)?,
    };
    let list = RedbTable::open(settings.raft.join("blocks.redb"))?;
    let node = RaftNode::builder(settings.id, CidBlocks::on_disk(store.clone(), list)?)
        .members(settings.members)
        .bootstrap()
        .on_disk(settings.raft, open_log)
        .transport(Quic::from_secret(settings.secret)?)
        .start()
        .await?;

    let mut parent = BufReader::new(UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?));
    let mut request = String::new();
    while parent.read_line(&mut request)? > 0 {
        let response = respond(&node, &store, request.trim_end(), &mut parent).await?;
        writeln!(parent.get_ref(), "{response}")?;
        request.clear();
    }
    node.shutdown().await;
    Ok(())
}

async fn respond(node: &Node, store: &Flatfs, request: &str, body: &mut impl Read) -> Result<String> {
    Ok(match request.split(' ').collect::<Vec<_>>()[..] {
        ["put", ref lengths @ ..] => {
            let blocks = lengths.iter().map(|length| read_block(body, length.parse()?));
            node.put_many(blocks.collect::<Result<Vec<_>>>()?).await?;
            "stored".to_owned()
        }
        ["get", cid] => node.get(&cid.parse()?).await?.context("the block isn't replicated")?.len().to_string(),
        ["leader"] => timeout(TIMEOUT, find_leader(node)).await.context("no leader was elected")??.0.to_string(),
        ["catch-up"] => with_progress(node, catch_up(node)).await?.to_string(),
        ["adopt"] => match with_progress(node, node.adopt(store.cids())).await {
            Ok(adopted) => format!("adopted {} blocks in place, {} of them damaged", adopted.added, adopted.lost),
            // The final check fails for each skipped block.
            Err(error) if error.partial_adoption().is_some() => error.to_string().replace('\n', " "),
            Err(error) => return Err(error.into()),
        },
        ["add", id, address] => {
            with_progress(node, node.add_member(NodeId(id.parse()?), address)).await?;
            format!("added member {id}, which has fetched the blocks")
        }
        ["lead"] => node.transfer_leadership(FIRST).await.map(|()| "is the leader".to_owned())?,
        ["remove", id] => {
            with_progress(node, remove_dead_member(node, NodeId(id.parse()?))).await?;
            format!("removed member {id}; the group still lists {} blocks", node.read(CidBlocks::count).await?)
        }
        _ => bail!("unknown request `{request}`"),
    })
}

fn read_block(body: &mut impl Read, length: usize) -> Result<(Cid, Vec<u8>)> {
    let mut bytes = vec![0; length];
    body.read_exact(&mut bytes)?;
    Ok((cid_of(RAW, &bytes), bytes))
}

async fn find_leader(node: &Node) -> Result<NodeId> {
    loop {
        // This needs a quorum, so the member has forgotten a dead leader afterwards.
        node.wait_for(|_| Some(())).await?;
        if let Some(leader) = node.current_leader() {
            return Ok(leader);
        }
    }
}

/// Waits until this member has every replicated block in its store, and returns their number.
async fn catch_up(node: &Node) -> Result<usize> {
    let mut last_progress = None;
    loop {
        let complete = node.wait_for(|blocks| (blocks.missing_blocks() == Some(0)).then(|| blocks.count()));
        if let Ok(count) = timeout(TIMEOUT, complete).await {
            return Ok(count?);
        }
        let progress = node.read_stale(|blocks| (blocks.count(), blocks.missing_blocks())).await?;
        ensure!(last_progress.replace(progress) != Some(progress), "the member doesn't catch up");
    }
}

async fn remove_dead_member(node: &Node, dead: NodeId) -> Result<()> {
    // A dead member can't confirm that it lacks the damaged blocks too, so only force removes it then.
    let has_lost_blocks = node.read_stale(CidBlocks::missing_blocks).await?.unwrap_or(0) > 0;
    let start = Instant::now();
    while let Err(error) =
        if has_lost_blocks { node.force_remove_member(dead).await } else { node.remove_member(dead).await }
    {
        // The call may fail during the election.
        ensure!(error.kind() == ErrorKind::Unavailable && start.elapsed() < TIMEOUT, error);
    }
    Ok(())
}

/// Awaits `call`, and prints once a second what each member has yet to verify or fetch.
async fn with_progress<T>(node: &Node, call: impl Future<Output = T>) -> T {
    let print_progress = async {
        loop {
            sleep(Duration::from_secs(1)).await;
            let progress = node.read_stale(|blocks| (blocks.count(), blocks.missing_blocks())).await;
            let Ok((total, missing)) = progress else { continue };
            if let Some(missing @ 1..) = missing {
                println!("  {missing} of {total} blocks left to verify");
            }
            for peer in node.peers() {
                if let Some(missing @ 1..) = peer.blocks.and_then(|health| health.missing) {
                    println!("  {missing} of {total} blocks left to fetch for member {}", peer.id.0);
                }
            }
        }
    };
    tokio::select! {
        result = call => result,
        never = print_progress => never,
    }
}

/// What the parent tells a member, through environment variables.
pub(crate) struct Settings {
    pub(crate) id: NodeId,
    pub(crate) store: PathBuf,
    pub(crate) access: Access,
    pub(crate) raft: PathBuf,
    pub(crate) members: String,
    pub(crate) secret: String,
}

/// Whether a member may change its store.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    ReadWrite,
    ReadOnly,
}

impl Settings {
    /// `None` in the parent process.
    pub(crate) fn from_environment() -> Result<Option<Self>> {
        let Ok(id) = env::var(MEMBER) else { return Ok(None) };
        Ok(Some(Self {
            id: NodeId(id.parse()?),
            store: env::var_os("BLOCKS").context("BLOCKS isn't set")?.into(),
            access: if env::var("READ_ONLY")?.parse()? { Access::ReadOnly } else { Access::ReadWrite },
            raft: env::var_os("RAFT").context("RAFT isn't set")?.into(),
            members: env::var("MEMBERS")?,
            secret: env::var("SECRET")?,
        }))
    }

    pub(crate) fn pass_to(&self, command: &mut Command) {
        command
            .env(MEMBER, self.id.0.to_string())
            .env("BLOCKS", &self.store)
            .env("READ_ONLY", (self.access == Access::ReadOnly).to_string())
            .env("RAFT", &self.raft)
            .env("MEMBERS", &self.members)
            .env("SECRET", &self.secret);
    }
}

/// The environment variable that makes this program a member.
pub(crate) const MEMBER: &str = "REPLICATE_MEMBER";
/// The codec of blocks without links.
pub(crate) const RAW: u64 = 0x55;

const FIRST: NodeId = NodeId(1);
/// How long a request may go without progress.
const TIMEOUT: Duration = Duration::from_secs(60);
