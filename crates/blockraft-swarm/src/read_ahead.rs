//! Reads ahead for one fetch by downloading CAR files from one gateway.
//!
//! When the fetch wants a child of a block that was fetched on its own, the download of that block's CAR file begins. A
//! block in the file is accepted only if a verified block links to it, and is passed on only when the fetch wants it.
//! No want depends on a file: if the file stalls or ends, the caller requests the single block.
//!
//! CAR files save a round trip per block. A fetch goes back to single blocks if a file is refused, is corrupt, stalls
//! for two seconds or has a block over 1 MiB, or if the files have mostly contained blocks that the node already has.

use core::hash::BuildHasher;
use core::sync::atomic::{AtomicI64, Ordering};
use core::time::Duration;
use std::collections::HashMap;
use std::hash::RandomState;
use std::sync::Arc;

use blockraft_blocks::{Block, Cid};
use blockraft_files::dag::car::{CarDecoder, CarItem, CarOptions, CarSection};
use blockraft_files::dag::links::{LinksLimits, links, stored};
use bytes::Bytes;
use futures::{Stream, StreamExt};
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore, oneshot};
use tokio::time::{Instant, sleep, timeout};

use crate::bitswap::wants::ReceivedBlock;

#[derive(Debug)]
pub(crate) struct CarReadAhead {
    /// For each linked block that the fetch hasn't received yet, the CAR download that should contain it.
    expected: Mutex<HashMap<BlockFingerprint, Arc<CarDownload>>>,
    keys: RandomState,
    /// How many more unneeded bytes the CAR downloads may deliver before no new ones are started, such as blocks that
    /// are already stored or that came from other sources.
    credit: AtomicI64,
    budget: Arc<Semaphore>,
}

/// A keyed hash of a multihash, which is much smaller than the multihash.
type BlockFingerprint = u64;

#[derive(Debug)]
pub(crate) struct CarDownload {
    pub(crate) root: Cid,
    state: Mutex<DownloadState>,
    taken: Notify,
}

#[derive(Debug, Default)]
struct DownloadState {
    has_begun: bool,
    /// When the download last made progress; `None` unless it is running.
    moved: Option<Instant>,
    wants: HashMap<BlockFingerprint, oneshot::Sender<ReceivedBlock>>,
    /// The blocks that arrived before the fetch wanted them. `early_bytes` is their total [weight].
    early: HashMap<BlockFingerprint, Block>,
    early_bytes: usize,
}

impl CarReadAhead {
    pub(crate) fn new(budget: Arc<Semaphore>) -> Self {
        Self { expected: Mutex::default(), keys: RandomState::new(), credit: AtomicI64::new(FIRST_CREDIT), budget }
    }

    /// Gets a block from a CAR download, or else by awaiting `alone`, which requests the single block. `begin` tries to
    /// spawn [`read`](Self::read) for a download, and returns whether it did.
    pub(crate) async fn get<E>(
        &self,
        cid: &Cid,
        begin: impl FnOnce(Arc<CarDownload>) -> bool,
        alone: impl Future<Output = Result<ReceivedBlock, E>>,
    ) -> Result<ReceivedBlock, E> {
        let key = self.key(cid);
        let alone = async {
            let received = alone.await?;
            let file = CarDownload { root: cid.clone(), state: Mutex::default(), taken: Notify::new() };
            self.expect_links(cid, &received.block, &Arc::new(file));
            Ok(received)
        };
        let Some(file) = self.expected.lock().get(&key).cloned() else { return alone.await };
        let may_begin = self.credit.load(Ordering::Relaxed) > 0;
        let (want, arrival) = oneshot::channel();
        let received = match file.want(key, want, || may_begin && begin(Arc::clone(&file))) {
            Some(block) => Ok(self.credited(self.with_permit(block).await)),
            None => tokio::select! {
                biased;
                Ok(received) = arrival => Ok(self.credited(received)),
                received = async { file.stalled().await; alone.await } => received,
            },
        };
        file.state.lock().wants.remove(&key);
        self.expected.lock().remove(&key);
        received
    }

    /// Reads a CAR file until its end or the first error. Then keeps the buffered blocks for as long as the fetch
    /// continues to take them.
    pub(crate) async fn read(&self, file: &Arc<CarDownload>, body: impl Stream<Item = Bytes> + Unpin) {
        let mut blocks = 0;
        self.decode(file, body, &mut blocks).await;
        if blocks == 0 {
            self.credit.fetch_sub(FIRST_CREDIT / FAILURES_MAX, Ordering::Relaxed);
        }
        file.state.lock().moved = None;
        file.drained_below(1).await;
        *file.state.lock() = DownloadState { has_begun: true, ..DownloadState::default() };
    }

    async fn decode(
        &self,
        file: &Arc<CarDownload>,
        mut body: impl Stream<Item = Bytes> + Unpin,
        blocks: &mut u64,
    ) -> Option<()> {
        let mut decoder = CarDecoder::new(CarOptions { block_bytes_max: BLOCK_BYTES_MAX, ..CarOptions::default() });
        let mut in_vain = 0_usize;
        while in_vain <= WASTED_BYTES_MAX {
            let part = timeout(IDLE_TIME_MAX, body.next()).await.ok()??;
            file.state.lock().moved = Some(Instant::now());
            self.credit.fetch_sub(part.len() as i64, Ordering::Relaxed);
            in_vain += part.len();
            decoder.push(part);
            while let Some(item) = decoder.next_item().ok()? {
                let CarItem::Section(CarSection { cid, bytes, .. }) = item else { continue };
                let key = self.key(&cid);
                let is_expected = self.expected.lock().get(&key).is_some_and(|of| Arc::ptr_eq(of, file));
                if !is_expected || file.state.lock().early.contains_key(&key) {
                    continue;
                }
                // Copy the block's bytes, because a slice would keep the whole HTTP chunk in memory.
                let block = Block::for_cid(&cid, bytes.to_vec()).ok()?;
                (in_vain, *blocks) = (in_vain.saturating_sub(weight(&block)), *blocks + 1);
                self.expect_links(&cid, &block, file);
                if !file.deliver(key, self.with_permit(block).await) {
                    self.expected.lock().remove(&key);
                }
                file.drained_below(EARLY_BYTES_MAX).await?;
            }
        }
        None
    }

    fn expect_links(&self, cid: &Cid, block: &Block, file: &Arc<CarDownload>) {
        let limits = LinksLimits::default();
        let links = links(cid.codec(), block.bytes(), limits).and_then(|links| stored(links, limits));
        let mut expected = self.expected.lock();
        for key in links.iter().flatten().take(EXPECTED_MAX / 2).map(|link| self.key(link)) {
            if expected.len() >= EXPECTED_MAX {
                // Shrink the map to at most half of its limit, since links to blocks that the fetch never wants would
                // otherwise pile up.
                let mut quota = 0..EXPECTED_MAX / 2;
                expected.retain(|key, of| (Arc::ptr_eq(of, file) || of.brings(*key)) && quota.next().is_some());
            }
            if !expected.get(&key).is_some_and(|of| of.brings(key)) {
                expected.insert(key, Arc::clone(file));
            }
        }
    }

    async fn with_permit(&self, block: Block) -> ReceivedBlock {
        let budget = Arc::clone(&self.budget).acquire_many_owned(block.bytes().len() as u32).await; // about 1 MiB at most
        ReceivedBlock { block, permit: budget.ok().map(Arc::new) }
    }

    /// Increases `credit` for a block that the fetch wanted: by the block's size, plus half as much as an allowance for
    /// unneeded bytes.
    fn credited(&self, received: ReceivedBlock) -> ReceivedBlock {
        self.credit.fetch_add(weight(&received.block) as i64 * 3 / 2, Ordering::Relaxed);
        received
    }

    fn key(&self, cid: &Cid) -> BlockFingerprint {
        self.keys.hash_one(cid.multihash())
    }
}

impl CarDownload {
    /// Returns the block if it arrived early, and otherwise registers a want for it.
    fn want(
        &self,
        key: BlockFingerprint,
        want: oneshot::Sender<ReceivedBlock>,
        begin: impl FnOnce() -> bool,
    ) -> Option<Block> {
        let mut state = self.state.lock();
        if !state.has_begun && begin() {
            state.has_begun = true;
            state.moved = Some(Instant::now());
        }
        let Some(block) = state.early.remove(&key) else {
            state.wants.insert(key, want);
            return None;
        };
        state.early_bytes -= weight(&block);
        state.moved = state.moved.map(|_| Instant::now());
        self.taken.notify_one();
        Some(block)
    }

    /// Passes a block to its want, or buffers it if there is none yet. Returns whether it was buffered.
    fn deliver(&self, key: BlockFingerprint, received: ReceivedBlock) -> bool {
        let mut state = self.state.lock();
        if let Some(want) = state.wants.remove(&key) {
            let _came_from_elsewhere = want.send(received);
            return false;
        }
        state.early_bytes += weight(&received.block);
        state.early.insert(key, received.block);
        true
    }

    fn brings(&self, key: BlockFingerprint) -> bool {
        let state = self.state.lock();
        state.moved.is_some() || state.early.contains_key(&key)
    }

    /// Resolves when waiting for the CAR download is pointless: it isn't running, has stalled, or its buffer is full of
    /// blocks that aren't wanted yet.
    async fn stalled(&self) {
        let flows = || {
            let state = self.state.lock();
            let stall_timeout = if state.early_bytes < EARLY_BYTES_MAX { STALL_TIMEOUT } else { POLL_PERIOD };
            state.moved.is_some_and(|moved| moved.elapsed() < stall_timeout)
        };
        // Once the download has begun, wait for at least one poll period even if its buffer is full: the wants that
        // drain the buffer may follow right after this one.
        let mut waits = self.state.lock().moved.is_some();
        while waits {
            sleep(POLL_PERIOD).await;
            waits = flows();
        }
    }

    /// Waits until fewer than `bytes` are buffered. Returns `None` if the fetch has stopped taking blocks.
    async fn drained_below(&self, bytes: usize) -> Option<()> {
        while bytes <= self.state.lock().early_bytes {
            timeout(IDLE_TIME_MAX, self.taken.notified()).await.ok()?;
        }
        Some(())
    }
}

/// The approximate size of a block, in a file and in memory.
fn weight(block: &Block) -> usize {
    block.bytes().len() + 128
}

/// The maximum size of a block in a CAR file. A larger block aborts the download.
const BLOCK_BYTES_MAX: usize = 1 << 20;

const EARLY_BYTES_MAX: usize = 1 << 20;

/// The maximum number of bytes in one CAR download that don't belong to expected blocks. The root block and a partially
/// received block count towards it.
const WASTED_BYTES_MAX: usize = 2 << 20;

const FIRST_CREDIT: i64 = 4 << 20;

/// The number of CAR downloads that may deliver no block at all before the fetch's initial allowance for wasted bytes,
/// `FIRST_CREDIT`, is used up. This stops the attempts at gateways that don't serve CAR files.
const FAILURES_MAX: i64 = 4;

const EXPECTED_MAX: usize = 50_000;

const STALL_TIMEOUT: Duration = Duration::from_secs(2);

const POLL_PERIOD: Duration = Duration::from_millis(50);

const IDLE_TIME_MAX: Duration = Duration::from_secs(10);
