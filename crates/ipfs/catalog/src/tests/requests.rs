//! The rules and the format of request commands.

use blockraft_blocks::{Cid, Codec};
use blockraft_table::memory::MemoryTable;
use blockraft_types::{LogIndex, Sequence, SessionId, RequestId};

use super::golden::{check_batch, hex, lines, with_newest_state};
use super::gradual::{basic, graph, leaf, link, node, pin_id, settle};
use super::history::{Log, delete, image, name, open, pin_records, put};
use super::snapshot::take_over;
use crate::RequestCommand::{AbandonPin, AddPin, ChangeReference, Enable, OpenImport, Publish, RemovePins, ReplacePin};
use crate::{
    Catalog, Command, DagOutcome, ImportHolder, Label, NewPin, Notes, Outcome, PinId, PinMode, PinModes, PinNames,
    PinRoot, PinSelection, ReferenceChange, Request, RequestCommand, ReferenceTarget,
};

/// A catalog with a session, the root 1, and its absent leaf 2.
struct Fixture {
    table: MemoryTable,
    catalog: Catalog<MemoryTable>,
    log: Log,
}

impl Fixture {
    fn new() -> Self {
        let (table, mut log) = (MemoryTable::new(), Log::with_old_batches());
        let mut catalog = open(&table);
        catalog.apply_one(&log.commands([Command::OpenSession, put(1), link(node(1), [leaf(2)])])).unwrap();
        Self { table, catalog, log }
    }

    fn in_turn(&self, command: RequestCommand) -> Request {
        let (session, sequence) = (SessionId { opened: LogIndex(1), number: 0 }, Sequence(self.log.position.index.0));
        Request { turn: Some(RequestId { session, sequence, first_unanswered: Sequence(0) }), command: command.into() }
    }

    /// Applies a command twice in one turn. The repetition must change nothing, and tell the first outcome.
    fn ask(&mut self, command: RequestCommand) -> DagOutcome {
        let request = self.in_turn(command);
        let state = |catalog: &Catalog<MemoryTable>| (pin_records(catalog), catalog.reader().imports().unwrap().value);
        let first = graph(&mut self.catalog, &mut self.log, request.clone());
        let before = state(&self.catalog);
        let expected =
            if let DagOutcome::PinOpened { pin } = first { DagOutcome::PinExists { pin } } else { first };
        assert_eq!(graph(&mut self.catalog, &mut self.log, request), expected);
        assert_eq!(state(&self.catalog), before);
        first
    }

    /// Adds a pin, and takes all possible steps.
    fn add(&mut self, request: NewPin) -> PinId {
        let (DagOutcome::PinOpened { pin } | DagOutcome::PinExists { pin } | DagOutcome::AlreadyPinned { pin }) =
            self.ask(AddPin(request))
        else {
            panic!("refused");
        };
        settle(&mut self.catalog, &mut self.log, pin).unwrap();
        pin
    }

    fn basic(&mut self, command: Command) -> Outcome {
        basic(&mut self.catalog, &mut self.log, command)
    }

    fn remove(&mut self, root: PinRoot, modes: PinModes) -> DagOutcome {
        self.ask(RemovePins(PinSelection::new(root, modes, PinNames::All)))
    }
}

fn v0() -> PinRoot {
    PinRoot::of(&Cid::v0(name(1)).unwrap()).unwrap()
}

fn v1() -> PinRoot {
    PinRoot::of(&Cid::v1(Codec::DAG_PB, name(1))).unwrap()
}

fn recursive(root: PinRoot) -> NewPin {
    NewPin::new(root, PinMode::Recursive, Label::default(), Notes::default())
}

fn abandon(pin: PinId) -> RequestCommand {
    AbandonPin { pin, notes: Notes::default() }
}

fn set_site() -> ReferenceChange {
    ReferenceChange { name: Label::new("site").unwrap(), expected: None, target: Some(ReferenceTarget(v1().cid())) }
}

const fn removed(widest: Option<PinMode>) -> DagOutcome {
    DagOutcome::PinsRemoved { widest }
}

#[test]
fn a_failed_request_releases_only_a_pin_that_nobody_relies_on() {
    let mut scene = Fixture::new();
    let alone = scene.add(recursive(v0()));
    assert_eq!(scene.ask(abandon(alone)), DagOutcome::PinReleasing);
    let ordered = scene.add(recursive(v1()));
    assert_eq!(scene.add(NewPin { waits: true, ..recursive(v1()) }), ordered);
    assert_eq!(scene.ask(abandon(ordered)), DagOutcome::PinIncomplete);
    let shared = scene.add(recursive(v0()));
    scene.basic(put(2));
    assert_eq!(scene.add(recursive(v0())), shared);
    assert_eq!(scene.ask(abandon(shared)), DagOutcome::PinComplete);
    assert_eq!(scene.basic(delete(2)), Outcome::HeldByPin);
}

#[test]
fn a_request_cancels_a_replacement_only_after_the_raise_of_the_version() {
    for (is_raised, outcome) in [(false, DagOutcome::PinReleasing), (true, DagOutcome::PinAbsent)] {
        let (mut scene, label) = (Fixture::new(), |text: &str| Label::new(text).unwrap());
        scene.basic(put(2));
        if is_raised {
            scene.ask(RequestCommand::RaiseVersion(crate::ClusterVersion::Upkeep));
        }
        let first = NewPin { name: label("site"), ..recursive(v0()) };
        let old = scene.add(first.clone());
        let notes = Notes::new([(label(crate::ORDER_NOTE), label(&format!("1  {old}")))].into()).unwrap();
        let new = scene.add(NewPin { notes, waits: true, ..recursive(v1()) });
        let before = pin_records(&scene.catalog);
        assert_eq!(scene.add(first), old);
        assert_eq!(pin_records(&scene.catalog) != before, is_raised);
        assert_eq!(scene.catalog.reader().replaced_pins(old, new).unwrap().is_empty(), is_raised);
        assert_eq!(scene.ask(ReplacePin { old, new }), outcome);
    }
}

#[test]
fn an_inherited_claim_is_cancelled_by_a_request_from_before_the_heir() {
    for (is_requested, is_heir, stays) in [(true, true, true), (true, false, false), (false, true, false)] {
        let (mut scene, label) = (Fixture::new(), |text: &str| Label::new(text).unwrap());
        scene.basic(put(2));
        scene.ask(RequestCommand::RaiseVersion(crate::ClusterVersion::Upkeep));
        let order = |name, note: String| {
            let notes = Notes::new([(label(crate::ORDER_NOTE), label(&note))].into()).unwrap();
            NewPin { name: label(name), notes, waits: true, ..recursive(v1()) }
        };
        let old = scene.add(order("site", "1".into()));
        let first = scene.add(order("first", format!("2  {old}")));
        if is_requested {
            scene.add(order("site", "3".into()));
        }
        let new = scene.add(order("heir", if is_heir { format!("4  {old} {first}") } else { format!("4  {old}") }));
        assert_eq!(scene.ask(RequestCommand::FinishReplacement { old, new }) == DagOutcome::PinAbsent, stays);
    }
}

#[test]
fn a_leaf_is_pinned_at_once_or_not_at_all() {
    let mut scene = Fixture::new();
    let pin = || RequestCommand::PinLeaf(recursive(PinRoot::any(node(3))));
    assert_eq!(hex(&postcard::to_vec(&pin()).unwrap()[..1]), "0b", "the tag belongs to the format");
    assert_eq!(scene.ask(pin()), DagOutcome::PinAbsent);
    assert_eq!(scene.remove(PinRoot::any(node(3)), PinModes::Both), removed(None));
    scene.basic(put(3));
    assert_eq!([scene.ask(pin()), scene.ask(pin())], [DagOutcome::PinComplete; 2]);
    assert_eq!(scene.basic(delete(3)), Outcome::HeldByPin);
    assert_eq!(scene.ask(RequestCommand::PinLeaf(recursive(v0()))), DagOutcome::PinIncomplete, "recorded links stay");
}

#[test]
fn a_commit_of_the_folders_moves_root_and_pin_together_or_not_at_all() {
    let mut scene = Fixture::new();
    let root = |number| ReferenceTarget(Cid::v1(Codec::DAG_PB, name(number)));
    let commit = |expected, number| {
        let links = vec![(node(number), vec![leaf(2)])];
        RequestCommand::CommitFolders(Box::new(crate::MfsCommit::new(expected, root(number), links)))
    };
    scene.basic(put(3));
    assert_eq!(scene.ask(commit(None, 3)), DagOutcome::PinIncomplete);
    assert_eq!(scene.basic(delete(3)), Outcome::Deleted);
    scene.basic(put(2));
    scene.basic(put(3));
    assert_eq!(scene.ask(commit(None, 1)), DagOutcome::ReferenceMoved);
    assert_eq!(scene.ask(commit(None, 3)), DagOutcome::ReferenceDiffers);
    assert_eq!(scene.ask(commit(Some(root(1)), 3)), DagOutcome::ReferenceMoved);
    assert_eq!(scene.ask(commit(Some(root(3)), 3)), DagOutcome::ReferenceMoved);
    let deleted = [1, 2, 3].map(|number| scene.basic(delete(number)));
    assert_eq!(deleted, [Outcome::Deleted, Outcome::HeldByPin, Outcome::HeldByPin]);
}

#[test]
fn two_spellings_are_two_pins_and_an_older_pin_answers_to_both() {
    let mut scene = Fixture::new();
    scene.basic(put(2));
    for root in [v0(), v1()] {
        scene.basic(Command::Pin { root: node(1), mode: PinMode::Recursive });
        scene.add(recursive(PinRoot::any(node(1))));
        assert_eq!(scene.remove(root, PinModes::Both), removed(Some(PinMode::Recursive)));
        assert_eq!(scene.remove(PinRoot::any(node(1)), PinModes::Both), removed(None));
    }
    assert_ne!(scene.add(recursive(v0())), scene.add(recursive(v1())));
    for root in [v0(), v1()] {
        assert_eq!(scene.remove(root, PinModes::Both), removed(Some(PinMode::Recursive)));
        assert_eq!(scene.remove(root, PinModes::Both), removed(None));
    }
}

#[test]
fn an_exclusive_pin_replaces_the_direct_pin_only_when_it_is_complete() {
    let mut scene = Fixture::new();
    let exclusive = |mode| NewPin { mode, is_exclusive: true, ..recursive(v0()) };
    let direct = scene.add(exclusive(PinMode::Direct));
    scene.add(exclusive(PinMode::Recursive));
    assert_eq!(scene.ask(AddPin(exclusive(PinMode::Direct))), DagOutcome::AlreadyPinned { pin: direct });
    scene.basic(put(2));
    scene.add(exclusive(PinMode::Recursive));
    assert_eq!(scene.ask(AddPin(exclusive(PinMode::Direct))), DagOutcome::PinnedRecursively);
    assert_eq!(scene.remove(v0(), PinModes::DirectUnlessRecursive), DagOutcome::PinnedRecursively);
    assert_eq!(scene.remove(v0(), PinModes::Only(PinMode::Direct)), removed(None));
}

#[test]
fn a_failed_request_that_joined_an_order_leaves_the_direct_pin() {
    let mut scene = Fixture::new();
    scene.add(NewPin { mode: PinMode::Direct, ..recursive(v0()) });
    let order = scene.add(NewPin { waits: true, ..recursive(v0()) });
    scene.add(NewPin { is_exclusive: true, ..recursive(v0()) });
    scene.ask(abandon(order));
    scene.basic(put(2));
    assert_eq!(settle(&mut scene.catalog, &mut scene.log, order), Some(DagOutcome::PinComplete));
    assert_eq!(scene.remove(v0(), PinModes::Only(PinMode::Direct)), removed(Some(PinMode::Direct)));
}

#[test]
fn a_repetition_does_not_take_a_later_pin_with_other_notes_for_its_own() {
    let mut scene = Fixture::new();
    let notes = Notes::new([(Label::new("key").unwrap(), Label::default())].into()).unwrap();
    let first = scene.in_turn(AddPin(NewPin { notes, ..recursive(v0()) }));
    graph(&mut scene.catalog, &mut scene.log, first.clone());
    scene.remove(v0(), PinModes::Both);
    scene.add(recursive(v0()));
    assert_eq!(graph(&mut scene.catalog, &mut scene.log, first), DagOutcome::PinAbsent);
}

#[test]
fn a_removal_takes_any_number_of_names_and_the_widest_mode_first() {
    let mut scene = Fixture::new();
    scene.add(NewPin { mode: PinMode::Direct, ..recursive(v0()) });
    for number in 0..70 {
        scene.ask(AddPin(NewPin { name: Label::new(number.to_string()).unwrap(), ..recursive(v0()) }));
    }
    for widest in [Some(PinMode::Recursive), Some(PinMode::Direct), None] {
        assert_eq!(scene.remove(v0(), PinModes::Widest), removed(widest));
    }
}

#[test]
fn two_pins_that_replace_each_other_never_both_go() {
    let mut scene = Fixture::new();
    scene.basic(put(2));
    let (one, other) = (scene.add(recursive(v0())), scene.add(recursive(v1())));
    assert_eq!(scene.ask(ReplacePin { old: one, new: other }), DagOutcome::PinReleasing);
    assert_eq!(scene.ask(ReplacePin { old: other, new: one }), DagOutcome::PinIncomplete);
    let update = PinSelection { successor: Some(v0()), ..PinSelection::new(v1(), PinModes::Both, PinNames::All) };
    assert_eq!(scene.ask(RemovePins(update.clone())), DagOutcome::PinIncomplete);
    let own_successor = PinSelection { successor: Some(v1()), ..update };
    assert_eq!(scene.ask(RemovePins(own_successor)), DagOutcome::PinIncomplete);
    assert_eq!(scene.remove(v1(), PinModes::Both), removed(Some(PinMode::Recursive)));
}

#[test]
fn a_publication_needs_its_import_and_a_complete_pin() {
    let mut scene = Fixture::new();
    let DagOutcome::ImportOpened { import } = scene.ask(OpenImport(ImportHolder::Node)) else { panic!("refused") };
    assert_eq!(ImportHolder::of(import), ImportHolder::Node);
    let publish = || Publish { import, change: set_site() };
    scene.add(recursive(v0()));
    assert_eq!(scene.ask(publish()), DagOutcome::PinIncomplete);
    scene.basic(put(2));
    scene.add(recursive(v0()));
    assert_eq!(scene.ask(publish()), DagOutcome::Published);
    assert_eq!(scene.ask(publish()), DagOutcome::ImportExpired);
    assert_eq!(scene.ask(ChangeReference(set_site())), DagOutcome::ReferenceDiffers);
}

#[test]
fn version_5_is_written_as_ever_and_survives_a_restart_and_a_snapshot() {
    let mut scene = Fixture::new();
    let notes = Notes::new([(Label::new("key").unwrap(), Label::new("value").unwrap())].into()).unwrap();
    let commands = [
        Enable,
        OpenImport(ImportHolder::Node),
        RequestCommand::AddPrivatePin(NewPin { is_exclusive: true, waits: true, ..recursive(v1()) }),
        RequestCommand::AddPrivatePin(NewPin { notes, ..recursive(v1()) }),
        abandon(pin_id(300, 7)),
        RemovePins(PinSelection::new(v0(), PinModes::Widest, PinNames::Named)),
        ReplacePin { old: pin_id(2, 0), new: pin_id(3, 0) },
        ChangeReference(set_site()),
        Publish { import: ImportHolder::Client.import(LogIndex(9), 1, None), change: set_site() },
    ];
    let golden: Vec<&str> = include_str!("golden/requests.v5.hex").lines().collect();
    check_batch(golden[0], &commands.clone().map(|command| crate::DagCommand::Request(command).into()));
    assert_eq!(commands.map(|command| scene.ask(command))[3], DagOutcome::OtherNotes);
    assert_eq!(lines(&scene.table), with_newest_state(&golden[1..]));
    assert_eq!(image(&open(&scene.table)), image(&scene.catalog));

    let mut target = open(&MemoryTable::new());
    assert_eq!(target.reader().cluster_version().unwrap().value, crate::ClusterVersion::Initial);
    take_over(&mut target, &scene.catalog);
    assert_eq!(target.reader().cluster_version().unwrap().value, crate::ClusterVersion::Requests);
    assert_eq!(pin_records(&target), pin_records(&scene.catalog));
}

#[test]
fn no_command_leaves_the_root_of_the_mutable_folders_without_its_pin() {
    let mut scene = Fixture::new();
    let held = |root| NewPin { name: Label::folders_pin(), ..recursive(root) };
    let target = |root: Option<PinRoot>| root.map(|root| ReferenceTarget(root.cid()));
    let move_root = |from, to| {
        ChangeReference(ReferenceChange {
            name: Label::folders_reference(),
            expected: target(from),
            target: target(to),
        })
    };
    scene.add(held(v0()));
    assert_eq!(scene.ask(move_root(None, Some(v0()))), DagOutcome::PinIncomplete);
    scene.basic(put(2));
    let (first, of_user) = (scene.add(held(v0())), scene.add(recursive(v1())));
    assert_eq!(scene.ask(move_root(None, Some(v1()))), DagOutcome::PinIncomplete, "a user may remove that pin");
    assert_eq!(scene.ask(move_root(None, Some(v0()))), DagOutcome::ReferenceMoved);
    assert_eq!(scene.ask(move_root(Some(v0()), Some(v0()))), DagOutcome::ReferenceMoved);

    assert_eq!(scene.ask(ReplacePin { old: first, new: of_user }), DagOutcome::PinAbsent);
    let by_name = PinSelection::new(v0(), PinModes::Both, PinNames::Only(Label::folders_pin()));
    scene.ask(RemovePins(by_name));
    scene.remove(v1(), PinModes::Both);
    assert_eq!(scene.remove(v0(), PinModes::Both), removed(None));
    settle(&mut scene.catalog, &mut scene.log, of_user).unwrap();
    let phase = |scene: &Fixture| scene.catalog.reader().gradual_pin(&first).unwrap().value.unwrap().phase;
    assert_eq!((phase(&scene), scene.basic(delete(2))), (crate::PinPhase::Complete, Outcome::HeldByPin));

    scene.add(held(v1()));
    assert_eq!(scene.ask(move_root(Some(v0()), Some(v1()))), DagOutcome::ReferenceMoved);
    assert_eq!(phase(&scene), crate::PinPhase::Releasing);
}
