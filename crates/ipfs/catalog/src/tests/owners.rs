//! The rules for owners: isolation, rights, quotas and charges.

use blockraft_table::{Change, MemoryTable, Table, WriteBatch};
use blockraft_types::{LogIndex, RequestId, SessionId, SessionSequenceNumber};

use super::golden::hex;
use super::gradual::{basic, dag, leaf, link, node, pin_id, settle};
use super::history::{Log, delete, name, open, pin_records, put};
use super::old_batches::with_version;
use super::snapshot::intact_digest;
use crate::DagOutcome::{
    Done, NotAllowed, OverQuota, OwnerAbsent, PinAbsent, PinComplete, PinIncomplete, PinReleasing,
};
use crate::RequestCommand::{
    AbandonPin, AddPin, ChangeReference, FinishReplacement, PinLeaf, Publish, RaiseVersion, Refund, ReleasePin,
    RemoveOwnPins, RemovePins, ReplacePin,
};
use crate::owners::charges::{BlockQuotaCharges, CHARGED_BLOCKS, PAYERS_MAX};
use crate::storage::record::encode;
use crate::{
    Catalog, ClusterVersion, Command, CommandAuthor, DagCommand, DagNodeId, DagOutcome, GRANTS_MAX, GradualPin,
    ImportHolder, Label, Names, NewPin, Notes, Owner, OwnerChange, OwnerRecord, OwnerUpdate, PIN_REQUEST_NOTE, PinId,
    PinMode, PinPhase, PinRoot, PinSelection, ReferenceChange, ReferenceTarget, Request, RequestCommand,
    UnpinModeFilter, UnpinNameFilter, Uploads,
};

/// The owners `a` and `b`, and the root 1 with its leaves 2 and 3, which have 306 bytes in all.
pub(super) struct Fixture {
    table: MemoryTable,
    pub(super) catalog: Catalog<MemoryTable>,
    pub(super) log: Log,
}

impl Fixture {
    pub(super) fn new() -> Self {
        let table = MemoryTable::new();
        let mut log = Log::new();
        let mut catalog = open(&table);
        let first = [Command::OpenSession, put(1), put(2), put(3), link(node(1), [leaf(2), leaf(3)])];
        catalog.apply_one(&log.commands(first)).unwrap();
        let mut fixture = Self { table, catalog, log };
        assert_eq!(fixture.ask(quota("a", None)), NotAllowed, "the cluster version is too low");
        fixture.ask(RaiseVersion(ClusterVersion::Upkeep));
        assert_eq!(["a", "b"].map(|who| fixture.ask(quota(who, None))), [Done; 2]);
        fixture
    }

    /// Applies a command twice with the same request id. The repetition must return the first outcome, and a recount
    /// must pass.
    pub(super) fn ask(&mut self, command: RequestCommand) -> DagOutcome {
        let session = SessionId { opened: LogIndex(1), number: 0 };
        let sequence = SessionSequenceNumber(self.log.position.index.0);
        let request_id = Some(RequestId { session, sequence, first_unanswered: sequence });
        let request = Request { request_id, command: command.into() };
        let first = match dag(&mut self.catalog, &mut self.log, request.clone()) {
            DagOutcome::PinOpened { pin } => DagOutcome::PinExists { pin },
            other => other,
        };
        assert_eq!(dag(&mut self.catalog, &mut self.log, request), first);
        intact_digest(&self.catalog);
        first
    }

    pub(super) fn by(&mut self, who: &str, command: RequestCommand) -> DagOutcome {
        self.ask(command.by(author(who)))
    }

    /// Adds a pin, and takes all possible steps.
    fn add(&mut self, who: &str, request: NewPin) -> PinId {
        let (DagOutcome::PinExists { pin } | DagOutcome::AlreadyPinned { pin }) = self.by(who, AddPin(request)) else {
            panic!("refused");
        };
        self.settle(pin);
        pin
    }

    pub(super) fn settle(&mut self, pin: PinId) -> DagOutcome {
        settle(&mut self.catalog, &mut self.log, pin).unwrap()
    }

    pub(super) fn put_announced(&mut self, block: u64) {
        let sequence = SessionSequenceNumber(self.log.position.index.0);
        let request_id = Some(RequestId { session: SESSION, sequence, first_unanswered: sequence });
        self.catalog.apply_one(&self.log.commands([Request { request_id, command: put(block).into() }])).unwrap();
    }

    /// The bytes of garbage and of incomplete pin requests.
    fn uncharged(&self, who: &str) -> (u64, u64) {
        intact_digest(&self.catalog);
        let uncharged = self.catalog.reader().uncharged(&owner(who)).unwrap().value;
        (uncharged.garbage_bytes, uncharged.requested_bytes)
    }

    pub(super) fn basic(&mut self, command: Command) {
        basic(&mut self.catalog, &mut self.log, command);
    }

    fn pin(&self, id: PinId) -> GradualPin {
        self.catalog.reader().gradual_pin(&id).unwrap().value.unwrap()
    }

    fn stays(&self, id: PinId) -> bool {
        self.catalog.reader().gradual_pin(&id).unwrap().value.is_some_and(|pin| pin.phase != PinPhase::Releasing)
    }

    pub(super) fn record(&self, who: &str) -> OwnerRecord {
        self.catalog.reader().owner(&owner(who)).unwrap().value.unwrap()
    }

    /// The pinned and the uploaded bytes.
    fn usage(&self, who: &str) -> (u64, u64) {
        let usage = self.record(who).usage;
        (usage.pinned_bytes, usage.uploaded_bytes)
    }

    fn exceeds_quota(&self, id: PinId) -> bool {
        self.catalog.reader().exceeds_quota(&self.pin(id)).unwrap()
    }
}

fn owner(who: &str) -> Owner {
    Owner::new(who).unwrap()
}

/// The empty name stands for no owner.
fn author(who: &str) -> CommandAuthor {
    CommandAuthor::new(Owner::new(who).ok(), 9)
}

fn label(text: &str) -> Label {
    Label::new(text).unwrap()
}

fn set(who: &str, update: OwnerUpdate) -> RequestCommand {
    RequestCommand::Owner(owner(who), OwnerChange::Set(update))
}

pub(super) fn quota(who: &str, quota: Option<u64>) -> RequestCommand {
    set(who, OwnerUpdate { quota: Some(quota), ..OwnerUpdate::default() })
}

pub(super) fn charge(who: &str, blocks: &[u64]) -> RequestCommand {
    let blocks = Vec::from_iter(blocks.iter().map(|&block| (name(block), 100 + block as u32)));
    RequestCommand::Owner(owner(who), OwnerChange::Charge(Uploads::try_from(blocks).unwrap()))
}

/// As [`charge`], for the puts of [`Fixture::put_announced`].
pub(super) fn upload(who: &str, upload: u64, blocks: &[u64]) -> RequestCommand {
    let blocks = Vec::from_iter(blocks.iter().map(|&block| (name(block), 100 + block as u32))).try_into().unwrap();
    RequestCommand::Owner(owner(who), OwnerChange::Upload { upload, session: SESSION, blocks })
}

pub(super) fn discard(who: &str, upload: u64) -> RequestCommand {
    let names = Names::new((1..10).map(name).collect()).unwrap();
    RequestCommand::Owner(owner(who), OwnerChange::Discard { upload, names })
}

const SESSION: SessionId = SessionId { opened: LogIndex(1), number: 0 };

pub(super) fn request(root: DagNodeId, name: &str) -> NewPin {
    NewPin::new(PinRoot::any(root), PinMode::Recursive, label(name), Notes::default())
}

pub(super) fn successor(root: DagNodeId, old: PinId) -> NewPin {
    let notes = Notes::new([(label(PIN_REQUEST_NOTE), label(&format!("0 cid {old}")))].into()).unwrap();
    NewPin { notes, waits: true, ..request(root, "next") }
}

pub(super) fn all_of(root: DagNodeId) -> PinSelection {
    PinSelection::new(PinRoot::any(root), UnpinModeFilter::Both, UnpinNameFilter::All)
}

#[test]
fn each_owner_has_its_own_pin_of_a_root_and_only_a_removal_of_all_names_takes_foreign_pins() {
    let by_name = PinSelection { names: UnpinNameFilter::Only(label("x")), ..all_of(node(1)) };
    for (who, removal, left) in [
        ("a", RemovePins(all_of(node(1))), [true, false, true]),
        ("a", RemovePins(by_name.clone()), [true, false, true]),
        ("", RemovePins(by_name), [false, true, true]),
        ("", RemoveOwnPins(all_of(node(1))), [false, true, true]),
        ("", RemovePins(all_of(node(1))), [false; 3]),
    ] {
        let mut fixture = Fixture::new();
        fixture.ask(quota("ab", None));
        let pins = ["", "a", "ab"].map(|who| fixture.add(who, request(node(1), "x")));
        assert_eq!(fixture.add("a", request(node(1), "x")), pins[1]);
        let own = fixture.catalog.reader().owned_pins(&owner("a"), &node(1), None, 9).unwrap().value;
        assert_eq!(own, [(pins[1], fixture.pin(pins[1]))]);
        fixture.by(who, removal);
        assert_eq!(pins.map(|pin| fixture.stays(pin)), left);
    }
}

#[test]
fn a_foreign_id_is_absent() {
    let commands: [fn(PinId, PinId) -> RequestCommand; 5] = [
        |old, _| ReleasePin(old).by(author("a")),
        |pin, _| AbandonPin { pin, notes: Notes::default() }.by(author("a")),
        |old, new| ReplacePin { old, new }.by(author("a")),
        |old, new| FinishReplacement { old, new }.by(author("a")),
        // The keeper follows the note.
        |old, new| FinishReplacement { old, new },
    ];
    for command in commands {
        for (who, outcome) in [("a", PinReleasing), ("b", PinAbsent), ("", PinAbsent)] {
            let mut fixture = Fixture::new();
            let old = fixture.add(who, request(leaf(9), "x"));
            let new = fixture.add("a", successor(node(1), old));
            assert_eq!((fixture.ask(command(old, new)), fixture.stays(old)), (outcome, who != "a"));
        }
    }
}

#[test]
fn no_request_relies_on_a_foreign_pin_or_replaces_it() {
    let mut fixture = Fixture::new();
    let exclusive = |mode| NewPin { mode, is_exclusive: true, ..request(node(1), "") };
    fixture.basic(Command::Pin { root: node(1), mode: PinMode::Recursive });
    fixture.basic(Command::Pin { root: node(1), mode: PinMode::Direct });
    let direct = ["a", "b"].map(|who| fixture.add(who, exclusive(PinMode::Direct)));
    fixture.add("b", exclusive(PinMode::Recursive));
    assert_eq!(direct.map(|pin| fixture.stays(pin)), [true, false]);
    let update = RemovePins(PinSelection { successor: Some(PinRoot::any(node(1))), ..all_of(leaf(2)) });
    assert_eq!(fixture.by("a", update.clone()), PinIncomplete);
    assert_eq!(fixture.by("b", update), DagOutcome::PinsRemoved { widest: None });
    fixture.by("b", RemovePins(all_of(node(1))));
    assert_eq!(fixture.catalog.reader().block_refs(&name(1)).unwrap().value.unwrap().pins.len(), 2);
}

#[test]
fn a_request_never_shortens_the_life_of_a_pin() {
    let mut fixture = Fixture::new();
    let direct = fixture.add("a", NewPin { mode: PinMode::Direct, ..request(node(1), "") });
    let id = pin_id(fixture.log.position.index.0 + 1, 0);
    let steps = [(Some(50), Some(50)), (Some(40), Some(50)), (Some(60), Some(60)), (None, None), (Some(70), None)];
    for (time, (expires, kept)) in (1..).zip(steps) {
        let command = AddPin(NewPin { is_exclusive: time == 1, ..request(node(1), "") });
        fixture.ask(command.by(CommandAuthor { time, expires, ..author("a") }));
        fixture.settle(id);
        assert_eq!((fixture.pin(id).created, fixture.pin(id).expires, fixture.stays(direct)), (Some(1), kept, true));
    }
}

#[test]
fn an_owner_moves_a_granted_reference_to_its_own_pin() {
    let mut fixture = Fixture::new();
    let grant = |grant| set("a", OwnerUpdate { grant, ..OwnerUpdate::default() });
    let target = Some(ReferenceTarget(PinRoot::any(node(1)).cid()));
    let change = ReferenceChange { name: label("site"), expected: None, target: target.clone() };
    let DagOutcome::ImportOpened { import } = fixture.ask(RequestCommand::OpenImport(ImportHolder::Node)) else {
        panic!("no import");
    };
    let moves = |fixture: &mut Fixture| {
        [ChangeReference(change.clone()), Publish { import, change: change.clone() }].map(|each| fixture.by("a", each))
    };
    fixture.add("b", request(node(1), ""));
    assert_eq!(moves(&mut fixture), [NotAllowed; 2]);
    assert_eq!(fixture.ask(grant(vec![label("site")])), Done);
    assert_eq!(fixture.ask(grant(vec![label("blockraft/token/x")])), NotAllowed);
    assert_eq!(fixture.ask(grant((0..GRANTS_MAX).map(|number| label(&number.to_string())).collect())), NotAllowed);
    assert_eq!(moves(&mut fixture), [PinIncomplete; 2]);
    fixture.add("a", request(node(1), ""));
    assert_eq!(moves(&mut fixture), [DagOutcome::ReferenceMoved, DagOutcome::ReferenceDiffers]);
    fixture.ask(set("a", OwnerUpdate { revoke: vec![label("site")], ..OwnerUpdate::default() }));
    assert_eq!(
        fixture.by("a", ChangeReference(ReferenceChange { expected: target, target: None, ..change })),
        NotAllowed
    );
}

#[test]
fn sharing_needs_the_right_which_stays_while_it_is_used() {
    let mut fixture = Fixture::new();
    let share = |may_share| set("a", OwnerUpdate { may_share: Some(may_share), ..OwnerUpdate::default() });
    for name in ["public/x", crate::MFS_PIN] {
        assert_eq!([AddPin, PinLeaf].map(|add| fixture.by("a", add(request(leaf(2), name)))), [NotAllowed; 2]);
    }
    fixture.ask(share(true));
    let pin = fixture.add("a", request(leaf(2), "public/x"));
    assert_eq!(fixture.ask(share(false)), NotAllowed);
    fixture.by("a", ReleasePin(pin));
    assert_eq!(fixture.ask(share(false)), Done);
}

#[test]
fn owners_are_listed_and_go_only_without_usage() {
    assert!(["", "a b", "a\0", "ä", &"a".repeat(65)].iter().all(|name| Owner::new(*name).is_err()));
    let mut fixture = Fixture::new();
    let pin = fixture.add("a", request(leaf(2), ""));
    fixture.ask(charge("b", &[3]));
    let first = fixture.catalog.reader().owners(None, 1).unwrap().value;
    let rest = fixture.catalog.reader().owners(first.next.as_ref(), 2).unwrap().value;
    assert_eq!([first.items, rest.items].concat(), ["a", "b"].map(|who| (owner(who), fixture.record(who))));
    assert_eq!(rest.next, None);
    let remove = |fixture: &mut Fixture| {
        ["a", "b"].map(|who| fixture.ask(RequestCommand::Owner(owner(who), OwnerChange::Remove)))
    };
    assert_eq!(remove(&mut fixture), [NotAllowed; 2]);
    fixture.ask(ReleasePin(pin));
    fixture.basic(delete(3));
    assert_eq!([remove(&mut fixture), remove(&mut fixture)], [[Done; 2], [OwnerAbsent; 2]]);
    assert_eq!(fixture.settle(pin), DagOutcome::PinReleased);
    assert_eq!([fixture.by("a", AddPin(request(leaf(2), ""))), fixture.ask(charge("a", &[2]))], [OwnerAbsent; 2]);
}

#[test]
fn a_pin_stops_at_the_quota_and_goes_on_when_there_is_space() {
    let mut fixture = Fixture::new();
    fixture.add("b", request(node(1), "a subgraph to skip"));
    fixture.ask(quota("a", Some(407)));
    let small = fixture.add("a", request(leaf(2), ""));
    let pin = fixture.add("a", request(node(1), ""));
    assert_eq!((fixture.settle(pin), fixture.usage("a"), fixture.exceeds_quota(pin)), (OverQuota, (305, 0), true));
    assert!(!fixture.pin(pin).waits_for_blocks());
    assert_eq!((fixture.by("a", PinLeaf(request(leaf(3), ""))), fixture.record("a").usage.pins), (OverQuota, 2));
    fixture.ask(quota("a", Some(408)));
    assert!(fixture.pin(pin).is_over_quota() && !fixture.exceeds_quota(pin));
    assert_eq!((fixture.settle(pin), fixture.pin(pin).is_over_quota()), (PinComplete, false));
    fixture.by("a", ReleasePin(small));
    assert_eq!((fixture.ask(RequestCommand::ConvertPin(pin)), fixture.usage("a")), (PinComplete, (306, 0)));
}

#[test]
fn a_pin_from_before_the_quota_stops_once_the_quota_is_exceeded() {
    let mut fixture = Fixture::new();
    fixture.basic(delete(3));
    let pin = fixture.add("a", request(node(1), ""));
    fixture.basic(put(3));
    fixture.ask(quota("a", Some(200)));
    assert_eq!((fixture.settle(pin), fixture.exceeds_quota(pin)), (OverQuota, true));
    fixture.ask(quota("a", None));
    assert_eq!((fixture.exceeds_quota(pin), fixture.settle(pin)), (false, PinComplete));
}

#[test]
fn a_quota_bounds_the_pins_without_bytes() {
    let mut fixture = Fixture::new();
    fixture.ask(quota("a", Some(2_048)));
    let pin_request = |block| AddPin(request(leaf(block), "")).by(author("a"));
    fixture.catalog.apply_one(&fixture.log.commands((10..1_020).map(pin_request).map(DagCommand::Request))).unwrap();
    assert_eq!((fixture.record("a").usage.pins, fixture.ask(pin_request(9))), (1_002, OverQuota));
    assert!(matches!(fixture.ask(pin_request(10)), DagOutcome::PinExists { .. }));
}

#[test]
fn an_upload_counts_once_until_it_is_pinned_or_removed() {
    let mut fixture = Fixture::new();
    fixture.ask(quota("a", Some(306)));
    assert_eq!((fixture.ask(charge("a", &[1, 2, 4])), fixture.usage("a")), (OverQuota, (0, 0)));
    for (who, blocks) in [("a", [1, 2, 2]), ("a", [1, 2, 3]), ("b", [3, 4, 5])] {
        assert_eq!(fixture.ask(charge(who, &blocks)), Done);
    }
    assert_eq!([fixture.usage("a"), fixture.usage("b")], [(0, 306), (0, 312)]);
    fixture.add("a", request(node(1), ""));
    assert_eq!(fixture.ask(charge("a", &[1])), Done);
    assert_eq!([fixture.usage("a"), fixture.usage("b")], [(306, 0), (0, 209)]);
    for command in [put(4), put(5), delete(4), Command::Pin { root: leaf(5), mode: PinMode::Direct }] {
        fixture.basic(command);
    }
    assert_eq!(fixture.usage("b"), (0, 0));
    for number in 0..=PAYERS_MAX {
        let who = number.to_string();
        assert_eq!([quota(&who, None), charge(&who, &[6])].map(|command| fixture.ask(command)), [Done; 2]);
        assert_eq!(fixture.record(&who).usage.uploaded_blocks, u64::from(number < PAYERS_MAX));
    }
}

#[test]
fn refunds_and_collections_spare_the_charges_of_coming_puts() {
    let mut fixture = Fixture::new();
    let names = Names::new([2, 3, 4, 5].map(name).into()).unwrap();
    let collect = |before| DagCommand::CollectOlder { names: names.clone(), before };
    dag(&mut fixture.catalog, &mut fixture.log, collect(LogIndex(0)));
    fixture.ask(charge("a", &[2, 3, 4, 5]));
    let through = fixture.log.position.index;
    fixture.ask(charge("a", &[3, 5]));
    assert_eq!(fixture.catalog.reader().refundable(None, through).unwrap().value.items, [name(4)]);
    assert_eq!((fixture.ask(Refund { names: names.clone(), through }), fixture.usage("a")), (Done, (0, 310)));
    dag(&mut fixture.catalog, &mut fixture.log, collect(through));
    assert_eq!(fixture.usage("a"), (0, 208));
}

#[test]
fn pins_of_one_root_count_once_also_if_they_predate_the_rule() {
    let mut fixture = Fixture::new();
    fixture.ask(quota("a", Some(713)));
    let old = ["x", "y"].map(|name| fixture.add("a", request(node(1), name)));
    fixture.add("a", NewPin { mode: PinMode::Direct, ..request(node(1), "direct") });
    assert_eq!(fixture.usage("a"), (713, 0));
    fixture.ask(RaiseVersion(ClusterVersion::Hosting));
    fixture.ask(quota("a", Some(306)));
    let new = [false, true].map(|waits| fixture.add("a", NewPin { waits, ..request(node(1), &waits.to_string()) }));
    for pin in old.into_iter().chain(new) {
        assert_eq!((fixture.pin(pin).phase, fixture.usage("a")), (PinPhase::Complete, (306, 0)));
        fixture.ask(ReleasePin(pin));
    }
    assert_eq!(fixture.usage("a"), (101, 0));
}

#[test]
fn a_failed_pin_request_costs_no_quota_and_needs_space_for_all_its_blocks_to_resume() {
    let mut fixture = Fixture::new();
    fixture.ask(quota("a", Some(306)));
    fixture.basic(delete(3));
    let pin = fixture.add("a", NewPin { waits: true, ..request(node(1), "") });
    fixture.ask(RaiseVersion(ClusterVersion::Hosting));
    assert_eq!((fixture.usage("a"), fixture.uncharged("a")), ((0, 0), (0, 203)));
    assert_eq!([fixture.ask(upload("a", 1, &[4])), fixture.ask(upload("a", 2, &[3]))], [Done; 2]);
    fixture.put_announced(3);
    assert_eq!((fixture.settle(pin), fixture.exceeds_quota(pin)), (OverQuota, true));
    fixture.ask(discard("a", 1));
    assert_eq!((fixture.exceeds_quota(pin), fixture.settle(pin)), (false, PinComplete));
    assert_eq!((fixture.usage("a"), fixture.uncharged("a")), ((306, 0), (0, 0)));
}

#[test]
fn a_discarded_upload_is_garbage_except_for_the_blocks_that_others_have_stored() {
    let mut fixture = Fixture::new();
    fixture.ask(quota("a", Some(1_000)));
    assert_eq!(fixture.ask(upload("a", 1, &[4])), NotAllowed);
    fixture.ask(RaiseVersion(ClusterVersion::Hosting));
    for command in [upload("a", 1, &[3, 4, 5, 6, 7, 8]), upload("a", 2, &[5]), upload("b", 1, &[6])] {
        assert_eq!(fixture.ask(command), Done);
    }
    fixture.basic(put(7));
    (3..8).for_each(|block| fixture.put_announced(block));
    fixture.ask(discard("a", 1));
    assert_eq!([fixture.usage("a"), fixture.usage("b"), fixture.uncharged("a")], [(0, 105), (0, 106), (104, 0)]);
    assert_eq!(fixture.catalog.reader().need_logged_put(&[3, 4, 8].map(name)).unwrap(), [false, true, true]);
    let pin = fixture.add("b", request(leaf(4), ""));
    assert_eq!(fixture.uncharged("a"), (0, 0));
    fixture.ask(ReleasePin(pin));
    fixture.settle(pin);
    fixture.ask(discard("a", 2));
    assert_eq!(fixture.uncharged("a"), (209, 0));
    fixture.basic(put(4));
    fixture.basic(delete(5));
    assert_eq!(fixture.uncharged("a"), (0, 0));
}

#[test]
fn an_upload_is_abandoned_once_its_import_has_ended_without_the_expected_pin() {
    let mut fixture = Fixture::new();
    fixture.ask(RaiseVersion(ClusterVersion::Hosting));
    let DagOutcome::ImportOpened { import } = fixture.ask(RequestCommand::OpenImport(ImportHolder::Node)) else {
        panic!("no import");
    };
    assert_eq!([fixture.ask(upload("a", 1, &[2])), fixture.ask(upload("a", 2, &[3]))], [Done; 2]);
    let abandoned =
        |fixture: &Fixture| fixture.catalog.reader().abandoned_uploads(None, fixture.log.position.index).unwrap();
    assert_eq!(abandoned(&fixture), []);
    fixture.basic(Command::EndImport { import });
    let names = Names::new(vec![name(2)]).unwrap();
    assert_eq!(abandoned(&fixture), [(owner("a"), OwnerChange::Discard { upload: 1, names })]);
}

#[test]
fn an_upload_is_abandoned_with_its_own_import_except_for_acknowledged_blocks() {
    let mut fixture = Fixture::new();
    fixture.ask(RaiseVersion(ClusterVersion::Hosting));
    let [_older, import] = [(); 2].map(|()| match fixture.ask(RequestCommand::OpenImport(ImportHolder::Node)) {
        DagOutcome::ImportOpened { import } => import,
        outcome => panic!("{outcome:?}"),
    });
    let number = OwnerChange::upload_of(import);
    assert_eq!([fixture.ask(upload("a", number, &[2, 3])), fixture.ask(charge("a", &[3]))], [Done; 2]);
    let left = |fixture: &Fixture| fixture.catalog.reader().charges_of_upload(&owner("a"), number, &[name(2), name(3)]);
    assert_eq!(left(&fixture).unwrap().value, [(name(2), 102)]);
    let abandoned =
        |fixture: &Fixture| fixture.catalog.reader().abandoned_uploads(None, fixture.log.position.index).unwrap();
    assert_eq!(abandoned(&fixture), []);
    fixture.basic(Command::EndImport { import });
    let names = Names::new(vec![name(2)]).unwrap();
    assert_eq!(abandoned(&fixture), [(owner("a"), OwnerChange::Discard { upload: number, names })]);
    fixture.ask(discard("a", number));
    assert_eq!(fixture.catalog.reader().owner(&owner("a")).unwrap().value.unwrap().usage.uploaded_bytes, 103);
}

#[test]
fn commands_and_records_of_uploads_are_written_as_ever() {
    let mut fixture = Fixture::new();
    fixture.ask(RaiseVersion(ClusterVersion::Hosting));
    fixture.ask(quota("a", Some(1_000)));
    for command in [upload("a", 7, &[4]), PinLeaf(request(leaf(2), "x")), PinLeaf(request(leaf(2), "y"))] {
        fixture.by("a", command);
    }
    fixture.put_announced(4);
    let record = |fixture: &Fixture, tag| {
        let found = pin_records(&fixture.catalog).into_iter().find(|record| record.name.starts_with(&[b'x', tag]));
        hex(&found.unwrap().value)
    };
    // The second byte is the entry of the charge.
    let charge = record(&fixture, b'c');
    assert_eq!([&charge[..2], &charge[4..]], ["02", "010161680101610107"]);
    fixture.ask(discard("a", 7));
    assert_eq!(b"abgsw".map(|tag| record(&fixture, tag)), ["01", "0101610101000168", "01", "01016602", "016800"]);
    let changes = [
        OwnerChange::Upload { upload: 7, session: SESSION, blocks: Vec::new().try_into().unwrap() },
        OwnerChange::Discard { upload: 7, names: Names::default() },
    ];
    assert_eq!(hex(&encode(&changes)), "010307010000040700");
}

#[test]
fn a_recount_finds_wrong_usage() {
    for fault in
        ["the usage of a", "the usage of b", "but is not a known owner", "the blocks with charges", "as an upload"]
    {
        let mut fixture = Fixture::new();
        fixture.add("a", request(node(1), ""));
        fixture.ask(charge("b", &[4]));
        let reader = fixture.catalog.reader();
        let intact = intact_digest(&fixture.catalog);
        let keys = reader.export().unwrap().keys;
        let key = OwnerRecord::key(keys, &owner("a"));
        let unpaid = encode(&BlockQuotaCharges { announced: LogIndex(1), payers: [].into(), uploads: [].into() });
        let change = match fault {
            "the usage of a" => Change::Set { key, value: encode(&OwnerRecord::default()) },
            "the usage of b" => Change::Set { key: BlockQuotaCharges::key(keys, &name(4)), value: unpaid },
            "but is not a known owner" => Change::Remove { key },
            "the blocks with charges" => Change::Remove { key: keys.ledger(CHARGED_BLOCKS) },
            _ => Change::Set { key: BlockQuotaCharges::key(keys, &name(1)), value: unpaid },
        };
        fixture.table.write(WriteBatch { changes: vec![change] }).unwrap();
        let export = reader.export().unwrap();
        assert!(export.recount(&|| true).unwrap().examples[0].contains(fault), "{fault}");
        assert_ne!(export.digest(&|| true).unwrap(), intact);
    }
}

#[test]
fn commands_and_records_of_owners_are_read_and_written_as_ever() {
    let mut fixture = Fixture::new();
    let grant = vec![label("g")];
    let revoke = vec![label("r")];
    let old = pin_id(1, 2);
    let new = pin_id(3, 4);
    let change = ReferenceChange { name: label("g"), expected: None, target: None };
    let commands = [
        set("a", OwnerUpdate { quota: Some(Some(300)), may_share: Some(true), grant, revoke }),
        charge("a", &[4]),
        RequestCommand::Owner(owner("b"), OwnerChange::Remove),
        Refund { names: Names::default(), through: LogIndex(5) },
        AddPin(request(node(1), "public/x")),
        PinLeaf(request(leaf(5), "")),
        AbandonPin { pin: old, notes: Notes::default() },
        RemovePins(all_of(leaf(2))),
        RemoveOwnPins(all_of(leaf(2))),
        ReleasePin(old),
        ReplacePin { old, new },
        FinishReplacement { old, new },
        ChangeReference(change.clone()),
        Publish { import: ImportHolder::Client.import(LogIndex(1), 0, None), change },
    ];
    let commands = commands.map(|command| command.by(CommandAuthor { expires: Some(10), ..author("a") }));
    let plain = [ReleasePin(old), RemoveOwnPins(all_of(leaf(2)))];
    let entry = fixture.log.commands(commands.into_iter().chain(plain).map(DagCommand::Request));
    fixture.catalog.apply_one(&entry).unwrap();
    assert_eq!(fixture.settle(pin_id(entry.head.position.index.0, 4)), OverQuota);
    let mut lines = vec![hex(&with_version(7, &entry.body)), hex(&encode(&[Done, OwnerAbsent, OverQuota, NotAllowed]))];
    for record in pin_records(&fixture.catalog) {
        if let [b'p' | b'o', ..] | [b'x', b'a'..=b'z', ..] = *record.name {
            lines.push(format!("{} {}", hex(&record.name), hex(&record.value)));
        }
    }
    assert_eq!(lines.join("\n"), include_str!("golden/owners.v7.hex").trim_end());
}
