//! The cluster version, and the limit of codecs that depends on it.

use blockraft_blocks::{Cid, Codec};
use blockraft_table::memory::MemoryTable;

use super::golden::hex;
use super::gradual::{basic, carry_out, dag, leaf, link, node, pin_id};
use super::history::{Log, dag_node, image, name, open, pin_records, put};
use super::old_batches::with_version;
use super::snapshot::take_over;
use crate::ClusterVersion::{Hosting, Initial, Requests, Upkeep};
use crate::RequestCommand::{AddPin, CommitFolders, Enable, FinishReplacement, RaiseVersion};
use crate::pins::totals::TotalsRecord;
use crate::record::DecodeRecordError;
use crate::{
    AnyCommand, AnyOutcome, Label, MfsCommit, NewPin, Notes, Outcome, PinMode, PinRoot, ReferenceTarget, Request,
};

fn alone(command: impl Into<AnyCommand>) -> Request {
    Request { request_id: None, command: command.into() }
}

#[test]
fn the_version_only_rises_and_travels_in_the_record_of_the_totals() {
    let mut catalog = open(&MemoryTable::new());
    let mut log = Log::new();
    assert_eq!(catalog.reader().cluster_version().unwrap().value, Initial);
    let steps =
        [(Enable, Requests), (RaiseVersion(Upkeep), Upkeep), (Enable, Upkeep), (RaiseVersion(Requests), Upkeep)];
    for (command, version) in steps {
        dag(&mut catalog, &mut log, alone(command));
        let mut copy = open(&MemoryTable::new());
        take_over(&mut copy, &catalog);
        assert_eq!(copy.reader().cluster_version().unwrap().value, version);
    }
    assert_eq!(log.commands([alone(RaiseVersion(Upkeep))]).body[..], [9, 1, 0, 13, 7, 12, 2]);
    let mut record = pin_records(&catalog)[0].value.to_vec();
    assert_eq!(record, [7, 0, 0, 0, 0, 0, 0, 0, 0]);

    assert_eq!(log.commands([alone(RaiseVersion(Hosting))]).body[..], [9, 1, 0, 13, 7, 12, 3]);
    let mut catalog = open(&MemoryTable::new());
    let mut log = Log::new();
    carry_out(&mut catalog, log.commands([Hosting, Upkeep].map(|version| alone(RaiseVersion(version)))));
    let mut copy = open(&MemoryTable::new());
    take_over(&mut copy, &catalog);
    assert_eq!(copy.reader().cluster_version().unwrap().value, Hosting);
    assert_eq!(pin_records(&catalog)[0].value[..], [8, 0, 0, 0, 0, 0, 0, 0, 0]);
    let raise = log.commands([alone(RaiseVersion(crate::ClusterVersion::Denylists))]);
    assert_eq!(raise.body[..], [9, 1, 0, 13, 7, 12, 4]);
    carry_out(&mut catalog, raise);
    assert_eq!(catalog.reader().cluster_version().unwrap().value, crate::ClusterVersion::Denylists);
    assert_eq!(pin_records(&catalog)[0].value[..], [9, 0, 0, 0, 0, 0, 0, 0, 0]);
    record[0] = 10;
    assert_eq!(TotalsRecord::decode(&record), Err(DecodeRecordError::Version { found: 10, supported: 9 }));
}

#[test]
fn commands_and_records_of_version_7_are_read_and_written_as_ever() {
    let mut catalog = open(&MemoryTable::new());
    let mut log = Log::new();
    let named = NewPin::new(PinRoot::any(leaf(2)), PinMode::Recursive, Label::new("a").unwrap(), Notes::default());
    let commit = MfsCommit::new(None, ReferenceTarget(Cid::v1(Codec::DAG_PB, name(1))), vec![(node(1), vec![leaf(2)])]);
    let finish = FinishReplacement { old: pin_id(2, 1), new: pin_id(300, 7) };
    let commands = [RaiseVersion(Upkeep), AddPin(named.clone()), AddPin(named), CommitFolders(commit.into()), finish];
    catalog.apply_one(&log.commands([put(1), put(2)])).unwrap();
    let entry = log.commands(commands.map(alone));
    let mut lines = vec![hex(&with_version(7, &entry.body))];
    carry_out(&mut catalog, entry);
    lines.extend(pin_records(&catalog).iter().map(|record| format!("{} {}", hex(&record.name), hex(&record.value))));
    assert_eq!(lines.join("\n"), include_str!("golden/upkeep.v7.hex").trim_end());
}

#[test]
fn codecs_without_links_take_no_slot_from_the_raise_on() {
    let mut catalog = open(&MemoryTable::new());
    let mut log = Log::new();
    let marked = |codec: Codec| Codec(codec.0 | 1 << 63);
    let plain = [Codec::JSON, Codec::CBOR, marked(Codec::RAW), marked(Codec::CBOR)];
    catalog
        .apply_one(&log.commands([put(1)].into_iter().chain(plain.map(|codec| link(dag_node(1, codec), [])))))
        .unwrap();
    assert_eq!(basic(&mut catalog, &mut log, link(node(1), [])), Outcome::TooManyCodecs);
    let outcomes = carry_out(&mut catalog, log.commands([alone(RaiseVersion(Upkeep)), alone(link(node(1), []))]));
    assert!(matches!(outcomes[1], AnyOutcome::Basic(settled) if settled.outcome == Outcome::Linked));

    for codec in [Codec::DAG_CBOR, Codec::DAG_JSON, marked(Codec::JSON)] {
        assert_eq!(basic(&mut catalog, &mut log, link(dag_node(1, codec), [leaf(2)])), Outcome::Linked);
    }
    assert_eq!(basic(&mut catalog, &mut log, link(dag_node(1, Codec(0x78)), [])), Outcome::TooManyCodecs);
    let mut copy = open(&MemoryTable::new());
    take_over(&mut copy, &catalog);
    assert_eq!(image(&copy), image(&catalog));
}
