//! Formats member names and ids for health messages.

use std::collections::BTreeMap;

use blockraft_types::NodeId;

/// The names of the members that have one. Messages keep the id beside the name, since logs and metrics have only ids.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeNames(BTreeMap<NodeId, String>);

impl NodeNames {
    /// A member's name.
    #[must_use]
    pub fn get(&self, node: NodeId) -> Option<&str> {
        self.0.get(&node).map(String::as_str)
    }

    /// The members with their names, in the order of their ids.
    pub fn iter(&self) -> impl Iterator<Item = (NodeId, &str)> {
        self.0.iter().map(|(node, name)| (*node, name.as_str()))
    }

    /// Formats a member for a message: "db-3 (node 4)", or "node 4" if it has no name.
    #[must_use]
    pub fn label(&self, node: NodeId) -> String {
        self.get(node).map_or_else(|| format!("node {node}"), |name| format!("{name} (node {node})"))
    }

    pub(crate) fn learner(&self, node: NodeId) -> String {
        self.get(node)
            .map_or_else(|| format!("node {node} (a learner)"), |name| format!("{name} (node {node}, a learner)"))
    }

    /// Formats several members for a message, as in "node 1, node 2 and node 3".
    pub(crate) fn list(&self, nodes: &[NodeId]) -> String {
        let labels: Vec<String> = nodes.iter().map(|node| self.label(*node)).collect();
        match labels.split_last() {
            Some((last, others)) if !others.is_empty() => format!("{} and {last}", others.join(", ")),
            _ => labels.concat(),
        }
    }
}

impl FromIterator<(NodeId, String)> for NodeNames {
    fn from_iter<I: IntoIterator<Item = (NodeId, String)>>(names: I) -> Self {
        Self(names.into_iter().collect())
    }
}
