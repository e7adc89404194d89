use blockraft_blocks::cid::INLINE_BYTES_MAX;
use blockraft_blocks::{Cid, Codec, HashCode, Multihash};
use blockraft_types::{ImportId, LogIndex, Position, RequestSequencer, SessionId, SessionSequenceNumber, Term};

use super::{DagRequest, DagResponse};
use crate::client::dag::{
    DagNodeId, DagOperation, DagResult, GcRunMode, MISSING_MAX, NAMED_PINS_MAX, NamedPin, PINS_MAX, Pin, PinExtent,
    PinId, REASON_BYTES_MAX,
};
use crate::client::open_import::IMPORTS_MAX;
use crate::client::reference::{HISTORY_MAX, NAME_BYTES_MAX, REFERENCES_MAX};
use crate::client::{
    Consistency, DagChange, GiveUpReason, ListedOwner, ListedReference, OpenImport, OwnerRemovalOutcome, OwnerUpdate,
    PinOptions, PinOwnerAndLifetime, PinRow, PinRows, PinSearch, Reference, ReferenceChange, ReferenceVersion, Refusal,
    Request, Response, UnpinExtentFilter, UnpinOptions, VersionRetention,
};

fn dag_node(seed: u16) -> DagNodeId {
    // The longest names.
    DagNodeId { multihash: Multihash::of(HashCode::Sha2_512, &seed.to_le_bytes()), codec: Codec::DAG_PB }
}

/// The longest CID carries its block.
fn setting() -> ReferenceVersion {
    let inline =
        [&[1, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f, 0, 0x80, 1][..], &[7; INLINE_BYTES_MAX]].concat();
    ReferenceVersion {
        target: Cid::from_bytes(&inline).unwrap(),
        set: Position { term: Term(u64::MAX), index: LogIndex(u64::MAX) },
    }
}

fn change(name: &str) -> ReferenceChange {
    ReferenceChange { name: name.to_owned(), expected: None, target: Some(setting().target) }
}

const AT: Position = Position { term: Term(3), index: LogIndex(70) };

#[test]
fn requests_are_read_by_their_own_type_alone() {
    let import = ImportId { opened: LogIndex(7), number: 2 };
    let root = dag_node(1);
    let operations = [
        DagOperation::KeepImport { import },
        DagOperation::Pins { after: Some(root.multihash) },
        DagOperation::Collect { after: None, limit: 9, purpose: GcRunMode::Preview },
        DagOperation::Reference { name: "site".to_owned(), consistency: Consistency::Confirmed },
        DagOperation::References {
            prefix: "s".to_owned(),
            after: Some("site".to_owned()),
            limit: 9,
            consistency: Consistency::Local,
        },
        DagOperation::NamedPins { after: Some(PinId { opened: LogIndex(7), number: 2 }) },
        DagOperation::Survey { after: Some(root.multihash), limit: 9 },
    ];
    for operation in operations {
        let request = DagRequest { position: AT, operation };
        let (head, tail) = request.encode().unwrap().into_parts();
        assert_eq!(DagRequest::decode_parts(head.clone(), tail.clone()).unwrap(), request);
        Request::decode_parts(head, tail).unwrap_err();
    }
}

#[test]
fn changes_in_a_session_are_written_as_ever() {
    let import = ImportId { opened: LogIndex(7), number: 2 };
    let root = Cid::from_bytes(&[1, 0x55, 0, 0]).unwrap();
    let deletion = ReferenceChange { target: None, ..change("r") };
    let pin = PinOptions::default().named("n").with_meta("k", "v").exclusive();
    let unpin = UnpinOptions::new(UnpinExtentFilter::Both).named("n").exact_cid().if_pinned(root.clone());
    let terms = PinOwnerAndLifetime { owner: Some("o".into()), expires: Some(9), created: Some(8) };
    let update =
        OwnerUpdate { quota: Some(Some(9)), may_share: Some(false), grant: vec!["g".into()], revoke: vec!["r".into()] };
    let golden: [(DagChange, &[u8]); 13] = [
        (DagChange::OpenImport, &[0]),
        (DagChange::EndImport(import), &[1, 7, 2]),
        (DagChange::AddPin(root.clone(), pin), &[2, 4, 1, 0x55, 0, 0, 1, 1, b'n', 1, 1, b'k', 1, b'v', 0, 1]),
        (
            DagChange::RemovePins(root.clone(), unpin.clone()),
            &[3, 4, 1, 0x55, 0, 0, 2, 2, 1, b'n', 1, 1, 4, 1, 0x55, 0, 0],
        ),
        (DagChange::ChangeReference(deletion.clone()), &[4, 1, b'r', 0, 0]),
        (DagChange::Publish(import, deletion), &[5, 7, 2, 1, b'r', 0, 0]),
        (
            DagChange::AddPinWith(root.clone(), PinOptions::default(), terms),
            &[6, 4, 1, 0x55, 0, 0, 1, 0, 0, 0, 0, 1, 1, b'o', 1, 9, 1, 8],
        ),
        (
            DagChange::RemovePinsOf(root.clone(), unpin, Some("o".into())),
            &[7, 4, 1, 0x55, 0, 0, 2, 2, 1, b'n', 1, 1, 4, 1, 0x55, 0, 0, 1, 1, b'o'],
        ),
        (DagChange::SetOwner("o".into(), update), &[8, 1, b'o', 1, 1, 9, 1, 0, 1, 1, b'g', 1, 1, b'r']),
        (
            DagChange::EditPin(
                root.clone(),
                PinOptions::default(),
                None,
                Box::new(crate::client::PinEdit {
                    id: Some("i".into()),
                    expires: Some(Some(9)),
                    meta: Some(PinOptions::default().with_meta("k", "v").meta),
                    owner: Some(None),
                }),
            ),
            &[12, 4, 1, 0x55, 0, 0, 1, 0, 0, 0, 0, 0, 1, 1, b'i', 1, 1, 9, 1, 1, 1, b'k', 1, b'v', 1, 0],
        ),
        (DagChange::RemoveOwner("o".into()), &[9, 1, b'o']),
        (
            DagChange::SetExpiry(root, PinOptions::default(), PinOwnerAndLifetime::default()),
            &[10, 4, 1, 0x55, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0],
        ),
        (DagChange::KeepVersions("r".into(), 3), &[11, 1, b'r', 3]),
    ];
    let request_id =
        RequestSequencer::new(SessionId { opened: LogIndex(3), number: 0 }).request_id(SessionSequenceNumber(9));
    for (change, bytes) in golden {
        let operation = DagOperation::InSession { turn: request_id, change: Box::new(change) };
        assert_eq!(postcard::to_vec(&operation).unwrap(), [&[17, 3, 0, 9, 1], bytes].concat());
        let request = DagRequest { position: AT, operation };
        let (head, tail) = request.encode().unwrap().into_parts();
        assert_eq!(DagRequest::decode_parts(head, tail).unwrap(), request);
    }
}

#[test]
fn requests_about_owners_searches_and_versions_have_golden_bytes() {
    let search = PinSearch { text: "t".into(), is_stuck: true, after: Some("a".into()) };
    for (operation, golden) in [
        (DagOperation::OwnerGarbage(vec!["o".into()]), &[23, 1, 1, b'o'][..]),
        (DagOperation::Owners { after: Some("o".into()) }, &[20, 1, 1, b'o'][..]),
        (DagOperation::RequireDenylistsVersion, &[24]),
        (DagOperation::SearchPins(search, Some("o".into())), &[21, 1, b't', 1, 1, 1, b'a', 1, 1, b'o']),
        (DagOperation::KeptVersions("r".into()), &[22, 1, b'r']),
    ] {
        assert_eq!(postcard::to_vec(&operation).unwrap(), golden);
        let request = DagRequest { position: AT, operation };
        let (head, tail) = request.encode().unwrap().into_parts();
        assert_eq!(DagRequest::decode_parts(head, tail).unwrap(), request);
    }
}

#[test]
fn results_about_owners_searches_and_versions_have_golden_bytes() {
    let owner = ListedOwner {
        name: "o".into(),
        quota: Some(9),
        may_share: true,
        references: vec!["r".into()],
        pins: 2,
        pinned_bytes: 3,
        uploaded_bytes: 4,
    };
    let row = PinRow {
        id: Some("i".into()),
        name: "n".into(),
        owner: Some("o".into()),
        reference: Some("r".into()),
        bytes: Some(5),
        created: Some(6),
        expires: Some(7),
        is_complete: false,
        obstacle: Some("x".into()),
        ..PinRow::new(Cid::from_bytes(&[1, 0x55, 0, 0]).unwrap(), PinExtent::Recursive)
    };
    let row_bytes = [4, 1, 0x55, 0, 0, 1, 1, 1, b'i', 1, b'n', 1, 1, b'o', 1, 1, b'r', 1, 5, 1, 6, 1, 7, 0, 1, 1, b'x'];
    let page = [&[27, 1][..], &row_bytes, &[1, 1, b'a']].concat();
    let removal = OwnerRemovalOutcome { widest: Some(PinExtent::Direct), spared: vec!["o".into()] };
    for (result, golden) in [
        (DagResult::OwnerGarbage(vec![5]), &[30, 1, 5][..]),
        (DagResult::Owners(vec![owner]), &[23, 1, 1, b'o', 1, 9, 1, 1, 1, b'r', 2, 3, 4][..]),
        (DagResult::OwnerChanged, &[24]),
        (DagResult::OwnerAbsent, &[25]),
        (DagResult::OwnPinsRemoved(removal), &[26, 1, 0, 1, 1, b'o']),
        (DagResult::PinRows(PinRows { pins: vec![row], next: Some("a".into()) }), page.as_slice()),
        (DagResult::KeptVersions(VersionRetention { asked: 2, in_force: 3, is_site: true }), &[28, 2, 3, 1]),
        (DagResult::ExpirySet { existed: true }, &[29, 1]),
    ] {
        assert_eq!(postcard::to_vec(&result).unwrap(), golden);
        let response = DagResponse::Success { position: AT, result };
        let (head, tail) = response.encode().unwrap().into_parts();
        assert_eq!(DagResponse::decode_parts(head, tail).unwrap(), response);
    }
}

#[test]
fn the_longest_results_fit_the_header_of_a_lane() {
    let missing: Vec<DagNodeId> = (0..MISSING_MAX as u16).map(dag_node).collect();
    let pins = (0..PINS_MAX as u16).map(|seed| Pin { root: dag_node(seed), extent: PinExtent::Direct }).collect();
    let results = [
        DagResult::PinIncomplete { missing },
        DagResult::Imports(vec![
            OpenImport::new(ImportId { opened: LogIndex(u64::MAX), number: u32::MAX }, u64::MAX);
            IMPORTS_MAX
        ]),
        DagResult::Pins { pins, next: Some(dag_node(9).multihash) },
        DagResult::PinRefused { reason: "r".repeat(REASON_BYTES_MAX) },
        DagResult::NamedPins {
            pins: vec![
                NamedPin {
                    root: dag_node(1),
                    extent: PinExtent::Direct,
                    name: "n".repeat(NAME_BYTES_MAX),
                    is_complete: true
                };
                NAMED_PINS_MAX
            ],
            next: Some(PinId { opened: LogIndex(u64::MAX), number: u32::MAX }),
        },
        DagResult::Reference {
            reference: Some(Reference { current: setting(), history: vec![setting(); HISTORY_MAX] }),
        },
        DagResult::References {
            references: vec![ListedReference { name: "n".repeat(NAME_BYTES_MAX), current: setting() }; REFERENCES_MAX],
            next: Some("n".repeat(NAME_BYTES_MAX)),
        },
    ];
    for result in results {
        let response = DagResponse::Success { position: AT, result };
        let (head, tail) = response.encode().unwrap().into_parts();
        assert!(head.len() <= 64 << 10, "no lane carries a header of {} bytes", head.len());
        assert_eq!(DagResponse::decode_parts(head.clone(), tail.clone()).unwrap(), response);
        Response::decode_parts(head, tail).unwrap_err();
    }
}

#[test]
fn results_over_their_limits_are_not_written() {
    let missing = (0..=MISSING_MAX as u16).map(dag_node).collect();
    let result = DagResult::PinIncomplete { missing };
    DagResponse::Success { position: AT, result }.encode().unwrap_err();
}

#[test]
fn a_longer_name_than_a_reference_may_have_is_not_written() {
    let request_id =
        RequestSequencer::new(SessionId { opened: LogIndex(3), number: 0 }).request_id(SessionSequenceNumber(9));
    let request = |name: &str| {
        let change = Box::new(DagChange::ChangeReference(change(name)));
        DagRequest { position: AT, operation: DagOperation::InSession { turn: request_id, change } }
    };
    request(&"n".repeat(NAME_BYTES_MAX)).encode().unwrap();
    request(&"n".repeat(NAME_BYTES_MAX + 1)).encode().unwrap_err();
}

#[test]
fn requests_and_results_keep_the_numbers_of_their_kinds() {
    // The variant's tag follows the tag of the DAG operations. Inserting a variant would change these tags.
    let operation = postcard::to_vec(&DagOperation::RetiredChangeReference(change("a"))).unwrap();
    let result = postcard::to_vec(&DagResult::ReferenceDiffers).unwrap();
    assert_eq!((operation.first(), result.as_slice()), (Some(&9), &[15][..]));
}

#[test]
fn retired_requests_are_recognised_in_the_bytes_of_release_0_1() {
    let root = postcard::to_vec(&dag_node(1)).unwrap();
    let about_root = |kind: u8, rest: &[u8]| [&[kind][..], &root, rest].concat();
    let retired = [
        vec![0],
        vec![2, 7, 2],
        about_root(3, &[1]),
        about_root(4, &[1]),
        vec![9, 1, b'r', 0, 0],
        vec![10, 7, 2, 1, b'r', 0, 0],
        about_root(11, &[1, 1, b'n']),
        about_root(12, &[1, 1, 1, b'n']),
        about_root(16, &[1, 1, b'n', 1, 1, b'k', 1, b'v']),
    ];
    for bytes in retired {
        let (operation, rest): (DagOperation, _) = postcard::take_from_bytes(&bytes).unwrap();
        assert!(operation.is_retired() && rest.is_empty(), "{operation:?}");
    }
    let kept: DagOperation = postcard::from_bytes(&[1, 7, 2]).unwrap();
    assert!(!kept.is_retired(), "{kept:?}");
}

#[test]
fn the_refusal_of_an_unknown_request_is_read() {
    let refusal = Refusal::GiveUp { reason: GiveUpReason::Malformed };
    let (head, tail) = Response::Refused(refusal).encode().unwrap().into_parts();
    assert_eq!(DagResponse::decode_parts(head, tail).unwrap(), DagResponse::Refused(refusal));
}
