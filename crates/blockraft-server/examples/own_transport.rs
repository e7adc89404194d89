//! Three durable servers over a custom transport, which lose their leader and go on.
//!
//! ```sh
//! cargo run -p blockraft-server --example own_transport
//! ```
//!
//! With the arguments `serve --data DIR`, the program is one server, as `cargo xtask cluster --server-program` needs.
//!
//! Your own program must meet the same requirements:
//!
//! | the program gets | it must |
//! |---|---|
//! | the arguments `serve --data DIR`, at every start | start `Server::builder(DIR)` in this process; a wrapper script uses `exec`. Never create a missing `DIR` |
//! | in `DIR`: identity, members and the run's settings | listen on `context.address()`, whose TCP port is free |
//! | a log file as standard output and error | print `tracing` events at level `info` and above. The test scans them for alarms, and fails if the log has no events |
//! | `BLOCKRAFT_THREADS`, a number | give its runtime that many threads, or else `--threads` has no effect |
//! | SIGTERM | call `shutdown`. SIGKILL follows after 60 seconds |
//! | an error from `start`, or from `shutdown` after `stopped` | print it with `{:#}` as the last line. Exit with 6 for `ErrorKind::Removed`, otherwise with 1 |
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "an example reports its steps")]

#[path = "../../base/transport/examples/tcp_transport.rs"]
#[allow(unfulfilled_lint_expectations, unreachable_pub, reason = "the file is a library in its own crate")]
mod tcp_transport;

use std::env;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::num::NonZeroUsize;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, Result, anyhow, ensure};
use blockraft_server::blocks::{Block, HashCode};
use blockraft_server::init::{self, InitOptions};
use blockraft_server::node::Consistency;
use blockraft_server::{ErrorKind, Server, ServerError};
use futures::future::try_join_all;
use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};

use crate::tcp_transport::Tcp;

async fn start(data_dir: &Path) -> Result<Server, ServerError> {
    Server::builder(data_dir)
        .transport(async |context| Ok(Tcp::start(context.peer(), context.address().port()).await?.0))
        .set("disk_reserve_bytes", 0)
        .start()
        .await
}

fn main() -> ExitCode {
    let result = match &env::args_os().skip(1).collect::<Vec<_>>()[..] {
        [] => three_servers(),
        [command, option, data_dir] if command == "serve" && option == "--data" => serve(data_dir.as_ref()),
        _ => Err(anyhow!("expected no arguments, or `serve --data DIR`")),
    };
    let Err(error) = result else { return ExitCode::SUCCESS };
    eprintln!("{error:#}");
    match error.downcast_ref().map(ServerError::kind) {
        Some(ErrorKind::Removed) => ExitCode::from(6),
        _ => ExitCode::FAILURE,
    }
}

/// Runs one server until SIGTERM, or until it stops by itself.
fn serve(data_dir: &Path) -> Result<()> {
    tracing_subscriber::fmt().with_ansi(false).init();
    let threads = env::var("BLOCKRAFT_THREADS").map_or(Ok(NonZeroUsize::MIN), |text| text.parse());
    let threads = threads.context("BLOCKRAFT_THREADS must be a positive number")?.get();
    let mut runtime = if threads == 1 { Builder::new_current_thread() } else { Builder::new_multi_thread() };
    runtime.worker_threads(threads).enable_all().build()?.block_on(async {
        let server = start(data_dir).await?;
        let mut terminate = signal(SignalKind::terminate())?;
        tokio::select! {
            () = server.stopped() => {}
            _ = terminate.recv() => {}
        }
        Ok(server.shutdown().await?)
    })
}

#[tokio::main]
async fn three_servers() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let formed = init::run(InitOptions { dir: dir.path().to_owned(), addresses: free_addresses(3) })?;
    let start_all = || try_join_all(formed.members.iter().map(|member| start(&member.data_dir)));
    let blocks = [1, 2].map(|byte| Block::hash(HashCode::Sha2_256, vec![byte; 100_000]));

    let mut servers = start_all().await?;
    put(&servers[0], &blocks[0]).await?;
    let leader = servers[0].node().roles().wait_for(|role| role.leader.is_some()).await?.leader;
    let leader = servers.remove(servers.iter().position(|server| Some(server.id()) == leader).context("no leader")?);
    println!("stopping the leader, node {}", leader.id());
    leader.shutdown().await?;
    put(&servers[0], &blocks[1]).await?;

    println!("restarting all servers from their disks");
    try_join_all(servers.into_iter().map(Server::shutdown)).await?;
    let servers = start_all().await?;
    for server in &servers {
        for block in &blocks {
            let read = server.node().get(*block.multihash(), Consistency::Linearizable).await?;
            ensure!(read.value.as_ref() == Some(block), "node {} lacks a block", server.id());
        }
        println!("node {} has both blocks", server.id());
    }
    try_join_all(servers.into_iter().map(Server::shutdown)).await?;
    Ok(())
}

/// Puts a block exactly once, also across a change of leader.
async fn put(server: &Server, block: &Block) -> Result<()> {
    for written in server.node().put_many_once(vec![block.clone()]).await {
        println!("put a block through node {}: {:?}", server.id(), written?.outcome);
    }
    Ok(())
}

/// Addresses that are free for TCP between members, and for QUIC from native clients.
fn free_addresses(count: usize) -> Vec<SocketAddr> {
    // Linux gives outgoing connections lower ports, so these stay free over a restart.
    let addresses = (rand::random_range(61_000..65_000)..u16::MAX).map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
    addresses
        .filter(|address| TcpListener::bind(address).is_ok() && UdpSocket::bind(address).is_ok())
        .take(count)
        .collect()
}

#[test]
fn three_servers_over_tcp_survive_the_loss_of_their_leader() -> Result<()> {
    three_servers()
}
