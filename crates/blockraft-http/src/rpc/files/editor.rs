//! Changes the mutable folders for a caller: by the short cut if possible, and otherwise inside an import.

use std::sync::Arc;

use blockraft_files::mutable::Change;
use blockraft_node::{Folders, FoldersError, QuickFolders};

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

    pub(crate) fn quick(&self) -> QuickFolders {
        let quick = self.access.access.node.quick_folders().adding_only(self.only_adds);
        if self.access.account.is_some() { quick.putting_through(Arc::new(self.access.clone())) } else { quick }
    }

    pub(crate) async fn open(&self) -> Result<Folders, FoldersError> {
        Ok(self.access.access.node.open_folders().await?.adding_only(self.only_adds))
    }

    pub(crate) async fn change(&self, change: &Change) -> Result<(), FoldersError> {
        if self.quick().try_change(change).await? {
            return Ok(());
        }
        let folders = self.open().await?;
        let changed = folders.change(&self.access, change).await;
        folders.close().await;
        changed
    }

    /// Like [`change`](Self::change), for a caller with an import.
    pub(crate) async fn change_in(&self, folders: &Folders, change: &Change) -> Result<(), FoldersError> {
        if self.quick().try_change(change).await? { Ok(()) } else { folders.change(&self.access, change).await }
    }
}
