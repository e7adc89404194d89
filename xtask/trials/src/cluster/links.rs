//! Links that can be cut: a UDP relay has each member's address, and the member listens behind it.
//!
//! A member sends from the socket at which it listens, so a datagram's source tells the member. Clients always pass.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread;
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
    /// Relays from `front` to the member at `place`.
    pub(crate) fn relay(&mut self, place: usize, front: UdpSocket, listener: SocketAddr) -> io::Result<()> {
        front.set_read_timeout(Some(IDLE_TIME_MAX))?;
        self.listeners.insert(place, listener);
        let (front, cuts) = (Arc::new(front), Arc::downgrade(&self.cuts));
        thread::spawn(move || {
            let (mut flows, mut buffer) = (BTreeMap::<SocketAddr, Weak<UdpSocket>>::new(), vec![0; DATAGRAM_MAX]);
            while 0 < cuts.strong_count() {
                let Ok((length, source)) = front.recv_from(&mut buffer) else { continue };
                if !passes(&cuts, [source, listener]) {
                    continue;
                }
                let back = flows.get(&source).and_then(Weak::upgrade).or_else(|| {
                    let back = way_back(Arc::clone(&front), cuts.clone(), [listener, source]).ok()?;
                    flows.retain(|_, flow| 0 < flow.strong_count());
                    flows.insert(source, Arc::downgrade(&back));
                    Some(back)
                });
                let _lost_otherwise = back.map(|back| back.send_to(&buffer[..length], listener));
            }
        });
        Ok(())
    }

    /// Drops all datagrams from the first place to the second.
    pub(crate) fn cut(&self, direction: [usize; 2]) {
        lock(&self.cuts).entry(direction.map(|place| self.listeners[&place])).or_default();
    }

    /// Ends a cut, and returns the number of dropped datagrams.
    pub(crate) fn mend(&self, direction: [usize; 2]) -> u64 {
        lock(&self.cuts).remove(&direction.map(|place| self.listeners[&place])).unwrap_or(0)
    }
}

/// A socket that relays the member's answers to one source, until the member is silent.
fn way_back(front: Arc<UdpSocket>, cuts: Weak<Cuts>, direction: [SocketAddr; 2]) -> io::Result<Arc<UdpSocket>> {
    let back = Arc::new(UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?);
    back.set_read_timeout(Some(IDLE_TIME_MAX))?;
    let (socket, mut buffer) = (Arc::clone(&back), vec![0; DATAGRAM_MAX]);
    thread::spawn(move || {
        loop {
            match socket.recv_from(&mut buffer) {
                Ok((length, source)) if source == direction[0] && passes(&cuts, direction) => {
                    let _lost_otherwise = front.send_to(&buffer[..length], direction[1]);
                }
                Err(error) if error.kind() != io::ErrorKind::Interrupted => return,
                _ => {}
            }
        }
    });
    Ok(back)
}

fn passes(cuts: &Weak<Cuts>, direction: [SocketAddr; 2]) -> bool {
    cuts.upgrade().is_some_and(|cuts| lock(&cuts).get_mut(&direction).map(|dropped| *dropped += 1).is_none())
}

fn lock(cuts: &Cuts) -> MutexGuard<'_, BTreeMap<[SocketAddr; 2], u64>> {
    cuts.lock().unwrap_or_else(PoisonError::into_inner)
}

const IDLE_TIME_MAX: Duration = Duration::from_secs(10);
const DATAGRAM_MAX: usize = 1 << 16;

#[cfg(test)]
mod tests {
    use super::{IDLE_TIME_MAX, Links, UdpSocket};

    #[test]
    fn a_cut_drops_one_direction_between_members_and_spares_clients() {
        let [one, two, client, front_one, front_two] = [(); 5].map(|()| UdpSocket::bind("127.0.0.1:0").unwrap());
        let [to_one, to_two] = [&front_one, &front_two].map(|front| front.local_addr().unwrap());
        let mut links = Links::default();
        links.relay(0, front_one, one.local_addr().unwrap()).unwrap();
        links.relay(1, front_two, two.local_addr().unwrap()).unwrap();
        let length_at = |socket: &UdpSocket| {
            socket.set_read_timeout(Some(IDLE_TIME_MAX)).unwrap();
            socket.recv(&mut [0; 8]).unwrap()
        };
        links.cut([0, 1]);
        one.send_to(b"1", to_two).unwrap();
        client.send_to(b"22", to_two).unwrap();
        two.send_to(b"333", to_one).unwrap();
        assert_eq!((length_at(&two), length_at(&one), links.mend([0, 1])), (2, 3, 1));
        one.send_to(b"4444", to_two).unwrap();
        assert_eq!(length_at(&two), 4);
    }
}
