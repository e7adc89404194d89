//! The rebuild permit, which lets one member at a time discard its log to rebuild its catalog, and only while all other
//! members have theirs.
//!
//! A member claims the permit by writing a reference, and stops for the rebuild only if every member has that log entry
//! soon afterwards. A member that is down or rebuilding won't have it. Before other members take over a claim, they
//! wait longer than its holder needs to stop.

use core::time::Duration;

use blockraft_catalog::{Label, ReferenceChange, ReferenceTarget, ReservedReferenceKind};
use blockraft_node::{Consistency, Node, ReadError};
use blockraft_types::{LogIndex, NodeId};
use tokio::time::{Instant, sleep};

/// A node's claim on the cluster's permit to rebuild a catalog: the node id, and a random number.
type RebuildClaim = (u64, u64);

/// Acquires the rebuild permit. Resolves when the cluster can do without this node, which must then stop.
pub(crate) async fn take(node: &Node) {
    let mut seen = (None, Instant::now());
    loop {
        let before = node.status();
        sleep(LOOK_INTERVAL).await;
        if before.leader().is_none() || !can_spare(node, before.commit_index().max(LogIndex(1))) {
            continue;
        }
        let expected = match claim(node).await {
            Ok(claim) => claim,
            // The damage affects the catalog's references, so no permit can be claimed. Rebuild without one.
            Err(ReadError::Storage { .. }) => return,
            Err(_) => continue,
        };
        if seen.0 != expected {
            seen = (expected.clone(), Instant::now());
        }
        if expected.as_ref().is_some_and(|claim| !is_own(node, claim)) && seen.1.elapsed() < TAKEOVER_TIME {
            continue;
        }
        let begun = Instant::now();
        let own: RebuildClaim = (before.node().0, rand::random());
        let change = ReferenceChange { name: name(), expected, target: ReferenceTarget::of_record(&own).ok() };
        let Ok(claimed) = node.change_reference(change).await else { continue };
        while begun.elapsed() < CLAIM_LIFETIME {
            if can_spare(node, claimed.index) {
                return;
            }
            sleep(LOOK_INTERVAL).await;
        }
    }
}

/// Releases the rebuild permit, if this node holds it.
pub(crate) async fn release(node: &Node) {
    if let Some(own) = claim(node).await.ok().flatten().filter(|claim| is_own(node, claim)) {
        let change = ReferenceChange { name: name(), expected: Some(own), target: None };
        let _or_taken_over = node.change_reference(change).await;
    }
}

async fn claim(node: &Node) -> Result<Option<ReferenceTarget>, ReadError> {
    Ok(node.reference(name(), Consistency::Linearizable).await?.value.map(|reference| reference.target))
}

fn is_own(node: &Node, claim: &ReferenceTarget) -> bool {
    claim.record().is_ok_and(|(holder, _): RebuildClaim| holder == node.status().node().0)
}

/// Whether the cluster can do without this node: there is a leader, all members have the log entry at `index`, and the
/// connected peers are a quorum by themselves.
fn can_spare(node: &Node, index: LogIndex) -> bool {
    let status = node.status();
    let is_connected =
        |voter: &&NodeId| status.peers.iter().any(|peer| peer.node == **voter && peer.connected.is_some());
    let membership = &status.driver.core.membership;
    let mut halves = [&membership.voters, &membership.outgoing].into_iter().filter(|half| !half.is_empty());
    status.leader().is_some()
        && index <= status.driver.core.held_by_all
        && halves.all(|half| half.len() / 2 < half.keys().filter(is_connected).count())
}

fn name() -> Label {
    Label::new(ReservedReferenceKind::Rebuild.prefix()).expect("the name fits into a label")
}

const LOOK_INTERVAL: Duration = Duration::from_millis(250);

const CLAIM_LIFETIME: Duration = Duration::from_secs(10);

/// How long a member waits before it takes over another member's claim on the rebuild permit. It exceeds a claim's
/// lifetime plus the time to stop a server.
const TAKEOVER_TIME: Duration = Duration::from_secs(45);
