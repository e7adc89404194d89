//! Tests whether the process at the other end of a connection still runs, which distinguishes a clone from a restart.

use core::time::Duration;

use quinn::{Connection, VarInt};
use tokio::time::{sleep, timeout};

use crate::limits::CONTROL_WINDOW_BYTES;

/// Whether the peer acknowledges a packet on its `control` connection within [`SILENCE_MAX`].
///
/// A process that has restarted at the same address responds with a reset, which ends the wait at once.
pub(crate) async fn responds(control: &Connection) -> bool {
    let acknowledgements = || control.stats().frame_rx.acks;
    let before = acknowledgements();
    // quinn can't send a PING on demand, so raise the receive window briefly instead. quinn announces the larger window
    // at once, and a peer of any release acknowledges that packet.
    for window in [CONTROL_WINDOW_BYTES + 1, CONTROL_WINDOW_BYTES] {
        control.set_receive_window(VarInt::from_u32(window));
    }
    let acknowledged = async {
        while control.close_reason().is_none() && acknowledgements() == before {
            sleep(POLL_INTERVAL).await;
        }
    };
    timeout(SILENCE_MAX, acknowledged).await.is_ok() && control.close_reason().is_none()
}

/// How long the liveness test waits for an acknowledgement. Longer than the keep-alive interval, and shorter than the
/// time that a dialler waits for the response to its Hello.
const SILENCE_MAX: Duration = Duration::from_secs(3);

const POLL_INTERVAL: Duration = Duration::from_millis(5);
