//! The file `fenced` of a data directory.

use std::fs;
use std::path::PathBuf;

use anyhow::Context;
use blockraft_peers::{RemovalFence, fence_file};
use blockraft_types::NodeId;

use crate::data_dir::DataDir;
use crate::durable_file;

/// The fence as the previous process left it.
pub(crate) struct StoredFence {
    /// The voter that reported the node as removed.
    pub(crate) by: Option<NodeId>,
    path: PathBuf,
}

impl StoredFence {
    pub(crate) fn read(directory: &DataDir) -> Result<Self, anyhow::Error> {
        let path = directory.path().join(fence_file::NAME);
        let by = fence_file::decode(fs::read(&path)).with_context(|| format!("reading {}", path.display()))?;
        Ok(Self { by, path })
    }

    /// Raises the fence of a starting node if it is stored, and otherwise lets the node store it.
    pub(crate) fn restore(&self, fence: &RemovalFence) {
        let path = self.path.clone();
        fence.restore(self.by, move |bytes| durable_file::replace(&path, bytes));
    }
}

/// Deletes the file, even a damaged one, and returns whether it existed.
pub(crate) fn lift(directory: &DataDir) -> Result<bool, anyhow::Error> {
    let path = directory.path().join(fence_file::NAME);
    let lifted = path.try_exists().and_then(|existed| durable_file::remove(&path).map(|()| existed));
    lifted.with_context(|| format!("deleting {}", path.display()))
}
