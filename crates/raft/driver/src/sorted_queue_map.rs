//! A map for keys that are inserted in ascending order and removed in nearly the same order.

use std::collections::VecDeque;

/// A map as a sorted queue: cheap at both ends.
#[derive(Debug)]
pub(crate) struct SortedQueueMap<K, V> {
    /// In strictly ascending order of the keys.
    pairs: VecDeque<(K, V)>,
}

impl<K: Ord + Copy, V> SortedQueueMap<K, V> {
    pub(crate) const fn new() -> Self {
        Self { pairs: VecDeque::new() }
    }

    /// Inserts a value, replacing any earlier value with the same key.
    pub(crate) fn insert(&mut self, key: K, value: V) {
        if self.pairs.back().is_none_or(|(last, _)| *last < key) {
            return self.pairs.push_back((key, value));
        }
        match self.find(key) {
            Ok(index) => self.pairs[index].1 = value,
            Err(index) => self.pairs.insert(index, (key, value)),
        }
    }

    pub(crate) fn remove(&mut self, key: K) -> Option<V> {
        if let Some((_, value)) = self.pairs.pop_front_if(|(first, _)| *first == key) {
            return Some(value);
        }
        let index = self.find(key).ok()?;
        self.pairs.remove(index).map(|(_, value)| value)
    }

    /// Removes all values from `first` on, and returns them in order.
    pub(crate) fn drain_from(&mut self, first: K) -> impl Iterator<Item = V> {
        let index = self.pairs.partition_point(|(key, _)| *key < first);
        self.pairs.drain(index..).map(|(_, value)| value)
    }

    /// Removes the values up to `last` for which `is_taken` is true, and returns them in order.
    pub(crate) fn extract(&mut self, last: K, is_taken: impl Fn(K, &V) -> bool) -> Vec<V> {
        let taken = |(key, value): &(K, V)| *key <= last && is_taken(*key, value);
        if !self.pairs.iter().take_while(|(key, _)| *key <= last).any(taken) {
            return Vec::new();
        }
        let (taken, left): (VecDeque<_>, _) = core::mem::take(&mut self.pairs).into_iter().partition(taken);
        self.pairs = left;
        taken.into_iter().map(|(_, value)| value).collect()
    }

    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.pairs.iter_mut().map(|(_, value)| value)
    }

    pub(crate) fn len(&self) -> usize {
        self.pairs.len()
    }

    fn find(&self, key: K) -> Result<usize, usize> {
        self.pairs.binary_search_by_key(&key, |(key, _)| *key)
    }
}

#[cfg(test)]
mod tests {
    use super::SortedQueueMap;

    #[test]
    fn late_keys_find_their_position() {
        let mut map = SortedQueueMap::new();
        for key in [2, 3, 7, 5, 1, 5] {
            map.insert(key, key * 10);
        }
        map.insert(3, 31);
        assert_eq!([5, 5, 4, 1].map(|key| map.remove(key)), [Some(50), None, None, Some(10)]);
        assert_eq!(map.extract(3, |key, _| key != 2), [31]);
        assert_eq!(map.extract(3, |key, _| key == 7), []);
        map.insert(3, 32);
        assert_eq!(map.drain_from(3).collect::<Vec<_>>(), [32, 70]);
        map.insert(4, 40);
        assert_eq!(map.drain_from(0).collect::<Vec<_>>(), [20, 40]);
        assert_eq!(map.drain_from(0).next(), None);
    }
}
