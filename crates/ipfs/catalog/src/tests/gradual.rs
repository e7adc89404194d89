//! The rules of gradual pins.

use blockraft_blocks::Codec;
use blockraft_types::{Entry, LogIndex, RequestId, SessionId, SessionSequenceNumber};

use super::history::{Log, dag_node, delete, name, open, put};
use crate::catalog::Catalog;
use crate::commands::command::Command;
use crate::commands::dag_command::{AnyCommand, DagCommand, Request};
use crate::dag::links::DagLinks;
use crate::dag::node_id::DagNodeId;
use crate::dag::walk::{MissingDagNode, MissingDagNodePart};
use crate::outcomes::dag_outcome::{AnyOutcome, DagOutcome};
use crate::outcomes::outcome::{Outcome, RecordedOutcome};
use crate::pins::gradual_pin::PinPhase;
use crate::pins::label::Label;
use crate::pins::notes::Notes;
use crate::pins::pin::{PinMode, PinStepLimits};
use crate::pins::pin_changes::CHANGES_MAX;
use crate::pins::pin_id::{PinCursor, PinId};
use crate::pins::pin_reader::ListedPin;
use blockraft_table::memory::MemoryTable;
use blockraft_table::table::{Change, Table, WriteBatch};

pub(super) fn node(block: u64) -> DagNodeId {
    dag_node(block, Codec::DAG_PB)
}

pub(super) fn leaf(block: u64) -> DagNodeId {
    dag_node(block, Codec::RAW)
}

pub(super) fn link(parent: DagNodeId, links: impl IntoIterator<Item = DagNodeId>) -> Command {
    Command::Link { parent, links: DagLinks::new(links).unwrap() }
}

pub(super) fn open_pin(root: DagNodeId, mode: PinMode, name: &str) -> DagCommand {
    DagCommand::OpenPin { root, mode, name: Label::new(name).unwrap(), notes: Notes::default() }
}

pub(super) const fn pin_id(opened: u64, number: u32) -> PinId {
    PinId { opened: LogIndex(opened), number }
}

pub(super) fn carry_out<T: Table>(catalog: &mut Catalog<T>, entry: Entry) -> Vec<AnyOutcome> {
    catalog.apply(&[entry], |_| None).unwrap().pop().unwrap().outcomes
}

/// Applies one command for gradual pins.
pub(super) fn dag<T: Table>(catalog: &mut Catalog<T>, log: &mut Log, command: impl Into<Request>) -> DagOutcome {
    match carry_out(catalog, log.commands([command]))[..] {
        [AnyOutcome::Dag(outcome)] => outcome,
        ref other => panic!("{other:?}"),
    }
}

/// Applies one other command.
pub(super) fn basic<T: Table>(catalog: &mut Catalog<T>, log: &mut Log, command: Command) -> Outcome {
    match carry_out(catalog, log.commands([command]))[..] {
        [AnyOutcome::Basic(settled)] => settled.outcome,
        ref other => panic!("{other:?}"),
    }
}

/// Does steps until a pin has no more work; `None` if the pin never ends.
pub(super) fn settle<T: Table>(catalog: &mut Catalog<T>, log: &mut Log, pin: PinId) -> Option<DagOutcome> {
    let step = |_| match dag(catalog, log, DagCommand::AdvancePin { pin }) {
        DagOutcome::PinGoesOn { .. } => None,
        outcome => Some(outcome),
    };
    (0..10_000).find_map(step)
}

fn step_by_step() -> (Catalog<MemoryTable>, Log) {
    let mut catalog = open(&MemoryTable::new());
    catalog.limit_steps(PinStepLimits { dag_nodes_max: 1, links_max: 1 });
    (catalog, Log::new())
}

#[test]
fn a_gradual_pin_holds_one_dag_node_after_the_other_and_gives_them_back_in_the_same_way() {
    let (mut catalog, mut log) = step_by_step();
    let dag_of_four = [link(node(1), [node(2), leaf(3)]), link(node(2), [leaf(3), leaf(4)])];
    catalog.apply_one(&log.commands((1..=5).map(put).chain(dag_of_four))).unwrap();
    let pin = pin_id(2, 0);
    let opened = dag(&mut catalog, &mut log, open_pin(node(1), PinMode::Recursive, "a"));
    assert_eq!(opened, DagOutcome::PinOpened { pin });
    let held = |catalog: &Catalog<MemoryTable>| {
        let holders = |&block: &u64| {
            catalog.reader().block_refs(&name(block)).unwrap().value.map_or(0, |block_refs| block_refs.holders)
        };
        (1..=5).filter(|block| holders(block) > 0).collect::<Vec<u64>>()
    };
    assert_eq!(held(&catalog), [0; 0]);
    let advance = DagCommand::AdvancePin { pin };
    assert_eq!(dag(&mut catalog, &mut log, advance.clone()), DagOutcome::PinGoesOn { wanted: 2 });
    assert_eq!(held(&catalog), [1]);
    assert_eq!(settle(&mut catalog, &mut log, pin), Some(DagOutcome::PinComplete));
    assert_eq!(dag(&mut catalog, &mut log, advance.clone()), DagOutcome::PinComplete);
    assert_eq!(held(&catalog), [1, 2, 3, 4]);
    let record = catalog.reader().gradual_pin(&pin).unwrap().value.unwrap();
    assert_eq!((record.phase, record.vertices, record.blocks, record.bytes), (PinPhase::Complete, 4, 4, 410));
    assert_eq!(record.wanted(), 0);
    for (block, outcome) in [(1, Outcome::HeldByPin), (3, Outcome::HeldByPin), (5, Outcome::Deleted)] {
        assert_eq!(basic(&mut catalog, &mut log, delete(block)), outcome);
    }
    assert_eq!(basic(&mut catalog, &mut log, Command::Collect { multihash: name(4) }), Outcome::HeldByPin);

    assert_eq!(dag(&mut catalog, &mut log, DagCommand::ReleasePin { pin }), DagOutcome::PinReleasing);
    assert_eq!(dag(&mut catalog, &mut log, DagCommand::ReleasePin { pin }), DagOutcome::PinReleasing);
    assert_eq!(dag(&mut catalog, &mut log, advance.clone()), DagOutcome::PinGoesOn { wanted: 2 });
    assert_eq!(held(&catalog), [2, 3, 4]);
    assert_eq!(basic(&mut catalog, &mut log, delete(1)), Outcome::Deleted, "the rest is found without the root");
    assert_eq!(settle(&mut catalog, &mut log, pin), Some(DagOutcome::PinReleased));
    assert_eq!(held(&catalog), [0; 0]);
    assert_eq!(dag(&mut catalog, &mut log, advance), DagOutcome::PinAbsent);
    assert_eq!(dag(&mut catalog, &mut log, DagCommand::ReleasePin { pin }), DagOutcome::PinAbsent);
    assert_eq!(super::history::pin_records(&catalog).len(), 1, "only the totals are left");
}

#[test]
fn a_direct_gradual_pin_holds_its_root_alone() {
    let (mut catalog, mut log) = step_by_step();
    catalog.apply_one(&log.commands([put(1), put(2), link(node(1), [leaf(2)])])).unwrap();
    dag(&mut catalog, &mut log, open_pin(node(1), PinMode::Direct, ""));
    let advance = DagCommand::AdvancePin { pin: pin_id(2, 0) };
    assert_eq!(dag(&mut catalog, &mut log, advance), DagOutcome::PinComplete);
    assert_eq!(basic(&mut catalog, &mut log, delete(1)), Outcome::HeldByPin);
    assert_eq!(basic(&mut catalog, &mut log, delete(2)), Outcome::Deleted);
}

/// Missing DAG nodes must neither hide the ones after them nor stay unnoticed when their blocks arrive.
#[test]
fn a_pin_holds_what_is_there_says_what_lacks_and_goes_on_when_that_arrives() {
    let (mut catalog, mut log) = step_by_step();
    let children: Vec<DagNodeId> = (2..=20).map(leaf).collect();
    catalog.apply_one(&log.commands([put(1), put(2), put(20), link(node(1), children)])).unwrap();
    let pin = pin_id(2, 0);
    dag(&mut catalog, &mut log, open_pin(node(1), PinMode::Recursive, ""));
    assert_eq!(settle(&mut catalog, &mut log, pin), Some(DagOutcome::PinStuck { lacking: 17 }));
    assert_eq!(basic(&mut catalog, &mut log, delete(20)), Outcome::HeldByPin);
    let mut lacking = Vec::new();
    let mut after = None;
    loop {
        let page = catalog.reader().lacking(&pin, after, 4).unwrap().value;
        lacking.extend(page.items);
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    let mut expected: Vec<MissingDagNode> =
        (3..20).map(|block| MissingDagNode { dag_node: leaf(block), lack: MissingDagNodePart::Block }).collect();
    expected.sort();
    assert_eq!(lacking, expected);

    catalog.apply_one(&log.commands((3..20).filter(|block| *block != 11).map(put))).unwrap();
    let still = catalog.reader().lacking(&pin, None, 100).unwrap().value.items;
    assert_eq!(still, [MissingDagNode { dag_node: leaf(11), lack: MissingDagNodePart::Block }]);
    assert_eq!(settle(&mut catalog, &mut log, pin), Some(DagOutcome::PinStuck { lacking: 1 }));
    assert_eq!(settle(&mut catalog, &mut log, pin), Some(DagOutcome::PinStuck { lacking: 1 }), "each time");
    catalog.apply_one(&log.commands([put(11)])).unwrap();
    assert_eq!(settle(&mut catalog, &mut log, pin), Some(DagOutcome::PinComplete));
}

#[test]
fn a_pin_waits_for_links_too() {
    let (mut catalog, mut log) = step_by_step();
    let pin = pin_id(1, 0);
    dag(&mut catalog, &mut log, open_pin(node(1), PinMode::Recursive, ""));
    let missing_part = |catalog: &Catalog<MemoryTable>| {
        let missing = catalog.reader().lacking(&pin, None, 9).unwrap().value.items;
        missing.into_iter().map(|missing| missing.lack).collect::<Vec<_>>()
    };
    assert_eq!(settle(&mut catalog, &mut log, pin), Some(DagOutcome::PinStuck { lacking: 1 }));
    assert_eq!(missing_part(&catalog), [MissingDagNodePart::Block]);
    catalog.apply_one(&log.commands([put(1)])).unwrap();
    assert_eq!(settle(&mut catalog, &mut log, pin), Some(DagOutcome::PinStuck { lacking: 1 }));
    assert_eq!(missing_part(&catalog), [MissingDagNodePart::Links]);
    assert_eq!(basic(&mut catalog, &mut log, delete(1)), Outcome::Deleted, "a wanted block isn't held");
    catalog.apply_one(&log.commands([put(1), link(node(1), [])])).unwrap();
    assert_eq!(settle(&mut catalog, &mut log, pin), Some(DagOutcome::PinComplete));
}

#[test]
fn the_missing_parts_are_listed_without_decoding_links() {
    let table = MemoryTable::new();
    let mut log = Log::new();
    let pin = pin_id(1, 0);
    let mut catalog = open(&table);
    dag(&mut catalog, &mut log, open_pin(node(1), PinMode::Recursive, ""));
    assert_eq!(settle(&mut catalog, &mut log, pin), Some(DagOutcome::PinStuck { lacking: 1 }));
    catalog.apply_one(&log.commands([put(1), link(dag_node(1, Codec::DAG_CBOR), [])])).unwrap();
    assert_eq!(
        catalog.reader().lacking_next(&pin).unwrap().value,
        [MissingDagNode { dag_node: node(1), lack: MissingDagNodePart::Links }]
    );
    catalog.apply_one(&log.commands([link(node(1), [leaf(2)])])).unwrap();
    // Any attempt to decode this record fails.
    let key = catalog.reader().export().unwrap().keys.links(&node(1));
    table.write(WriteBatch { changes: vec![Change::Set { key, value: vec![0xff] }] }).unwrap();
    assert!(catalog.reader().links(&node(1)).is_err());
    assert_eq!(catalog.reader().lacking_next(&pin).unwrap().value, []);
}

/// A node that records the links named here saves the next step from being in vain.
#[test]
fn the_missing_parts_for_the_next_step_are_those_behind_the_last_one() {
    let (mut catalog, mut log) = step_by_step();
    let pin = pin_id(2, 0);
    let children = [node(2), node(3), node(4)];
    catalog.apply_one(&log.commands((1..=4).map(put).chain([link(node(1), children)]))).unwrap();
    dag(&mut catalog, &mut log, open_pin(node(1), PinMode::Recursive, ""));
    let next = |catalog: &Catalog<MemoryTable>| catalog.reader().lacking_next(&pin).unwrap().value;
    assert_eq!(next(&catalog), [], "the root is ahead");
    assert_eq!(settle(&mut catalog, &mut log, pin), Some(DagOutcome::PinStuck { lacking: 3 }));
    for wanted in [2, 1] {
        let missing = next(&catalog);
        assert_eq!((missing.len(), missing[0].lack), (wanted + 1, MissingDagNodePart::Links));
        assert_eq!(basic(&mut catalog, &mut log, link(missing[0].dag_node, [])), Outcome::Linked);
        let advanced = dag(&mut catalog, &mut log, DagCommand::AdvancePin { pin });
        assert_eq!(advanced, DagOutcome::PinGoesOn { wanted: wanted as u64 });
    }
    let last = next(&catalog)[0].dag_node;
    assert_eq!(basic(&mut catalog, &mut log, link(last, [])), Outcome::Linked);
    assert_eq!(next(&catalog), []);
    assert_eq!(settle(&mut catalog, &mut log, pin), Some(DagOutcome::PinComplete));
    assert_eq!(next(&catalog), []);
}

#[test]
fn a_reader_learns_which_pins_changed_since_an_earlier_look() {
    let (mut catalog, mut log) = step_by_step();
    let reader = catalog.reader();
    let first = reader.changed_pins(None);
    assert_eq!(first.pins, Some([].into()));
    let one = pin_id(1, 0);
    let other = pin_id(2, 0);
    dag(&mut catalog, &mut log, open_pin(node(1), PinMode::Recursive, "one"));
    dag(&mut catalog, &mut log, open_pin(node(1), PinMode::Recursive, "other"));
    let opened = reader.changed_pins(Some(first.seen));
    assert_eq!(opened.pins, Some([one, other].into()));
    dag(&mut catalog, &mut log, DagCommand::AdvancePin { pin: other });
    assert_eq!(reader.changed_pins(Some(opened.seen)).pins, Some([other].into()));
    assert_eq!(reader.changed_pins(Some(first.seen)).pins, Some([one, other].into()));
    assert_eq!(reader.changed_pins(None).pins, Some([].into()));
    for _ in 0..CHANGES_MAX {
        dag(&mut catalog, &mut log, DagCommand::AdvancePin { pin: one });
    }
    assert_eq!(reader.changed_pins(Some(opened.seen)).pins, None, "too many to remember");
}

#[test]
fn a_pin_that_was_never_filled_is_released_too() {
    let (mut catalog, mut log) = step_by_step();
    catalog.apply_one(&log.commands([put(1), put(2), link(node(1), (2..9).map(leaf))])).unwrap();
    for steps in 0..12 {
        let DagOutcome::PinOpened { pin } = dag(&mut catalog, &mut log, open_pin(node(1), PinMode::Recursive, ""))
        else {
            panic!("its name is free again")
        };
        for _ in 0..steps {
            dag(&mut catalog, &mut log, DagCommand::AdvancePin { pin });
        }
        dag(&mut catalog, &mut log, DagCommand::ReleasePin { pin });
        assert_eq!(settle(&mut catalog, &mut log, pin), Some(DagOutcome::PinReleased));
        assert_eq!(super::history::pin_records(&catalog).len(), 1);
    }
    assert_eq!(basic(&mut catalog, &mut log, delete(1)), Outcome::Deleted);
    assert_eq!(basic(&mut catalog, &mut log, delete(2)), Outcome::Deleted);
}

#[test]
fn a_pin_counts_a_block_once_however_many_codecs_lead_to_it() {
    let (mut catalog, mut log) = step_by_step();
    catalog.apply_one(&log.commands([put(1), put(2), link(node(1), [node(2), leaf(2)]), link(node(2), [])])).unwrap();
    let pin = pin_id(2, 0);
    dag(&mut catalog, &mut log, open_pin(node(1), PinMode::Recursive, ""));
    settle(&mut catalog, &mut log, pin);
    let record = catalog.reader().gradual_pin(&pin).unwrap().value.unwrap();
    assert_eq!((record.vertices, record.blocks, record.bytes), (3, 2, 203));
    assert_eq!(catalog.reader().block_refs(&name(2)).unwrap().value.unwrap().holders, 1);
    let holders = catalog.reader().holders(&name(2), None, 9).unwrap().value.items;
    assert_eq!(holders, [(pin, Codec::RAW), (pin, Codec::DAG_PB)]);
}

#[test]
fn gradual_and_immediate_pins_hold_a_block_together_and_are_listed_together() {
    let (mut catalog, mut log) = step_by_step();
    let immediate = Command::Pin { root: node(1), mode: PinMode::Recursive };
    catalog.apply_one(&log.commands([put(1), put(2), link(node(1), [leaf(2)]), immediate])).unwrap();
    let first = pin_id(2, 0);
    let second = pin_id(2, 1);
    let third = pin_id(2, 2);
    let opened = [(node(1), "a"), (node(1), "b"), (leaf(2), "")];
    carry_out(&mut catalog, log.commands(opened.map(|(root, name)| open_pin(root, PinMode::Recursive, name))));
    for pin in [first, second, third] {
        assert_eq!(settle(&mut catalog, &mut log, pin), Some(DagOutcome::PinComplete));
    }
    assert_eq!(catalog.reader().block_refs(&name(2)).unwrap().value.unwrap().holders, 4);
    let holders = |after, limit| {
        let page = catalog.reader().holders(&name(2), after, limit).unwrap().value;
        (page.items.into_iter().map(|(pin, _)| pin).collect::<Vec<_>>(), page.next)
    };
    assert_eq!(holders(None, 9), (vec![first, second, third], None));
    let (page, next) = holders(None, 2);
    assert_eq!((page, holders(next, 2)), (vec![first, second], (vec![third], None)));

    for limit in [1, 2, 100] {
        let mut listed = Vec::new();
        let mut after = None::<PinCursor>;
        loop {
            let page = catalog.reader().pins(after, limit).unwrap().value;
            listed.extend(page.items.into_iter().map(|pin| match pin {
                ListedPin::Gradual { id, pin } => (Some(id), pin.root, pin.mode),
                ListedPin::Immediate { root, mode } => (None, root, mode),
            }));
            after = page.next;
            if after.is_none() {
                break;
            }
        }
        let gradual = [(first, node(1)), (second, node(1)), (third, leaf(2))];
        let mut expected = gradual.map(|(id, root)| (Some(id), root, PinMode::Recursive)).to_vec();
        expected.push((None, node(1), PinMode::Recursive));
        assert_eq!(listed, expected, "in pages of {limit}");
    }
    let of_root = catalog.reader().pins_of_root(&name(1), None, 1).unwrap().value;
    let behind = catalog.reader().pins_of_root(&name(1), Some(&of_root[0].1), 9).unwrap().value;
    assert_eq!((of_root[0].0, behind.len(), behind[0].0), (first, 1, second));
    let unpin = Command::Unpin { root: node(1), mode: PinMode::Recursive };
    assert_eq!(basic(&mut catalog, &mut log, unpin), Outcome::Unpinned);
    assert_eq!(basic(&mut catalog, &mut log, delete(1)), Outcome::HeldByPin);
}

#[test]
fn a_pin_is_opened_once_however_often_it_is_asked_for() {
    let (mut catalog, mut log) = step_by_step();
    let pin = pin_id(1, 0);
    let command = open_pin(node(1), PinMode::Recursive, "a");
    assert_eq!(dag(&mut catalog, &mut log, command.clone()), DagOutcome::PinOpened { pin });
    assert_eq!(dag(&mut catalog, &mut log, command.clone()), DagOutcome::PinExists { pin });
    let name = Label::new("a").unwrap();
    assert_eq!(catalog.reader().find_pin(&node(1), PinMode::Recursive, &name).unwrap().value, Some(pin));
    let others = [open_pin(node(1), PinMode::Direct, "a"), open_pin(node(1), PinMode::Recursive, "")];
    for other in others {
        assert!(matches!(dag(&mut catalog, &mut log, other), DagOutcome::PinOpened { .. }));
    }
    dag(&mut catalog, &mut log, DagCommand::ReleasePin { pin });
    assert_eq!(dag(&mut catalog, &mut log, command), DagOutcome::PinOpened { pin: pin_id(6, 0) });
}

#[test]
fn a_session_carries_a_command_for_gradual_pins_out_once() {
    let (mut catalog, mut log) = step_by_step();
    catalog.apply_one(&log.commands([Command::OpenSession])).unwrap();
    let in_session = |sequence, opened| {
        let session = SessionId { opened: LogIndex(opened), number: 0 };
        let request_id = RequestId {
            session,
            sequence: SessionSequenceNumber(sequence),
            first_unanswered: SessionSequenceNumber(0),
        };
        let command = AnyCommand::Dag(open_pin(node(1), PinMode::Recursive, "a"));
        Request { request_id: Some(request_id), command }
    };
    let pin = pin_id(2, 0);
    assert_eq!(dag(&mut catalog, &mut log, in_session(1, 1)), DagOutcome::PinOpened { pin });
    let position = catalog.state().position;
    dag(&mut catalog, &mut log, DagCommand::ReleasePin { pin });
    settle(&mut catalog, &mut log, pin);
    assert_eq!(dag(&mut catalog, &mut log, in_session(1, 1)), DagOutcome::Repeated { position });
    let expired = DagOutcome::Refused { outcome: Outcome::SessionExpired };
    assert_eq!(dag(&mut catalog, &mut log, in_session(2, 99)), expired);
    assert_eq!(catalog.reader().pins(None, 9).unwrap().value.items, []);
}

#[test]
fn an_entry_may_mix_basic_commands_with_those_for_gradual_pins() {
    let (mut catalog, mut log) = step_by_step();
    let entry = log.commands([Request::from(put(1)), open_pin(leaf(1), PinMode::Direct, "").into(), put(1).into()]);
    let position = entry.head.position;
    let basic = |outcome| AnyOutcome::Basic(RecordedOutcome { outcome, position });
    let opened = AnyOutcome::Dag(DagOutcome::PinOpened { pin: pin_id(1, 1) });
    assert_eq!(carry_out(&mut catalog, entry), [basic(Outcome::Created), opened, basic(Outcome::AlreadyPresent)]);
}
