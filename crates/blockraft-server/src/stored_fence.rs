//! Persists the removal fence, which keeps a node out of consensus once a voter has reported it as removed. It uses the
//! files `fenced` and `undone-recoveries` in the data directory.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Context;
use blockraft_node::Node;
use blockraft_peers::{RemovalFence, fence_file, lifted_fence_file};
use blockraft_types::NodeId;
use tokio::task::spawn_blocking;

use crate::data_dir::DataDir;
use crate::durable_file;

/// The state of the removal fence, as read from the data directory at startup.
pub(crate) struct StoredRemovalFence {
    /// The voter that reported the node as removed.
    pub(crate) by: Option<NodeId>,
    path: PathBuf,
    undone: BTreeSet<NodeId>,
}

impl StoredRemovalFence {
    pub(crate) fn read(directory: &DataDir) -> Result<Self, anyhow::Error> {
        let path = directory.path().join(fence_file::NAME);
        let by = fence_file::decode(fs::read(&path)).with_context(|| format!("reading {}", path.display()))?;
        let other = path.with_file_name(lifted_fence_file::NAME);
        let undone =
            lifted_fence_file::decode(fs::read(&other)).with_context(|| format!("reading {}", other.display()))?;
        Ok(Self { by, path, undone })
    }

    /// Restores the stored state into a starting node's `fence`, and installs the callbacks that save later changes to
    /// disk.
    pub(crate) fn restore(&self, fence: &RemovalFence) {
        let path = self.path.clone();
        fence.restore(self.by, move |bytes| durable_file::replace(&path, bytes));
        let path = self.path.with_file_name(lifted_fence_file::NAME);
        fence.restore_undone(self.undone.clone(), move |bytes| durable_file::replace(&path, bytes));
    }
}

/// Fences a running node because node `by`, which needn't be a voter, shows that this node must stop serving. Saves the
/// fence to disk.
pub(crate) async fn raise(node: &Node, by: NodeId) {
    let fence = Arc::clone(node.removal_fence());
    // Raise the fence with `restore`, which works even if `by` isn't a voter. Its second argument, a function that
    // saves the fence, is ignored here: `report` below saves the fence with the function that was installed at startup.
    fence.restore(Some(by), |_| Ok(()));
    let _repeated_by_the_node = spawn_blocking(move || fence.report(by)).await;
}

/// Records the recovery that caused the fence as undone, and deletes the `fenced` file, even if it is damaged. Returns
/// whether the file existed.
pub(crate) fn lift(directory: &DataDir) -> Result<bool, anyhow::Error> {
    let path = directory.path().join(fence_file::NAME);
    if let Ok(Some(by)) = fence_file::decode(fs::read(&path)) {
        let path = path.with_file_name(lifted_fence_file::NAME);
        let recorded =
            lifted_fence_file::add(fs::read(&path), by).and_then(|bytes| durable_file::replace(&path, &bytes));
        recorded.with_context(|| format!("writing {}", path.display()))?;
    }
    let lifted = path.try_exists().and_then(|existed| durable_file::remove(&path).map(|()| existed));
    lifted.with_context(|| format!("deleting {}", path.display()))
}
