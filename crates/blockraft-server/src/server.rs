//! The handle of a running server.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use blockraft_node::{Node, RaftStats};
use blockraft_types::{ClusterId, NodeId};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::error::{ErrorKind, ResultErrorKindExt, ServerError};

/// A running node with its data directory, which serves members and clients.
///
/// Dropping the value stops the server in the background. Call [`shutdown`](Self::shutdown) before the runtime or the
/// process ends, so that leadership is handed over and the stores close. Acknowledged writes don't depend on that.
#[derive(Debug)]
#[must_use = "dropping a server stops it"]
pub struct Server {
    pub(crate) node: Node,
    pub(crate) cluster: ClusterId,
    pub(crate) id: NodeId,
    pub(crate) address: SocketAddr,
    pub(crate) http_api: Option<SocketAddr>,
    pub(crate) http_gateway: Option<SocketAddr>,
    pub(crate) client_dir: Option<PathBuf>,
    /// Becomes `true` when the node has stopped. Dropping the last receiver asks the supervisor to stop the node.
    pub(crate) has_stopped: watch::Receiver<bool>,
    pub(crate) supervisor: JoinHandle<Result<(), ServerError>>,
}

impl Server {
    /// The node, for blocks, pins, references and members.
    #[must_use]
    pub const fn node(&self) -> &Node {
        &self.node
    }

    /// The node's role, term, leader and progress in the log.
    #[must_use]
    pub fn stats(&self) -> RaftStats {
        self.node.stats()
    }

    /// The cluster's id.
    #[must_use]
    pub const fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// The node's id.
    #[must_use]
    pub const fn id(&self) -> NodeId {
        self.id
    }

    /// The UDP address for native clients, and for members unless the transport is custom.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// The address that serves the Kubo RPC API, health checks and metrics, if the setting `http_api` specifies one.
    #[must_use]
    pub const fn http_api(&self) -> Option<SocketAddr> {
        self.http_api
    }

    /// The address of the HTTP gateway, if the setting `http_gateway` specifies one.
    #[must_use]
    pub const fn http_gateway(&self) -> Option<SocketAddr> {
        self.http_gateway
    }

    /// The directory with credentials for native clients, if there is one next to the data directory.
    #[must_use]
    pub fn client_dir(&self) -> Option<&Path> {
        self.client_dir.as_deref()
    }

    /// Resolves when the server has stopped by itself, as after a failed disk or a removal from the cluster.
    ///
    /// [`shutdown`](Self::shutdown) then returns the reason. Cancel-safe.
    pub async fn stopped(&self) {
        drop(self.has_stopped.clone().wait_for(|has_stopped| *has_stopped).await);
    }

    /// Lets running requests finish, transfers leadership, and closes the stores, in a bounded time.
    ///
    /// New requests are still served for `shutdown_delay_seconds`, while `/ready` fails. Running HTTP and native requests
    /// then get up to `drain_timeout_seconds`. Calls of the [node](Self::node) aren't waited for.
    ///
    /// Afterwards the data directory can be opened again. Drop all clones of the [node](Self::node) and its swarm first:
    /// they keep the directory locked, and delay this call by up to ten seconds.
    ///
    /// # Errors
    ///
    /// The reason for which the server had stopped by itself, or a failure of the stop.
    pub async fn shutdown(self) -> Result<(), ServerError> {
        let Self { node, has_stopped, supervisor, .. } = self;
        drop((node, has_stopped));
        supervisor.await.or_kind(ErrorKind::Failed)?
    }
}
