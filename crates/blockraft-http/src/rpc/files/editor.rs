//! The mutable folders as a caller may change them.

use blockraft_files::mutable::Change;
use blockraft_node::{Folders, FoldersError};

use crate::rpc::call::Call;
use crate::rpc::paid_access::PaidAccess;
use crate::token::Scope;

/// The rights and the quota of a caller.
pub(crate) struct Editor {
    pub(crate) access: PaidAccess,
    only_adds: bool,
}

impl Editor {
    /// Only a caller that may remove pins may replace or remove what is in the folders.
    pub(crate) fn of(call: &Call) -> Self {
        Self { access: call.paid_access(), only_adds: !call.caller.may(Scope::Pin) }
    }

    pub(crate) fn folders(&self) -> Folders {
        self.restricted(self.access.access.node.folders())
    }

    pub(crate) async fn open(&self) -> Result<Folders, FoldersError> {
        Ok(self.restricted(self.access.access.node.open_folders().await?))
    }

    pub(crate) async fn change(&self, change: &Change) -> Result<(), FoldersError> {
        self.folders().change(&self.access, change).await
    }

    const fn restricted(&self, folders: Folders) -> Folders {
        folders.adding_only(self.only_adds).sharing_commits(self.access.account.is_none())
    }
}
