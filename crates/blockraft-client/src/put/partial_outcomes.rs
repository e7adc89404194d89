//! Determines the outcomes of a batch that was partly applied, or was in flight when a disk filled up.
//!
//! A node may respond to such a batch too late, or report the whole outcome as unknown. So the client retries each
//! block alone, with its request id. If that fails too, the client sends a no-op command with that request id. A
//! session applies only one command per request id, so the put can then never happen. If the request id is already
//! used, the session has the outcome of the put.

use std::sync::Arc;
use std::time::Duration;

use blockraft_blocks::{Block, HashCode, Multihash};
use blockraft_protocol::client::{GiveUpReason, Operation, OperationResult, PutOutcome};
use blockraft_types::{NodeId, RequestId};
use futures::future::join_all;
use tokio::time::{Instant, timeout};

use crate::attempts::RetryState;
use crate::pool::{ClusterRequestError, DISK_FULL, MemberPool, RequestKind};
use crate::put::error::PutError;
use crate::unavailable::MemberFailureKind;

pub(super) struct PartialPutOutcomes<'a> {
    pool: &'a Arc<MemberPool>,
    /// When the client began to put the batch of blocks.
    started: Instant,
}

impl<'a> PartialPutOutcomes<'a> {
    pub(super) const fn new(pool: &'a Arc<MemberPool>, started: Instant) -> Self {
        Self { pool, started }
    }

    /// Determines each block's outcome after `node` has left the batch's outcome unknown. `first` is the request id of
    /// the first block.
    pub(super) async fn run(
        self,
        first: RequestId,
        blocks: &[Block],
        node: NodeId,
    ) -> Vec<Result<PutOutcome, PutError>> {
        let settle = async |(number, block): (u64, Block)| {
            let settled = timeout(OUTCOME_QUERY_TIME, self.settle(first.plus(number), block)).await;
            settled.ok().flatten().unwrap_or(Err(PutError::Unknown { node }))
        };
        join_all((0..).zip(blocks.iter().cloned()).map(settle)).await
    }

    async fn settle(&self, request_id: RequestId, block: Block) -> Option<Result<PutOutcome, PutError>> {
        let put = Operation::PutInSession { request_id, blocks: vec![block.into()] };
        let mut attempts = RetryState::new(STEP_TIME);
        if let Some(outcome) = self.outcome(&put, &mut attempts).await {
            return Some(Ok(outcome));
        }
        let nothing = Multihash::wrap(HashCode::Sha2_256, &[0; 32]).expect("SHA2-256 has 32 bytes");
        let void = Operation::DeleteInSession { request_id, multihashes: vec![nothing] };
        match self.pool.ask(&void, RequestKind::Repeatable, &mut RetryState::new(STEP_TIME)).await {
            Ok(_) => {
                if let Some(full) = self.pool.full_since(self.started) {
                    attempts.failed(full, MemberFailureKind::Refused(DISK_FULL));
                }
                Some(Err(PutError::Unavailable(self.pool.too_late(&mut attempts))))
            }
            // The no-op was refused with `SessionExpired`, which the protocol also uses for a request id that is
            // already used. The put may therefore have been applied under that id, so ask for its outcome again.
            Err(ClusterRequestError::Refused { reason: GiveUpReason::SessionExpired, .. }) => {
                self.outcome(&put, &mut RetryState::new(STEP_TIME)).await.map(Ok)
            }
            Err(_) => None,
        }
    }

    async fn outcome(&self, put: &Operation, attempts: &mut RetryState) -> Option<PutOutcome> {
        match self.pool.ask(put, RequestKind::Repeatable, attempts).await.ok()?.result {
            OperationResult::Put { outcomes } => outcomes.first().copied(),
            _ => None,
        }
    }
}

/// The maximum time spent determining a put's outcome after its last attempt.
pub(super) const OUTCOME_QUERY_TIME: Duration = Duration::from_secs(30);

/// The timeout, including retries, for each request sent to determine a put's outcome. If a member has refused for lack
/// of disk space, the last attempt may wait longer for its response.
const STEP_TIME: Duration = Duration::from_secs(3);
