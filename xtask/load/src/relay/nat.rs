//! The UDP relay of all tests with real processes. `xtask-e2e` includes this file, so it may use only `std`.
//!
//! A relay works like a router with NAT. Datagrams to the front address are forwarded to the target, and responses come
//! back the same way. Each sender gets its own port towards the target, and loses the port after a long time without
//! responses.

use std::collections::BTreeMap;
use std::net::{SocketAddr, UdpSocket};
use std::sync::{Arc, Weak};
use std::time::Duration;
use std::{io, thread};

/// Relays between the senders to `front` and `target` in the background, while `there` is open.
pub(super) fn start<M: Medium>(front: UdpSocket, target: SocketAddr, there: M, back: M) -> io::Result<()> {
    front.set_read_timeout(Some(M::IDLE_TIME_MAX))?;
    let front = Arc::new(front);
    thread::spawn(move || {
        let (mut flows, mut buffer) = (BTreeMap::<SocketAddr, Weak<UdpSocket>>::new(), vec![0; DATAGRAM_BYTES_MAX]);
        while there.is_open() {
            let Ok((length, source)) = front.recv_from(&mut buffer) else { continue };
            let flow = flows.get(&source).and_then(Weak::upgrade).or_else(|| {
                flows.retain(|_, flow| flow.strong_count() > 0);
                let open = || open_flow(Arc::clone(&front), [target, source], back.clone()).ok();
                let flow = (flows.len() < M::SOURCES_MAX).then(open)??;
                flows.insert(source, Arc::downgrade(&flow));
                Some(flow)
            });
            if let Some(flow) = flow {
                there.carry([source, target], &buffer[..length], &flow);
            }
        }
    });
    Ok(())
}

/// What happens to datagrams on their way.
pub(super) trait Medium: Clone + Send + 'static {
    /// After this time without a response, a sender's port is closed. Live connections are never silent for so long.
    const IDLE_TIME_MAX: Duration;
    /// How many senders may use a relay at once; datagrams of others are dropped.
    const SOURCES_MAX: usize = usize::MAX;

    fn bind(address: SocketAddr) -> io::Result<UdpSocket> {
        UdpSocket::bind(address)
    }

    fn is_open(&self) -> bool;

    /// Sends a datagram from the first address through `socket` to the second: now, later or never.
    fn carry(&self, direction: [SocketAddr; 2], payload: &[u8], socket: &Arc<UdpSocket>);
}

/// A socket that relays the target's responses to one sender, until the target is silent.
fn open_flow<M: Medium>(front: Arc<UdpSocket>, direction: [SocketAddr; 2], back: M) -> io::Result<Arc<UdpSocket>> {
    let flow = Arc::new(M::bind(SocketAddr::new(direction[0].ip(), 0))?);
    flow.set_read_timeout(Some(M::IDLE_TIME_MAX))?;
    let (socket, mut buffer) = (Arc::clone(&flow), vec![0; DATAGRAM_BYTES_MAX]);
    thread::spawn(move || {
        loop {
            match socket.recv_from(&mut buffer) {
                Ok((length, source)) if source == direction[0] => back.carry(direction, &buffer[..length], &front),
                Err(error) if error.kind() != io::ErrorKind::Interrupted => return,
                _ => {}
            }
        }
    });
    Ok(flow)
}

/// The longest datagram of UDP.
const DATAGRAM_BYTES_MAX: usize = 1 << 16;
