//! Hash maps for the records that every put touches.

use core::hash::Hash;

use blockraft_blocks::Multihash;
use blockraft_types::BootNonce;
use foldhash::fast::FixedState;
use indexmap::IndexMap;

/// A hash map whose order follows from the insertions and removals alone, so that a simulated run can be repeated.
pub(crate) type SeededMap<K, V> = IndexMap<K, V, FixedState>;

/// A map keyed by a block's multihash.
pub(crate) type NameMap<V> = SeededMap<Multihash, V>;

/// Creates an empty map whose hasher is seeded with the boot nonce. Clients don't know the nonce, and so can't choose
/// blocks that collide.
pub(crate) fn seeded_map<K, V>(BootNonce(seed): BootNonce) -> SeededMap<K, V> {
    SeededMap::with_hasher(FixedState::with_seed(seed))
}

/// Shrinks a map whose capacity is far larger than its current size.
pub(crate) fn shrink<K: Hash + Eq, V>(map: &mut SeededMap<K, V>) {
    let kept = KEPT_MIN.max(2 * map.len());
    if 4 * kept < map.capacity() {
        map.shrink_to(kept);
    }
}

/// The minimum capacity to which a map is shrunk: a busy node tracks about this many blocks.
const KEPT_MIN: usize = 4_096;

#[cfg(test)]
mod tests {
    use blockraft_blocks::HashCode;

    use super::{BootNonce, KEPT_MIN, Multihash, NameMap, seeded_map, shrink};

    fn filled(seed: u64, count: usize) -> NameMap<usize> {
        let mut map = seeded_map(BootNonce(seed));
        map.extend((0..count).map(|number| (Multihash::of(HashCode::Sha2_256, &number.to_le_bytes()), number)));
        map
    }

    #[test]
    fn the_order_is_the_same_with_every_seed() {
        assert!(filled(1, 100).iter().eq(&filled(2, 100)));
    }

    #[test]
    fn an_emptied_map_frees_its_memory() {
        let mut map = filled(1, 8 * KEPT_MIN);
        map.truncate(10);
        shrink(&mut map);
        assert!(map.capacity() <= 2 * KEPT_MIN, "{}", map.capacity());
    }
}
