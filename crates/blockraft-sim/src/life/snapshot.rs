//! Takes the place of the tasks that send and assemble snapshots.

use blockraft_blocks::Multihash;
use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_catalog::{Export, ExportPage};
use blockraft_exchange::message::BulkHeader;
use blockraft_exchange::ticket::ExportTicket;
use blockraft_exchange::{Chunk, Input, Manifest, Rest};
use blockraft_member::export_reader::ExportReader;
use blockraft_member::snapshot::{self, Job};
use blockraft_types::{BodyDigest, LogIndex, NodeId, RemoteTicket};
use blockraft_wire::snapshot::{SnapshotRow, encode_rows};
use bytes::Bytes;

use crate::fault::Fault;
use crate::happening::Frame;
use crate::law::Law;
use crate::life::Life;
use crate::stage::Stage;

impl Life {
    /// Holds the whole state still at once, because simulated states are small.
    pub(super) fn open_export(&mut self, stage: &mut Stage, export: ExportTicket) {
        let manifest = self.still(export);
        self.gate(stage, Input::ExportReady { export, manifest });
    }

    fn still(&mut self, export: ExportTicket) -> Option<Manifest> {
        let held = self.rows.export().ok()?;
        let (mut rows, mut after) = (Vec::new(), None);
        loop {
            let page = held.rows(after, LIST_LIMIT_MAX).ok()?;
            rows.extend(page.rows);
            after = page.next;
            if after.is_none() {
                break;
            }
        }
        let manifest = snapshot::manifest_of(held.manifest(), &self.genesis);
        let clients = last_extras(&held)?;
        drop(held);
        self.exports.insert(export, (rows, clients));
        Some(manifest)
    }

    pub(super) fn send_chunk(
        &mut self,
        stage: &mut Stage,
        to: NodeId,
        (export, remote): (ExportTicket, RemoteTicket),
        after: Option<Multihash>,
        (rows_max, payload_bytes_max): (usize, u64),
    ) {
        if let (Some((all, clients)), Some(to)) = (self.exports.get(&export), stage.place(to)) {
            let behind = all.iter().filter(|row| after.is_none_or(|after| after < row.multihash)).cloned();
            let rows: Vec<_> = behind.take(rows_max).collect();
            let next = rows.last().map(|last| last.multihash).filter(|_| rows.len() == rows_max);
            let page = ExportPage { rows, next };
            let Chunk { rows, rest, .. } = snapshot::chunk_of(after, page, payload_bytes_max);
            let rows: Vec<SnapshotRow> = rows.iter().map(snapshot::sent_row).collect();
            let clients = if rest == Rest::Nothing { clients.as_ref() } else { &[] };
            let body = Bytes::from(encode_rows(&rows, clients));
            let header = BulkHeader::Chunk { export: remote, after, rest, digest: BodyDigest::of(&body) };
            let is_free = stage.upkeep.as_ref().is_some_and(|upkeep| upkeep.records_are_free(stage.now));
            let bytes = (body.len() - if is_free { clients.len() } else { 0 }) as u64;
            stage.bulk(self.place, to, Frame::Bulk { header, body }, bytes);
        }
        self.gate(stage, Input::ChunkSent { export });
    }

    pub(super) fn rows_arrived(&mut self, stage: &mut Stage, from: NodeId, header: BulkHeader, body: &Bytes) {
        let BulkHeader::Chunk { export, after, rest, digest } = header else { return };
        match snapshot::received_chunk(after, rest, body) {
            Ok(chunk) if BodyDigest::of(body) == digest => {
                if self.was_full {
                    let committed = stage.oracle.links(LogIndex(u64::MAX));
                    let held = committed.partition_point(|(at, chain)| stage.shadows.holds(self.place, *at, *chain));
                    self.lacked = held as u64 + 1..committed.len() as u64 + 1;
                }
                self.gate(stage, Input::ChunkArrived { from, export, chunk });
            }
            _ if stage.weather.faults.has(Fault::Garbling) => {}
            _ => stage.breach(Law::RightBytes, format!("node {from} sent rows that can't be read")),
        }
    }

    pub(super) fn import(&mut self, stage: &mut Stage, job: Job) {
        match snapshot::perform(&mut self.importer, job) {
            Ok(told) => {
                if let Some(input) = told {
                    self.gate(stage, input);
                }
            }
            Err(error) => stage.breach(Law::NoPanic, format!("node {}: {error}", self.place + 1)),
        }
    }
}

/// What the last chunk carries besides rows. Records of the newest release are all there if the rows fit into one page.
fn last_extras(held: &Export<'_>) -> Option<Bytes> {
    let (mut reader, mut after) = (ExportReader::new(held).ok()?, None);
    loop {
        let chunk = reader.chunk(after, LIST_LIMIT_MAX, u64::MAX).ok()??;
        if chunk.rest == Rest::Nothing {
            return Some(chunk.clients);
        }
        after = chunk.rows.last().map(|row| row.named.name);
    }
}
