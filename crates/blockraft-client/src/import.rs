//! Imports: blocks that are put or found while an import is open are not collected.

use std::time::Duration;

use blockraft_blocks::Cid;
use blockraft_files::inlines_links;
use blockraft_protocol::client::graph::PinExtent;
use blockraft_protocol::client::{GraphAnswer, GraphChange, GraphOperation, OpenImport, ReferenceChange};
use blockraft_types::ImportId;
use tokio::task::AbortHandle;
use tokio::time::sleep;

use crate::client::Client;
use crate::pins::GraphError;
use crate::pool::Answered;
use crate::references::check;

/// An open import, kept open as long as the value lives.
///
/// Open an import before the first put of a graph, [pin](Client::pin_set) the root, and end the import. A dropped import
/// expires in time. [`blockraft_files::keep`] takes these steps, and also ends the import after a failure.
#[derive(Debug)]
pub struct Import {
    client: Client,
    id: ImportId,
    keeper: AbortHandle,
}

impl Client {
    /// Opens an import.
    ///
    /// # Errors
    ///
    /// [`GraphError`].
    pub async fn open_import(&self) -> Result<Import, GraphError> {
        match self.change(GraphChange::OpenImport).await? {
            Answered { answer: GraphAnswer::ImportOpened { import: id }, .. } => {
                let keeper = tokio::spawn(keep(self.clone(), id)).abort_handle();
                Ok(Import { client: self.clone(), id, keeper })
            }
            Answered { answer: GraphAnswer::ImportsFull, .. } => Err(GraphError::TooManyImports),
            Answered { node, .. } => Err(GraphError::Unexpected { node }),
        }
    }

    /// The open imports of the cluster, the oldest first. Only the client `admin` may list them.
    ///
    /// # Errors
    ///
    /// [`GraphError`].
    pub async fn imports(&self) -> Result<Vec<OpenImport>, GraphError> {
        match self.ask_graph(GraphOperation::Imports).await? {
            Answered { answer: GraphAnswer::Imports(imports), .. } => Ok(imports),
            Answered { node, .. } => Err(GraphError::Unexpected { node }),
        }
    }

    /// Ends an import, whoever holds it. If its upload is still under way, a collection can make the upload's pin fail.
    ///
    /// # Errors
    ///
    /// [`GraphError`]; [`ImportExpired`](GraphError::ImportExpired) if the import isn't open.
    pub async fn end_import(&self, import: ImportId) -> Result<(), GraphError> {
        match self.change(GraphChange::EndImport(import)).await? {
            Answered { answer: GraphAnswer::ImportFound, .. } => Ok(()),
            Answered { answer: GraphAnswer::ImportExpired, .. } => Err(GraphError::ImportExpired),
            Answered { node, .. } => Err(GraphError::Unexpected { node }),
        }
    }
}

impl Import {
    /// The import's id.
    #[must_use]
    pub const fn id(&self) -> ImportId {
        self.id
    }

    /// Ends the import. From here on, only pins protect its blocks.
    ///
    /// # Errors
    ///
    /// [`GraphError`]; after [`ImportExpired`](GraphError::ImportExpired), blocks without a pin may be gone.
    pub async fn end(self) -> Result<(), GraphError> {
        self.keeper.abort();
        self.client.end_import(self.id).await
    }

    /// Ends the import and changes a reference: both or neither. After an error, the import is still open.
    ///
    /// The change is [impossible](GraphError::Impossible) unless the new target has a recursive pin at that moment.
    ///
    /// # Errors
    ///
    /// [`GraphError`], as for [`change_reference`](Client::change_reference) and [`end`](Self::end).
    pub async fn publish(&self, change: ReferenceChange) -> Result<(), GraphError> {
        check(&change.name)?;
        // The catalog reads no links inside a CID, so it doesn't know that such a target needs a pin.
        if let Some(target) = change.target.as_ref().filter(|target| inlines_links(target))
            && !self.is_pinned_recursively(target).await?
        {
            let reason = format!("the identity CID {target} has no recursive pin, so the reference wasn't changed");
            return Err(GraphError::Impossible { reason });
        }
        let answered = loop {
            let answered = self.client.change(GraphChange::Publish(self.id, change.clone())).await?;
            if answered.answer != GraphAnswer::PinGoesOn {
                break answered;
            }
        };
        match answered {
            Answered { answer: GraphAnswer::PinRefused { reason }, .. } => Err(GraphError::Impossible { reason }),
            Answered { answer: GraphAnswer::ReferenceChanged, .. } => {
                self.keeper.abort();
                Ok(())
            }
            Answered { answer: GraphAnswer::ReferenceDiffers, .. } => Err(GraphError::ReferenceDiffers),
            Answered { answer: GraphAnswer::ImportExpired, .. } => Err(GraphError::ImportExpired),
            Answered { node, .. } => Err(GraphError::Unexpected { node }),
        }
    }

    async fn is_pinned_recursively(&self, root: &Cid) -> Result<bool, GraphError> {
        let mut after = None;
        loop {
            let page = self.client.pin_set().covering(root, after).await?;
            let is_pinned =
                page.pins.iter().any(|found| found.pin.is_complete && found.pin.extent == PinExtent::Recursive);
            after = page.next;
            if is_pinned || after.is_none() {
                return Ok(is_pinned);
            }
        }
    }
}

impl Drop for Import {
    fn drop(&mut self) {
        self.keeper.abort();
    }
}

async fn keep(client: Client, import: ImportId) {
    loop {
        sleep(KEPT_EVERY).await;
        match client.ask_graph(GraphOperation::KeepImport { import }).await {
            Ok(Answered { answer: GraphAnswer::ImportExpired, .. }) => {
                return tracing::warn!(%import, "import_expired");
            }
            Ok(_) => {}
            // The next attempt may succeed within the lease.
            Err(error) => tracing::info!(%import, error = &error as &dyn std::error::Error, "import_not_kept"),
        }
    }
}

/// A tenth of the lease that nodes give.
const KEPT_EVERY: Duration = Duration::from_secs(60);
