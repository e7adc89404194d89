//! Batches reads that wait for a read index, so that they share one confirmation round.

use blockraft_driver::{AppendGate, StateMachine};
use blockraft_types::LogIndex;
use tokio::sync::{mpsc, oneshot};

use crate::requests::{PeerRequests, ReadIndexFailure};

/// A caller waiting for the next read index.
pub type ReadIndexRequester = oneshot::Sender<Result<LogIndex, ReadIndexFailure>>;

/// Serves callers that need a read index, in batches.
///
/// All waiting callers share one leadership confirmation, which begins after the last of them has asked.
pub async fn confirm_rounds<SM: StateMachine, G: AppendGate>(
    mut requesters: mpsc::Receiver<ReadIndexRequester>,
    requests: PeerRequests<SM, G>,
) {
    let mut round = Vec::new();
    while requesters.recv_many(&mut round, ROUND_REQUESTERS_MAX).await != 0 {
        let confirmed = requests.read_index();
        let gathered = core::mem::take(&mut round);
        respond_to_round(gathered, confirmed).await;
    }
}

async fn respond_to_round(
    requesters: Vec<ReadIndexRequester>,
    confirmed: impl Future<Output = Result<LogIndex, ReadIndexFailure>>,
) {
    let confirmed = confirmed.await;
    for requester in requesters {
        // Ignore a send error: the caller may have stopped waiting.
        let _ = requester.send(confirmed);
    }
}

/// The maximum number of callers that share one read index confirmation.
const ROUND_REQUESTERS_MAX: usize = 1_024;
