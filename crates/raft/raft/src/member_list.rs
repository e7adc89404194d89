//! Parses a member list such as `1=a:7000,2=b:7000`.

use std::collections::BTreeMap;

use blockraft_transport::PeerAddress;
use blockraft_types::NodeId;
use blockraft_types::membership::MEMBERS_MAX;

use crate::error::{Error, ErrorKind};

/// Returns the address of each member in `list`.
///
/// # Errors
/// [`ErrorKind::Invalid`].
pub fn parse(list: &str) -> Result<BTreeMap<NodeId, PeerAddress>, Error> {
    let invalid = |what: String| ErrorKind::Invalid.saying(format_args!("the list of members {what}"));
    let list = list.split('=').map(str::trim).collect::<Vec<_>>().join("=");
    // Treat a byte order mark as a separator: the list may come from a file, and `fs::read_to_string` doesn't strip
    // one.
    let is_separator = |letter: char| letter.is_whitespace() || matches!(letter, ',' | ';' | '\u{feff}');
    let mut members = BTreeMap::new();
    for member in list.split(is_separator).filter(|member| !member.is_empty()) {
        let pair = member.split_once('=').and_then(|(id, address)| Some((id.parse().ok()?, address.parse().ok()?)));
        let Some((id @ 1.., address)) = pair else {
            return Err(invalid(format!("has {member:?}: expected `id=host:port`, with an id and a port above 0")));
        };
        if members.insert(NodeId(id), address).is_some() {
            return Err(invalid(format!("has the id {id} twice")));
        }
    }
    if members.len() <= MEMBERS_MAX {
        Ok(members)
    } else {
        Err(invalid(format!("has more than {MEMBERS_MAX} members")))
    }
}
