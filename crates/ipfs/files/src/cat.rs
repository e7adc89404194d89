//! The bytes of a file as a stream, with blocks fetched ahead.

use std::collections::VecDeque;
use std::ops::Range;
use std::task::Poll;

use blockraft_blocks::{Block, Cid, Codec, Multihash};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{FutureExt, Stream, StreamExt, poll, stream};
use thiserror::Error;

use crate::access::BlockAccess;
use crate::dag::file::{FileReader, ReadFileError};
use crate::dag::step::Step;
use crate::fetch::{FetchError, fetch};
use crate::memory_budget::{MemoryBudget, MemoryReservation};

/// Why a file can't be read to the end. The bytes returned before the error are correct.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum CatError {
    /// A block is absent or unreadable.
    #[error(transparent)]
    Fetch(#[from] FetchError),
    /// The DAG isn't a valid file.
    #[error(transparent)]
    File(#[from] ReadFileError),
}

/// Reads `range` of the file `root`, up to the end of the file at most. `0..u64::MAX` reads all.
///
/// While the caller consumes one batch of blocks, the next batch is being fetched, so at most 32 blocks are in memory.
/// Later blocks of the range are [announced](BlockAccess::read_ahead).
pub fn cat<'a, A: BlockAccess + Clone + 'a>(
    access: A,
    root: Cid,
    range: Range<u64>,
) -> impl Stream<Item = Result<Bytes, CatError>> + Send + Unpin + 'a {
    cat_at(ConsumerReadRate::Fast, access, root, range)
}

/// How quickly the caller consumes the file's bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConsumerReadRate {
    Fast,
    /// The caller is slow, so blocks are fetched one at a time, without read-ahead.
    Slow,
}

pub(crate) fn cat_at<'a, A: BlockAccess + Clone + 'a>(
    read_rate: ConsumerReadRate,
    access: A,
    root: Cid,
    range: Range<u64>,
) -> impl Stream<Item = Result<Bytes, CatError>> + Send + Unpin + 'a {
    let reader = FileReader::new(root, range).with_blocks_ahead(BLOCKS_AHEAD);
    let ready = VecDeque::new();
    let announced = Vec::new();
    let budget = access.memory_budget();
    let held = budget.charge(0);
    let reading =
        CatState { access, read_rate, budget, held, reader, ready, fetching: None, announced, is_over: false };
    Box::pin(stream::unfold(reading, |mut reading| async move { Some((reading.next().await?, reading)) }).fuse())
}

struct CatState<'a, A> {
    access: A,
    read_rate: ConsumerReadRate,
    budget: MemoryBudget,
    /// The budget reservation for the memory that `reader` uses. Each piece in `ready` has its own reservation.
    held: MemoryReservation,
    reader: FileReader,
    /// The bytes that are ready for the caller, possibly followed by an error.
    ready: VecDeque<Result<Bytes, CatError>>,
    fetching: Option<FetchFuture<'a>>,
    /// Groups of blocks passed to `read_ahead`, each with the guard that keeps its prefetch alive.
    announced: Vec<(Vec<Multihash>, Box<dyn Send>)>,
    is_over: bool,
}

type FetchFuture<'a> = BoxFuture<'a, Result<(Vec<Block>, MemoryReservation), FetchError>>;

impl<'a, A: BlockAccess + Clone + 'a> CatState<'a, A> {
    async fn next(&mut self) -> Option<Result<Bytes, CatError>> {
        loop {
            if let Some(bytes) = self.ready.pop_front() {
                self.go_on_fetching().await;
                return Some(bytes);
            }
            if self.is_over {
                return None;
            }
            if let Some(fetching) = &mut self.fetching {
                let fetched = fetching.await;
                self.fetching = None;
                match fetched {
                    Ok((blocks, reservation)) => {
                        self.held.merge(reservation);
                        blocks.iter().for_each(|block| self.reader.give(block));
                    }
                    Err(error) => {
                        self.is_over = true;
                        return Some(Err(error.into()));
                    }
                }
            }
            self.read();
        }
    }

    /// Collects all bytes that are available, and begins to fetch the next blocks.
    fn read(&mut self) {
        let mut pieces = Vec::new();
        let next = loop {
            match self.reader.step() {
                Ok(Step::Ready(Some(bytes))) => pieces.push(bytes),
                Ok(Step::Ready(None)) => break Ok(None),
                Ok(Step::Need(cids)) => break Ok(Some(cids)),
                Err(error) => break Err(error),
            }
        };
        let kept = self.reader.held_bytes();
        let count = pieces.len();
        for (number, piece) in pieces.into_iter().enumerate() {
            // Even a short slice keeps its whole block in memory, so attach all of the remaining reservation to the
            // last piece.
            let unassigned = self.held.bytes().saturating_sub(kept);
            let bytes = if number + 1 == count { unassigned.max(piece.len()) } else { piece.len() };
            self.ready.push_back(Ok(self.held.split(bytes).attach(piece)));
        }
        self.held.resize(kept);
        match next {
            Ok(Some(cids)) => {
                // Announce the upcoming blocks for read-ahead only once some bytes are ready for the caller, so that
                // read-ahead doesn't delay the file's first bytes.
                if !self.ready.is_empty() && self.read_rate == ConsumerReadRate::Fast {
                    self.announce(&cids);
                }
                self.begin_fetching(cids);
            }
            Ok(None) => self.is_over = true,
            Err(error) => {
                self.ready.push_back(Err(error.into()));
                self.is_over = true;
            }
        }
    }

    /// Starts fetching as many of `cids` as fit in the budget's spare memory. If none fits, waits for enough memory for
    /// one block, but only once the caller has consumed all ready bytes.
    fn begin_fetching(&mut self, mut cids: Vec<Cid>) {
        let access = self.access.clone();
        let spare = self.budget.spare();
        let mut count = 0;
        let mut bytes = 0_usize;
        for cid in &cids {
            let Some(sum) = self.expected_bytes(cid).map(|expected| bytes.saturating_add(expected)) else { break };
            if spare < sum {
                break;
            }
            (count, bytes) = (count + 1, sum);
        }
        if let Some(mut reservation) =
            self.budget.try_reserve(bytes).filter(|_| count > 0 && self.read_rate == ConsumerReadRate::Fast)
        {
            cids.truncate(count);
            let fetching = async move {
                let (blocks, bytes) = fetch_sized(&access, &cids).await?;
                reservation.resize(bytes);
                Ok::<_, FetchError>((blocks, reservation))
            };
            self.fetching = Some(fetching.boxed());
        } else if self.ready.is_empty() {
            cids.truncate(1);
            let expected = cids.first().and_then(|cid| self.expected_bytes(cid)).unwrap_or(0).min(LEAF_BYTES_MAX);
            let budget = self.budget.clone();
            self.fetching = Some(async move { budget.load(expected, || fetch_sized(&access, &cids)).await }.boxed());
        }
    }

    /// Estimates a block's length from the size that its parent declares. Returns `None` for the root.
    fn expected_bytes(&self, cid: &Cid) -> Option<usize> {
        let size = self.reader.declared_size(cid)?.min(BLOCK_BYTES_MAX) as usize;
        Some(if cid.codec() == Codec::RAW || size <= LEAF_BYTES_MAX { size } else { BRANCH_BYTES })
    }

    /// Starts read-ahead for the blocks that follow the `needed` ones, and ends it for blocks that have been read.
    fn announce(&mut self, needed: &[Cid]) {
        let mut upcoming: Vec<Multihash> =
            self.reader.upcoming().take(BLOCKS_ANNOUNCED).filter_map(Cid::multihash).copied().collect();
        let is_due =
            |name: &Multihash| upcoming.contains(name) || needed.iter().any(|cid| cid.multihash() == Some(name));
        self.announced.retain(|(names, _)| names.iter().any(is_due));
        upcoming.retain(|name| !self.announced.iter().any(|(names, _)| names.contains(name)));
        for names in upcoming.chunks(BLOCKS_AHEAD) {
            self.announced.extend(self.access.read_ahead(names).map(|held| (names.to_vec(), held)));
        }
    }

    /// Polls the pending request, which makes progress only when polled.
    async fn go_on_fetching(&mut self) {
        if let Some(fetching) = &mut self.fetching
            && let Poll::Ready(fetched) = poll!(fetching)
        {
            self.fetching = Some(std::future::ready(fetched).boxed());
        }
    }
}

async fn fetch_sized<A: BlockAccess>(access: &A, cids: &[Cid]) -> Result<(Vec<Block>, usize), FetchError> {
    let blocks = fetch(access, cids).await?;
    let bytes = blocks.iter().map(|block| block.bytes().len()).sum();
    Ok((blocks, bytes))
}

/// The maximum assumed size of a leaf block, in bytes. A dag-pb node that covers more file bytes is treated as an inner
/// node. A reader never waits for more memory than this, whatever size a parent declares.
const LEAF_BYTES_MAX: usize = 2 << 20;

/// The upper limit for a block's estimated size. No node accepts larger blocks.
const BLOCK_BYTES_MAX: u64 = 64 << 20;

/// The estimated size in bytes of an inner node of a file's DAG: about that of the largest one in the usual layouts.
const BRANCH_BYTES: usize = 64 << 10;

/// The maximum number of blocks fetched in one request.
const BLOCKS_AHEAD: usize = 16;

const BLOCKS_ANNOUNCED: usize = 4 * BLOCKS_AHEAD;
