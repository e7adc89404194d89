//! Three members adopt the `blocks` directory of a stopped Kubo, and walk and delete DAGs by the CIDs that Kubo prints.
//!
//! `cargo run -p blockraft-load --example kubo_dags -- BLOCKS_DIR OUT_DIR [keep=ROOT]... [delete=ROOT]...`
//!
//! **This deletes files in `BLOCKS_DIR`**: those that a `delete` root reaches, and no `keep` root. Kubo's pins protect nothing
//! here, so try it on a copy. `OUT_DIR` must not exist, and gets the stores of members 2 and 3. Each line of the output has a
//! root, and a CID that the root reaches. `cargo xtask clients --adopt` runs this example with Kubo.
#![expect(clippy::print_stdout, reason = "an example shows its result")]

use std::collections::{BTreeSet, HashSet};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{env, fs};

use anyhow::{Context, Error, Result, bail, ensure};
use blockraft_blocks::Codec;
use blockraft_files::dag::links::{LinksLimits, links};
use blockraft_flatfs::Flatfs;
use blockraft_log_file::FileLog;
use blockraft_raft::{Network, NodeId, RaftConfig, RaftNode};
use blockraft_raft_blocks::{BlockNode, Cid, CidBlocks, CidStore};
use blockraft_table_redb::RedbTable;
use futures::future::try_join_all;
use tokio::time::{sleep, timeout};

#[tokio::main]
async fn main() -> Result<()> {
    let Arguments { blocks, out, keep, delete } = Arguments::parse()?;
    // `open` would create a store in a mistyped directory.
    drop(Flatfs::open_read_only(&blocks)?);
    fs::create_dir(&out).with_context(|| format!("can't create {}: OUT_DIR must be new", out.display()))?;
    let network = Network::new();
    let first = Member::start(1, &blocks, &out, &network).await?;
    let second = Member::start(2, &out.join("2/blocks"), &out, &network).await?;
    let third = Member::start(3, &out.join("3/blocks"), &out, &network).await?;
    let members = [&first, &second, &third];
    try_join_all(members.map(Member::wait_until_complete)).await?;

    first.node.adopt(first.store.cids()).await?;

    let mut needed = HashSet::new();
    for root in keep {
        needed.extend(walk_everywhere(members, root).await?.iter().map(|cid| *cid.hash()));
    }
    let mut garbage = BTreeSet::new();
    for root in delete {
        // CIDs with the same multihash name one adopted block, whatever their version and codec.
        garbage.extend(walk_everywhere(members, root).await?.into_iter().filter(|cid| !needed.contains(cid.hash())));
    }
    third.node.delete_many(garbage.iter().copied()).await?;

    for member in members {
        member.wait_until_complete().await?;
        member.wait_until_deleted(&garbage).await?;
    }
    for member in members {
        member.node.shutdown().await;
    }
    Ok(())
}

/// Walks a DAG at each member, and prints its CIDs.
async fn walk_everywhere(members: [&Member; 3], root: Cid) -> Result<BTreeSet<Cid>> {
    let walks = try_join_all(members.map(|member| member.walk(root))).await?;
    let mut distinct = BTreeSet::from_iter(walks);
    let cids = distinct.pop_first().unwrap_or_default();
    ensure!(distinct.is_empty(), "the members disagree on the blocks of {root}");
    for cid in &cids {
        println!("{root} {cid}");
    }
    Ok(cids)
}

struct Member {
    node: RaftNode<CidBlocks<Flatfs>>,
    store: Flatfs,
}

impl Member {
    async fn start(id: u64, blocks: &Path, out: &Path, network: &Network) -> Result<Self> {
        let store = Flatfs::open(blocks)?;
        let raft = out.join(format!("{id}/raft"));
        let app = CidBlocks::on_disk(store.clone(), RedbTable::open(raft.join("blocks.redb"))?)?;
        let node = RaftNode::builder(NodeId(id), app)
            .members("1=a:7000,2=b:7000,3=c:7000")
            .bootstrap()
            .config(RaftConfig::default().with_request_timeout(TIMEOUT))
            .on_disk(raft, FileLog::opener())
            .transport(network.clone())
            .start()
            .await?;
        Ok(Self { node, store })
    }

    /// The CIDs of a DAG, as they are in its links. An inline CID is read like any other.
    async fn walk(&self, root: Cid) -> Result<BTreeSet<Cid>> {
        let mut seen = BTreeSet::from([root]);
        let mut unread = vec![root];
        while let Some(cid) = unread.pop() {
            let bytes = self.node.get(&cid).await?.with_context(|| format!("{cid} is not replicated"))?;
            for link in links(Codec(cid.codec()), &bytes, LinksLimits::default())? {
                let link = Cid::try_from(link.to_bytes())?;
                if seen.insert(link) {
                    unread.push(link);
                }
            }
        }
        Ok(seen)
    }

    async fn wait_until_complete(&self) -> Result<()> {
        Ok(self.node.wait_for(|blocks| blocks.missing_blocks().filter(|missing| *missing == 0)).await.map(drop)?)
    }

    /// A member deletes a file about a second after its block.
    async fn wait_until_deleted(&self, cids: &BTreeSet<Cid>) -> Result<()> {
        for cid in cids {
            let deleted = async {
                while self.store.has(cid).await.map_err(Error::from_boxed)? {
                    sleep(Duration::from_millis(50)).await;
                }
                Ok::<_, Error>(())
            };
            timeout(TIMEOUT, deleted).await.with_context(|| format!("the file of {cid} was not deleted"))??;
        }
        Ok(())
    }
}

struct Arguments {
    blocks: PathBuf,
    out: PathBuf,
    keep: Vec<Cid>,
    delete: Vec<Cid>,
}

impl Arguments {
    fn parse() -> Result<Self> {
        let mut arguments = env::args_os().skip(1);
        let blocks = arguments.next().context(USAGE)?.into();
        let out = arguments.next().context(USAGE)?.into();
        let mut parsed = Self { blocks, out, keep: Vec::new(), delete: Vec::new() };
        for argument in arguments {
            match argument.to_string_lossy().split_once('=') {
                Some(("keep", root)) => parsed.keep.push(root.parse().context(USAGE)?),
                Some(("delete", root)) => parsed.delete.push(root.parse().context(USAGE)?),
                _ => bail!(USAGE),
            }
        }
        Ok(parsed)
    }
}

const TIMEOUT: Duration = Duration::from_secs(60);
const USAGE: &str = "expected BLOCKS_DIR OUT_DIR [keep=CID]... [delete=CID]...";
