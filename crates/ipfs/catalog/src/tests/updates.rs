//! Pins that change in place.

use super::gradual::{node, pin_id};
use super::history::Log;
use super::old_batches::with_version;
use super::owners::{Fixture, quota, request};
use crate::DagOutcome::{Done, NotAllowed, OtherNotes, OverQuota, OwnerAbsent, PinAbsent, PinExists};
use crate::RequestCommand::{AddPin, RaiseVersion, UpdatePin};
use crate::batch::decode;
use crate::{
    ClusterVersion, CommandAuthor, GradualPin, Label, NewPin, Notes, Owner, PIN_REQUEST_NOTE, PinId, PinMode, PinRoot,
    PinUpdate, Request, RequestCommand,
};

fn notes(keys: &[&str]) -> Notes {
    Notes::new(keys.iter().map(|key| (Label::new(*key).unwrap(), Label::new("7").unwrap())).collect()).unwrap()
}

fn add(fixture: &mut Fixture, who: &str, name: &str) -> PinId {
    let request = NewPin { notes: notes(&[PIN_REQUEST_NOTE, "old"]), ..request(node(1), name) };
    let PinExists { pin } = fixture.by(who, AddPin(request)) else { panic!("refused") };
    fixture.settle(pin);
    pin
}

fn pin(fixture: &Fixture, id: PinId) -> GradualPin {
    fixture.catalog.reader().gradual_pin(&id).unwrap().value.unwrap()
}

fn select(who: &str, name: &str) -> PinUpdate {
    PinUpdate::new(Owner::new(who).ok(), PinRoot::any(node(1)), PinMode::Recursive, Label::new(name).unwrap())
}

fn transfer(from: &str, name: &str, to: &str) -> RequestCommand {
    UpdatePin(Box::new(PinUpdate { new_owner: Some(Owner::new(to).ok()), ..select(from, name) }))
}

#[test]
fn an_owner_renews_only_its_own_pin_and_needs_no_quota() {
    let mut fixture = Fixture::new();
    let id = add(&mut fixture, "a", "x");
    fixture.ask(quota("a", Some(1)));
    let update = PinUpdate { expires: Some(Some(50)), meta: Some(notes(&["new"])), ..select("a", "x") };
    let renewal = |id| UpdatePin(Box::new(PinUpdate { id: Some(id), ..update.clone() }));
    assert_eq!(fixture.by("a", renewal(id)), NotAllowed, "the cluster version is too low");
    fixture.ask(RaiseVersion(ClusterVersion::Hosting));
    let before = fixture.record("a");
    assert_eq!([fixture.by("b", renewal(id)), fixture.by("a", transfer("a", "x", "b"))], [NotAllowed; 2]);
    assert_eq!([pin_id(1, 1), id].map(|id| fixture.by("a", renewal(id))), [PinAbsent, Done]);
    assert_eq!((pin(&fixture, id).notes, fixture.record("a")), (notes(&[PIN_REQUEST_NOTE, "new"]), before));
    assert_eq!(fixture.catalog.reader().expiring(0..=u64::MAX, 10).unwrap(), [(50, id)]);
}

#[test]
fn a_transfer_moves_the_usage_or_changes_nothing() {
    let mut fixture = Fixture::new();
    fixture.ask(RaiseVersion(ClusterVersion::Hosting));
    let [id, ..] = [("a", "x"), ("", "x"), ("", "public/x")].map(|(who, name)| add(&mut fixture, who, name));
    fixture.ask(quota("b", Some(305)));
    let state = |fixture: &Fixture| (pin(fixture, id), fixture.record("a"), fixture.record("b"));
    let before = state(&fixture);
    assert_eq!(["b", "c", ""].map(|to| fixture.ask(transfer("a", "x", to))), [OverQuota, OwnerAbsent, OtherNotes]);
    assert_eq!(fixture.ask(transfer("", "public/x", "a")), NotAllowed);
    assert_eq!(state(&fixture), before);

    fixture.ask(quota("b", Some(306)));
    assert_eq!([(); 2].map(|()| fixture.ask(transfer("a", "x", "b"))), [Done, PinAbsent]);
    let (pin, a, b) = state(&fixture);
    assert_eq!((pin.owner, a.usage.pinned_bytes, b.usage.pinned_bytes), (Owner::new("b").ok(), 0, 306));
}

#[test]
fn updates_have_golden_bytes() {
    let encoded = |command: RequestCommand| {
        let request = Request { request_id: None, command: command.into() };
        let body = Log::new().commands([request.clone()]).body;
        let stored = with_version(8, &body);
        assert_eq!(decode(&stored).unwrap(), [request]);
        stored
    };
    let id = Some(pin_id(3, 4));
    let expires = Some(Some(5));
    let meta = Some(notes(&["k"]));
    let new_owner = Some(None);
    let update = UpdatePin(Box::new(PinUpdate { id, expires, meta, new_owner, ..select("a", "x") }));
    let root = postcard::to_vec(&PinRoot::any(node(1))).unwrap();
    let fields = [&[1, 1, b'a'][..], &root, &[1, 1, b'x', 1, 3, 4, 1, 1, 5, 1, 1, 1, b'k', 1, b'7', 1, 0]].concat();
    assert_eq!(encoded(update.clone()), [&[8, 1, 0, 13, 7, 23][..], &fields].concat());
    assert_eq!(
        encoded(update.by(CommandAuthor::new(None, 9))),
        [&[8, 1, 0, 13, 7, 15, 0, 9, 0, 12][..], &fields].concat()
    );

    // The note of a pin request doesn't count towards the limit of notes.
    let full = AddPin(NewPin {
        notes: notes(&[PIN_REQUEST_NOTE, "1", "2", "3", "4", "5", "6", "7", "8"]),
        ..request(node(1), "x")
    });
    assert_eq!(encoded(full)[..6], [8, 1, 0, 13, 7, 8]);
}
