//! The UDP socket, with buffers for bursts, and a signal when its port is free again.

use std::io::{self, IoSliceMut};
use std::net::{SocketAddr, UdpSocket};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use quinn::udp::{RecvMeta, Transmit};
use quinn::{AsyncUdpSocket, Runtime, TokioRuntime, UdpPoller};
use socket2::{Domain, Protocol, SockRef, Socket, Type};
use tokio::sync::watch;

use crate::limits::{LOOPBACK_MTU_BYTES_MAX, MTU_BYTES_MAX};

/// A socket for quinn, shared by connections, their tasks and the endpoint's task. The last of them closes the socket
/// when dropped, which is later than quinn reports.
#[derive(Debug)]
pub(crate) struct SharedSocket {
    // Fields are dropped in order of declaration: once the sender is gone, so is the socket.
    inner: Arc<dyn AsyncUdpSocket>,
    _open: watch::Sender<()>,
    /// The largest datagram that peers may send.
    pub(crate) datagram_bytes_max: u16,
    sent: Sent,
}

/// The kinds of datagrams that a socket has ever sent, on any connection.
#[derive(Debug, Default)]
struct Sent {
    /// A datagram so long that two don't fit into a system call.
    long: AtomicBool,
    /// A datagram to an address outside loopback.
    remote: AtomicBool,
}

impl Sent {
    fn record(&self, transmit: &Transmit<'_>) {
        let kind = if !transmit.destination.ip().to_canonical().is_loopback() {
            &self.remote
        } else if SENT_BYTES_MAX < 2 * datagram_bytes(transmit) {
            &self.long
        } else {
            return;
        };
        if !kind.load(Ordering::Relaxed) {
            kind.store(true, Ordering::Relaxed);
        }
    }

    /// Whether a batch of datagrams may save system calls.
    fn gains_from_batches(&self) -> bool {
        self.remote.load(Ordering::Relaxed) || !self.long.load(Ordering::Relaxed)
    }
}

/// Signals the close of a [`SharedSocket`].
#[derive(Clone, Debug)]
pub(crate) struct PortReleased(watch::Receiver<()>);

impl SharedSocket {
    /// Registers `socket` with the current tokio runtime.
    pub(crate) fn new(socket: UdpSocket) -> io::Result<(Arc<Self>, PortReleased)> {
        let (open, released) = watch::channel(());
        let datagram_bytes_max = datagram_bytes_max(&socket)?;
        let inner = TokioRuntime.wrap_udp_socket(socket)?;
        Ok((Arc::new(Self { inner, _open: open, datagram_bytes_max, sent: Sent::default() }), PortReleased(released)))
    }
}

impl PortReleased {
    /// Resolves when the socket is closed and its port free. Cancel-safe.
    pub(crate) async fn wait(mut self) {
        while self.0.changed().await.is_ok() {}
    }
}

impl AsyncUdpSocket for SharedSocket {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        Box::pin(SharedPoller { inner: Arc::clone(&self.inner).create_io_poller(), _socket: self })
    }

    /// quinn passes up to ten datagrams at once whatever their size, so long ones take several system calls.
    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        self.sent.record(transmit);
        let mut parts = parts(transmit);
        parts.next().map_or(Ok(()), |first| self.inner.try_send(&first))?;
        // After an error quinn would send the first part again. QUIC repeats the rest like any lost datagrams.
        let _lost = parts.try_for_each(|part| self.inner.try_send(&part));
        Ok(())
    }

    fn poll_recv(
        &self,
        context: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        meta: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        self.inner.poll_recv(context, buffers, meta)
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.inner.local_addr()
    }

    /// quinn builds a batch in a buffer per connection. Ten long datagrams would push other data out of the processor's
    /// cache, and save no system call.
    fn max_transmit_segments(&self) -> usize {
        if self.sent.gains_from_batches() { self.inner.max_transmit_segments() } else { 1 }
    }

    /// quinn multiplies this number by the largest datagram to size its buffers. The kernel joins no more datagrams
    /// than fit into 64 KiB.
    fn max_receive_segments(&self) -> usize {
        self.inner.max_receive_segments().min(u16::MAX.div_ceil(self.datagram_bytes_max).into())
    }

    fn may_fragment(&self) -> bool {
        self.inner.may_fragment()
    }
}

/// The largest datagram to accept. In a small receive buffer, a few of loopback's datagrams would cause losses.
fn datagram_bytes_max(socket: &UdpSocket) -> io::Result<u16> {
    let buffer_bytes = payload_bytes(SockRef::from(socket).recv_buffer_size()?);
    Ok(if buffer_bytes < LOOPBACK_BUFFER_BYTES_MIN { MTU_BYTES_MAX } else { LOOPBACK_MTU_BYTES_MAX })
}

/// The length of the first datagram of a batch.
fn datagram_bytes(transmit: &Transmit<'_>) -> usize {
    transmit.segment_size.unwrap_or(transmit.contents.len())
}

/// Splits a batch of datagrams into batches that the kernel accepts.
fn parts<'a>(transmit: &Transmit<'a>) -> impl Iterator<Item = Transmit<'a>> {
    let datagram_bytes = datagram_bytes(transmit).max(1);
    let part_bytes = (SENT_BYTES_MAX / datagram_bytes).max(1) * datagram_bytes;
    transmit.contents.chunks(part_bytes).map(move |contents| {
        let segment_size = transmit.segment_size.filter(|size| *size < contents.len());
        Transmit { contents, segment_size, ..*transmit }
    })
}

/// A poller also keeps the inner socket open, so `inner` is dropped before `_socket`, which signals the close.
#[derive(Debug)]
struct SharedPoller {
    inner: Pin<Box<dyn UdpPoller>>,
    _socket: Arc<SharedSocket>,
}

impl UdpPoller for SharedPoller {
    fn poll_writable(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.inner.as_mut().poll_writable(context)
    }
}

/// Binds a socket and asks for large buffers. The granted size is read back: a small receive buffer drops datagrams
/// under load, which looks like congestion and halves the speed.
pub(crate) fn bind(listen: SocketAddr, buffer_bytes: usize) -> io::Result<UdpSocket> {
    let socket = Socket::new(Domain::for_address(listen), Type::DGRAM, Some(Protocol::UDP))?;
    if listen.is_ipv6() {
        socket.set_only_v6(false)?;
    }
    socket.set_recv_buffer_size(buffer_bytes)?;
    socket.set_send_buffer_size(buffer_bytes)?;
    let granted = payload_bytes(socket.recv_buffer_size()?.min(socket.send_buffer_size()?));
    if granted < buffer_bytes {
        tracing::warn!(asked = buffer_bytes, granted, "small_socket_buffers");
    }
    socket.bind(&listen.into())?;
    Ok(socket.into())
}

/// The usable size of a buffer: Linux doubles the requested size for bookkeeping, and reports the double.
const fn payload_bytes(said: usize) -> usize {
    if cfg!(target_os = "linux") { said / 2 } else { said }
}

/// The most bytes that Linux sends in one call: the payload of the largest IPv4 packet.
const SENT_BYTES_MAX: usize = 65_507;

/// The smallest receive buffer for datagrams of [`LOOPBACK_MTU_BYTES_MAX`].
const LOOPBACK_BUFFER_BYTES_MIN: usize = 2 << 20;

#[cfg(test)]
mod tests;
