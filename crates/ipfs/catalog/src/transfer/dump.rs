//! A catalog as a sequence of pages, for backups.
//!
//! A dump contains the `CatalogState`, then the block records, then the records of pins, references and owners. Unlike
//! a snapshot, a dump omits cluster-specific state: members, sessions, open imports and the bucket.

use blockraft_blocks::Multihash;
use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_table::table::Table;
use blockraft_types::ChainDigest;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::dag::block_refs::SnapshotBlockRefs;
use crate::dag::node_id::DagNodeId;
use crate::lifetimes::records::CLOCKS;
use crate::owners::owner::Owner;
use crate::pins::gradual_pin::{GradualPin, PinPhase};
use crate::pins::label::Label;
use crate::pins::notes::Notes;
use crate::pins::pin::PinMode;
use crate::pins::pin_root::PinRoot;
use crate::references::reference::Reference;
use crate::references::reserved::{ReferenceRestorePolicy, ReservedReferenceKind};
use crate::storage::consistent_view::ReadRowError;
use crate::storage::keys::RecordKind;
use crate::storage::record::{DecodeRecordError, decode, encode};
use crate::storage::row::{BlockRecord, CatalogState};
use crate::transfer::pin_records::PinRecord;
use crate::transfer::snapshot::{
    CatalogExport, SnapshotExportRow, SnapshotImportError, SnapshotImporter, SnapshotManifest,
};

/// A page of a dump.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DumpPage(pub(crate) DumpPageContent);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DumpPageContent {
    State(CatalogState),
    Rows(Vec<SnapshotExportRow>),
    Records(Vec<PinRecord>),
    /// The keys of changed records, each with its new value, or `None` if it was removed. Only incremental dumps have
    /// such pages.
    Changes(Vec<(Bytes, Option<Bytes>)>),
}

/// The stored form of [`DumpPageContent`].
#[derive(Serialize, Deserialize)]
enum StoredPageContent<'a> {
    State(CatalogState),
    Rows(#[serde(borrow)] Vec<(Multihash, BlockRecord, &'a [u8])>),
    Records(#[serde(borrow)] Vec<(&'a [u8], &'a [u8])>),
    Changes(#[serde(borrow)] Vec<(&'a [u8], Option<&'a [u8]>)>),
}

/// A pin in a dump.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DumpedPin {
    /// The pin's root, with the CID version under which it was pinned.
    pub root: PinRoot,
    /// Whether the pin is direct or recursive.
    pub mode: PinMode,
    /// The name; empty without one.
    pub name: Label,
    /// The metadata.
    pub notes: Notes,
    /// The owner.
    pub owner: Option<Owner>,
    /// As [`GradualPin::created`].
    pub created: Option<u64>,
    /// As [`GradualPin::expires`].
    pub expires: Option<u64>,
}

/// Identifies the page of a dump that is read next.
enum DumpCursor {
    State,
    Rows(Option<Multihash>),
    Records(Option<Bytes>),
}

impl CatalogExport<'_> {
    /// The pages of the dump, in order. The sequence ends after the first error.
    pub fn dump(&self) -> impl Iterator<Item = Result<DumpPage, ReadRowError>> {
        let mut cursor = Some(DumpCursor::State);
        core::iter::from_fn(move || {
            let read = match cursor.take()? {
                DumpCursor::State => Ok((DumpPageContent::State(self.manifest().state), Some(DumpCursor::Rows(None)))),
                DumpCursor::Rows(after) => self.rows_without_locations(after, LIST_LIMIT_MAX).map(|page| {
                    let next =
                        if page.next.is_some() { DumpCursor::Rows(page.next) } else { DumpCursor::Records(None) };
                    (DumpPageContent::Rows(page.rows), Some(next))
                }),
                DumpCursor::Records(after) => self.pins(after.as_deref(), LIST_LIMIT_MAX).map(|mut page| {
                    // Dumps omit the tiered storage records. These sort after all other records, so end the dump at the
                    // first one.
                    let tier = page.records.iter().position(|record| *record.name == [RecordKind::Tier.name()]);
                    page.records.truncate(tier.unwrap_or(usize::MAX));
                    let next = page.next.filter(|_| tier.is_none());
                    (DumpPageContent::Records(page.records), next.map(|next| DumpCursor::Records(Some(next))))
                }),
            };
            Some(read.map(|(content, next)| {
                cursor = next;
                DumpPage(content)
            }))
        })
    }
}

impl DumpPage {
    /// Encodes the page in a format that every later release can read.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let stored = match &self.0 {
            DumpPageContent::State(state) => StoredPageContent::State(*state),
            DumpPageContent::Changes(all) => {
                StoredPageContent::Changes(all.iter().map(|(name, new)| (&**name, new.as_deref())).collect())
            }
            DumpPageContent::Rows(rows) => {
                StoredPageContent::Rows(rows.iter().map(|row| (row.multihash, row.row, &*row.block_refs)).collect())
            }
            DumpPageContent::Records(all) => {
                StoredPageContent::Records(all.iter().map(|record| (&*record.name, &*record.value)).collect())
            }
        };
        encode(&stored).into()
    }

    /// Reads the output of [`encode`](Self::encode).
    ///
    /// # Errors
    /// The bytes aren't a page, or were written by a newer release.
    pub fn decode(bytes: &Bytes) -> Result<Self, DecodeRecordError> {
        let row = |(multihash, row, block_refs)| SnapshotExportRow {
            multihash,
            row,
            block_refs: bytes.slice_ref(block_refs),
        };
        let record = |(name, value)| PinRecord { name: bytes.slice_ref(name), value: bytes.slice_ref(value) };
        Ok(Self(match decode(bytes)? {
            StoredPageContent::State(state) => DumpPageContent::State(state),
            StoredPageContent::Changes(all) => {
                let part = |part| bytes.slice_ref(part);
                DumpPageContent::Changes(all.into_iter().map(|(name, new)| (part(name), new.map(part))).collect())
            }
            StoredPageContent::Rows(rows) => DumpPageContent::Rows(rows.into_iter().map(row).collect()),
            StoredPageContent::Records(records) => DumpPageContent::Records(records.into_iter().map(record).collect()),
        }))
    }

    /// The dumped catalog's log position and totals; `None` except on the first page.
    #[must_use]
    pub const fn state(&self) -> Option<CatalogState> {
        if let DumpPageContent::State(state) = self.0 { Some(state) } else { None }
    }

    /// The block records on this page. They are sorted by multihash across the entire dump.
    #[must_use]
    pub fn rows(&self) -> &[SnapshotExportRow] {
        if let DumpPageContent::Rows(rows) = &self.0 { rows } else { &[] }
    }

    /// The complete pins on this page, without those of MFS and of denylists.
    ///
    /// # Errors
    /// A record is malformed, or of a newer release.
    pub fn pins(&self) -> Result<Vec<DumpedPin>, DecodeRecordError> {
        let mut pins = Vec::new();
        for row in self.rows().iter().filter(|row| !row.block_refs.is_empty()) {
            pins.extend(SnapshotBlockRefs::decode(&row.block_refs)?.block_refs.pins.into_iter().map(
                |(codec, mode)| DumpedPin {
                    root: PinRoot::any(DagNodeId { multihash: row.multihash, codec }),
                    mode,
                    name: Label::default(),
                    notes: Notes::default(),
                    owner: None,
                    created: None,
                    expires: None,
                },
            ));
        }
        for (_, value) in self.records(RecordKind::Pins) {
            let pin = GradualPin::decode(value)?;
            if pin.phase == PinPhase::Complete && !pin.is_internal() {
                let (root, GradualPin { mode, name, notes, owner, created, expires, .. }) =
                    (pin.root_with_cid_version(), pin);
                pins.push(DumpedPin { root, mode, name, notes, owner, created, expires });
            }
        }
        Ok(pins)
    }

    /// The references on this page, with their names.
    ///
    /// # Errors
    /// A record is malformed, or of a newer release.
    pub fn references(&self) -> Result<Vec<(String, Reference)>, DecodeRecordError> {
        let named = |(name, value)| Ok((String::from_utf8_lossy(name).into_owned(), decode(value)?));
        self.records(RecordKind::References).map(named).collect()
    }

    fn records(&self, kind: RecordKind) -> impl Iterator<Item = (&[u8], &[u8])> {
        let records = if let DumpPageContent::Records(records) = &self.0 { records.as_slice() } else { &[] };
        records.iter().filter_map(move |record| Some((record.name.strip_prefix(&[kind.name()])?, &*record.value)))
    }
}

/// Builds the first snapshot of a new cluster from a dump.
#[derive(Debug)]
pub struct DumpImporter<T: Table> {
    importer: SnapshotImporter<T>,
    state: Option<CatalogState>,
    has_all_rows: bool,
}

impl<T: Table> DumpImporter<T> {
    /// Wraps the snapshot importer of an empty catalog, one that has applied no entry.
    #[must_use]
    pub const fn new(importer: SnapshotImporter<T>) -> Self {
        Self { importer, state: None, has_all_rows: false }
    }

    /// Writes the next page.
    ///
    /// # Errors
    /// See [`SnapshotImportError`].
    pub fn put(&mut self, page: &DumpPage) -> Result<(), SnapshotImportError> {
        match &page.0 {
            DumpPageContent::State(state) => {
                self.state.replace(*state).map_or(Ok(()), |_| Err(SnapshotImportError::OutOfOrder))
            }
            DumpPageContent::Rows(rows) => self.importer.put(rows, false),
            DumpPageContent::Changes(_) => Err(SnapshotImportError::OutOfOrder),
            DumpPageContent::Records(records) => {
                if !core::mem::replace(&mut self.has_all_rows, true) {
                    self.importer.put(&[], true)?;
                }
                self.importer.put_pins(records)
            }
        }
    }

    /// Finishes the snapshot with the new cluster's chain digest `chain`, and removes the references whose names begin
    /// with one of `left_out`, or that are valid only in the old cluster. Returns the state to
    /// [install](crate::Catalog::install).
    ///
    /// The snapshot keeps the dump's log position, because the ages of blocks and the ids of pins are log indexes.
    ///
    /// # Errors
    /// Pages are missing; see [`SnapshotImportError`].
    pub fn seal(self, chain: ChainDigest, left_out: &[&str]) -> Result<CatalogState, SnapshotImportError> {
        let state = CatalogState { chain, ..self.state.ok_or(SnapshotImportError::OutOfOrder)? };
        self.importer.seal(&SnapshotManifest { state, membership: None })?;
        self.importer.remove_below(RecordKind::Ledger, &[CLOCKS])?;
        let remove = |prefix: &str| self.importer.remove_below(RecordKind::References, prefix.as_bytes());
        ReferenceRestorePolicy::Dropped.prefixes().try_for_each(remove)?;
        left_out.iter().copied().try_for_each(remove)?;
        Ok(state)
    }
}

/// The reference whose [record](crate::ReferenceTarget::record) is the time of the last backup, in seconds since 1970.
pub const LAST_BACKUP: &str = ReservedReferenceKind::LastBackup.prefix();
