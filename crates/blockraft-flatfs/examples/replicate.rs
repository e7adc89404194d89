//! Replicates a flatfs directory to three processes, kills the leader, and verifies every block on the survivors.
//!
//! `cargo run -p blockraft-flatfs --example replicate -- BLOCKS_DIR OUT_DIR`
//!
//! `BLOCKS_DIR`, such as the `blocks` directory of a stopped Kubo, is only read. `OUT_DIR` must not exist, and gets two
//! copies. Without arguments, the example replicates pieces of its own executable in a temporary directory.
#![expect(clippy::print_stdout, reason = "the progress is the output")]

use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::{Duration, Instant};
use std::{env, fs, net::UdpSocket};

use anyhow::{Context, Error, Result, bail, ensure};
use blockraft_flatfs::Flatfs;
use blockraft_log_redb::RedbLog;
use blockraft_raft::{ErrorKind, NodeId, RaftNode};
use blockraft_raft_blocks::{BlockNode, Bytes, Cid, CidBlocks, CidCommand, CidStore, cid_of};
use blockraft_table_redb::RedbTable;
use blockraft_transport_quic::Quic;
use futures::executor::block_on;

type Node = RaftNode<CidBlocks<Flatfs>>;

fn main() -> Result<()> {
    if let Ok(id) = env::var(MEMBER) {
        return member(NodeId(id.parse()?));
    }
    match &Vec::from_iter(env::args_os().skip(1).map(PathBuf::from))[..] {
        [source, out] => replicate(source, out),
        [] => {
            let directory = tempfile::tempdir()?;
            let source = directory.path().join("blocks");
            create_sample(&source)?;
            replicate(&source, &directory.path().join("out"))
        }
        _ => bail!("expected BLOCKS_DIR OUT_DIR, or no arguments"),
    }
}

/// Runs one member, and responds to the parent process's requests until that closes the socket.
#[tokio::main]
async fn member(id: NodeId) -> Result<()> {
    let (blocks, raft) = (env::var("BLOCKS")?, PathBuf::from(env::var("RAFT")?));
    // A member that stays in the group needs `open`, so that it can store and repair blocks.
    let store = if id == FIRST { Flatfs::open_read_only(blocks)? } else { Flatfs::open(blocks)? };
    let node = RaftNode::builder(id, CidBlocks::on_disk(store.clone(), RedbTable::open(raft.join("blocks.redb"))?)?)
        .members(env::var("MEMBERS")?)
        .bootstrap_if(id == FIRST)
        .on_disk(raft, RedbLog::opener())
        .transport(Quic::from_secret(env::var("SECRET")?)?)
        .start()
        .await?;

    let parent = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    for request in BufReader::new(&parent).lines() {
        let request = request?;
        let response = tokio::select! {
            response = respond(&node, &store, &request) => response?,
            error = show_progress(&node) => return error,
        };
        writeln!(&parent, "{response}")?;
    }
    node.shutdown().await;
    Ok(())
}

async fn respond(node: &Node, store: &Flatfs, request: &str) -> Result<String> {
    Ok(match request.split(' ').collect::<Vec<_>>()[..] {
        ["adopt"] => {
            let adopted = node.adopt(store.cids()).await?;
            format!("adopted {} blocks in place, {} of them damaged", adopted.added, adopted.lost)
        }
        ["add", id, address] => {
            node.add_member(NodeId(id.parse()?), address).await?;
            format!("added member {id}, which has fetched the blocks")
        }
        ["lead"] => node.transfer_leadership(FIRST).await.map(|()| "is the leader".to_owned())?,
        ["remove", id] => {
            // A dead member can't confirm that it lacks the damaged blocks too, so only force removes it then.
            let has_lost_blocks = 0 < node.read_stale(CidBlocks::missing_blocks).await?.unwrap_or(0);
            let (dead, start) = (NodeId(id.parse()?), Instant::now());
            while let Err(error) =
                if has_lost_blocks { node.force_remove_member(dead).await } else { node.remove_member(dead).await }
            {
                // The call may fail during the election.
                ensure!(error.kind() == ErrorKind::Unavailable && start.elapsed().as_secs() < 60, error);
            }
            format!("removed member {id}; the group still lists {} blocks", node.read(CidBlocks::count).await?)
        }
        _ => bail!("unknown request `{request}`"),
    })
}

/// Prints what each member has yet to verify or fetch, once a second.
async fn show_progress(node: &Node) -> Result<()> {
    loop {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let (total, missing) = node.read_stale(|blocks| (blocks.count(), blocks.missing_blocks())).await?;
        if let Some(missing @ 1..) = missing {
            println!("  {missing} of {total} blocks left to verify");
        }
        for peer in node.peers() {
            if let Some(missing @ 1..) = peer.blocks.and_then(|health| health.missing) {
                println!("  {missing} of {total} blocks left to fetch for member {}", peer.id.0);
            }
        }
    }
}

fn replicate(source: &Path, out: &Path) -> Result<()> {
    drop(Flatfs::open_read_only(source)?);
    let parent = std::path::absolute(out)?.parent().context("OUT_DIR has no parent")?.canonicalize();
    let parent = parent.context("can't find the parent directory of OUT_DIR")?;
    ensure!(!parent.starts_with(source.canonicalize()?), "OUT_DIR must be outside of BLOCKS_DIR");
    fs::create_dir(out).with_context(|| format!("can't create {}: OUT_DIR must be new", out.display()))?;

    let mut secret = [0; 16];
    fs::File::open("/dev/urandom")?.read_exact(&mut secret)?;
    let secret = format!("{:032x}", u128::from_le_bytes(secret));
    let sockets = (0..3).map(|_| UdpSocket::bind("127.0.0.1:0")).collect::<io::Result<Vec<_>>>()?;
    let addresses = sockets.iter().map(UdpSocket::local_addr).collect::<io::Result<Vec<_>>>()?;
    let mut sockets = sockets.into_iter();
    let stores = [source.to_owned(), out.join("2/blocks"), out.join("3/blocks")];
    let mut start = |id: usize| {
        let members = Vec::from_iter((1..=id).zip(&addresses).map(|(id, address)| format!("{id}={address}")));
        let mut command = Command::new(env::current_exe()?);
        command.env("BLOCKS", &stores[id - 1]).env("RAFT", out.join(format!("{id}/raft")));
        command.env(MEMBER, id.to_string()).env("MEMBERS", members.join(",")).env("SECRET", &secret);
        // The socket has kept the port free until now.
        drop(sockets.next());
        Process::start(id, command)
    };

    println!("starting member 1 on {}", source.display());
    let mut first = start(1)?;
    first.ask("adopt")?;
    let mut second = start(2)?;
    first.ask(&format!("add 2 {}", addresses[1]))?;
    let third = start(3)?;
    first.ask(&format!("add 3 {}", addresses[2]))?;
    first.ask("lead")?;
    drop(first);
    println!("killed member 1");
    second.ask("remove 1")?;
    drop((second, third));
    verify(source, &stores[1..])
}

/// Reads the survivors' directories without their members, which would repair what is missing.
fn verify(source: &Path, copies: &[PathBuf]) -> Result<()> {
    let source = Flatfs::open_read_only(source)?;
    let stores = copies.iter().map(Flatfs::open_read_only).collect::<io::Result<Vec<_>>>()?;
    let (mut blocks, mut bytes, mut failures) = (0_u64, 0, Vec::new());
    for cid in source.cids() {
        let cid = cid?;
        match stores.iter().try_fold(0, |_, store| intact_length(store, cid)) {
            Some(length) => (blocks, bytes) = (blocks + 1, bytes + length),
            None if intact_length(&source, cid).is_none() => failures.push(format!("{cid} is damaged in the source")),
            None => failures.push(format!("{cid} is missing or damaged in a copy")),
        }
    }
    for copy in copies {
        println!("verified {blocks} blocks ({} MiB) in {}", bytes >> 20, copy.display());
    }
    ensure!(failures.is_empty(), "not all blocks were replicated:\n{}", failures.join("\n"));
    println!("no block was lost");
    Ok(())
}

fn intact_length(store: &Flatfs, cid: Cid) -> Option<usize> {
    let bytes = block_on(store.get(&cid)).ok()??;
    // A put command can only be built from bytes that match the CID.
    CidCommand::<Flatfs>::put(cid, bytes.clone()).is_ok().then_some(bytes.len())
}

fn create_sample(path: &Path) -> Result<()> {
    let file = fs::read(env::current_exe()?)?;
    let pieces = file.chunks(64 << 10).take(256).map(|piece| (cid_of(RAW, piece), Bytes::copy_from_slice(piece)));
    block_on(Flatfs::open(path)?.put_many(&Vec::from_iter(pieces))).map_err(Error::from_boxed)
}

/// A member's process, with a socket as its standard input. It is killed when dropped.
struct Process {
    id: usize,
    child: Child,
    socket: BufReader<UnixStream>,
}

impl Process {
    fn start(id: usize, mut command: Command) -> Result<Self> {
        #[cfg(test)]
        command.args(tests::MEMBER_ARGUMENTS);
        let (ours, theirs) = UnixStream::pair()?;
        Ok(Self { id, child: command.stdin(OwnedFd::from(theirs)).spawn()?, socket: BufReader::new(ours) })
    }

    fn ask(&mut self, request: &str) -> Result<()> {
        let mut response = String::new();
        let read = writeln!(self.socket.get_ref(), "{request}").and_then(|()| self.socket.read_line(&mut response));
        ensure!(matches!(read, Ok(1..)), "member {} exited during `{request}`", self.id);
        print!("member {} {response}", self.id);
        Ok(())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

/// The environment variable that makes this program a member.
const MEMBER: &str = "REPLICATE_MEMBER";
const FIRST: NodeId = NodeId(1);
const RAW: u64 = 0x55;

#[cfg(test)]
#[path = "replicate/tests.rs"]
mod tests;
