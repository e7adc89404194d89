//! Mutated batches, outcomes, records and dumps.

use core::fmt::Debug;
use core::mem::discriminant;

use blockraft_table::memory::MemoryTable;
use blockraft_test_inputs::check_parser;
use blockraft_types::{EntryKind, LogIndex, Position, Term};
use bytes::Bytes;

use super::golden::unhex;
use super::gradual::{leaf, link, node, open_pin, pin_id};
use super::history::{GENESIS, Log, open, put};
use crate::callers::clients::Clients;
use crate::commands::batch::{self, BATCH_BYTES_MAX, BatchLimits, INLINE_BYTES_MAX};
use crate::dag::block_refs::{BlockRefs, SnapshotBlockRefs};
use crate::dag::links::DagLinks;
use crate::lists::query::{PinListPosition, PinQuery};
use crate::outcomes::dag_outcome::{AnyOutcome, DagOutcome};
use crate::outcomes::outcome::{Outcome, RecordedOutcome};
use crate::pins::gradual_pin::GradualPin;
use crate::pins::pin::PinMode;
use crate::pins::totals::TotalsRecord;
use crate::references::reference::ReferenceTarget;
use crate::references::settings_records::{SettingChunkId, SettingHeadRecord};
use crate::storage::keys::RecordKind;
use crate::storage::record;
use crate::storage::row::BlockRecord;
use crate::storage::state_record::StateRecord;
use crate::tiering::{DumpMergeStep, DumpMerger, without_location};
use crate::transfer::dump::{DumpImporter, DumpPage, DumpPageContent};
use crate::transfer::pin_records::{self, PinRecord};

#[test]
fn mutated_batches_of_every_version_round_trip() {
    let limits =
        BatchLimits { inline_bytes_max: INLINE_BYTES_MAX, batch_bytes_max: BATCH_BYTES_MAX, ..BatchLimits::default() };
    let encode = |requests: &Vec<_>| batch::encode(requests.iter().cloned(), limits).unwrap();
    round_trips(&batches(), |bytes| batch::decode(&Bytes::copy_from_slice(bytes)), encode);
}

/// A command that fails to apply would stop every member, and again at each restart.
#[test]
fn mutated_batches_that_decode_can_be_applied() {
    check_parser(&batches(), |bytes| {
        let body = Bytes::copy_from_slice(bytes);
        if batch::decode(&body).is_err() {
            return false;
        }
        open(&MemoryTable::new()).apply_one(&Log::new().entry(EntryKind::Command, body)).unwrap();
        true
    });
}

#[test]
fn mutated_outcome_lists_round_trip() {
    let here = Position { term: Term(3), index: LogIndex(7) };
    let outcomes = [
        AnyOutcome::Basic(RecordedOutcome { outcome: Outcome::Deleted, position: here }),
        AnyOutcome::Basic(RecordedOutcome { outcome: Outcome::Created, position: Position::ZERO }),
        AnyOutcome::Dag(DagOutcome::PinOpened { pin: pin_id(7, 0) }),
        AnyOutcome::Dag(DagOutcome::PinStuck { lacking: 300 }),
    ];
    let samples = [1, 2, 4].map(|count| AnyOutcome::encode_list(&outcomes[..count], here));
    round_trips(&samples, |bytes| AnyOutcome::decode_list(bytes, here), |list| AnyOutcome::encode_list(list, here));
}

#[test]
fn mutated_sessions_and_block_refs_of_snapshots_round_trip() {
    let mut refs_records: Vec<_> = include_str!("golden/snapshot.v1.hex").lines().map(unhex).collect();
    let clients = [refs_records.pop().unwrap(), unhex(include_str!("golden/sessions.v1.hex"))];
    round_trips(&clients, Clients::decode, Clients::encode);
    refs_records
        .push([unhex(include_str!("golden/bucket.v6.hex").lines().nth(1).unwrap()), refs_records[0].clone()].concat());
    round_trips(&refs_records, |bytes| SnapshotBlockRefs::decode(without_location(bytes)?), SnapshotBlockRefs::encode);
}

#[test]
fn mutated_table_records_round_trip() {
    let values = |kind: RecordKind| -> Vec<_> {
        records().into_iter().filter(|record| record.name[0] == kind.name()).map(|record| record.value).collect()
    };
    round_trips(&values(RecordKind::Rows), BlockRecord::decode, BlockRecord::encode);
    round_trips(&values(RecordKind::BlockRefs), BlockRefs::decode, BlockRefs::encode);
    round_trips(&values(RecordKind::Links), DagLinks::decode, DagLinks::encode);
    // The encoders omit fields that mean nothing in some states, such as the number of referrers if nothing is shared.
    let pin = |bytes: &[u8]| GradualPin::decode(bytes).map(|pin| GradualPin::decode(&pin.encode()).unwrap());
    round_trips(&values(RecordKind::Pins), pin, GradualPin::encode);
    let totals =
        |bytes: &[u8]| TotalsRecord::decode(bytes).map(|record| TotalsRecord::decode(&record.encode()).unwrap());
    round_trips(&values(RecordKind::Totals), totals, TotalsRecord::encode);
    let states: Vec<_> = records().into_iter().filter(|record| record.name == "s").map(|record| record.value).collect();
    round_trips(&states, StateRecord::decode, StateRecord::encode);
}

#[test]
fn mutated_snapshot_records_that_are_imported_can_be_listed() {
    let samples = records().into_iter().filter(|record| pin_records::split_name(&record.name).is_ok());
    let samples: Vec<_> = samples.map(|record| DumpPage(DumpPageContent::Records(vec![record])).encode()).collect();
    let catalog = open(&MemoryTable::new());
    check_parser(&samples, |bytes| {
        let Ok(page) = DumpPage::decode(&Bytes::copy_from_slice(bytes)) else { return false };
        let is_listed = page.pins().is_ok() && page.references().is_ok();
        let is_imported = DumpImporter::new(catalog.importer()).put(&page).is_ok();
        assert!(is_listed || !is_imported);
        is_imported
    });
}

#[test]
fn mutated_dump_pages_round_trip_and_are_restored_only_with_their_totals() {
    let dump = dump();
    check_parser(&dump.iter().map(DumpPage::encode).collect::<Vec<_>>(), |bytes| {
        let Ok(page) = DumpPage::decode(&Bytes::copy_from_slice(bytes)) else { return false };
        assert_eq!(DumpPage::decode(&page.encode()).as_ref(), Ok(&page));
        let is_replaced = |old: &DumpPage| discriminant(&old.0) == discriminant(&page.0);
        let pages: Vec<_> = dump.iter().map(|old| if is_replaced(old) { &page } else { old }).collect();
        let mut importer = DumpImporter::new(open(&MemoryTable::new()).importer());
        let imported = pages.iter().try_for_each(|page| importer.put(page));
        let Ok(state) = imported.and_then(|()| importer.seal(GENESIS, &[])) else { return false };
        let lengths = pages.iter().flat_map(|page| page.rows()).map(|row| u64::from(row.row.length));
        assert_eq!((lengths.clone().count() as u64, lengths.sum()), (state.blocks, state.bytes));
        true
    });
}

#[test]
fn mutated_increments_merge_into_a_dump_without_changes() {
    let dump = dump();
    let row = &dump[1].rows()[0];
    let row_name = Bytes::from([&[RecordKind::Rows.name()], row.multihash.as_bytes()].concat());
    let changes = vec![(row_name, Some(record::encode(&(row.row, &*row.block_refs)).into())), ("fsite".into(), None)];
    check_parser(&[DumpPage(DumpPageContent::Changes(changes)).encode()], |bytes| {
        let Ok(increment) = DumpPage::decode(&Bytes::copy_from_slice(bytes)) else { return false };
        let mut layers = [dump[..2].to_vec(), vec![increment]].map(Vec::into_iter);
        let mut merge = DumpMerger::new(layers.len());
        loop {
            match merge.step() {
                Ok(DumpMergeStep::Needs(layer)) if merge.feed(layers[layer].next()).is_ok() => {}
                Ok(DumpMergeStep::Page(page)) => assert!(!matches!(page.0, DumpPageContent::Changes(_))),
                Ok(DumpMergeStep::End) => return true,
                Ok(DumpMergeStep::Needs(_)) | Err(_) => return false,
            }
        }
    });
}

#[test]
fn mutated_pin_cursors_round_trip_and_continue_a_search() {
    let mut catalog = open(&MemoryTable::new());
    let mut log = Log::new();
    catalog.apply_one(&log.commands(["a", "b", "c"].map(|name| open_pin(node(1), PinMode::Recursive, name)))).unwrap();
    let search = |after| catalog.reader().search_pins(None, &PinQuery::default(), after, 1).unwrap().value;
    let samples = [None, Some(PinListPosition::UNSORTED)].map(|start| search(start).next.unwrap().to_string());
    check_parser(&samples, |bytes| {
        let Some(cursor) = PinListPosition::parse(&String::from_utf8_lossy(bytes)) else { return false };
        assert_eq!(PinListPosition::parse(&cursor.to_string()).as_ref(), Some(&cursor));
        assert!(search(Some(cursor)).items.len() <= 1);
        true
    });
}

#[test]
fn mutated_inline_records_round_trip() {
    let head = SettingHeadRecord { claimed: 300, value: Some(vec![SettingChunkId { generation: 7, bytes: 9 }]) };
    let decode =
        |bytes: &[u8]| ReferenceTarget::try_from(bytes.to_vec()).ok().and_then(|target| target.record().ok()).ok_or(());
    let encode = |head: &SettingHeadRecord| ReferenceTarget::of_record(head).unwrap().0.to_bytes();
    round_trips(&[encode(&head)], decode, encode);
}

fn round_trips<T: PartialEq + Debug, E: PartialEq + Debug, B: AsRef<[u8]>>(
    samples: &[impl AsRef<[u8]>],
    decode: impl Fn(&[u8]) -> Result<T, E>,
    encode: impl Fn(&T) -> B,
) {
    check_parser(samples, |bytes| {
        let Ok(value) = decode(bytes) else { return false };
        assert_eq!(decode(encode(&value).as_ref()), Ok(value));
        true
    });
}

fn batches() -> Vec<Vec<u8>> {
    GOLDEN.iter().map(|file| unhex(file.lines().next().unwrap())).collect()
}

/// The golden records, without the group in their keys.
fn records() -> Vec<PinRecord> {
    let pairs = GOLDEN.iter().flat_map(|file| file.lines()).filter_map(|line| line.split_once(' '));
    let name = |key: &str| unhex(key.strip_prefix("00000000").unwrap_or(key)).into();
    pairs.map(|(key, value)| PinRecord { name: name(key), value: unhex(value).into() }).collect()
}

/// The state, rows and records of a catalog with links, a pin and a reference.
fn dump() -> Vec<DumpPage> {
    let mut catalog = open(&MemoryTable::new());
    let mut log = Log::new();
    catalog.apply_one(&log.commands([put(1), put(2), link(node(1), [leaf(2)])])).unwrap();
    catalog.apply_one(&log.entry(EntryKind::Command, unhex(include_str!("golden/batch.v4.hex")).into())).unwrap();
    catalog.reader().export().unwrap().dump().map(Result::unwrap).collect()
}

/// Each file begins with a batch. Lines with a space are keys and values.
const GOLDEN: [&str; 10] = [
    include_str!("golden/batch.v1.hex"),
    include_str!("golden/batch.v2.hex"),
    include_str!("golden/batch.v3.hex"),
    include_str!("golden/batch.v4.hex"),
    include_str!("golden/collections.v4.hex"),
    include_str!("golden/requests.v5.hex"),
    include_str!("golden/sharing.hex"),
    include_str!("golden/bucket.v6.hex"),
    include_str!("golden/owners.v7.hex"),
    include_str!("golden/upkeep.v7.hex"),
];
