//! A cache of limited size that keeps what was used recently.

use std::collections::HashMap;
use std::hash::Hash;

/// Approximates LRU with two generations, each of at most half the capacity. When the young generation is full, it
/// replaces the old one. A hit moves an entry to the young generation.
#[derive(Debug)]
pub(crate) struct Cache<K, V> {
    young: HashMap<K, V>,
    old: HashMap<K, V>,
    young_weight: usize,
    generation_weight_max: usize,
    weigh: fn(&V) -> usize,
}

impl<K: Copy + Eq + Hash, V: Clone> Cache<K, V> {
    pub(crate) fn new(capacity: usize, weigh: fn(&V) -> usize) -> Self {
        Self { young: HashMap::new(), old: HashMap::new(), young_weight: 0, generation_weight_max: capacity / 2, weigh }
    }

    pub(crate) fn get(&mut self, key: K) -> Option<V> {
        if let Some(value) = self.young.get(&key) {
            return Some(value.clone());
        }
        let value = self.old.remove(&key)?;
        self.insert(key, value.clone());
        Some(value)
    }

    pub(crate) fn insert(&mut self, key: K, value: V) {
        let weight = (self.weigh)(&value);
        if weight > self.generation_weight_max {
            return;
        }
        self.remove(key);
        if weight > self.generation_weight_max - self.young_weight {
            core::mem::swap(&mut self.young, &mut self.old);
            self.young.clear();
            self.young_weight = 0;
        }
        self.young_weight += weight;
        self.young.insert(key, value);
    }

    pub(crate) fn remove(&mut self, key: K) {
        self.young_weight -= self.young.remove(&key).as_ref().map_or(0, self.weigh);
        self.old.remove(&key);
    }

    /// Removes one entry, if possible of the old generation. Returns false if the cache is empty.
    pub(crate) fn evict(&mut self) -> bool {
        let Some(key) = self.old.keys().chain(self.young.keys()).next().copied() else { return false };
        self.remove(key);
        true
    }
}

#[cfg(test)]
mod tests {
    use crate::cache::Cache;

    #[test]
    fn a_cache_keeps_its_limit_and_the_entry_in_use() {
        let mut cache = Cache::new(100, |weight: &usize| *weight);
        cache.insert(0, 10);
        for key in 1..200 {
            cache.insert(key, if key % 7 == 0 { 51 } else { key % 30 });
            assert_eq!(cache.get(0), Some(10));
            assert!(cache.young.values().chain(cache.old.values()).sum::<usize>() <= 100);
        }
    }

    #[test]
    fn a_cache_evicts_nothing_while_all_entries_fit() {
        let mut cache = Cache::new(128, |(): &()| 1);
        (0..128).for_each(|key| cache.insert(key, ()));
        assert!((0..128).rev().chain(0..128).all(|key| cache.get(key).is_some()));
    }
}
