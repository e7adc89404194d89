//! Connections that occupy the HTTP server of a local node without ever finishing a request.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use blockraft_history::report::Event;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::sleep;

/// The behaviour of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Manner {
    /// Send no byte
    Idle,
    /// Upload a block to the RPC at a byte a second
    SlowBody,
    /// Send an endless header at 16 KiB a second
    GiantHeader,
}

/// Opens `count` connections, reports the start, and goes on until killed. Connections that send are opened again when
/// the node closes them; idle connections are opened again every ten seconds.
///
/// # Errors
/// The address is not on loopback, or a connection can't be opened.
pub async fn run(address: SocketAddr, manner: Manner, count: u32) -> Result<()> {
    ensure!(address.ip().is_loopback(), "{address} is no loopback address");
    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit })
        .context("can't raise the limit of open files")?;
    for number in 1..=count {
        let stream = TcpStream::connect(address).await;
        let mut stream = stream.with_context(|| format!("can't open connection {number} of {count}"))?;
        tokio::spawn(async move {
            loop {
                let _broken = occupy(&mut stream, address, manner).await;
                sleep(PAUSE).await;
                if let Ok(again) = TcpStream::connect(address).await {
                    stream = again;
                }
            }
        });
    }
    Event::Started { bytes: 0 }.tell();
    std::future::pending().await
}

/// Ends when the connection breaks, or has been idle for long enough.
async fn occupy(stream: &mut TcpStream, address: SocketAddr, manner: Manner) -> io::Result<()> {
    let (head, piece) = match manner {
        Manner::Idle => {
            sleep(IDLE_TIME).await;
            return Ok(());
        }
        Manner::SlowBody => (format!("POST /api/v0/block/put HTTP/1.1\r\nHost: {address}\r\n{UPLOAD}"), vec![b'a']),
        Manner::GiantHeader => (format!("GET / HTTP/1.1\r\nHost: {address}\r\nX-Long: "), vec![b'a'; 16 << 10]),
    };
    stream.write_all(head.as_bytes()).await?;
    loop {
        stream.write_all(&piece).await?;
        sleep(PAUSE).await;
    }
}

const UPLOAD: &str = "Content-Type: multipart/form-data; boundary=b\r\nContent-Length: 1000000\r\n\r\n\
                      --b\r\nContent-Disposition: form-data; name=\"file\"\r\n\r\n";

/// With the pause, the time after which a node closes an idle connection.
const IDLE_TIME: Duration = Duration::from_secs(9);

const PAUSE: Duration = Duration::from_secs(1);
