//! Links that can be cut for any transport over TCP or UDP: each member reaches each other one through its own relay.
//!
//! The relay identifies the sender, whichever socket it uses. A cut drops datagrams, and holds back the bytes of a TCP
//! connection until it is healed, as retransmission would.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread;
use std::time::Duration;

use anyhow::Result;
use xtask::live::ports::free_address;
use xtask::live::wait;

use crate::cluster::links::{IDLE_TIME_MAX, nat};

/// The relays by caller and callee.
#[derive(Default)]
pub(crate) struct Pairs(BTreeMap<[usize; 2], Relay>);

impl Pairs {
    /// The address at which the first member of `pair` reaches the second, which listens at `target`.
    pub(crate) fn address(&mut self, pair: [usize; 2], target: SocketAddr) -> Result<SocketAddr> {
        if let Some(relay) = self.0.get(&pair) {
            return Ok(relay.address);
        }
        Ok(self.0.entry(pair).or_insert(Relay::start(target)?).address)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn remove(&mut self, id: usize) {
        self.0.retain(|pair, _| !pair.contains(&id));
    }

    /// Stops all traffic from the first member to the second, whichever of them has dialled.
    pub(crate) fn cut(&self, direction: [usize; 2]) {
        self.gates(direction).for_each(|gate| *lock(&gate.stopped) = Some(0));
    }

    /// Ends a cut, and returns the number of datagrams and TCP reads that it stopped.
    pub(crate) fn heal(&self, direction: [usize; 2]) -> u64 {
        self.gates(direction).filter_map(|gate| lock(&gate.stopped).take()).sum()
    }

    /// The protocols that the members have used, such as `TCP`.
    pub(crate) fn protocols(&self) -> String {
        let gates = || self.0.values().flat_map(|relay| &relay.gates);
        let is_used = |protocol: &&str| gates().any(|gate| *lock(&gate.protocol) == *protocol);
        ["TCP", "UDP"].into_iter().filter(is_used).collect::<Vec<_>>().join(" and ")
    }

    fn gates(&self, [from, to]: [usize; 2]) -> impl Iterator<Item = &Arc<Gate>> {
        let gate = |(pair, way): ([usize; 2], usize)| self.0.get(&pair).map(|relay| &relay.gates[way]);
        [([from, to], 0), ([to, from], 1)].into_iter().filter_map(gate)
    }
}

/// Its threads end soon after the drop.
struct Relay {
    address: SocketAddr,
    /// Towards the target, and back.
    gates: [Arc<Gate>; 2],
}

impl Relay {
    fn start(target: SocketAddr) -> Result<Self> {
        let address = free_address()?;
        let gates = <[Arc<Gate>; 2]>::default();
        let listener = TcpListener::bind(address)?;
        let [there, back] = gates.each_ref().map(Arc::downgrade);
        nat::start(UdpSocket::bind(address)?, target, there.clone(), back.clone())?;
        thread::spawn(move || {
            for caller in listener.incoming().take_while(|_| there.strong_count() > 0).flatten() {
                // If the target is down, the caller sees a closed connection.
                let Ok(callee) = TcpStream::connect(target) else { continue };
                let caller = Arc::new(caller);
                let callee = Arc::new(callee);
                for (from, to, gate) in [(&caller, &callee, &there), (&callee, &caller, &back)] {
                    let from = Arc::clone(from);
                    let to = Arc::clone(to);
                    let gate = gate.clone();
                    thread::spawn(move || forward(&from, &to, &gate).or_else(|_| to.shutdown(Shutdown::Both)));
                }
            }
        });
        Ok(Self { address, gates })
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.gates = Default::default();
        let _wakes_the_listener = TcpStream::connect(self.address);
    }
}

/// Copies one direction of a connection, including its end.
fn forward(mut from: &TcpStream, mut to: &TcpStream, gate: &Weak<Gate>) -> io::Result<()> {
    to.set_nodelay(true)?;
    let mut buffer = vec![0; 1 << 16];
    loop {
        let read = from.read(&mut buffer);
        while gate.upgrade().is_some_and(|gate| !gate.passes("TCP")) {
            wait::pause(POLL_INTERVAL);
        }
        match read {
            Ok(0) => return to.shutdown(Shutdown::Write),
            Ok(length) => to.write_all(&buffer[..length])?,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
}

/// One direction of a relay.
#[derive(Default)]
struct Gate {
    /// During a cut, how often traffic was stopped.
    stopped: Mutex<Option<u64>>,
    /// That of the latest traffic.
    protocol: Mutex<&'static str>,
}

impl Gate {
    fn passes(&self, protocol: &'static str) -> bool {
        *lock(&self.protocol) = protocol;
        lock(&self.stopped).as_mut().map(|stopped| *stopped += 1).is_none()
    }
}

impl nat::Medium for Weak<Gate> {
    const IDLE_TIME_MAX: Duration = IDLE_TIME_MAX;

    fn is_open(&self) -> bool {
        self.strong_count() > 0
    }

    fn carry(&self, direction: [SocketAddr; 2], payload: &[u8], socket: &Arc<UdpSocket>) {
        let passes = self.upgrade().is_some_and(|gate| gate.passes("UDP"));
        let _lost_otherwise = passes.then(|| socket.send_to(payload, direction[1]));
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

const POLL_INTERVAL: Duration = Duration::from_millis(10);

#[cfg(test)]
mod tests {
    use super::{Pairs, Read, TcpListener, TcpStream, UdpSocket, Write, io, lock, wait};
    use crate::cluster::links::tests::WATCHDOG;

    fn wait_until_stopped(pairs: &Pairs, direction: [usize; 2]) {
        let has_stopped = || pairs.gates(direction).any(|gate| *lock(&gate.stopped) > Some(0));
        wait::until(WATCHDOG, || has_stopped().then_some(())).unwrap();
    }

    #[test]
    fn a_cut_holds_back_one_direction_of_a_connection_until_it_is_healed() {
        let mut pairs = Pairs::default();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut one = TcpStream::connect(pairs.address([1, 2], listener.local_addr().unwrap()).unwrap()).unwrap();
        let mut two = listener.accept().unwrap().0;
        let mut byte = [0];
        pairs.cut([2, 1]);
        two.write_all(b"2").unwrap();
        one.write_all(b"1").unwrap();
        two.read_exact(&mut byte).unwrap();
        wait_until_stopped(&pairs, [2, 1]);
        one.set_nonblocking(true).unwrap();
        assert_eq!(one.read(&mut byte).unwrap_err().kind(), io::ErrorKind::WouldBlock);
        one.set_nonblocking(false).unwrap();
        drop(two);
        assert!(pairs.heal([2, 1]) > 0);
        assert_eq!([io::read_to_string(one).unwrap(), pairs.protocols()], ["2", "TCP"]);
    }

    #[test]
    fn a_cut_drops_datagrams_from_any_socket() {
        let [one, two] = [(); 2].map(|()| UdpSocket::bind("127.0.0.1:0").unwrap());
        let mut pairs = Pairs::default();
        let relay = pairs.address([1, 2], two.local_addr().unwrap()).unwrap();
        pairs.cut([1, 2]);
        one.send_to(b"1", relay).unwrap();
        wait_until_stopped(&pairs, [1, 2]);
        assert_eq!(pairs.heal([1, 2]), 1);
        one.send_to(b"22", relay).unwrap();
        two.set_read_timeout(Some(WATCHDOG)).unwrap();
        assert_eq!((two.recv(&mut [0; 8]).unwrap(), pairs.protocols().as_str()), (2, "UDP"));
    }
}
