//! The mutable folders as a caller may change them.

use blockraft_files::mutable::Change;
use blockraft_node::internal::Upload;
use blockraft_node::{Folders, FoldersError, Node};

use crate::rpc::call::Call;
use crate::token::Scope;

/// The rights and the quota of a caller.
pub(crate) struct Editor {
    /// Owners can't use MFS, so the upload stores each block at once.
    pub(crate) access: Upload,
    node: Node,
    has_quota: bool,
    only_adds: bool,
}

impl Editor {
    /// Only a caller that may remove pins may replace or remove what is in the folders.
    pub(crate) fn of(call: &Call) -> Self {
        let (node, has_quota) = (call.node().clone(), call.account.is_some());
        Self { access: call.unpinned_upload(), node, has_quota, only_adds: !call.caller.may(Scope::Pin) }
    }

    pub(crate) fn folders(&self) -> Folders {
        self.restricted(self.node.folders())
    }

    pub(crate) async fn open(&self) -> Result<Folders, FoldersError> {
        Ok(self.restricted(self.node.open_folders().await?))
    }

    pub(crate) async fn change(&self, change: &Change) -> Result<(), FoldersError> {
        self.folders().change(&self.access, change).await
    }

    const fn restricted(&self, folders: Folders) -> Folders {
        folders.adding_only(self.only_adds).sharing_commits(!self.has_quota)
    }
}
