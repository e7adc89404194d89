//! Imports: blocks that are put or found while an import is open are protected from garbage collection.

use std::time::Duration;

use blockraft_blocks::Cid;
use blockraft_files::inlines_links;
use blockraft_protocol::client::dag::PinExtent;
use blockraft_protocol::client::{DagChange, DagOperation, DagResult, OpenImport, ReferenceChange};
use blockraft_types::ImportId;
use tokio::task::AbortHandle;
use tokio::time::sleep;

use crate::client::Client;
use crate::pins::DagError;
use crate::pool::MemberResponse;
use crate::references::check;

/// An open import, kept open as long as the value lives.
///
/// Open an import before the first put of a DAG, [pin](Client::pin_set) the root, and end the import. A dropped import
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
    /// [`DagError`].
    pub async fn open_import(&self) -> Result<Import, DagError> {
        match self.change(DagChange::OpenImport).await? {
            MemberResponse { result: DagResult::ImportOpened { import: id }, .. } => {
                let keeper = tokio::spawn(keep(self.clone(), id)).abort_handle();
                Ok(Import { client: self.clone(), id, keeper })
            }
            MemberResponse { result: DagResult::ImportsFull, .. } => Err(DagError::TooManyImports),
            MemberResponse { node, .. } => Err(DagError::Unexpected { node }),
        }
    }

    /// The open imports of the cluster, the oldest first. Only the client `admin` may list them.
    ///
    /// # Errors
    ///
    /// [`DagError`].
    pub async fn imports(&self) -> Result<Vec<OpenImport>, DagError> {
        match self.ask_dag(DagOperation::Imports).await? {
            MemberResponse { result: DagResult::Imports(imports), .. } => Ok(imports),
            MemberResponse { node, .. } => Err(DagError::Unexpected { node }),
        }
    }

    /// Ends an import, even one that another client opened. If its upload is still in progress, a GC run can make the
    /// upload's pin fail.
    ///
    /// # Errors
    ///
    /// [`DagError`]; [`ImportExpired`](DagError::ImportExpired) if the import isn't open.
    pub async fn end_import(&self, import: ImportId) -> Result<(), DagError> {
        match self.change(DagChange::EndImport(import)).await? {
            MemberResponse { result: DagResult::ImportFound, .. } => Ok(()),
            MemberResponse { result: DagResult::ImportExpired, .. } => Err(DagError::ImportExpired),
            MemberResponse { node, .. } => Err(DagError::Unexpected { node }),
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
    /// [`DagError`]; after [`ImportExpired`](DagError::ImportExpired), blocks without a pin may be gone.
    pub async fn end(self) -> Result<(), DagError> {
        self.keeper.abort();
        self.client.end_import(self.id).await
    }

    /// Ends the import and changes a reference: both or neither. After an error, the import is still open.
    ///
    /// The change is [impossible](DagError::Impossible) unless the new target has a recursive pin at that moment.
    ///
    /// # Errors
    ///
    /// [`DagError`], as for [`change_reference`](Client::change_reference) and [`end`](Self::end).
    pub async fn publish(&self, change: ReferenceChange) -> Result<(), DagError> {
        check(&change.name)?;
        // Check on the client that an identity CID with links is pinned. The catalog doesn't read the links inside such
        // a CID, so it wouldn't require a pin.
        if let Some(target) = change.target.as_ref().filter(|target| inlines_links(target))
            && !self.is_pinned_recursively(target).await?
        {
            let reason = format!("the identity CID {target} has no recursive pin, so the reference wasn't changed");
            return Err(DagError::Impossible { reason });
        }
        let response = loop {
            let response = self.client.change(DagChange::Publish(self.id, change.clone())).await?;
            if response.result != DagResult::PinGoesOn {
                break response;
            }
        };
        match response {
            MemberResponse { result: DagResult::PinRefused { reason }, .. } => Err(DagError::Impossible { reason }),
            MemberResponse { result: DagResult::ReferenceChanged, .. } => {
                self.keeper.abort();
                Ok(())
            }
            MemberResponse { result: DagResult::ReferenceDiffers, .. } => Err(DagError::ReferenceDiffers),
            MemberResponse { result: DagResult::ImportExpired, .. } => Err(DagError::ImportExpired),
            MemberResponse { node, .. } => Err(DagError::Unexpected { node }),
        }
    }

    async fn is_pinned_recursively(&self, root: &Cid) -> Result<bool, DagError> {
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
        match client.ask_dag(DagOperation::KeepImport { import }).await {
            Ok(MemberResponse { result: DagResult::ImportExpired, .. }) => {
                return tracing::warn!(%import, "import_expired");
            }
            Ok(_) => {}
            // Only log a failed renewal: the next one may still succeed before the import's lease expires.
            Err(error) => tracing::info!(%import, error = &error as &dyn std::error::Error, "import_not_kept"),
        }
    }
}

/// How often an open import is renewed: a tenth of the lease that nodes grant.
const KEPT_EVERY: Duration = Duration::from_secs(60);
