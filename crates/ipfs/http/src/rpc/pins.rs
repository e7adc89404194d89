//! Builds pin options that follow Kubo's rules, and Kubo's error messages for a failed pin or a block that can't be
//! removed.

use blockraft_blocks::Cid;
use blockraft_catalog::label::LABEL_BYTES_MAX;
use blockraft_catalog::settings_records::DENYLIST_PIN;
use blockraft_catalog::{DagNodeId, MFS_PIN};
use blockraft_node::{Node, PinError, PinExtent, PinOptions, PinSet};

use crate::rpc::error::RpcError;
use crate::rpc::link_walk::{LinkWalk, RepeatedLinkPolicy};
use crate::rpc::pins_by_cid::{PinsByCid, whole_dags};

/// Builds the options for a pin with Kubo's semantics. Fails if the name is too long or reserved.
pub(crate) fn options(extent: PinExtent, name: Option<&str>) -> Result<PinOptions, RpcError> {
    let name = name.unwrap_or_default();
    if name.len() > LABEL_BYTES_MAX {
        return Err(RpcError::bad_request(format!("a pin's name may have at most {LABEL_BYTES_MAX} bytes")));
    }
    if [MFS_PIN, DENYLIST_PIN].contains(&name) {
        return Err(RpcError::bad_request(format!("the name {name:?} is reserved; use another")));
    }
    Ok(PinOptions::new(extent).named(name).exact_cid().exclusive())
}

/// Why `cid` wasn't pinned.
pub(crate) fn failure(cid: &Cid, error: PinError) -> RpcError {
    match &error {
        PinError::PinnedRecursively => RpcError::new(format!("pin: {cid} already pinned recursively")),
        PinError::Incomplete { missing, .. } if missing.first().map(|first| first.dag_node) == DagNodeId::of(cid) => {
            RpcError::absent(cid)
        }
        _ => error.into(),
    }
}

/// Converts the error of a pin in `set` with `failure`, and adds the owner's usage and the size of `pin` if the quota is the
/// cause.
pub(crate) async fn explained<T>(
    set: &PinSet,
    pin: Option<(&Cid, PinExtent)>,
    pinned: Result<T, PinError>,
    failure: impl FnOnce(PinError) -> RpcError,
) -> Result<T, RpcError> {
    let error = match pinned {
        Ok(value) => return Ok(value),
        Err(error) => error,
    };
    let usage = if matches!(error, PinError::OverQuota) { Box::pin(set.quota_usage(pin)).await } else { None };
    Err(usage.iter().fold(failure(error), |failure, usage| failure.noting(usage)))
}

/// Returns the root of a complete pin that covers the block `cid` and satisfies `passes`, if there is one.
pub(crate) async fn root_above(
    node: &Node,
    pins: &PinSet,
    cid: &Cid,
    passes: impl Fn(&Cid, PinExtent) -> bool,
) -> Result<Option<Cid>, RpcError> {
    // Try the catalog's list of the pins that cover the block before walking the pinned DAGs. An identity CID always
    // needs the walk: the catalog records no links to it.
    if let Some(&multihash) = cid.multihash() {
        let page = pins.covering(multihash, None, HOLDERS_MAX).await?.value;
        let found = page.pins.iter().find(|pin| pin.is_complete && passes(&pin.cid, pin.extent));
        if found.is_some() || (page.untraced == 0 && page.next.is_none()) {
            return Ok(found.map(|pin| pin.cid.clone()));
        }
    }
    let mut pins = PinsByCid::new(pins);
    let mut walk = LinkWalk::new(node.clone(), RepeatedLinkPolicy::Skipped, u64::MAX);
    while let Some(page) = pins.next_page().await? {
        for root in whole_dags(page) {
            if !passes(&root, PinExtent::Recursive) {
                continue;
            }
            walk.begin(&root)?;
            while let Some(found) = walk.next().await? {
                if found.cid.target() == cid.target() {
                    return Ok(Some(root));
                }
            }
        }
    }
    Ok(None)
}

/// The maximum number of pins that are read from the catalog's list of the pins that cover a block. If they don't
/// settle the search, the pinned DAGs are walked instead.
const HOLDERS_MAX: usize = 100;
