//! A long line on loopback. `blockraft-load` has a line with loss and limits, for whole clusters.

use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

use tokio::net::UdpSocket;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use crate::limits::QuicLimits;
use crate::socket;
use crate::tests::harness::loopback;

/// An address from which datagrams reach `target` after `delay`; replies take as long.
pub(crate) fn far(target: SocketAddr, delay: Duration) -> SocketAddr {
    let front = open();
    let address = front.local_addr().unwrap();
    tokio::spawn(line(front, target, delay));
    address
}

/// Relays datagrams between `target` and the sender to `front`, with a delay of `delay` in each direction.
pub(crate) async fn line(front: UdpSocket, target: SocketAddr, delay: Duration) {
    let back = open();
    let source = Mutex::new(None);
    let there = carry(&front, &back, delay, |from| {
        *source.lock().unwrap() = Some(from);
        target
    });
    let here = carry(&back, &front, delay, |_| source.lock().unwrap().expect("nothing comes back unasked"));
    tokio::join!(there, here);
}

async fn carry(from: &UdpSocket, to: &UdpSocket, delay: Duration, target: impl Fn(SocketAddr) -> SocketAddr) {
    let (entering, mut leaving) = mpsc::unbounded_channel();
    let reading = async {
        let mut buffer = vec![0; 1 << 16];
        while let Ok((bytes, source)) = from.recv_from(&mut buffer).await {
            entering.send((Instant::now() + delay, target(source), buffer[..bytes].to_vec())).unwrap();
        }
    };
    let writing = async {
        while let Some((at, target, datagram)) = leaving.recv().await {
            if Instant::now() < at {
                sleep_until(at).await;
            }
            to.send_to(&datagram, target).await.unwrap();
        }
    };
    tokio::select! {
        () = reading => {}
        () = writing => {}
    }
}

/// The buffers hold a burst, as those of a node.
fn open() -> UdpSocket {
    let socket = socket::bind(loopback(), QuicLimits::default().socket_buffer_bytes).unwrap();
    socket.set_nonblocking(true).unwrap();
    UdpSocket::from_std(socket).unwrap()
}
