//! Lists and changes the reserved references below one prefix, on a node or through a client.

use std::collections::BTreeMap;

use blockraft_catalog::{Label, ReferenceChange, ReferenceTarget};
use blockraft_client::{Client, DagError};
use blockraft_node::{Consistency, Node, ReadError, ReferenceError};
use blockraft_types::NodeId;

/// The targets of references, by their names without the prefix.
pub(crate) type ReferenceListing = BTreeMap<String, ReferenceTarget>;

pub(crate) async fn list(node: &Node, prefix: &str, consistency: Consistency) -> Result<ReferenceListing, ReadError> {
    let mut listing = ReferenceListing::new();
    let mut after = None;
    loop {
        let page = node.references(prefix.to_owned(), after, usize::MAX, consistency).await?.value;
        for (name, reference) in page.references {
            listing.extend(name.as_str().strip_prefix(prefix).map(|key| (key.to_owned(), reference.target)));
        }
        after = page.next;
        if after.is_none() || listing.len() >= LISTED_MAX {
            return Ok(listing);
        }
    }
}

pub(crate) async fn list_through(
    client: &Client,
    prefix: &str,
    consistency: blockraft_client::Consistency,
) -> Result<ReferenceListing, DagError> {
    let mut listing = ReferenceListing::new();
    let mut after = None;
    loop {
        let page = client.references(prefix, after.as_deref(), u32::MAX, consistency).await?;
        for listed in page.references {
            listing.extend(
                listed.name.strip_prefix(prefix).map(|key| (key.to_owned(), ReferenceTarget(listed.current.target))),
            );
        }
        after = page.next;
        if after.is_none() || listing.len() >= LISTED_MAX {
            return Ok(listing);
        }
    }
}

/// Sets or deletes a reference, unless it already has that target or has changed since `listing` was read.
pub(crate) async fn set(
    node: &Node,
    prefix: &str,
    listing: &ReferenceListing,
    key: &str,
    target: Option<ReferenceTarget>,
) -> Result<(), anyhow::Error> {
    let expected = listing.get(key).cloned();
    if expected == target {
        return Ok(());
    }
    let name = Label::new(format!("{prefix}{key}"))?;
    match node.change_reference(ReferenceChange { name, expected, target }).await {
        Ok(_) | Err(ReferenceError::Differs { .. }) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// On the leader, deletes the references that are named after the id of a removed member.
pub(crate) async fn delete_those_of_removed(
    node: &Node,
    prefix: &str,
    listing: &ReferenceListing,
) -> Result<(), anyhow::Error> {
    let membership = node.memberships().borrow().membership.clone();
    let is_removed = |id| membership.incarnation(id).is_none() && Some(id) <= membership.removed_through;
    for key in listing.keys() {
        if node.is_leader() && key.parse().is_ok_and(|id| is_removed(NodeId(id))) {
            set(node, prefix, listing, key, None).await?;
        }
    }
    Ok(())
}

/// The number of references at which a listing stops. It is twice the limit for the most numerous kind of reserved
/// reference, since concurrent writers can slightly exceed that limit.
const LISTED_MAX: usize = 20_000;
