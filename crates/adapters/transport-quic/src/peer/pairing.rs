//! Pairs the control and bulk connections that a dialling node opens, at the accepting end.

use std::collections::BTreeMap;
use std::time::Duration;

use blockraft_transport::Peer;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::hello::ConnectionLane;
use crate::peer::handshake::LaneConnection;
use crate::refusal::ConnectionCloseReason;

/// The incoming connections that wait for their counterpart: each dial opens a control and a bulk connection. The limit
/// on simultaneous handshakes also limits how many can wait.
#[derive(Debug, Default)]
pub(crate) struct LanePairingTable {
    waiting: Mutex<BTreeMap<DialKey, UnpairedLane>>,
}

/// The control and bulk connections that one dial has opened.
#[derive(Debug)]
pub(crate) struct ConnectionPair {
    pub(crate) control: LaneConnection,
    pub(crate) bulk: LaneConnection,
}

impl LanePairingTable {
    /// Pairs the incoming control and bulk connections of one dial. The call for the second to arrive returns the pair.
    /// The call for the first returns `None` once paired, or closes its connection if the second doesn't arrive within
    /// `time_limit`.
    pub(crate) async fn meet(
        &self,
        half: LaneConnection,
        time_limit: Duration,
    ) -> Result<Option<ConnectionPair>, ConnectionCloseReason> {
        let dial = (half.hello.peer(), half.hello.dial);
        let taken = {
            let mut waiting = self.waiting.lock();
            if let Some(first) = waiting.remove(&dial) {
                drop(waiting);
                let _gone = first.taken.send(());
                return pair(first.half, half).map(Some);
            }
            let (sender, taken) = oneshot::channel();
            waiting.insert(dial, UnpairedLane { half, taken: sender });
            taken
        };
        if timeout(time_limit, taken).await.is_ok() {
            return Ok(None);
        }
        match self.waiting.lock().remove(&dial) {
            None => Ok(None),
            Some(alone) => {
                let refusal = ConnectionCloseReason::of_greeting(alone.half.connection.close_reason());
                refusal.close(&alone.half.connection);
                Err(refusal)
            }
        }
    }

    /// Drops all control and bulk connections that haven't been paired yet.
    pub(crate) fn close(&self) {
        self.waiting.lock().clear();
    }
}

type DialKey = (Peer, u64);

#[derive(Debug)]
struct UnpairedLane {
    half: LaneConnection,
    taken: oneshot::Sender<()>,
}

fn pair(first: LaneConnection, second: LaneConnection) -> Result<ConnectionPair, ConnectionCloseReason> {
    match (first.hello.lane, second.hello.lane) {
        (ConnectionLane::Control, ConnectionLane::Bulk) => Ok(ConnectionPair { control: first, bulk: second }),
        (ConnectionLane::Bulk, ConnectionLane::Control) => Ok(ConnectionPair { control: second, bulk: first }),
        (ConnectionLane::Control, ConnectionLane::Control) | (ConnectionLane::Bulk, ConnectionLane::Bulk) => {
            ConnectionCloseReason::ProtocolViolation.close(&first.connection);
            ConnectionCloseReason::ProtocolViolation.close(&second.connection);
            Err(ConnectionCloseReason::ProtocolViolation)
        }
    }
}
