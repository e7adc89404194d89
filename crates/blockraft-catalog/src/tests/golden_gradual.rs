//! The encodings of gradual pins and references, which must never change.

use std::collections::BTreeMap;

use blockraft_blocks::{Cid, Codec};
use blockraft_types::{ImportId, LogIndex, Sequence, SessionId, Turn};

use super::golden::{hex, lines, unhex};
use super::gradual::{carry_out, leaf, link, node, pin_id};
use super::history::{Log, image, name, open, pin_records, put};
use crate::commands::batch::{self, BatchBuilder, BatchLimits};
use crate::commands::graph_command::{AnyCommand, AnyRequest, GraphCommand};
use crate::commands::names::Names;
use crate::pins::label::Label;
use crate::pins::notes::Notes;
use crate::pins::pin::PinMode;
use crate::references::reference::{ReferenceChange, Target};
use blockraft_table::memory::MemoryTable;
use blockraft_table::table::Table;

fn label(text: &str) -> Label {
    Label::new(text).unwrap()
}

fn commands() -> [GraphCommand; 5] {
    let notes = Notes::new(BTreeMap::from([(label("key"), label("value"))])).unwrap();
    let target = |block| Some(Target(Cid::v1(Codec::DAG_PB, name(block))));
    let pin = pin_id(2, 0);
    let import = Some(ImportId { opened: LogIndex(300), number: 7 });
    let reference = Some(ReferenceChange { name: label("a"), expected: target(1), target: None });
    [
        GraphCommand::OpenPin { root: node(1), mode: PinMode::Recursive, name: label("name"), notes },
        GraphCommand::AdvancePin { pin },
        GraphCommand::MoveReference(ReferenceChange { name: label("a"), expected: None, target: target(1) }),
        GraphCommand::ReleasePin { pin: pin_id(300, 7) },
        GraphCommand::Publish { import, pin: Some(pin), reference },
    ]
}

#[test]
fn a_batch_of_version_4_is_read_and_written_as_ever() {
    let session = SessionId { opened: LogIndex(300), number: 0 };
    let turn = Some(Turn { session, sequence: Sequence(7), first_unanswered: Sequence(2) });
    let last = AnyRequest { turn, command: AnyCommand::Graph(GraphCommand::AdvancePin { pin: pin_id(2, 0) }) };
    let requests: Vec<AnyRequest> = commands().map(AnyRequest::from).into_iter().chain([put(1).into(), last]).collect();
    let mut builder = BatchBuilder::new(BatchLimits::default());
    requests.iter().cloned().try_for_each(|request| builder.push_any(request)).unwrap();
    let golden = include_str!("golden/batch.v4.hex");
    assert_eq!(hex(&builder.finish()), golden.trim_end());
    assert_eq!(batch::decode_any(&unhex(golden).into()).unwrap(), requests);
    let mut older = unhex(golden);
    older[0] = 3;
    assert_eq!(batch::decode_any(&older.into()), Err(batch::DecodeBatchError::Newer { number: 0 }));
}

#[test]
fn a_table_with_gradual_pins_is_read_and_written_as_ever() {
    let table = MemoryTable::new();
    let (mut catalog, mut log) = (open(&table), Log::new());
    let version = |table: &MemoryTable| table.view().get(&[0, 0, 0, 0, b's']).unwrap().unwrap()[0];
    catalog.apply(&log.commands([put(1), put(2), link(node(1), [leaf(2), leaf(3)])])).unwrap();
    assert_eq!(version(&table), 3, "an older release may open the table until the first gradual pin");
    carry_out(&mut catalog, log.any(commands()));
    assert_eq!(version(&table), 4);
    let golden: Vec<&str> = include_str!("golden/table-with-gradual-pins.v4.hex").lines().collect();
    assert_eq!(lines(&table).join("\n"), golden.join("\n"));
    assert_eq!(image(&open(&table)), image(&catalog));
    let records =
        pin_records(&catalog).into_iter().map(|record| format!("{} {}", hex(&record.name), hex(&record.value)));
    let golden: Vec<&str> = include_str!("golden/pin-records.v1.hex").lines().collect();
    assert_eq!(records.collect::<Vec<_>>().join("\n"), golden.join("\n"));
    catalog.apply(&log.commands([put(5)])).unwrap();
    assert_eq!(version(&table), 4, "for ever");
}

#[test]
fn commands_and_records_of_collections_are_read_and_written_as_ever() {
    let names = || Names::new(vec![name(1)]).unwrap();
    let commands =
        [GraphCommand::CollectOlder { names: names(), before: LogIndex(300) }, GraphCommand::Renew { names: names() }];
    let mut builder = BatchBuilder::new(BatchLimits::default());
    commands.iter().try_for_each(|command| builder.push_any(command.clone())).unwrap();
    let golden = include_str!("golden/collections.v4.hex");
    assert_eq!(hex(&builder.finish()), golden.trim_end());
    let read = batch::decode_any(&unhex(golden).into()).unwrap();
    assert_eq!(read, commands.map(AnyRequest::from));

    let (mut catalog, mut log) = (open(&MemoryTable::new()), Log::new());
    carry_out(&mut catalog, log.any([GraphCommand::CollectOlder { names: names(), before: LogIndex(1) }]));
    let records = pin_records(&catalog);
    assert_eq!(records.iter().map(|record| hex(&record.value)).collect::<Vec<_>>(), ["02000000000001"]);
}
