//! Deleting blocks.

pub(crate) mod outcome;

use blockraft_blocks::{CidTarget, Multihash};
use blockraft_protocol::client::{self as wire, Operation, OperationResult};
use futures::{FutureExt, StreamExt, stream};
pub use outcome::{DeleteError, DeleteOutcome};
use tokio::time::Instant;

use crate::attempts::{LAST_RESPONSE_TIMEOUT, RetryState};
use crate::client::Client;
use crate::pool::ClusterRequestError;
use crate::stat::of_names;
use crate::target::BlockKey;
use crate::write_batcher::BatchedWriteKind;

impl Client {
    /// Deletes a block; the returned outcome is durable on a quorum.
    ///
    /// Cancellation: the delete may still be carried out, until this client completes a later write of the same block.
    ///
    /// # Errors
    ///
    /// [`DeleteError`]. After a lost response the client repeats the delete in its session, and the cluster carries it
    /// out once.
    pub async fn delete(&self, target: impl Into<BlockKey>) -> Result<DeleteOutcome, DeleteError> {
        match target.into().0 {
            CidTarget::Inline(_) => Err(DeleteError::Inline),
            CidTarget::Stored(multihash) => {
                let deadline = self.begin_write(&[multihash]).await.map_err(DeleteError::Unavailable)?;
                DELETES.carry_out(self, multihash, deadline).await
            }
        }
    }

    /// Deletes blocks, many in each request, and returns the outcomes in the order given.
    ///
    /// A failed request affects only the blocks in its batch.
    pub async fn delete_many(&self, multihashes: &[Multihash]) -> Vec<Result<DeleteOutcome, DeleteError>> {
        if let Err(unavailable) = self.begin_write(multihashes).await {
            return vec![Err(DeleteError::Unavailable(unavailable)); multihashes.len()];
        }
        let options = &self.pool.options;
        let deleting = stream::iter(of_names(multihashes))
            .map(|batch| async { self.delete_batch(batch, Instant::now() + options.request_time_max).await });
        deleting.buffered(options.batches_max.max(1)).concat().await
    }

    async fn delete_batch(
        &self,
        multihashes: Vec<Multihash>,
        deadline: Instant,
    ) -> Vec<Result<DeleteOutcome, DeleteError>> {
        let count = multihashes.len();
        let operation = |request_id| Operation::DeleteInSession { request_id, multihashes: multihashes.clone() };
        let response = self.pool.write(&multihashes, operation, &mut RetryState::until(deadline)).await;
        match response.map(|response| response.result) {
            Ok(OperationResult::Delete { outcomes }) => outcomes.into_iter().map(delete_outcome).collect(),
            Ok(_) => unreachable!("the pool returns only responses that match the request type"),
            Err(error) => vec![Err(delete_error(error)); count],
        }
    }
}

/// Batches concurrent deletes into shared requests.
static DELETES: BatchedWriteKind<Client, Multihash, Result<DeleteOutcome, DeleteError>> = BatchedWriteKind {
    write_batcher: |client| &client.pool.deletes,
    name: |multihash| *multihash,
    write: |client, multihashes, deadline| async move { client.delete_batch(multihashes, deadline).await }.boxed(),
    overtime: LAST_RESPONSE_TIMEOUT,
    unknown: |client| Err(DeleteError::Unknown { node: client.pool.current() }),
};

const fn delete_outcome(outcome: wire::DeleteOutcome) -> Result<DeleteOutcome, DeleteError> {
    match outcome {
        wire::DeleteOutcome::Deleted => Ok(DeleteOutcome::Deleted),
        wire::DeleteOutcome::Absent => Ok(DeleteOutcome::Absent),
        wire::DeleteOutcome::HeldByPin => Err(DeleteError::HeldByPin),
    }
}

fn delete_error(error: ClusterRequestError) -> DeleteError {
    match error {
        ClusterRequestError::Unavailable(unavailable) => DeleteError::Unavailable(unavailable),
        ClusterRequestError::Unknown { node } => DeleteError::Unknown { node },
        ClusterRequestError::Refused { node, reason } => DeleteError::Refused { node, reason },
        ClusterRequestError::TooLarge(_) => unreachable!("batches are split to fit the request size limit"),
    }
}
