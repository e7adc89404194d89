//! The slots for incoming connections. An idle peer keeps its slot until slots run short.
//!
//! Above 224 incoming connections, the node drops the peers that have gone longest without a block.

use core::cmp::Reverse;
use core::time::Duration;
use std::sync::Arc;

use libp2p::PeerId;

use crate::bitswap::peer::BitswapPeer;

/// The idle peers to disconnect so that new peers can connect, the longest idle first.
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

/// How long a peer may be idle before it can be dropped. This gives a new peer time for its first want, and a reader
/// for its next one.
const IDLE_TIME_MIN: Duration = Duration::from_secs(5);
