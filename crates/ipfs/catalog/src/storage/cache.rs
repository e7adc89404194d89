//! A write-back cache of decoded catalog records. While a batch of entries is applied, each record is read once, and
//! each changed record is encoded once.

use core::cell::RefCell;
use core::hash::Hash;

use blockraft_table::table::Change;
use foldhash::fast::RandomState;
use indexmap::IndexMap;
use indexmap::map::Entry;

use crate::storage::consistent_view::ReadRowError;

/// Caches the records of one kind that were read or changed. They are kept in order of first use, so the random hasher
/// seed can't affect results.
pub(crate) struct RecordCache<K, V>(RefCell<CachedRecords<K, V>>);

type CachedRecords<K, V> = IndexMap<K, CachedRecord<V>, RandomState>;

pub(crate) struct CachedRecord<V> {
    /// The decoded record; `None` if it is absent or has been removed.
    pub(crate) value: Option<V>,
    pub(crate) is_changed: bool,
}

impl<K: Copy + Ord + Hash, V: Clone> RecordCache<K, V> {
    pub(crate) fn new() -> Self {
        Self(RefCell::default())
    }

    /// Returns a copy of a record. On a cache miss it calls `read`, which must not use this cache.
    pub(crate) fn get(
        &self,
        key: &K,
        read: impl FnOnce() -> Result<Option<V>, ReadRowError>,
    ) -> Result<Option<V>, ReadRowError> {
        Ok(Self::load(&mut self.0.borrow_mut(), key, read)?.value.clone())
    }

    /// As [`get`](Self::get), but for changing the record in place.
    pub(crate) fn get_mut(
        &mut self,
        key: &K,
        read: impl FnOnce() -> Result<Option<V>, ReadRowError>,
    ) -> Result<&mut CachedRecord<V>, ReadRowError> {
        Self::load(self.0.get_mut(), key, read)
    }

    /// Returns a copy of a cached record without reading the table; `None` on a cache miss.
    pub(crate) fn peek(&self, key: &K) -> Option<Option<V>> {
        self.0.borrow().get(key).map(|cached| cached.value.clone())
    }

    /// Prefetches the uncached records among `keys` in one batch and in key order, which is cheaper than reading them
    /// one by one.
    pub(crate) fn look_ahead(
        &mut self,
        mut keys: Vec<K>,
        read: impl FnOnce(&[K]) -> Result<Vec<Option<V>>, ReadRowError>,
    ) {
        let records = self.0.get_mut();
        keys.retain(|key| !records.contains_key(key));
        if keys.len() < LOOKED_AHEAD_MIN {
            return;
        }
        keys.sort_unstable();
        // Ignore a prefetch error: each record is then read on first use, so the error is reported only if the record
        // is needed.
        let values = read(&keys).unwrap_or_default();
        records.reserve(values.len());
        records.extend(keys.into_iter().zip(values.into_iter().map(|value| CachedRecord { value, is_changed: false })));
    }

    pub(crate) fn set(&mut self, key: K, value: Option<V>) {
        self.0.get_mut().insert(key, CachedRecord { value, is_changed: true });
    }

    /// Empties the cache, discarding any changes.
    pub(crate) fn clear(&mut self) {
        self.0.get_mut().clear();
    }

    /// The number of records in memory.
    pub(crate) fn len(&self) -> usize {
        self.0.borrow().len()
    }

    pub(crate) fn is_changed(&self, key: &K) -> bool {
        self.0.borrow().get(key).is_some_and(|cached| cached.is_changed)
    }

    /// The number of changed records whose new value satisfies `passes`.
    pub(crate) fn count_changed(&self, passes: impl Fn(&Option<V>) -> bool) -> usize {
        self.0.borrow().values().filter(|cached| cached.is_changed && passes(&cached.value)).count()
    }

    /// Sorts the cache by key if it is large. The table sorts small write batches itself, but inserts a large batch in
    /// the order given.
    pub(crate) fn sorted_if_large(mut self) -> Self {
        if self.len() >= SORTED_MIN {
            self.0.get_mut().sort_unstable_keys();
        }
        self
    }

    /// Returns the changes to the cached records, to be written to the catalog's table.
    pub(crate) fn finish(
        self,
        key_of: impl Fn(&K) -> Vec<u8>,
        encode: impl Fn(&V) -> Vec<u8>,
    ) -> impl Iterator<Item = Change> {
        let changed = self.0.into_inner().into_iter().filter(|(_, cached)| cached.is_changed);
        changed.map(move |(key, cached)| match &cached.value {
            Some(value) => Change::Set { key: key_of(&key), value: encode(value) },
            None => Change::Remove { key: key_of(&key) },
        })
    }

    fn load<'a>(
        records: &'a mut CachedRecords<K, V>,
        key: &K,
        read: impl FnOnce() -> Result<Option<V>, ReadRowError>,
    ) -> Result<&'a mut CachedRecord<V>, ReadRowError> {
        Ok(match records.entry(*key) {
            Entry::Occupied(cached) => cached.into_mut(),
            Entry::Vacant(vacant) => vacant.insert(CachedRecord { value: read()?, is_changed: false }),
        })
    }
}

/// The minimum number of records to prefetch. With fewer, a batched lookup is no faster than separate ones.
const LOOKED_AHEAD_MIN: usize = 4;

const SORTED_MIN: usize = 8_192;
