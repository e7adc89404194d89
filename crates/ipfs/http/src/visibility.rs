//! Which blocks are visible to a client of the gateway.

use axum::http::request::Parts;
use blockraft_blocks::{Cid, CidTarget, Multihash};
use blockraft_catalog::PinRoot;
use blockraft_node::ReadError;

use crate::caller::Caller;
use crate::handler_state::HandlerState;

/// The blocks that a request may read, unless the denylist has them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BlockVisibility {
    All,
    /// The blocks under pins that are marked for sharing.
    Shared,
}

impl BlockVisibility {
    /// Returns the visibility for a request whose root is chosen by the client, as opposed to a configured site.
    pub(crate) fn of(served: &HandlerState, request: &Parts) -> Self {
        let has_token = matches!(request.extensions.get(), Some(Caller::Holder(..)));
        if served.config.public_shared && !has_token { Self::Shared } else { Self::All }
    }

    /// Whether the block `name` is visible. Only this node's replica is consulted, so a refused client causes no work
    /// for the leader.
    pub(crate) async fn includes(self, served: &HandlerState, name: Multihash) -> Result<bool, ReadError> {
        match self {
            Self::All => Ok(true),
            Self::Shared => {
                // Run one search for covering pins at a time, so that the node's other slots for long reads stay free
                // for the swarm and for token holders.
                let _guard = served.walk.lock().await;
                served.node.is_marked_shared(name).await
            }
        }
    }

    /// Whether the client may read the root. An identity CID must be marked for sharing too, or anybody could make the
    /// gateway serve a page of their own.
    pub(crate) async fn includes_root(self, served: &HandlerState, root: &Cid) -> Result<bool, ReadError> {
        // Always allow the empty identity CID, which clients use to probe a gateway.
        let is_probe = matches!(root.target(), CidTarget::Inline(bytes) if bytes.is_empty());
        Ok(self == Self::All || is_probe || self.includes(served, PinRoot::for_cid(root).dag_node().multihash).await?)
    }
}
