//! Changes MFS on behalf of a caller.

use blockraft_files::mfs::Change;
use blockraft_node::internal::Upload;
use blockraft_node::{Mfs, Node, NodeMfsError};

use crate::rpc::call::RpcCall;
use crate::token::TokenScope;

/// An MFS editor with a caller's permissions and quota.
pub(crate) struct MfsEditor {
    /// Stores the new blocks. It writes each one immediately, since the caller is never an owner: owners can't use MFS.
    pub(crate) access: Upload,
    node: Node,
    has_quota: bool,
    only_adds: bool,
}

impl MfsEditor {
    /// Creates an editor for the caller. Only a caller that may remove pins may replace or remove MFS entries.
    pub(crate) fn of(call: &RpcCall) -> Self {
        let node = call.node().clone();
        let has_quota = call.account.is_some();
        Self { access: call.unpinned_upload(), node, has_quota, only_adds: !call.caller.may(TokenScope::Pin) }
    }

    pub(crate) fn mfs(&self) -> Mfs {
        self.restricted(self.node.mfs())
    }

    pub(crate) async fn open(&self) -> Result<Mfs, NodeMfsError> {
        Ok(self.restricted(self.node.open_mfs().await?))
    }

    pub(crate) async fn change(&self, change: &Change) -> Result<(), NodeMfsError> {
        self.mfs().change(&self.access, change).await
    }

    const fn restricted(&self, mfs: Mfs) -> Mfs {
        mfs.adding_only(self.only_adds).sharing_commits(!self.has_quota)
    }
}
