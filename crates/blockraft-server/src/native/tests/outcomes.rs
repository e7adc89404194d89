//! The outcomes of puts, deletes and request ids as reported to a client: never "created" where no put was carried out.

use blockraft_blocks::{Block, Codec, HashCode};
use blockraft_node::{Node, PinExtent, PinOptions};
use blockraft_protocol::client::{
    DeleteOutcome, GiveUpReason, Operation, OperationResult, PutOutcome, Refusal, Response, RetryLaterReason,
    UnverifiedBlock,
};
use blockraft_transport::Network;
use blockraft_types::session::PENDING_COMMANDS_MAX;
use blockraft_types::{RequestId, SessionId, SessionSequenceNumber};
use bytes::Bytes;

use super::{ask, config, result_of, service_of, start, virtual_time};
use crate::native::Service;

/// A service with its node, which leads. Requests give up after half a second.
async fn served() -> (Service, Node) {
    let mut config = config(1, 1);
    config.limits.request_timeout = std::time::Duration::from_millis(500);
    let node = start(config, &Network::new(), &blockraft_log::MemoryDisk::new()).await;
    node.roles().wait_for(|role| role.leader.is_some()).await.unwrap();
    (service_of(node.clone()), node)
}

fn block(number: u32) -> Block {
    Block::hash(HashCode::Sha2_256, number.to_le_bytes().to_vec())
}

async fn session(service: &Service) -> SessionId {
    let OperationResult::SessionOpened { session } = result_of(ask(service, Operation::OpenSession).await) else {
        panic!("no session")
    };
    session
}

const fn request_id(session: SessionId, sequence: u64, first_unanswered: u64) -> RequestId {
    RequestId {
        session,
        sequence: SessionSequenceNumber(sequence),
        first_unanswered: SessionSequenceNumber(first_unanswered),
    }
}

fn put_in(request_id: RequestId, blocks: &[Block]) -> Operation {
    Operation::PutInSession { request_id, blocks: blocks.iter().cloned().map(Into::into).collect() }
}

fn delete_in(request_id: RequestId, block: &Block) -> Operation {
    Operation::DeleteInSession { request_id, multihashes: vec![*block.multihash()] }
}

fn created(count: usize) -> OperationResult {
    OperationResult::Put { outcomes: vec![PutOutcome::Created; count] }
}

fn refused(reason: GiveUpReason) -> Response {
    Response::Refused(Refusal::GiveUp { reason })
}

/// A put of blocks without their bytes.
fn names(blocks: &[Block]) -> Operation {
    let name = |block: &Block| UnverifiedBlock { multihash: *block.multihash(), bytes: Bytes::new() };
    Operation::Put { blocks: blocks.iter().map(name).collect() }
}

#[tokio::test(crate = "virtual_time")]
async fn a_put_without_bytes_finds_out_which_block_has_to_be_sent() {
    let (service, _node) = served().await;
    let empty = Block::hash(HashCode::Sha2_256, Vec::new());
    let sent = Operation::Put { blocks: vec![block(1).into(), block(2).into()] };
    assert_eq!(result_of(ask(&service, sent).await), created(2));

    let present = OperationResult::Put { outcomes: vec![PutOutcome::AlreadyPresent; 2] };
    assert_eq!(result_of(ask(&service, names(&[block(1), block(2)])).await), present);
    let lacking = refused(GiveUpReason::HashMismatch { number: 1 });
    assert_eq!(ask(&service, names(&[block(1), block(3), block(4)])).await, lacking);
    // The empty block has no bytes to leave out, so the whole request counts as a put with bytes, and every block is
    // hashed.
    assert_eq!(result_of(ask(&service, names(std::slice::from_ref(&empty))).await), created(1));
    assert_eq!(ask(&service, names(&[empty, block(1)])).await, lacking);

    let delete = Operation::Delete { multihashes: vec![*block(1).multihash()] };
    assert_eq!(
        result_of(ask(&service, delete).await),
        OperationResult::Delete { outcomes: vec![DeleteOutcome::Deleted] }
    );
    assert_eq!(ask(&service, names(&[block(1)])).await, refused(GiveUpReason::HashMismatch { number: 0 }));
}

#[tokio::test(crate = "virtual_time")]
async fn a_put_is_created_or_already_present() {
    let (service, _node) = served().await;
    let put = |number| Operation::Put { blocks: vec![block(number).into()] };
    assert_eq!(result_of(ask(&service, put(1)).await), created(1));
    let again = result_of(ask(&service, put(1)).await);
    assert_eq!(again, OperationResult::Put { outcomes: vec![PutOutcome::AlreadyPresent] });
    let session = session(&service).await;
    let in_session = result_of(ask(&service, put_in(request_id(session, 1, 1), &[block(1)])).await);
    assert_eq!(in_session, OperationResult::Put { outcomes: vec![PutOutcome::AlreadyPresent] });
}

#[tokio::test(crate = "virtual_time")]
async fn a_delete_is_deleted_absent_or_held_by_a_pin() {
    let (service, node) = served().await;
    let delete = |number| Operation::Delete { multihashes: vec![*block(number).multihash()] };
    result_of(ask(&service, Operation::Put { blocks: vec![block(1).into(), block(2).into()] }).await);
    node.pin_set().add(&block(2).cid(Codec::RAW), &PinOptions::new(PinExtent::Direct)).await.unwrap();
    let expected = [(1, DeleteOutcome::Deleted), (1, DeleteOutcome::Absent), (2, DeleteOutcome::HeldByPin)];
    for (number, outcome) in expected {
        assert_eq!(result_of(ask(&service, delete(number)).await), OperationResult::Delete { outcomes: vec![outcome] });
    }
}

#[tokio::test(crate = "virtual_time")]
async fn a_request_id_that_is_asked_again_returns_what_it_did_first() {
    let (service, node) = served().await;
    let session = session(&service).await;
    let put = put_in(request_id(session, 1, 1), &[block(1)]);
    assert_eq!(result_of(ask(&service, put.clone()).await), created(1));
    node.delete(*block(1).multihash()).await.unwrap();
    assert_eq!(result_of(ask(&service, put).await), created(1));
    let read = node.stat(*block(1).multihash(), blockraft_node::Consistency::Linearizable).await.unwrap();
    assert_eq!(read.value, None, "the block that somebody deleted in between doesn't come back");
}

#[tokio::test(crate = "virtual_time")]
async fn a_request_id_that_a_delete_used_is_no_put() {
    let (service, node) = served().await;
    let session = session(&service).await;
    let deleted = result_of(ask(&service, delete_in(request_id(session, 1, 1), &block(1))).await);
    assert_eq!(deleted, OperationResult::Delete { outcomes: vec![DeleteOutcome::Absent] });
    let put = put_in(request_id(session, 1, 1), &[block(1)]);
    assert_eq!(ask(&service, put).await, refused(GiveUpReason::SessionExpired));
    let refusal = node.put_in(request_id(session, 1, 1), block(1)).await.unwrap_err();
    assert!(matches!(refusal, blockraft_node::WriteError::RequestIdTaken { .. }), "{refusal:?}");

    // The second block has its own request id and is put, so "nothing was done" would not be true.
    let two = put_in(request_id(session, 1, 1), &[block(1), block(2)]);
    assert_eq!(ask(&service, two).await, Response::Refused(Refusal::OutcomeUnknown));
}

#[tokio::test(crate = "virtual_time")]
async fn a_request_id_that_a_put_used_is_no_delete() {
    let (service, _node) = served().await;
    let session = session(&service).await;
    assert_eq!(result_of(ask(&service, put_in(request_id(session, 1, 1), &[block(1)])).await), created(1));
    let deleted = ask(&service, delete_in(request_id(session, 1, 1), &block(1))).await;
    assert_eq!(deleted, refused(GiveUpReason::SessionExpired));
}

#[tokio::test(crate = "virtual_time")]
async fn a_request_id_of_no_session_is_expired() {
    let (service, _node) = served().await;
    let session = SessionId { number: 7, ..session(&service).await };
    let put = ask(&service, put_in(request_id(session, 1, 1), &[block(1)])).await;
    assert_eq!(put, refused(GiveUpReason::SessionExpired));
}

#[tokio::test(crate = "virtual_time")]
async fn a_request_id_that_the_client_gave_up_is_unknown() {
    let (service, _node) = served().await;
    let session = session(&service).await;
    assert_eq!(result_of(ask(&service, put_in(request_id(session, 5, 5), &[block(1)])).await), created(1));
    let late = ask(&service, put_in(request_id(session, 4, 4), &[block(2)])).await;
    assert_eq!(late, Response::Refused(Refusal::OutcomeUnknown));
}

#[tokio::test(crate = "virtual_time")]
async fn a_request_id_of_a_full_session_may_be_tried_later() {
    let (service, node) = served().await;
    let session = session(&service).await;
    let names = (0..PENDING_COMMANDS_MAX as u32).map(|number| *block(number).multihash()).collect();
    assert!(node.delete_many_in(request_id(session, 1, 1), names).await.iter().all(Result::is_ok));
    let one_more = put_in(request_id(session, PENDING_COMMANDS_MAX + 1, 1), &[block(1)]);
    let later = Refusal::RetryLater { reason: RetryLaterReason::Overloaded };
    assert_eq!(ask(&service, one_more).await, Response::Refused(later));
}
