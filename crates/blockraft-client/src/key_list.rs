//! Merges the IPNS key lists of all members.

use std::collections::BTreeMap;

use blockraft_protocol::client::swarm::{IpnsKey, SwarmFailureKind};
use blockraft_types::NodeId;

use crate::swarm::SwarmError;

/// The keys of a cluster.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct KeyList {
    /// The keys, by name. A name occurs more than once if members hold different keys under it.
    pub keys: Vec<ClusterKey>,
    /// The members that responded with a list of their keys.
    pub asked: Vec<NodeId>,
    /// The members that didn't list their keys, with the reason: they are down, or have no swarm.
    pub unasked: BTreeMap<NodeId, SwarmError>,
    pub(crate) voters: Vec<NodeId>,
}

/// A key, and the members that hold it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClusterKey {
    /// The key's name; `None` if none of the responding members has the key.
    pub name: Option<String>,
    /// The IPNS name, in base 36.
    pub id: String,
    /// The name of the reference whose target is published under this key's IPNS name, if any.
    pub reference: Option<String>,
    /// The members with the key.
    pub holders: Vec<NodeId>,
    /// The responding members that don't have the key. Empty for [`SELF_KEY`].
    pub lacking: Vec<NodeId>,
}

impl KeyList {
    pub(crate) fn of(responses: BTreeMap<NodeId, Result<Vec<IpnsKey>, SwarmError>>) -> Self {
        let mut found = BTreeMap::new();
        let mut asked = Vec::new();
        let mut unasked = BTreeMap::new();
        for (node, response) in responses {
            let keys = match response {
                Ok(keys) => keys,
                Err(error) => {
                    unasked.insert(node, error);
                    continue;
                }
            };
            asked.push(node);
            for IpnsKey { name, id, reference, .. } in keys {
                let (known, holders): &mut (Option<String>, Vec<NodeId>) = found.entry((name.clone(), id)).or_default();
                *known = known.take().or(reference);
                holders.extend(name.map(|_| node));
            }
        }
        let held: Vec<String> = found.keys().filter(|(name, _)| name.is_some()).map(|(_, id)| id.clone()).collect();
        found.retain(|(name, id), _| name.is_some() || !held.contains(id));
        let own = found.iter().filter(|((name, _), _)| name.as_deref() == Some(SELF_KEY));
        let own: BTreeMap<String, Vec<NodeId>> =
            own.map(|((_, id), (_, holders))| (id.clone(), holders.clone())).collect();
        let keys = found.into_iter().map(|((name, id), (reference, holders))| {
            let is_shared = name.as_deref() != Some(SELF_KEY);
            // A member also has the key if it is that member's own peer key. When a peer key is published, the other
            // members store it under a second name, but its owner has it only as `self`.
            let has = |node: &NodeId| holders.contains(node) || own.get(&id).is_some_and(|own| own.contains(node));
            let lacking = asked.iter().copied().filter(|node| is_shared && !has(node)).collect();
            ClusterKey { name, id, reference, holders, lacking }
        });
        Self { keys: keys.collect(), asked, unasked, voters: Vec::new() }
    }

    /// Whether `holders` are a majority of the voters, not counting voters whose swarm is known to be disabled.
    pub(crate) fn is_durable_at(&self, holders: &[NodeId]) -> bool {
        let is_off =
            |node| matches!(self.unasked.get(node), Some(SwarmError::Failed { fault: SwarmFailureKind::Off, .. }));
        let voters = self.voters.iter().filter(|node| !is_off(*node));
        voters.clone().count() < 2 * voters.filter(|node| holders.contains(node)).count()
    }

    /// The names of the keys that all members should hold, without duplicates.
    #[must_use]
    pub fn names(&self) -> Vec<&str> {
        let mut names: Vec<&str> = self.keys.iter().filter_map(|key| key.name.as_deref()).collect();
        names.retain(|name| *name != SELF_KEY);
        names.dedup();
        names
    }

    /// Finds the only key with this name or, if `holder` is given, the key that this member stores under the name.
    ///
    /// # Errors
    ///
    /// [`SwarmError::NoKey`] or [`SwarmError::Conflict`].
    pub fn find(&self, name: &str, holder: Option<NodeId>) -> Result<&ClusterKey, SwarmError> {
        if let Some(error) = holder.and_then(|node| self.unasked.get(&node)) {
            return Err(error.clone());
        }
        let named = self.keys.iter().filter(|key| key.name.as_deref() == Some(name));
        let found: Vec<_> = named.filter(|key| holder.is_none_or(|node| key.holders.contains(&node))).collect();
        match (found.as_slice(), holder) {
            ([key], _) => Ok(key),
            ([], Some(node)) => Err(SwarmError::Failed {
                node,
                fault: SwarmFailureKind::Absent,
                cause: format!("there is no key {name:?}"),
            }),
            ([], None) => {
                Err(SwarmError::NoKey { name: name.to_owned(), unasked: self.unasked.keys().copied().collect() })
            }
            (keys, _) => {
                let location = |key: &&ClusterKey| {
                    let nodes: Vec<String> = key.holders.iter().map(NodeId::to_string).collect();
                    format!("{} at node {}", key.id, nodes.join(", "))
                };
                Err(SwarmError::Conflict { name: name.to_owned(), keys: keys.iter().map(location).collect() })
            }
        }
    }
}

/// The name of the key behind a member's peer id. Each member has a different key under this name.
pub const SELF_KEY: &str = "self";
