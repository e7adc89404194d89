//! Imports, pins and garbage collection through the protocol.

use blockraft_blocks::{Block, Codec, HashCode};
use blockraft_catalog::settings_records::DENYLIST_PIN;
use blockraft_catalog::{Label, Notes, PinRoot};
use blockraft_log::MemoryDisk;
use blockraft_protocol::client::dag::{DagNodeId, GcMode, GcRunMode, NamedPin, PINS_MAX, Pin, PinExtent};
use blockraft_protocol::client::{
    DagChange, DagOperation, DagRequest, DagResponse, DagResult, GiveUpReason, Operation, OperationResult, PinOptions,
    ReferenceChange, Refusal, UnpinOptions,
};
use blockraft_transport::Network;
use blockraft_types::{ImportId, LogIndex, Position, RequestId, SessionSequenceNumber};

use super::{client, config, put, result_of, service, service_of, start, virtual_time};
use crate::native::Service;
use crate::native::service::OutgoingResponse;

pub(super) async fn ask(service: &Service, name: &str, operation: DagOperation) -> DagResponse {
    let (head, tail) = DagRequest { position: Position::ZERO, operation }.encode().unwrap().into_parts();
    let OutgoingResponse { head, tail, .. } = service.respond(&client(name), head, tail).await;
    DagResponse::decode_parts(head, tail).unwrap()
}

pub(super) async fn dag_result_of(service: &Service, operation: DagOperation) -> DagResult {
    match ask(service, "admin", operation).await {
        DagResponse::Success { result, .. } => result,
        DagResponse::Refused(refusal) => panic!("{refusal}"),
    }
}

/// The request for a change, in a new session.
pub(super) async fn in_session(service: &Service, change: DagChange) -> DagOperation {
    let OperationResult::SessionOpened { session } = result_of(super::ask(service, Operation::OpenSession).await)
    else {
        panic!("no session")
    };
    let request_id =
        RequestId { session, sequence: SessionSequenceNumber(1), first_unanswered: SessionSequenceNumber(1) };
    DagOperation::InSession { turn: request_id, change: Box::new(change) }
}

pub(super) async fn changed(service: &Service, change: DagChange) -> DagResult {
    dag_result_of(service, in_session(service, change).await).await
}

fn raw(block: &Block) -> DagNodeId {
    DagNodeId { multihash: *block.multihash(), codec: Codec::RAW }
}

fn blocks(count: u16) -> Vec<Block> {
    (0..count).map(|seed| Block::hash(HashCode::Sha2_256, seed.to_le_bytes().to_vec())).collect()
}

#[tokio::test(crate = "virtual_time")]
async fn a_pin_holds_a_dag_until_the_pin_goes() {
    let service = service(1 << 20).await;
    let leaves = blocks(3);
    let text = format!(r#"[{{"/":"{}"}},{{"/":"{}"}}]"#, leaves[0].cid(Codec::RAW), leaves[1].cid(Codec::RAW));
    let root = Block::hash(HashCode::Sha2_256, text);
    let pin = DagChange::AddPin(root.cid(Codec::DAG_JSON), PinOptions::default());
    put(&service, &[root.clone(), leaves[1].clone(), leaves[2].clone()]).await;
    let lacking = DagResult::PinIncomplete { missing: vec![raw(&leaves[0])] };
    assert_eq!(changed(&service, pin.clone()).await, lacking);
    put(&service, &leaves[..1]).await;
    assert_eq!(changed(&service, pin.clone()).await, DagResult::Pinned { already: false });
    assert_eq!(changed(&service, pin).await, DagResult::Pinned { already: true });

    let collect = |purpose| DagOperation::Collect { after: None, limit: 100, purpose };
    let one = DagResult::Collected { blocks: 1, bytes: 2, next: None };
    assert_eq!(dag_result_of(&service, collect(GcRunMode::Preview)).await, one);
    let DagResult::ImportOpened { import } = changed(&service, DagChange::OpenImport).await else { panic!() };
    assert_eq!(dag_result_of(&service, collect(GcRunMode::Remove)).await, DagResult::HeldByImport);
    assert_eq!(dag_result_of(&service, DagOperation::KeepImport { import }).await, DagResult::ImportFound);
    assert_eq!(changed(&service, DagChange::EndImport(import)).await, DagResult::ImportFound);
    assert_eq!(changed(&service, DagChange::EndImport(import)).await, DagResult::ImportExpired);
    assert_eq!(dag_result_of(&service, collect(GcRunMode::Remove)).await, one);

    // An import that is opened after a GC run protects only what it finds.
    put(&service, &leaves[2..]).await;
    let DagResult::ImportOpened { .. } = changed(&service, DagChange::OpenImport).await else { panic!() };
    let survey = DagOperation::Survey { after: None, limit: 100 };
    let DagResult::Surveyed(found) = dag_result_of(&service, survey).await else { panic!() };
    assert_eq!((found.blocks, found.bytes, found.old_blocks, found.next), (1, 2, 0, None));
    assert_eq!((found.mode, found.grace_seconds), (GcMode::Off, 86_400));
    assert_eq!(dag_result_of(&service, collect(GcRunMode::Remove)).await, one);

    let unpin = DagChange::RemovePins(root.cid(Codec::DAG_JSON), UnpinOptions::default());
    assert_eq!(changed(&service, unpin.clone()).await, DagResult::PinsRemoved { widest: Some(PinExtent::Recursive) });
    assert_eq!(changed(&service, unpin).await, DagResult::PinsRemoved { widest: None });
}

#[tokio::test(crate = "virtual_time")]
async fn a_pin_without_all_its_blocks_is_listed_as_incomplete() {
    let node = start(config(1, 1), &Network::new(), &MemoryDisk::new()).await;
    let service = service_of(node.clone());
    let block = &blocks(1)[0];
    let absent = raw(block);
    node.pin_set()
        .pin_request(PinRoot::for_cid(&block.cid(Codec::RAW)), Label::default(), Notes::default())
        .await
        .unwrap();
    let none = DagResult::Pins { pins: Vec::new(), next: None };
    assert_eq!(dag_result_of(&service, DagOperation::Pins { after: None }).await, none);
    let pin = NamedPin { root: absent, extent: PinExtent::Recursive, name: String::new(), is_complete: false };
    let one = DagResult::NamedPins { pins: vec![pin], next: None };
    assert_eq!(dag_result_of(&service, DagOperation::NamedPins { after: None }).await, one);
}

#[tokio::test(crate = "virtual_time")]
async fn only_the_administrator_removes_what_has_no_pin() {
    let service = service(1 << 20).await;
    let operation = DagOperation::Collect { after: None, limit: 9, purpose: GcRunMode::Remove };
    let refused = DagResponse::Refused(Refusal::GiveUp { reason: GiveUpReason::Forbidden });
    assert_eq!(ask(&service, "alice", operation).await, refused);
}

#[tokio::test(crate = "virtual_time")]
async fn only_the_administrator_adds_or_removes_the_pin_of_a_denylist() {
    let service = service(1 << 20).await;
    let block = &blocks(1)[0];
    put(&service, std::slice::from_ref(block)).await;
    let root = block.cid(Codec::RAW);
    let refused = DagResponse::Refused(Refusal::GiveUp { reason: GiveUpReason::Forbidden });
    for (client, is_refused) in [("alice", true), ("admin", false)] {
        let add = DagChange::AddPin(root.clone(), PinOptions::default().named(DENYLIST_PIN));
        for change in [add, DagChange::RemovePins(root.clone(), UnpinOptions::default().named(DENYLIST_PIN))] {
            let operation = in_session(&service, change).await;
            assert_eq!(ask(&service, client, operation).await == refused, is_refused, "{client}");
        }
    }
}

#[tokio::test(crate = "virtual_time")]
async fn a_dag_that_cannot_be_pinned_has_a_reason() {
    let service = service(1 << 20).await;
    let block = &blocks(1)[0];
    put(&service, std::slice::from_ref(block)).await;
    let result = changed(&service, DagChange::AddPin(block.cid(Codec(0x99_99)), PinOptions::default())).await;
    let DagResult::PinRefused { reason } = result else { panic!("{result:?}") };
    assert!(reason.contains("pin the block directly"), "{reason}");
}

#[tokio::test(crate = "virtual_time")]
async fn pages_of_pins_have_all_of_them() {
    let service = service(1 << 20).await;
    let mut all: Vec<Pin> = Vec::new();
    for some in blocks(PINS_MAX as u16 + 200).chunks(350) {
        put(&service, some).await;
        for block in some {
            let pin = Pin { root: raw(block), extent: PinExtent::Direct };
            changed(&service, DagChange::AddPin(block.cid(Codec::RAW), PinOptions::new(pin.extent))).await;
            all.push(pin);
        }
    }
    all.sort_unstable();
    let mut listed = Vec::new();
    let mut after = None;
    loop {
        let DagResult::Pins { pins, next } = dag_result_of(&service, DagOperation::Pins { after }).await else {
            panic!()
        };
        listed.extend(pins);
        after = next;
        if after.is_none() {
            break;
        }
    }
    assert!(listed == all, "{} of {} pins were listed", listed.len(), all.len());
}

#[tokio::test(crate = "virtual_time")]
async fn a_deep_chain_is_pinned_to_its_end_with_and_without_a_name() {
    let service = service(1 << 20).await;
    let mut chain = vec![Block::hash(HashCode::Sha2_256, b"[]".to_vec())];
    for below in 0..300 {
        let text = format!(r#"[{{"/":"{}"}}]"#, chain[below].cid(Codec::DAG_JSON));
        chain.push(Block::hash(HashCode::Sha2_256, text));
    }
    put(&service, &chain).await;
    let root = DagNodeId { multihash: *chain[300].multihash(), codec: Codec::DAG_JSON };
    for name in ["", "a"] {
        let pin = DagChange::AddPin(chain[300].cid(Codec::DAG_JSON), PinOptions::default().named(name));
        while changed(&service, pin.clone()).await == DagResult::PinGoesOn {}
    }
    let cover = DagOperation::Cover { multihash: *chain[0].multihash(), after: None };
    let DagResult::Cover { pins, untraced, next } = dag_result_of(&service, cover).await else { panic!() };
    assert_eq!((pins.len(), untraced, next), (2, 0, None));
    assert_eq!((pins[0].pin.root, pins[0].progress.unwrap().blocks), (root, 301));
}

#[tokio::test(crate = "virtual_time")]
async fn a_retired_request_changes_nothing_and_tells_the_client_to_upgrade() {
    let service = service(1 << 20).await;
    let block = &blocks(1)[0];
    put(&service, std::slice::from_ref(block)).await;
    let root = raw(block);
    let extent = PinExtent::Recursive;
    let cid = block.cid(Codec::RAW);
    changed(&service, DagChange::AddPin(cid.clone(), PinOptions::default().named("kept"))).await;
    let import = ImportId { opened: LogIndex(1), number: 0 };
    let change = ReferenceChange { name: "site".to_owned(), expected: None, target: Some(cid) };
    for operation in [
        DagOperation::RetiredOpenImport,
        DagOperation::RetiredEndImport(import),
        DagOperation::RetiredUnpin(root, extent),
        DagOperation::RetiredUnpinNamed(root, extent, None),
        DagOperation::RetiredPin(root, extent),
        DagOperation::RetiredPinNamed(root, extent, "a".to_owned()),
        DagOperation::RetiredPinNoted(root, extent, "b".to_owned(), Vec::new()),
        DagOperation::RetiredChangeReference(change.clone()),
        DagOperation::RetiredPublish(import, change),
    ] {
        let result = dag_result_of(&service, operation).await;
        let DagResult::PinRefused { reason } = result else { panic!("{result:?}") };
        assert!(reason.contains("upgrade this client and all members"), "{reason}");
    }
    let cover = DagOperation::Cover { multihash: root.multihash, after: None };
    let DagResult::Cover { pins, .. } = dag_result_of(&service, cover).await else { panic!() };
    assert_eq!(Vec::from_iter(pins.iter().map(|found| found.pin.name.as_str())), ["kept"]);
    assert_eq!(dag_result_of(&service, DagOperation::Imports).await, DagResult::Imports(Vec::new()));
}

#[tokio::test(crate = "virtual_time")]
async fn the_version_request_of_release_0_7_succeeds() {
    let service = service(1 << 20).await;
    assert_eq!(dag_result_of(&service, DagOperation::RequireDenylistsVersion).await, DagResult::ReferenceChanged);
}
