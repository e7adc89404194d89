//! Mutated requests that the wire format accepts.

use blockraft_blocks::{Block, Codec, HashCode};
use blockraft_protocol::client::dag::GcRunMode;
use blockraft_protocol::client::reference::ReferenceChange;
use blockraft_protocol::client::{
    AnyRequest, Consistency, DagChange, DagOperation, DagRequest, Operation, PinOptions, PinSearch, Request,
};
use blockraft_test_inputs::check_parser;
use blockraft_types::Position;
use bytes::Bytes;
use futures::future::join_all;

use super::dags::in_session;
use super::{client, put, result_of, service, virtual_time};

#[tokio::test(crate = "virtual_time")]
async fn mutated_requests_get_a_response_and_leave_the_node_serving() {
    let service = service(1 << 20).await;
    let client = client("admin");
    let block = Block::hash(HashCode::Sha2_256, "a");
    let multihash = *block.multihash();
    let consistency = Consistency::Confirmed;
    let position = Position::ZERO;
    let root = block.cid(Codec::RAW);
    let name = "a/name".to_owned();
    let basic = [
        Operation::Get { multihashes: vec![multihash], consistency },
        Operation::List { cursor: None, limit: 9, consistency },
    ];
    let dag = [
        in_session(&service, DagChange::AddPin(root.clone(), PinOptions::default().named(name.clone()))).await,
        DagOperation::Collect { after: None, limit: 9, purpose: GcRunMode::Preview },
        DagOperation::References { prefix: name.clone(), after: Some(name.clone()), limit: 9, consistency },
        in_session(&service, DagChange::ChangeReference(ReferenceChange { name, expected: None, target: Some(root) }))
            .await,
        DagOperation::SearchPins(PinSearch::default(), Some("alice".to_owned())),
    ];
    let frames = basic.map(|operation| Request { position, operation }.encode()).into_iter();
    let frames = frames.chain(dag.map(|operation| DagRequest { position, operation }.encode()));
    let mut requests = Vec::new();
    check_parser(&Vec::from_iter(frames.map(|frame| frame.unwrap().into_contiguous())), |bytes| {
        let head = Bytes::copy_from_slice(bytes);
        AnyRequest::decode_parts(head.clone(), Bytes::new()).inspect(|_| requests.push(head)).is_ok()
    });
    // Requests for a later position wait for their timeout, so many run at once.
    for heads in requests.chunks(256) {
        result_of(put(&service, std::slice::from_ref(&block)).await);
        let ask = async |head: &Bytes| !service.respond(&client, head.clone(), Bytes::new()).await.head.is_empty();
        for (head, has_response) in heads.iter().zip(join_all(heads.iter().map(ask)).await) {
            assert!(has_response, "{head:?}");
        }
    }
    result_of(put(&service, &[block]).await);
}
