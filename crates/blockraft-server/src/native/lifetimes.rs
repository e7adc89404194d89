//! Handles requests that edit existing pins, and requests about how many old versions a reference keeps pinned.

use blockraft_blocks::Cid;
use blockraft_node::PinError;
use blockraft_protocol::client::reference::VersionRetention;
use blockraft_protocol::client::{DagResult, PinEdit, PinOptions, PinOwnerAndLifetime};
use blockraft_types::RequestId;

use crate::native::operations::unread;
use crate::native::owners::{over_quota, pin_set};
use crate::native::pinning::{DagOperationOutcome, refused};
use crate::native::references::label;
use crate::native::served_node::ServedNode;

pub(crate) async fn set_expiry(
    served: &ServedNode,
    request_id: RequestId,
    root: &Cid,
    options: &PinOptions,
    terms: &PinOwnerAndLifetime,
) -> DagOperationOutcome {
    let setting = async {
        pin_set(served, terms.owner.as_deref())?
            .expiring(terms.expires)
            .set_expiry_in(Some(request_id), root, options)
            .await
    };
    match setting.await {
        Ok(set) => Ok((set.position, DagResult::ExpirySet { existed: set.value })),
        Err(error) => refused(served, error),
    }
}

pub(crate) async fn edit(
    served: &ServedNode,
    request_id: RequestId,
    root: &Cid,
    options: &PinOptions,
    owner: Option<&str>,
    edit: &PinEdit,
) -> DagOperationOutcome {
    let editing =
        async { served.node.edit_pin_in(Some(request_id), pin_set(served, owner)?.owner(), root, options, edit).await };
    match Box::pin(editing).await {
        Ok(edited) => Ok((edited.position, DagResult::ExpirySet { existed: edited.value })),
        Err(PinError::OverQuota) => {
            over_quota(served, edit.owner.as_ref().map_or(owner, Option::as_deref), root, options).await
        }
        Err(error) => refused(served, error),
    }
}

pub(crate) async fn keep(
    served: &ServedNode,
    request_id: RequestId,
    name: String,
    versions: u8,
) -> DagOperationOutcome {
    match served.node.keep_versions_in(Some(request_id), label(name)?, versions).await {
        Ok(position) => Ok((position, DagResult::ReferenceChanged)),
        Err(error) => refused(served, error),
    }
}

pub(crate) async fn kept(served: &ServedNode, name: String) -> DagOperationOutcome {
    let found = served.node.retention(label(name)?).await.map_err(|error| unread(served, &error))?;
    let mut kept = VersionRetention::default();
    if let Some(retention) = found.value {
        kept.asked = retention.versions;
        kept.in_force = retention.in_force();
        kept.is_site = !retention.servers.is_empty();
    }
    Ok((found.position, DagResult::KeptVersions(kept)))
}
