//! Pending record changes on top of a view of the table.

use std::collections::BTreeMap;

use blockraft_table::table::{Change, KeyRange, Pair, ReadError, View};

/// Changed records by key: `None` stands for a removed record.
#[derive(Debug, Default)]
pub(crate) struct RecordOverlay {
    changed: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
}

impl RecordOverlay {
    pub(crate) fn get(&self, view: &dyn View, key: &[u8]) -> Result<Option<Vec<u8>>, ReadError> {
        match self.changed.get(key) {
            Some(value) => Ok(value.clone()),
            None => view.get(key),
        }
    }

    /// The pending value for `key`, without reading the table; `None` if the record is unchanged or removed.
    pub(crate) fn changed(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.changed.get(key).cloned().flatten()
    }

    /// The keys in a range whose records were set or removed.
    pub(crate) fn changed_keys(&self, range: core::ops::Range<Vec<u8>>) -> impl Iterator<Item = &[u8]> {
        self.changed.range(range).map(|(key, _)| key.as_slice())
    }

    pub(crate) fn set(&mut self, key: Vec<u8>, value: Vec<u8>) {
        self.changed.insert(key, Some(value));
    }

    pub(crate) fn remove(&mut self, key: Vec<u8>) {
        self.changed.insert(key, None);
    }

    /// Reads up to `limit` records of a key range, merging the pending changes with `view`.
    pub(crate) fn scan(&self, view: &dyn View, range: KeyRange<'_>, limit: usize) -> Result<Vec<Pair>, ReadError> {
        let KeyRange { first, end } = range;
        if end <= first || limit == 0 {
            return Ok(Vec::new());
        }
        let mut found = self.scan_changed(range, limit);
        let mut from = first.to_vec();
        let mut unchanged = 0;
        while unchanged < limit {
            let pairs = view.scan(KeyRange { first: &from, end }, limit)?;
            let is_last = pairs.len() < limit;
            if let Some((last, _)) = pairs.last() {
                from.clone_from(last);
                from.push(0);
            }
            let before = found.len();
            found.extend(pairs.into_iter().filter(|(key, _)| !self.changed.contains_key(key)));
            unchanged += found.len() - before;
            if is_last {
                break;
            }
        }
        found.sort();
        found.truncate(limit);
        Ok(found)
    }

    /// Like [`scan`](Self::scan), but returns only pending writes and doesn't read the table. The range must not be
    /// reversed.
    pub(crate) fn scan_changed(&self, KeyRange { first, end }: KeyRange<'_>, limit: usize) -> Vec<Pair> {
        let changed =
            self.changed.range::<[u8], _>((core::ops::Bound::Included(first), core::ops::Bound::Excluded(end)));
        changed.filter_map(|(key, value)| value.clone().map(|value| (key.clone(), value))).take(limit).collect()
    }

    /// Returns the pending record changes, to be written to the catalog's table.
    pub(crate) fn finish(self) -> impl Iterator<Item = Change> {
        self.changed.into_iter().map(|(key, value)| match value {
            Some(value) => Change::Set { key, value },
            None => Change::Remove { key },
        })
    }
}

/// The first key after all keys that begin with `prefix`.
pub(crate) fn after_prefix(mut prefix: Vec<u8>) -> Vec<u8> {
    while let Some(last) = prefix.pop() {
        if let Some(next) = last.checked_add(1) {
            prefix.push(next);
            break;
        }
    }
    prefix
}

/// The first key after `key`.
pub(crate) fn behind(mut key: Vec<u8>) -> Vec<u8> {
    key.push(0);
    key
}
