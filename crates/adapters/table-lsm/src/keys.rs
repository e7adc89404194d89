//! Short bounds for keys, and sets of key ranges.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};

use bytes::Bytes;

/// Key ranges that neither overlap nor touch, each as its first key and its exclusive end.
#[derive(Clone, Default)]
pub(crate) struct KeyRangeSet(BTreeMap<Bytes, Bytes>);

impl KeyRangeSet {
    pub(crate) fn insert(&mut self, mut first: Bytes, mut end: Bytes) {
        if first >= end {
            return;
        }
        while let Some((other_first, other_end)) = self.last_from(&end).filter(|(_, other_end)| **other_end >= first) {
            let other_first = other_first.clone();
            end = end.max(other_end.clone());
            self.0.remove(&other_first);
            first = first.min(other_first);
        }
        self.0.insert(first, end);
    }

    pub(crate) fn extend(&mut self, other: Self) {
        other.0.into_iter().for_each(|(first, end)| self.insert(first, end));
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        self.last_from(key).is_some_and(|(_, end)| key < &end[..])
    }

    /// The ranges that overlap `first..end`, in order. `first` must be less than `end`.
    pub(crate) fn overlapping(&self, first: &[u8], end: &[u8]) -> impl Iterator<Item = (&Bytes, &Bytes)> {
        let around = self.last_from(first).filter(|(_, other_end)| first < &other_end[..]);
        around.into_iter().chain(self.0.range::<[u8], _>((Excluded(first), Excluded(end))))
    }

    /// The last range that starts at or before `key`.
    fn last_from(&self, key: &[u8]) -> Option<(&Bytes, &Bytes)> {
        self.0.range::<[u8], _>((Unbounded, Included(key))).next_back()
    }
}

pub(crate) fn shared_prefix_length(one: &[u8], other: &[u8]) -> usize {
    one.iter().zip(other).take_while(|(one, other)| one == other).count()
}

/// The shortest prefix of `next` that is greater than `previous`, which must be less than `next`.
pub(crate) fn separator<'a>(previous: &[u8], next: &'a [u8]) -> &'a [u8] {
    &next[..next.len().min(shared_prefix_length(previous, next) + 1)]
}

/// A short key that is at most `key`.
pub(crate) fn lower_bound(key: &[u8]) -> Bytes {
    Bytes::copy_from_slice(&key[..key.len().min(BOUND_BYTES)])
}

/// A key that is greater than `key`, and short if possible.
pub(crate) fn upper_bound(key: &[u8]) -> Bytes {
    match key.iter().enumerate().skip(BOUND_BYTES).find(|(_, byte)| **byte < u8::MAX) {
        Some((position, byte)) => [&key[..position], &[byte + 1]].concat().into(),
        None => [key, &[0]].concat().into(),
    }
}

/// Bounds stay in memory and are part of each manifest, so those of longer keys are shortened.
const BOUND_BYTES: usize = 64;
