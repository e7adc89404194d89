//! The outcomes of a batch that was under way when a disk filled up.
//!
//! A node may answer such a batch too late, or put only a part and call the whole outcome unknown. So each block is asked
//! for alone, in its turn. If that fails too, a command without effect takes the turn: a session
//! carries out one command per turn, so the put never happens then.

use std::sync::Arc;
use std::time::Duration;

use blockraft_blocks::{Block, HashCode, Multihash};
use blockraft_types::{NodeId, Turn};
use blockraft_wire::client::{Answer, Operation, PutOutcome};
use futures::future::join_all;

use crate::attempts::Attempts;
use crate::pool::{Pool, RequestKind};
use crate::put::error::PutError;

/// `node` has left the outcome of the batch open, whose first turn is `first`.
pub(super) async fn settle_each(
    pool: &Arc<Pool>,
    first: Turn,
    blocks: &[Block],
    node: NodeId,
) -> Vec<Result<PutOutcome, PutError>> {
    let settle = async |(number, block): (u64, Block)| {
        let (turn, mut attempts) = (first.plus(number), Attempts::new(STEP_TIME));
        let put = Operation::PutInSession { turn, blocks: vec![block.into()] };
        if let Ok(answered) = pool.ask(&put, RequestKind::Repeatable, &mut attempts).await
            && let Answer::Put { outcomes } = answered.answer
            && let Some(outcome) = outcomes.first()
        {
            return Ok(*outcome);
        }
        let nothing = Multihash::wrap(HashCode::Sha2_256, &[0; 32]).expect("SHA2-256 has 32 bytes");
        let void = Operation::DeleteInSession { turn, multihashes: vec![nothing] };
        match pool.ask(&void, RequestKind::Repeatable, &mut Attempts::new(STEP_TIME)).await {
            Ok(_) => Err(PutError::Unavailable(pool.too_late(&mut attempts))),
            Err(_) => Err(PutError::Unknown { node }),
        }
    };
    join_all((0..).zip(blocks.iter().cloned()).map(settle)).await
}

/// The time for each of the two requests, beyond the deadline of the put.
const STEP_TIME: Duration = Duration::from_secs(3);
