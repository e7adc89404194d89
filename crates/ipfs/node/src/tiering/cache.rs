//! A cache of the blocks that are being read from packs, or have just been read.
//!
//! Only requested blocks are fetched. Neighbouring blocks that are requested at about the same time share one bucket
//! request, which is cancelled once nobody holds a [`CacheClaim`] on its blocks.

use core::fmt;
use core::ops::Range;
use core::pin::pin;
use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Weak};

use blockraft_catalog::tiering::{CommandPosition, PackRecord};
use blockraft_node_core::tiering::{BucketPrefix, TieringError};
use bytes::Bytes;
use futures::FutureExt;
use futures::future::{Shared, join_all};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{Instant, sleep, timeout_at};

use crate::runtime;

pub(crate) struct BucketReadCache {
    state: Mutex<CacheState>,
    /// Limits the total size of the bucket requests in flight. One permit is one KiB.
    budget: Semaphore,
    /// Limits the total size of the blocks that are read ahead. One permit is one KiB.
    ahead: Arc<Semaphore>,
}

/// Keeps the request for a block running, and afterwards keeps the block's bytes in memory.
pub(crate) type CacheClaim = Arc<FetchedBytes>;

/// A shared future for a block's bytes, and for whether they were fetched by the bucket request of a neighbouring
/// block.
type FetchedBytes = Shared<oneshot::Receiver<Result<(Option<Bytes>, bool), TieringError>>>;

#[derive(Default)]
struct CacheState {
    /// The blocks that are being read or are cached, keyed by pack id and offset. A pack id is never reused, even after
    /// a detachment.
    claims: BTreeMap<(CommandPosition, u64), Weak<FetchedBytes>>,
    /// The length of `claims` after the last removal of dropped claims.
    swept: usize,
    /// Blocks that readers are waiting for, and for which no bucket request has been sent yet.
    gathered: Vec<RangeRequest>,
    /// The most recently read blocks, with their cost in bytes. They serve reads until the local copy is stored.
    recent: VecDeque<(CacheClaim, u64)>,
    recent_bytes: u64,
    /// When bytes last arrived from the bucket.
    moved_at: Option<Instant>,
    /// When a bucket request last exceeded `SLOW_REQUEST_THRESHOLD`.
    slow_at: Option<Instant>,
    /// The total bytes that the node had read from the bucket when the bucket became unresponsive.
    silent_at: Option<u64>,
    /// A request to an unresponsive bucket that outlives its reader. Its response marks the bucket as responsive again.
    probe: Option<CacheClaim>,
}

struct RangeRequest {
    prefix: BucketPrefix,
    pack: PackRecord,
    range: Range<u64>,
    reply: oneshot::Sender<Result<(Option<Bytes>, bool), TieringError>>,
}

impl Default for BucketReadCache {
    fn default() -> Self {
        let capacity = Semaphore::new(IN_FLIGHT_KIB_MAX as usize);
        let ahead = Arc::new(Semaphore::new(AHEAD_KIB_MAX));
        Self { state: Mutex::default(), budget: capacity, ahead }
    }
}

impl BucketReadCache {
    /// Returns the bytes of a block (`None` if the pack is missing or too short), and whether they were obtained
    /// without a new request.
    pub(crate) async fn read(
        self: &Arc<Self>,
        prefix: &BucketPrefix,
        pack: &PackRecord,
        range: Range<u64>,
    ) -> Result<(Option<Bytes>, bool), TieringError> {
        let cost = (range.end - range.start).max(RECENT_COST_MIN);
        let (claim, is_known) = {
            let mut state = self.state.lock();
            let (claim, wanted) = state.claim(prefix, pack, range);
            let is_known = wanted.is_none();
            if !is_known && state.gathered.is_empty() {
                runtime::spawn(Arc::clone(self).gather());
            }
            state.gathered.extend(wanted);
            if state.silent_at.is_some() && state.probe.as_ref().is_none_or(|probe| outcome(probe).is_some()) {
                state.probe = Some(Arc::clone(&claim));
            }
            (claim, is_known)
        };
        let stopping = |_| TieringError::Local("the node is stopping".into());
        let (bytes, is_shared) = FetchedBytes::clone(&claim).await.map_err(stopping)??;
        self.state.lock().remember(claim, cost);
        Ok((bytes, is_known || is_shared))
    }

    /// Drops a block from the cache, and reads it from the bucket again in a request of its own.
    pub(crate) async fn read_anew(
        &self,
        prefix: &BucketPrefix,
        pack: &PackRecord,
        range: Range<u64>,
    ) -> Result<Option<Bytes>, TieringError> {
        self.state.lock().claims.remove(&(pack.id, range.start));
        self.get(prefix, pack, range).await
    }

    /// Prefetches blocks that a reader will need soon, unless that would delay blocks that readers are waiting for now.
    pub(crate) fn read_ahead(
        self: &Arc<Self>,
        prefix: &BucketPrefix,
        blocks: Vec<(PackRecord, Range<u64>)>,
    ) -> Option<(Vec<CacheClaim>, OwnedSemaphorePermit)> {
        let mut state = self.state.lock();
        let is_slow = state.slow_at.is_some_and(|at| at.elapsed() < SLOW_FOR);
        if is_slow || (self.budget.available_permits() as u64) < IN_FLIGHT_KIB_MAX / 2 {
            return None;
        }
        let kib: u64 = blocks.iter().map(|(_, range)| ((range.end - range.start) >> 10).max(1)).sum();
        let capacity = Arc::clone(&self.ahead).try_acquire_many_owned(kib.try_into().ok()?).ok()?;
        let (claims, wanted): (_, Vec<_>) =
            blocks.into_iter().map(|(pack, range)| state.claim(prefix, &pack, range)).unzip();
        drop(state);
        self.request(wanted.into_iter().flatten().collect());
        Some((claims, capacity))
    }

    /// Waits for `work`, and returns `None` if the deadline `end` passes first. While blocks keep arriving, the wait is
    /// extended until `stall_timeout` after their last bytes.
    ///
    /// The bytes of all readers count, since a read may be queued behind others. The object store times out an
    /// individual stalled request.
    pub(crate) async fn while_moving<T>(
        &self,
        mut end: Instant,
        stall_timeout: Duration,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        let mut work = pin!(work);
        let begun = Instant::now();
        loop {
            if let Ok(done) = timeout_at(end, &mut work).await {
                return Some(done);
            }
            end = self.state.lock().moved_at.filter(|at| begun < *at && end < *at + stall_timeout)? + stall_timeout;
        }
    }

    /// Marks the bucket as unresponsive after a read timed out. `read_bytes` is the total that the node had read from
    /// the bucket by then.
    pub(crate) fn note_silence(&self, read_bytes: u64) {
        self.state.lock().silent_at = Some(read_bytes);
    }

    /// Whether the bucket has sent nothing since a [timeout](Self::note_silence).
    pub(crate) fn is_silent(&self, read_bytes: u64) -> bool {
        let mut state = self.state.lock();
        if state.silent_at != Some(read_bytes) {
            state.silent_at = None;
            state.probe = None;
        }
        state.silent_at.is_some()
    }

    /// Waits briefly to collect more blocks, and then requests them from the bucket. The blocks of one batch get here
    /// one by one, each after a check of the local disk.
    async fn gather(self: Arc<Self>) {
        for _ in 0..GATHER_PAUSES_MAX {
            let count = self.state.lock().gathered.len();
            sleep(GATHER_PAUSE).await;
            if count == self.state.lock().gathered.len() {
                break;
            }
        }
        let wanted = core::mem::take(&mut self.state.lock().gathered);
        self.request(wanted);
    }

    /// Starts one range request for each run of neighbouring blocks in a pack. The unwanted bytes between the blocks
    /// add at most an eighth to the size of the blocks and their headers.
    fn request(self: &Arc<Self>, mut wanted: Vec<RangeRequest>) {
        wanted.sort_by_key(|block| (block.pack.id, block.range.start));
        let allowance = |block: &RangeRequest| (block.range.end - block.range.start) * 9 / 8 + HEAD_BYTES_MAX;
        let mut wanted = wanted.into_iter().peekable();
        while let Some(first) = wanted.next() {
            let pack = first.pack.id;
            let start = first.range.start;
            let mut allowed = allowance(&first);
            let mut run = vec![first];
            while let Some(next) = wanted.next_if(|next| {
                next.pack.id == pack && next.range.end - start <= (allowed + allowance(next)).min(REQUEST_BYTES_MAX)
            }) {
                allowed += allowance(&next);
                run.push(next);
            }
            runtime::spawn(Arc::clone(self).fetch(run));
        }
    }

    async fn fetch(self: Arc<Self>, mut run: Vec<RangeRequest>) {
        let Some((first, last)) = run.first().zip(run.last()) else { return };
        let prefix = first.prefix.clone();
        let pack = first.pack;
        let start = first.range.start;
        let end = last.range.end;
        let read = tokio::select! {
            biased;
            _ = join_all(run.iter_mut().map(|block| block.reply.closed())) => return,
            read = self.get(&prefix, &pack, start..end) => read,
        };
        for RangeRequest { range, reply: response, .. } in run {
            let part = (range.start - start) as usize..(range.end - start) as usize;
            // Copy the block out of the response, so that it doesn't keep its neighbours' bytes in memory.
            let copy = |bytes: Bytes| bytes.get(part).map(Bytes::copy_from_slice);
            drop(response.send(read.clone().map(|bytes| (bytes.and_then(copy), start < range.start))));
        }
    }

    async fn get(
        &self,
        prefix: &BucketPrefix,
        pack: &PackRecord,
        range: Range<u64>,
    ) -> Result<Option<Bytes>, TieringError> {
        let begun = Instant::now();
        let kib = ((range.end - range.start) >> 10).clamp(REQUEST_KIB_MIN, IN_FLIGHT_KIB_MAX);
        let _permit = self.budget.acquire_many(kib as u32).await;
        let progress = |_: usize| {
            let mut state = self.state.lock();
            let now = Instant::now();
            state.moved_at = Some(now);
            if begun + SLOW_REQUEST_THRESHOLD < now {
                state.slow_at = Some(now);
            }
        };
        // Report progress at the end too, because some object stores report none while the read is running.
        Ok(prefix.read_pack(pack, range, &progress).await?.inspect(|bytes| progress(bytes.len())))
    }
}

impl fmt::Debug for BucketReadCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BucketReadCache").finish_non_exhaustive()
    }
}

impl CacheState {
    /// Returns a claim on a block, and the request to send if the block isn't already cached or being fetched. A failed
    /// fetch is never reused for a later reader.
    fn claim(
        &mut self,
        prefix: &BucketPrefix,
        pack: &PackRecord,
        range: Range<u64>,
    ) -> (CacheClaim, Option<RangeRequest>) {
        let key = (pack.id, range.start);
        if let Some(claim) = self.claims.get(&key).and_then(Weak::upgrade).filter(|it| outcome(it) != Some(false)) {
            return (claim, None);
        }
        if 2 * self.swept < self.claims.len() {
            self.claims.retain(|_, claim| claim.strong_count() > 0);
            self.swept = self.claims.len();
        }
        let (response, arrival) = oneshot::channel();
        let claim = Arc::new(arrival.shared());
        self.claims.insert(key, Arc::downgrade(&claim));
        (claim, Some(RangeRequest { prefix: prefix.clone(), pack: *pack, range, reply: response }))
    }

    fn remember(&mut self, claim: CacheClaim, cost: u64) {
        self.recent.push_back((claim, cost));
        self.recent_bytes += cost;
        while self.recent_bytes > RECENT_BYTES_MAX
            && let Some((_, cost)) = self.recent.pop_front()
        {
            self.recent_bytes -= cost;
        }
    }
}

/// Whether the fetch of a block has succeeded; `None` while the request is in flight.
fn outcome(arrival: &FetchedBytes) -> Option<bool> {
    arrival.clone().now_or_never().map(|arrived| matches!(arrived, Ok(Ok((Some(_), _)))))
}

const RECENT_BYTES_MAX: u64 = 32 << 20;

const RECENT_COST_MIN: u64 = 4 << 10;

const AHEAD_KIB_MAX: usize = 48 << 10;

const IN_FLIGHT_KIB_MAX: u64 = 48 << 10;

/// The minimum number of KiB that a bucket request is charged against `IN_FLIGHT_KIB_MAX`. It limits the requests in
/// flight to 96.
const REQUEST_KIB_MIN: u64 = 512;

/// The maximum size of one range request to the bucket: 8 MiB of blocks, plus their headers.
const REQUEST_BYTES_MAX: u64 = (8 << 20) + (64 << 10);

/// The maximum size of the header in front of a block in a pack.
const HEAD_BYTES_MAX: u64 = 80;

const GATHER_PAUSE: Duration = Duration::from_millis(1);

const GATHER_PAUSES_MAX: u32 = 4;

/// A bucket request that takes longer than this indicates a saturated link. Read-ahead is then suspended for
/// [`SLOW_FOR`].
const SLOW_REQUEST_THRESHOLD: Duration = Duration::from_secs(1);

const SLOW_FOR: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests;
