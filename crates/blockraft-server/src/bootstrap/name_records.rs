//! Stores the members' names in the catalog, so that a member's name is known even if it is down and in no running
//! member's list.
//!
//! Each name is the record of the reference `blockraft/member/ID`.

use core::time::Duration;
use std::collections::BTreeMap;
use std::path::PathBuf;

use blockraft_catalog::{ReferenceTarget, ReservedReferenceKind};
use blockraft_client::Client;
use blockraft_node::{Consistency, Node};
use blockraft_protocol::health::NodeNames;
use blockraft_types::{Membership, NodeId};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};
use tracing::debug;

use crate::bootstrap::names::MemberNames;
use crate::own_references::{self, ReferenceListing};

/// Reads the member names from the catalog of any one member. Needs no quorum. The result is empty if no member
/// responds quickly.
pub async fn recorded_names(client: &Client) -> NodeNames {
    let read = own_references::list_through(client, PREFIX, blockraft_client::Consistency::Local);
    let listing = timeout(READ_TIMEOUT, Box::pin(read)).await.ok().and_then(Result::ok);
    decode(&listing.unwrap_or_default())
}

/// Stores the names from this member's member list in the catalog, and publishes all known names to `shown`, until the
/// node stops.
pub(crate) async fn keep(node: Node, data_dir: PathBuf, shown: watch::Sender<BTreeMap<NodeId, String>>) {
    let mut listed = MemberNames::default();
    let mut listed_for = None;
    loop {
        // Read the membership each time, because a replaced member keeps its name but gets a new node id.
        let membership = node.memberships().borrow().membership.clone();
        if listed_for.as_ref() != Some(&membership) {
            let data_dir = data_dir.clone();
            let current = membership.clone();
            if let Ok(Ok(names)) = spawn_blocking(move || MemberNames::read(&data_dir, &current)).await {
                listed = names;
                listed_for = Some(membership.clone());
            }
        }
        if let Ok(listing) = own_references::list(&node, PREFIX, Consistency::Local).await {
            let mut names = listed.clone();
            names.complete(&decode(&listing), |id| membership.incarnation(id).is_some());
            shown.send_replace(names.unique().iter().map(|(id, name)| (id, name.to_owned())).collect());
            // Record the names in the catalog, with a timeout: the write waits for a quorum, and must not block the
            // updates of the `shown` channel.
            if let Ok(Err(error)) = timeout(WRITE_TIMEOUT, record(&node, &membership, &listed, &listing)).await {
                debug!(%error, "member_names_not_recorded");
            }
        }
        let mut memberships = node.memberships();
        let changed = memberships.wait_for(|now| now.membership != membership);
        if let Ok(false) = timeout(INTERVAL, async { changed.await.is_ok() }).await {
            // The membership channel is closed because the node is stopping. Sleep to avoid a busy loop.
            sleep(INTERVAL).await;
        }
    }
}

/// Records the members' names. Only a member itself replaces its existing record, so members whose lists differ don't
/// keep overwriting each other.
async fn record(
    node: &Node,
    membership: &Membership,
    listed: &MemberNames,
    listing: &ReferenceListing,
) -> Result<(), anyhow::Error> {
    let own = node.status().node();
    // Write nothing without a leader, or while a new member still replays the configurations from before its admission.
    if node.current_leader().is_none() || membership.incarnation(own).is_none() {
        return Ok(());
    }
    for (id, name) in listed.unique().iter() {
        let key = id.to_string();
        // Skip a name that is too long for a record. It is then known only from the member lists.
        if let Ok(target) = ReferenceTarget::of_record(&name)
            && (id == own || !listing.contains_key(&key))
        {
            own_references::set(node, PREFIX, listing, &key, Some(target)).await?;
        }
    }
    own_references::delete_those_of_removed(node, PREFIX, listing).await
}

/// Decodes the member names. Skips names that commands would parse as a node id, or that contain control characters.
fn decode(listing: &ReferenceListing) -> NodeNames {
    let is_name = |name: &String| !name.is_empty() && name.parse::<u64>().is_err() && !name.contains(char::is_control);
    let named = |(id, target): (&String, &ReferenceTarget)| {
        Some((NodeId(id.parse().ok()?), target.record::<String>().ok().filter(is_name)?))
    };
    listing.iter().filter_map(named).collect()
}

const PREFIX: &str = ReservedReferenceKind::MemberName.prefix();

const INTERVAL: Duration = Duration::from_secs(1);
const READ_TIMEOUT: Duration = Duration::from_secs(2);
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use blockraft_catalog::ReferenceTarget;
    use blockraft_test_inputs::check_parser;
    use blockraft_types::NodeId;

    use super::decode;

    const DB_3: &[u8] = b"\x01\x55\x00\x06\x01\x04db-3";

    #[test]
    fn a_name_record_has_its_golden_bytes() {
        let target = ReferenceTarget::of_record(&"db-3").unwrap();
        assert_eq!(Vec::from(target.clone()), DB_3);
        assert_eq!(decode(&[("4".to_owned(), target)].into()).label(NodeId(4)), "db-3 (node 4)");
    }

    #[test]
    fn mutated_name_records_give_no_id_and_no_control_character() {
        check_parser(&[DB_3], |bytes| {
            let Ok(target) = ReferenceTarget::try_from(bytes.to_vec()) else { return false };
            let names = decode(&[("4".to_owned(), target)].into());
            let Some(name) = names.get(NodeId(4)) else { return false };
            assert!(name.parse::<u64>().is_err() && !name.contains(char::is_control));
            true
        });
    }
}
