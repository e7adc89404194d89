//! Caches the key ranges (gaps) in which scans have found only removed rows, so that later scans can skip them.
//!
//! A removed row stays in the table, with a tombstone in a write buffer, until that buffer is saved.

use std::collections::BTreeMap;
use std::ops::Bound;

use parking_lot::Mutex;

/// Key ranges that contain only removed rows, as a map from inclusive start to exclusive end. The ranges neither
/// overlap nor touch.
#[derive(Default)]
pub(crate) struct RowGaps(Mutex<BTreeMap<Vec<u8>, Vec<u8>>>);

impl RowGaps {
    /// Returns the key at which a scan from `row` should start: the end of the gap that contains `row`, or else `row`
    /// itself.
    pub(crate) fn skip(&self, row: Vec<u8>) -> Vec<u8> {
        let gaps = self.0.lock();
        last_from(&gaps, &row).map(|(_, end)| end).filter(|end| **end > row).cloned().unwrap_or(row)
    }

    /// Records that the key range `first..end` contains only removed rows, merging it with overlapping and adjacent
    /// gaps.
    pub(crate) fn add(&self, mut first: Vec<u8>, mut end: Vec<u8>) {
        let mut gaps = self.0.lock();
        while let Some((touching, _)) = last_from(&gaps, &end).filter(|(_, its_end)| **its_end >= first) {
            let touching = touching.clone();
            end = gaps.remove(&touching).unwrap_or_default().max(end);
            first = first.min(touching);
        }
        gaps.insert(first, end);
    }

    /// Records that a row was inserted, splitting the gap that contains its key, if any.
    pub(crate) fn fill(&mut self, row: impl FnOnce() -> Vec<u8>) {
        let gaps = self.0.get_mut();
        if gaps.is_empty() {
            return;
        }
        let row = row();
        let Some((first, end)) = last_from(gaps, &row).filter(|(_, end)| **end > row) else { return };
        let parts = [(first.clone(), row.clone()), (behind(&row), end.clone())];
        gaps.remove(&parts[0].0);
        gaps.extend(parts.into_iter().filter(|(first, end)| first < end));
    }
}

/// Returns the smallest key that sorts after `row`.
pub(crate) fn behind(row: &[u8]) -> Vec<u8> {
    [row, &[0]].concat()
}

/// Returns the start and the end of the last range in `gaps` that begins at or before the key `row`.
fn last_from<'a>(gaps: &'a BTreeMap<Vec<u8>, Vec<u8>>, row: &[u8]) -> Option<(&'a Vec<u8>, &'a Vec<u8>)> {
    gaps.range::<[u8], _>((Bound::Unbounded, Bound::Included(row))).next_back()
}
