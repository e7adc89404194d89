//! The cluster's time, which one wrong clock can't change: the median of the voters' wall clocks.
//!
//! Each member asks the others for their clocks, and advances the readings by its monotonic clock. Use this time for
//! whatever is stored or compared on another machine. Pin expiry is an exception: for that, each voter reports its own
//! clock.
//!
//! A member uses its own clock until it has reached a majority of the voters, and a client uses its own if no member
//! knows the cluster's time. If the known clocks split evenly, lifetimes count from the later time, and dates use the
//! member's own clock. Certificates, join and renewal tokens, backup locks and MFS modification times always use the
//! local clock.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use blockraft_driver::ActiveMembership;
use blockraft_protocol::client::ClusterTime;
use blockraft_transport::Transport;
use blockraft_types::NodeId;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::data_plane::exchange_frame::{ClockMessage, encode_clock};
use crate::pins::wall_clock::milliseconds;
use crate::runtime;

/// The clocks of the other members, as this node last read them.
#[derive(Debug)]
pub(crate) struct ClusterClock {
    node: NodeId,
    memberships: watch::Receiver<ActiveMembership>,
    transport: Arc<dyn Transport>,
    started: Instant,
    /// Each peer's wall clock time at the instant `started`, in milliseconds since 1970. A member that is down keeps
    /// its entry, so its clock can still break a tie.
    peers: Mutex<BTreeMap<NodeId, u64>>,
}

impl ClusterClock {
    pub(crate) fn new(
        node: NodeId,
        memberships: watch::Receiver<ActiveMembership>,
        transport: Arc<dyn Transport>,
    ) -> Self {
        Self { node, memberships, transport, started: Instant::now(), peers: Mutex::default() }
    }

    /// The cluster's time: the median of the voters' clocks, or this node's own clock if too few of them are known.
    pub(crate) fn time(&self) -> ClusterTime {
        self.majority_time().unwrap_or_else(|| ClusterTime::of_clock(Duration::from_millis(own_time())))
    }

    /// The [cluster's time](Self::time), as a duration since 1970.
    pub(crate) fn now(&self) -> Duration {
        Duration::from_millis(self.time().now())
    }

    /// The median of the voters' clocks; `None` unless this node knows the clocks of a majority of the voters.
    pub(crate) fn majority_time(&self) -> Option<ClusterTime> {
        let voters: BTreeSet<NodeId> = {
            let membership = &self.memberships.borrow().membership;
            membership.voters.keys().chain(membership.outgoing.keys()).copied().collect()
        };
        let own = own_time();
        let uptime = self.uptime();
        let peers = self.peers.lock();
        let clock = |node: &NodeId| {
            if *node == self.node { Some(own) } else { peers.get(node).map(|start| start.saturating_add(uptime)) }
        };
        median(own, voters.iter().filter_map(clock).collect(), voters.len())
    }

    /// Reads the clocks of all peers periodically. Never ends.
    pub(crate) async fn run(self: Arc<Self>) {
        loop {
            let statuses = self.transport.peers();
            let connected = Vec::from_iter(statuses.iter().filter(|it| it.connected.is_some()).map(|it| it.node));
            let members = Vec::from_iter(self.memberships.borrow().membership.members().map(|(node, _)| node));
            self.peers.lock().retain(|node, _| connected.contains(node) || members.contains(node));
            connected.into_iter().for_each(|peer| self.ask(peer));
            sleep(INTERVAL).await;
        }
    }

    pub(crate) fn ask(&self, peer: NodeId) {
        self.send(peer, ClockMessage { asked: self.uptime(), time: None });
    }

    pub(crate) fn receive(&self, from: NodeId, ClockMessage { asked, time }: ClockMessage) {
        let Some(time) = time else { return self.send(from, ClockMessage { asked, time: Some(own_time()) }) };
        if let Some(round_trip) = self.uptime().checked_sub(asked).filter(|time| *time <= 2 * TOLERANCE_MS) {
            self.peers.lock().insert(from, time.saturating_sub(asked + round_trip / 2));
        }
    }

    fn send(&self, to: NodeId, message: ClockMessage) {
        let _asked_again_later = encode_clock(message).map(|frame| self.transport.send(to, frame));
    }

    /// The time since `started`, in milliseconds.
    fn uptime(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}

fn own_time() -> u64 {
    milliseconds(runtime::wall_clock())
}

/// The median of the voters' `clocks`, if they are a majority. The node's `own` clock is preferred where it is close
/// enough, because it doesn't jitter. An even number of clocks has two medians, and any time between them may be right.
fn median(own: u64, mut clocks: Vec<u64>, voters: usize) -> Option<ClusterTime> {
    if 2 * clocks.len() <= voters {
        return None;
    }
    clocks.sort_unstable();
    let earliest = *clocks.get((clocks.len() - 1) / 2)?;
    let latest = *clocks.get(clocks.len() / 2)?;
    let or_own = |time: u64| if time.abs_diff(own) <= TOLERANCE_MS { own } else { time };
    Some(ClusterTime::new(or_own(own.clamp(earliest, latest)), or_own(latest)))
}

const INTERVAL: Duration = Duration::from_secs(5);

/// The maximum error of a peer's clock reading, in milliseconds. The error can be up to half of the reading's
/// round-trip time.
const TOLERANCE_MS: u64 = 2_000;

#[cfg(test)]
mod tests {
    use blockraft_protocol::client::ClusterTime;

    use super::median;

    #[test]
    fn only_a_majority_overrules_the_own_clock_and_a_tie_shortens_no_lifetime() {
        let late = 10_000;
        let right = 50_000;
        let ahead = 90_000;
        for (own, clocks, voters, expected) in [
            (late, vec![late, right, right], 3, Some((right, right))),
            (ahead, vec![ahead, right, right], 3, Some((right, right))),
            (right, vec![right, right + 900, ahead], 3, Some((right, right))),
            (late, vec![late, right, right], 5, Some((right, right))),
            (late, vec![late, right], 3, Some((late, right))),
            (right, vec![right, late], 2, Some((right, right))),
            (late, vec![right], 1, Some((right, right))),
            (late, vec![late], 3, None),
            (late, vec![late, right], 4, None),
            (late, vec![], 0, None),
        ] {
            let expected = expected.map(|(now, latest)| ClusterTime::new(now, latest));
            assert_eq!(median(own, clocks.clone(), voters), expected, "{own} among {clocks:?}");
        }
    }
}
