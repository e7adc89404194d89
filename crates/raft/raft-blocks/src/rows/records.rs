//! Reads and writes the key-value maps of the block list's table. Changes pass through the same write buffers as those
//! of the key sets.

use std::borrow::Cow;
use std::io;
use std::sync::Arc;

use blockraft_table::{KeyRange, PageLimit, Table};

use crate::rows::gaps::behind;
use crate::rows::map::RowRange;
use crate::rows::{BufferedRowTable, ROW_BYTES, WriteBuffer, merge_newest};

/// A key and its value.
pub(crate) type KeyValue = (Vec<u8>, Vec<u8>);

/// A page of sorted pairs. It has all pairs of the map from the requested key up to `last`, or up to the end of the
/// map.
pub(crate) struct KeyValuePage {
    pub(crate) pairs: Vec<KeyValue>,
    pub(crate) last: Option<Vec<u8>>,
}

/// A change to a map that needs no further read of the table.
pub(crate) enum RecordChange {
    Insert(Vec<u8>),
    /// Removes `row`. That leaves a tombstone, which scans have to skip, only if an older buffer or the table may have it.
    Remove {
        row: Vec<u8>,
        hides_older: bool,
    },
}

impl BufferedRowTable {
    pub(crate) fn get(&self, map: RowRange, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        self.begin_get(map, key)?.value(&self.failure)
    }

    /// Looks `row` up in the sealed write buffers and then in the table, ignoring the current buffer.
    fn get_older(&self, table: Option<&dyn Table>, row: &[u8]) -> io::Result<Option<Vec<u8>>> {
        match (self.sealed.iter().rev().find_map(|layer| layer.records.get(row)), table) {
            (Some(value), _) => Ok(value.clone()),
            (None, Some(table)) => self.checked(table.get(row)),
            (None, None) => Ok(None),
        }
    }

    pub(crate) fn insert(&mut self, map: RowRange, key: &[u8], value: Vec<u8>) {
        self.gaps.fill(|| map.row(key));
        self.unmeasured_bytes += ROW_BYTES + key.len() + value.len();
        self.recent.replace_record(map.row(key), Some(Some(value)));
    }

    /// Plans to set a key of `map` to `value`, or to remove it.
    pub(crate) fn plan_record(&self, map: RowRange, key: &[u8], value: Option<Vec<u8>>) -> io::Result<RecordChange> {
        if let Some(value) = value {
            return Ok(RecordChange::Insert(value));
        }
        let row = map.row(key);
        let table = self.table()?.map(Arc::as_ref);
        let hides_older =
            !self.recent.records.contains_key(&row) && self.has_table() || self.get_older(table, &row)?.is_some();
        Ok(RecordChange::Remove { row, hides_older })
    }

    pub(crate) fn change_record(&mut self, map: RowRange, key: &[u8], change: RecordChange) {
        match change {
            RecordChange::Insert(value) => self.insert(map, key, value),
            RecordChange::Remove { row, hides_older } => {
                self.unmeasured_bytes += ROW_BYTES + key.len();
                self.recent.replace_record(row, hides_older.then_some(None));
            }
        }
    }

    /// Deletes all entries of `map`. The map must never be used again.
    pub(crate) fn drop_map(&mut self, map: RowRange) {
        let rows = Vec::from_iter(self.recent.records.range(map.row(&[])..map.end()).map(|(row, _)| row.clone()));
        for row in rows {
            self.recent.replace_record(row, None);
        }
        if self.has_table() {
            self.recent.dropped.push((map.row(&[]), map.end()));
        }
    }

    /// Returns a page of about `limit` key-value pairs of `map`, starting at the key `first`, or fewer if they are
    /// large. Even an empty page may be followed by another.
    pub(crate) fn pairs(&self, map: RowRange, first: &[u8], limit: usize) -> io::Result<KeyValuePage> {
        let table = self.table()?;
        let limit = PageLimit { pairs: limit, bytes: PAGE_BYTES };
        let end = map.end();
        let start = self.gaps.skip(map.row(first));
        let range = KeyRange { first: &start, end: &end };
        let stored = table.map(|table| self.checked(table.view().scan_page(range, limit))).transpose()?;
        let owned = |(row, value): KeyValue| (Cow::<[u8]>::Owned(row), Some(Cow::<[u8]>::Owned(value)));
        let mut sources = vec![PageSource::of(stored.into_iter().flatten().map(owned), limit)];
        for layer in self.layers() {
            let records = layer.records.range(start.clone()..).take_while(|(row, _)| **row < end);
            let rows = records.map(|(row, value)| (Cow::Borrowed(row.as_slice()), value.as_deref().map(Cow::Borrowed)));
            sources.push(PageSource::of(rows, limit));
        }
        let ends = sources.iter().filter(|source| source.has_more).filter_map(|source| Some(&source.rows.last()?.0));
        let last = ends.min().cloned();
        let merged = merge_newest(sources.into_iter().map(|source| source.rows), last.as_ref());
        if let Some((last_removed, _)) = merged.iter().take_while(|(_, value)| value.is_none()).last() {
            self.gaps.add(start, behind(last_removed));
        }
        let prefix = map.row(&[]);
        let key_of = |row: &[u8]| row.strip_prefix(prefix.as_slice()).map(<[u8]>::to_vec);
        Ok(KeyValuePage {
            pairs: merged.into_iter().filter_map(|(row, value)| Some((key_of(&row)?, value?.into_owned()))).collect(),
            last: last.as_deref().and_then(key_of),
        })
    }

    /// All pairs of a map. Use it only for a map that fits into memory.
    pub(crate) fn all_pairs(&self, map: RowRange) -> io::Result<Vec<KeyValue>> {
        scan(Vec::new(), |first, limit| self.pairs(map, first, limit)).collect()
    }
}

/// The key-value pairs that the table, or one write buffer, contributes to a page.
struct PageSource<'a> {
    rows: Vec<PageRow<'a>>,
    has_more: bool,
}

/// A row with its value, or `None` for a tombstone. The rows of a write buffer are borrowed, since many of them don't
/// end up in the page.
type PageRow<'a> = (Cow<'a, [u8]>, Option<Cow<'a, [u8]>>);

impl<'a> PageSource<'a> {
    fn of(rows: impl Iterator<Item = PageRow<'a>>, limit: PageLimit) -> Self {
        let mut source = Self { rows: Vec::new(), has_more: false };
        let mut bytes = 0;
        for (row, value) in rows {
            bytes += row.len() + value.as_deref().map_or(0, <[u8]>::len);
            source.rows.push((row, value));
            if limit.is_reached(source.rows.len(), bytes) {
                return Self { has_more: true, ..source };
            }
        }
        source
    }
}

impl WriteBuffer {
    /// Sets this buffer's change for `row`. `None` withdraws the change, so that the older value shows again, and
    /// `Some(None)` is a tombstone.
    #[expect(clippy::option_option, reason = "a layer has a row or not, and that row has a value or not")]
    fn replace_record(&mut self, row: Vec<u8>, record: Option<Option<Vec<u8>>>) {
        let key_bytes = row.len();
        let bytes = |value: &Option<Vec<u8>>| key_bytes + value.as_ref().map_or(0, Vec::len);
        self.record_bytes += record.as_ref().map_or(0, bytes);
        let earlier = match record {
            Some(value) => self.records.insert(row, value),
            None => self.records.remove(&row),
        };
        self.record_bytes -= earlier.as_ref().map_or(0, bytes);
    }
}

/// Iterates over the key-value pairs from the key `first` on, loading them page by page with `read`, which gets a start
/// key and a page size. The iterator ends after the first error.
pub(crate) fn scan(
    first: Vec<u8>,
    read: impl Fn(&[u8], usize) -> io::Result<KeyValuePage>,
) -> impl Iterator<Item = io::Result<KeyValue>> {
    let mut cursor = Some(first);
    // Start with a small page and double its size: most scans end after a few pairs, and values may be large.
    let mut limit = FIRST_PAGE_PAIRS;
    let pages = core::iter::from_fn(move || {
        let page = read(&cursor.take()?, limit);
        limit = PAGE_PAIRS_MAX.min(2 * limit);
        Some(page.map(|KeyValuePage { pairs, last }| {
            cursor = last.map(|last| behind(&last));
            pairs
        }))
    });
    pages.flat_map(|page| page.map_or_else(|error| vec![Err(error)], |pairs| pairs.into_iter().map(Ok).collect()))
}

const FIRST_PAGE_PAIRS: usize = 4;
const PAGE_PAIRS_MAX: usize = 256;
/// The maximum number of bytes that the table, and each write buffer, contribute to a page.
const PAGE_BYTES: usize = 1 << 20;
