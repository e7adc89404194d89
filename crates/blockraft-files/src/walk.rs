//! The blocks of a graph as a stream, depth first.

use std::task::Poll;

use blockraft_blocks::{Block, Cid, Multihash};
use blockraft_graph::walk::{Visit, Walk, WalkError, WalkOptions};
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, Stream, StreamExt, poll, stream};
use thiserror::Error;

use crate::access::{AccessError, BlockAccess};

/// A walk that ended early.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum VisitError {
    /// Blocks can't be read.
    #[error(transparent)]
    Access(#[from] AccessError),
    /// A block without readable links, or a spent budget.
    #[error(transparent)]
    Walk(#[from] WalkError),
}

/// Visits all that `roots` lead to, in the order of the links. Blocks are fetched ahead, within the bounds of `options`.
pub fn visits<'a, A: BlockAccess + Clone + 'a>(
    access: A,
    roots: Vec<Cid>,
    options: WalkOptions,
) -> impl Stream<Item = Result<Visit, VisitError>> + Send + Unpin + 'a {
    let visits = Visits::new(access, Walk::new(roots, options));
    Box::pin(
        stream::unfold(Some(visits), |visits| async move {
            let mut visits = visits?;
            match visits.next().await {
                Ok(visit) => Some((Ok(visit?), Some(visits))),
                Err(error) => Some((Err(error), None)),
            }
        })
        .fuse(),
    )
}

/// A walk and its requests.
pub(crate) struct Visits<'a, A> {
    access: A,
    pub(crate) walk: Walk,
    fetching: FuturesUnordered<BoxFuture<'a, Fetched>>,
}

type Fetched = Result<Vec<(Multihash, Option<Block>)>, AccessError>;

impl<'a, A: BlockAccess + Clone + 'a> Visits<'a, A> {
    pub(crate) fn new(access: A, walk: Walk) -> Self {
        Self { access, walk, fetching: FuturesUnordered::new() }
    }

    pub(crate) async fn next(&mut self) -> Result<Option<Visit>, VisitError> {
        loop {
            // Requests move only when polled: all of them go on while the caller uses the visits.
            while let Poll::Ready(Some(fetched)) = poll!(self.fetching.next()) {
                self.take(fetched)?;
            }
            if let Some(visit) = self.walk.next_visit()? {
                return Ok(Some(visit));
            }
            if self.walk.is_done() {
                return Ok(None);
            }
            self.ask();
            if let Some(fetched) = self.fetching.next().await {
                self.take(fetched)?;
            }
        }
    }

    fn take(&mut self, fetched: Fetched) -> Result<(), AccessError> {
        for (multihash, block) in fetched? {
            match block {
                Some(block) => self.walk.supply(block),
                None => self.walk.lack(multihash),
            }
        }
        // Asking now, and not after each visit, keeps many blocks in each request.
        self.ask();
        Ok(())
    }

    fn ask(&mut self) {
        for names in self.walk.wanted().chunks(REQUEST_BLOCKS_MAX) {
            let (access, names) = (self.access.clone(), names.to_vec());
            let fetching = async move {
                let blocks = access.get_blocks(&names).await?;
                Ok(names.into_iter().zip(blocks).collect())
            };
            self.fetching.push(fetching.boxed());
        }
    }
}

/// The most blocks of a request.
const REQUEST_BLOCKS_MAX: usize = 16;
