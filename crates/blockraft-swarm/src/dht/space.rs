//! The key space of the DHT, in which the distance of two points is their XOR.

use blockraft_blocks::{HashCode, Multihash};
use libp2p::{Multiaddr, PeerId};

/// A position in the DHT keyspace: the first 64 bits of a key's SHA-256 hash.
pub(crate) type KeyspacePoint = u64;

pub(crate) fn point_of(key: &[u8]) -> KeyspacePoint {
    Multihash::of(HashCode::Sha2_256, key).digest().first_chunk().copied().map_or(0, u64::from_be_bytes)
}

/// A peer of the DHT.
#[derive(Clone, Debug)]
pub(crate) struct DhtContact {
    pub(crate) id: PeerId,
    pub(crate) point: KeyspacePoint,
    pub(crate) addresses: Vec<Multiaddr>,
}

impl DhtContact {
    pub(crate) fn new(id: PeerId, addresses: Vec<Multiaddr>) -> Self {
        Self { id, point: point_of(&id.to_bytes()), addresses }
    }
}

/// Iterates over the `sorted` points by increasing distance from `target`.
pub(crate) fn by_distance(sorted: &[KeyspacePoint], target: KeyspacePoint) -> impl Iterator<Item = KeyspacePoint> {
    let mut farther = vec![sorted];
    core::iter::from_fn(move || {
        let mut near = farther.pop()?;
        while let Some(bit) = (near.first()? ^ near.last()?).checked_ilog2() {
            let (zeros, ones) = near.split_at(near.partition_point(|point| (point >> bit) & 1 == 0));
            let far;
            (near, far) = if (target >> bit) & 1 == 0 { (zeros, ones) } else { (ones, zeros) };
            farther.push(far);
        }
        near.first().copied()
    })
}

/// Kademlia's k: the number of peers that store each record, and the number of closer peers in a response.
pub(crate) const REPLICAS: usize = 20;
