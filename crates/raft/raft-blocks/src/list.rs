//! The replicated state: the listed blocks, their [`holders`], the rules, and the application's [`entries`]. Snapshots read frozen views of it.
//!
//! A store has no transactions, so its own listing can't serve as the state.

pub(crate) mod edits;
mod entries;
pub(crate) mod holders;

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use serde::{Deserialize, Serialize};

use crate::holds::HoldRules;
use crate::key::Key;
use crate::recent_deletes::RecentDeletes;
use crate::rows::map::RowRange;
use crate::rows::{BEYOND, BufferedRowTable, KeyPage, KeySet};

pub(crate) struct BlockList {
    /// The list's storage. It also contains the sets of blocks that this member is missing or has yet to remove, since
    /// those must be saved together with the list.
    pub(crate) rows: BufferedRowTable,
    rules: ListRules,
    has_unsealed_rules: bool,
    /// The CID prefixes (the bytes before the multihash) of the keys that were listed or deleted since the start.
    prefixes: BTreeSet<Vec<u8>>,
    has_had_entries: bool,
    /// Whether any record of a block's holders was ever written. Lets a group without a `StateLogic` skip looking such
    /// records up.
    has_had_holds: bool,
    /// The frozen views of the list that snapshots are reading, by view number.
    views: BTreeMap<u64, BlockListView>,
    newest_view: u64,
}

/// What a snapshot reads through a frozen view.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ViewContent {
    Keys,
    /// The files of the view's blocks must stay in the store.
    KeysAndBlocks,
}

struct BlockListView {
    needs_blocks: bool,
    has_replaced_entries: bool,
    has_replaced_holds: bool,
}

/// The replicated settings of the block list, which are stored together with its keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ListRules {
    /// Whether all keys with the same multihash are treated as one block.
    pub(crate) ignores_codecs: bool,
    /// The group's most recent deletes, for detecting races with an adoption. `None` until the first adoption.
    pub(crate) recent_deletes: Option<RecentDeletes>,
    /// The settings for tracking who holds each block. `None` until the group uses protocol version 2.
    #[serde(skip)]
    pub(crate) holds: Option<HoldRules>,
}

impl ListRules {
    pub(crate) fn has_adopted_multihashes(&self) -> bool {
        self.holds.is_some_and(|rules| rules.has_adopted_multihashes)
    }

    /// Whether a lookup by CID may find a block that is listed under another CID with the same multihash. If so, inline
    /// CIDs are readable without being listed.
    pub(crate) fn looks_up_multihashes(&self) -> bool {
        self.ignores_codecs || self.has_adopted_multihashes()
    }

    /// A cheap copy, for rules that don't depend on the recent deletes.
    pub(crate) const fn without_deletes(&self) -> Self {
        Self { ignores_codecs: self.ignores_codecs, recent_deletes: None, holds: self.holds }
    }

    fn encode(&self) -> io::Result<Vec<u8>> {
        let row = match self.holds {
            Some(holds) => postcard::to_vec(&(RULES_WITH_HOLDS, self, holds)),
            None => postcard::to_vec(self),
        };
        row.map_err(io::Error::other)
    }

    fn decode(row: &[u8]) -> io::Result<Self> {
        let rules = match row.strip_prefix(&[RULES_WITH_HOLDS]) {
            Some(rest) => postcard::from_bytes(rest).map(|(rules, holds)| Self { holds: Some(holds), ..rules }),
            None => postcard::from_bytes(row),
        };
        let text = |error| format!("the block list is damaged, or a newer release wrote it: {error}");
        rules.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, text(error)))
    }
}

impl BlockList {
    pub(crate) fn new(rows: BufferedRowTable) -> Self {
        Self {
            rows,
            rules: ListRules::default(),
            has_unsealed_rules: false,
            prefixes: BTreeSet::new(),
            has_had_entries: false,
            has_had_holds: false,
            views: BTreeMap::new(),
            newest_view: 0,
        }
    }

    /// Loads the settings of a stored block list, and finds the CID prefixes that occur in it, with one lookup per
    /// prefix.
    pub(crate) fn load(&mut self) -> io::Result<()> {
        if let Some(bytes) = self.rows.get(RowRange::Rules, &[])? {
            self.rules = ListRules::decode(&bytes)?;
        }
        self.has_had_holds = self.has_any(RowRange::Holds)?;
        self.has_had_entries = !self.rows.pairs(RowRange::Entries, &[], 1)?.pairs.is_empty();
        for set in [KeySet::Listed, KeySet::Deleted] {
            let mut after = None;
            while let Some(key) = self.rows.page(set, after.as_ref(), 1)?.keys.first() {
                self.note_prefix(key);
                let last_with_prefix = Key::new(&[key.split().0, &BEYOND].concat());
                after = Some(last_with_prefix.max(key.clone()));
            }
        }
        Ok(())
    }

    pub(crate) const fn rules(&self) -> &ListRules {
        &self.rules
    }

    pub(crate) fn count(&self) -> u64 {
        self.rows.count(KeySet::Listed)
    }

    /// Whether the block list contains exactly this key, not just another one with the same multihash.
    pub(crate) fn has(&self, key: &Key) -> io::Result<bool> {
        self.rows.contains(KeySet::Listed, key)
    }

    /// Returns the listed key that a put of `key` would update. Unlike [`find`](Self::find), it never returns a
    /// different CID merely because that one was adopted by multihash.
    pub(crate) fn find_own(&self, key: &Key) -> io::Result<Option<Key>> {
        if self.has(key)? {
            return Ok(Some(key.clone()));
        }
        if self.rules.ignores_codecs { self.first_alias(KeySet::Listed, key) } else { Ok(None) }
    }

    /// Returns the multihash of `key` combined with every CID prefix seen so far: all keys under which this block might
    /// be recorded.
    pub(crate) fn aliases(&self, key: &Key) -> impl Iterator<Item = Key> {
        self.prefixes.iter().map(|prefix| Key::new(&[prefix, key.split().1].concat()))
    }

    /// The first key in `set` that has the multihash of `key`.
    pub(crate) fn first_alias(&self, set: KeySet, key: &Key) -> io::Result<Option<Key>> {
        for alias in self.aliases(key) {
            if self.rows.contains(set, &alias)? {
                return Ok(Some(alias));
            }
        }
        Ok(None)
    }

    /// Whether the list, or a frozen view for a snapshot that includes block contents, has any key with the multihash
    /// of `key`.
    pub(crate) fn needs_multihash(&self, key: &Key) -> io::Result<bool> {
        let views = self.views.iter().filter(|(_, view)| view.needs_blocks).map(|(view, _)| KeySet::Toggled(*view));
        for set in [KeySet::Listed].into_iter().chain(views) {
            if self.first_alias(set, key)?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub(crate) fn note_prefix(&mut self, key: &Key) {
        let prefix = key.split().0;
        if !self.prefixes.contains(prefix) {
            self.prefixes.insert(prefix.to_vec());
        }
    }

    /// The number of the view that was frozen last.
    pub(crate) const fn newest_view(&self) -> u64 {
        self.newest_view
    }

    /// Whether a frozen view keeps deleted blocks from being removed from the store.
    pub(crate) fn view_needs_blocks(&self, number: u64) -> bool {
        self.views.get(&number).is_some_and(|frozen| frozen.needs_blocks)
    }

    pub(crate) fn frozen_page(&self, view: u64, after: Option<&Key>, limit: usize) -> io::Result<KeyPage> {
        let listed = self.rows.page(KeySet::Listed, after, limit)?;
        let toggled = self.rows.page(KeySet::Toggled(view), after, limit)?;
        let next = listed.next.into_iter().chain(toggled.next).min();
        let keys = &BTreeSet::from_iter(listed.keys) ^ &BTreeSet::from_iter(toggled.keys);
        Ok(KeyPage {
            keys: keys.into_iter().take_while(|key| next.as_ref().is_none_or(|next| key <= next)).collect(),
            next,
        })
    }
}

/// The first byte of the encoded `ListRules` if they include `HoldRules`. Release 0.7.0 expects a `bool` there, and so
/// refuses the table.
const RULES_WITH_HOLDS: u8 = 2;
