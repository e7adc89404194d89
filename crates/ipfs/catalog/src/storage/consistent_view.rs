//! Reads the catalog's state and records from one consistent view of the table.

use blockraft_blocks::Multihash;
use serde::de::DeserializeOwned;
use thiserror::Error;

use crate::dag::block_refs::BlockRefs;
use crate::dag::links::DagLinks;
use crate::dag::node_id::DagNodeId;
use crate::dag::walk::{LinkLookup, MissingDagNodePart};
use crate::pins::gradual_pin::GradualPin;
use crate::pins::pin_id::PinId;
use crate::storage::keys::{KeySpace, RecordKind};
use crate::storage::record::{DecodeRecordError, decode};
use crate::storage::row::{BlockRecord, StorageSlot};
use crate::storage::state_record::StateRecord;
use blockraft_table::table::{KeyRange, Pair, ReadError, View};

/// Why a catalog record could not be read.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ReadRowError {
    /// A block's record is damaged.
    #[error("the catalog record of block {multihash} is damaged")]
    Row {
        /// The block.
        multihash: Multihash,
        /// The reason.
        #[source]
        source: DecodeRecordError,
    },
    /// The record of a block's links or pins is damaged.
    #[error("the links or pins of block {multihash} are damaged")]
    BlockRefs {
        /// The block.
        multihash: Multihash,
        /// The reason.
        #[source]
        source: DecodeRecordError,
    },
    /// The key of a `BlockRecord` or a `BlockRefs` record contains no valid multihash.
    #[error("a key in the catalog's table is damaged")]
    Key {
        /// The reason.
        #[source]
        source: DecodeRecordError,
    },
    /// The catalog hasn't applied any log entry yet.
    #[error("the catalog has no state yet")]
    NoState,
    /// The state record is damaged.
    #[error("the catalog's state is damaged")]
    State {
        /// The reason.
        #[source]
        source: DecodeRecordError,
    },
    /// The record of a gradual pin is damaged.
    #[error("a catalog record of an incremental pin is damaged")]
    Pin {
        /// The reason.
        #[source]
        source: DecodeRecordError,
    },
    /// A tiered storage record is damaged.
    #[error("a catalog record about the bucket is damaged")]
    Bucket {
        /// The reason.
        #[source]
        source: DecodeRecordError,
    },
    /// The table couldn't be read.
    #[error("reading a row")]
    Table {
        /// The error of the table.
        #[source]
        source: ReadError,
    },
}

/// Reads the catalog's state record from `view`, if it exists yet. Also returns the key space of the active storage
/// slot.
pub(crate) fn moment_of(view: &dyn View, group: KeySpace) -> Result<(Option<StateRecord>, KeySpace), ReadRowError> {
    let record = view.get(&group.state()).map_err(|source| ReadRowError::Table { source })?;
    let record = record.map(|record| StateRecord::decode(&record)).transpose();
    let record = record.map_err(|source| ReadRowError::State { source })?;
    Ok((record, group.in_slot(record.map_or(StorageSlot::First, |record| record.slot))))
}

/// Reads up to `limit` block records whose multihashes sort after `after`.
pub(crate) fn rows_in(
    view: &dyn View,
    keys: KeySpace,
    after: Option<Multihash>,
    limit: usize,
) -> Result<Vec<(Multihash, BlockRecord)>, ReadRowError> {
    let first = after.map_or_else(|| keys.first(RecordKind::Rows), |after| keys.behind(RecordKind::Rows, &after));
    let range = KeyRange { first: &first, end: &keys.end(RecordKind::Rows) };
    let pairs = view.scan(range, limit).map_err(|source| ReadRowError::Table { source })?;
    let row = |(key, record): Pair| {
        let multihash = keys.multihash(RecordKind::Rows, &key).map_err(|source| ReadRowError::Key { source })?;
        let row = BlockRecord::decode(&record).map_err(|source| ReadRowError::Row { multihash, source })?;
        Ok((multihash, row))
    };
    pairs.into_iter().map(row).collect()
}

pub(crate) fn row_in(
    view: &dyn View,
    keys: KeySpace,
    multihash: &Multihash,
) -> Result<Option<BlockRecord>, ReadRowError> {
    let record = view.get(&keys.row(multihash)).map_err(|source| ReadRowError::Table { source })?;
    decode_row(multihash, record)
}

/// Reads the records of several blocks; the batched form of [`row_in`].
pub(crate) fn rows_of(
    view: &dyn View,
    keys: KeySpace,
    multihashes: &[Multihash],
) -> Result<Vec<Option<BlockRecord>>, ReadRowError> {
    // Fast path: most reads are for a single block, which doesn't need the key lists allocated below.
    if let [multihash] = multihashes {
        return Ok(vec![row_in(view, keys, multihash)?]);
    }
    let keys = keys.rows(multihashes);
    let records = view.get_many(&keys.as_slices()).map_err(|source| ReadRowError::Table { source })?;
    let mut rows = Vec::with_capacity(records.len());
    for (multihash, record) in multihashes.iter().zip(records) {
        rows.push(decode_row(multihash, record)?);
    }
    Ok(rows)
}

fn decode_row(multihash: &Multihash, record: Option<Vec<u8>>) -> Result<Option<BlockRecord>, ReadRowError> {
    let row = record.map(|record| BlockRecord::decode(&record)).transpose();
    row.map_err(|source| ReadRowError::Row { multihash: *multihash, source })
}

/// Reads up to `limit` `BlockRefs` records whose multihashes sort after `after`, up to and including `last` if given.
pub(crate) fn scan_block_refs<'a>(
    view: &dyn View,
    keys: KeySpace,
    after: Option<Multihash>,
    last: impl Into<Option<&'a Multihash>>,
    limit: usize,
) -> Result<Vec<(Multihash, BlockRefs)>, ReadRowError> {
    let first =
        after.map_or_else(|| keys.first(RecordKind::BlockRefs), |after| keys.behind(RecordKind::BlockRefs, &after));
    let end =
        last.into().map_or_else(|| keys.end(RecordKind::BlockRefs), |last| keys.behind(RecordKind::BlockRefs, last));
    let range = KeyRange { first: &first, end: &end };
    let pairs = view.scan(range, limit).map_err(|source| ReadRowError::Table { source })?;
    let block_refs = |(key, record): Pair| {
        let multihash = keys.multihash(RecordKind::BlockRefs, &key).map_err(|source| ReadRowError::Key { source })?;
        let block_refs = BlockRefs::decode(&record).map_err(|source| ReadRowError::BlockRefs { multihash, source })?;
        Ok((multihash, block_refs))
    };
    pairs.into_iter().map(block_refs).collect()
}

pub(crate) fn block_refs_in(
    view: &dyn View,
    keys: KeySpace,
    multihash: &Multihash,
) -> Result<Option<BlockRefs>, ReadRowError> {
    let record = view.get(&keys.block_refs(multihash)).map_err(|source| ReadRowError::Table { source })?;
    let block_refs = record.map(|record| BlockRefs::decode(&record)).transpose();
    block_refs.map_err(|source| ReadRowError::BlockRefs { multihash: *multihash, source })
}

/// The recorded links of a DAG node.
pub(crate) fn links_in(
    view: &dyn View,
    keys: KeySpace,
    dag_node: &DagNodeId,
) -> Result<Option<DagLinks>, ReadRowError> {
    let record = view.get(&keys.links(dag_node)).map_err(|source| ReadRowError::Table { source })?;
    let links = record.map(|record| DagLinks::decode(&record)).transpose();
    links.map_err(|source| ReadRowError::BlockRefs { multihash: dag_node.multihash, source })
}

/// Reads the `BlockRefs` of several blocks; the batched form of [`block_refs_in`].
pub(crate) fn block_refs_of(
    view: &dyn View,
    keys: KeySpace,
    multihashes: &[Multihash],
) -> Result<Vec<Option<BlockRefs>>, ReadRowError> {
    let decode = |&multihash: &_, record: &_| {
        BlockRefs::decode(record).map_err(|source| ReadRowError::BlockRefs { multihash, source })
    };
    records_of(view, multihashes, |multihash| keys.block_refs(multihash), decode)
}

/// Reads the links of several DAG nodes; the batched form of [`links_in`].
pub(crate) fn links_of(
    view: &dyn View,
    keys: KeySpace,
    dag_nodes: &[DagNodeId],
) -> Result<Vec<Option<DagLinks>>, ReadRowError> {
    let decode = |&DagNodeId { multihash, .. }: &_, record: &_| {
        DagLinks::decode(record).map_err(|source| ReadRowError::BlockRefs { multihash, source })
    };
    records_of(view, dag_nodes, |dag_node| keys.links(dag_node), decode)
}

/// Reads and decodes one record for each item of `names`, in a single batched lookup.
pub(crate) fn records_of<N, R>(
    view: &dyn View,
    names: &[N],
    key_of: impl Fn(&N) -> Vec<u8>,
    decode: impl Fn(&N, &[u8]) -> Result<R, ReadRowError>,
) -> Result<Vec<Option<R>>, ReadRowError> {
    let keys: Vec<_> = names.iter().map(key_of).collect();
    let keys: Vec<_> = keys.iter().map(Vec::as_slice).collect();
    let records = view.get_many(&keys).map_err(|source| ReadRowError::Table { source })?;
    names.iter().zip(records).map(|(name, record)| record.map(|record| decode(name, &record)).transpose()).collect()
}

/// Reads the links of a DAG node, or reports whether its block or its links are missing.
pub(crate) fn link_lookup_in(
    view: &dyn View,
    keys: KeySpace,
    dag_node: &DagNodeId,
) -> Result<LinkLookup, ReadRowError> {
    if row_in(view, keys, &dag_node.multihash)?.is_none() {
        return Ok(LinkLookup::Lacks(MissingDagNodePart::Block));
    }
    if dag_node.is_raw() {
        return Ok(LinkLookup::Known(DagLinks::default()));
    }
    Ok(links_in(view, keys, dag_node)?.map_or(LinkLookup::Lacks(MissingDagNodePart::Links), LinkLookup::Known))
}

pub(crate) fn scan(view: &dyn View, first: &[u8], end: &[u8], limit: usize) -> Result<Vec<Pair>, ReadRowError> {
    view.scan(KeyRange { first, end }, limit).map_err(|source| ReadRowError::Table { source })
}

pub(crate) fn record_in<R: DeserializeOwned>(view: &dyn View, key: &[u8]) -> Result<Option<R>, ReadRowError> {
    let record = view.get(key).map_err(|source| ReadRowError::Table { source })?;
    record.map(|record| decode(&record)).transpose().map_err(|source| ReadRowError::Pin { source })
}

/// Like [`record_in`], but reports a decoding failure as a damaged tiered storage record.
pub(crate) fn cold_record_in<R: DeserializeOwned>(view: &dyn View, key: &[u8]) -> Result<Option<R>, ReadRowError> {
    let record = view.get(key).map_err(|source| ReadRowError::Table { source })?;
    record.map(|record| decode(&record)).transpose().map_err(|source| ReadRowError::Bucket { source })
}

pub(crate) fn pin_in(view: &dyn View, keys: KeySpace, id: &PinId) -> Result<Option<GradualPin>, ReadRowError> {
    let record = view.get(&keys.pin(id)).map_err(|source| ReadRowError::Table { source })?;
    record.map(|record| GradualPin::decode(&record)).transpose().map_err(|source| ReadRowError::Pin { source })
}
