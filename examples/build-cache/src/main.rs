//! Runs one member of the build cache, or three on this machine.

use std::fs::{self, File};
use std::io::{IsTerminal, Write, stderr};
use std::net::SocketAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use anyhow::{Context, Result};
use axum::serve::ListenerExt;
use blockraft_flatfs::Flatfs;
use blockraft_log_file::FileLog;
use blockraft_log_redb::RedbLog;
use blockraft_raft::{NodeId, RaftConfig, RaftNode};
use blockraft_raft_blocks::CidBlocks;
use blockraft_table_redb::RedbTable;
use blockraft_transport_quic::Quic;
use build_cache::cache::Cache;
use build_cache::{api, cleanup};
use clap::{Parser, value_parser};
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tracing::info;

/// A highly available cache for Bazel and ccache.
#[derive(Parser)]
struct Options {
    /// The directory for the blocks, the state and the Raft log
    #[arg(long, global = true, value_name = "DIR", default_value = "cache-data")]
    data: PathBuf,

    /// The size limit. The leader's value applies to all members
    #[arg(long, global = true, value_name = "MIB", default_value_t = 10_240, value_parser = value_parser!(u32).range(1..))]
    limit_mib: u32,

    #[command(subcommand)]
    mode: Mode,
}

#[derive(clap::Subcommand)]
enum Mode {
    /// Runs one member
    Member(Member),
    /// Runs three members on 127.0.0.1, each in its own process
    Local {
        /// The first of three ports, for both HTTP and QUIC
        #[arg(long, default_value_t = 8001, value_parser = value_parser!(u16).range(1..65534))]
        port: u16,
    },
}

#[derive(clap::Args)]
struct Member {
    /// This member's id. Never reuse the id of a lost member
    #[arg(long)]
    id: u64,

    /// The QUIC addresses of all members, such as 1=a:7000,2=b:7000,3=c:7000
    #[arg(long)]
    members: String,

    /// The group's shared secret: at least 32 random bytes
    #[arg(long, value_name = "FILE")]
    secret_file: PathBuf,

    /// The address of the HTTP API, which has no authentication
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:8000")]
    http: SocketAddr,
}

#[tokio::main]
async fn main() -> Result<()> {
    let Options { data, limit_mib, mode } = Options::parse();
    tracing_subscriber::fmt().with_writer(stderr).with_ansi(stderr().is_terminal()).init();
    fs::create_dir_all(&data).context("creating --data")?;
    match mode {
        Mode::Member(member) => run_member(&data, limit_mib, member).await,
        Mode::Local { port } => run_local(&data, limit_mib, port).await,
    }
}

async fn run_member(data: &Path, limit_mib: u32, member: Member) -> Result<()> {
    let stop = stop_signal()?;
    let secret = fs::read(&member.secret_file).context("reading --secret-file")?;
    let listener = TcpListener::bind(member.http).await.context("listening on --http")?;
    let store = Flatfs::open(data.join("blocks"))?;
    let table = RedbTable::open(data.join("raft/state.redb"))?;
    let node = RaftNode::builder(NodeId(member.id), CidBlocks::on_disk(store, table)?.with_state())
        .members(&member.members)
        // Earlier versions of this program used the redb log. A new program needs only `FileLog::opener()`.
        .on_disk(data.join("raft"), FileLog::migrating_from(RedbLog::opener()))
        .transport(Quic::from_secret(secret)?)
        // Every chunk passes through the log. A member that falls further behind fetches only the blocks that it lacks.
        .config(RaftConfig::default().with_max_log_bytes(128 << 20))
        .start()
        .await?;

    let cache = Cache::new(node.clone());
    tokio::spawn(cleanup::run(cache.clone(), u64::from(limit_mib) << 20));
    info!("listening on http://{}", listener.local_addr()?);
    // Otherwise a small body would wait for the client to acknowledge the headers.
    let listener = listener.tap_io(|stream| drop(stream.set_nodelay(true)));
    tokio::select! {
        result = axum::serve(listener, api::routes(cache)) => result?,
        reason = node.stopped() => return Err(reason.into()),
        () = stop => {}
    }
    node.shutdown().await;
    Ok(())
}

async fn run_local(data: &Path, limit_mib: u32, port: u16) -> Result<()> {
    let stop = stop_signal()?;
    let secret = data.join("secret");
    if !secret.try_exists()? {
        let mut file = File::options().write(true).create_new(true).mode(0o600).open(&secret)?;
        file.write_all(&rand::random::<[u8; 32]>())?;
    }
    let address = |id: u16| format!("127.0.0.1:{}", port + (id - 1));
    let members = [1, 2, 3].map(|id| format!("{id}={}", address(id))).join(",");
    let mut processes = Vec::new();
    for id in 1..=3 {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["member", "--id", &id.to_string(), "--members", &members, "--http", &address(id)]);
        command.arg("--data").arg(data.join(id.to_string())).arg("--secret-file").arg(&secret);
        let child = command.args(["--limit-mib", &limit_mib.to_string()]).spawn()?;
        info!(member = id, pid = child.id(), "started_member");
        processes.push(Process(child));
    }
    stop.await;
    Ok(())
}

/// Killed when dropped. A member loses nothing that way.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _may_have_exited = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// Resolves at SIGINT or SIGTERM.
fn stop_signal() -> Result<impl Future<Output = ()>> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    Ok(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    })
}
