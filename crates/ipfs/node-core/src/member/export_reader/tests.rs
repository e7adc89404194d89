use std::sync::Arc;

use blockraft_blocks::Cid;
use blockraft_blocks::{Codec, HashCode};
use blockraft_catalog::batch::BatchBuilder;
use blockraft_catalog::{
    BatchLimits, Catalog, Command, DagCommand, DagNodeId, Label, MemoryTable, Notes, PinId, PinMode, Reference,
    ReferenceChange, ReferenceTarget, Request, SnapshotImporter, Table,
};
use blockraft_protocol::snapshot::encode_rows;
use blockraft_types::{BodyDigest, ChainDigest, Entry, EntryKind, EntryMetadata, GroupId, Membership, Position, Term};

use super::*;
use crate::member::marker_row::needs_no_payload;
use crate::member::payload::BlockPayload;
use crate::member::snapshot::{SnapshotImportJob, manifest_of, perform, received_chunk, sent_row};
use crate::payloads::{ExchangeInput, SnapshotSealOutcome};

const GENESIS: ChainDigest = ChainDigest::from_bytes([7; 16]);

fn open() -> Catalog<Arc<dyn Table>> {
    Catalog::open(Arc::new(MemoryTable::new()) as Arc<dyn Table>, GroupId(0), GENESIS).unwrap()
}

fn apply(catalog: &mut Catalog<Arc<dyn Table>>, requests: impl IntoIterator<Item = Request>) {
    let mut batch = BatchBuilder::new(BatchLimits::default());
    requests.into_iter().for_each(|request| batch.push(request).unwrap());
    let body = batch.finish();
    let state = catalog.state();
    let position = Position { term: Term(1), index: state.position.index.next() };
    let digest = BodyDigest::of(&body);
    let head = EntryMetadata::chained(state.chain, position, EntryKind::Command, body.len() as u32, digest);
    catalog.apply(&[Entry { head, body }], |_| None).unwrap();
}

fn leaf(number: u32) -> DagNodeId {
    DagNodeId { multihash: Multihash::of(HashCode::Sha2_256, &number.to_le_bytes()), codec: Codec::RAW }
}

/// A catalog with `blocks` blocks, a pin on each of them, and `references` references.
fn filled(blocks: u32, references: u32) -> Catalog<Arc<dyn Table>> {
    let mut catalog = open();
    let put = |number| Command::Put { multihash: leaf(number).multihash, length: 4, inline: None }.into();
    apply(&mut catalog, (0..blocks).map(put).chain([Command::Noop.into()]));
    for number in 0..blocks {
        let mode = PinMode::Direct;
        let name = Label::default();
        let notes = Notes::default();
        apply(&mut catalog, [DagCommand::OpenPin { root: leaf(number), mode, name, notes }.into()]);
        let pin = PinId { opened: catalog.state().position.index, number: 0 };
        apply(&mut catalog, [DagCommand::AdvancePin { pin }.into()]);
    }
    apply(
        &mut catalog,
        (0..references).map(|number| {
            let target = Some(ReferenceTarget(Cid::v1(Codec::RAW, leaf(number).multihash)));
            let name = Label::new(format!("{number}")).unwrap();
            DagCommand::MoveReference(ReferenceChange { name, expected: None, target }).into()
        }),
    );
    catalog
}

/// Sends all chunks as between two nodes, each of them twice; returns the rows and the records of each.
fn carry(
    source: &Catalog<Arc<dyn Table>>,
    importer: &mut SnapshotImporter<Arc<dyn Table>>,
    rows_max: usize,
) -> (Vec<(usize, usize)>, SnapshotSealOutcome) {
    let reader = source.reader();
    let export = reader.export().unwrap();
    let mut chunks = SnapshotExportReader::new(&export).unwrap();
    let mut after = None;
    let mut sizes = Vec::new();
    loop {
        let chunk = chunks.chunk(after, rows_max, u64::MAX).unwrap().unwrap();
        assert_eq!(chunks.chunk(after, rows_max, u64::MAX).unwrap().as_ref(), Some(&chunk), "it was lost on the way");
        let rows: Vec<_> = chunk.rows.iter().map(sent_row).collect();
        let received = received_chunk(after, chunk.rest, &encode_rows(&rows, &chunk.clients).into()).unwrap();
        assert_eq!(received, chunk);
        // The data plane drops any other chunk.
        assert!(after.iter().chain(rows.iter().map(|row| &row.multihash)).is_sorted_by(|name, next| name < next));
        assert!(chunk.rest == ChunkContinuation::Nothing || !rows.is_empty());
        assert!(chunk.clients.len() < 2 * RECORD_BYTES_MAX);
        sizes.push((rows.len(), SnapshotChunkExtras::decode(&chunk.clients).unwrap().records.len()));
        after = chunk.rows.last().map(|row| row.named.name).or(after);
        let rest = chunk.rest;
        perform::<BlockPayload>(importer, SnapshotImportJob::Import(received)).unwrap();
        if rest == ChunkContinuation::Nothing {
            break;
        }
    }
    let genesis = Membership::default();
    match perform::<BlockPayload>(importer, SnapshotImportJob::Seal(manifest_of(export.manifest(), &genesis))).unwrap()
    {
        Some(ExchangeInput::ImportSealed { outcome }) => (sizes, outcome),
        other => panic!("{other:?}"),
    }
}

#[test]
fn records_of_pins_share_the_chunks_of_rows_and_arrive_whole() {
    let source = filled(20, 5);
    let mut target = open();
    let (sizes, sealed) = carry(&source, &mut target.importer(), 6);
    // A pin has three records when it is complete, a reference has one, and so have the totals.
    assert_eq!((sizes, sealed), (vec![(6, 20), (6, 20), (6, 20), (2, 6)], SnapshotSealOutcome::Whole));
    let state = source.state();
    target.install(state.position, state.chain).unwrap();
    let source = source.reader();
    let target = target.reader();
    assert_eq!(source.pins(None, 100).unwrap(), target.pins(None, 100).unwrap());
    let references = target.references("", None, 100).unwrap();
    assert_eq!(references.value.references.len(), 5);
    assert_eq!(source.references("", None, 100).unwrap(), references);
}

#[test]
fn references_without_any_block_come_with_the_only_chunk() {
    let source = filled(0, 3);
    let mut target = open();
    assert_eq!(carry(&source, &mut target.importer(), 6), (vec![(0, 4)], SnapshotSealOutcome::Whole));
    target.install(source.state().position, source.state().chain).unwrap();
    let name = Label::new("1").unwrap();
    let found: Option<Reference> = target.reader().reference(&name).unwrap().value;
    assert_eq!(found, source.reader().reference(&name).unwrap().value);
}

#[test]
fn many_records_over_few_blocks_come_in_bounded_chunks() {
    for blocks in 0..3 {
        let mut source = filled(blocks, 0);
        let reference = |number: u32| {
            let target = Some(ReferenceTarget(Cid::v1(Codec::RAW, leaf(number).multihash)));
            let name = Label::new(format!("{number:0250}")).unwrap();
            DagCommand::MoveReference(ReferenceChange { name, expected: None, target }).into()
        };
        (0..50).for_each(|batch| apply(&mut source, (batch * 100..(batch + 1) * 100).map(reference)));
        let mut target = open();
        let (sizes, sealed) = carry(&source, &mut target.importer(), 6);
        assert_eq!(sealed, SnapshotSealOutcome::Whole);
        let markers = sizes.iter().map(|(rows, _)| rows).sum::<usize>() - blocks as usize;
        assert!(markers > 0, "{sizes:?}");
        target.install(source.state().position, source.state().chain).unwrap();
        let readers = [source.reader(), target.reader()];
        let [sent, installed] = readers.each_ref().map(|rows| rows.export().unwrap().digest(&|| true).unwrap());
        assert_eq!(sent, installed);
    }
}

#[test]
fn a_marker_sorts_behind_all_blocks_needs_no_payload_and_lends_its_block_refs_to_no_block() {
    let mut row = marker(0);
    for hash in HashCode::ALL {
        assert!(Multihash::of(hash, b"block") < row.named.name, "{hash}");
    }
    assert!(needs_no_payload(&row.block_refs) && !needs_no_payload(&[]));
    let received = |row| received_chunk(None, ChunkContinuation::More, &encode_rows(&[row], &[]).into());
    received(sent_row(&row)).unwrap();
    row.named.name = leaf(0).multihash;
    received(sent_row(&row)).unwrap_err();
}

#[test]
fn a_snapshot_without_gradual_pins_is_read_from_any_position() {
    let mut source = open();
    let put = |number| Command::Put { multihash: leaf(number).multihash, length: 4, inline: None }.into();
    apply(&mut source, (0..20).map(put));
    let reader = source.reader();
    let export = reader.export().unwrap();
    let middle = export.rows(None, 10).unwrap().next;
    let chunk = SnapshotExportReader::new(&export).unwrap().chunk(middle, 100, u64::MAX).unwrap().unwrap();
    assert_eq!((chunk.rows.len(), chunk.rest, chunk.clients), (10, ChunkContinuation::Nothing, Bytes::new()));
}

#[test]
fn wrong_records_cost_the_snapshot_and_not_the_member() {
    let source = filled(1, 0);
    let target = open();
    let mut importer = target.importer();
    let reader = source.reader();
    let export = reader.export().unwrap();
    let mut chunk = SnapshotExportReader::new(&export).unwrap().chunk(None, 10, u64::MAX).unwrap().unwrap();
    let mut extras = SnapshotChunkExtras::decode(&chunk.clients).unwrap();
    extras.records.reverse();
    chunk.clients = extras.encode();
    assert!(matches!(
        perform::<BlockPayload>(&mut importer, SnapshotImportJob::Import(chunk)),
        Ok(Some(ExchangeInput::ChunkImported))
    ));
    let manifest = manifest_of(export.manifest(), &Membership::default());
    let sealed = perform::<BlockPayload>(&mut importer, SnapshotImportJob::Seal(manifest)).unwrap();
    assert!(matches!(sealed, Some(ExchangeInput::ImportSealed { outcome: SnapshotSealOutcome::Broken })));
}
