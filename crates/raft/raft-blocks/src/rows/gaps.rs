//! The ranges in which scans have found only removed rows, so that later scans can skip them.
//!
//! A removed row stays in the table, and as a tombstone in a layer, until that layer is saved.

use std::collections::BTreeMap;
use std::ops::Bound;

use parking_lot::Mutex;

/// The first row of each gap, with the row after its end. Gaps neither overlap nor touch, and no present row is in one.
#[derive(Default)]
pub(crate) struct RowGaps(Mutex<BTreeMap<Vec<u8>, Vec<u8>>>);

impl RowGaps {
    /// The first row from `row` on that may be present.
    pub(crate) fn skip(&self, row: Vec<u8>) -> Vec<u8> {
        let gaps = self.0.lock();
        last_from(&gaps, &row).map(|(_, end)| end).filter(|end| **end > row).cloned().unwrap_or(row)
    }

    /// Records that no row from `first` on and before `end` is present.
    pub(crate) fn add(&self, mut first: Vec<u8>, mut end: Vec<u8>) {
        let mut gaps = self.0.lock();
        while let Some((touching, _)) = last_from(&gaps, &end).filter(|(_, its_end)| **its_end >= first) {
            let touching = touching.clone();
            end = gaps.remove(&touching).unwrap_or_default().max(end);
            first = first.min(touching);
        }
        gaps.insert(first, end);
    }

    /// Splits the gap around a row that is now present.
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

/// The lowest row that sorts after `row`.
pub(crate) fn behind(row: &[u8]) -> Vec<u8> {
    [row, &[0]].concat()
}

/// The last gap that begins at `row` or before it.
fn last_from<'a>(gaps: &'a BTreeMap<Vec<u8>, Vec<u8>>, row: &[u8]) -> Option<(&'a Vec<u8>, &'a Vec<u8>)> {
    gaps.range::<[u8], _>((Bound::Unbounded, Bound::Included(row))).next_back()
}
