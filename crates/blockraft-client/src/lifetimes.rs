//! Changes of a pin's expiry, and references that keep their versions pinned.

use blockraft_blocks::Cid;
use blockraft_wire::client::reference::KeptVersions;
use blockraft_wire::client::{GraphAnswer, GraphChange, GraphOperation, PinOptions};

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
        match self.client.change(GraphChange::SetExpiry(root.clone(), options, self.terms.clone())).await? {
            Answered { answer: GraphAnswer::ExpirySet { existed }, .. } => Ok(existed),
            Answered { answer: GraphAnswer::PinRefused { reason }, .. } => Err(GraphError::Impossible { reason }),
            Answered { node, .. } => Err(GraphError::Unexpected { node }),
        }
    }
}

impl Client {
    /// Lets a reference keep its last `versions` targets pinned, from the current one on. 0 ends that, but a site keeps
    /// its current target. The reference needn't exist yet.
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
        match self.ask_graph(GraphOperation::KeptVersions(name.to_owned())).await {
            Ok(Answered { answer: GraphAnswer::KeptVersions(kept), .. }) => Ok(kept),
            Ok(Answered { node, .. }) => Err(GraphError::Unexpected { node }),
            Err(GraphError::TooOld { .. }) => Ok(KeptVersions::default()),
            Err(error) => Err(error),
        }
    }
}
