//! Reads that wait for a read index share a round.

use blockraft_driver::{AppendGate, StateMachine};
use blockraft_types::LogIndex;
use tokio::sync::{mpsc, oneshot};

use crate::requests::{ReadIndexFailure, PeerRequests};

/// A caller waiting for the next read index.
pub type ReadIndexRequester = oneshot::Sender<Result<LogIndex, ReadIndexFailure>>;

/// Serves requests for a read index.
///
/// All waiting callers share the next round, which begins after the last of them asked.
pub async fn confirm_rounds<SM: StateMachine, G: AppendGate>(
    mut askers: mpsc::Receiver<ReadIndexRequester>,
    requests: PeerRequests<SM, G>,
) {
    let mut round = Vec::new();
    while askers.recv_many(&mut round, ROUND_ASKERS_MAX).await != 0 {
        let confirmed = requests.read_index();
        let gathered = core::mem::take(&mut round);
        answer_round(gathered, confirmed).await;
    }
}

async fn answer_round(
    askers: Vec<ReadIndexRequester>,
    confirmed: impl Future<Output = Result<LogIndex, ReadIndexFailure>>,
) {
    let confirmed = confirmed.await;
    for asker in askers {
        // The client may have gone away.
        let _ = asker.send(confirmed);
    }
}

/// Callers that share a round, at most.
const ROUND_ASKERS_MAX: usize = 1_024;
