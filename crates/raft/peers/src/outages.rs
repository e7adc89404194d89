//! Logs rate-limited warnings about unreachable members, with the cause.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_driver::ActiveMembership;
use blockraft_transport::{PeerAddress, Transport};
use blockraft_types::NodeId;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tracing::{info, warn};

/// Logs the outages of members that have no connection, until the driver stops.
pub async fn log_outages(
    local_id: NodeId,
    mut memberships: watch::Receiver<ActiveMembership>,
    transport: Arc<dyn Transport>,
) {
    let mut outages = MemberOutages::default();
    while !matches!(timeout(CHECK_INTERVAL, memberships.changed()).await, Ok(Err(_))) {
        let others: Vec<_> = memberships.borrow().membership.members().map(|(node, _)| node).collect();
        let links = transport.peers();
        let is_connected = |node| links.iter().any(|link| link.node == node && link.connected.is_some());
        let others = others.into_iter().filter(|node| *node != local_id);
        outages.update(others.map(|node| (node, is_connected(node))), transport.as_ref());
    }
}

/// The members that can't be reached at present.
#[derive(Debug, Default)]
pub struct MemberOutages(BTreeMap<NodeId, MemberOutage>);

#[derive(Debug)]
struct MemberOutage {
    since: Instant,
    next_warning: Duration,
}

impl MemberOutages {
    /// Records whether each other member is reachable, and logs long outages and their ends.
    pub fn update(&mut self, members: impl Iterator<Item = (NodeId, bool)>, transport: &dyn Transport) {
        let mut earlier = core::mem::take(&mut self.0);
        for (node, is_reachable) in members {
            let mut outage =
                earlier.remove(&node).unwrap_or(MemberOutage { since: Instant::now(), next_warning: FIRST_WARNING });
            let elapsed = outage.since.elapsed();
            if is_reachable {
                if outage.next_warning != FIRST_WARNING {
                    info!(peer = node.0, seconds = elapsed.as_secs(), "member_reachable_again");
                }
                continue;
            }
            if outage.next_warning <= elapsed {
                let address =
                    transport.peers().into_iter().find(|link| link.node == node).and_then(|link| link.address);
                let address = address.as_ref().map(PeerAddress::as_str);
                let cause = transport.connect_error(node).map(|failure| failure.to_string());
                warn!(peer = node.0, address, cause, seconds = elapsed.as_secs(), "member_unreachable");
                outage.next_warning = elapsed + WARNING_INTERVAL;
            }
            self.0.insert(node, outage);
        }
    }
}

const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// How long a member is unreachable before the first warning. An ordinary restart takes less time.
const FIRST_WARNING: Duration = Duration::from_secs(10);
const WARNING_INTERVAL: Duration = Duration::from_secs(60);
