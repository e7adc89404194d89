//! The cluster version, as this node has applied it.

use blockraft_catalog::ClusterVersion;
use blockraft_node_core::member::write_error::WriteError;
use tokio::time::timeout;

use crate::node::Node;
use crate::read::reader::Reader;

impl Node {
    /// The version of the log commands and rules in use, as far as this node has applied the log.
    #[must_use]
    pub fn cluster_version(&self) -> ClusterVersion {
        self.shared.reader.cluster_version()
    }

    /// Waits until this node has applied at least `version`. The leader raises the version as soon as it has a quorum.
    ///
    /// Writes wait by themselves. Call this method before a read whose result depends on the version.
    ///
    /// # Errors
    /// [`WriteError::NotProposed`] after the request timeout. The call may be repeated after any error.
    pub async fn require_version(&self, version: ClusterVersion) -> Result<(), WriteError> {
        let applied = timeout(self.shared.request_timeout, self.shared.reader.await_version(version));
        Box::pin(applied).await.map_err(|_| self.unwritten())?
    }
}

impl Reader {
    /// Waits without a timeout, and fails only if the node stops.
    pub(crate) async fn await_version(&self, version: ClusterVersion) -> Result<(), WriteError> {
        let mut index = self.driver.applied_index();
        while self.cluster_version() < version {
            index = self.driver.wait_applied(index.next()).await.map_err(|_| WriteError::Stopping)?;
        }
        Ok(())
    }

    fn cluster_version(&self) -> ClusterVersion {
        self.rows.cluster_version().map(|version| version.value).unwrap_or_default()
    }
}
