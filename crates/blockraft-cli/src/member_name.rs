//! A member on the command line: its id, or its name in `serve --members`.

use std::str::FromStr;

use blockraft_input::value;
use blockraft_server::internal::MemberNames;
use blockraft_types::NodeId;

use crate::exit::CommandError;

/// A member as the user typed it. A number is always an id.
#[derive(Clone, Debug)]
pub(crate) enum MemberIdOrName {
    Id(NodeId),
    Name(String),
}

impl MemberIdOrName {
    /// Resolves the id or name to exactly one member.
    pub(crate) fn among(&self, names: &MemberNames) -> Result<NodeId, CommandError> {
        let name = match self {
            Self::Id(node) => return Ok(*node),
            Self::Name(name) => name.as_str(),
        };
        let mut nodes = names.members().filter(|(known, _)| *known == name).map(|(_, node)| node);
        match (nodes.next(), nodes.next()) {
            (Some(node), None) => Ok(node),
            (Some(one), Some(other)) => Err(CommandError::usage(format!(
                "the name {name:?} is ambiguous: it stands for nodes {one} and {other}"
            ))
            .hint("use the id, and give all members the same --members")),
            (None, _) => Err(CommandError::usage(format!("no member has the name {name:?}"))
                .hint(legend(names).unwrap_or_else(|| NO_NAMES.to_owned()))),
        }
    }
}

impl FromStr for MemberIdOrName {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match value::clean(text) {
            "" => Err("expected the id or the name of a member"),
            text => Ok(text.parse().map_or_else(|_| Self::Name(text.to_lowercase()), |id| Self::Id(NodeId(id)))),
        }
    }
}

/// Formats all member names with their ids as one line; `None` if no member has a name.
pub(crate) fn legend(names: &MemberNames) -> Option<String> {
    let pairs: Vec<_> = names.members().map(|(name, node)| format!("{name} is node {node}")).collect();
    (!pairs.is_empty()).then(|| pairs.join(", "))
}

const NO_NAMES: &str = "use the id: only members that start with `serve --members` have names";
