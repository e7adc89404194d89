//! MFS requests. The root has two files that clients overwrite, and a token: a file that they keep renaming.

use core::time::Duration;

use async_trait::async_trait;
use blockraft_blocks::{Block, Cid, Multihash, PutOutcome};
use blockraft_catalog::{DagNodeId, Label, MFS_PIN, PinRoot, ReferenceChange, ReferenceTarget};
use blockraft_files::dag::dag_pb::PbNode;
use blockraft_files::mfs::{Change, CopySource, MfsDraft, MfsError, MfsStat, WriteOptions};
use blockraft_files::{BlockAccess, BlockAccessError};
use blockraft_node::internal::simulation::SimulatedProcess;
use blockraft_node::{Consistency, Mfs, NodeMfsError, PinOptions};
use futures::future::{Either, join, join3, select};
use tokio::time::{Instant, sleep, timeout};

use crate::fault::Fault;
use crate::upkeep::checker::{check_found, check_gone};
use crate::upkeep::client::Client;
use crate::upkeep::library::WorkloadData;
use crate::upkeep::user::SHARED_MAX;

/// Makes one request after the other.
pub(crate) async fn serve(client: Client) {
    while client.pause(PAUSE_MILLIS_MAX).await {
        let mut roots = client.pins().into_iter().map(|(_, pin)| pin.root);
        let shared = roots.find(|root| client.permille(500) && client.library.dag(*root).len() < SHARED_MAX);
        if client.permille(600) {
            write(&client, shared).await
        } else {
            look(&client).await
        };
    }
}

/// Overwrites a file with new bytes, or with a new DAG above `shared`.
async fn write(client: &Client, shared: Option<DagNodeId>) -> Option<()> {
    let mut file = client.library.leaf();
    let to = ["/x", "/y"][client.below(2)].parse().ok()?;
    if let Some(shared) = shared {
        client.put(file).await?;
        file = client.library.file(vec![file, shared]);
    }
    client.put(file).await?;
    let from = CopySource::Content(MfsStat::read(client, &PinRoot::any(file).cid()).await.ok()?);
    let name = token(client).await?;
    let change = Change::Copy { from, to, parents: false, force: true };
    // A repeated write has no effect, but a rename in the same commit reveals the repetition.
    let mfs = mfs(client);
    join(mfs.change(client, &change), rename(client, &mfs, name)).await.0.ok()?;
    client.check(client.boot.env(|env| Some(env.upkeep.as_ref()?.checker.check_written(file)))??);
    Some(())
}

/// Renames the token, which can succeed only once for each name.
async fn rename(client: &Client, mfs: &Mfs, from: String) -> Option<()> {
    let to = format!("{:x}", client.below(1 << 31));
    let dead = if moves(client, mfs, &from, &to).await? { from } else { to };
    let verdict = check_gone(&mut client.library.dead_names.lock(), &dead);
    client.check(verdict);
    client.library.renamed.notify_waiters();
    Some(())
}

/// Makes changes without effect. After a rename at another node, a further one joins a commit that may have an old root.
async fn look(client: &Client) -> Option<()> {
    let began = Instant::now();
    let name = &token(client).await?;
    let mfs = &client.node.mfs().sharing_commits(true);
    if !client.node.is_leader() && client.boot.env(|env| env.parameters.faults.has(Fault::Pause))? {
        let delay = began.elapsed() * client.below(100) as u32 / 100;
        SimulatedProcess::new(0).spawn(pause_until_rename(client.library.clone(), SimulatedProcess::current()?, delay));
    }
    let early = Box::pin(async {
        for _ in 0..LOOKS {
            moves(client, mfs, name, name).await.filter(|is_found| *is_found)?;
        }
        Some(())
    });
    if let Either::Right(((), early)) = select(early, Box::pin(client.library.renamed.notified())).await {
        join3(early, moves(client, mfs, name, name), token(client)).await;
    }
    Some(())
}

/// Pauses a node in the middle of a read, so that it resumes with an outdated read index or root.
async fn pause_until_rename(library: WorkloadData, process: SimulatedProcess, delay: Duration) {
    sleep(delay).await;
    process.pause();
    let _late = timeout(NODE_PAUSE_MAX, library.renamed.notified()).await;
    process.resume();
}

/// Whether `from` was found and moved; `None` if that is unknown.
async fn moves(client: &Client, mfs: &Mfs, from: &str, to: &str) -> Option<bool> {
    let if_found = check_found(&client.library.dead_names.lock(), from);
    let change = Change::Move { from: format!("/{from}").parse().ok()?, to: format!("/{to}").parse().ok()? };
    if let Err(error) = mfs.change(client, &change).await {
        return matches!(error, NodeMfsError::Change(MfsError::Absent)).then_some(false);
    }
    client.check(if_found);
    Some(true)
}

async fn token(client: &Client) -> Option<String> {
    let dead = client.library.dead_names.lock().clone();
    let block = client.node.get(*root(client).await?.multihash()?, Consistency::Local).await.ok()?.value?;
    let name = String::from_utf8(PbNode::decode(block.bytes()).ok()?.links.remove(0).name?.into()).ok()?;
    client.check(check_found(&dead, &name));
    Some(name)
}

/// The MFS root. The first one is set by a compare-and-swap, so that there is only one token.
async fn root(client: &Client) -> Option<Cid> {
    if let Some(root) = client.node.mfs_root().await.ok()? {
        return Some(root);
    }
    let (mut draft, mut options) = (MfsDraft::new(client, None), WriteOptions::default());
    options.create = true;
    draft.write_in_place(&"/0".parse().ok()?, options, bytes::Bytes::new()).await.ok()?;
    let root = draft.store().await.ok()?.root;
    client.pin_set().add(&root, &PinOptions::default().named(MFS_PIN).exact_cid()).await.ok()?;
    let first =
        ReferenceChange { name: Label::mfs_reference(), expected: None, target: Some(ReferenceTarget(root.clone())) };
    client.node.change_reference(first).await.ok().map(|_| root)
}

fn mfs(client: &Client) -> Mfs {
    client.node.mfs().sharing_commits(client.permille(700))
}

#[async_trait]
impl BlockAccess for Client {
    async fn put_blocks(&self, blocks: Vec<Block>) -> Result<Vec<PutOutcome>, BlockAccessError> {
        let written = self.node.put_many_once(blocks).await.into_iter();
        written.map(|written| written.map(|_| PutOutcome::Created).map_err(failed)).collect()
    }

    async fn get_blocks(&self, names: &[Multihash]) -> Result<Vec<Option<Block>>, BlockAccessError> {
        let found = self.node.get_many(names.to_vec(), Consistency::default()).await.map_err(failed)?;
        found.value.into_iter().map(|found| found.map_err(failed)).collect()
    }

    async fn has_blocks(&self, names: &[Multihash]) -> Result<Vec<bool>, BlockAccessError> {
        Ok(self.node.has_many(names, Consistency::default()).await.map_err(failed)?.value)
    }
}

fn failed(source: impl core::error::Error + Send + Sync + 'static) -> BlockAccessError {
    BlockAccessError::new("calling the node", source)
}

const NODE_PAUSE_MAX: Duration = Duration::from_secs(2);
const LOOKS: usize = 8;
const PAUSE_MILLIS_MAX: usize = 1_000;
