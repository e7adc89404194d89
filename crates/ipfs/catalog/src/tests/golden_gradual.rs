//! The encodings of gradual pins and references, which must never change.

use std::collections::BTreeMap;

use blockraft_blocks::{Cid, Codec};
use blockraft_types::{ImportId, LogIndex, RequestId, SessionId, SessionSequenceNumber};

use super::golden::{check_batch, hex, lines, with_newest_state};
use super::gradual::{carry_out, leaf, link, node, pin_id};
use super::history::{Log, image, name, open, pin_records, put};
use crate::commands::dag_command::{AnyCommand, DagCommand, Request};
use crate::commands::names::Names;
use crate::pins::label::Label;
use crate::pins::notes::Notes;
use crate::pins::pin::PinMode;
use crate::references::reference::{ReferenceChange, ReferenceTarget};
use blockraft_table::memory::MemoryTable;

fn label(text: &str) -> Label {
    Label::new(text).unwrap()
}

fn commands() -> [DagCommand; 5] {
    let notes = Notes::new(BTreeMap::from([(label("key"), label("value"))])).unwrap();
    let target = |block| Some(ReferenceTarget(Cid::v1(Codec::DAG_PB, name(block))));
    let pin = pin_id(2, 0);
    let import = Some(ImportId { opened: LogIndex(300), number: 7 });
    let reference = Some(ReferenceChange { name: label("a"), expected: target(1), target: None });
    [
        DagCommand::OpenPin { root: node(1), mode: PinMode::Recursive, name: label("name"), notes },
        DagCommand::AdvancePin { pin },
        DagCommand::MoveReference(ReferenceChange { name: label("a"), expected: None, target: target(1) }),
        DagCommand::ReleasePin { pin: pin_id(300, 7) },
        DagCommand::Publish { import, pin: Some(pin), reference },
    ]
}

#[test]
fn a_batch_of_version_4_is_read_and_written_as_ever() {
    let session = SessionId { opened: LogIndex(300), number: 0 };
    let request_id =
        Some(RequestId { session, sequence: SessionSequenceNumber(7), first_unanswered: SessionSequenceNumber(2) });
    let last = Request { request_id, command: AnyCommand::Dag(DagCommand::AdvancePin { pin: pin_id(2, 0) }) };
    let requests: Vec<Request> = commands().map(Request::from).into_iter().chain([put(1).into(), last]).collect();
    check_batch(include_str!("golden/batch.v4.hex"), &requests);
}

#[test]
fn a_table_with_gradual_pins_is_read_and_written_as_ever() {
    let table = MemoryTable::new();
    let mut catalog = open(&table);
    let mut log = Log::with_old_batches();
    catalog.apply_one(&log.commands([put(1), put(2), link(node(1), [leaf(2), leaf(3)])])).unwrap();
    carry_out(&mut catalog, log.commands(commands()));
    let golden: Vec<&str> = include_str!("golden/table-with-gradual-pins.v4.hex").lines().collect();
    assert_eq!(lines(&table), with_newest_state(&golden));
    assert_eq!(image(&open(&table)), image(&catalog));
    let records =
        pin_records(&catalog).into_iter().map(|record| format!("{} {}", hex(&record.name), hex(&record.value)));
    let golden: Vec<&str> = include_str!("golden/pin-records.v1.hex").lines().collect();
    assert_eq!(records.collect::<Vec<_>>().join("\n"), golden.join("\n"));
}

#[test]
fn commands_and_records_of_collections_are_read_and_written_as_ever() {
    let names = || Names::new(vec![name(1)]).unwrap();
    let commands =
        [DagCommand::CollectOlder { names: names(), before: LogIndex(300) }, DagCommand::Renew { names: names() }];
    check_batch(include_str!("golden/collections.v4.hex"), &commands.map(Request::from));

    let mut catalog = open(&MemoryTable::new());
    let mut log = Log::new();
    carry_out(&mut catalog, log.commands([DagCommand::CollectOlder { names: names(), before: LogIndex(1) }]));
    let records = pin_records(&catalog);
    assert_eq!(records.iter().map(|record| hex(&record.value)).collect::<Vec<_>>(), ["02000000000001"]);
}
