//! Putting blocks.

pub(crate) mod error;
mod partial_outcomes;

use blockraft_blocks::limits::BLOCK_BYTES_MAX;
use blockraft_blocks::{Block, Multihash};
use blockraft_protocol::client::{GiveUpReason, Operation, OperationResult, PutOutcome};
pub use error::PutError;
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, stream};
use tokio::time::Instant;

use crate::attempts::{LAST_RESPONSE_TIMEOUT, RetryState};
use crate::batches::{self, RequestWeight};
use crate::client::Client;
use crate::pool::{ClusterRequestError, RequestKind};
use crate::progress::BUCKET_DELAY_MAX;
use crate::put::partial_outcomes::{OUTCOME_QUERY_TIME, PartialPutOutcomes};
use crate::typed_request::SMALL_BYTES_MAX;
use crate::unavailable::{MemberFailureKind, Unavailable};
use crate::write_batcher::BatchedWriteKind;

/// What to do when the response to a put is lost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum UnknownOutcomePolicy {
    /// Repeat the put in the client's session, where each block is put once, until the outcome is known or the deadline
    /// has passed.
    ///
    /// If disks were full or a batch was partly applied, the client then tries to determine each block's outcome, or to
    /// make sure that the put can no longer be applied. Otherwise the call ends with [`PutError::Unknown`], and the put
    /// may still be carried out, until a later write of the same block by this client is done.
    #[default]
    Resolve,
    /// Put outside of any session, and return [`PutError::Unknown`].
    Surface,
}

impl Client {
    /// Puts a block; after success, the block is visible and durable on a quorum.
    ///
    /// The empty block is put like any other.
    ///
    /// Cancellation: the put may still be carried out, until a later write of the same block by this client is done.
    ///
    /// # Errors
    ///
    /// [`PutError`].
    pub async fn put(&self, block: Block) -> Result<PutOutcome, PutError> {
        self.put_with(block, UnknownOutcomePolicy::default()).await
    }

    /// Puts a block; `on_unknown` decides what happens when the response is lost.
    ///
    /// # Errors
    ///
    /// [`PutError`]; with [`UnknownOutcomePolicy::Resolve`], a lost response isn't an error if a later attempt gets a
    /// response.
    pub async fn put_with(&self, block: Block, on_unknown: UnknownOutcomePolicy) -> Result<PutOutcome, PutError> {
        let deadline = self.begin_write(&[*block.multihash()]).await.map_err(PutError::Unavailable)?;
        if on_unknown == UnknownOutcomePolicy::Resolve && block.bytes().len() <= SMALL_BYTES_MAX {
            return SMALL_PUTS.carry_out(self, block, deadline).await;
        }
        // Box this large future, so that it doesn't increase the size of every small put's future.
        let mut outcomes = Box::pin(self.put_batch(vec![block], on_unknown, deadline)).await;
        outcomes.pop().expect("a batch of one block has one outcome")
    }

    /// Puts blocks, many in each request, and returns the outcomes in the order given.
    ///
    /// A failed request affects only the blocks in its batch.
    pub async fn put_many(
        &self,
        blocks: Vec<Block>,
        on_unknown: UnknownOutcomePolicy,
    ) -> Vec<Result<PutOutcome, PutError>> {
        let weight = |block: &Block| RequestWeight {
            header_bytes: block.multihash().as_bytes().len(),
            body_bytes: block.bytes().len(),
        };
        let weights: Vec<_> = blocks.iter().map(weight).collect();
        let options = &self.pool.options;
        let batches = batches::cut(&weights, options.batch_bytes_max as usize).into_iter();
        let batches: Vec<_> = batches.map(|range| blocks.get(range).unwrap_or_default().to_vec()).collect();
        let names: Vec<Multihash> = blocks.iter().map(|block| *block.multihash()).collect();
        if let Err(unavailable) = self.begin_write(&names).await {
            return vec![Err(PutError::Unavailable(unavailable)); blocks.len()];
        }
        let putting = stream::iter(batches)
            .map(|batch| async { self.put_batch(batch, on_unknown, Instant::now() + options.request_time_max).await });
        putting.buffered(options.batches_max.max(1)).concat().await
    }

    /// Whether a put timed out only because it was queued behind other puts that are waiting for uploads to the bucket.
    async fn is_behind_paced_puts(&self, why: &Unavailable, started: Instant) -> bool {
        started.elapsed() < BUCKET_DELAY_MAX
            && why.members.iter().all(|member| matches!(member.failure, MemberFailureKind::Busy))
            && self.bucket_status_of(self.pool.current()).await.is_ok_and(|status| status.paces_puts)
    }

    fn put_batch(
        &self,
        mut blocks: Vec<Block>,
        on_unknown: UnknownOutcomePolicy,
        deadline: Instant,
    ) -> BoxFuture<'_, Vec<Result<PutOutcome, PutError>>> {
        Box::pin(async move {
            let mut outcomes: Vec<Option<Result<PutOutcome, PutError>>> = vec![None; blocks.len()];
            let mut pending: Vec<usize> = (0..blocks.len()).collect();
            refuse_oversized(&mut blocks, &mut pending, &mut outcomes);
            let mut attempts = RetryState::until(deadline);
            let started = Instant::now();
            for number in
                self.pool.already_present(&blocks, on_unknown == UnknownOutcomePolicy::Resolve).await.into_iter().rev()
            {
                blocks.remove(number);
                settle(&mut outcomes, pending.remove(number), Ok(PutOutcome::AlreadyPresent));
            }
            while !pending.is_empty() {
                let unverified = || blocks.iter().cloned().map(Into::into).collect();
                let response = match on_unknown {
                    UnknownOutcomePolicy::Resolve => {
                        let put_in = |request_id| Operation::PutInSession { request_id, blocks: unverified() };
                        let names: Vec<Multihash> = blocks.iter().map(|block| *block.multihash()).collect();
                        match self.pool.write_keeping_request_ids(&names, put_in, &mut attempts).await {
                            Err((ClusterRequestError::Unknown { node }, Some(begun)))
                                if (blocks.len() > 1 && attempts.was_told_unknown())
                                    || self.pool.full_since(started).is_some() =>
                            {
                                let each = Box::pin(PartialPutOutcomes::new(&self.pool, started).run(
                                    begun.request_id(),
                                    &blocks,
                                    node,
                                ))
                                .await;
                                pending
                                    .drain(..)
                                    .zip(each)
                                    .for_each(|(index, outcome)| settle(&mut outcomes, index, outcome));
                                break;
                            }
                            written => written.map_err(|(error, _)| error),
                        }
                    }
                    UnknownOutcomePolicy::Surface => {
                        self.pool.ask(&Operation::Put { blocks: unverified() }, RequestKind::Write, &mut attempts).await
                    }
                };
                match response.map(|response| response.result) {
                    Ok(OperationResult::Put { outcomes: done }) => {
                        for (index, outcome) in pending.drain(..).zip(done) {
                            settle(&mut outcomes, index, Ok(outcome));
                        }
                    }
                    Ok(_) => unreachable!("the pool returns only responses that match the request type"),
                    Err(ClusterRequestError::Unavailable(why))
                        if Box::pin(self.is_behind_paced_puts(&why, started)).await =>
                    {
                        attempts = self.pool.attempts();
                    }
                    Err(error) => {
                        // If the refusal is about one specific block, fail only that block and retry the others.
                        let named = match &error {
                            ClusterRequestError::Refused {
                                reason: GiveUpReason::BlockTooLong { number, .. }, ..
                            }
                            | ClusterRequestError::Refused { reason: GiveUpReason::HashMismatch { number }, .. } => {
                                Some(*number as usize).filter(|&number| number < pending.len())
                            }
                            _ => None,
                        };
                        match named {
                            Some(number) => {
                                let index = pending.remove(number);
                                let block = blocks.remove(number);
                                settle(&mut outcomes, index, Err(put_error(error, &block)));
                            }
                            None => {
                                for (index, block) in pending.drain(..).zip(&blocks) {
                                    settle(&mut outcomes, index, Err(put_error(error.clone(), block)));
                                }
                            }
                        }
                    }
                }
            }
            let outcomes: Vec<_> = outcomes.into_iter().flatten().collect();
            let was_there = |outcome: &&Result<PutOutcome, PutError>| matches!(outcome, Ok(PutOutcome::AlreadyPresent));
            self.pool.duplicates.saw(outcomes.iter().filter(was_there).count(), outcomes.len());
            outcomes
        })
    }
}

/// Batches concurrent puts of small blocks into shared requests.
static SMALL_PUTS: BatchedWriteKind<Client, Block, Result<PutOutcome, PutError>> = BatchedWriteKind {
    write_batcher: |client| &client.pool.small_puts,
    name: |block| *block.multihash(),
    write: |client, blocks, deadline| {
        async move { client.put_batch(blocks, UnknownOutcomePolicy::Resolve, deadline).await }.boxed()
    },
    overtime: LAST_RESPONSE_TIMEOUT.saturating_add(OUTCOME_QUERY_TIME),
    unknown: |client| Err(PutError::Unknown { node: client.pool.current() }),
};

fn refuse_oversized(
    blocks: &mut Vec<Block>,
    pending: &mut Vec<usize>,
    outcomes: &mut [Option<Result<PutOutcome, PutError>>],
) {
    let bytes_max = u64::from(BLOCK_BYTES_MAX);
    for number in (0..blocks.len()).rev() {
        let bytes = blocks.get(number).map_or(0, |block| block.bytes().len() as u64);
        if bytes > bytes_max {
            let index = pending.remove(number);
            let block = blocks.remove(number);
            settle(outcomes, index, Err(PutError::BlockTooLong { multihash: *block.multihash(), bytes, bytes_max }));
        }
    }
}

fn settle(outcomes: &mut [Option<Result<PutOutcome, PutError>>], index: usize, outcome: Result<PutOutcome, PutError>) {
    if let Some(slot) = outcomes.get_mut(index) {
        *slot = Some(outcome);
    }
}

fn put_error(error: ClusterRequestError, block: &Block) -> PutError {
    match error {
        ClusterRequestError::Unavailable(unavailable) => PutError::Unavailable(unavailable),
        ClusterRequestError::Unknown { node } => PutError::Unknown { node },
        ClusterRequestError::Refused { reason: GiveUpReason::BlockTooLong { bytes, bytes_max, .. }, .. } => {
            PutError::BlockTooLong { multihash: *block.multihash(), bytes, bytes_max }
        }
        ClusterRequestError::Refused { node, reason } => PutError::Refused { node, reason },
        ClusterRequestError::TooLarge(error) => PutError::TooLarge(error),
    }
}
