//! Helpers for `/pins` and the RPC that request a fetch from the IPFS network and describe its progress.

use blockraft_catalog::DagNodeId;
use blockraft_node::swarm::{FetchRequest, FetchState};

use crate::caller::Caller;
use crate::rpc::cid_text::cid_of;

/// A fetch request without origins, charged to the caller's token.
pub(crate) fn request_of(caller: &Caller) -> FetchRequest {
    match caller {
        Caller::Holder(name, token) => FetchRequest::default().paid_by(name, token),
        Caller::Local | Caller::Reader | Caller::Anybody => FetchRequest::default(),
    }
}

/// Describes a block that a running fetch is waiting for, and the peers that were asked; `None` if neither is known.
pub(crate) fn awaited(fetch: &FetchState, missing: &[DagNodeId]) -> Option<String> {
    let block = missing.first().map(|dag_node| format!("waiting for block {}", cid_of(dag_node)));
    let parts: Vec<String> = block.into_iter().chain(fetch.details()).collect();
    (!parts.is_empty()).then(|| parts.join("; "))
}
