//! Finds problems with IPNS keys: keys that no member or only one member has, damaged key files, and duplicate key
//! names.
//!
//! A damaged key file counts as missing. The member replaces it with another member's copy within seconds of reading
//! it, and rereads its key files every ten minutes. Until the repair, the verdict is `degraded`. `blockraft key import`
//! also replaces the file.

use blockraft_types::NodeId;

use crate::client::{GroupStatus, IpnsKeyReport, MissingKey};
use crate::health::observation::ClusterObservations;

/// The IPNS names of the keys that no responding member has.
pub(crate) fn keyless_names(seen: &ClusterObservations, view: &GroupStatus) -> Vec<String> {
    lacked_by_all(seen, view, None)
}

/// The keys that only `node` has. Empty if it doesn't report its keys.
pub(crate) fn unreplicated_keys(seen: &ClusterObservations, view: &GroupStatus, node: NodeId) -> Vec<String> {
    let Some(IpnsKeyReport::Lacks(own)) = seen.report(node).and_then(|it| it.keys.as_ref()) else { return Vec::new() };
    lacked_by_all(seen, view, Some(node)).into_iter().filter(|id| !may_lack(own, id)).collect()
}

/// Returns a key name that is used by more than one key, if any. This can result from copying key files, or from keys
/// of release 0.6.0 or earlier.
pub(crate) fn conflicting_key_name(seen: &ClusterObservations, view: &GroupStatus) -> Option<String> {
    view.members.iter().find_map(|member| seen.report(member.node)?.key_conflict.clone())
}

/// Returns each member that has a damaged copy of a key, with the key's IPNS name. Omits the keys in `lost`, which are
/// lost altogether.
pub(crate) fn damaged_copies(seen: &ClusterObservations, view: &GroupStatus, lost: &[String]) -> Vec<(NodeId, String)> {
    let damaged = |node: NodeId| Some((node, seen.report(node)?.damaged_key.clone()?));
    view.members.iter().filter_map(|member| damaged(member.node)).filter(|(_, id)| !lost.contains(id)).collect()
}

/// The keys that all responding members lack, published ones first. Empty if a member doesn't report its keys, since it
/// may have any key.
fn lacked_by_all(seen: &ClusterObservations, view: &GroupStatus, except: Option<NodeId>) -> Vec<String> {
    let mut lists = Vec::new();
    for node in view.members.iter().map(|member| member.node).filter(|node| Some(*node) != except && seen.is_up(*node))
    {
        match seen.report(node).and_then(|it| it.keys.as_ref()) {
            Some(IpnsKeyReport::NoSwarm) => {}
            Some(IpnsKeyReport::Lacks(keys)) => lists.push(keys),
            _ => return Vec::new(),
        }
    }
    let mut keys = lists.iter().copied().min_by_key(|list| list.len()).cloned().unwrap_or_default();
    keys.retain(|key| lists.iter().all(|list| may_lack(list, &key.id)));
    keys.sort_by_key(|key| !key.is_published);
    keys.into_iter().map(|key| key.id).collect()
}

/// Whether a member that reported `list` as its missing keys may be missing the key `id`. A list of maximum length may
/// have been truncated, so any key may be missing then.
fn may_lack(list: &[MissingKey], id: &str) -> bool {
    list.len() >= IpnsKeyReport::LACKING_MAX || list.iter().any(|key| key.id == id)
}

/// Formats IPNS names for a message: "the IPNS name k51…", or "the IPNS name k51… and 2 more". Returns `None` if there
/// are none.
pub(crate) fn first_and_count(names: &[String]) -> Option<String> {
    let (first, others) = names.split_first()?;
    let more = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
    Some(format!("the IPNS name {first}{more}"))
}
