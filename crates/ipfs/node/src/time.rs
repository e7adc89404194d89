//! The cluster's time, and timeouts that follow the distance between its members.

use core::time::Duration;

use blockraft_protocol::client::ClusterTime;

use crate::node::Node;

impl Node {
    /// The median of the voters' clocks. Count [expiries](crate::PinSet::expiring) from it, because this machine's clock
    /// may be wrong.
    ///
    /// Falls back to this machine's clock until the node has read the clocks of a majority.
    #[must_use]
    pub fn cluster_time(&self) -> ClusterTime {
        self.shared.reader.clock.time()
    }

    /// The [cluster's time](Self::cluster_time), without the fallback.
    #[doc(hidden)]
    #[must_use]
    pub fn majority_time(&self) -> Option<ClusterTime> {
        self.shared.reader.clock.majority_time()
    }

    /// Extends the timeout `base` by the round trips of a number of writes or linearizable reads, one after the other.
    #[doc(hidden)]
    #[must_use]
    pub fn adaptive_timeout(&self, base: Duration, requests: u32) -> Duration {
        self.shared.requests.adaptive_timeout(base, requests * ROUND_TRIPS)
    }
}

/// To the leader, and from there to a majority. A request may first wait as long for the batch before it.
const ROUND_TRIPS: u32 = 4;
