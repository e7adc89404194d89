//! Edits pins in place, and sets how many versions of a reference stay pinned.

use blockraft_blocks::Cid;
use blockraft_protocol::client::dag::NOTES_MAX;
use blockraft_protocol::client::reference::VersionRetention;
use blockraft_protocol::client::{DagChange, DagOperation, DagResult, PinEdit, PinOptions};

use crate::client::Client;
use crate::pin_set::PinSet;
use crate::pins::DagError;
use crate::pool::MemberResponse;
use crate::references::check;

impl PinSet {
    /// Replaces an existing pin's expiry with the one [configured on this `PinSet`](Self::expiring), even if that is
    /// earlier or means "never". The extent, name and CID version in `options` select the pin. Returns whether the pin
    /// exists.
    ///
    /// # Errors
    ///
    /// [`DagError`].
    pub async fn set_expiry(&self, root: &Cid, options: &PinOptions) -> Result<bool, DagError> {
        check(&options.name)?;
        let mut options = options.clone();
        options.meta.clear();
        self.change_existing(DagChange::SetExpiry(root.clone(), options, self.terms.clone())).await
    }

    /// Changes the expiry, metadata or owner of an existing pin in place. The extent, name and CID version in `options`
    /// select the pin. Returns whether the pin exists.
    ///
    /// # Errors
    ///
    /// [`DagError`].
    pub async fn edit(&self, root: &Cid, options: &PinOptions, edit: &PinEdit) -> Result<bool, DagError> {
        check(&options.name)?;
        let meta = edit.meta.as_deref().unwrap_or_default();
        if meta.len() > NOTES_MAX {
            return Err(DagError::Impossible { reason: format!("metadata has at most {NOTES_MAX} keys") });
        }
        let texts = meta.iter().flat_map(|note| [&note.key, &note.value]);
        texts.chain(&edit.id).chain(edit.owner.iter().flatten()).try_for_each(|text| check(text))?;
        let mut options = options.clone();
        let owner = self.terms.owner.clone();
        options.meta.clear();
        self.change_existing(DagChange::EditPin(root.clone(), options, owner, Box::new(edit.clone()))).await
    }

    async fn change_existing(&self, change: DagChange) -> Result<bool, DagError> {
        match self.client.change(change).await? {
            MemberResponse { result: DagResult::ExpirySet { existed }, .. } => Ok(existed),
            MemberResponse { result: DagResult::PinRefused { reason }, .. } => Err(DagError::Impossible { reason }),
            MemberResponse { node, .. } => Err(DagError::Unexpected { node }),
        }
    }
}

impl Client {
    /// Lets a reference keep its last `versions` targets pinned, including the current one. 0 restores the default,
    /// which keeps only the current target. The reference needn't exist yet.
    ///
    /// # Errors
    ///
    /// [`DagError`].
    pub async fn keep_versions(&self, name: &str, versions: u8) -> Result<(), DagError> {
        check(name)?;
        match self.change(DagChange::KeepVersions(name.to_owned(), versions)).await? {
            MemberResponse { result: DagResult::ReferenceChanged, .. } => Ok(()),
            MemberResponse { result: DagResult::PinRefused { reason }, .. } => Err(DagError::Impossible { reason }),
            MemberResponse { node, .. } => Err(DagError::Unexpected { node }),
        }
    }

    /// How many versions a reference keeps pinned.
    ///
    /// # Errors
    ///
    /// [`DagError`].
    pub async fn kept_versions(&self, name: &str) -> Result<VersionRetention, DagError> {
        check(name)?;
        match self.ask_dag(DagOperation::KeptVersions(name.to_owned())).await? {
            MemberResponse { result: DagResult::KeptVersions(kept), .. } => Ok(kept),
            MemberResponse { node, .. } => Err(DagError::Unexpected { node }),
        }
    }
}
