//! The expiry of pins, and references that keep versions.

use blockraft_table::memory::MemoryTable;
use blockraft_types::{EntryKind, LogIndex, Membership, NodeId, Position, Term};

use super::gradual::{basic, dag, leaf, pin_id, settle};
use super::history::{Log, delete, open, put};
use crate::DagOutcome::{Done, PinAbsent, PinKept, PinReleasing};
use crate::LifetimeCommand::{Expire, ForgetClocks, Keep, ReportClock, Serve, StopServing};
use crate::RequestCommand::{AddPin, ChangeReference, Lifetime, RaiseVersion, RemovePins, SetExpiry};
use crate::storage::record::encode;
use crate::{
    Catalog, ClockReports, ClusterVersion, CommandAuthor, DagCommand, DagOutcome, Label, NewPin, Notes, Outcome, PinId,
    PinMode, PinPhase, PinRoot, PinSelection, ReferenceChange, ReferenceRetention, ReferenceTarget, RequestCommand,
    UnpinModeFilter, UnpinNameFilter,
};

/// A catalog with the leaves 1 to 4.
struct Fixture(Catalog<MemoryTable>, Log);

impl Fixture {
    fn new() -> Self {
        let mut fixture = Self(open(&MemoryTable::new()), Log::new());
        fixture.0.apply_one(&fixture.1.commands((1..=4).map(put))).unwrap();
        fixture.ask(RaiseVersion(ClusterVersion::Upkeep));
        fixture
    }

    fn ask(&mut self, command: RequestCommand) -> DagOutcome {
        dag(&mut self.0, &mut self.1, DagCommand::Request(command))
    }

    fn until(&mut self, expires: Option<u64>, command: RequestCommand) -> DagOutcome {
        self.ask(command.by(CommandAuthor { expires, ..CommandAuthor::new(None, 1) }))
    }

    fn pin(&mut self, request: NewPin, expires: Option<u64>) -> PinId {
        let outcome = self.until(expires, AddPin(request));
        let (DagOutcome::PinOpened { pin } | DagOutcome::AlreadyPinned { pin }) = outcome else {
            panic!("{outcome:?}")
        };
        settle(&mut self.0, &mut self.1, pin);
        pin
    }

    fn report(&mut self, node: u8, time: u64) {
        self.ask(Lifetime(ReportClock { node: NodeId(node.into()), time }));
    }

    /// The voters are 1 to 3.
    fn expire(&mut self, pin: PinId, outgoing: &[NodeId]) -> DagOutcome {
        let round = self.0.reader().clocks().unwrap().unwrap().round();
        self.ask(Lifetime(Expire { pin, round, voters: [[1, 2, 3].map(NodeId).into(), outgoing.into()] }))
    }

    fn expiries(&self) -> Vec<(u64, PinId)> {
        self.0.reader().expiring(0..=u64::MAX, 10).unwrap()
    }

    fn point(&mut self, block: Option<u64>) {
        let expected = self.0.reader().reference(&www()).unwrap().value.map(|reference| reference.target);
        let change =
            ReferenceChange { name: www(), expected, target: block.map(|block| ReferenceTarget(root(block).cid())) };
        assert_eq!(self.ask(ChangeReference(change)), DagOutcome::ReferenceMoved);
    }

    /// The leaves with a pin under the name of the versions.
    fn kept(&self) -> Vec<u64> {
        let rows = self.0.reader();
        let name = www().version_pin().unwrap();
        (1..=5)
            .filter(|block| rows.find_pin(&leaf(*block), PinMode::Recursive, &name).unwrap().value.is_some())
            .collect()
    }
}

fn www() -> Label {
    Label::new("www").unwrap()
}

fn root(block: u64) -> PinRoot {
    PinRoot::any(leaf(block))
}

fn plain(block: u64) -> NewPin {
    NewPin::new(root(block), PinMode::Recursive, Label::default(), Notes::default())
}

fn all(block: u64) -> PinSelection {
    PinSelection::new(root(block), UnpinModeFilter::Widest, UnpinNameFilter::All)
}

#[test]
fn a_pin_expires_only_by_the_clocks_of_a_majority_of_both_halves() {
    let mut fixture = Fixture::new();
    let pin = fixture.pin(plain(1), Some(100));
    let lasting = fixture.pin(plain(2), None);
    for (node, time) in [(1, u64::MAX), (9, u64::MAX), (2, 99), (1, 50), (2, 100)] {
        fixture.report(node, time);
        assert_eq!(fixture.expire(pin, &[]), PinAbsent, "{node} at {time}");
    }
    fixture.report(3, 100);
    assert_eq!(fixture.expire(pin, &[NodeId(1), NodeId(2)]), PinAbsent);
    assert_eq!([fixture.expire(lasting, &[]), fixture.expire(pin, &[])], [PinAbsent, PinReleasing]);
    assert_eq!(fixture.expiries(), []);
}

#[test]
fn a_report_ends_with_its_round_its_term_and_its_members() {
    let ends: [fn(&mut Fixture); 3] = [
        |fixture| assert_eq!(fixture.ask(Lifetime(ForgetClocks)), Done),
        |fixture| fixture.1.position.term = Term(2),
        |fixture| {
            let members = Membership::default();
            let body = members.encode().into();
            fixture.0.apply_one(&fixture.1.entry(EntryKind::Membership(members.into()), body)).unwrap();
        },
    ];
    for end in ends {
        let mut fixture = Fixture::new();
        let pin = fixture.pin(plain(1), Some(100));
        fixture.report(1, 100);
        let round = fixture.1.position;
        end(&mut fixture);
        fixture.report(2, 100);
        assert_eq!(fixture.expire(pin, &[]), PinAbsent);
        assert_eq!(fixture.ask(Lifetime(Expire { pin, round, voters: [vec![NodeId(2)], Vec::new()] })), PinAbsent);
        fixture.report(1, 100);
        assert_eq!(fixture.expire(pin, &[]), PinReleasing);
    }
}

#[test]
fn only_an_explicit_command_shortens_a_life() {
    let mut fixture = Fixture::new();
    for (asked, kept) in [(Some(5), Some(5)), (Some(9), Some(9)), (Some(7), Some(9)), (None, None), (Some(7), None)] {
        let pin = fixture.pin(plain(1), asked);
        assert_eq!(fixture.expiries(), Vec::from_iter(kept.zip(Some(pin))));
    }
    assert_eq!([1, 2].map(|block| fixture.until(Some(3), SetExpiry(plain(block)))), [Done, PinAbsent]);
    assert_eq!(fixture.expiries()[0].0, 3);
}

#[test]
fn no_request_relies_on_a_pin_that_expires_sooner() {
    for (expires, relies) in [(Some(100), false), (None, true)] {
        let mut fixture = Fixture::new();
        let exclusive = |mode| NewPin { mode, is_exclusive: true, ..plain(1) };
        let direct = fixture.pin(exclusive(PinMode::Direct), None);
        fixture.pin(exclusive(PinMode::Recursive), expires);
        assert_eq!(fixture.0.reader().gradual_pin(&direct).unwrap().value.is_none(), relies);
        assert_eq!(fixture.ask(AddPin(exclusive(PinMode::Direct))) == DagOutcome::PinnedRecursively, relies);
        let removal = RemovePins(PinSelection { successor: Some(root(1)), ..all(2) });
        assert_eq!(fixture.ask(removal) != DagOutcome::PinIncomplete, relies);
    }
}

#[test]
fn a_reference_keeps_its_last_complete_versions() {
    let mut fixture = Fixture::new();
    fixture.point(Some(1));
    assert_eq!(fixture.kept(), [0_u64; 0]);
    fixture.ask(Lifetime(Keep { name: www(), versions: 2 }));
    for (block, kept) in [(2, &[1, 2][..]), (3, &[2, 3]), (2, &[2, 3]), (4, &[2, 4]), (5, &[2, 4, 5])] {
        fixture.point(Some(block));
        assert_eq!(fixture.kept(), kept);
    }
    basic(&mut fixture.0, &mut fixture.1, put(5));
    let newest = fixture.0.reader().retention(&www()).unwrap().value.unwrap().pins[0];
    settle(&mut fixture.0, &mut fixture.1, newest);
    assert_eq!(fixture.kept(), [4, 5]);
    fixture.point(None);
    assert!(fixture.kept().is_empty() && fixture.0.reader().retentions(None).unwrap().is_empty());
}

#[test]
fn nothing_takes_the_version_of_a_site() {
    let mut fixture = Fixture::new();
    let node = NodeId(1);
    fixture.ask(Lifetime(Serve { name: www(), node }));
    let staged = NewPin { name: www().version_pin().unwrap(), ..plain(1) };
    let pin = fixture.pin(staged.clone(), Some(100));
    let other = fixture.pin(plain(2), None);
    fixture.point(Some(1));
    assert_eq!([fixture.ask(RemovePins(all(1))), fixture.until(Some(1), SetExpiry(staged))], [PinKept; 2]);
    assert_eq!(fixture.expiries(), []);
    dag(&mut fixture.0, &mut fixture.1, DagCommand::ReleasePin { pin });
    fixture.ask(RequestCommand::ReplacePin { old: pin, new: other });
    fixture.ask(Lifetime(Keep { name: www(), versions: 0 }));
    fixture.ask(Lifetime(StopServing { name: www(), node }));
    assert_eq!(fixture.0.reader().gradual_pin(&pin).unwrap().value.unwrap().phase, PinPhase::Complete);
    assert_eq!(basic(&mut fixture.0, &mut fixture.1, delete(1)), Outcome::HeldByPin);
    fixture.ask(Lifetime(Keep { name: www(), versions: 0 }));
    settle(&mut fixture.0, &mut fixture.1, pin);
    assert_eq!(basic(&mut fixture.0, &mut fixture.1, delete(1)), Outcome::Deleted);
}

#[test]
fn commands_and_records_keep_their_bytes() {
    let node = NodeId(3);
    let pin = pin_id(4, 5);
    let round = Position { term: Term(6), index: LogIndex(7) };
    let commands = [
        ReportClock { node, time: 9 },
        ForgetClocks,
        Expire { pin, round, voters: [vec![node], Vec::new()] },
        Keep { name: www(), versions: 2 },
        Serve { name: www(), node },
        StopServing { name: www(), node },
    ];
    let golden = b"\x01\0\x03\x09\x01\x02\x04\x05\x06\x07\x01\x03\0\x03\x03www\x02\x04\x03www\x03\x05\x03www\x03";
    assert_eq!(encode(&commands), golden);
    assert_eq!(encode(&ClockReports { round, times: [(node, 9)].into() }), [1, 6, 7, 1, 3, 9]);
    assert_eq!(
        encode(&ReferenceRetention { versions: 2, servers: [node].into(), pins: vec![pin] }),
        [1, 2, 1, 3, 1, 4, 5]
    );
}
