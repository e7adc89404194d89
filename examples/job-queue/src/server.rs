//! The command line, startup and graceful shutdown. They work with any `App`.

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use axum::Router;
use blockraft_log_file::FileLog;
use blockraft_log_redb::RedbLog;
use blockraft_raft::{App, ErrorKind, NodeId, RaftConfig, RaftNode};
use blockraft_transport_quic::Quic;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::timeout;
use tracing::info;

use crate::{admin, metrics};

/// How long HTTP clients get to read their last responses.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs one member of the service.
#[derive(Debug, clap::Parser)]
pub struct Options {
    /// This member's id. Never reuse the id of a lost or removed member
    #[arg(long)]
    id: u64,

    /// The QUIC addresses of all members, such as 1=a:7000,2=b:7000,3=c:7000
    #[arg(long)]
    members: String,

    /// The directory for the database, the Raft log and backups
    #[arg(long, value_name = "DIR")]
    pub data: PathBuf,

    /// The group's shared secret: at least 32 random bytes
    #[arg(long, value_name = "FILE")]
    secret_file: PathBuf,

    /// The address of the HTTP API, which has no authentication
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:8000")]
    http: SocketAddr,

    /// Compact the Raft log when it has this many entries
    #[arg(long, value_name = "COUNT", default_value_t = 10_000)]
    max_log_entries: u64,

    /// Create a new group of the listed members, which all need this flag. Use it only for the first start
    #[arg(long, group = "start")]
    bootstrap: bool,

    /// Create a new group with this member alone, from a backup
    #[arg(long, group = "start", value_name = "FILE")]
    restore: Option<PathBuf>,

    /// Continue without these permanently lost members. Acknowledged writes may be lost
    #[arg(long, group = "start", value_name = "IDS", value_delimiter = ',')]
    force_recovery: Vec<u64>,

    /// Take part again after a mistaken --force-recovery on this other member. Stop that member first
    #[arg(long, group = "start", value_name = "ID")]
    lift_fence: Option<u64>,
}

/// Starts the Raft member. Fails if an option is wrong or its data can't be opened.
pub async fn start<A: App>(options: &Options, app: A) -> Result<RaftNode<A>> {
    let secret = fs::read(&options.secret_file).context("reading --secret-file")?;
    let mut builder = RaftNode::builder(NodeId(options.id), app)
        .members(&options.members)
        .bootstrap_if(options.bootstrap)
        // Earlier versions of this program used the redb log. A new program needs only `FileLog::opener()`.
        .on_disk(options.data.join("raft"), FileLog::migrating_from(RedbLog::opener()))
        .transport(Quic::from_secret(secret)?)
        .config(RaftConfig::default().with_max_log_entries(options.max_log_entries));

    if let Some(backup) = &options.restore {
        builder = builder.bootstrap_from(backup);
    } else if !options.force_recovery.is_empty() {
        builder = builder.force_recovery(options.force_recovery.iter().copied().map(NodeId));
    } else if let Some(by) = options.lift_fence {
        builder = builder.lift_fence(NodeId(by));
    }
    Ok(builder.start().await?)
}

/// Serves `routes`, the admin routes and metrics until SIGINT or SIGTERM. Fails if the member stops for another reason.
pub async fn serve<A: App>(options: &Options, node: RaftNode<A>, routes: Router<RaftNode<A>>) -> Result<()> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;

    let backups = options.data.join("backups");
    fs::create_dir_all(&backups).context("creating the backup directory")?;
    let router = routes.merge(admin::routes(backups)).merge(metrics::routes(&node)?).with_state(node.clone());

    let listener = TcpListener::bind(options.http).await.context("listening on --http")?;
    let address = listener.local_addr()?;
    info!("listening on http://{address}");

    let member = node.clone();
    let server = axum::serve(listener, router).with_graceful_shutdown(async move {
        member.stopped().await;
    });
    let server = tokio::spawn(server.into_future());

    // Stop the member before the HTTP server: that hands over leadership, and ends the long polls.
    tokio::select! {
        _ = interrupt.recv() => node.shutdown().await,
        _ = terminate.recv() => node.shutdown().await,
        _ = node.stopped() => {}
    }
    if timeout(DRAIN_TIMEOUT, server).await.is_err() {
        info!("dropped_slow_clients");
    }

    let reason = node.stopped().await;
    if reason.kind() == ErrorKind::Stopped { Ok(()) } else { Err(reason.into()) }
}
