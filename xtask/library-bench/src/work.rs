//! Executes a request at a member, verifies the results, and times the calls.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use blockraft::blobs::{Blobs, Condition};
use blockraft::blocks::{BlockNode, BlocksWithState, DefaultStore, StateNode};
use blockraft::{NodeId, RaftNode};
use futures::{TryStreamExt, stream};
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use tokio::task::JoinSet;

use crate::inputs::{Inputs, raw_cid};
use crate::logic::{Command, Logic, Reply, version_of};
use crate::request::{CLIENTS, Items, Request};

#[derive(Clone)]
pub(crate) struct Worker {
    pub(crate) id: NodeId,
    pub(crate) node: RaftNode<BlocksWithState<Logic, DefaultStore>>,
    pub(crate) blobs: Blobs,
    pub(crate) inputs: Inputs,
}

impl Worker {
    pub(crate) async fn execute(&self, request: Request) -> Result<Duration> {
        let node = &self.node;
        let begun = Instant::now();
        match request {
            Request::Ping => {}
            Request::Read => node.wait_for(|_| Some(())).await?,
            Request::Settle => node.wait_for(|app| (app.blocks().missing_blocks()? == 0).then_some(())).await?,
            Request::Lead => node.transfer_leadership(self.id).await?,
            Request::Snapshot => node.snapshot().await.map(drop)?,
            Request::AddMember { id, address } => node.add_member(NodeId(id), address).await?,
            Request::Backup { path } => node.backup(path).await.map(drop)?,
            Request::CompareReplicas => {
                let comparison = node.compare_replicas().await?;
                ensure!(comparison.all_equal(), "the replicas differ: {comparison:?}");
            }
            Request::PutMany { blocks } => return self.put_many(blocks).await,
            Request::GetMany { blocks } => return self.get_many(blocks).await,
            Request::ListBlocks { blocks } => return self.list_blocks(blocks).await,
            Request::DeleteMany { blocks } => return self.delete_many(blocks).await,
            Request::Adopt { blocks } => return self.adopt(blocks).await,
            Request::FillKeys { keys } => self.fill_keys(keys).await?,
            Request::UpdateKeys { keys, commands } => return self.update_keys(keys, commands).await,
            Request::ScanKeys { keys } => self.scan_keys(keys).await?,
            Request::PutBlocks(items) => self.put_blocks(items).await?,
            Request::GetBlocks(items) => return self.get_blocks(items).await,
            Request::PutBlobs(items) => self.put_blobs(items).await?,
            Request::GetBlobs(items) => self.get_blobs(items).await?,
            Request::Upload { bytes } => self.upload(bytes).await?,
            Request::Download { bytes } => self.download(bytes).await?,
            Request::GetRanges { bytes, ranges } => self.get_ranges(bytes, ranges).await?,
        }
        Ok(begun.elapsed())
    }

    async fn put_many(&self, count: u64) -> Result<Duration> {
        let inputs = self.inputs;
        let blocks = (0..).zip(inputs.mixed_cids(count)).map(|(number, cid)| (cid, inputs.mixed_block(number)));
        let (added, time) = timed(self.node.put_many(blocks)).await?;
        ensure!(added as u64 == count, "{added} of {count} blocks were new");
        Ok(time)
    }

    /// In a random order, and in parts that fit into memory.
    async fn get_many(&self, count: u64) -> Result<Duration> {
        let mut blocks = Vec::from_iter((0..).zip(self.inputs.mixed_cids(count)));
        blocks.shuffle(&mut StdRng::seed_from_u64(self.inputs.seed));
        let mut total = Duration::ZERO;
        for part in blocks.chunks(GET_MANY_BLOCKS) {
            let cids = Vec::from_iter(part.iter().map(|(_, cid)| *cid));
            let (found, time) = timed(self.node.get_many(&cids)).await?;
            let expected = part.iter().map(|(number, _)| Some(self.inputs.mixed_block(*number)));
            ensure!(found.into_iter().eq(expected), "a block is absent or wrong");
            total += time;
        }
        Ok(total)
    }

    async fn list_blocks(&self, count: u64) -> Result<Duration> {
        let (mut listed, time) = timed(self.node.read_blocking(|app| Vec::from_iter(app.blocks().list(None)))).await?;
        let mut expected = self.inputs.mixed_cids(count);
        listed.sort_unstable();
        expected.sort_unstable();
        ensure!(listed == expected, "the {} listed blocks aren't the {count} expected ones", listed.len());
        Ok(time)
    }

    async fn delete_many(&self, count: u64) -> Result<Duration> {
        let (deleted, time) = timed(self.node.delete_many(self.inputs.mixed_cids(count))).await?;
        ensure!(deleted as u64 == count, "{deleted} of {count} blocks were deleted");
        Ok(time)
    }

    async fn adopt(&self, count: u64) -> Result<Duration> {
        let (outcome, time) = timed(self.node.adopt(self.inputs.mixed_cids(count).into_iter().map(Ok))).await?;
        ensure!(outcome.added as u64 == count && outcome.lost == 0, "expected {count} new blocks: {outcome:?}");
        Ok(time)
    }

    async fn fill_keys(&self, keys: u64) -> Result<()> {
        for numbers in parts(keys, FILL_KEYS) {
            self.node.execute(Command::Fill { seed: self.inputs.seed, numbers }).await?;
        }
        Ok(())
    }

    async fn update_keys(&self, keys: u64, commands: u32) -> Result<Duration> {
        let inputs = self.inputs;
        let read_key = move |step: u64| inputs.key(inputs.random(2 * step) % keys);
        let written_key = move |step: u64| inputs.key(inputs.random(2 * step + 1) % keys);
        let updates = self.share(commands.into(), move |worker, step| async move {
            let read = read_key(step);
            let command = Command::Update { read: read.clone(), write: written_key(step), version: step as u32 + 1 };
            let Reply::Found(Some(value)) = worker.node.execute(command).await? else { bail!("{read} is absent") };
            version_of(read.as_bytes(), &value).map(drop).with_context(|| format!("{read} has a wrong value"))
        });
        let ((), time) = timed(updates).await?;
        let sample = (0..commands.into()).step_by(100).map(written_key);
        let is_updated = |key: &String, value: Vec<u8>| version_of(key.as_bytes(), &value).is_some_and(|it| it > 0);
        let stale = self.node.read_blocking(move |app| {
            sample.into_iter().find(|key| !app.state().get(key).is_some_and(|value| is_updated(key, value)))
        });
        stale.await?.map_or(Ok(time), |key| bail!("the update of {key} is lost"))
    }

    async fn scan_keys(&self, keys: u64) -> Result<()> {
        let scan = self.node.read_blocking(|app| {
            let mut previous = Vec::new();
            app.state().scan("").try_fold(0, |count, (key, value)| {
                let is_right = key > previous && version_of(&key, &value).is_some();
                previous = key;
                is_right.then_some(count + 1)
            })
        });
        let count: u64 = scan.await?.context("the scan returned a wrong value or a wrong order")?;
        ensure!(count == keys, "the scan returned {count} of {keys} keys");
        Ok(())
    }

    async fn put_blocks(&self, Items { count, bytes }: Items) -> Result<()> {
        let put = move |worker: Arc<Self>, number| async move {
            Ok(worker.node.put(worker.inputs.content(number, 0..bytes)).await.map(drop)?)
        };
        self.share(count, put).await?;
        let listed = self.node.read(|app| app.blocks().count()).await?;
        ensure!(listed as u64 == count, "{listed} of {count} blocks are listed");
        Ok(())
    }

    async fn get_blocks(&self, Items { count, bytes }: Items) -> Result<Duration> {
        let cids = Arc::<[_]>::from_iter((0..count).map(|number| raw_cid(&self.inputs.content(number, 0..bytes))));
        let gets = self.share(count, move |worker, step| {
            let number = worker.inputs.random(step) % count;
            let cid = cids[number as usize];
            async move {
                let found = worker.node.get(&cid).await?;
                ensure!(found == Some(worker.inputs.content(number, 0..bytes)), "{cid} is absent or wrong");
                Ok(())
            }
        });
        Ok(timed(gets).await?.1)
    }

    async fn put_blobs(&self, Items { count, bytes }: Items) -> Result<()> {
        let put = move |worker: Arc<Self>, number| async move {
            let content = worker.inputs.content(number, 0..bytes);
            Ok(worker.blobs.put(&worker.inputs.key(number), content, Condition::Always).await.map(drop)?)
        };
        self.share(count, put).await?;
        let stored = self.blobs.usage().await?.blobs;
        ensure!(stored == count, "{stored} of {count} blobs are stored");
        Ok(())
    }

    async fn get_blobs(&self, Items { count, bytes }: Items) -> Result<()> {
        let get = move |worker: Arc<Self>, step| async move {
            let number = worker.inputs.random(step) % count;
            let found = worker.blobs.get(&worker.inputs.key(number)).await?.bytes().await?;
            ensure!(found == worker.inputs.content(number, 0..bytes), "blob {number} is wrong");
            Ok(())
        };
        self.share(count, get).await
    }

    async fn upload(&self, bytes: u64) -> Result<()> {
        let pieces = parts(bytes, PIECE_BYTES).map(|range| io::Result::Ok(self.inputs.content(0, range)));
        let size = self.blobs.put_stream(UPLOAD, stream::iter(pieces), Condition::Always).await?.size;
        ensure!(size == bytes, "{size} of {bytes} bytes were uploaded");
        Ok(())
    }

    async fn download(&self, bytes: u64) -> Result<()> {
        let mut download = self.blobs.get(UPLOAD).await?;
        let mut offset = 0;
        while let Some(piece) = download.try_next().await? {
            let end = offset + piece.len() as u64;
            ensure!(piece == self.inputs.content(0, offset..end), "the download is wrong after {offset} bytes");
            offset = end;
        }
        ensure!(offset == bytes, "{offset} of {bytes} bytes were downloaded");
        Ok(())
    }

    /// Like pages of a database, the ranges start at multiples of their length.
    async fn get_ranges(&self, bytes: u64, ranges: Items) -> Result<()> {
        let get = move |worker: Arc<Self>, step| async move {
            let start = worker.inputs.random(step) % (bytes / ranges.bytes) * ranges.bytes;
            let range = start..start + ranges.bytes;
            let found = worker.blobs.get_range(UPLOAD, range.clone()).await?.bytes().await?;
            ensure!(found == worker.inputs.content(0, range), "the range at {start} is wrong");
            Ok(())
        };
        self.share(ranges.count, get).await
    }

    /// The clients make `count` numbered calls together, each one call at a time. A failed call isn't repeated.
    async fn share<F: Future<Output = Result<()>> + Send + 'static>(
        &self,
        count: u64,
        call: impl Fn(Arc<Self>, u64) -> F + Clone + Send + 'static,
    ) -> Result<()> {
        let next = Arc::new(AtomicU64::new(0));
        let mut clients = JoinSet::new();
        for _ in 0..CLIENTS {
            let worker = Arc::new(self.clone());
            let next = Arc::clone(&next);
            let call = call.clone();
            clients.spawn(async move {
                loop {
                    let number = next.fetch_add(1, Ordering::Relaxed);
                    if number >= count {
                        return anyhow::Ok(());
                    }
                    call(Arc::clone(&worker), number).await?;
                }
            });
        }
        while let Some(ended) = clients.join_next().await {
            ended??;
        }
        Ok(())
    }
}

async fn timed<T, E>(call: impl Future<Output = Result<T, E>>) -> Result<(T, Duration), E> {
    let begun = Instant::now();
    Ok((call.await?, begun.elapsed()))
}

/// Splits `0..total` into ranges of at most `length`.
pub(crate) fn parts(total: u64, length: u64) -> impl Iterator<Item = Range<u64>> {
    (0..total).step_by(length as usize).map(move |start| start..total.min(start + length))
}

const GET_MANY_BLOCKS: usize = 5_000;
const FILL_KEYS: u64 = 2_000;
/// The pieces of the upload, as they might come from a socket.
const PIECE_BYTES: u64 = 64 << 10;
const UPLOAD: &str = "upload";
