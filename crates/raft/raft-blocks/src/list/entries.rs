//! The application's own keys and values, which are saved and frozen together with the list.

use std::collections::BTreeMap;
use std::io;

use crate::list::BlockList;
use crate::list::edits::ListEdit;
use crate::rows::map::RowRange;
use crate::rows::records::KeyValuePage;

impl BlockList {
    /// Plans to insert or replace one of the application's key-value entries, or to remove it if `value` is `None`.
    pub(crate) fn plan_entry<'a>(&self, key: &'a [u8], value: Option<Vec<u8>>) -> io::Result<ListEdit<'a>> {
        let mut replaced = Vec::new();
        for number in self.views.keys() {
            if self.rows.get(RowRange::Replaced(*number), key)?.is_none() {
                let earlier = self.rows.get(RowRange::Entries, key)?;
                let marked = earlier.map_or_else(|| vec![ABSENT], |value| [&[PRESENT], value.as_slice()].concat());
                replaced.push((*number, marked));
            }
        }
        Ok(ListEdit::Entry { key, change: self.rows.plan_record(RowRange::Entries, key, value)?, replaced })
    }

    /// Returns a page of the application's key-value pairs, from the key `first` on, as they were when the snapshot
    /// view `view` was frozen.
    pub(crate) fn frozen_entries(&self, view: u64, first: &[u8], limit: usize) -> io::Result<KeyValuePage> {
        let present = self.rows.pairs(RowRange::Entries, first, limit)?;
        let replaced = self.rows.pairs(RowRange::Replaced(view), first, limit)?;
        let last = present.last.into_iter().chain(replaced.last).min();
        let mut entries = BTreeMap::from_iter(present.pairs);
        for (key, marked) in replaced.pairs {
            match marked.strip_prefix(&[PRESENT]) {
                Some(value) => entries.insert(key, value.to_vec()),
                None => entries.remove(&key),
            };
        }
        let pairs = entries.into_iter().take_while(|(key, _)| last.as_ref().is_none_or(|last| key <= last)).collect();
        Ok(KeyValuePage { pairs, last })
    }
}

/// The first byte of an entry's old value, as kept for a frozen view, says whether the entry was absent or present when
/// the view was created.
const ABSENT: u8 = 0;
const PRESENT: u8 = 1;
