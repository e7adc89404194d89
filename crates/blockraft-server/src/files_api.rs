//! Server methods that add and restore files and directories, with the default options of `blockraft-files`.

use std::path::Path;

use blockraft_blocks::Cid;
use blockraft_files::disk::{AddPathError, Existing, RestoreError, RestoreSummary, add_path, restore};
use blockraft_files::{TreeOptions, keep};
use blockraft_http::NodeAccess;
use blockraft_node::{Consistency, PinError, PinOptions};
use thiserror::Error;

use crate::server::Server;

/// Why a file or directory wasn't added. Repeating the call is safe.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum AddError {
    /// Reading the files or storing their blocks failed.
    #[error(transparent)]
    Add(#[from] AddPathError),
    /// The blocks couldn't be protected from garbage collection.
    #[error("pinning the added content")]
    Pin(#[from] PinError),
}

impl Server {
    /// Returns a handle to the cluster's blocks, for the functions of [`files`](crate::files). The value holds a clone
    /// of the node.
    #[must_use]
    pub fn access(&self) -> NodeAccess {
        NodeAccess { node: self.node.clone(), consistency: Consistency::default() }
    }

    /// Adds and pins a file or a whole directory, like `blockraft add`, and returns the root.
    ///
    /// # Errors
    ///
    /// See [`AddError`].
    pub async fn add(&self, path: impl AsRef<Path>) -> Result<Cid, AddError> {
        let path = path.as_ref();
        let add = async {
            let root = add_path(&self.access(), path, TreeOptions::default(), &|_| {}).await?.cid;
            Ok((root.clone(), vec![root]))
        };
        keep(self.node.pin_set(), &PinOptions::default(), add).await
    }

    /// Writes the file or directory `root` to the new path `target`, all or nothing.
    ///
    /// # Errors
    ///
    /// See [`RestoreError`].
    pub async fn restore(&self, root: &Cid, target: impl AsRef<Path>) -> Result<RestoreSummary, RestoreError> {
        restore(&self.access(), root.clone(), target.as_ref(), Existing::Kept, &|_| {}).await
    }
}
