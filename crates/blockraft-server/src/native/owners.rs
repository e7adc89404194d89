//! Requests about owners, and about their pins.

use blockraft_blocks::Cid;
use blockraft_catalog::{Label, PinRoot};
use blockraft_node::{Consistency, Owner, OwnerError, OwnerUpdate, PinError, PinOptions, PinSet, UnpinOptions};
use blockraft_protocol::client::owner::{self as wire, OWNERS_MAX};
use blockraft_protocol::client::{DagResult, ListedOwner, PinOwnerAndLifetime};
use blockraft_types::RequestId;

use crate::native::operations::unread;
use crate::native::pinning::{DagOperationOutcome, added, refused, write_failure_response};
use crate::native::served_node::ServedNode;

/// Returns the pin set of `owner`, or the set of all pins for `None`.
pub(crate) fn pin_set(served: &ServedNode, owner: Option<&str>) -> Result<PinSet, PinError> {
    Ok(owner.map(parse).transpose()?.into_iter().fold(served.node.pin_set(), PinSet::of_owner))
}

pub(crate) async fn add_pin(
    served: &ServedNode,
    request_id: RequestId,
    cid: &Cid,
    options: &PinOptions,
    terms: &PinOwnerAndLifetime,
) -> DagOperationOutcome {
    let adding = async {
        let pins = pin_set(served, terms.owner.as_deref())?.expiring(terms.expires).dated(terms.created);
        let root = pins.prepare_root(cid).await?;
        pins.add_in(Some(request_id), root, options).await
    };
    match Box::pin(adding).await {
        Err(PinError::OverQuota) => over_quota(served, terms.owner.as_deref(), cid, options).await,
        pinning => added(served, pinning),
    }
}

/// Builds the refusal for a pin that exceeds the quota of `owner`, including the owner's current usage.
pub(crate) async fn over_quota(
    served: &ServedNode,
    owner: Option<&str>,
    root: &Cid,
    options: &PinOptions,
) -> DagOperationOutcome {
    if let Ok(pins) = pin_set(served, owner)
        && let Some(usage) = Box::pin(pins.quota_usage(Some((root, options.extent)))).await
    {
        let reason = format!("{} ({usage})", PinError::OverQuota);
        return Ok((served.node.status().last_applied(), DagResult::PinRefused { reason }));
    }
    refused(served, PinError::OverQuota)
}

pub(crate) async fn remove_pins(
    served: &ServedNode,
    request_id: RequestId,
    cid: &Cid,
    options: &UnpinOptions,
    owner: Option<&str>,
) -> DagOperationOutcome {
    let removing =
        async { pin_set(served, owner)?.remove_own_in(Some(request_id), PinRoot::for_cid(cid), options).await };
    match Box::pin(removing).await {
        Ok(removed) => Ok((removed.position, DagResult::OwnPinsRemoved(removed.value))),
        Err(error) => refused(served, error),
    }
}

pub(crate) async fn set(
    served: &ServedNode,
    request_id: RequestId,
    owner: &str,
    update: wire::OwnerUpdate,
) -> DagOperationOutcome {
    match (parse(owner), checked(update)) {
        (Ok(owner), Ok(update)) => match served.node.set_owner(Some(request_id), owner, update).await {
            Ok(position) => Ok((position, DagResult::OwnerChanged)),
            Err(error) => unchanged(served, error),
        },
        (Err(error), _) | (_, Err(error)) => refused(served, error),
    }
}

pub(crate) async fn remove(served: &ServedNode, request_id: RequestId, owner: &str) -> DagOperationOutcome {
    let Ok(owner) = parse(owner) else { return Ok((served.node.status().last_applied(), DagResult::OwnerAbsent)) };
    match served.node.remove_owner(Some(request_id), owner).await {
        Ok(removed) if removed.value => Ok((removed.position, DagResult::OwnerChanged)),
        Ok(removed) => Ok((removed.position, DagResult::OwnerAbsent)),
        Err(error) => unchanged(served, error),
    }
}

pub(crate) async fn list(served: &ServedNode, after: Option<&str>) -> DagOperationOutcome {
    let after = match after.map(parse).transpose() {
        Ok(after) => after,
        Err(error) => return refused(served, error),
    };
    let page = served.node.owners(after, OWNERS_MAX, Consistency::Linearizable).await;
    let page = page.map_err(|error| unread(served, &error))?;
    let mut owners = Vec::new();
    let mut bytes = 0;
    for (owner, record) in page.value.items {
        let mut listed = ListedOwner::default();
        let usage = record.usage;
        listed.name = owner.to_string();
        listed.quota = record.quota;
        listed.may_share = record.may_share;
        listed.pins = usage.pins;
        listed.pinned_bytes = usage.pinned_bytes;
        listed.uploaded_bytes = usage.uploaded_bytes;
        listed.references = record.references.into_iter().map(String::from).collect();
        bytes += listed.references.iter().map(String::len).sum::<usize>();
        owners.push(listed);
        if bytes > PAGE_BYTES {
            break;
        }
    }
    Ok((page.position, DagResult::Owners(owners)))
}

pub(crate) async fn garbage(served: &ServedNode, names: &[String]) -> DagOperationOutcome {
    // Do a linearizable read first, so that the local reads below are up to date.
    let page = served.node.owners(None, 1, Consistency::Linearizable).await;
    let position = page.map_err(|error| unread(served, &error))?.position;
    let mut bytes = Vec::new();
    for name in names {
        let owner = match parse(name) {
            Ok(owner) => owner,
            Err(error) => return refused(served, error),
        };
        bytes.push(served.node.owner_garbage_bytes(&owner).await.map_err(|error| unread(served, &error))?);
    }
    Ok((position, DagResult::OwnerGarbage(bytes)))
}

fn checked(told: wire::OwnerUpdate) -> Result<OwnerUpdate, PinError> {
    let labels = |names: Vec<String>| {
        let labels: Result<Vec<Label>, _> = names.into_iter().map(Label::new).collect();
        labels.map_err(|error| PinError::Options { reason: error.to_string() })
    };
    let mut update = OwnerUpdate::default();
    (update.quota, update.may_share) = (told.quota, told.may_share);
    (update.grant, update.revoke) = (labels(told.grant)?, labels(told.revoke)?);
    Ok(update)
}

fn parse(owner: &str) -> Result<Owner, PinError> {
    owner.parse::<Owner>().map_err(|error| PinError::Options { reason: error.to_string() })
}

fn unchanged(served: &ServedNode, error: OwnerError) -> DagOperationOutcome {
    match error {
        OwnerError::Write(error) => write_failure_response(served, &error),
        error => Ok((served.node.status().last_applied(), DagResult::PinRefused { reason: error.to_string() })),
    }
}

/// A page of owners ends once their reference names exceed this many bytes, so that the response fits into a frame
/// header.
const PAGE_BYTES: usize = 4 << 10;
