//! Checks whether a member can be stopped without making the cluster's health worse.

use std::collections::VecDeque;
use std::time::Duration;

use blockraft_protocol::health::{CanStopDecision, HealthVerdict, NodeNames, can_stop_named, committed};
use blockraft_types::{LogIndex, NodeId};
use tokio::time::{Instant, sleep};

use crate::client::Client;
use crate::reports::reports;

/// The result of [`Client::can_stop`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StopSafetyVerdict {
    /// Whether the member can be stopped.
    pub verdict: CanStopDecision,
    /// The cluster's health, computed from the same member reports as the verdict.
    #[doc(hidden)]
    pub health: HealthVerdict,
}

impl Client {
    /// Checks whether a majority remains without `node`. A voter counts towards that majority if it responds, reaches
    /// the other voters, has caught up, has a working disk and is missing no block copies. Waits up to `timeout` for a
    /// positive verdict.
    ///
    /// Problems that the stop can't make worse are ignored, such as a block that all voters lack.
    ///
    /// The verdict reserves nothing: stop one node at a time.
    pub async fn can_stop(&self, node: NodeId, timeout: Duration) -> StopSafetyVerdict {
        self.can_stop_named(node, timeout, &NodeNames::default()).await
    }

    /// As [`can_stop`](Self::can_stop), but the verdict's messages refer to members by their `names`.
    #[doc(hidden)]
    pub async fn can_stop_named(&self, node: NodeId, timeout: Duration, names: &NodeNames) -> StopSafetyVerdict {
        let began = Instant::now();
        let mut commits = VecDeque::<(Instant, LogIndex)>::new();
        let (verdict, seen) = loop {
            // While writes arrive, followers always lag behind the leader's current commit index. So keep the commit
            // indexes seen within the last `LAG_MAX`, and compare the followers with the oldest of them.
            commits.retain(|(seen, _)| seen.elapsed() < LAG_MAX);
            let is_last = began.elapsed() >= timeout;
            let seen = reports(self, &self.status_all().await).await;
            commits.extend(committed(&seen).map(|index| (Instant::now(), index)));
            match can_stop_named(&seen, node, commits.front().map_or(LogIndex::ZERO, |(_, index)| *index), names) {
                CanStopDecision::NotNow(_) if !is_last => sleep(PAUSE).await,
                verdict => break (verdict, seen),
            }
        };

        StopSafetyVerdict { verdict, health: HealthVerdict::of(&seen).with_names(names.clone()) }
    }
}

/// The maximum replication lag of a member that counts as caught up. It must have applied everything that was committed
/// this long ago, and everything that was committed before the check began.
const LAG_MAX: Duration = Duration::from_secs(5);

const PAUSE: Duration = Duration::from_millis(200);
