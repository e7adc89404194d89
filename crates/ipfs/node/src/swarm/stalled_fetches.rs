//! Finds the fetch jobs whose member has stopped sending heartbeats.

use core::time::Duration;
use std::collections::{BTreeSet, VecDeque};

use blockraft_catalog::{Label, PinId};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_types::{LogIndex, NodeId};
use tokio::time::Instant;

use crate::node::Node;
use crate::swarm::fetch_records::{UnfinishedFetch, beat_label};

#[derive(Debug)]
pub(super) struct StalledFetchDetector {
    time: Duration,
    /// The time of each recent check for stalled fetches, with the last applied log index at that time.
    applied: VecDeque<(Instant, LogIndex)>,
    after: Option<Label>,
}

impl StalledFetchDetector {
    pub(super) const fn of(time: Duration) -> Self {
        Self { time, applied: VecDeque::new(), after: None }
    }

    /// Scans the next page of fetch jobs, and returns those for which both the job record and its member's heartbeat
    /// counter have been unchanged for the whole timeout.
    pub(super) async fn look(&mut self, node: &Node) -> Vec<(PinId, UnfinishedFetch)> {
        if node.current_leader().is_none() {
            // Restart the timeout for detecting stalled fetches: without a leader, no member can write its heartbeat,
            // so all of them would look inactive.
            self.applied.clear();
            return Vec::new();
        }
        self.applied.push_back((Instant::now(), node.shared.rows.state().position.index));
        let Some((_, long_ago)) = self.applied.pop_front_if(|(then, _)| self.time <= then.elapsed()) else {
            return Vec::new();
        };
        let mut old = UnfinishedFetch::page(node, &mut self.after).await;
        old.retain(|(.., set)| *set <= long_ago);
        let mut silent = BTreeSet::new();
        for member in old.iter().map(|(_, job, _)| job.node).collect::<BTreeSet<NodeId>>() {
            // Read the heartbeat linearizably: in a lagging replica, every member would look inactive.
            let beat = node.reference(beat_label(member), Consistency::Linearizable).await;
            if beat.is_ok_and(|beat| beat.value.is_none_or(|beat| beat.set.index <= long_ago)) {
                silent.insert(member);
            }
        }
        old.into_iter().filter(|(_, job, _)| silent.contains(&job.node)).map(|(pin, job, _)| (pin, job)).collect()
    }
}
