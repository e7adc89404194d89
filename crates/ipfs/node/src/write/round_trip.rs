//! Decides whether the network latency to the peers is low enough to batch writes, which makes a write wait for an
//! earlier write's round trip.

use core::time::Duration;
use std::sync::{Arc, Weak};

use blockraft_transport::Transport;
use parking_lot::Mutex;
use tokio::time::Instant;

/// Tracks the longest round-trip time to any peer. Clones share their measurements.
#[derive(Clone, Debug, Default)]
pub(crate) struct PeerRoundTrip {
    transport: Option<Weak<dyn Transport>>,
    /// When the round-trip time was last measured, and whether it was short.
    last: Arc<Mutex<Option<(Instant, bool)>>>,
}

impl PeerRoundTrip {
    pub(crate) fn over(transport: &Arc<dyn Transport>) -> Self {
        Self { transport: Some(Arc::downgrade(transport)), last: Arc::default() }
    }

    /// Whether the round-trip time to every peer is short. Peers without a measurement are ignored.
    pub(crate) fn is_short(&self) -> bool {
        self.is_short_with(|| {
            let peers = self.transport.as_ref().and_then(Weak::upgrade).map(|transport| transport.peers());
            peers.into_iter().flatten().filter_map(|peer| peer.path).map(|path| path.round_trip).max()
        })
    }

    /// As [`is_short`](Self::is_short), but calls `round_trip` for the current round-trip time when the cached result
    /// has expired.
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

/// A round-trip time below this threshold counts as short, as is typical within a data centre.
const NEAR: Duration = Duration::from_millis(3);

/// Once the round-trip time counts as short, it stays so up to this higher threshold, since load lengthens round trips
/// too.
const FAR: Duration = Duration::from_millis(20);

/// The minimum time between two measurements of the round-trip time to the peers.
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
