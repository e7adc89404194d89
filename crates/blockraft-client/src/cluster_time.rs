//! Asking the members for the cluster's time.

use std::pin::pin;
use std::time::{Duration, UNIX_EPOCH};

use blockraft_wire::client::{ClusterTime, Inspection, InspectionAnswer};
use futures::stream::FuturesUnordered;
use futures::{StreamExt, future};
use tokio::time::sleep;

use crate::client::Client;
use crate::inspection::InspectError;

impl Client {
    /// The median of the voters' clocks. Count [expiries](crate::PinSet::expiring) from it, because this machine's clock
    /// may be wrong.
    ///
    /// Falls back to this machine's clock if no member knows the clocks of a majority, as in a cluster of release 0.4.0.
    pub async fn cluster_time(&self) -> ClusterTime {
        let time = Box::pin(self.majority_time()).await;
        time.unwrap_or_else(|| ClusterTime::of_clock(UNIX_EPOCH.elapsed().unwrap_or_default()))
    }

    async fn majority_time(&self) -> Option<ClusterTime> {
        let (slots, time_max) = (self.pool.roster.slots(), self.pool.options.connect_time_max);
        let mut responses = FuturesUnordered::new();
        for slot in slots.iter() {
            responses.push(self.inspect(slot.member.node, Inspection::Time, time_max));
        }
        loop {
            match responses.next().await? {
                Ok(InspectionAnswer::Time(Some(time))) => return Some(time),
                Err(InspectError::OldRelease) => break,
                _ => {}
            }
        }
        let times = responses.filter_map(|response| {
            future::ready(if let Ok(InspectionAnswer::Time(time)) = response { time } else { None })
        });
        pin!(times.take_until(sleep(UPGRADE_WAIT))).next().await
    }
}

/// How long the other members get after an older one has responded. In a rolling upgrade, one is often down.
const UPGRADE_WAIT: Duration = Duration::from_secs(1);
