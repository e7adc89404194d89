//! Links that can be cut: a UDP relay has each member's address, and the member listens behind it.
//!
//! A member sends from the socket at which it listens, so a datagram's source tells the member. Clients always pass.

#[path = "../../../load/src/relay/nat.rs"]
mod nat;
pub(crate) mod pairs;

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

/// The relays, which end some seconds after the drop.
#[derive(Debug, Default)]
pub(crate) struct Links {
    cuts: Arc<Cuts>,
    listeners: BTreeMap<usize, SocketAddr>,
}

/// The dropped datagrams of each cut direction, by sender and receiver.
type Cuts = Mutex<BTreeMap<[SocketAddr; 2], u64>>;

impl Links {
    /// Relays from `front` to the member at `index`.
    pub(crate) fn relay(&mut self, index: usize, front: UdpSocket, listener: SocketAddr) -> io::Result<()> {
        self.listeners.insert(index, listener);
        nat::start(front, listener, Arc::downgrade(&self.cuts), Arc::downgrade(&self.cuts))
    }

    /// Drops all datagrams from the node at the first index to the node at the second.
    pub(crate) fn cut(&self, direction: [usize; 2]) {
        lock(&self.cuts).entry(direction.map(|index| self.listeners[&index])).or_default();
    }

    /// Ends a cut, and returns the number of dropped datagrams.
    pub(crate) fn heal(&self, direction: [usize; 2]) -> u64 {
        lock(&self.cuts).remove(&direction.map(|index| self.listeners[&index])).unwrap_or(0)
    }
}

impl nat::Medium for Weak<Cuts> {
    const IDLE_TIME_MAX: Duration = IDLE_TIME_MAX;

    fn is_open(&self) -> bool {
        self.strong_count() > 0
    }

    fn carry(&self, direction: [SocketAddr; 2], payload: &[u8], socket: &Arc<UdpSocket>) {
        let _lost_otherwise = passes(self, direction).then(|| socket.send_to(payload, direction[1]));
    }
}

fn passes(cuts: &Weak<Cuts>, direction: [SocketAddr; 2]) -> bool {
    cuts.upgrade().is_some_and(|cuts| lock(&cuts).get_mut(&direction).map(|dropped| *dropped += 1).is_none())
}

fn lock(cuts: &Cuts) -> MutexGuard<'_, BTreeMap<[SocketAddr; 2], u64>> {
    cuts.lock().unwrap_or_else(PoisonError::into_inner)
}

const IDLE_TIME_MAX: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use super::{Duration, Links, UdpSocket};

    /// Turns a hang into a failure.
    pub(super) const WATCHDOG: Duration = Duration::from_secs(120);

    #[test]
    fn a_cut_drops_one_direction_between_members_and_spares_clients() {
        let [one, two, client, front_one, front_two] = [(); 5].map(|()| UdpSocket::bind("127.0.0.1:0").unwrap());
        let [to_one, to_two] = [&front_one, &front_two].map(|front| front.local_addr().unwrap());
        let mut links = Links::default();
        links.relay(0, front_one, one.local_addr().unwrap()).unwrap();
        links.relay(1, front_two, two.local_addr().unwrap()).unwrap();
        let length_at = |socket: &UdpSocket| {
            socket.set_read_timeout(Some(WATCHDOG)).unwrap();
            socket.recv(&mut [0; 8]).unwrap()
        };
        links.cut([0, 1]);
        one.send_to(b"1", to_two).unwrap();
        client.send_to(b"22", to_two).unwrap();
        two.send_to(b"333", to_one).unwrap();
        assert_eq!((length_at(&two), length_at(&one), links.heal([0, 1])), (2, 3, 1));
        one.send_to(b"4444", to_two).unwrap();
        assert_eq!(length_at(&two), 4);
    }
}
