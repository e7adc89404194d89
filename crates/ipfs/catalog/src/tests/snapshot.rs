//! Transfers of a snapshot from one catalog to another, and crashes on the way.

use blockraft_blocks::{Codec, Multihash};
use blockraft_types::{EntryKind, ImportId, Incarnation, LogIndex, Membership, NodeId};
use bytes::Bytes;
use proptest::prelude::*;

use super::history::{
    Log, apply_all, choices, dag_node, delete, history, image, name, open, outcomes, pin_records, put,
};
use crate::callers::clients::Clients;
use crate::catalog::Catalog;
use crate::commands::command::Command;
use crate::dag::block_refs::SnapshotBlockRefs;
use crate::dag::links::{DagLinks, LINKS_MAX};
use crate::outcomes::outcome::Outcome;
use crate::pins::pin::PinMode;
use crate::storage::consistent_view::ReadRowError;
use crate::transfer::snapshot::{
    PAGE_BLOCK_REFS_BYTES_MAX, SnapshotExportRow, SnapshotImportError, SnapshotImporter, SnapshotInstallError,
    SnapshotManifest,
};
use blockraft_table::memory::{FailingTableOperation, MemoryTable};

pub(super) type Rows = Vec<SnapshotExportRow>;

/// The manifest and all rows of a catalog, in chunks of two rows.
pub(super) fn exported(catalog: &Catalog<MemoryTable>) -> (SnapshotManifest, Vec<Rows>) {
    let reader = catalog.reader();
    let export = reader.export().unwrap();
    let mut chunks = Vec::new();
    let mut after = None;
    loop {
        let page = export.rows(after, 2).unwrap();
        after = page.next;
        chunks.push(page.rows);
        if after.is_none() {
            return (export.manifest().clone(), chunks);
        }
    }
}

pub(super) fn import(importer: &mut SnapshotImporter<MemoryTable>, chunks: &[Rows]) {
    for (number, rows) in (1..).zip(chunks) {
        importer.put(rows, number == chunks.len()).unwrap();
    }
}

fn installed(catalog: &mut Catalog<MemoryTable>, manifest: &SnapshotManifest, chunks: &[Rows]) {
    let mut importer = catalog.importer();
    import(&mut importer, chunks);
    importer.seal(manifest).unwrap();
    catalog.install(manifest.state.position, manifest.state.chain).unwrap();
    importer.clear().unwrap();
}

/// [`install_from`], after which both catalogs must be equal and pass a recount.
pub(super) fn take_over(target: &mut Catalog<MemoryTable>, source: &Catalog<MemoryTable>) {
    install_from(target, source);
    assert_eq!(intact_digest(source), intact_digest(target));
}

/// Installs the state of `source` in `target`, including sessions and imports.
pub(super) fn install_from(target: &mut Catalog<MemoryTable>, source: &Catalog<MemoryTable>) {
    let (manifest, chunks) = exported(source);
    let mut importer = target.importer();
    import(&mut importer, &chunks);
    // Encoded and decoded, as in a transfer.
    let clients = source.reader().export().unwrap().clients().unwrap().encode();
    importer.put_clients(&Clients::decode(&clients).unwrap()).unwrap();
    for records in pin_records(source).chunks(3) {
        importer.put_pins(records).unwrap();
    }
    importer.seal(&manifest).unwrap();
    target.install(manifest.state.position, manifest.state.chain).unwrap();
    importer.clear().unwrap();
}

/// The digest of a catalog that passes a recount.
pub(super) fn intact_digest(catalog: &Catalog<MemoryTable>) -> [u8; 16] {
    let reader = catalog.reader();
    let export = reader.export().unwrap();
    assert_eq!((export.recount_in_windows(3, &|| true).unwrap().examples, reader.underflows()), (Vec::new(), 0));
    export.digest(&|| true).unwrap()
}

proptest! {
    #[test]
    fn a_catalog_that_took_a_snapshot_goes_on_as_one_that_applied_everything(
        choices in choices(), behind in 0..16_usize, at in 0..16_usize,
    ) {
        let entries = history(&choices);
        let at = at.min(entries.len());
        prop_assume!(at > 0);
        let behind = behind.min(at - 1);
        let mut source = open(&MemoryTable::new());
        apply_all(&mut source, &entries[..at]);
        let mut third = open(&MemoryTable::new());
        take_over(&mut third, &source);
        let table = MemoryTable::new();
        let mut target = open(&table);
        apply_all(&mut target, &entries[..behind]);
        take_over(&mut target, &source);
        prop_assert_eq!(image(&target), image(&source));
        // The snapshot survives a power cut, and later entries are applied to it.
        table.cut_power(0);
        let mut target = open(&table);
        prop_assert_eq!(image(&target), image(&source));
        prop_assert_eq!(apply_all(&mut target, &entries[at..]), apply_all(&mut source, &entries[at..]));
        prop_assert_eq!(image(&target), image(&source));
        // A catalog with an older installed snapshot can take over the state from `target`.
        if at < entries.len() {
            take_over(&mut third, &target);
        }
        prop_assert_eq!(image(&third), image(&source));
    }
}

#[test]
fn an_export_shows_one_moment_while_entries_are_applied() {
    let mut catalog = open(&MemoryTable::new());
    let mut log = Log::new();
    let reader = catalog.reader();
    assert!(matches!(reader.export(), Err(ReadRowError::NoState)));
    catalog.apply_one(&log.commands([put(1), put(2)])).unwrap();
    let export = reader.export().unwrap();
    catalog.apply_one(&log.commands([delete(1), put(3)])).unwrap();
    let mut names: Vec<Multihash> = export.rows(None, 9).unwrap().rows.into_iter().map(|row| row.multihash).collect();
    names.sort();
    let mut expected = vec![name(1), name(2)];
    expected.sort();
    assert_eq!((names, export.manifest().state.blocks), (expected, 2));
}

#[test]
fn a_crash_at_any_step_leaves_either_state_whole() {
    let mut source = open(&MemoryTable::new());
    let mut log = Log::new();
    let leaf = |block| dag_node(block, Codec::RAW);
    let link =
        |block| Command::Link { parent: dag_node(block, Codec::DAG_PB), links: DagLinks::new([leaf(3)]).unwrap() };
    let pin = |root| Command::Pin { root, mode: PinMode::Recursive };
    let first = log.commands([put(1), put(2), put(3), link(1), link(2), pin(dag_node(1, Codec::DAG_PB))]);
    source.apply_one(&first).unwrap();
    let pins = [pin(leaf(1)), link(4), pin(dag_node(4, Codec::DAG_PB))];
    source.apply(&[log.commands([delete(2), put(4), put(5)].into_iter().chain(pins)), log.blank()], |_| None).unwrap();
    let (manifest, chunks) = exported(&source);
    let mut before = 0;
    let mut after = 0;
    for step in 0..8 {
        for surviving in 0..8 {
            let table = MemoryTable::new();
            let mut target = open(&table);
            target.apply_one(&first).unwrap();
            target.flusher().flush().unwrap();
            let old = image(&target);
            let mut importer = target.importer();
            for (number, rows) in (1..=chunks.len()).zip(&chunks).take(step) {
                importer.put(rows, number == chunks.len()).unwrap();
            }
            if chunks.len() < step {
                importer.seal(&manifest).unwrap();
            }
            if chunks.len() + 1 < step {
                // The power fails between the write of the switch and its flush.
                table.inject(FailingTableOperation::Flush);
                let cut_short = target.install(manifest.state.position, manifest.state.chain);
                assert!(matches!(cut_short, Err(SnapshotInstallError::Flush { .. })), "{cut_short:?}");
            }
            table.cut_power(surviving);
            let found = image(&open(&table));
            assert!(found == old || found == image(&source), "after step {step}, {surviving} batches: {found:?}");
            if found == old { before += 1 } else { after += 1 }
        }
    }
    assert!(before > 0 && after > 0, "both were met: {before}, {after}");
}

#[test]
fn what_an_import_left_goes_on_naming_its_blocks_until_another_one_replaces_it() {
    let mut source = open(&MemoryTable::new());
    let mut log = Log::new();
    source.apply_one(&log.commands([put(1), put(2), put(3)])).unwrap();
    let (_, old) = exported(&source);
    source.apply_one(&log.commands([delete(1), delete(2), delete(3), put(4)])).unwrap();
    let (manifest, new) = exported(&source);
    let names = [name(1), name(2), name(3), name(4)];
    let table = MemoryTable::new();
    let target = open(&table);
    import(&mut target.importer(), &old);
    assert_eq!(target.reader().names_many(&names).unwrap(), [true, true, true, false]);
    assert_eq!(target.reader().visible_many(&names).unwrap().value, [None; 4]);
    target.flusher().flush().unwrap();
    table.cut_power(0);
    let mut target = open(&table);
    let mut importer = target.importer();
    import(&mut importer, &new);
    assert_eq!(target.reader().names_many(&names).unwrap(), [false, false, false, true]);
    importer.seal(&manifest).unwrap();
    target.install(manifest.state.position, manifest.state.chain).unwrap();
    assert_eq!(image(&target), image(&source));
}

#[test]
fn a_snapshot_that_is_not_whole_or_of_another_moment_is_never_installed() {
    let mut source = open(&MemoryTable::new());
    let mut log = Log::new();
    source.apply_one(&log.commands([put(1), put(2), put(3)])).unwrap();
    let (manifest, chunks) = exported(&source);
    let mut target = open(&MemoryTable::new());
    let mut importer = target.importer();
    importer.put(&chunks[0], false).unwrap();
    assert!(matches!(importer.put(&chunks[0], false), Err(SnapshotImportError::OutOfOrder)), "the same rows again");
    assert!(matches!(importer.seal(&manifest), Err(SnapshotImportError::Totals { .. })), "rows are missing");
    importer.put(&[], true).unwrap();
    assert!(matches!(importer.seal(&manifest), Err(SnapshotImportError::Totals { expected: 3, found: 2 })));
    let position = manifest.state.position;
    let chain = manifest.state.chain;
    assert!(matches!(target.install(position, chain), Err(SnapshotInstallError::Absent { .. })), "nothing is sealed");
    importer.restart();
    import(&mut importer, &chunks);
    importer.seal(&manifest).unwrap();
    assert!(
        matches!(target.install(position, Log::new().chain), Err(SnapshotInstallError::Absent { .. })),
        "another chain"
    );
    target.install(position, chain).unwrap();
}

#[test]
fn a_snapshot_never_takes_a_catalog_back_in_time() {
    let mut source = open(&MemoryTable::new());
    let mut log = Log::new();
    let first = log.commands([put(1), put(2)]);
    source.apply_one(&first).unwrap();
    let (manifest, chunks) = exported(&source);
    let next = log.commands([delete(1)]);
    for ahead in [vec![first.clone()], vec![first, next]] {
        let mut target = open(&MemoryTable::new());
        let mut importer = target.importer();
        import(&mut importer, &chunks);
        importer.seal(&manifest).unwrap();
        apply_all(&mut target, &ahead);
        let before = image(&target);
        let installed = target.install(manifest.state.position, manifest.state.chain);
        assert!(matches!(installed, Err(SnapshotInstallError::Backward { .. })), "{installed:?}");
        assert_eq!(image(&target), before);
    }
}

#[test]
fn what_a_snapshot_replaced_is_cleared_at_the_next_start_if_the_crash_came_before_that() {
    let mut source = open(&MemoryTable::new());
    let mut log = Log::new();
    let first = log.commands([put(1), put(2)]);
    source.apply_one(&first).unwrap();
    source.apply_one(&log.commands([delete(1), put(3)])).unwrap();
    let (manifest, chunks) = exported(&source);
    let table = MemoryTable::new();
    let mut target = open(&table);
    target.apply_one(&first).unwrap();
    let mut importer = target.importer();
    import(&mut importer, &chunks);
    importer.seal(&manifest).unwrap();
    target.install(manifest.state.position, manifest.state.chain).unwrap();
    assert_eq!(target.reader().names_many(&[name(1)]).unwrap(), [true], "it may still be in use");
    table.cut_power(0);
    let target = open(&table);
    assert_eq!(target.reader().names_many(&[name(1), name(3)]).unwrap(), [false, true]);
    assert_eq!(image(&target), image(&source));
}

#[test]
fn a_snapshot_carries_the_configuration() {
    let membership = Membership::of_voters([(NodeId(4), Incarnation::from_bytes([4; 16]))]);
    let table = MemoryTable::new();
    let mut log = Log::new();
    let mut source = open(&table);
    assert_eq!(source.membership(), None);
    let change = log.entry(EntryKind::Membership(membership.clone().into()), Bytes::new());
    source.apply_one(&change).unwrap();
    source.flusher().flush().unwrap();
    let expected = Some((LogIndex(1), membership));
    assert_eq!(open(&table).membership(), expected.as_ref(), "it is there after a restart");
    let (manifest, chunks) = exported(&source);
    assert_eq!(manifest.membership, expected);
    let table = MemoryTable::new();
    let mut target = open(&table);
    installed(&mut target, &manifest, &chunks);
    assert_eq!(target.membership(), expected.as_ref());
    table.cut_power(0);
    assert_eq!(open(&table).membership(), expected.as_ref());
}

/// The installation of a sealed snapshot may be pending while another import begins.
#[test]
fn what_was_sealed_is_never_installed_once_another_import_has_begun() {
    let mut source = open(&MemoryTable::new());
    let mut log = Log::new();
    source.apply_one(&log.commands([put(1), put(2), put(3)])).unwrap();
    let (manifest, chunks) = exported(&source);
    let mut target = open(&MemoryTable::new());
    let mut importer = target.importer();
    import(&mut importer, &chunks);
    importer.seal(&manifest).unwrap();
    importer.restart();
    importer.put(&chunks[0][..1], false).unwrap();
    let mixed = target.install(manifest.state.position, manifest.state.chain);
    assert!(matches!(mixed, Err(SnapshotInstallError::Absent { .. })), "{mixed:?}");
}

#[test]
fn a_state_is_known_to_be_a_snapshot_until_something_is_applied_to_it() {
    let mut source = open(&MemoryTable::new());
    let mut log = Log::new();
    source.apply_one(&log.commands([put(1), put(2)])).unwrap();
    let (manifest, chunks) = exported(&source);
    let table = MemoryTable::new();
    let mut target = open(&table);
    assert!(!target.is_installed());
    installed(&mut target, &manifest, &chunks);
    assert!(target.is_installed());
    let mut target = open(&table);
    assert!(target.is_installed(), "a restart remembers it");
    target.apply_one(&log.commands([put(3)])).unwrap();
    assert!(!target.is_installed() && !open(&table).is_installed());
}

/// A later successful flush would vouch for the data that this flush lost.
#[test]
fn a_snapshot_that_could_not_be_made_durable_stops_flushes() {
    let mut source = open(&MemoryTable::new());
    let mut log = Log::new();
    source.apply_one(&log.commands([put(1), put(2)])).unwrap();
    let (manifest, chunks) = exported(&source);
    let table = MemoryTable::new();
    let target = open(&table);
    let mut importer = target.importer();
    import(&mut importer, &chunks);
    table.inject(FailingTableOperation::Flush);
    assert!(matches!(importer.seal(&manifest), Err(SnapshotImportError::Flush { .. })));
    assert!(target.flusher().flush().is_err());
}

#[test]
fn sessions_of_an_import_that_broke_off_are_in_no_later_one() {
    let mut source = open(&MemoryTable::new());
    let mut log = Log::new();
    source.apply_one(&log.commands([Command::OpenSession, put(1)])).unwrap();
    let mut target = open(&MemoryTable::new());
    let (_, chunks) = exported(&source);
    let mut importer = target.importer();
    import(&mut importer, &chunks);
    let sessions = source.sessions().clone();
    importer.put_clients(&Clients { sessions, ..Clients::default() }).unwrap();
    importer.restart();

    let mut other = open(&MemoryTable::new());
    other.apply_one(&Log::new().commands([put(2)])).unwrap();
    take_over(&mut target, &other);
    assert_eq!(image(&target), image(&other));
}

#[test]
fn what_is_pinned_and_imported_is_held_by_whoever_took_a_snapshot() {
    let mut source = open(&MemoryTable::new());
    let mut log = Log::new();
    let root = dag_node(1, Codec::DAG_PB);
    let link = Command::Link { parent: root, links: DagLinks::new([dag_node(2, Codec::RAW)]).unwrap() };
    let pin = |mode| Command::Pin { root, mode };
    let both = [pin(PinMode::Recursive), pin(PinMode::Direct)];
    source
        .apply_one(&log.commands([put(1), put(2), put(3), link, Command::OpenImport].into_iter().chain(both)))
        .unwrap();
    let table = MemoryTable::new();
    let mut target = open(&table);
    take_over(&mut target, &source);
    assert_eq!(image(&target), image(&source));
    table.cut_power(0);
    let mut target = open(&table);
    let collect = |block| Command::Collect { multihash: name(block) };
    let import = ImportId { opened: LogIndex(1), number: 4 };
    let unpin = |mode| Command::Unpin { root, mode };
    let commands = [
        collect(3),
        delete(2),
        unpin(PinMode::Direct),
        unpin(PinMode::Recursive),
        delete(2),
        Command::EndImport { import },
        collect(3),
    ];
    let expected = [
        Outcome::HeldByImport,
        Outcome::HeldByPin,
        Outcome::Unpinned,
        Outcome::Unpinned,
        Outcome::Deleted,
        Outcome::ImportEnded,
        Outcome::Collected,
    ];
    let entry = log.commands(commands);
    assert_eq!(outcomes(&target.apply_one(&entry).unwrap()), expected);
    source.apply_one(&entry).unwrap();
    assert_eq!(image(&target), image(&source));
}

#[test]
fn block_refs_of_an_import_that_broke_off_are_in_no_later_one() {
    let mut source = open(&MemoryTable::new());
    let mut log = Log::new();
    let root = dag_node(1, Codec::DAG_PB);
    let pin = Command::Pin { root, mode: PinMode::Recursive };
    let link = Command::Link { parent: root, links: DagLinks::default() };
    source.apply_one(&log.commands([put(1), link, pin, Command::OpenImport])).unwrap();
    let mut target = open(&MemoryTable::new());
    let (_, chunks) = exported(&source);
    let mut importer = target.importer();
    import(&mut importer, &chunks);
    importer.put_clients(&source.reader().export().unwrap().clients().unwrap()).unwrap();
    importer.restart();

    let mut other = open(&MemoryTable::new());
    other.apply_one(&Log::new().commands([put(1)])).unwrap();
    take_over(&mut target, &other);
    assert_eq!(image(&target), image(&other));
}

#[test]
fn a_page_ends_early_where_refs_records_are_large_and_a_large_one_goes_alone() {
    let mut source = open(&MemoryTable::new());
    let mut log = Log::new();
    let many = |block: u64, codec| Command::Link {
        parent: dag_node(block, codec),
        links: DagLinks::new((0..LINKS_MAX as u64).map(|link| dag_node(link, codec))).unwrap(),
    };
    source.apply_one(&log.commands((0..30).map(put))).unwrap();
    for codec in [Codec::DAG_PB, Codec::DAG_CBOR] {
        source.apply(&[log.commands([many(1, codec)]), log.commands([many(2, codec)])], |_| None).unwrap();
    }
    let reader = source.reader();
    let export = reader.export().unwrap();
    let mut pages = Vec::new();
    let mut after = None;
    loop {
        let page = export.rows(after, 9).unwrap();
        let block_refs_bytes: usize = page.rows.iter().map(|row| row.block_refs.len()).sum();
        assert!(page.rows.len() == 1 || block_refs_bytes <= PAGE_BLOCK_REFS_BYTES_MAX && page.rows.len() <= 9);
        pages.push(page.rows);
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    assert!(pages.iter().any(|rows| rows[0].block_refs.len() > PAGE_BLOCK_REFS_BYTES_MAX));
    assert_eq!(pages.iter().map(Vec::len).sum::<usize>(), 30);
    let table = MemoryTable::new();
    let mut target = open(&table);
    installed(&mut target, export.manifest(), &pages);
    assert_eq!(image(&target), image(&source));
}

#[test]
fn bytes_that_are_no_block_refs_and_no_tables_of_clients_are_refused() {
    let mut source = open(&MemoryTable::new());
    let mut log = Log::new();
    let root = dag_node(1, Codec::DAG_PB);
    let link = Command::Link { parent: root, links: DagLinks::new([dag_node(2, Codec::RAW)]).unwrap() };
    source.apply_one(&log.commands([put(1), link, Command::OpenImport, Command::OpenSession])).unwrap();
    let (_, mut chunks) = exported(&source);
    let clients = source.reader().export().unwrap().clients().unwrap().encode();
    let block_refs = chunks[0][0].block_refs.clone();
    for cut in 0..block_refs.len() {
        SnapshotBlockRefs::decode(&block_refs[..cut]).unwrap_err();
    }
    for cut in 0..clients.len() {
        Clients::decode(&clients[..cut]).unwrap_err();
    }
    chunks[0][0].block_refs = block_refs.slice(1..);
    let target = open(&MemoryTable::new());
    let refused = target.importer().put(&chunks[0], true);
    assert!(
        matches!(refused, Err(SnapshotImportError::BlockRefs { multihash, .. }) if multihash == name(1)),
        "{refused:?}"
    );
}
