//! Warns about IPNS keys that would be lost by removing a member.

use blockraft_client::{Client, NodeId, SELF_KEY};
use blockraft_input::escape::escaped;

use crate::output::Output;

/// Warns about each IPNS key that no responding member other than `member` has. The member's own peer key is included
/// only if a reference is published under it.
pub(super) async fn warn_before_removal(client: &Client, member: NodeId, output: &Output) {
    let Ok(set) = client.key_set().await else { return };
    let keys = &set.list().keys;
    for key in keys {
        if keys.iter().any(|same| same.id == key.id && same.holders.iter().any(|holder| *holder != member)) {
            continue;
        }
        let id = &key.id;
        match key.name.as_deref() {
            Some(SELF_KEY) if key.reference.is_none() => {}
            Some(name) => output.warn(escaped(format_args!(
                "only node {member} has the key of {id}: keep its file swarm/keys/{name}, and run \
                 `blockraft key import` with it"
            ))),
            None => output.warn(escaped(format_args!(
                "no responding member has the key of {id}: keep the directory swarm/keys of node {member}, if it \
                 still exists, and see `blockraft key import --help`"
            ))),
        }
    }
}
