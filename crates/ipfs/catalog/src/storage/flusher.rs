//! Flushes the catalog to durable storage, concurrently with the application of log entries.

use std::sync::Arc;

use blockraft_types::Position;
use thiserror::Error;

use crate::storage::shared::SharedCatalog;
use blockraft_table::table::{FlushError, Table};

/// Flushes a catalog's table, from any thread, while entries are applied.
#[derive(Debug)]
pub struct CatalogFlusher<T: Table> {
    shared: Arc<SharedCatalog<T>>,
}

/// Why the catalog was not flushed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum CatalogFlushError {
    /// Flushing the table failed. The catalog stops: no entry is applied until the catalog is reopened.
    #[error("flushing the catalog up to entry {position}")]
    Failed {
        /// The last entry that the flush should have made durable.
        position: Position,
        /// The error of the table.
        #[source]
        source: FlushError,
    },
    /// A flush failed before. Flushes are never retried: a second flush may report success for data that the first
    /// flush lost.
    #[error("the catalog stopped after a failed flush")]
    Stopped,
}

impl<T: Table> CatalogFlusher<T> {
    pub(crate) const fn new(shared: Arc<SharedCatalog<T>>) -> Self {
        Self { shared }
    }

    /// Makes all entries durable that were applied before the call, and returns the position of the last of them.
    ///
    /// As far as the catalog is concerned, the log may be compacted up to this position.
    ///
    /// # Errors
    /// This flush or an earlier one failed.
    pub fn flush(&self) -> Result<Position, CatalogFlushError> {
        if self.shared.flush_failed() {
            return Err(CatalogFlushError::Stopped);
        }
        let position = self.shared.applied().position;
        if let Err(source) = self.shared.table().flush() {
            self.shared.fail_flushes();
            return Err(CatalogFlushError::Failed { position, source });
        }
        self.shared.raise_flushed(position);
        Ok(self.shared.flushed())
    }

    /// The entry up to which the catalog is known to be durable.
    #[must_use]
    pub fn flushed(&self) -> Position {
        self.shared.flushed()
    }
}

impl<T: Table> Clone for CatalogFlusher<T> {
    fn clone(&self) -> Self {
        Self { shared: Arc::clone(&self.shared) }
    }
}
