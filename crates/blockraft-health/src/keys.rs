//! Finds IPNS keys that no member has, or only one.

use blockraft_types::NodeId;
use blockraft_wire::client::{GroupStatus, KeyReport, LackingKey};

use crate::observation::Observations;

/// The published names for which no responding member has a key.
pub(crate) fn keyless_names(seen: &Observations, view: &GroupStatus) -> Vec<String> {
    lacked_by_all(seen, view, None).into_iter().filter(|key| key.is_published).map(|key| key.id).collect()
}

/// The keys that only `node` has, and that another member is yet to fetch.
///
/// If `node` is the only member with a swarm, or its release doesn't replicate keys, waiting wouldn't help.
pub(crate) fn unreplicated_keys(seen: &Observations, view: &GroupStatus, node: NodeId) -> Vec<String> {
    let Some(KeyReport::Lacks(own)) = seen.report(node).and_then(|report| report.keys()) else { return Vec::new() };
    // A full list may leave out further keys that the node lacks.
    let has = |id: &String| own.len() < KeyReport::LACKING_MAX && own.iter().all(|lacking| lacking.id != *id);
    lacked_by_all(seen, view, Some(node)).into_iter().map(|key| key.id).filter(has).collect()
}

/// The keys that all responding members with a swarm lack. Empty if a member doesn't tell, since it may have any key.
fn lacked_by_all(seen: &Observations, view: &GroupStatus, except: Option<NodeId>) -> Vec<LackingKey> {
    let mut common: Option<Vec<LackingKey>> = None;
    for node in view.members.iter().map(|member| member.node).filter(|node| Some(*node) != except && seen.is_up(*node))
    {
        match (seen.report(node).and_then(|report| report.keys()), &mut common) {
            (Some(KeyReport::NoSwarm), _) => {}
            (Some(KeyReport::Lacks(keys)), None) => common = Some(keys),
            (Some(KeyReport::Lacks(keys)), Some(common)) => common.retain(|key| keys.contains(key)),
            _ => return Vec::new(),
        }
    }
    common.unwrap_or_default()
}

/// "the IPNS name k51…", or "the IPNS name k51… and 2 more".
pub(crate) fn first_and_count(names: &[String]) -> Option<String> {
    let (first, others) = names.split_first()?;
    let more = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
    Some(format!("the IPNS name {first}{more}"))
}
