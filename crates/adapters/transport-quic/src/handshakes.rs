//! Admission of handshakes: a total limit, a limit per address, and slots reserved for members.
//!
//! A handshake costs memory and a signature before the other end is authenticated, so each validated address may use
//! only a limited number of slots. Members get a slot however many unknown peers dial: a member dials from its
//! listening address, and is recognised by it.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use blockraft_types::NodeId;
use parking_lot::Mutex;

use crate::limits::QuicLimits;

/// Counts and limits the handshakes in progress.
#[derive(Debug)]
pub(crate) struct HandshakeLimiter {
    limits: QuicLimits,
    state: Arc<Mutex<HandshakeCounts>>,
}

#[derive(Debug, Default)]
struct HandshakeCounts {
    under_way: usize,
    of_address: BTreeMap<IpAddr, usize>,
    members: BTreeMap<NodeId, Vec<SocketAddr>>,
}

/// The decision about an incoming connection.
#[derive(Debug)]
pub(crate) enum HandshakeDecision {
    /// Begin the handshake.
    Begin(HandshakePermit),
    /// Send a QUIC retry, so that the dialler validates its address first, at no cost to the node.
    Prove,
    /// No handshake slot is free.
    Refuse,
}

/// Whether the dialler has proved that it can receive datagrams at its source address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AddressValidation {
    Claimed,
    Proven,
}

/// The slot of one handshake, released when dropped.
#[derive(Debug)]
pub(crate) struct HandshakePermit {
    state: Arc<Mutex<HandshakeCounts>>,
    /// The address whose per-address limit this handshake counts against. `None` for an unvalidated address, which may
    /// be spoofed.
    address: Option<IpAddr>,
}

impl HandshakeLimiter {
    pub(crate) fn new(limits: &QuicLimits) -> Self {
        Self { limits: *limits, state: Arc::default() }
    }

    /// Sets the addresses of a member.
    pub(crate) fn set_member(&self, node: NodeId, addresses: &[SocketAddr]) {
        self.state.lock().members.insert(node, addresses.iter().copied().map(canonical).collect());
    }

    /// Whether `remote` was an address of `node` at the last lookup.
    pub(crate) fn is_address_of(&self, node: NodeId, remote: SocketAddr) -> bool {
        self.state.lock().members.get(&node).is_some_and(|addresses| addresses.contains(&canonical(remote)))
    }

    /// Decides whether to begin a handshake with `remote`, validate its address first, or refuse it.
    pub(crate) fn admit(&self, remote: SocketAddr, address: AddressValidation) -> HandshakeDecision {
        let QuicLimits { handshakes_max, handshakes_per_address_max, handshakes_of_members, .. } = self.limits;
        let remote = canonical(remote);
        let mut state = self.state.lock();
        let member = state.members.values().flatten().any(|member| *member == remote);
        let of_address = state.of_address.get(&remote.ip()).copied().unwrap_or(0);
        let crowded = !member && of_address >= handshakes_per_address_max;
        if address == AddressValidation::Claimed && (crowded || state.under_way > handshakes_max / 4) {
            return HandshakeDecision::Prove;
        }
        let kept_for_members = if member { 0 } else { handshakes_of_members };
        if crowded || handshakes_max.saturating_sub(kept_for_members) <= state.under_way {
            return HandshakeDecision::Refuse;
        }
        state.under_way += 1;
        let counted = (address == AddressValidation::Proven).then_some(remote.ip());
        if let Some(ip) = counted {
            *state.of_address.entry(ip).or_default() += 1;
        }
        HandshakeDecision::Begin(HandshakePermit { state: Arc::clone(&self.state), address: counted })
    }
}

impl Drop for HandshakePermit {
    fn drop(&mut self) {
        let mut state = self.state.lock();
        state.under_way -= 1;
        let Some(ip) = self.address else { return };
        if let Some(of_address) = state.of_address.get_mut(&ip) {
            *of_address -= 1;
            if *of_address == 0 {
                state.of_address.remove(&ip);
            }
        }
    }
}

/// Maps IPv4-mapped addresses to IPv4, so that a peer has the same address on IPv4 and dual-stack sockets.
fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}

#[cfg(test)]
mod tests;
