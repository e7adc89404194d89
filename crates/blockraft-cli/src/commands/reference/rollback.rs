//! Rolls a reference back to an earlier target that a tenant has pinned, without creating an operator's pin.

use blockraft_blocks::Cid;
use blockraft_client::{Client, Consistency, DagError, PinExtent, PinSearch, Reference, ReferenceChange};

use crate::commands::pin::{NAME_BYTES_MAX, open_import};
use crate::removals::is_same_root;

/// Points the reference `name` at `target` if `target` is in the reference's history, and is pinned by a tenant that is
/// allowed to move the reference. Returns the previous CID.
///
/// Otherwise changes nothing and returns `None`; the caller then has to pin the target itself.
pub(super) async fn to_tenant_version(
    client: &Client,
    name: &str,
    expected: Option<&Cid>,
    target: &Cid,
) -> Result<Option<Cid>, DagError> {
    for _ in 0..ATTEMPTS_MAX {
        let Some(Reference { current, history }) = client.reference(name, Consistency::Linearizable).await? else {
            return Ok(None);
        };
        if expected.is_some_and(|expected| *expected != current.target) {
            return Err(DagError::ReferenceDiffers);
        }
        let is_version = history.iter().chain([&current]).any(|setting| is_same_root(&setting.target, target));
        if !is_version || !is_pinned_by_deployer(client, name, target).await? {
            return Ok(None);
        }
        let before = current.target;
        if before == *target {
            return Ok(Some(before));
        }
        let change =
            ReferenceChange { name: name.to_owned(), expected: Some(before.clone()), target: Some(target.clone()) };
        let import = open_import(client).await?;
        let published = import.import().publish(change).await;
        import.end().await;
        match published {
            Ok(()) => return Ok(Some(before)),
            Err(DagError::ReferenceDiffers) => {}
            // The cluster didn't accept the tenant's pin: either the tenant has removed it meanwhile, or the member
            // runs release 0.7.0, which requires an operator's pin. Return `None`, so that the caller pins the target
            // itself.
            Err(DagError::Impossible { .. }) => return Ok(None),
            Err(error) => return Err(error),
        }
    }
    Err(DagError::ReferenceDiffers)
}

/// Whether a tenant that may move the reference has a complete recursive pin of `root`.
async fn is_pinned_by_deployer(client: &Client, name: &str, root: &Cid) -> Result<bool, DagError> {
    let tenants = tenants_of(client, root).await?;
    let mut after: Option<String> = None;
    // Owners are listed sorted by name, so stop paging once the listing has passed every tenant that pins the root.
    while tenants.iter().any(|tenant| after.as_ref() < Some(tenant)) {
        let page = client.owners(after.as_deref()).await?;
        let mut deployers = page.iter().filter(|owner| owner.references.iter().any(|granted| granted == name));
        if deployers.any(|owner| tenants.contains(&owner.name)) {
            return Ok(true);
        }
        let Some(last) = page.last() else { break };
        after = Some(last.name.clone());
    }
    Ok(false)
}

/// The owners of the complete recursive pins of `root`.
async fn tenants_of(client: &Client, root: &Cid) -> Result<Vec<String>, DagError> {
    let mut tenants = Vec::new();
    let mut search = PinSearch::default();
    search.text = root.to_string();
    if search.text.len() > NAME_BYTES_MAX {
        return Ok(tenants);
    }
    loop {
        let mut page = client.pin_set().search(&search).await?;
        // The search matches the CID's text, and lists this root's pins first, then pins whose names contain the CID.
        // So stop paging once a page ends with a pin of another root.
        let may_have_more = page.pins.last().is_some_and(|row| is_same_root(&row.cid, root));
        page.pins.retain(|row| row.is_complete && row.extent == PinExtent::Recursive && is_same_root(&row.cid, root));
        tenants.extend(page.pins.into_iter().filter_map(|row| row.owner));
        search.after = page.next.filter(|_| may_have_more);
        if search.after.is_none() {
            return Ok(tenants);
        }
    }
}

/// The maximum number of attempts to move a reference while other clients change it concurrently.
const ATTEMPTS_MAX: usize = 100;
