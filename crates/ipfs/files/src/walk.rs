//! The blocks of a DAG as a stream, depth first.

use std::sync::Arc;
use std::task::Poll;
use std::{io, mem};

use blockraft_blocks::{Block, Cid, Multihash};
use futures::future::BoxFuture;
use futures::stream::{BoxStream, FuturesUnordered};
use futures::{FutureExt, Stream, StreamExt, poll, stream};
use thiserror::Error;
use tokio::time::Instant;

use crate::access::{BlockAccess, BlockAccessError};
use crate::cid_map::CidMap;
use crate::dag::walk::{DagWalk, DuplicatePolicy, VisitedBlock, WalkError, WalkOptions};
use crate::decoding::{decode_offloaded, decoding_cost};
use crate::link_stack::LinkStack;
use crate::memory_budget::MemoryReservation;

/// Why a walk ended early.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum DagVisitError {
    /// Blocks can't be read.
    #[error(transparent)]
    Access(#[from] BlockAccessError),
    /// A block's links can't be read, or the walk exceeded one of its limits.
    #[error(transparent)]
    Walk(#[from] WalkError),
    /// An I/O error occurred in the temporary files that hold the visited blocks and the pending links of a large DAG.
    #[error("recording the state of the DAG traversal")]
    Record(#[source] Arc<io::Error>),
}

fn record_failed(error: io::Error) -> DagVisitError {
    DagVisitError::Record(Arc::new(error))
}

/// Visits all blocks reachable from `roots`, in the order of the links. Blocks are fetched ahead, within the limits of
/// `options`.
pub fn visits<'a, A: BlockAccess + Clone + 'a>(
    access: A,
    roots: Vec<Cid>,
    options: WalkOptions,
) -> impl Stream<Item = Result<VisitedBlock, DagVisitError>> + Send + Unpin + 'a {
    let next = |visits: Option<WalkDriver<'a, A>>| async move {
        let mut visits = visits?;
        match visits.next().await {
            Ok(visit) => Some((Ok(visit?), Some(visits))),
            Err(error) => Some((Err(error), None)),
        }
    };
    Box::pin(stream::unfold(Some(WalkDriver::new(access, DagWalk::new(roots, options))), next).fuse())
}

/// As [`visits`], but spills the traversal state to temporary files. Visits don't include their links, and the caller
/// must charge their blocks to the memory budget. Between two visits, the budget may reclaim prefetched blocks.
#[doc(hidden)]
pub fn visits_large<A: BlockAccess + Clone + 'static>(
    access: A,
    roots: Vec<Cid>,
    options: WalkOptions,
) -> impl Stream<Item = Result<VisitedBlock, DagVisitError>> + Send + Unpin + 'static {
    parking(access, DagWalk::new(roots, options), options.repeats)
}

pub(crate) fn parking<A: BlockAccess + Clone + 'static>(
    access: A,
    walk: DagWalk,
    repeats: DuplicatePolicy,
) -> BoxStream<'static, Result<VisitedBlock, DagVisitError>> {
    let seen = (repeats == DuplicatePolicy::Skipped).then(|| CidMap::new(&access.memory_budget()));
    let park = |mut visits: WalkDriver<'static, A>| {
        visits.memory.resize(visits.walk.memory_bytes());
        let budget = visits.access.memory_budget();
        budget.park(visits, Instant::now(), WalkDriver::release)
    };
    let first = Some((park(WalkDriver::new(access, walk).spilling()), seen));
    let visits = stream::unfold(first, move |state| async move {
        let (parked, mut seen) = state?;
        let mut visits = parked.resume();
        let next = match &mut seen {
            Some(seen) => visits.next_new(seen).await,
            None => visits.next().await,
        };
        match next {
            Ok(visit) => Some((Ok(visit?), Some((park(visits), seen)))),
            Err(error) => Some((Err(error), None)),
        }
    });
    visits.fuse().boxed()
}

/// The CIDs that [`export_large`](crate::export_large) has written, for example in a temporary file.
///
/// It is called from the export's async task for every block, so calls must return quickly.
pub trait ExportedCidSet: Send {
    /// Adds a CID, and returns whether it is new. It must never report a new CID as already present.
    ///
    /// # Errors
    ///
    /// Any error ends the export.
    fn insert(&mut self, cid: &Cid) -> io::Result<bool>;
}

impl ExportedCidSet for CidMap {
    fn insert(&mut self, cid: &Cid) -> io::Result<bool> {
        self.add(cid)
    }
}

/// Drives a `DagWalk` by fetching the blocks that it requests.
pub(crate) struct WalkDriver<'a, A> {
    access: A,
    walk: DagWalk,
    fetching: FuturesUnordered<BoxFuture<'a, FetchResult>>,
    /// Pending links that were spilled out of `walk`, to be visited after its own; `None` if spilling is disabled.
    spilled: Option<LinkStack>,
    /// The number of visits since the walk's in-memory set of visited CIDs was last cleared.
    remembered: usize,
    /// The estimated block size in bytes, used to reserve memory for requests.
    block_bytes: usize,
    /// The number of upcoming visits that get no read-ahead, because the caller was slow.
    slow_visits: usize,
    /// The reservation for the memory used by `walk` and by the latest visit's block.
    memory: MemoryReservation,
}

type FetchResult = Result<(Vec<(Multihash, Option<Block>)>, MemoryReservation), BlockAccessError>;

impl<'a, A: BlockAccess + Clone + 'a> WalkDriver<'a, A> {
    pub(crate) fn new(access: A, walk: DagWalk) -> Self {
        let memory = access.memory_budget().charge(0);
        let fetching = FuturesUnordered::new();
        Self {
            access,
            walk,
            fetching,
            spilled: None,
            remembered: 0,
            block_bytes: BLOCK_BYTES_MIN,
            slow_visits: 0,
            memory,
        }
    }

    fn release(&mut self) {
        self.fetching = FuturesUnordered::new();
        self.walk.drop_blocks();
        self.memory.resize(self.walk.memory_bytes());
        self.slow_visits = SLOW_VISITS;
    }

    /// The number of bytes available for read-ahead; 0 while the caller is treated as slow.
    fn spare(&self) -> usize {
        if self.slow_visits == 0 { self.access.memory_budget().spare() } else { 0 }
    }

    /// Enables spilling: most pending links are kept in a temporary file, and visits are returned without their links.
    pub(crate) fn spilling(self) -> Self {
        Self { spilled: Some(LinkStack::default()), ..self }
    }

    pub(crate) async fn next(&mut self) -> Result<Option<VisitedBlock>, DagVisitError> {
        let visit = self.advance().await?;
        self.finish(visit).await
    }

    /// The next visit of a CID that isn't in `record` yet. `record` replaces the walk's own set of visited CIDs.
    pub(crate) async fn next_new(
        &mut self,
        record: &mut dyn ExportedCidSet,
    ) -> Result<Option<VisitedBlock>, DagVisitError> {
        loop {
            let visit = self.advance().await?;
            self.remembered += 1;
            if self.remembered == REMEMBERED_MAX {
                self.walk.forget();
                self.remembered = 0;
            }
            if let Some(VisitedBlock::Block { cid, links, .. }) = &visit
                && !record.insert(cid).map_err(record_failed)?
            {
                self.walk.prune(links);
                continue;
            }
            return self.finish(visit).await;
        }
    }

    async fn advance(&mut self) -> Result<Option<VisitedBlock>, DagVisitError> {
        loop {
            self.unspill().map_err(record_failed)?;
            // Requests make progress only when polled, so poll all of them to keep them running while the caller uses
            // the visits.
            while let Poll::Ready(Some(fetched)) = poll!(self.fetching.next()) {
                self.take(fetched)?;
            }
            let cost = self.walk.next_block().map_or(0, |(cid, block)| decoding_cost(cid.codec(), block.bytes()));
            let mut walk = mem::replace(&mut self.walk, DagWalk::new(Vec::new(), WalkOptions::default()));
            let (visit, walk) = decode_offloaded(cost, move || (walk.next_visit(), walk)).await;
            self.walk = walk;
            if let Some(visit) = visit? {
                return Ok(Some(visit));
            }
            if self.walk.is_done() {
                self.unspill().map_err(record_failed)?;
                if self.walk.is_done() {
                    return Ok(None);
                }
                continue;
            }
            self.memory.resize(self.walk.memory_bytes());
            // Wait for memory only if no request is in flight and the walk needs a block to continue. Prefetching never
            // waits.
            let budget = self.access.memory_budget();
            let is_stalled = self.fetching.is_empty() && self.spare() < self.block_bytes;
            let memory = if is_stalled { budget.reserve(self.block_bytes).await } else { budget.charge(0) };
            self.ask(memory);
            if let Some(fetched) = self.fetching.next().await {
                self.take(fetched)?;
            }
        }
    }

    /// Completes a visit: spills pending links if there are too many, and reserves the memory that stays in use until
    /// the next call.
    async fn finish(&mut self, mut visit: Option<VisitedBlock>) -> Result<Option<VisitedBlock>, DagVisitError> {
        self.slow_visits = self.slow_visits.saturating_sub(1);
        let mut visit_bytes = 0;
        if let Some(VisitedBlock::Block { block, links, .. }) = &mut visit {
            visit_bytes = block.bytes().len();
            if self.spilled.is_some() {
                *links = Vec::new();
            }
        }
        let pending = self.walk.pending_links();
        if let Some(mut spilled) = self.spilled.take_if(|_| pending > PENDING_MAX) {
            let mut links = self.walk.take_last(PENDING_MAX / 2);
            let spill =
                move || links.try_for_each(|(cid, depth)| spilled.push(&cid, &[], depth.into())).map(|()| spilled);
            self.spilled = Some(decode_offloaded(pending * size_of::<Cid>(), spill).await.map_err(record_failed)?);
        }
        self.memory.resize(self.walk.memory_bytes() + visit_bytes);
        Ok(visit)
    }

    /// Gives spilled links back to the walk before it runs out of blocks to fetch ahead.
    fn unspill(&mut self) -> io::Result<()> {
        let is_low = self.walk.pending_links() < PENDING_MAX / 16;
        let Some(spilled) = self.spilled.as_mut().filter(|_| is_low) else { return Ok(()) };
        let mut links = Vec::new();
        while links.len() < PENDING_MAX / 8
            && let Some((cid, _, depth)) = spilled.pop()?
        {
            links.push((cid, u32::try_from(depth).unwrap_or(u32::MAX)));
        }
        self.walk.append(links);
        Ok(())
    }

    fn take(&mut self, fetched: FetchResult) -> Result<(), BlockAccessError> {
        let (blocks, estimate) = fetched?;
        for (multihash, block) in blocks {
            match block {
                Some(block) => {
                    self.block_bytes = self.block_bytes.max(block.bytes().len());
                    self.walk.supply(block);
                }
                None => self.walk.mark_missing(multihash),
            }
        }
        self.memory.resize(self.walk.memory_bytes());
        drop(estimate);
        // Request more blocks when a response arrives, not after each visit, so that each request contains many blocks.
        let budget = self.access.memory_budget();
        if self.block_bytes <= self.spare() {
            self.ask(budget.charge(0));
        }
        Ok(())
    }

    /// Requests the walk's next block, and as many more as the spare memory of the budget allows. `memory` is already
    /// reserved for these blocks.
    fn ask(&mut self, mut memory: MemoryReservation) {
        let spare_blocks = self.spare() / self.block_bytes;
        for names in self.walk.wanted_up_to(spare_blocks).chunks(REQUEST_BLOCKS_MAX) {
            let access = self.access.clone();
            let names = names.to_vec();
            let estimate = memory.split(names.len() * self.block_bytes);
            let fetching = async move {
                let blocks = access.get_blocks(&names).await?;
                Ok((names.into_iter().zip(blocks).collect(), estimate))
            };
            self.fetching.push(fetching.boxed());
        }
    }
}

/// The number of visits without read-ahead after the budget has reclaimed a walk's blocks.
const SLOW_VISITS: usize = 32;

/// The maximum number of blocks fetched in one request.
const REQUEST_BLOCKS_MAX: usize = 16;

/// The initial estimate of a block's size: one default chunk. The estimate grows to the largest block seen.
const BLOCK_BYTES_MIN: usize = 256 << 10;

/// The maximum number of visits kept in memory when the walk also has an [`ExportedCidSet`]. A link to a forgotten block
/// costs one more read.
const REMEMBERED_MAX: usize = 8_192;

/// The most pending links kept in memory when the walk also has a [`LinkStack`].
const PENDING_MAX: usize = 8_192;
