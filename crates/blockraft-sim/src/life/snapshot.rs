//! Takes the place of the tasks that send and assemble snapshots.

use blockraft_blocks::Multihash;
use blockraft_exchange::message::BulkHeader;
use blockraft_exchange::ticket::ExportTicket;
use blockraft_exchange::{Chunk, Input};
use blockraft_member::snapshot::{self, Job};
use blockraft_types::{BodyDigest, LogIndex, NodeId, RemoteTicket};
use blockraft_wire::snapshot::{SnapshotRow, encode_rows};
use bytes::Bytes;

use crate::fault::Fault;
use crate::happening::Frame;
use crate::law::Law;
use crate::life::Life;
use crate::life::export::OpenExport;
use crate::stage::Stage;

impl Life {
    pub(super) fn open_export(&mut self, stage: &mut Stage, export: ExportTicket) {
        let (open, manifest) = OpenExport::new(self.rows.clone(), self.genesis.clone());
        self.exports.insert(export, open);
        self.gate(stage, Input::ExportReady { export, manifest });
    }

    pub(super) fn send_chunk(
        &mut self,
        stage: &mut Stage,
        to: NodeId,
        (export, remote): (ExportTicket, RemoteTicket),
        after: Option<Multihash>,
        limits: (usize, u64),
    ) {
        let chunk = self.exports.get_mut(&export).and_then(|open| open.chunk(after, limits));
        if let (Some(Chunk { after, rows, rest, clients }), Some(to)) = (chunk, stage.place(to)) {
            let rows: Vec<SnapshotRow> = rows.iter().map(snapshot::sent_row).collect();
            let body = Bytes::from(encode_rows(&rows, &clients));
            let header = BulkHeader::Chunk { export: remote, after, rest, digest: BodyDigest::of(&body) };
            let bytes = body.len() as u64;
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
