//! Asking the members for the cluster's time.

use std::time::UNIX_EPOCH;

use blockraft_protocol::client::{ClusterTime, InspectionRequest, InspectionResult};
use futures::StreamExt;
use futures::stream::FuturesUnordered;

use crate::client::Client;

impl Client {
    /// The median of the voters' clocks. Compute [expiry times](crate::PinSet::expiring) from it, because this
    /// machine's clock may be wrong.
    ///
    /// Falls back to this machine's clock if no member knows the clocks of a majority.
    pub async fn cluster_time(&self) -> ClusterTime {
        let time = Box::pin(self.majority_time()).await;
        time.unwrap_or_else(|| ClusterTime::of_clock(UNIX_EPOCH.elapsed().unwrap_or_default()))
    }

    async fn majority_time(&self) -> Option<ClusterTime> {
        let slots = self.pool.known_members.slots();
        let time_max = self.pool.options.connect_time_max;
        let mut responses = FuturesUnordered::new();
        for slot in slots.iter() {
            responses.push(self.inspect(slot.member.node, InspectionRequest::Time, time_max));
        }
        loop {
            if let Ok(InspectionResult::Time(Some(time))) = responses.next().await? {
                return Some(time);
            }
        }
    }
}
