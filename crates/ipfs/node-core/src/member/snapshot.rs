//! Conversion of snapshots between the catalog, the data plane and the wire.

use std::sync::Arc;

use blockraft_blocks::Multihash;
use blockraft_catalog::record::DecodeRecordError;
use blockraft_catalog::tiering::{is_left_in_bucket, without_location};
use blockraft_catalog::{
    BlockRecord, CatalogExport, Clients, ReadRowError, SnapshotBlockRefs, SnapshotExportPage, SnapshotExportRow,
    SnapshotImportError, SnapshotImporter, SnapshotManifest as CatalogManifest, Table,
};
use blockraft_protocol::snapshot::{DecodeRowsError, SnapshotRow, decode_rows};
use blockraft_types::{LogIndex, Membership};
use bytes::Bytes;
use thiserror::Error;
use tracing::warn;

use crate::member::chunk_extras::SnapshotChunkExtras;
use crate::member::marker_row::{is_marker, names_marker};
use crate::payloads::{
    BlockDescriptor, ChunkContinuation, ExchangeInput, ManifestRow, SnapshotChunk, SnapshotManifest,
    SnapshotSealOutcome,
};

/// Builds a snapshot chunk from as many leading rows of `page` as `payload_bytes_max` allows.
///
/// `page` begins after the multihash `after`.
#[must_use]
pub(crate) fn chunk_of(after: Option<Multihash>, page: SnapshotExportPage, payload_bytes_max: u64) -> SnapshotChunk {
    let mut payload_bytes = 0_u64;
    let found = page.rows.len();
    let fits = |row: &SnapshotExportRow| {
        let has_space = payload_bytes < payload_bytes_max;
        payload_bytes += if is_left_in_bucket(&row.block_refs) { 0 } else { u64::from(row.row.length) };
        has_space
    };
    let rows: Vec<ManifestRow> = page.rows.into_iter().take_while(fits).map(manifest_row).collect();
    let is_last = page.next.is_none() && rows.len() == found;
    SnapshotChunk {
        after,
        rows,
        rest: if is_last { ChunkContinuation::Nothing } else { ChunkContinuation::More },
        clients: Bytes::new(),
    }
}

/// The encoded sessions and imports of clients, which travel with the last chunk.
///
/// # Errors
/// The table is damaged or can't be read.
pub(crate) fn clients_of(held: &CatalogExport<'_>) -> Result<Bytes, ReadRowError> {
    held.clients().map(|clients| if clients.is_empty() { Bytes::new() } else { clients.encode().into() })
}

/// Returns the rows of `chunk` that describe real blocks, skipping marker rows, which only mark a position among the
/// pin records.
pub(crate) fn block_rows(chunk: &SnapshotChunk) -> impl Iterator<Item = &ManifestRow> {
    chunk.rows.iter().filter(|row| !is_marker(row))
}

/// A request of the data plane about the snapshot that is being imported.
#[derive(Debug)]
pub enum SnapshotImportJob {
    /// Write a chunk of the snapshot to the catalog's inactive slot.
    Import(SnapshotChunk),
    /// Check the imported snapshot against its manifest, and make it durable.
    Seal(SnapshotManifest),
    /// Empty the catalog's inactive slot, which holds an imported snapshot or the state that one replaced.
    Clear,
}

/// Carries out a job and returns the input for the data plane.
///
/// Blocks the thread.
///
/// # Errors
/// Every error stops the member: the content of the catalog's inactive slot is unknown.
pub fn perform<P>(
    importer: &mut SnapshotImporter<Arc<dyn Table>>,
    job: SnapshotImportJob,
) -> Result<Option<ExchangeInput<P>>, SnapshotImportError> {
    match job {
        SnapshotImportJob::Import(chunk) => import(importer, &chunk).map(|()| Some(ExchangeInput::ChunkImported)),
        SnapshotImportJob::Seal(manifest) => seal(importer, manifest).map(Some),
        SnapshotImportJob::Clear => importer.clear().map(|had| had.then_some(ExchangeInput::ImportCleared)),
    }
}

fn import(importer: &mut SnapshotImporter<Arc<dyn Table>>, chunk: &SnapshotChunk) -> Result<(), SnapshotImportError> {
    if chunk.after.is_none() {
        importer.restart();
    }
    // A chunk that follows a marker row has no blocks, only the remaining pin records.
    if !chunk.after.is_some_and(names_marker) {
        let rows: Vec<SnapshotExportRow> = block_rows(chunk).map(export_row).collect();
        importer.put(&rows, chunk.rest == ChunkContinuation::Nothing || chunk.rows.last().is_some_and(is_marker))?;
    }
    let SnapshotChunkExtras { clients, records } =
        SnapshotChunkExtras::decode(&chunk.clients).map_err(|source| SnapshotImportError::Clients { source })?;
    if !records.is_empty() {
        match importer.put_pins(&records) {
            // The peer sent invalid pin records. Only log that: sealing the snapshot will fail, and the data plane then
            // requests another.
            Err(error @ SnapshotImportError::Pins { .. }) => {
                warn!(error = &error as &dyn std::error::Error, "refused_pin_records");
            }
            written => written?,
        }
    }
    if clients.is_empty() {
        return Ok(());
    }
    importer.put_clients(&Clients::decode(&clients).map_err(|source| SnapshotImportError::Clients { source })?)
}

fn seal<P>(
    importer: &SnapshotImporter<Arc<dyn Table>>,
    manifest: SnapshotManifest,
) -> Result<ExchangeInput<P>, SnapshotImportError> {
    let SnapshotManifest { position, chain, blocks, bytes, membership, membership_index } = manifest;
    let state = blockraft_catalog::CatalogState { position, chain, blocks, bytes };
    let membership = (membership_index > LogIndex::ZERO).then_some((membership_index, membership));
    let outcome = match importer.seal(&CatalogManifest { state, membership }) {
        Ok(()) => SnapshotSealOutcome::Whole,
        Err(error @ (SnapshotImportError::Totals { .. } | SnapshotImportError::PinTotals)) => {
            warn!(error = &error as &dyn std::error::Error, "refused_snapshot");
            SnapshotSealOutcome::Broken
        }
        Err(error) => return Err(error),
    };
    Ok(ExchangeInput::ImportSealed { outcome })
}

/// Converts a manifest for the data plane.
///
/// `genesis` is in force until a configuration is committed.
#[must_use]
pub fn manifest_of(manifest: &CatalogManifest, genesis: &Membership) -> SnapshotManifest {
    let blockraft_catalog::CatalogState { position, chain, blocks, bytes } = manifest.state;
    let (membership_index, membership) =
        manifest.membership.clone().unwrap_or_else(|| (LogIndex::ZERO, genesis.clone()));
    SnapshotManifest { position, chain, blocks, bytes, membership, membership_index }
}

fn manifest_row(SnapshotExportRow { multihash, row, block_refs }: SnapshotExportRow) -> ManifestRow {
    ManifestRow { named: BlockDescriptor { name: multihash, length: row.length }, created: row.created, block_refs }
}

fn export_row(ManifestRow { named, created, block_refs }: &ManifestRow) -> SnapshotExportRow {
    let row = BlockRecord { length: named.length, created: *created };
    SnapshotExportRow { multihash: named.name, row, block_refs: block_refs.clone() }
}

/// Converts a snapshot's block record to its wire format.
#[must_use]
pub fn sent_row(ManifestRow { named, created, block_refs }: &ManifestRow) -> SnapshotRow {
    SnapshotRow { multihash: named.name, length: named.length, created: *created, block_refs: block_refs.clone() }
}

/// Why received bytes aren't a valid chunk.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SnapshotChunkError {
    /// The chunk's block records can't be decoded.
    #[error("reading the catalog records of a snapshot chunk")]
    Rows(#[from] DecodeRowsError),
    /// The chunk's sessions or imports, or a block's links and pins, can't be decoded.
    #[error("reading a snapshot chunk's links, pins, sessions or imports")]
    Record(#[from] DecodeRecordError),
}

/// Decodes a received chunk: `body` holds the block records that directly follow the multihash `after`.
///
/// # Errors
/// The bytes are not a valid chunk.
pub fn received_chunk(
    after: Option<Multihash>,
    rest: ChunkContinuation,
    body: &Bytes,
) -> Result<SnapshotChunk, SnapshotChunkError> {
    let (rows, clients) = decode_rows(body)?;
    SnapshotChunkExtras::decode(&clients)?;
    let chunk = SnapshotChunk { after, rows: rows.into_iter().map(received_row).collect(), rest, clients };
    for row in block_rows(&chunk) {
        Some(without_location(&row.block_refs)?)
            .filter(|block_refs| !block_refs.is_empty())
            .map(SnapshotBlockRefs::decode)
            .transpose()?;
    }
    Ok(chunk)
}

/// Converts a snapshot's block record from its wire format.
fn received_row(SnapshotRow { multihash, length, created, block_refs }: SnapshotRow) -> ManifestRow {
    ManifestRow { named: BlockDescriptor { name: multihash, length }, created, block_refs }
}
