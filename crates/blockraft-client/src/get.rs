//! Gets blocks and verifies their hashes.

use blockraft_blocks::{Block, CidTarget, HashCode, Multihash};
use blockraft_protocol::client::{Consistency, GetResult, GiveUpReason, Operation, OperationResult};
use blockraft_types::NodeId;
use futures::{StreamExt, stream};
use thiserror::Error;

use crate::client::Client;
use crate::pool::{ClusterRequestError, RequestKind};
use crate::read_failure;
use crate::target::BlockKey;
use crate::unavailable::{MemberFailureKind, Unavailable};

/// Why a block could not be fetched; an absent block isn't an error.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum GetError {
    /// No member could respond or had a readable copy. Try again later.
    #[error("no node was available to read the block")]
    Unavailable(#[source] Unavailable),
    /// The cluster permanently refuses the request.
    #[error("node {node} refuses the get: {reason}")]
    Refused {
        /// The member that got the request.
        node: NodeId,
        /// The reason.
        reason: GiveUpReason,
    },
}

impl Client {
    /// Gets a block; `None` if it is absent. `consistency` determines how up to date a `None` must be.
    ///
    /// The bytes inside an identity CID are returned as a block of [`HashCode::default`], without a request.
    ///
    /// # Errors
    ///
    /// [`GetError`].
    pub async fn get(&self, target: impl Into<BlockKey>, consistency: Consistency) -> Result<Option<Block>, GetError> {
        match target.into().0 {
            CidTarget::Inline(bytes) => Ok(Some(Block::hash(HashCode::default(), bytes))),
            CidTarget::Stored(multihash) => {
                let mut found = self.get_batch(&[multihash], consistency).await;
                found.pop().expect("a batch of one block has one outcome")
            }
        }
    }

    /// Gets blocks, many in each request, and holds all of them in memory.
    ///
    /// The outcomes are in the order given.
    pub async fn get_many(
        &self,
        multihashes: &[Multihash],
        consistency: Consistency,
    ) -> Vec<Result<Option<Block>, GetError>> {
        // Collect the batches' futures in advance, because a closure inside the stream would make the caller's future
        // not `Send`. Each request still starts only when its future is polled.
        let batches = multihashes.chunks(BATCH_BLOCKS_MAX);
        let getting: Vec<_> = batches.map(|batch| self.get_batch(batch, consistency)).collect();
        stream::iter(getting).buffered(self.pool.options.batches_max.max(1)).concat().await
    }

    async fn get_batch(
        &self,
        multihashes: &[Multihash],
        consistency: Consistency,
    ) -> Vec<Result<Option<Block>, GetError>> {
        let mut outcomes: Vec<Option<Result<Option<Block>, GetError>>> = vec![None; multihashes.len()];
        let mut attempts = self.pool.attempts();
        loop {
            let missing = outcomes.iter_mut().zip(multihashes).filter(|(outcome, _)| outcome.is_none());
            let (mut missing, multihashes): (Vec<_>, Vec<_>) = missing.unzip();
            if missing.is_empty() {
                break;
            }
            let operation = Operation::Get { multihashes: multihashes.into_iter().copied().collect(), consistency };
            let response = match self.pool.ask(&operation, RequestKind::Read, &mut attempts).await {
                Ok(response) => response,
                Err(error) => {
                    let error = get_error(error);
                    missing.into_iter().for_each(|outcome| *outcome = Some(Err(error.clone())));
                    break;
                }
            };
            let (Operation::Get { multihashes, .. }, OperationResult::Get { blocks }) = (operation, response.result)
            else {
                unreachable!("the pool returns only responses that match the request type");
            };
            let said = multihashes.iter().zip(&blocks).filter_map(|(multihash, found)| match found {
                GetResult::Present(bytes) => Some((*multihash, bytes.clone())),
                GetResult::Absent | GetResult::Unreadable | GetResult::LeftOut => None,
            });
            let mut verified = Block::verify_many(said.collect()).into_iter();
            let mut failure = Some(MemberFailureKind::Malformed);
            let mut unreadable = None;
            for ((outcome, multihash), found) in missing.iter_mut().zip(multihashes).zip(blocks) {
                let found = match found {
                    GetResult::Present(_) => {
                        match verified.next().expect("every received block has a verification result") {
                            Ok(block) => Ok(Some(block)),
                            Err(error) => {
                                tracing::warn!(node = %response.node, %multihash, %error, "received_wrong_bytes");
                                Err(MemberFailureKind::WrongBytes)
                            }
                        }
                    }
                    GetResult::Absent => Ok(None),
                    GetResult::Unreadable => {
                        unreadable = Some(multihash);
                        Err(MemberFailureKind::Unreadable)
                    }
                    // The block didn't fit into the response, so it stays pending. If the response contained at least
                    // one block, the same member is asked again, and no failed attempt is counted.
                    GetResult::LeftOut => continue,
                };
                match found {
                    Ok(block) => {
                        **outcome = Some(Ok(block));
                        failure = failure.filter(|failure| !matches!(failure, MemberFailureKind::Malformed));
                    }
                    Err(found) => failure = Some(found),
                }
            }
            if matches!(failure, Some(MemberFailureKind::Unreadable))
                && let Some(slot) = self.pool.known_members.slot(response.node)
            {
                failure = Box::pin(read_failure::of_bucket(&slot, unreadable)).await.or(failure);
            }
            if let Some(failure) = failure {
                attempts.failed(response.node, failure);
            } else {
                // Some blocks have arrived, so the remaining blocks get a fresh timeout.
                attempts = self.pool.attempts();
            }
        }
        outcomes.into_iter().flatten().collect()
    }
}

fn get_error(error: ClusterRequestError) -> GetError {
    match error {
        ClusterRequestError::Unavailable(unavailable) => GetError::Unavailable(unavailable),
        ClusterRequestError::Refused { node, reason } => GetError::Refused { node, reason },
        ClusterRequestError::Unknown { .. } => unreachable!("reads are retried when their response is lost"),
        ClusterRequestError::TooLarge(_) => unreachable!("{BATCH_BLOCKS_MAX} multihashes fit into a request"),
    }
}

/// The maximum number of blocks in one get request, chosen so that blocks of typical size fit into one response.
const BATCH_BLOCKS_MAX: usize = 64;
