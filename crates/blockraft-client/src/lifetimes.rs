//! Changes of a pin in place, and references that keep their versions pinned.

use blockraft_blocks::Cid;
use blockraft_protocol::client::graph::NOTES_MAX;
use blockraft_protocol::client::reference::KeptVersions;
use blockraft_protocol::client::{GraphAnswer, GraphChange, GraphOperation, PinEdit, PinOptions};

use crate::client::Client;
use crate::pin_set::PinSet;
use crate::pins::GraphError;
use crate::pool::Answered;
use crate::references::check;

impl PinSet {
    /// Gives an existing pin the [expiry of this set](Self::expiring), also an earlier one or none. Extent, name and
    /// spelling of `options` select the pin. Tells whether there is such a pin.
    ///
    /// # Errors
    ///
    /// [`GraphError`].
    pub async fn set_expiry(&self, root: &Cid, options: &PinOptions) -> Result<bool, GraphError> {
        check(&options.name)?;
        let mut options = options.clone();
        options.meta.clear();
        self.change_existing(GraphChange::SetExpiry(root.clone(), options, self.terms.clone())).await
    }

    /// Changes the expiry, metadata or owner of an existing pin in place. Extent, name and spelling of `options` select
    /// the pin. Tells whether there is such a pin.
    ///
    /// # Errors
    ///
    /// [`GraphError`].
    pub async fn edit(&self, root: &Cid, options: &PinOptions, edit: &PinEdit) -> Result<bool, GraphError> {
        check(&options.name)?;
        let meta = edit.meta.as_deref().unwrap_or_default();
        if NOTES_MAX < meta.len() {
            return Err(GraphError::Impossible { reason: format!("metadata has at most {NOTES_MAX} keys") });
        }
        let texts = meta.iter().flat_map(|note| [&note.key, &note.value]);
        texts.chain(&edit.id).chain(edit.owner.iter().flatten()).try_for_each(|text| check(text))?;
        let (mut options, owner) = (options.clone(), self.terms.owner.clone());
        options.meta.clear();
        self.change_existing(GraphChange::EditPin(root.clone(), options, owner, Box::new(edit.clone()))).await
    }

    async fn change_existing(&self, change: GraphChange) -> Result<bool, GraphError> {
        match self.client.change(change).await? {
            Answered { answer: GraphAnswer::ExpirySet { existed }, .. } => Ok(existed),
            Answered { answer: GraphAnswer::PinRefused { reason }, .. } => Err(GraphError::Impossible { reason }),
            Answered { node, .. } => Err(GraphError::Unexpected { node }),
        }
    }
}

impl Client {
    /// Lets a reference keep its last `versions` targets pinned, from the current one on. 0 restores the default,
    /// which keeps only the current target. The reference needn't exist yet.
    ///
    /// # Errors
    ///
    /// [`GraphError`].
    pub async fn keep_versions(&self, name: &str, versions: u8) -> Result<(), GraphError> {
        check(name)?;
        match self.change(GraphChange::KeepVersions(name.to_owned(), versions)).await? {
            Answered { answer: GraphAnswer::ReferenceChanged, .. } => Ok(()),
            Answered { answer: GraphAnswer::PinRefused { reason }, .. } => Err(GraphError::Impossible { reason }),
            Answered { node, .. } => Err(GraphError::Unexpected { node }),
        }
    }

    /// How many versions a reference keeps pinned.
    ///
    /// # Errors
    ///
    /// [`GraphError`].
    pub async fn kept_versions(&self, name: &str) -> Result<KeptVersions, GraphError> {
        check(name)?;
        match self.ask_graph(GraphOperation::KeptVersions(name.to_owned())).await? {
            Answered { answer: GraphAnswer::KeptVersions(kept), .. } => Ok(kept),
            Answered { node, .. } => Err(GraphError::Unexpected { node }),
        }
    }
}
