//! The application's own keys and values, which are saved and frozen together with the list.

use std::collections::BTreeMap;
use std::io;

use crate::list::BlockList;
use crate::rows::map::RowRange;
use crate::rows::records::KeyValuePage;

impl BlockList {
    /// Inserts or replaces one of the application's key-value entries, or removes it if `value` is `None`.
    pub(crate) fn set_entry(&mut self, key: &[u8], value: Option<Vec<u8>>) -> io::Result<()> {
        self.rows.begin_change();
        for (number, view) in &mut self.views {
            if self.rows.get(RowRange::Replaced(*number), key)?.is_none() {
                let earlier = self.rows.get(RowRange::Entries, key)?;
                let marked = earlier.map_or_else(|| vec![ABSENT], |value| [&[PRESENT], value.as_slice()].concat());
                self.rows.insert(RowRange::Replaced(*number), key, marked);
                view.has_replaced_entries = true;
            }
        }
        let Some(value) = value else { return self.rows.remove(RowRange::Entries, key) };
        self.has_had_entries = true;
        self.rows.insert(RowRange::Entries, key, value);
        Ok(())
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
