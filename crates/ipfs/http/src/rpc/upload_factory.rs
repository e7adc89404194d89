//! The pins and the account that a caller's uploads use.

use std::sync::Arc;

use blockraft_node::internal::{Upload, UploadKind};
use blockraft_node::{PinSet, QuotaAccount};

/// Starts the uploads of a call.
#[derive(Clone)]
pub(crate) struct UploadFactory {
    pub(crate) pins: PinSet,
    /// The quota account that uploads are charged to; `None` if the caller has neither an owner nor a quota.
    pub(crate) account: Option<Arc<QuotaAccount>>,
}

impl UploadFactory {
    pub(crate) fn upload(&self, kind: UploadKind) -> Upload {
        Upload::new(self.pins.clone(), self.account.clone(), kind)
    }
}
