//! The callbacks with which an application opens its custom stores and transport, and the arguments that they get.

use std::error::Error;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use blockraft_blocks::BlockStore;
use blockraft_catalog::Table;
use blockraft_log::LogStore;
use blockraft_node::BucketOpener;
use blockraft_transport::{Peer, Transport};
use blockraft_transport_quic::Credentials;
use blockraft_types::ClusterId;
use futures::FutureExt;
use futures::future::BoxFuture;
use thiserror::Error;

/// Why a custom store or transport can't be opened.
pub type PartError = Box<dyn Error + Send + Sync>;

/// Where and how to open a custom log, block store or table.
#[derive(Clone, Debug)]
pub struct StoreContext {
    pub(crate) path: PathBuf,
    pub(crate) is_new: bool,
}

impl StoreContext {
    /// A path inside the data directory that is reserved for this store. The server creates nothing there.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Whether the node has never started. Only then may your code create a missing store; on later starts, it must
    /// report a missing store as an error.
    ///
    /// Even if this is true, the store may already exist, left by a first start that failed.
    #[must_use]
    pub const fn is_new(&self) -> bool {
        self.is_new
    }
}

/// The node's identity, address and credentials, passed to the function that opens a custom transport.
#[derive(Clone, Debug)]
pub struct TransportContext {
    pub(crate) cluster: ClusterId,
    pub(crate) peer: Peer,
    pub(crate) address: SocketAddr,
    pub(crate) credentials: Credentials,
}

impl TransportContext {
    /// The cluster id. Nodes of other clusters must not be reported as peers.
    #[must_use]
    pub const fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// This node's peer identity, which the other members' transports must report for it.
    #[must_use]
    pub const fn peer(&self) -> Peer {
        self.peer
    }

    /// The address at which other members expect this node; 0.0.0.0 with the port for a member with a host name.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// The node's certificate and key at this start, and the cluster's CA certificates, for a transport with TLS.
    #[must_use]
    pub const fn credentials(&self) -> &Credentials {
        &self.credentials
    }
}

/// A boxed callback that opens a custom store or transport of type `T`, given a context `C`.
pub(crate) type PartOpener<C, T> = Box<dyn FnOnce(C) -> BoxFuture<'static, Result<T, CustomPartOpenError>> + Send>;

#[derive(Debug, Error)]
#[error("opening the custom {part}")]
pub(crate) struct CustomPartOpenError {
    part: &'static str,
    source: PartError,
}

/// The openers of the stores that the application replaces with its own.
#[derive(Default)]
pub(crate) struct CustomStores {
    pub(crate) log: Option<PartOpener<StoreContext, Box<dyn LogStore>>>,
    pub(crate) blocks: Option<PartOpener<StoreContext, Arc<dyn BlockStore>>>,
    pub(crate) table: Option<PartOpener<StoreContext, Arc<dyn Table>>>,
    pub(crate) rebuild: CatalogRebuildTiming,
}

/// When a catalog that is marked as damaged is rebuilt.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum CatalogRebuildTiming {
    #[default]
    AtStart,
    /// Only once the cluster can do without this node. The server then stops, so the application must restart it.
    InTurn,
}

/// The node components that the application replaces with its own.
#[derive(Default)]
pub(crate) struct CustomNodeComponents {
    pub(crate) stores: CustomStores,
    pub(crate) transport: Option<PartOpener<TransportContext, Arc<dyn Transport>>>,
    pub(crate) bucket_opener: Option<Arc<dyn BucketOpener>>,
}

/// Boxes the application's `open` callback. `erase` converts the opened component into a trait object.
pub(crate) fn opener<C, T: 'static, U: 'static, F>(
    part: &'static str,
    open: impl FnOnce(C) -> F + Send + 'static,
    erase: fn(T) -> U,
) -> PartOpener<C, U>
where
    F: Future<Output = Result<T, PartError>> + Send + 'static,
{
    Box::new(move |context| {
        open(context)
            .map(move |opened| opened.map(erase).map_err(|source| CustomPartOpenError { part, source }))
            .boxed()
    })
}
