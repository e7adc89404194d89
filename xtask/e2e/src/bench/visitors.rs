//! The part of `bench transfers` with thousands of visitors behind a trusted proxy, over HTTP/1.1.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use xtask::live::wait;

use crate::bench::row::Row;

/// `small` and `large` are the CIDs of a small file, and of one that the buffers of two sockets can't hold.
pub(crate) fn measure(gateway: SocketAddr, small: &str, large: &str) -> Result<Vec<Row>> {
    let mut rows = keep_busy(gateway, small)?;
    let mut paused = Vec::new();
    for number in 0..PAUSED_DOWNLOADS {
        let mut visitor = Visitor::connect(gateway, number)?;
        visitor.send(large)?;
        match visitor.head()? {
            (200, _) => paused.push(visitor),
            (status, _) => ensure!(status == 429, "a download got status {status}"),
        }
    }
    rows.push(Row::new(format!("admitted of {PAUSED_DOWNLOADS} paused downloads"), paused.len() as f64, "requests"));
    for (name, cid, pause) in [("small file beside them", small, Duration::ZERO), ("large file later", large, STALL)] {
        wait::pause(pause);
        let started = Instant::now();
        let mut visitor = Visitor::connect(gateway, PAUSED_DOWNLOADS)?;
        visitor.send(cid).and_then(|()| visitor.receive()).with_context(|| format!("the {name} wasn't served"))?;
        rows.push(Row::new(name, started.elapsed().as_secs_f64() * 1e3, "ms"));
    }
    Ok(rows)
}

/// Sends the next request on each connection as soon as its response is read.
fn keep_busy(gateway: SocketAddr, cid: &str) -> Result<Vec<Row>> {
    let mut visitors =
        (0..BUSY_CONNECTIONS).map(|number| Visitor::connect(gateway, number)).collect::<Result<Vec<_>>>()?;
    let mut errors = Vec::new();
    let started = Instant::now();
    for round in 0..=BUSY_ROUNDS {
        visitors.retain_mut(|visitor| {
            let received = if round == 0 { Ok(()) } else { visitor.receive() };
            let sent = received.and_then(|()| if round == BUSY_ROUNDS { Ok(()) } else { visitor.send(cid) });
            sent.map_err(|error| errors.push(error)).is_ok()
        });
    }
    if let Some(error) = errors.first() {
        eprintln!("the first error of a busy connection: {error:#}");
    }
    let rate = (visitors.len() * BUSY_ROUNDS) as f64 / started.elapsed().as_secs_f64();
    Ok(vec![
        Row::new(format!("failed of {BUSY_CONNECTIONS} busy connections"), errors.len() as f64, "connections")
            .within(0.0),
        Row::new("their requests", rate, "per second"),
    ])
}

/// A connection of the proxy, for one forwarded address.
struct Visitor {
    stream: BufReader<TcpStream>,
    number: usize,
}

impl Visitor {
    fn connect(gateway: SocketAddr, number: usize) -> Result<Self> {
        let stream = TcpStream::connect(gateway).with_context(|| format!("can't open connection {number}"))?;
        stream.set_read_timeout(Some(READ_TIMEOUT))?;
        Ok(Self { stream: BufReader::new(stream), number })
    }

    fn send(&mut self, cid: &str) -> Result<()> {
        let address = format!("10.0.{}.{}", self.number / 256, self.number % 256);
        let request = format!("GET /ipfs/{cid} HTTP/1.1\r\nHost: localhost\r\nX-Forwarded-For: {address}\r\n\r\n");
        Ok(self.stream.get_mut().write_all(request.as_bytes())?)
    }

    /// The status and the length of the next response.
    fn head(&mut self) -> Result<(u16, u64)> {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            ensure!(self.stream.read_line(&mut head)? != 0, "the node closed the connection");
        }
        let status = head.split(' ').nth(1).context("the response has no status")?;
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
        Ok((status.parse()?, length.context("the response has no length")?.parse()?))
    }

    fn receive(&mut self) -> Result<()> {
        let (status, length) = self.head()?;
        ensure!(status == 200, "status {status}");
        let read = std::io::copy(&mut self.stream.by_ref().take(length), &mut std::io::sink())?;
        ensure!(read == length, "the response is too short");
        Ok(())
    }
}

const PAUSED_DOWNLOADS: usize = 2_000;
const BUSY_CONNECTIONS: usize = 1_000;
const BUSY_ROUNDS: usize = 20;

/// Longer than a stall after which a download can lose its slot.
const STALL: Duration = Duration::from_secs(25);
const READ_TIMEOUT: Duration = Duration::from_secs(30);
