//! The UDP socket, with buffers for bursts, and a signal when its port is free again.

use std::io::{self, IoSliceMut};
use std::net::{SocketAddr, UdpSocket};
use std::pin::Pin;
use std::sync::{Arc, Once};
use std::task::{Context, Poll};

use quinn::udp::{RecvMeta, Transmit};
use quinn::{AsyncUdpSocket, Runtime, TokioRuntime, UdpPoller};
use socket2::{Domain, Protocol, Socket, Type};
use tokio::sync::watch;

use crate::limits::MTU_BYTES_MAX;

/// A UDP socket that signals when it is closed. quinn shares it between connections, their tasks and the endpoint's
/// task. It closes when the last of them is dropped, which is later than quinn reports the endpoint as closed.
#[derive(Debug)]
pub(crate) struct SharedSocket {
    // Declared before `_open`, so that the socket is closed before dropping that sender signals the close.
    inner: Arc<dyn AsyncUdpSocket>,
    _open: watch::Sender<()>,
}

/// Signals the close of a [`SharedSocket`].
#[derive(Clone, Debug)]
pub(crate) struct PortReleaseSignal(watch::Receiver<()>);

impl SharedSocket {
    /// Registers `socket` with the current tokio runtime.
    pub(crate) fn new(socket: UdpSocket) -> io::Result<(Arc<Self>, PortReleaseSignal)> {
        let (open, released) = watch::channel(());
        let inner = TokioRuntime.wrap_udp_socket(socket)?;
        Ok((Arc::new(Self { inner, _open: open }), PortReleaseSignal(released)))
    }
}

impl PortReleaseSignal {
    /// Resolves when the socket is closed and its port free. Cancel-safe.
    pub(crate) async fn wait(mut self) {
        while self.0.changed().await.is_ok() {}
    }
}

impl AsyncUdpSocket for SharedSocket {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        Box::pin(SharedPoller { inner: Arc::clone(&self.inner).create_io_poller(), _socket: self })
    }

    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        self.inner.try_send(transmit)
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

    fn max_transmit_segments(&self) -> usize {
        self.inner.max_transmit_segments()
    }

    /// Limits the number of datagrams per receive call, which quinn multiplies by the largest datagram size to size its
    /// buffers. The kernel never coalesces more datagrams than fit into 64 KiB.
    fn max_receive_segments(&self) -> usize {
        self.inner.max_receive_segments().min(u16::MAX.div_ceil(MTU_BYTES_MAX).into())
    }

    fn may_fragment(&self) -> bool {
        self.inner.may_fragment()
    }
}

/// A poller that keeps its `SharedSocket` alive. The inner poller also holds the socket open, so `inner` must be
/// dropped before `_socket`, which signals the close.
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

/// Binds a socket and asks for large buffers. Logs a message if the kernel grants less: a small receive buffer drops
/// datagrams under load, which looks like congestion and halves the speed.
pub(crate) fn bind(listen: SocketAddr, buffer_bytes: usize) -> io::Result<UdpSocket> {
    let socket = Socket::new(Domain::for_address(listen), Type::DGRAM, Some(Protocol::UDP))?;
    if listen.is_ipv6() {
        socket.set_only_v6(false)?;
    }
    set_largest(buffer_bytes, |bytes| socket.set_recv_buffer_size(bytes))?;
    set_largest(buffer_bytes, |bytes| socket.set_send_buffer_size(bytes))?;
    let granted = payload_bytes(socket.recv_buffer_size()?.min(socket.send_buffer_size()?));
    if granted < buffer_bytes {
        // Log this once per process: Linux's default limits are below the requested size, and apply to every socket.
        static TOLD: Once = Once::new();
        let advice = if cfg!(target_os = "linux") {
            "for full speed under load, raise net.core.rmem_max and net.core.wmem_max"
        } else {
            "for full speed under load, raise the system's limit, which is kern.ipc.maxsockbuf on macOS and BSD"
        };
        TOLD.call_once(|| tracing::info!(asked = buffer_bytes, granted, advice, "small_socket_buffers"));
    }
    socket.bind(&listen.into())?;
    Ok(socket.into())
}

/// Calls `set` with `bytes`, halving the buffer size until it is accepted. Linux clamps a size above its limit, but
/// macOS and BSD refuse it.
fn set_largest(mut bytes: usize, set: impl Fn(usize) -> io::Result<()>) -> io::Result<()> {
    loop {
        match set(bytes) {
            Err(_) if bytes / 2 >= BUFFER_BYTES_MIN => bytes /= 2,
            result => return result,
        }
    }
}

/// Converts the socket buffer size that the kernel reports, `said`, to the usable size. Linux reports twice the
/// requested size, to allow for its bookkeeping.
const fn payload_bytes(said: usize) -> usize {
    if cfg!(target_os = "linux") { said / 2 } else { said }
}

/// The smallest buffer size to try. Every system grants this much, so a failure at this size has another cause.
const BUFFER_BYTES_MIN: usize = 32 << 10;

#[cfg(test)]
mod tests;
