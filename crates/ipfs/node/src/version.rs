//! The cluster version, as this node has applied it.

use blockraft_catalog::ClusterVersion;
use blockraft_node_core::member::write_error::WriteError;

use crate::read::reader::BlockReader;

impl BlockReader {
    /// Waits until this node has applied the cluster version `version` or a later one. Has no timeout, and fails only
    /// if the node stops.
    pub(crate) async fn await_version(&self, version: ClusterVersion) -> Result<(), WriteError> {
        let mut index = self.driver.applied_index();
        while self.cluster_version() < version {
            index = self.driver.wait_applied(index.next()).await.map_err(|_| WriteError::Stopping)?;
        }
        Ok(())
    }

    pub(crate) fn cluster_version(&self) -> ClusterVersion {
        self.rows.cluster_version().map(|version| version.value).unwrap_or_default()
    }
}
