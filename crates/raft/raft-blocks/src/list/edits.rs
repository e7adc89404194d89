//! Changes the list in two steps. A `plan_…` method reads whatever the change depends on, and may wait for the table.
//! [`BlockList::edit`] then changes only memory. No other edit of the same rows may come between the two.

use std::io;

use crate::holds::HoldRules;
use crate::key::Key;
use crate::list::{BlockList, BlockListView, ListRules, ViewContent};
use crate::recent_deletes::RecentDeletes;
use crate::rows::map::RowRange;
use crate::rows::records::RecordChange;
use crate::rows::{FrozenRowLayers, KeySet};
use crate::tracker::facts::Presence;

pub(crate) enum ListEdit<'a> {
    /// Begins a transaction, unless one is open.
    BeginChange,
    /// Adds or removes a key. `toggled_in` has the frozen views from which the key differs already.
    Key {
        key: &'a Key,
        presence: Presence,
        toggled_in: Vec<u64>,
    },
    /// Changes one of the application's entries. `replaced` has its old value for each frozen view that lacks it.
    Entry {
        key: &'a [u8],
        change: RecordChange,
        replaced: Vec<(u64, Vec<u8>)>,
    },
    /// As `Entry`, for the record of a block's holders.
    Holds {
        key: &'a [u8],
        change: RecordChange,
        replaced: Vec<(u64, Vec<u8>)>,
    },
    Request {
        key: &'a [u8],
        change: RecordChange,
    },

    IgnoreCodecs,
    RecordHolds(HoldRules),
    NoteAdoptedMultihash,
    RecordDeletes,
    NoteDelete(&'a Key),
    ReplaceRules(ListRules),

    /// Creates a frozen view of the current list without copying it.
    Freeze(ViewContent),
    Release(u64),

    Commit(&'a [u8]),
    /// Seals the buffered changes, with the encoded rules if they have changed.
    Seal(Option<Vec<u8>>),
    /// Drops the sealed buffers that have been written to the table.
    Forget(&'a FrozenRowLayers),
    Close,
}

impl BlockList {
    /// Plans to add a key that the list lacks, or to remove one that it has.
    pub(crate) fn plan_key<'a>(&self, key: &'a Key, presence: Presence) -> io::Result<ListEdit<'a>> {
        let mut toggled_in = Vec::new();
        for view in self.views.keys() {
            if self.rows.contains(KeySet::Toggled(*view), key)? {
                toggled_in.push(*view);
            }
        }
        Ok(ListEdit::Key { key, presence, toggled_in })
    }

    pub(crate) fn plan_request<'a>(&self, key: &'a [u8], record: Option<Vec<u8>>) -> io::Result<ListEdit<'a>> {
        Ok(ListEdit::Request { key, change: self.rows.plan_record(RowRange::Requests, key, record)? })
    }

    pub(crate) fn plan_seal(&self) -> io::Result<ListEdit<'static>> {
        self.has_unsealed_rules.then(|| self.rules.encode()).transpose().map(ListEdit::Seal)
    }

    pub(crate) fn edit(&mut self, edit: ListEdit<'_>) {
        if edit.changes_replicated_state() {
            self.rows.begin_change();
        }
        match edit {
            ListEdit::BeginChange => {}
            ListEdit::Key { key, presence, toggled_in } => {
                for view in self.views.keys() {
                    self.rows.change(KeySet::Toggled(*view), key.clone(), !toggled_in.contains(view));
                }
                self.rows.change(KeySet::Listed, key.clone(), presence == Presence::Present);
                self.note_prefix(key);
            }
            ListEdit::Entry { key, change, replaced } => {
                for (number, earlier) in replaced {
                    self.rows.insert(RowRange::Replaced(number), key, earlier);
                    self.views.entry(number).and_modify(|view| view.has_replaced_entries = true);
                }
                self.has_had_entries |= matches!(change, RecordChange::Insert(_));
                self.rows.change_record(RowRange::Entries, key, change);
            }
            ListEdit::Holds { key, change, replaced } => {
                for (number, earlier) in replaced {
                    self.rows.insert(RowRange::ReplacedHolds(number), key, earlier);
                    self.views.entry(number).and_modify(|view| view.has_replaced_holds = true);
                }
                self.has_had_holds |= matches!(change, RecordChange::Insert(_));
                self.rows.change_record(RowRange::Holds, key, change);
            }
            ListEdit::Request { key, change } => self.rows.change_record(RowRange::Requests, key, change),

            ListEdit::IgnoreCodecs => self.rules_mut().ignores_codecs = true,
            ListEdit::RecordHolds(rules) => self.rules_mut().holds = Some(rules),
            ListEdit::NoteAdoptedMultihash => {
                self.rules_mut().holds.iter_mut().for_each(|rules| rules.has_adopted_multihashes = true);
            }
            ListEdit::RecordDeletes => self.rules_mut().recent_deletes = Some(RecentDeletes::new()),
            ListEdit::NoteDelete(key) => {
                self.rules_mut().recent_deletes.iter_mut().for_each(|deletes| deletes.push(key));
            }
            ListEdit::ReplaceRules(rules) if rules == self.rules => {}
            ListEdit::ReplaceRules(rules) => *self.rules_mut() = rules,

            ListEdit::Freeze(content) => {
                self.newest_view += 1;
                let needs_blocks = content == ViewContent::KeysAndBlocks;
                let view = BlockListView { needs_blocks, has_replaced_entries: false, has_replaced_holds: false };
                self.views.insert(self.newest_view, view);
            }
            ListEdit::Release(view) => self.release(view),

            ListEdit::Commit(position) => self.rows.commit(position),
            ListEdit::Seal(rules) => {
                self.has_unsealed_rules = false;
                if let Some(rules) = rules {
                    self.rows.insert(RowRange::Rules, &[], rules);
                }
                self.rows.seal(self.has_had_entries || self.rules != ListRules::default());
            }
            ListEdit::Forget(written) => self.rows.forget(written),
            ListEdit::Close => self.rows.close(),
        }
    }

    const fn rules_mut(&mut self) -> &mut ListRules {
        self.has_unsealed_rules = true;
        &mut self.rules
    }

    fn release(&mut self, view: u64) {
        self.rows.drop_set(KeySet::Toggled(view));
        let Some(released) = self.views.remove(&view) else { return };
        if released.has_replaced_entries {
            self.rows.drop_map(RowRange::Replaced(view));
        }
        if released.has_replaced_holds {
            self.rows.drop_map(RowRange::ReplacedHolds(view));
        }
    }
}

impl ListEdit<'_> {
    /// Whether the edit belongs to a transaction, and so must not be sealed before the next commit.
    const fn changes_replicated_state(&self) -> bool {
        !matches!(
            self,
            Self::Freeze(_) | Self::Release(_) | Self::Commit(_) | Self::Seal(_) | Self::Forget(_) | Self::Close
        )
    }
}
