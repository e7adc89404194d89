//! A cache of limited size that keeps what was used recently.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};
use std::hash::Hash;

/// Approximates LRU with the second-chance (CLOCK) algorithm: the oldest entry is evicted, unless it was used since it
/// was queued. Then it is queued again.
#[derive(Debug)]
pub(crate) struct Cache<K, V> {
    entries: HashMap<K, CacheEntry<V>>,
    /// The key of each entry, from the oldest to the newest.
    queue: VecDeque<K>,
    weight: usize,
    capacity: usize,
    weigh: fn(&V) -> usize,
}

impl<K: Copy + Eq + Hash, V: Clone> Cache<K, V> {
    pub(crate) fn new(capacity: usize, weigh: fn(&V) -> usize) -> Self {
        Self { entries: HashMap::new(), queue: VecDeque::new(), weight: 0, capacity, weigh }
    }

    pub(crate) fn get(&mut self, key: K) -> Option<V> {
        let entry = self.entries.get_mut(&key)?;
        entry.is_used = true;
        Some(entry.value.clone())
    }

    /// Ignores a value that would take more than half of the capacity, and a key that is present: its value never
    /// changes.
    pub(crate) fn insert(&mut self, key: K, value: V) {
        let weight = (self.weigh)(&value);
        if weight > self.capacity / 2 || self.entries.contains_key(&key) {
            return;
        }
        while weight > self.capacity - self.weight && self.evict() {}
        self.weight += weight;
        self.entries.insert(key, CacheEntry { value, is_used: false });
        self.queue.push_back(key);
    }

    /// If the key is present, this takes time in proportion to the number of entries.
    pub(crate) fn remove(&mut self, key: K) {
        if let Some(entry) = self.entries.remove(&key) {
            self.weight -= (self.weigh)(&entry.value);
            self.queue.retain(|queued| *queued != key);
        }
    }

    /// Removes one entry. Returns false if the cache is empty.
    pub(crate) fn evict(&mut self) -> bool {
        while let Some(key) = self.queue.pop_front() {
            let Entry::Occupied(mut entry) = self.entries.entry(key) else { continue };
            if !core::mem::take(&mut entry.get_mut().is_used) {
                self.weight -= (self.weigh)(&entry.remove().value);
                return true;
            }
            self.queue.push_back(key);
        }
        false
    }
}

#[derive(Debug)]
struct CacheEntry<V> {
    value: V,
    is_used: bool,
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
            assert!(cache.entries.values().map(|entry| entry.value).sum::<usize>() <= 100);
        }
    }

    #[test]
    fn a_cache_evicts_nothing_while_all_entries_fit() {
        let mut cache = Cache::new(128, |(): &()| 1);
        (0..128).for_each(|key| cache.insert(key, ()));
        assert!((0..128).rev().chain(0..128).all(|key| cache.get(key).is_some()));
        cache.insert(5, ());
        cache.remove(6);
        cache.insert(128, ());
        assert!((0..=128).all(|key| cache.get(key).is_some() == (key != 6)));
        assert_eq!(cache.queue.len(), 128);
    }
}
