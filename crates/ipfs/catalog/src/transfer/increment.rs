//! Incremental dumps, or increments: the catalog records that changed since an earlier state, in the same order as in a
//! full dump.

use core::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use blockraft_blocks::Multihash;
use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_types::LogIndex;
use bytes::Bytes;

use crate::storage::consistent_view::{ReadRowError, block_refs_in, row_in};
use crate::storage::keys::RecordKind;
use crate::storage::record::{DecodeRecordError, decode, encode};
use crate::storage::row::{BlockRecord, CatalogState};
use crate::transfer::dump::{DumpPage, DumpPageContent};
use crate::transfer::journal::{self, rank};
use crate::transfer::pin_records::{PAGE_BYTES_MAX, PinRecord};
use crate::transfer::snapshot::{CatalogExport, SnapshotExportRow};

/// Produces the pages of a full dump by merging *layers*: a dump, and the increments over it. Keeps one page of each
/// layer in memory.
#[derive(Debug)]
pub struct DumpMerger {
    layers: Vec<VecDeque<(RankedKey, Option<Bytes>)>>,
    /// The next record of each input being merged. For equal keys, the record from the newest input sorts first.
    heads: BTreeMap<(RankedKey, Reverse<usize>), Option<Bytes>>,
    /// The inputs that aren't exhausted, but whose next record has yet to be loaded into `heads`.
    headless: Vec<usize>,
    last: Option<RankedKey>,
    state: Option<CatalogState>,
    rows: Vec<SnapshotExportRow>,
    records: Vec<PinRecord>,
    page_bytes: usize,
    has_ended: bool,
}

/// The result of one step of a [`DumpMerger`].
#[derive(Debug)]
pub enum DumpMergeStep {
    /// The caller must [feed](DumpMerger::feed) the next page of this input. Input 0 is the full dump, and the others
    /// are its increments.
    Needs(usize),
    /// The next page of the merged dump.
    Page(DumpPage),
    /// The merged dump is complete.
    End,
}

/// A record's sort key in a dump: the [`rank`] of its kind, then its key.
type RankedKey = (usize, Bytes);

impl CatalogExport<'_> {
    /// Iterates over the pages of an incremental dump with the changes after the log index `since`. The sequence ends
    /// after the first error. It fails with [`ReadRowError::NoState`] unless the member's journal [covers those
    /// changes](crate::CatalogReader::knows_changes).
    pub fn increment(&self, since: LogIndex) -> impl Iterator<Item = Result<DumpPage, ReadRowError>> {
        let mut names = BTreeSet::new();
        let mut after = None;
        let mut has_more = true;
        let mut next = move || {
            if names.is_empty() && has_more {
                names = self.changed_names(since, after.as_ref())?;
                after = names.last().cloned();
                has_more = names.len() == NAMES_IN_MEMORY;
            }
            let mut changes = Vec::new();
            let mut bytes = 0;
            while !is_full(changes.len(), bytes)
                && let Some((_, name)) = names.pop_first()
            {
                let value = self.value_of(&name)?;
                bytes += name.len() + value.as_ref().map_or(0, Vec::len);
                changes.push((name, value.map(Bytes::from)));
            }
            Ok((!changes.is_empty()).then_some(DumpPage(DumpPageContent::Changes(changes))))
        };
        let state = Ok(DumpPage(DumpPageContent::State(self.manifest().state)));
        core::iter::successors(Some(state), move |page| if page.is_ok() { next().transpose() } else { None })
    }

    /// Returns the keys of the records that changed after `since`: the first `NAMES_IN_MEMORY` that sort after `after`.
    fn changed_names(&self, since: LogIndex, after: Option<&RankedKey>) -> Result<BTreeSet<RankedKey>, ReadRowError> {
        let mut names = BTreeSet::new();
        let reached = journal::read(self.view.as_ref(), self.keys, since, |name| {
            let name = rank(name).map(|rank| (rank, Bytes::copy_from_slice(name)));
            names.extend(name.filter(|name| after < Some(name)));
            if names.len() > NAMES_IN_MEMORY {
                names.pop_last();
            }
        })?;
        if reached == self.manifest().state.position.index { Ok(names) } else { Err(ReadRowError::NoState) }
    }

    fn value_of(&self, name: &[u8]) -> Result<Option<Vec<u8>>, ReadRowError> {
        let view = self.view.as_ref();
        let keys = self.keys;
        let found = RecordKind::ALL.into_iter().find_map(|kind| Some((kind, name.strip_prefix(&[kind.name()])?)));
        let (kind, key) = found.ok_or(ReadRowError::Key { source: DecodeRecordError::Pin })?;
        if kind != RecordKind::Rows {
            return view.get(&[&keys.first(kind)[..], key].concat()).map_err(|source| ReadRowError::Table { source });
        }
        let multihash = block_of(name).map_err(|source| ReadRowError::Key { source })?;
        let Some(row) = row_in(view, keys, &multihash)? else { return Ok(None) };
        let block_refs =
            block_refs_in(view, keys, &multihash)?.map(|block_refs| self.carried(multihash, block_refs)).transpose()?;
        Ok(Some(encode(&(row, &*block_refs.unwrap_or_default()))))
    }
}

impl DumpMerger {
    /// Creates a merger for `layers` inputs: one full dump and its increments.
    #[must_use]
    pub fn new(layers: usize) -> Self {
        Self {
            layers: vec![VecDeque::new(); layers],
            heads: BTreeMap::new(),
            headless: (0..layers).collect(),
            last: None,
            state: None,
            rows: Vec::new(),
            records: Vec::new(),
            page_bytes: 0,
            has_ended: false,
        }
    }

    /// Supplies the next page of the [requested](DumpMergeStep::Needs) input. Pass `None` if that input has no more
    /// pages.
    ///
    /// # Errors
    /// The page has a record of a newer release.
    pub fn feed(&mut self, page: Option<DumpPage>) -> Result<(), DecodeRecordError> {
        let Some((layer, DumpPage(content))) = self.headless.pop().zip(page) else { return Ok(()) };
        self.headless.push(layer);
        let of_row = |SnapshotExportRow { multihash, row, block_refs }| {
            (
                [&[RecordKind::Rows.name()], multihash.as_bytes()].concat().into(),
                Some(encode(&(row, &*block_refs)).into()),
            )
        };
        let changes = match content {
            DumpPageContent::State(state) => {
                // Keep the first state received: the newest increment is fed first, and its state is that of the merged
                // dump.
                self.state.get_or_insert(state);
                Vec::new()
            }
            DumpPageContent::Rows(rows) => rows.into_iter().map(of_row).collect(),
            DumpPageContent::Records(records) => {
                records.into_iter().map(|record| (record.name, Some(record.value))).collect()
            }
            DumpPageContent::Changes(changes) => changes,
        };
        for (name, value) in changes {
            self.layers[layer].push_back(((rank(&name).ok_or(DecodeRecordError::Pin)?, name), value));
        }
        Ok(())
    }

    /// Merges until an input page is needed or an output page is complete.
    ///
    /// # Errors
    /// A block record is malformed.
    pub fn step(&mut self) -> Result<DumpMergeStep, DecodeRecordError> {
        loop {
            while let Some(&layer) = self.headless.last() {
                let Some((name, value)) = self.layers[layer].pop_front() else {
                    return Ok(DumpMergeStep::Needs(layer));
                };
                self.heads.insert((name, Reverse(layer)), value);
                self.headless.pop();
            }
            if let Some(content) = self.complete_page() {
                self.page_bytes = 0;
                return Ok(DumpMergeStep::Page(DumpPage(content)));
            }
            let Some(((name, Reverse(layer)), value)) = self.heads.pop_first() else { return Ok(DumpMergeStep::End) };
            self.headless.push(layer);
            let is_newest = self.last.replace(name.clone()).as_ref() != Some(&name);
            let ((rank, name), Some(value)) = (name, value.filter(|_| is_newest)) else { continue };
            self.page_bytes += name.len() + value.len();
            if rank == 0 {
                let (row, block_refs): (BlockRecord, &[u8]) = decode(&value)?;
                self.rows.push(SnapshotExportRow {
                    multihash: block_of(&name)?,
                    row,
                    block_refs: value.slice_ref(block_refs),
                });
            } else {
                self.records.push(PinRecord { name, value });
            }
        }
    }

    /// Returns the next output page if one is ready. A dump always ends with a `Records` page, even an empty one.
    fn complete_page(&mut self) -> Option<DumpPageContent> {
        let next = self.heads.keys().next().map(|((rank, _), _)| *rank);
        let is_full = is_full(self.rows.len() + self.records.len(), self.page_bytes);
        if let Some(state) = self.state.take() {
            Some(DumpPageContent::State(state))
        } else if !self.rows.is_empty() {
            (is_full || next != Some(0)).then(|| DumpPageContent::Rows(core::mem::take(&mut self.rows)))
        } else {
            let is_last = next.is_none() && !core::mem::replace(&mut self.has_ended, true);
            (is_full || is_last).then(|| DumpPageContent::Records(core::mem::take(&mut self.records)))
        }
    }
}

fn block_of(name: &[u8]) -> Result<Multihash, DecodeRecordError> {
    Multihash::from_bytes(name.get(1..).unwrap_or_default()).map_err(|source| DecodeRecordError::Key { source })
}

const fn is_full(records: usize, bytes: usize) -> bool {
    records >= LIST_LIMIT_MAX || bytes >= PAGE_BYTES_MAX
}

const NAMES_IN_MEMORY: usize = if cfg!(test) { 16 } else { 1 << 18 };
