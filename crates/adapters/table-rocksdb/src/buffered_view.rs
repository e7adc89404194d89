//! A view that overlays one version of a write buffer on an underlying view.

use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_table::table::{Pair, ReadError};
use blockraft_table::{KeyRange, View};
use parking_lot::RwLock;

use crate::buffer::WriteBuffer;

/// Overlays a write buffer on the view `below`. Never holds the buffer's lock while it reads from `below`, which may
/// wait for the disk.
pub(crate) struct BufferedView<'a> {
    below: Box<dyn View + 'a>,
    buffer: Arc<RwLock<WriteBuffer>>,
    version: usize,
}

impl<'a> BufferedView<'a> {
    /// Returns a view of `below` with the first `version` changes of `buffer` applied.
    pub(crate) fn over(
        below: Box<dyn View + 'a>,
        buffer: &Arc<RwLock<WriteBuffer>>,
        version: usize,
    ) -> Box<dyn View + 'a> {
        if version == 0 { below } else { Box::new(Self { below, buffer: Arc::clone(buffer), version }) }
    }
}

impl View for BufferedView<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, ReadError> {
        let changed = self.buffer.read().copy(self.version, key);
        changed.map_or_else(|| self.below.get(key), Ok)
    }

    fn get_many(&self, keys: &[&[u8]]) -> Result<Vec<Option<Vec<u8>>>, ReadError> {
        let buffer = self.buffer.read();
        // Fast path: if none of the keys is buffered, as is usual for new blocks, there are no results to merge.
        if !keys.iter().any(|key| buffer.copy(self.version, key).is_some()) {
            drop(buffer);
            return self.below.get_many(keys);
        }
        let changed: Vec<_> = keys.iter().map(|key| buffer.copy(self.version, key)).collect();
        drop(buffer);
        let unchanged: Vec<&[u8]> =
            keys.iter().zip(&changed).filter_map(|(key, changed)| changed.is_none().then_some(*key)).collect();
        let mut below = self.below.get_many(&unchanged)?.into_iter();
        Ok(changed.into_iter().map(|changed| changed.or_else(|| below.next()).flatten()).collect())
    }

    fn scan(&self, range: KeyRange<'_>, limit: usize) -> Result<Vec<Pair>, ReadError> {
        let mut found = Vec::new();
        let mut first = range.first.to_vec();
        let mut page = limit;
        while found.len() < limit && first.as_slice() < range.end {
            let below = self.below.scan(KeyRange { first: &first, end: range.end }, page)?;
            // If the underlying view (`below`) returned a full page, it may have more keys, so merge buffered changes
            // only up to the page's last key.
            let end = match below.last() {
                Some((last, _)) if below.len() == page => [last.as_slice(), &[0]].concat(),
                _ => range.end.to_vec(),
            };
            let wanted = limit - found.len();
            let changed = loop {
                let changed = self.buffer.read().scan(self.version, KeyRange { first: &first, end: &end }, wanted);
                if let Some(changed) = changed {
                    break changed;
                }
            };
            let mut merged: BTreeMap<_, _> = below.into_iter().map(|(key, value)| (key, Some(value))).collect();
            merged.extend(changed);
            found.extend(merged.into_iter().filter_map(|(key, value)| Some((key, value?))).take(wanted));
            // Double the page size, so that a long run of removed keys takes few scans.
            page = page.saturating_mul(2);
            first = end;
        }
        Ok(found)
    }
}
