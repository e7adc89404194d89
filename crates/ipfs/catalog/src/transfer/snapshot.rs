//! Snapshots of the catalog: export on one node, import on another.
//!
//! The catalog's table has two storage slots (key ranges). The active slot contains the current state. An incoming
//! snapshot is written to the other slot, in multihash order, while log entries are still applied to the first.
//! [`Catalog::install`](crate::Catalog::install) switches to the other slot in one batch, so that a crash leaves either
//! the old state or the new state, and never a mixture.

use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_blocks::Multihash;
use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_types::{LogIndex, Membership, Position, SessionId};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::callers::clients::Clients;
use crate::callers::imports::OpenImports;
use crate::callers::session::Session;
use crate::callers::sessions::Sessions;
use crate::dag::block_refs::{BlockRefs, SnapshotBlockRefs};
use crate::dag::node_id::DagNodeId;
use crate::pins::totals::TotalsRecord;
use crate::storage::consistent_view::{ReadRowError, cold_record_in, links_in, moment_of, rows_in, scan_block_refs};
use crate::storage::keys::{KeySpace, RecordKind};
use crate::storage::overlay::after_prefix;
use crate::storage::record::{DecodeRecordError, LoadError, decode, encode};
use crate::storage::row::{BlockRecord, CatalogState};
use crate::storage::shared::SharedCatalog;
use crate::storage::state_record::StateRecord;
use crate::tiering::snapshot_location;
use crate::tiering::tier::BucketTier;
use crate::transfer::pin_records::{PinRecord, PinRecordPage, ReceivedPinRecords};
use blockraft_table::table::{Change, FlushError, KeyRange, ReadError, Table, View, WriteBatch, WriteError};

/// The metadata of a snapshot: everything except the block records and [`Clients`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotManifest {
    /// The last log entry that the snapshot covers, its chain digest, and the catalog's block and byte totals.
    pub state: CatalogState,
    /// The membership as of the snapshot's last log entry, with the index of the entry that set it; `None` if the group
    /// still has its initial membership.
    pub membership: Option<(LogIndex, Membership)>,
}

/// One block's catalog record (a row), as exported in a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotExportRow {
    /// The block's multihash.
    pub multihash: Multihash,
    /// The block's catalog record.
    pub row: BlockRecord,
    /// The block's encoded [refs](SnapshotBlockRefs); empty if it has none. In a cluster with a bucket, the block's
    /// [location](crate::tiering::without_location) comes first.
    pub block_refs: Bytes,
}

/// One page of the block records in a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotExportPage {
    /// The block records, sorted by multihash.
    pub rows: Vec<SnapshotExportRow>,
    /// The cursor to pass as `after` to get the next page; `None` on the last page, which may be empty.
    pub next: Option<Multihash>,
}

/// A point-in-time view of the catalog, which can be read while further log entries are applied.
///
/// While a `CatalogExport` exists, the table can't reclaim the space of overwritten records, so drop it soon.
pub struct CatalogExport<'a> {
    pub(crate) view: Box<dyn View + 'a>,
    pub(crate) keys: KeySpace,
    manifest: SnapshotManifest,
    /// Whether the catalog has records of gradual pins, which a receiver must not miss.
    has_totals: bool,
    tier: Option<BucketTier>,
}

impl<'a> CatalogExport<'a> {
    pub(crate) fn new(view: Box<dyn View + 'a>, group: KeySpace) -> Result<Self, ReadRowError> {
        let (record, keys) = moment_of(view.as_ref(), group)?;
        let StateRecord { state, .. } = record.ok_or(ReadRowError::NoState)?;
        let membership = view.get(&keys.membership()).map_err(|source| ReadRowError::Table { source })?;
        let membership = membership.map(|record| decode(&record)).transpose();
        let membership = membership.map_err(|source| ReadRowError::State { source })?;
        let tier = cold_record_in(view.as_ref(), &keys.first(RecordKind::Tier))?;
        let has_totals = view.get(&keys.totals()).map_err(|source| ReadRowError::Table { source })?.is_some();
        Ok(Self { view, keys, manifest: SnapshotManifest { state, membership }, has_totals, tier })
    }

    /// The metadata of the snapshot.
    #[must_use]
    pub const fn manifest(&self) -> &SnapshotManifest {
        &self.manifest
    }

    /// Returns a page of block records (rows) in multihash order, starting after the multihash `after`.
    ///
    /// `limit` is clamped to 1 to [`LIST_LIMIT_MAX`]. A page ends early once its encoded block refs take
    /// [`PAGE_BLOCK_REFS_BYTES_MAX`], but has at least one row.
    ///
    /// # Errors
    /// The table is damaged or can't be read. A page is never short unless [`SnapshotExportPage::next`] says so.
    pub fn rows(&self, after: Option<Multihash>, limit: usize) -> Result<SnapshotExportPage, ReadRowError> {
        let mut page = self.rows_without_locations(after, limit)?;
        let Some(tier) = self.tier.as_ref().filter(|tier| tier.is_in_use()) else { return Ok(page) };
        page.rows.iter_mut().try_for_each(|row| self.add_location(tier, row))?;
        Ok(page)
    }

    pub(crate) fn rows_without_locations(
        &self,
        after: Option<Multihash>,
        limit: usize,
    ) -> Result<SnapshotExportPage, ReadRowError> {
        let limit = limit.clamp(1, LIST_LIMIT_MAX);
        let found = rows_in(self.view.as_ref(), self.keys, after, limit)?;
        let mut refs_records = match found.last() {
            Some((last, _)) => BTreeMap::from_iter(scan_block_refs(self.view.as_ref(), self.keys, after, last, limit)?),
            None => BTreeMap::new(),
        };
        let mut rows = Vec::with_capacity(found.len());
        let mut block_refs_bytes = 0;
        for &(multihash, row) in &found {
            let block_refs =
                refs_records.remove(&multihash).map(|block_refs| self.carried(multihash, block_refs)).transpose()?;
            let block_refs = block_refs.unwrap_or_default();
            block_refs_bytes += block_refs.len();
            if !rows.is_empty() && block_refs_bytes > PAGE_BLOCK_REFS_BYTES_MAX {
                break;
            }
            rows.push(SnapshotExportRow { multihash, row, block_refs });
        }
        // This is the last page if the scan found fewer than `limit` records and the byte limit cut none of them off.
        let is_last = rows.len() == found.len() && found.len() < limit;
        let next = rows.last().map(|row| row.multihash).filter(|_| !is_last);
        Ok(SnapshotExportPage { rows, next })
    }

    /// The sessions and imports at the moment of the export.
    ///
    /// Pass them to [`put_clients`](SnapshotImporter::put_clients).
    ///
    /// # Errors
    /// The table is damaged or can't be read.
    pub fn clients(&self) -> Result<Clients, ReadRowError> {
        let unloaded = |error| match error {
            LoadError::Table(source) => ReadRowError::Table { source },
            LoadError::Record(source) => ReadRowError::State { source },
        };
        let sessions = Sessions::load(self.view.as_ref(), self.keys).map_err(unloaded)?;
        Ok(Clients { sessions, imports: OpenImports::load(self.view.as_ref(), self.keys).map_err(unloaded)? })
    }

    /// The records of gradual pins, from the first record after the record named `after`.
    ///
    /// `limit` is clamped to 1 to [`LIST_LIMIT_MAX`]. A page ends early at
    /// [`PAGE_BYTES_MAX`](crate::pin_records::PAGE_BYTES_MAX). Pass all records to
    /// [`put_pins`](SnapshotImporter::put_pins). A catalog without gradual pins has no records.
    ///
    /// # Errors
    /// The table is damaged or can't be read, or `after` names no record.
    pub fn pins(&self, after: Option<&[u8]>, limit: usize) -> Result<PinRecordPage, ReadRowError> {
        PinRecordPage::read(self.view.as_ref(), self.keys, after, limit)
    }

    /// The number of [records of gradual pins](Self::pins).
    ///
    /// # Errors
    /// The table is damaged or can't be read.
    pub fn pin_records(&self) -> Result<u64, ReadRowError> {
        let record = TotalsRecord::load(self.view.as_ref(), self.keys).map_err(|error| match error {
            LoadError::Table(source) => ReadRowError::Table { source },
            LoadError::Record(source) => ReadRowError::Pin { source },
        })?;
        let of_bucket = self.tier.as_ref().map_or(0, |tier| tier.packs.saturating_add(1));
        Ok(record.map_or(0, |record| record.totals.sum().saturating_add(1)).saturating_add(of_bucket))
    }

    pub(crate) fn carried(&self, multihash: Multihash, block_refs: BlockRefs) -> Result<Bytes, ReadRowError> {
        let links = |&codec| {
            let links = links_in(self.view.as_ref(), self.keys, &DagNodeId { multihash, codec })?;
            links.ok_or(ReadRowError::BlockRefs { multihash, source: DecodeRecordError::BlockRefs })
        };
        let links = block_refs.linked.iter().map(links).collect::<Result<_, _>>()?;
        let carried = SnapshotBlockRefs { block_refs, links };
        Ok(if self.has_totals { carried.encode_with_gradual_pins() } else { carried.encode() })
    }
}

/// Rebuilds a snapshot in the inactive storage slot.
///
/// Use one importer at a time, from any thread.
///
/// The next importer replaces the rows of an interrupted import range by range. Until then the old rows still mark
/// their blocks as needed ([`CatalogReader::names_many`](crate::CatalogReader::names_many)), so that no payload has to
/// be fetched twice.
#[derive(Debug)]
pub struct SnapshotImporter<T: Table> {
    shared: Arc<SharedCatalog<T>>,
    group: KeySpace,
    /// The last multihash written. The next batch of block records must start after it.
    after: Option<Multihash>,
    blocks: u64,
    bytes: u64,
    /// The number of imported blocks that have a tiered storage location.
    locations: u64,
    state: SnapshotImportState,
    pins: GradualPinPresence,
    /// The pin records received so far, tagged with the `import` number that they belong to.
    received: (u64, ReceivedPinRecords),
    /// A counter that increases whenever the import restarts, so that pin records from the previous attempt are
    /// ignored.
    import: u64,
}

/// Whether the snapshot being imported is known to have gradual pins, and so can't be sealed without pin records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum GradualPinPresence {
    Unknown,
    Expected,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SnapshotImportState {
    Open,
    /// All of the snapshot's block records have been written.
    Complete,
}

/// Why a snapshot couldn't be rebuilt.
///
/// The current state is unchanged.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SnapshotImportError {
    /// The block records aren't in ascending multihash order, within the batch or after the previous batch.
    #[error("the catalog records of a snapshot are out of order")]
    OutOfOrder,
    /// The snapshot is incomplete, or its block records don't match the totals in the manifest.
    #[error("snapshot block count or sizes don't match: expected {expected} blocks, received {found}")]
    Totals {
        /// The number of blocks according to the snapshot's manifest.
        expected: u64,
        /// The number of block records that the importer has written.
        found: u64,
    },
    /// The sessions and imports can't be decoded.
    #[error("reading a snapshot's sessions and imports")]
    Clients {
        /// The reason.
        #[source]
        source: DecodeRecordError,
    },
    /// A gradual pin record can't be decoded, or is out of order.
    #[error("reading a snapshot's incremental pin records")]
    Pins {
        /// The reason.
        #[source]
        source: DecodeRecordError,
    },
    /// The snapshot has gradual pins, and some of their records are missing.
    #[error("the snapshot is missing incremental pin records")]
    PinTotals,
    /// A block's `BlockRefs` can't be decoded.
    #[error("reading a snapshot's link and pin records for block {multihash}")]
    BlockRefs {
        /// The block.
        multihash: Multihash,
        /// The reason.
        #[source]
        source: DecodeRecordError,
    },
    /// The table couldn't be read.
    #[error("looking up a snapshot's catalog records")]
    Read {
        /// The error of the table.
        #[source]
        source: ReadError,
    },
    /// The table couldn't be written. The member stops, as after any failed write.
    #[error("writing a snapshot's catalog records")]
    Write {
        /// The error of the table.
        #[source]
        source: WriteError,
    },
    /// The table couldn't be made durable. The member stops.
    #[error("flushing a snapshot's catalog records")]
    Flush {
        /// The error of the table.
        #[source]
        source: FlushError,
    },
}

impl<T: Table> SnapshotImporter<T> {
    pub(crate) fn new(shared: Arc<SharedCatalog<T>>, group: KeySpace) -> Self {
        let received = (0, ReceivedPinRecords::default());
        let state = SnapshotImportState::Open;
        let pins = GradualPinPresence::Unknown;
        Self { shared, group, after: None, blocks: 0, bytes: 0, locations: 0, state, pins, received, import: 0 }
    }

    /// Writes the snapshot's next batch of block records, and removes any records that an earlier import left in the
    /// same multihash range.
    ///
    /// `last` marks the end of the snapshot.
    ///
    /// # Errors
    /// See [`SnapshotImportError`].
    pub fn put(&mut self, rows: &[SnapshotExportRow], last: bool) -> Result<(), SnapshotImportError> {
        let mut names = self.after.iter().chain(rows.iter().map(|row| &row.multihash));
        let mut next = names.clone().skip(1);
        let in_order = names.all(|name| next.next().is_none_or(|next| name < next));
        if self.state == SnapshotImportState::Complete || !in_order {
            return Err(SnapshotImportError::OutOfOrder);
        }
        let keys = self.keys();
        let first =
            self.after.map_or_else(|| keys.first(RecordKind::Rows), |after| keys.behind(RecordKind::Rows, &after));
        let newest = rows.last().map(|row| row.multihash).or(self.after);
        let end = match newest {
            Some(newest) if !last => keys.behind(RecordKind::Rows, &newest),
            _ => keys.end(RecordKind::Rows),
        };
        let mut changes = vec![Change::RemoveRange { first, end }];
        if self.after.is_none() {
            self.received = (self.import, ReceivedPinRecords::default());
            // The first batch overwrites any snapshot sealed earlier in this slot. Remove its manifest so that it can't
            // be installed.
            changes.push(Change::Remove { key: self.group.next() });
            let others = RecordKind::ALL.into_iter().filter(|&kind| kind != RecordKind::Rows);
            changes.extend(others.map(|kind| Change::RemoveRange { first: keys.first(kind), end: keys.end(kind) }));
        }
        let mut locations = 0;
        for row in rows {
            changes.push(Change::Set { key: keys.row(&row.multihash), value: row.row.encode() });
            let multihash = row.multihash;
            let (location, block_refs) = snapshot_location::split(&row.block_refs)
                .map_err(|source| SnapshotImportError::BlockRefs { multihash, source })?;
            if let Some(location) = location {
                let length = row.row.length;
                let key = keys.location(&multihash);
                changes.push(Change::Set { key, value: encode(&location) });
                changes.push(Change::Set { key: location.of(multihash, length).key(keys), value: encode(&length) });
                locations += 1;
            }
            put_block_refs(multihash, block_refs, keys, &mut changes)?;
        }
        self.write(changes)?;
        if rows.iter().any(|row| SnapshotBlockRefs::is_with_gradual_pins(&row.block_refs)) {
            self.pins = GradualPinPresence::Expected;
        }
        self.after = newest;
        self.locations += locations;
        self.blocks += rows.len() as u64;
        self.bytes += rows.iter().map(|row| u64::from(row.row.length)).sum::<u64>();
        if last {
            self.state = SnapshotImportState::Complete;
        }
        Ok(())
    }

    /// Writes the sessions and imports, after the first call of [`put`](Self::put).
    ///
    /// Without this call the snapshot has neither.
    ///
    /// # Errors
    /// [`SnapshotImportError::Write`].
    pub fn put_clients(&self, clients: &Clients) -> Result<(), SnapshotImportError> {
        let keys = self.keys();
        let set =
            |(id, session): (&SessionId, &Session)| Change::Set { key: keys.session(id), value: session.encode() };
        self.write(clients.sessions.iter().map(set).chain(clients.imports.changes(keys)).collect())
    }

    /// Writes the next [records of gradual pins](CatalogExport::pins), after the first call of [`put`](Self::put) with rows.
    ///
    /// Without these records, no snapshot with gradual pins can be [sealed](Self::seal).
    ///
    /// # Errors
    /// [`SnapshotImportError::Pins`] if the records are malformed or out of order: the snapshot can't be sealed any more. See
    /// [`SnapshotImportError`].
    pub fn put_pins(&mut self, records: &[PinRecord]) -> Result<(), SnapshotImportError> {
        if self.received.0 != self.import {
            self.received = (self.import, ReceivedPinRecords::default());
        }
        let keys = self.keys();
        let changes = self.received.1.take(keys, records).map_err(|source| {
            self.pins = GradualPinPresence::Expected;
            SnapshotImportError::Pins { source }
        })?;
        self.write(changes)
    }

    /// Records the manifest of the snapshot and makes all rows durable, so that the snapshot can be installed.
    ///
    /// # Errors
    /// [`SnapshotImportError::Totals`] if the snapshot is incomplete; see [`SnapshotImportError`].
    pub fn seal(&self, manifest: &SnapshotManifest) -> Result<(), SnapshotImportError> {
        let CatalogState { blocks, bytes, .. } = manifest.state;
        if self.state == SnapshotImportState::Open || (self.blocks, self.bytes) != (blocks, bytes) {
            return Err(SnapshotImportError::Totals { expected: blocks, found: self.blocks });
        }
        let received = (self.received.0 == self.import).then_some(&self.received.1);
        let has_locations = received.map_or(0, ReceivedPinRecords::locations) == self.locations;
        let is_whole = has_locations && received.is_none_or(ReceivedPinRecords::is_whole);
        if !is_whole || self.pins == GradualPinPresence::Expected && received.is_none_or(ReceivedPinRecords::is_empty) {
            return Err(SnapshotImportError::PinTotals);
        }
        self.write(vec![Change::Set { key: self.group.next(), value: encode(manifest) }])?;
        self.shared.table().flush().map_err(|source| {
            self.shared.fail_flushes();
            SnapshotImportError::Flush { source }
        })
    }

    /// Empties the inactive storage slot, after an abandoned import or after an installation.
    ///
    /// Returns whether the slot had any content.
    ///
    /// # Errors
    /// See [`SnapshotImportError`].
    pub fn clear(&mut self) -> Result<bool, SnapshotImportError> {
        let keys = self.keys();
        self.restart();
        let ranges = RecordKind::ALL.map(|kind| (keys.first(kind), keys.end(kind)));
        let mut found = false;
        for (first, end) in &ranges {
            let pairs = self.shared.table().view().scan(KeyRange { first, end }, 1);
            found |= !pairs.map_err(|source| SnapshotImportError::Read { source })?.is_empty();
        }
        if found {
            let removals = ranges.into_iter().map(|(first, end)| Change::RemoveRange { first, end });
            self.write([Change::Remove { key: self.group.next() }].into_iter().chain(removals).collect())?;
        }
        Ok(found)
    }

    /// Removes the records of `kind` whose keys begin with `prefix` from a sealed snapshot, and reduces the snapshot's
    /// total for that kind.
    pub(crate) fn remove_below(&self, kind: RecordKind, prefix: &[u8]) -> Result<(), SnapshotImportError> {
        let keys = self.keys();
        let first = [&keys.first(kind), prefix].concat();
        let end = after_prefix(first.clone());
        let unread = |source| SnapshotImportError::Read { source };
        loop {
            let view = self.shared.table().view();
            let found = view.scan(KeyRange { first: &first, end: &end }, LIST_LIMIT_MAX).map_err(unread)?;
            let Some(totals) = view.get(&keys.totals()).map_err(unread)?.filter(|_| !found.is_empty()) else {
                return Ok(());
            };
            drop(view);
            let mut record = TotalsRecord::decode(&totals).map_err(|source| SnapshotImportError::Pins { source })?;
            let total = record.totals.of(kind).ok_or(SnapshotImportError::PinTotals)?;
            *total = total.checked_sub(found.len() as u64).ok_or(SnapshotImportError::PinTotals)?;
            let removals = found.into_iter().map(|(key, _)| Change::Remove { key });
            self.write(removals.chain([Change::Set { key: keys.totals(), value: record.encode() }]).collect())?;
        }
    }

    /// Resets the importer's progress, so that it can import another snapshot from the beginning.
    pub const fn restart(&mut self) {
        self.after = None;
        self.blocks = 0;
        self.bytes = 0;
        self.state = SnapshotImportState::Open;
        (self.locations, self.pins, self.import) = (0, GradualPinPresence::Unknown, self.import + 1);
    }

    fn keys(&self) -> KeySpace {
        self.group.in_slot(self.shared.slot().other())
    }

    fn write(&self, changes: Vec<Change>) -> Result<(), SnapshotImportError> {
        self.shared.table().write(WriteBatch { changes }).map_err(|source| {
            // After a failed write, it is unknown which writes a flush would make durable, so make all later flushes
            // fail.
            self.shared.fail_flushes();
            SnapshotImportError::Write { source }
        })
    }
}

/// Why a snapshot wasn't installed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SnapshotInstallError {
    /// The inactive storage slot has no complete snapshot, or its snapshot ends at a different log entry.
    #[error("this node has no complete snapshot at entry {index}")]
    Absent {
        /// The index of the log entry at which the snapshot was expected to end.
        index: LogIndex,
    },
    /// The catalog has already applied the last entry of the snapshot: installing it would roll the catalog back.
    #[error("the snapshot at log entry {found} is not newer than the last applied entry, {applied}")]
    Backward {
        /// The last entry that the snapshot covers.
        found: Position,
        /// The last applied entry.
        applied: Position,
    },
    /// The table couldn't be read.
    #[error("reading a snapshot")]
    Read {
        /// The error of the table.
        #[source]
        source: ReadError,
    },
    /// The write that switches to the snapshot's storage slot failed. After a restart, the catalog may have either the
    /// old or the new state.
    #[error("switching to a snapshot")]
    Write {
        /// The error of the table.
        #[source]
        source: WriteError,
    },
    /// The switch to the snapshot's storage slot couldn't be flushed. After a restart, the catalog may have either the
    /// old or the new state.
    #[error("making a snapshot durable")]
    Flush {
        /// The error of the table.
        #[source]
        source: FlushError,
    },
    /// A session or an import in the snapshot can't be decoded.
    #[error("reading the sessions and imports of a snapshot")]
    Clients {
        /// The reason.
        #[source]
        source: DecodeRecordError,
    },
    /// The catalog has stopped because an earlier write or flush failed.
    #[error("the catalog stopped after a failed write or flush")]
    Stopped,
}

/// Appends to `changes` the writes that store a block's `BlockRefs` and its links.
fn put_block_refs(
    multihash: Multihash,
    block_refs: &[u8],
    keys: KeySpace,
    changes: &mut Vec<Change>,
) -> Result<(), SnapshotImportError> {
    if block_refs.is_empty() {
        return Ok(());
    }
    let carried =
        SnapshotBlockRefs::decode(block_refs).map_err(|source| SnapshotImportError::BlockRefs { multihash, source })?;
    changes.push(Change::Set { key: keys.block_refs(&multihash), value: carried.block_refs.encode() });
    for (&codec, links) in carried.block_refs.linked.iter().zip(&carried.links) {
        changes.push(Change::Set { key: keys.links(&DagNodeId { multihash, codec }), value: links.encode() });
    }
    Ok(())
}

/// The maximum total size of the encoded block refs in one page, in bytes.
///
/// A single block's refs may take up to 16 MiB. A block that exceeds this limit gets a page to itself.
pub(crate) const PAGE_BLOCK_REFS_BYTES_MAX: usize = 512 * 1024;

impl core::fmt::Debug for CatalogExport<'_> {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("CatalogExport").field("manifest", &self.manifest).finish_non_exhaustive()
    }
}
