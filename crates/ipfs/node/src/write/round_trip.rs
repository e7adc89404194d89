//! Whether the round trips to the peers are short enough that a write may wait for another write's round trip.

use core::time::Duration;
use std::sync::{Arc, Weak};

use blockraft_transport::Transport;
use parking_lot::Mutex;
use tokio::time::Instant;

/// Follows the longest round trip to a peer. Clones share their measurements.
#[derive(Clone, Debug, Default)]
pub(crate) struct PeerRoundTrip {
    transport: Option<Weak<dyn Transport>>,
    /// The time of the last measurement, and whether the peers were near.
    last: Arc<Mutex<Option<(Instant, bool)>>>,
}

impl PeerRoundTrip {
    pub(crate) fn over(transport: &Arc<dyn Transport>) -> Self {
        Self { transport: Some(Arc::downgrade(transport)), last: Arc::default() }
    }

    /// Whether all peers are near. A peer without a measured round trip counts as near.
    pub(crate) fn is_short(&self) -> bool {
        self.is_short_with(|| {
            let peers = self.transport.as_ref().and_then(Weak::upgrade).map(|transport| transport.peers());
            peers.into_iter().flatten().filter_map(|peer| peer.path).map(|path| path.round_trip).max()
        })
    }

    /// As [`is_short`](Self::is_short). Calls `round_trip` if a measurement is due.
    pub(crate) fn is_short_with(&self, round_trip: impl FnOnce() -> Option<Duration>) -> bool {
        let mut last = self.last.lock();
        let was_short = match *last {
            Some((measured, is_short)) if measured.elapsed() < INTERVAL => return is_short,
            last => last.is_some_and(|(_, is_short)| is_short),
        };
        let Some(round_trip) = round_trip() else { return true };
        let is_short = round_trip < if was_short { FAR } else { NEAR };
        *last = Some((Instant::now(), is_short));
        is_short
    }
}

/// Round trips within a data centre are shorter.
const NEAR: Duration = Duration::from_millis(3);

/// Peers that were near still count as near up to this round-trip time, since load lengthens round trips too.
const FAR: Duration = Duration::from_millis(20);

/// The time between two measurements.
const INTERVAL: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::{FAR, INTERVAL, NEAR, PeerRoundTrip};

    #[tokio::test(start_paused = true)]
    async fn between_the_bounds_the_judgement_stays() {
        let peer_round_trip = PeerRoundTrip::default();
        assert!(peer_round_trip.is_short());
        for (round_trip, is_short) in [(NEAR, false), (NEAR / 2, true), (FAR / 2, true), (FAR, false), (NEAR, false)] {
            assert_eq!(peer_round_trip.is_short_with(|| Some(round_trip)), is_short, "{round_trip:?}");
            advance(INTERVAL).await;
        }
    }
}
