//! Limits incoming connections. An idle peer stays connected until the limit is almost reached.
//!
//! Above 224 incoming connections, the node disconnects the peers that were sent a block least recently.

use core::cmp::Reverse;
use core::time::Duration;
use std::sync::Arc;

use libp2p::PeerId;

use crate::bitswap::peer::BitswapPeer;

/// Returns the idle peers to disconnect so that new peers can connect, the longest idle first.
pub(crate) fn surplus(peers: &[Arc<BitswapPeer>]) -> Vec<PeerId> {
    let incoming = peers.iter().filter(|peer| peer.is_inbound);
    let taken: usize = incoming.clone().map(|peer| peer.connections.lock().len()).sum();
    let mut idle: Vec<_> = incoming.map(|peer| (peer.idle_time(), peer.id)).collect();
    idle.retain(|(time, _)| *time >= IDLE_TIME_MIN);
    idle.sort_by_key(|(time, _)| Reverse(*time));
    idle.into_iter().take((taken + SPARE).saturating_sub(INCOMING_MAX as usize)).map(|(_, id)| id).collect()
}

pub(crate) const INCOMING_MAX: u32 = 256;

const SPARE: usize = 32;

/// The minimum idle time before a peer may be disconnected. It gives a new peer time to send its first want, and a
/// downloading peer time to send its next one.
const IDLE_TIME_MIN: Duration = Duration::from_secs(5);
