//! Whether stopping a member makes anything worse.

use std::collections::VecDeque;
use std::time::Duration;

use blockraft_protocol::health::{HealthVerdict, NodeNames, StopVerdict, can_stop_named, committed};
use blockraft_types::{LogIndex, NodeId};
use tokio::time::{Instant, sleep};

use crate::client::Client;
use crate::reports::reports;

/// The answer of [`Client::can_stop`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CanStop {
    /// The verdict.
    pub verdict: StopVerdict,
    /// The cluster's health according to the same reports.
    #[doc(hidden)]
    pub health: HealthVerdict,
}

impl Client {
    /// Whether the other voters that answer, reach each other, have caught up, have a working disk and lack no copies are
    /// a majority. Waits up to `timeout` for a yes.
    ///
    /// Problems that the stop can't make worse don't count, such as a block that all voters lack.
    ///
    /// The answer reserves nothing: stop one node at a time.
    pub async fn can_stop(&self, node: NodeId, timeout: Duration) -> CanStop {
        self.can_stop_named(node, timeout, &NodeNames::default()).await
    }

    /// As [`can_stop`](Self::can_stop), with the members' names in the texts.
    #[doc(hidden)]
    pub async fn can_stop_named(&self, node: NodeId, timeout: Duration, names: &NodeNames) -> CanStop {
        let began = Instant::now();
        let mut commits = VecDeque::<(Instant, LogIndex)>::new();
        let (verdict, seen) = loop {
            // Under writes, no follower has the leader's commit index of the same moment.
            commits.retain(|(seen, _)| seen.elapsed() < LAG_MAX);
            let is_last = began.elapsed() >= timeout;
            let seen = reports(self, &self.status_all().await).await;
            commits.extend(committed(&seen).map(|index| (Instant::now(), index)));
            match can_stop_named(&seen, node, commits.front().map_or(LogIndex::ZERO, |(_, index)| *index), names) {
                StopVerdict::NotNow(_) if !is_last => sleep(PAUSE).await,
                verdict => break (verdict, seen),
            }
        };

        CanStop { verdict, health: HealthVerdict::of(&seen).with_names(names.clone()) }
    }
}

/// A member has caught up if it has applied what was committed this long ago, and all from before the command.
const LAG_MAX: Duration = Duration::from_secs(5);

const PAUSE: Duration = Duration::from_millis(200);
