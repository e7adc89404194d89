//! Forwards datagrams on loopback with the delay, loss and bandwidth of a slow or lossy line.
//!
//! All routes share one line.

mod nat;

use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::str::FromStr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use parking_lot::Mutex;
use socket2::{Domain, Protocol, Socket, Type};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use crate::line::{Line, LineOptions};
use crate::relay::nat::Medium;

/// A front address, and the target behind it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Route {
    /// The address on which the relay listens.
    pub front: SocketAddr,
    /// The address to which datagrams are forwarded.
    pub target: SocketAddr,
}

/// A relay with bound sockets.
#[derive(Debug)]
pub struct Relay {
    fronts: Vec<(UdpSocket, SocketAddr)>,
    options: LineOptions,
}

impl Relay {
    /// Binds the front address of each route.
    ///
    /// # Errors
    ///
    /// A front address can't be bound, or a front or target isn't on loopback.
    pub fn open(routes: &[Route], options: LineOptions) -> Result<Self> {
        let fronts = routes.iter().map(|Route { front, target }| {
            if !front.ip().is_loopback() || !target.ip().is_loopback() {
                bail!("a relay is for loopback alone, and {front} or {target} is elsewhere");
            }
            Ok((Way::bind(*front).with_context(|| format!("can't listen on {front}"))?, *target))
        });
        Ok(Self { fronts: fronts.collect::<Result<_>>()?, options })
    }

    /// The front address of each route, with the actual port if port 0 was requested.
    ///
    /// # Errors
    ///
    /// The system doesn't report an address.
    pub fn fronts(&self) -> Result<Vec<SocketAddr>> {
        self.fronts.iter().map(|(front, _)| Ok(front.local_addr()?)).collect()
    }

    /// Forwards datagrams until the future is dropped.
    ///
    /// # Errors
    ///
    /// A socket can't be configured.
    pub async fn run(self) -> Result<()> {
        let mut tasks = JoinSet::new();
        let there = Way::open(self.options, &mut tasks);
        let back = Way::open(LineOptions { seed: self.options.seed.wrapping_add(1), ..self.options }, &mut tasks);
        for (front, target) in self.fronts {
            nat::start(front, target, there.clone(), back.clone())?;
        }
        while tasks.join_next().await.is_some() {}
        Ok(())
    }
}

impl FromStr for Route {
    type Err = String;

    /// Parses `FRONT=TARGET`.
    fn from_str(text: &str) -> Result<Self, String> {
        let (front, target) = text.split_once('=').ok_or("a route is FRONT=TARGET")?;
        let address = |text: &str| text.parse::<SocketAddr>().map_err(|error| format!("{text}: {error}"));
        Ok(Self { front: address(front)?, target: address(target)? })
    }
}

/// One direction of the line, with the datagrams under way.
#[derive(Clone, Debug)]
struct Way {
    line: Arc<Mutex<Line>>,
    under_way: mpsc::Sender<Datagram>,
}

#[derive(Debug)]
struct Datagram {
    leaves_at: Instant,
    /// Weak, so that queued datagrams don't keep an expired port open.
    socket: Weak<UdpSocket>,
    target: SocketAddr,
    payload: Box<[u8]>,
}

impl Way {
    fn open(options: LineOptions, tasks: &mut JoinSet<()>) -> Self {
        let (under_way, mut datagrams) = mpsc::channel::<Datagram>(DATAGRAMS_MAX);
        tasks.spawn(async move {
            while let Some(Datagram { leaves_at, socket, target, payload }) = datagrams.recv().await {
                if Instant::now() < leaves_at {
                    sleep_until(leaves_at).await;
                }
                // Like any datagram, it may be lost.
                let _lost = socket.upgrade().map(|socket| socket.send_to(&payload, target));
            }
        });
        Self { line: Arc::new(Mutex::new(Line::new(options))), under_way }
    }
}

impl Medium for Way {
    const IDLE_TIME_MAX: Duration = Duration::from_secs(60);
    const SOURCES_MAX: usize = 1_024;

    /// Binds a socket with buffers large enough for bursts, because overflowing buffers would add unwanted loss.
    fn bind(address: SocketAddr) -> io::Result<UdpSocket> {
        let socket = Socket::new(Domain::for_address(address), Type::DGRAM, Some(Protocol::UDP))?;
        socket.set_recv_buffer_size(SOCKET_BUFFER_BYTES)?;
        socket.set_send_buffer_size(SOCKET_BUFFER_BYTES)?;
        socket.bind(&address.into()).map(|()| socket.into())
    }

    fn is_open(&self) -> bool {
        !self.under_way.is_closed()
    }

    /// Puts a datagram on the line, or drops it.
    fn carry(&self, [_, target]: [SocketAddr; 2], payload: &[u8], socket: &Arc<UdpSocket>) {
        // The lock is held until the datagram is queued, so that the queue has the order in which datagrams leave the
        // line.
        let mut line = self.line.lock();
        if let Some(leaves_at) = line.carry(Instant::now(), payload.len()) {
            let datagram = Datagram { leaves_at, socket: Arc::downgrade(socket), target, payload: payload.into() };
            let _lost = self.under_way.try_send(datagram);
        }
    }
}

/// How many datagrams may be on the line in each direction; more are dropped.
const DATAGRAMS_MAX: usize = 1 << 16;

const SOCKET_BUFFER_BYTES: usize = 4 << 20;

#[cfg(test)]
mod tests;
