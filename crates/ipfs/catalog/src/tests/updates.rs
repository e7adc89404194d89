//! Pins that change in place.

use super::gradual::{node, pin_id};
use super::history::Log;
use super::old_batches::with_version;
use super::owners::{Fixture, quota, request};
use crate::DagOutcome::{Done, NotAllowed, OtherNotes, OverQuota, OwnerAbsent, PinAbsent, PinExists};
use crate::RequestCommand::{AddPin, RaiseVersion, UpdatePin};
use crate::batch::decode;
use crate::{
    CommandAuthor, ClusterVersion, GradualPin, Label, NewPin, Notes, ORDER_NOTE, Owner, PinId, PinMode, PinRoot, PinUpdate,
    Request, RequestCommand,
};

fn notes(keys: &[&str]) -> Notes {
    Notes::new(keys.iter().map(|key| (Label::new(*key).unwrap(), Label::new("7").unwrap())).collect()).unwrap()
}

fn add(scene: &mut Fixture, who: &str, name: &str) -> PinId {
    let request = NewPin { notes: notes(&[ORDER_NOTE, "old"]), ..request(node(1), name) };
    let PinExists { pin } = scene.by(who, AddPin(request)) else { panic!("refused") };
    scene.settle(pin);
    pin
}

fn pin(scene: &Fixture, id: PinId) -> GradualPin {
    scene.catalog.reader().gradual_pin(&id).unwrap().value.unwrap()
}

fn select(who: &str, name: &str) -> PinUpdate {
    PinUpdate::new(Owner::new(who).ok(), PinRoot::any(node(1)), PinMode::Recursive, Label::new(name).unwrap())
}

fn transfer(from: &str, name: &str, to: &str) -> RequestCommand {
    UpdatePin(Box::new(PinUpdate { new_owner: Some(Owner::new(to).ok()), ..select(from, name) }))
}

#[test]
fn an_owner_renews_only_its_own_pin_and_needs_no_quota() {
    let mut scene = Fixture::new();
    let id = add(&mut scene, "a", "x");
    scene.ask(quota("a", Some(1)));
    let update = PinUpdate { expires: Some(Some(50)), meta: Some(notes(&["new"])), ..select("a", "x") };
    let renewal = |id| UpdatePin(Box::new(PinUpdate { id: Some(id), ..update.clone() }));
    assert_eq!(scene.by("a", renewal(id)), NotAllowed, "the cluster version is too low");
    scene.ask(RaiseVersion(ClusterVersion::Hosting));
    let before = scene.record("a");
    assert_eq!([scene.by("b", renewal(id)), scene.by("a", transfer("a", "x", "b"))], [NotAllowed; 2]);
    assert_eq!([pin_id(1, 1), id].map(|id| scene.by("a", renewal(id))), [PinAbsent, Done]);
    assert_eq!((pin(&scene, id).notes, scene.record("a")), (notes(&[ORDER_NOTE, "new"]), before));
    assert_eq!(scene.catalog.reader().expiring(0..=u64::MAX, 10).unwrap(), [(50, id)]);
}

#[test]
fn a_transfer_moves_the_usage_or_changes_nothing() {
    let mut scene = Fixture::new();
    scene.ask(RaiseVersion(ClusterVersion::Hosting));
    let [id, ..] = [("a", "x"), ("", "x"), ("", "public/x")].map(|(who, name)| add(&mut scene, who, name));
    scene.ask(quota("b", Some(305)));
    let state = |scene: &Fixture| (pin(scene, id), scene.record("a"), scene.record("b"));
    let before = state(&scene);
    assert_eq!(["b", "c", ""].map(|to| scene.ask(transfer("a", "x", to))), [OverQuota, OwnerAbsent, OtherNotes]);
    assert_eq!(scene.ask(transfer("", "public/x", "a")), NotAllowed);
    assert_eq!(state(&scene), before);

    scene.ask(quota("b", Some(306)));
    assert_eq!([(); 2].map(|()| scene.ask(transfer("a", "x", "b"))), [Done, PinAbsent]);
    let (pin, a, b) = state(&scene);
    assert_eq!((pin.owner, a.usage.pinned_bytes, b.usage.pinned_bytes), (Owner::new("b").ok(), 0, 306));
}

#[test]
fn updates_have_golden_bytes() {
    let encoded = |command: RequestCommand| {
        let request = Request { turn: None, command: command.into() };
        let body = Log::new().commands([request.clone()]).body;
        let stored = with_version(8, &body);
        assert_eq!(decode(&stored).unwrap(), [request]);
        stored
    };
    let (id, expires, meta, new_owner) = (Some(pin_id(3, 4)), Some(Some(5)), Some(notes(&["k"])), Some(None));
    let update = UpdatePin(Box::new(PinUpdate { id, expires, meta, new_owner, ..select("a", "x") }));
    let root = postcard::to_vec(&PinRoot::any(node(1))).unwrap();
    let fields = [&[1, 1, b'a'][..], &root, &[1, 1, b'x', 1, 3, 4, 1, 1, 5, 1, 1, 1, b'k', 1, b'7', 1, 0]].concat();
    assert_eq!(encoded(update.clone()), [&[8, 1, 0, 13, 7, 23][..], &fields].concat());
    assert_eq!(encoded(update.by(CommandAuthor::new(None, 9))), [&[8, 1, 0, 13, 7, 15, 0, 9, 0, 12][..], &fields].concat());

    // The note of a pin request doesn't count towards the limit of notes.
    let full =
        AddPin(NewPin { notes: notes(&[ORDER_NOTE, "1", "2", "3", "4", "5", "6", "7", "8"]), ..request(node(1), "x") });
    assert_eq!(encoded(full)[..6], [8, 1, 0, 13, 7, 8]);
}
