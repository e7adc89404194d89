//! Tracks and limits the incoming connections that haven't finished their handshake.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};

use tokio::sync::oneshot;

/// The incoming handshakes in progress, oldest first. A new connection evicts an old one instead of being refused, so
/// silent connections can't lock out other peers.
#[derive(Default)]
pub(crate) struct PendingHandshakes(Vec<(Option<IpAddr>, oneshot::Sender<()>)>);

impl PendingHandshakes {
    /// Admits a handshake, and returns a receiver that resolves if the handshake is evicted. If too many handshakes are
    /// pending, evicts the oldest one of the source address that has the most.
    pub(crate) fn admit(&mut self, ip: Option<IpAddr>) -> oneshot::Receiver<()> {
        self.0.retain(|(_, evict)| !evict.is_closed());
        if self.0.len() >= ARRIVALS_MAX {
            let mut counts = HashMap::<_, usize>::new();
            self.0.iter().for_each(|(source, _)| *counts.entry(*source).or_default() += 1);
            let most = counts.values().max();
            self.0.remove(self.0.iter().position(|(source, _)| counts.get(source) == most).unwrap_or_default());
        }
        let (evict, lost) = oneshot::channel();
        self.0.push((ip.map(source), evict));
        lost
    }
}

/// Groups IPv6 addresses by their /64 prefix, because one machine can use all of it.
fn source(ip: IpAddr) -> IpAddr {
    match ip.to_canonical() {
        IpAddr::V4(ip) => ip.into(),
        IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() & (u128::MAX << 64)).into(),
    }
}

pub(crate) const ARRIVALS_MAX: usize = 128;
