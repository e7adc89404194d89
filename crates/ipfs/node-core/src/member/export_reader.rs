//! Reads a snapshot export chunk by chunk.
//!
//! A snapshot has one row per block, and a receiver requests the rows that follow a given multihash. That protocol
//! can't address pin records (the state of pins that are built in several steps), so each chunk includes a proportional
//! share of them: once a third of the rows has been sent, so has a third of the pin records. Pin records that don't fit
//! follow in further chunks, which are linked by marker rows.

use std::collections::VecDeque;

use blockraft_blocks::Multihash;
use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_catalog::{CatalogExport, PinRecord, ReadRowError};
use bytes::Bytes;

use crate::member::chunk_extras::SnapshotChunkExtras;
use crate::member::marker_row::marker;
use crate::member::snapshot::{chunk_of, clients_of};
use crate::payloads::{ChunkContinuation, SnapshotChunk};

/// Reads the chunks of one export, for one receiver.
#[derive(Debug)]
pub struct SnapshotExportReader<'a> {
    export: &'a CatalogExport<'a>,
    /// The total number of pin records in the export.
    records: u64,
    /// The end positions of the most recent chunks, kept because a receiver may request a lost chunk again.
    ends: VecDeque<ChunkBoundary>,
}

/// The position between two chunks.
#[derive(Clone, Debug, Default)]
struct ChunkBoundary {
    /// The multihash of the last row before the boundary.
    after: Option<Multihash>,
    /// The number of block rows before the boundary.
    rows: u64,
    /// The number of pin records before the boundary.
    records: u64,
    /// The name of the last pin record before the boundary.
    record: Option<Bytes>,
}

impl<'a> SnapshotExportReader<'a> {
    /// Creates a reader positioned at the start of the export.
    ///
    /// # Errors
    /// The table is damaged or can't be read.
    pub fn new(export: &'a CatalogExport<'a>) -> Result<Self, ReadRowError> {
        Ok(Self { export, records: export.pin_records()?, ends: VecDeque::new() })
    }

    /// Reads the chunk that starts after the multihash `after`; `None` if the reader no longer remembers that chunk
    /// boundary.
    ///
    /// Chunks are read in order, and the last ones may be read again.
    ///
    /// # Errors
    /// The table is damaged or can't be read.
    pub fn chunk(
        &mut self,
        after: Option<Multihash>,
        rows_max: usize,
        payload_bytes_max: u64,
    ) -> Result<Option<SnapshotChunk>, ReadRowError> {
        let begin = match after {
            _ if self.records == 0 => ChunkBoundary { after, ..ChunkBoundary::default() },
            None => ChunkBoundary::default(),
            Some(_) => match self.ends.iter().find(|end| end.after == after) {
                Some(end) => end.clone(),
                None => return Ok(None),
            },
        };
        let rows_left = self.export.manifest().state.blocks.saturating_sub(begin.rows).max(1);
        let records_left = self.records.saturating_sub(begin.records);
        let rows_max = match records_left {
            0 => rows_max,
            // Send fewer block rows if their proportional share of the pin records would exceed `RECORDS_MAX`.
            _ => rows_max.min(usize::try_from(RECORDS_MAX * rows_left / records_left).unwrap_or(rows_max)).max(1),
        };
        let mut chunk = chunk_of(after, self.export.rows(after, rows_max)?, payload_bytes_max);
        let ends_rows = chunk.rest == ChunkContinuation::Nothing;
        let rows = chunk.rows.len() as u64;
        let share = match records_left {
            all if ends_rows => all,
            left => left.min((u128::from(left) * u128::from(rows)).div_ceil(u128::from(rows_left)) as u64),
        };
        let (records, rest) = self.records(begin.record.clone(), share)?;
        let records_sent = begin.records + records.len() as u64;
        if ends_rows && rest == ChunkContinuation::More {
            chunk.rows.push(marker(records_sent));
            chunk.rest = ChunkContinuation::More;
        }
        if self.records > 0 {
            self.ends.retain(|end| end.after != chunk.rows.last().map(|row| row.named.name));
            self.ends.push_back(ChunkBoundary {
                after: chunk.rows.last().map(|row| row.named.name),
                rows: begin.rows + rows,
                records: records_sent,
                record: records.last().map(|record| record.name.clone()).or(begin.record),
            });
            self.ends.drain(..self.ends.len().saturating_sub(ENDS_MAX));
        }
        let clients = if chunk.rest == ChunkContinuation::Nothing { clients_of(self.export)? } else { Bytes::new() };
        chunk.clients = SnapshotChunkExtras { clients, records }.encode();
        Ok(Some(chunk))
    }

    /// Reads the `count` pin records that follow the record `after`. Returns fewer, with [`ChunkContinuation::More`],
    /// if they don't fit in one chunk.
    fn records(
        &self,
        mut after: Option<Bytes>,
        count: u64,
    ) -> Result<(Vec<PinRecord>, ChunkContinuation), ReadRowError> {
        let mut records = Vec::new();
        let mut bytes = 0;
        while (records.len() as u64) < count {
            if bytes >= RECORD_BYTES_MAX {
                return Ok((records, ChunkContinuation::More));
            }
            let left = count - records.len() as u64;
            let limit = usize::try_from(left).unwrap_or(LIST_LIMIT_MAX).min(LIST_LIMIT_MAX);
            let page = self.export.pins(after.as_deref(), limit)?;
            bytes += page.records.iter().map(|record| record.name.len() + record.value.len()).sum::<usize>();
            records.extend(page.records);
            after = page.next;
            if after.is_none() {
                break;
            }
        }
        Ok((records, ChunkContinuation::Nothing))
    }
}

/// The maximum number of pin records in a chunk that has more than one block row.
const RECORDS_MAX: u64 = 8_192;

/// Once a chunk has this many bytes of records, no further page of records is added. A page has the same limit, so a
/// chunk holds up to about twice as much.
const RECORD_BYTES_MAX: usize = blockraft_catalog::pin_records::PAGE_BYTES_MAX;

/// How many chunk boundaries the reader remembers. A receiver asks for one chunk at a time.
const ENDS_MAX: usize = 4;

#[cfg(test)]
mod tests;
