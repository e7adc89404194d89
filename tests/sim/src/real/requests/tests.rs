//! Negative controls for the checks of responses.

use blockraft_blocks::{Block, HashCode};
use blockraft_catalog::{Outcome, RecordedOutcome};
use blockraft_node::{Consistency, ReadError};
use blockraft_node_core::member::write_machine::CompletedWrite;
use blockraft_types::{LogIndex, Position};

use crate::client_operation::ClientOperation;
use crate::invariant::Invariant;
use crate::real::requests::Request;
use crate::real::tests::in_task;

#[test]
fn a_storage_error_in_a_read_is_a_violation() {
    let fails = |error| after_put(|request, _| _ = request.served::<()>(Err(error)));
    assert_eq!(fails(ReadError::Stopping), None);
    assert_eq!(fails(ReadError::Storage { what: "unreadable".to_owned() }), Some(Invariant::NoPanic));
}

#[test]
fn a_read_of_other_bytes_is_a_violation() {
    let reads = |found| {
        after_put(move |request, put| {
            request.read([(*block(PUT).multihash(), Some(block(found)))], Consistency::Local, put);
        })
    };
    assert_eq!(reads(PUT), None);
    assert_eq!(reads("other"), Some(Invariant::RightBytes));
}

#[test]
fn a_put_without_an_entry_needs_a_present_block_at_a_fresh_position() {
    let found = |content, min_index: fn(LogIndex) -> LogIndex| {
        after_put(move |request, position| {
            let request = Request {
                wanted: ClientOperation::Put(block(content), None),
                min_index: min_index(position.index),
                ..request
            };
            respond(&request, RecordedOutcome { outcome: Outcome::AlreadyPresent, position });
        })
    };
    assert_eq!(found(PUT, |index| index), None);
    assert_eq!(found(PUT, LogIndex::next), Some(Invariant::WritesAreTrue));
    assert_eq!(found("other", |index| index), Some(Invariant::WritesAreTrue));
}

#[test]
fn a_write_with_an_entry_from_before_its_request_is_a_violation() {
    let created = |min_index: fn(LogIndex) -> LogIndex| {
        after_put(move |request, position| {
            let request = Request { min_index: min_index(position.index), ..request };
            respond(&request, RecordedOutcome { outcome: Outcome::Created, position });
        })
    };
    assert_eq!(created(LogIndex::previous), None);
    assert_eq!(created(|index| index), Some(Invariant::WritesAreTrue));
}

/// The invariant that `act` violates. It gets a put that is committed, and the position of its entry.
fn after_put(act: impl FnOnce(Request, Position) + 'static) -> Option<Invariant> {
    in_task(|host| async move {
        let position = host.node.put(block(PUT)).await.unwrap().position;
        let wanted = ClientOperation::Put(block(PUT), None);
        act(Request { host, wanted, began: LogIndex::ZERO, min_index: LogIndex::ZERO, page: None }, position);
    })
}

fn respond(request: &Request, settled: RecordedOutcome) {
    request.host.boot.env(|env| request.written(env, Ok(CompletedWrite { settled, dag: None, number: 0 })));
}

fn block(content: &'static str) -> Block {
    Block::hash(HashCode::Sha2_256, content)
}

const PUT: &str = "put";
