//! Whether removing members drops the last copy of a block or an IPNS key.

use std::collections::BTreeSet;

use blockraft_types::{LogIndex, NodeId};

use crate::client::GroupStatus;
use crate::health::keys::{first_and_count, keyless_names};
use crate::health::observation::ClusterObservations;

/// Whether members may be removed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "a removal is safe, unsafe or undecided")]
pub enum MemberRemovalDecision {
    /// The remaining members have every block and IPNS key that the removed ones may have.
    Safe,
    /// Too early to tell: no data loss is known, but the remaining members haven't yet shown that one of them has all
    /// blocks, or which IPNS keys they have.
    Undecided,
    /// The removed members may have the last copy of a block or an IPNS key. Contains the explanation.
    LastCopy(String),
}

/// The last entry that any member has applied.
#[must_use]
pub fn furthest_applied(seen: &ClusterObservations) -> LogIndex {
    let members = seen.view().into_iter().flat_map(|view| &view.members);
    members.filter_map(|member| Some(seen.group(member.node)?.last_applied.index)).max().unwrap_or(LogIndex(0))
}

/// Decides whether the `removed` members can be removed without data loss. One remaining member must have applied
/// `applied` and have every block that they may have, and each of their IPNS keys must be on some remaining member. A
/// removed member that doesn't respond may have any block or key.
///
/// While writes are running, one member is always ahead of the others, so pass an earlier result of
/// [`furthest_applied`].
#[must_use]
pub fn can_remove(seen: &ClusterObservations, removed: &BTreeSet<NodeId>, applied: LogIndex) -> MemberRemovalDecision {
    let Some(view) = seen.view() else { return MemberRemovalDecision::Undecided };
    let (leaving, staying): (Vec<NodeId>, Vec<NodeId>) =
        view.members.iter().map(|member| member.node).partition(|node| removed.contains(node));
    // Nothing can be lost if no member leaves. Removing all members needs no check either, because the leader refuses
    // it.
    if leaving.is_empty() || staying.is_empty() {
        return MemberRemovalDecision::Safe;
    }
    let who = leaving.iter().map(|node| format!("node {node}")).collect::<Vec<_>>().join(" or ");
    let health = |node: NodeId| seen.report(node)?.health;
    let is_full_copy = |node: NodeId| {
        let Some(own) = health(node) else { return false };
        let lacks_the_same = |other: &NodeId| {
            own.unrepairable_digest.is_some()
                && health(*other).is_some_and(|other| other.unrepairable_digest == own.unrepairable_digest)
        };
        (!own.lacks_copies || leaving.iter().all(lacks_the_same))
            && own.snapshot_blocks.is_none()
            && seen.group(node).is_some_and(|group| group.last_applied.index >= applied)
    };
    let has_blocks = staying.iter().copied().any(is_full_copy);
    let unrepairable = |node: &NodeId| Some((*node, health(*node)?.unrepairable)).filter(|(_, blocks)| *blocks > 0);
    if !has_blocks && let Some((node, blocks)) = staying.iter().find_map(unrepairable) {
        let noun = if blocks == 1 { "block" } else { "blocks" };
        return MemberRemovalDecision::LastCopy(format!(
            "{who} may have the last good copy of {blocks} {noun} that node {node} lacks"
        ));
    }
    // Leave out remaining members that don't report their keys, as just after their swarm has started: they may have
    // all keys or none.
    let reports_keys = |node: &NodeId| seen.report(*node).is_some_and(|report| report.keys.is_some());
    let mut known = view.clone();
    known.members.retain(|member| leaving.contains(&member.node) || reports_keys(&member.node));
    match first_and_count(&last_keys(seen, &known, &leaving)) {
        Some(_) if staying.iter().any(|node| seen.is_up(*node) && !reports_keys(node)) => {
            MemberRemovalDecision::Undecided
        }
        Some(keys) => MemberRemovalDecision::LastCopy(format!("{who} may have the last copy of the key of {keys}")),
        None if has_blocks && staying.iter().any(reports_keys) => MemberRemovalDecision::Safe,
        None => MemberRemovalDecision::Undecided,
    }
}

/// Returns the IPNS keys that would be lost by removing `leaving`: those that no remaining member has, except the keys
/// that the leaving members report as missing too.
fn last_keys(seen: &ClusterObservations, view: &GroupStatus, leaving: &[NodeId]) -> Vec<String> {
    let mut remaining = view.clone();
    remaining.members.retain(|member| !leaving.contains(&member.node));
    let mut keys = keyless_names(seen, &remaining);
    if leaving.iter().all(|node| seen.is_up(*node)) {
        let lost_anyway = keyless_names(seen, view);
        keys.retain(|key| !lost_anyway.contains(key));
    }
    keys
}
