//! Asking for the presence and length of blocks.

use blockraft_blocks::{CidTarget, Multihash};
use blockraft_protocol::client::{BlockPresence, Consistency, GiveUpReason, Operation, OperationResult};
use blockraft_types::NodeId;
use futures::{StreamExt, stream};
use thiserror::Error;

use crate::batches::{self, RequestWeight};
use crate::client::Client;
use crate::pool::{ClusterRequestError, RequestKind};
use crate::target::BlockKey;
use crate::unavailable::Unavailable;

/// Why the presence of a block is unknown.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum StatError {
    /// No member could respond. Try again later.
    #[error("no node was available to look up the block")]
    Unavailable(#[source] Unavailable),
    /// The cluster permanently refuses the request.
    #[error("node {node} refuses the stat: {reason}")]
    Refused {
        /// The member that got the request.
        node: NodeId,
        /// The reason.
        reason: GiveUpReason,
    },
}

impl Client {
    /// Whether the cluster has a block. Always true for an identity CID, which contains its bytes.
    ///
    /// # Errors
    ///
    /// [`StatError`].
    pub async fn has(&self, target: impl Into<BlockKey>, consistency: Consistency) -> Result<bool, StatError> {
        Ok(self.stat(target, consistency).await?.is_some())
    }

    /// The length of a block in bytes; `None` if it is absent. `consistency` determines how up to date a `None` must
    /// be.
    ///
    /// # Errors
    ///
    /// [`StatError`].
    pub async fn stat(&self, target: impl Into<BlockKey>, consistency: Consistency) -> Result<Option<u32>, StatError> {
        match target.into().0 {
            CidTarget::Inline(bytes) => Ok(u32::try_from(bytes.len()).ok()),
            CidTarget::Stored(multihash) => {
                let mut found = self.stat_batch(vec![multihash], consistency).await;
                found.pop().expect("a batch of one block has one outcome")
            }
        }
    }

    /// The lengths of blocks, many in each request, in the order given.
    pub async fn stat_many(
        &self,
        multihashes: &[Multihash],
        consistency: Consistency,
    ) -> Vec<Result<Option<u32>, StatError>> {
        let batches: Vec<_> = of_names(multihashes);
        let asking = stream::iter(batches).map(|batch| self.stat_batch(batch, consistency));
        asking.buffered(self.pool.options.batches_max.max(1)).concat().await
    }

    async fn stat_batch(
        &self,
        multihashes: Vec<Multihash>,
        consistency: Consistency,
    ) -> Vec<Result<Option<u32>, StatError>> {
        let count = multihashes.len();
        let operation = Operation::Stat { multihashes, consistency };
        let response = self.pool.ask(&operation, RequestKind::Read, &mut self.pool.attempts()).await;
        match response.map(|response| response.result) {
            Ok(OperationResult::Stat { presences }) => {
                presences.into_iter().map(|presence| Ok(length(presence))).collect()
            }
            Ok(_) => unreachable!("the pool returns only responses that match the request type"),
            Err(error) => vec![Err(stat_error(error)); count],
        }
    }
}

/// Splits multihashes into batches that fit into a request.
pub(crate) fn of_names(multihashes: &[Multihash]) -> Vec<Vec<Multihash>> {
    let weight = |multihash: &Multihash| RequestWeight { header_bytes: multihash.as_bytes().len(), body_bytes: 0 };
    let weights: Vec<_> = multihashes.iter().map(weight).collect();
    let batches = batches::cut(&weights, usize::MAX).into_iter();
    batches.map(|range| multihashes.get(range).unwrap_or_default().to_vec()).collect()
}

fn length(presence: BlockPresence) -> Option<u32> {
    match presence {
        BlockPresence::Present { length } => Some(length),
        BlockPresence::Absent => None,
    }
}

fn stat_error(error: ClusterRequestError) -> StatError {
    match error {
        ClusterRequestError::Unavailable(unavailable) => StatError::Unavailable(unavailable),
        ClusterRequestError::Refused { node, reason } => StatError::Refused { node, reason },
        ClusterRequestError::Unknown { .. } => unreachable!("reads are retried when their response is lost"),
        ClusterRequestError::TooLarge(_) => unreachable!("batches are split to fit the request size limit"),
    }
}
