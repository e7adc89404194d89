//! A map keyed by multihash that remembers where the last modified key is, to find it again without hashing.
//!
//! Handling one event looks up the same block several times.

use blockraft_blocks::Multihash;
use blockraft_types::BootNonce;

use crate::payloads::seeded_map::{NameMap, seeded_map, shrink};

#[derive(Debug)]
pub(crate) struct CursorMap<V> {
    map: NameMap<V>,
    /// The index of the last modified value. It may be stale, so each use compares the key.
    cursor: usize,
}

impl<V> CursorMap<V> {
    pub(crate) fn new(boot: BootNonce) -> Self {
        Self { map: seeded_map(boot), cursor: 0 }
    }

    pub(crate) fn get(&self, name: &Multihash) -> Option<&V> {
        self.map.get_index(self.index_of(name)?).map(|(_, value)| value)
    }

    pub(crate) fn get_mut(&mut self, name: &Multihash) -> Option<&mut V> {
        self.cursor = self.index_of(name)?;
        self.map.get_index_mut(self.cursor).map(|(_, value)| value)
    }

    pub(crate) fn get_or_insert(&mut self, name: Multihash, new: impl FnOnce() -> V) -> &mut V {
        let entry = self.map.entry(name);
        self.cursor = entry.index();
        entry.or_insert_with(new)
    }

    pub(crate) fn swap_remove(&mut self, name: &Multihash) {
        if let Some(index) = self.index_of(name) {
            self.map.swap_remove_index(index);
        }
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &Multihash> {
        self.map.keys()
    }

    pub(crate) fn len(&self) -> usize {
        self.map.len()
    }

    pub(crate) fn shrink(&mut self) {
        shrink(&mut self.map);
    }

    fn index_of(&self, name: &Multihash) -> Option<usize> {
        match self.map.get_index(self.cursor) {
            Some((last, _)) if last == name => Some(self.cursor),
            _ => self.map.get_index_of(name),
        }
    }
}

#[cfg(test)]
mod tests {
    use blockraft_blocks::HashCode;

    use super::{BootNonce, CursorMap, Multihash};

    #[test]
    fn a_name_that_moves_under_the_cursor_is_not_taken_for_the_removed_one() {
        let [first, last] = [b"1", b"2"].map(|bytes| Multihash::of(HashCode::Sha2_256, bytes));
        let mut map = CursorMap::new(BootNonce(1));
        map.get_or_insert(first, || 1);
        map.get_or_insert(last, || 2);
        assert_eq!(map.get_mut(&first), Some(&mut 1));
        map.swap_remove(&first);
        assert_eq!([map.get(&first), map.get(&last)], [None, Some(&2)]);
    }
}
