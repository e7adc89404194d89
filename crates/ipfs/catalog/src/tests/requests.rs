//! The rules and the format of request commands.

use blockraft_blocks::{Cid, Codec};
use blockraft_table::memory::MemoryTable;
use blockraft_types::{LogIndex, RequestId, SessionId, SessionSequenceNumber};

use super::golden::{check_batch, hex, lines, with_newest_state};
use super::gradual::{basic, dag, leaf, link, node, pin_id, settle};
use super::history::{Log, delete, image, name, open, pin_records, put};
use super::snapshot::take_over;
use crate::RequestCommand::{AbandonPin, AddPin, ChangeReference, Enable, OpenImport, Publish, RemovePins, ReplacePin};
use crate::{
    Catalog, Command, DagOutcome, ImportHolder, Label, NewPin, Notes, Outcome, PinId, PinMode, PinRoot, PinSelection,
    ReferenceChange, ReferenceTarget, Request, RequestCommand, UnpinModeFilter, UnpinNameFilter,
};

/// A catalog with a session, the root 1, and its absent leaf 2.
struct Fixture {
    table: MemoryTable,
    catalog: Catalog<MemoryTable>,
    log: Log,
}

impl Fixture {
    fn new() -> Self {
        let table = MemoryTable::new();
        let mut log = Log::with_old_batches();
        let mut catalog = open(&table);
        catalog.apply_one(&log.commands([Command::OpenSession, put(1), link(node(1), [leaf(2)])])).unwrap();
        Self { table, catalog, log }
    }

    fn in_session(&self, command: RequestCommand) -> Request {
        let session = SessionId { opened: LogIndex(1), number: 0 };
        let sequence = SessionSequenceNumber(self.log.position.index.0);
        Request {
            request_id: Some(RequestId { session, sequence, first_unanswered: SessionSequenceNumber(0) }),
            command: command.into(),
        }
    }

    /// Applies a command twice with the same request id. The repetition must change nothing, and return the first
    /// outcome.
    fn ask(&mut self, command: RequestCommand) -> DagOutcome {
        let request = self.in_session(command);
        let state = |catalog: &Catalog<MemoryTable>| (pin_records(catalog), catalog.reader().imports().unwrap().value);
        let first = dag(&mut self.catalog, &mut self.log, request.clone());
        let before = state(&self.catalog);
        let expected = if let DagOutcome::PinOpened { pin } = first { DagOutcome::PinExists { pin } } else { first };
        assert_eq!(dag(&mut self.catalog, &mut self.log, request), expected);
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

    fn remove(&mut self, root: PinRoot, modes: UnpinModeFilter) -> DagOutcome {
        self.ask(RemovePins(PinSelection::new(root, modes, UnpinNameFilter::All)))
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
    let mut fixture = Fixture::new();
    let alone = fixture.add(recursive(v0()));
    assert_eq!(fixture.ask(abandon(alone)), DagOutcome::PinReleasing);
    let ordered = fixture.add(recursive(v1()));
    assert_eq!(fixture.add(NewPin { waits: true, ..recursive(v1()) }), ordered);
    assert_eq!(fixture.ask(abandon(ordered)), DagOutcome::PinIncomplete);
    let shared = fixture.add(recursive(v0()));
    fixture.basic(put(2));
    assert_eq!(fixture.add(recursive(v0())), shared);
    assert_eq!(fixture.ask(abandon(shared)), DagOutcome::PinComplete);
    assert_eq!(fixture.basic(delete(2)), Outcome::HeldByPin);
}

#[test]
fn a_request_cancels_a_replacement_only_after_the_raise_of_the_version() {
    for (is_raised, outcome) in [(false, DagOutcome::PinReleasing), (true, DagOutcome::PinAbsent)] {
        let mut fixture = Fixture::new();
        let label = |text: &str| Label::new(text).unwrap();
        fixture.basic(put(2));
        if is_raised {
            fixture.ask(RequestCommand::RaiseVersion(crate::ClusterVersion::Upkeep));
        }
        let first = NewPin { name: label("site"), ..recursive(v0()) };
        let old = fixture.add(first.clone());
        let notes = Notes::new([(label(crate::PIN_REQUEST_NOTE), label(&format!("1  {old}")))].into()).unwrap();
        let new = fixture.add(NewPin { notes, waits: true, ..recursive(v1()) });
        let before = pin_records(&fixture.catalog);
        assert_eq!(fixture.add(first), old);
        assert_eq!(pin_records(&fixture.catalog) != before, is_raised);
        assert_eq!(fixture.catalog.reader().replaced_pins(old, new).unwrap().is_empty(), is_raised);
        assert_eq!(fixture.ask(ReplacePin { old, new }), outcome);
    }
}

#[test]
fn an_inherited_claim_is_cancelled_by_a_request_from_before_the_heir() {
    for (is_requested, is_heir, stays) in [(true, true, true), (true, false, false), (false, true, false)] {
        let mut fixture = Fixture::new();
        let label = |text: &str| Label::new(text).unwrap();
        fixture.basic(put(2));
        fixture.ask(RequestCommand::RaiseVersion(crate::ClusterVersion::Upkeep));
        let pin_request = |name, note: String| {
            let notes = Notes::new([(label(crate::PIN_REQUEST_NOTE), label(&note))].into()).unwrap();
            NewPin { name: label(name), notes, waits: true, ..recursive(v1()) }
        };
        let old = fixture.add(pin_request("site", "1".into()));
        let first = fixture.add(pin_request("first", format!("2  {old}")));
        if is_requested {
            fixture.add(pin_request("site", "3".into()));
        }
        let new =
            fixture.add(pin_request("heir", if is_heir { format!("4  {old} {first}") } else { format!("4  {old}") }));
        assert_eq!(fixture.ask(RequestCommand::FinishReplacement { old, new }) == DagOutcome::PinAbsent, stays);
    }
}

#[test]
fn a_leaf_is_pinned_at_once_or_not_at_all() {
    let mut fixture = Fixture::new();
    let pin = || RequestCommand::PinLeaf(recursive(PinRoot::any(node(3))));
    assert_eq!(hex(&postcard::to_vec(&pin()).unwrap()[..1]), "0b", "the tag belongs to the format");
    assert_eq!(fixture.ask(pin()), DagOutcome::PinAbsent);
    assert_eq!(fixture.remove(PinRoot::any(node(3)), UnpinModeFilter::Both), removed(None));
    fixture.basic(put(3));
    assert_eq!([fixture.ask(pin()), fixture.ask(pin())], [DagOutcome::PinComplete; 2]);
    assert_eq!(fixture.basic(delete(3)), Outcome::HeldByPin);
    assert_eq!(fixture.ask(RequestCommand::PinLeaf(recursive(v0()))), DagOutcome::PinIncomplete, "recorded links stay");
}

#[test]
fn a_commit_of_the_mfs_moves_root_and_pin_together_or_not_at_all() {
    let mut fixture = Fixture::new();
    let root = |number| ReferenceTarget(Cid::v1(Codec::DAG_PB, name(number)));
    let commit = |expected, number| {
        let links = vec![(node(number), vec![leaf(2)])];
        RequestCommand::CommitFolders(Box::new(crate::MfsCommit::new(expected, root(number), links)))
    };
    fixture.basic(put(3));
    assert_eq!(fixture.ask(commit(None, 3)), DagOutcome::PinIncomplete);
    assert_eq!(fixture.basic(delete(3)), Outcome::Deleted);
    fixture.basic(put(2));
    fixture.basic(put(3));
    assert_eq!(fixture.ask(commit(None, 1)), DagOutcome::ReferenceMoved);
    assert_eq!(fixture.ask(commit(None, 3)), DagOutcome::ReferenceDiffers);
    assert_eq!(fixture.ask(commit(Some(root(1)), 3)), DagOutcome::ReferenceMoved);
    assert_eq!(fixture.ask(commit(Some(root(3)), 3)), DagOutcome::ReferenceMoved);
    let deleted = [1, 2, 3].map(|number| fixture.basic(delete(number)));
    assert_eq!(deleted, [Outcome::Deleted, Outcome::HeldByPin, Outcome::HeldByPin]);
}

#[test]
fn two_cid_versions_are_two_pins_and_an_older_pin_matches_both() {
    let mut fixture = Fixture::new();
    fixture.basic(put(2));
    for root in [v0(), v1()] {
        fixture.basic(Command::Pin { root: node(1), mode: PinMode::Recursive });
        fixture.add(recursive(PinRoot::any(node(1))));
        assert_eq!(fixture.remove(root, UnpinModeFilter::Both), removed(Some(PinMode::Recursive)));
        assert_eq!(fixture.remove(PinRoot::any(node(1)), UnpinModeFilter::Both), removed(None));
    }
    assert_ne!(fixture.add(recursive(v0())), fixture.add(recursive(v1())));
    for root in [v0(), v1()] {
        assert_eq!(fixture.remove(root, UnpinModeFilter::Both), removed(Some(PinMode::Recursive)));
        assert_eq!(fixture.remove(root, UnpinModeFilter::Both), removed(None));
    }
}

#[test]
fn an_exclusive_pin_replaces_the_direct_pin_only_when_it_is_complete() {
    let mut fixture = Fixture::new();
    let exclusive = |mode| NewPin { mode, is_exclusive: true, ..recursive(v0()) };
    let direct = fixture.add(exclusive(PinMode::Direct));
    fixture.add(exclusive(PinMode::Recursive));
    assert_eq!(fixture.ask(AddPin(exclusive(PinMode::Direct))), DagOutcome::AlreadyPinned { pin: direct });
    fixture.basic(put(2));
    fixture.add(exclusive(PinMode::Recursive));
    assert_eq!(fixture.ask(AddPin(exclusive(PinMode::Direct))), DagOutcome::PinnedRecursively);
    assert_eq!(fixture.remove(v0(), UnpinModeFilter::DirectUnlessRecursive), DagOutcome::PinnedRecursively);
    assert_eq!(fixture.remove(v0(), UnpinModeFilter::Only(PinMode::Direct)), removed(None));
}

#[test]
fn a_failed_request_that_joined_another_pin_request_leaves_the_direct_pin() {
    let mut fixture = Fixture::new();
    fixture.add(NewPin { mode: PinMode::Direct, ..recursive(v0()) });
    let pin_request = fixture.add(NewPin { waits: true, ..recursive(v0()) });
    fixture.add(NewPin { is_exclusive: true, ..recursive(v0()) });
    fixture.ask(abandon(pin_request));
    fixture.basic(put(2));
    assert_eq!(settle(&mut fixture.catalog, &mut fixture.log, pin_request), Some(DagOutcome::PinComplete));
    assert_eq!(fixture.remove(v0(), UnpinModeFilter::Only(PinMode::Direct)), removed(Some(PinMode::Direct)));
}

#[test]
fn a_repetition_does_not_take_a_later_pin_with_other_notes_for_its_own() {
    let mut fixture = Fixture::new();
    let notes = Notes::new([(Label::new("key").unwrap(), Label::default())].into()).unwrap();
    let first = fixture.in_session(AddPin(NewPin { notes, ..recursive(v0()) }));
    dag(&mut fixture.catalog, &mut fixture.log, first.clone());
    fixture.remove(v0(), UnpinModeFilter::Both);
    fixture.add(recursive(v0()));
    assert_eq!(dag(&mut fixture.catalog, &mut fixture.log, first), DagOutcome::PinAbsent);
}

#[test]
fn a_removal_takes_any_number_of_names_and_the_widest_mode_first() {
    let mut fixture = Fixture::new();
    fixture.add(NewPin { mode: PinMode::Direct, ..recursive(v0()) });
    for number in 0..70 {
        fixture.ask(AddPin(NewPin { name: Label::new(number.to_string()).unwrap(), ..recursive(v0()) }));
    }
    for widest in [Some(PinMode::Recursive), Some(PinMode::Direct), None] {
        assert_eq!(fixture.remove(v0(), UnpinModeFilter::Widest), removed(widest));
    }
}

#[test]
fn two_pins_that_replace_each_other_never_both_go() {
    let mut fixture = Fixture::new();
    fixture.basic(put(2));
    let one = fixture.add(recursive(v0()));
    let other = fixture.add(recursive(v1()));
    assert_eq!(fixture.ask(ReplacePin { old: one, new: other }), DagOutcome::PinReleasing);
    assert_eq!(fixture.ask(ReplacePin { old: other, new: one }), DagOutcome::PinIncomplete);
    let update =
        PinSelection { successor: Some(v0()), ..PinSelection::new(v1(), UnpinModeFilter::Both, UnpinNameFilter::All) };
    assert_eq!(fixture.ask(RemovePins(update.clone())), DagOutcome::PinIncomplete);
    let own_successor = PinSelection { successor: Some(v1()), ..update };
    assert_eq!(fixture.ask(RemovePins(own_successor)), DagOutcome::PinIncomplete);
    assert_eq!(fixture.remove(v1(), UnpinModeFilter::Both), removed(Some(PinMode::Recursive)));
}

#[test]
fn a_publication_needs_its_import_and_a_complete_pin() {
    let mut fixture = Fixture::new();
    let DagOutcome::ImportOpened { import } = fixture.ask(OpenImport(ImportHolder::Node)) else { panic!("refused") };
    assert_eq!(ImportHolder::of(import), ImportHolder::Node);
    let publish = || Publish { import, change: set_site() };
    fixture.add(recursive(v0()));
    assert_eq!(fixture.ask(publish()), DagOutcome::PinIncomplete);
    fixture.basic(put(2));
    fixture.add(recursive(v0()));
    assert_eq!(fixture.ask(publish()), DagOutcome::Published);
    assert_eq!(fixture.ask(publish()), DagOutcome::ImportExpired);
    assert_eq!(fixture.ask(ChangeReference(set_site())), DagOutcome::ReferenceDiffers);
}

#[test]
fn version_5_is_written_as_ever_and_survives_a_restart_and_a_snapshot() {
    let mut fixture = Fixture::new();
    let notes = Notes::new([(Label::new("key").unwrap(), Label::new("value").unwrap())].into()).unwrap();
    let commands = [
        Enable,
        OpenImport(ImportHolder::Node),
        RequestCommand::AddPrivatePin(NewPin { is_exclusive: true, waits: true, ..recursive(v1()) }),
        RequestCommand::AddPrivatePin(NewPin { notes, ..recursive(v1()) }),
        abandon(pin_id(300, 7)),
        RemovePins(PinSelection::new(v0(), UnpinModeFilter::Widest, UnpinNameFilter::Named)),
        ReplacePin { old: pin_id(2, 0), new: pin_id(3, 0) },
        ChangeReference(set_site()),
        Publish { import: ImportHolder::Client.import(LogIndex(9), 1, None), change: set_site() },
    ];
    let golden: Vec<&str> = include_str!("golden/requests.v5.hex").lines().collect();
    check_batch(golden[0], &commands.clone().map(|command| crate::DagCommand::Request(command).into()));
    assert_eq!(commands.map(|command| fixture.ask(command))[3], DagOutcome::OtherNotes);
    assert_eq!(lines(&fixture.table), with_newest_state(&golden[1..]));
    assert_eq!(image(&open(&fixture.table)), image(&fixture.catalog));

    let mut target = open(&MemoryTable::new());
    assert_eq!(target.reader().cluster_version().unwrap().value, crate::ClusterVersion::Initial);
    take_over(&mut target, &fixture.catalog);
    assert_eq!(target.reader().cluster_version().unwrap().value, crate::ClusterVersion::Requests);
    assert_eq!(pin_records(&target), pin_records(&fixture.catalog));
}

#[test]
fn no_command_leaves_the_root_of_the_mfs_without_its_pin() {
    let mut fixture = Fixture::new();
    let held = |root| NewPin { name: Label::mfs_pin(), ..recursive(root) };
    let target = |root: Option<PinRoot>| root.map(|root| ReferenceTarget(root.cid()));
    let move_root = |from, to| {
        ChangeReference(ReferenceChange { name: Label::mfs_reference(), expected: target(from), target: target(to) })
    };
    fixture.add(held(v0()));
    assert_eq!(fixture.ask(move_root(None, Some(v0()))), DagOutcome::PinIncomplete);
    fixture.basic(put(2));
    let first = fixture.add(held(v0()));
    let of_user = fixture.add(recursive(v1()));
    assert_eq!(fixture.ask(move_root(None, Some(v1()))), DagOutcome::PinIncomplete, "a user may remove that pin");
    assert_eq!(fixture.ask(move_root(None, Some(v0()))), DagOutcome::ReferenceMoved);
    assert_eq!(fixture.ask(move_root(Some(v0()), Some(v0()))), DagOutcome::ReferenceMoved);

    assert_eq!(fixture.ask(ReplacePin { old: first, new: of_user }), DagOutcome::PinAbsent);
    let by_name = PinSelection::new(v0(), UnpinModeFilter::Both, UnpinNameFilter::Only(Label::mfs_pin()));
    fixture.ask(RemovePins(by_name));
    fixture.remove(v1(), UnpinModeFilter::Both);
    assert_eq!(fixture.remove(v0(), UnpinModeFilter::Both), removed(None));
    settle(&mut fixture.catalog, &mut fixture.log, of_user).unwrap();
    let phase = |fixture: &Fixture| fixture.catalog.reader().gradual_pin(&first).unwrap().value.unwrap().phase;
    assert_eq!((phase(&fixture), fixture.basic(delete(2))), (crate::PinPhase::Complete, Outcome::HeldByPin));

    fixture.add(held(v1()));
    assert_eq!(fixture.ask(move_root(Some(v0()), Some(v1()))), DagOutcome::ReferenceMoved);
    assert_eq!(phase(&fixture), crate::PinPhase::Releasing);
}
