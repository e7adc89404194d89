//! Reads of several rows that must agree with each other. They exclude changes to the list, but neither each other nor a reader of its
//! [view](crate::owner::view).

use std::io;

use cid::Cid;

use crate::adoption::{BlockListStatus, status_in_list};
use crate::backend::{BlockStoreBackend, PAGE_KEYS};
use crate::holds::Holds;
use crate::key::Key;
use crate::owner::BlockOwner;
use crate::rows::map::RowRange;
use crate::rows::records::KeyValuePage;
use crate::rows::{KeyPage, KeySet};

#[derive(Clone, Copy)]
pub(crate) enum KeySource {
    Current(KeySet),
    /// The listed keys in the frozen view with this number.
    Frozen(u64),
}

#[derive(Clone, Copy)]
pub(crate) enum PairSource {
    Current(RowRange),
    FrozenEntries(u64),
    FrozenHolds(u64),
}

impl<B: BlockStoreBackend> BlockOwner<B> {
    pub(crate) fn keys(&self, source: KeySource, after: Option<&Key>) -> io::Result<KeyPage> {
        self.scan(|list| match source {
            KeySource::Current(set) => list.rows.page(set, after, PAGE_KEYS),
            KeySource::Frozen(view) => list.frozen_page(view, after, PAGE_KEYS),
        })
    }

    pub(crate) fn pairs(&self, source: PairSource, first: &[u8], limit: usize) -> io::Result<KeyValuePage> {
        self.scan(|list| match source {
            PairSource::Current(map) => list.rows.pairs(map, first, limit),
            PairSource::FrozenEntries(view) => list.frozen_entries(view, first, limit),
            PairSource::FrozenHolds(view) => list.frozen_holds(view, first, limit),
        })
    }

    /// See [`BlockList::related`](crate::list::BlockList::related).
    pub(crate) fn related(&self, key: &Key) -> io::Result<Vec<(Key, Holds)>> {
        self.scan(|list| list.related(key))
    }

    /// Whether `cid` still needs an adoption that began at the delete mark `start`.
    pub(crate) fn adoption_status(&self, cid: &Cid, start: u64) -> io::Result<BlockListStatus> {
        self.scan(|list| status_in_list(list, cid, start))
    }
}
