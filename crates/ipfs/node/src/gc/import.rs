//! Imports: blocks that are put, or reported as present, while an import is open aren't garbage collected.

use blockraft_node_core::member::write_error::WriteError;
use blockraft_types::ImportId;
use thiserror::Error;

use crate::node::Node;
use crate::read_response::Written;
use crate::task_handle::TaskHandle;

/// An open import.
///
/// As long as the value lives, this node keeps the import open. Once the import is [ended](Self::end), or was dropped
/// and [`NodeLimits::import_lease`](crate::NodeLimits::import_lease) has elapsed, its blocks may be collected again.
///
/// Open an import before the first check for existing blocks, put the missing ones, [pin](Node::pin_set) the root, and
/// end the import. [`blockraft_files::keep`] takes these steps, and also ends the import after a failure.
#[derive(Debug)]
pub struct Import {
    pub(crate) node: Node,
    pub(crate) id: ImportId,
    pub(crate) keeper: TaskHandle<()>,
}

/// Why an import couldn't be opened, renewed or ended.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ImportError {
    /// [Too many](blockraft_catalog::imports::IMPORTS_MAX) imports are open. Retry after some have ended or expired.
    #[error("too many imports are open")]
    TooMany,
    /// The import has expired, because no node renewed its lease. Blocks that were reported as present during the
    /// import may have been garbage collected since.
    #[error("the import has expired: blocks that it relied on may have been garbage collected")]
    Expired,
    /// The outcome of opening or ending is unknown; an import that is still open expires in time.
    #[error(transparent)]
    Write(#[from] WriteError),
}

impl Import {
    /// The import's id.
    #[must_use]
    pub const fn id(&self) -> ImportId {
        self.id
    }

    /// Whether this node keeps the import open: false after the import has expired, or the node has stopped.
    #[must_use]
    pub fn is_kept(&self) -> bool {
        !self.keeper.is_finished()
    }

    /// Ends the import.
    ///
    /// From here on, only pins protect its blocks.
    ///
    /// # Errors
    /// See [`ImportError`].
    pub async fn end(self) -> Result<Written, ImportError> {
        // Stop the lease renewals first: a renewal after the end would report the import as expired.
        self.keeper.abort();
        self.node.end_import(self.id).await
    }
}

impl Drop for Import {
    fn drop(&mut self) {
        self.keeper.abort();
    }
}
