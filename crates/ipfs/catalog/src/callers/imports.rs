//! The table of open imports, which protect blocks from garbage collection.
//!
//! Until the first [`CollectOlder`](crate::DagCommand::CollectOlder), no block is collected while an import is open.
//! An import that began later protects only those blocks that were put, or reported as present, since the import
//! began:
//!
//! - A block's record stores the log entry that put it. [`CollectOlder`](crate::DagCommand::CollectOlder) removes no
//!   block that is newer than the oldest open import.
//! - Putting a block that is already present resets its age.
//! - Before a node reports that an older block is present, the node [renews](crate::DagCommand::Renew) the block's
//!   record.
//! - A block's age is also reset when it loses its last pin, because an import may have found the block while it was
//!   pinned.
//!
//! The table is part of the replicated state. An import stays open until a command ends it. Since the catalog has no
//! clock, nodes measure the time since an import's last keep-alive. A proposal to expire an import specifies the last
//! entry known to have kept the import alive, so that a late proposal can't end an import that was kept alive in the
//! meantime.
//!
//! A single block without links needs no import, because the put and its pin usually share one log entry.

use std::collections::BTreeMap;

use blockraft_types::{ImportId, LogIndex};

use crate::outcomes::outcome::Outcome;
use crate::storage::keys::{KeySpace, RecordKind};
use crate::storage::record::{DecodeRecordError, LoadError, decode, encode};
use blockraft_table::table::{Change, KeyRange, Pair, View};

/// The open imports at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OpenImports {
    /// For each open import, the index of the last log entry that opened it or kept it alive.
    open: BTreeMap<ImportId, LogIndex>,
}

/// The limit for open imports.
///
/// All replicas must have the same limit from the first entry on, since the result of commands depends on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ImportLimits {
    /// The maximum number of open imports.
    pub imports_max: usize,
}

impl OpenImports {
    /// The last entry that opened the import or kept it alive; `None` if the import isn't open.
    #[must_use]
    pub fn last_kept(&self, id: &ImportId) -> Option<LogIndex> {
        self.open.get(id).copied()
    }

    /// Whether no import is open.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// The number of open imports.
    #[must_use]
    pub fn len(&self) -> usize {
        self.open.len()
    }

    /// All imports, each with the last entry that opened it or kept it alive.
    pub fn iter(&self) -> impl Iterator<Item = (ImportId, LogIndex)> {
        self.open.iter().map(|(id, last_kept)| (*id, *last_kept))
    }

    /// The index of the log entry that opened the newest open import.
    pub(crate) fn newest(&self) -> Option<LogIndex> {
        self.open.keys().next_back().map(|id| id.opened)
    }

    /// Reads the open imports from `view`.
    pub(crate) fn load(view: &dyn View, keys: KeySpace) -> Result<Self, LoadError> {
        let range = KeyRange { first: &keys.first(RecordKind::Imports), end: &keys.end(RecordKind::Imports) };
        let pairs = view.scan(range, IMPORTS_MAX + 1).map_err(LoadError::Table)?;
        let import = |(key, record): Pair| Ok((keys.import_id(&key)?, decode(&record)?));
        let open = pairs.into_iter().map(import).collect::<Result<_, _>>().map_err(LoadError::Record)?;
        Self::of(open).map_err(LoadError::Record)
    }

    /// Returns the open imports as a list, for encoding.
    pub(crate) fn list(&self) -> Vec<(ImportId, LogIndex)> {
        self.iter().collect()
    }

    /// Rebuilds the table from the output of [`list`](Self::list). The input is validated, so it may come from an
    /// untrusted peer.
    pub(crate) fn of_list(list: Vec<(ImportId, LogIndex)>) -> Result<Self, DecodeRecordError> {
        let count = list.len();
        let imports = Self::of(list.into_iter().collect())?;
        if imports.len() < count { Err(DecodeRecordError::Import) } else { Ok(imports) }
    }

    /// Returns the writes that store all open imports in an empty database table.
    pub(crate) fn changes(&self, keys: KeySpace) -> impl Iterator<Item = Change> {
        self.open.iter().map(move |(id, last_kept)| Change::Set { key: keys.import(id), value: encode(last_kept) })
    }

    /// Merges in the changes that an `ImportTableOverlay` has made.
    pub(crate) fn take(&mut self, changed: ChangedImports) {
        for (id, last_kept) in changed.0 {
            match last_kept {
                Some(last_kept) => drop(self.open.insert(id, last_kept)),
                None => drop(self.open.remove(&id)),
            }
        }
    }

    fn of(open: BTreeMap<ImportId, LogIndex>) -> Result<Self, DecodeRecordError> {
        if open.len() > IMPORTS_MAX { Err(DecodeRecordError::Import) } else { Ok(Self { open }) }
    }
}

impl ImportLimits {
    /// The limit on open imports that every blockraft release uses: [`IMPORTS_MAX`].
    pub const FORMAT: Self = Self { imports_max: IMPORTS_MAX };
}

/// The import table with its pending changes, while entries are applied.
#[derive(Debug)]
pub(crate) struct ImportTableOverlay<'a> {
    before: &'a OpenImports,
    limits: ImportLimits,
    changed: BTreeMap<ImportId, Option<LogIndex>>,
    /// The number of open imports.
    count: usize,
}

/// The changes that an `ImportTableOverlay` has made; `None` for an import that ended.
#[derive(Debug)]
pub(crate) struct ChangedImports(BTreeMap<ImportId, Option<LogIndex>>);

impl<'a> ImportTableOverlay<'a> {
    pub(crate) fn on(before: &'a OpenImports, limits: ImportLimits) -> Self {
        Self { before, limits, changed: BTreeMap::new(), count: before.len() }
    }

    /// The index of the log entry that opened the oldest open import.
    pub(crate) fn oldest(&self) -> Option<LogIndex> {
        let before = self.before.open.keys().find(|id| self.is_open(id));
        let changed = self.changed.iter().find(|(_, kept)| kept.is_some()).map(|(id, _)| id);
        before.into_iter().chain(changed).min().map(|id| id.opened)
    }

    /// The index of the log entry that opened the newest open import.
    pub(crate) fn newest(&self) -> Option<LogIndex> {
        let before = self.before.open.keys().rev().find(|id| self.is_open(id));
        let changed = self.changed.iter().rev().find(|(_, kept)| kept.is_some()).map(|(id, _)| id);
        before.into_iter().chain(changed).max().map(|id| id.opened)
    }

    pub(crate) const fn is_any_open(&self) -> bool {
        self.count > 0
    }

    pub(crate) fn is_open(&self, id: &ImportId) -> bool {
        self.last_kept(id).is_some()
    }

    pub(crate) fn open(&mut self, id: ImportId) -> Outcome {
        if self.count >= self.limits.imports_max {
            return Outcome::ImportsFull;
        }
        self.count += 1;
        self.changed.insert(id, Some(id.opened));
        Outcome::ImportOpened
    }

    /// Records that the entry at `index` keeps an import alive.
    pub(crate) fn keep(&mut self, id: ImportId, index: LogIndex) -> Outcome {
        if self.last_kept(&id).is_none() {
            return Outcome::ImportExpired;
        }
        self.changed.insert(id, Some(index));
        Outcome::ImportKept
    }

    pub(crate) fn end(&mut self, id: ImportId) -> Outcome {
        if self.last_kept(&id).is_none() {
            return Outcome::ImportExpired;
        }
        self.count -= 1;
        self.changed.insert(id, None);
        Outcome::ImportEnded
    }

    /// Ends an import unless it was kept alive after the entry at `last_kept`.
    pub(crate) fn expire(&mut self, id: ImportId, last_kept: LogIndex) -> Outcome {
        match self.last_kept(&id) {
            Some(kept) if kept != last_kept => Outcome::ImportKept,
            Some(_) | None => self.end(id),
        }
    }

    pub(crate) fn finish(self) -> ChangedImports {
        ChangedImports(self.changed)
    }

    fn last_kept(&self, id: &ImportId) -> Option<LogIndex> {
        self.changed.get(id).copied().unwrap_or_else(|| self.before.last_kept(id))
    }
}

impl ChangedImports {
    /// Returns the database writes that persist these import changes.
    pub(crate) fn changes(&self, keys: KeySpace) -> impl Iterator<Item = Change> {
        self.0.iter().map(move |(id, last_kept)| {
            let key = keys.import(id);
            match last_kept {
                Some(last_kept) => Change::Set { key, value: encode(last_kept) },
                None => Change::Remove { key },
            }
        })
    }
}

/// The maximum number of imports that can be open at the same time.
pub const IMPORTS_MAX: usize = 1_024;
