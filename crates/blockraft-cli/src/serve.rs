//! Runs a node until a signal, a failure or the node's removal stops it.

use core::convert::Infallible;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;

use anyhow::Context;
pub use blockraft_server::Removed;
use blockraft_server::{ErrorKind, Server, ServerBuilder, ServerError};
use blockraft_swarm::Libp2p;
use blockraft_types::{ClusterId, NodeId};
use tokio::runtime::Builder;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::oneshot;
use tracing::{info, warn};

/// The options of `serve`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServeOptions {
    /// The node's data directory, or the parent directory that was created when a single node was bootstrapped.
    pub data_dir: PathBuf,
    /// What to do if the data directory doesn't exist.
    pub missing: MissingDataDirAction,
    /// The configuration file; by default the data directory's own, if present.
    pub config: Option<PathBuf>,
    /// The listen address, instead of the configured one.
    pub listen: Option<SocketAddr>,
    /// The longest block accepted from clients, in bytes, instead of the configured limit.
    pub block_bytes_max: Option<u64>,
}

/// What to do when the data directory doesn't exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MissingDataDirAction {
    /// Refuse to start: a member that lost its directory must not come back under its old id.
    Refuse,
    /// Bootstrap a single-node cluster. Used only if the user gave no directory or asked for a new node. Unlike a
    /// member of a larger cluster, a single node can safely start afresh, because no other member relies on its earlier
    /// votes.
    InitSingleNode,
}

/// A node that has started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartedNode {
    /// The cluster id.
    pub cluster: ClusterId,
    /// The node id.
    pub node: NodeId,
    /// The listen address, with the actual port if port 0 was requested.
    pub address: SocketAddr,
    /// The client credentials directory, if there is one next to the data directory.
    pub client_dir: Option<PathBuf>,
}

impl From<&Server> for StartedNode {
    fn from(server: &Server) -> Self {
        let client_dir = server.client_dir().map(Path::to_owned);
        Self { cluster: server.cluster(), node: server.id(), address: server.address(), client_dir }
    }
}

impl ServeOptions {
    /// The builder of a server with these options.
    pub fn builder(self) -> ServerBuilder {
        let mut builder = Server::builder(self.data_dir).standard_ports().swarm_opener(Arc::new(Libp2p));
        if self.missing == MissingDataDirAction::InitSingleNode {
            builder = builder.create_if_missing();
        }
        if let Some(file) = self.config {
            builder = builder.settings_file(file);
        }
        if let Some(address) = self.listen {
            builder = builder.set("listen", address);
        }
        if let Some(bytes) = self.block_bytes_max {
            builder = builder.set("block_bytes_max", bytes);
        }
        builder
    }
}

/// Runs a node until SIGINT or SIGTERM, and calls `ready` once the node listens.
///
/// After the first signal, the node finishes its running requests and transfers leadership. A second one stops the node
/// immediately. If a signal arrives before the node listens, the process exits with code 0.
///
/// # Errors
///
/// The node can't start, or had to stop for another reason; after a removal the error is [`Removed`].
pub async fn run(options: ServeOptions, ready: impl FnOnce(&StartedNode) + Send) -> Result<(), anyhow::Error> {
    run_server(options.builder(), ready).await
}

/// As [`run`], for a server with any options.
///
/// # Errors
///
/// As [`run`].
pub async fn run_server(builder: ServerBuilder, ready: impl FnOnce(&StartedNode) + Send) -> Result<(), anyhow::Error> {
    run_showing(builder, |server| ready(&server.into()), || ()).await
}

/// As [`run_server`], but `ready` receives the `Server` itself. `before_exit` runs if a signal terminates the process
/// during startup.
#[doc(hidden)]
pub async fn run_showing(
    builder: ServerBuilder,
    ready: impl FnOnce(&Server) + Send,
    before_exit: fn(),
) -> Result<(), anyhow::Error> {
    let (mut interrupt, mut terminate) = told_to_end()?;
    let opening = end_while_opening(before_exit)?;
    let server = builder.start().await.map_err(ServerError::into_anyhow)?;
    drop(opening);
    ready(&server);
    tokio::select! {
        () = server.stopped() => return server.shutdown().await.map_err(ServerError::into_anyhow),
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
    tokio::select! {
        stopped = server.shutdown() => return stopped.map_err(ServerError::into_anyhow),
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
    warn!("a second signal; ending at once");
    Ok(())
}

/// Listens for SIGINT and SIGTERM from now on.
fn told_to_end() -> Result<(Signal, Signal), anyhow::Error> {
    let interrupt = signal(SignalKind::interrupt()).context("listening for SIGINT")?;
    Ok((interrupt, signal(SignalKind::terminate()).context("listening for SIGTERM")?))
}

/// Exits on a signal while the stores are being opened, until the returned sender is dropped.
///
/// Opening may take long, or hang on a faulty disk, and the node has acknowledged nothing yet. A separate thread
/// watches for signals, because opening blocks the node's runtime.
fn end_while_opening(before_exit: fn()) -> Result<oneshot::Sender<Infallible>, anyhow::Error> {
    let runtime = Builder::new_current_thread().enable_io().build().context("listening for signals")?;
    let (mut interrupt, mut terminate) = {
        let _listens_there = runtime.enter();
        told_to_end()?
    };
    let (opening, opened) = oneshot::channel();
    let watch = async move {
        tokio::select! {
            _ = opened => return,
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        info!("stopped_while_opening");
        before_exit();
        signal_hook::low_level::exit(0);
    };
    thread::Builder::new()
        .name("opening".into())
        .spawn(move || runtime.block_on(watch))
        .context("watching for signals")?;
    Ok(opening)
}

/// Whether a node couldn't start because its log is damaged, or has lost its tail without a quorum to restore it.
///
/// Only forced recovery helps then.
#[must_use]
pub fn is_irrecoverable(error: &anyhow::Error) -> bool {
    ErrorKind::of(error) == Some(ErrorKind::LogDamaged)
}

/// Whether a node couldn't start because the named path isn't a data directory.
#[must_use]
pub fn is_missing(error: &anyhow::Error) -> bool {
    ErrorKind::of(error) == Some(ErrorKind::Missing)
}

/// Whether a node stopped or didn't start because its data directory was rolled back.
///
/// The directory was restored from a copy, or the disk lost synced data. Only a new node can replace the old one.
#[must_use]
pub fn is_rolled_back(error: &anyhow::Error) -> bool {
    ErrorKind::of(error) == Some(ErrorKind::RolledBack)
}
