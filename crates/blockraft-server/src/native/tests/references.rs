//! Named references through the protocol.

use blockraft_blocks::{Block, Cid, Codec, HashCode, Multihash};
use blockraft_protocol::client::reference::{REFERENCES_MAX, Reference, ReferenceChange};
use blockraft_protocol::client::{
    Consistency, DagChange, DagOperation, DagResponse, DagResult, GiveUpReason, PinOptions, Refusal, UnpinOptions,
};

use super::dags::{ask, changed, dag_result_of, in_session};
use super::{put, service, virtual_time};

fn cid(seed: u16) -> Cid {
    Cid::v1(Codec::RAW, Multihash::of(HashCode::Sha2_256, &seed.to_le_bytes()))
}

fn change(name: &str, expected: Option<Cid>, target: Option<Cid>) -> DagChange {
    DagChange::ChangeReference(ReferenceChange { name: name.to_owned(), expected, target })
}

fn read(name: &str) -> DagOperation {
    DagOperation::Reference { name: name.to_owned(), consistency: Consistency::Confirmed }
}

#[tokio::test(crate = "virtual_time")]
async fn a_reference_moves_only_from_where_it_is_expected() {
    let service = service(1 << 20).await;
    assert_eq!(dag_result_of(&service, read("site")).await, DagResult::Reference { reference: None });
    assert_eq!(changed(&service, change("site", None, Some(cid(1)))).await, DagResult::ReferenceChanged);
    assert_eq!(changed(&service, change("site", None, Some(cid(2)))).await, DagResult::ReferenceDiffers);
    assert_eq!(changed(&service, change("site", Some(cid(1)), Some(cid(2)))).await, DagResult::ReferenceChanged);
    let DagResult::Reference { reference: Some(Reference { current, history }) } =
        dag_result_of(&service, read("site")).await
    else {
        panic!("no reference")
    };
    assert_eq!(current.target, cid(2));
    assert_eq!(history.iter().map(|former| former.target.clone()).collect::<Vec<_>>(), [cid(1)]);
    assert!(history[0].set.index < current.set.index);
    assert_eq!(changed(&service, change("site", Some(cid(2)), None)).await, DagResult::ReferenceChanged);
    assert_eq!(dag_result_of(&service, read("site")).await, DagResult::Reference { reference: None });
}

#[tokio::test(crate = "virtual_time")]
async fn pages_of_references_have_all_with_the_prefix() {
    let service = service(1 << 20).await;
    let names: Vec<String> = (0..REFERENCES_MAX + 20).map(|number| format!("a/{number:04}")).collect();
    for name in names.iter().map(String::as_str).chain(["b"]) {
        changed(&service, change(name, None, Some(cid(1)))).await;
    }
    let mut listed = Vec::new();
    let mut after = None;
    loop {
        let prefix = "a/".to_owned();
        let consistency = Consistency::Confirmed;
        let operation = DagOperation::References { prefix, after, limit: u32::MAX, consistency };
        let DagResult::References { references, next } = dag_result_of(&service, operation).await else { panic!() };
        listed.extend(references.into_iter().map(|reference| reference.name));
        after = next;
        if after.is_none() {
            break;
        }
    }
    assert_eq!(listed, names);
}

#[tokio::test(crate = "virtual_time")]
async fn an_import_ends_with_the_change_of_a_reference_or_stays_open() {
    let service = service(1 << 20).await;
    let DagResult::ImportOpened { import } = changed(&service, DagChange::OpenImport).await else { panic!() };
    let publish = |expected| {
        DagChange::Publish(import, ReferenceChange { name: "site".to_owned(), expected, target: Some(cid(1)) })
    };
    let block = Block::hash(HashCode::Sha2_256, 1_u16.to_le_bytes().to_vec());
    put(&service, &[block]).await;
    changed(&service, DagChange::AddPin(cid(1), PinOptions::default())).await;
    changed(&service, DagChange::RemovePins(cid(1), UnpinOptions::default())).await;
    assert!(matches!(changed(&service, publish(None)).await, DagResult::PinRefused { .. }));
    assert_eq!(dag_result_of(&service, read("site")).await, DagResult::Reference { reference: None });

    changed(&service, DagChange::AddPin(cid(1), PinOptions::default())).await;
    assert_eq!(changed(&service, publish(Some(cid(2)))).await, DagResult::ReferenceDiffers);
    assert_eq!(dag_result_of(&service, DagOperation::KeepImport { import }).await, DagResult::ImportFound);
    assert_eq!(changed(&service, publish(None)).await, DagResult::ReferenceChanged);
    assert_eq!(changed(&service, publish(Some(cid(1)))).await, DagResult::ImportExpired);
}

#[tokio::test(crate = "virtual_time")]
async fn only_the_administrator_changes_tokens() {
    let service = service(1 << 20).await;
    let token = || change("blockraft/token/ci", None, Some(cid(1)));
    let refused = DagResponse::Refused(Refusal::GiveUp { reason: GiveUpReason::Forbidden });
    let as_alice = async |change| ask(&service, "alice", in_session(&service, change).await).await;
    assert_eq!(as_alice(token()).await, refused);
    assert!(matches!(as_alice(change("site", None, Some(cid(1)))).await, DagResponse::Success { .. }));
    let DagResult::ImportOpened { import } = changed(&service, DagChange::OpenImport).await else { panic!() };
    let DagChange::ChangeReference(change) = token() else { panic!() };
    assert_eq!(as_alice(DagChange::Publish(import, change)).await, refused);
    assert_eq!(changed(&service, token()).await, DagResult::ReferenceChanged);
}
