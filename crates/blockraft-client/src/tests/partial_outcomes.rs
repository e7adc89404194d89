//! Puts whose outcome is open at the deadline.

use std::collections::HashSet;
use std::time::Duration;

use blockraft_blocks::{Block, HashCode};
use blockraft_protocol::client::{GiveUpReason, Operation, PutOutcome, Refusal, Request, Response, RetryLaterReason};
use futures::future::join_all;
use tokio::time::Instant;

use crate::put::{PutError, UnknownOutcomePolicy};
use crate::tests::scripted::{Cluster, Reply, honest};

const FULL: Refusal = Refusal::RetryLater { reason: RetryLaterReason::DiskFull };
const TAKEN: Refusal = Refusal::GiveUp { reason: GiveUpReason::SessionExpired };

fn block(number: usize) -> Block {
    Block::hash(HashCode::Sha2_256, number.to_le_bytes().to_vec())
}

fn refuse(refusal: Refusal) -> Reply {
    Reply::Respond(Response::Refused(refusal))
}

fn too_late() -> Reply {
    Reply::After(Duration::from_secs(600), Response::Refused(FULL))
}

#[tokio::test(start_paused = true)]
async fn each_block_of_a_batch_that_was_put_in_part_gets_its_outcome() {
    for is_request_id_free in [true, false] {
        let mut refused_request_id = None;
        let nodes = Cluster::new([move |request: &Request| match &request.operation {
            Operation::PutInSession { blocks, .. } if blocks.len() > 1 => refuse(Refusal::OutcomeUnknown),
            Operation::PutInSession { request_id, blocks } if blocks[0].multihash == *block(1).multihash() => {
                refused_request_id = Some(*request_id);
                refuse(FULL)
            }
            Operation::DeleteInSession { request_id, .. }
                if !is_request_id_free || Some(*request_id) != refused_request_id =>
            {
                refuse(TAKEN)
            }
            _ => honest(1, &[])(request),
        }]);
        let outcomes = nodes.client().put_many(vec![block(0), block(1)], UnknownOutcomePolicy::Resolve).await;
        match &outcomes[..] {
            [Ok(PutOutcome::Created), Err(PutError::Unavailable(reason))] if is_request_id_free => {
                assert!(reason.to_string().contains("a disk is full"), "{reason}");
            }
            [Ok(PutOutcome::Created), Err(PutError::Unknown { .. })] if !is_request_id_free => {}
            other => panic!("{other:?}"),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_put_without_a_response_is_ruled_out_if_other_puts_meet_a_full_disk() {
    let full = Response::Refused(FULL);
    let mut is_first = true;
    let nodes = Cluster::new([move |request: &Request| match request.operation {
        Operation::PutInSession { .. } if core::mem::take(&mut is_first) => {
            Reply::After(Duration::from_secs(60), full.clone())
        }
        Operation::PutInSession { .. } => Reply::Respond(full.clone()),
        _ => honest(1, &[])(request),
    }]);
    let client = nodes.client();
    for outcomes in
        join_all([0, 1].map(|number| client.put_many(vec![block(number)], UnknownOutcomePolicy::Resolve))).await
    {
        assert!(matches!(outcomes[..], [Err(PutError::Unavailable(_))]), "{outcomes:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_taken_request_id_is_asked_for_the_outcome_of_its_put() {
    let mut taken = HashSet::new();
    let nodes = Cluster::new([move |request: &Request| match &request.operation {
        Operation::PutInSession { blocks, .. } if blocks.len() > 1 => refuse(Refusal::OutcomeUnknown),
        Operation::PutInSession { request_id, .. } if !taken.contains(request_id) => too_late(),
        Operation::DeleteInSession { request_id, .. } => {
            taken.insert(*request_id);
            refuse(TAKEN)
        }
        _ => honest(1, &[])(request),
    }]);
    let outcomes = nodes.client().put_many((0..200).map(block).collect(), UnknownOutcomePolicy::Resolve).await;
    assert!(outcomes.iter().all(|outcome| matches!(outcome, Ok(PutOutcome::Created))), "{outcomes:?}");
}

#[tokio::test(start_paused = true)]
async fn callers_of_a_shared_request_wait_for_the_partial_outcomes_and_learn_of_the_full_disk() {
    let silent_from = Instant::now() + Duration::from_secs(1);
    let nodes = Cluster::new([move |request: &Request| match request.operation {
        Operation::PutInSession { .. } if Instant::now() < silent_from => refuse(FULL),
        Operation::PutInSession { .. } => too_late(),
        _ => honest(1, &[])(request),
    }]);
    let client = nodes.client();
    for outcome in join_all((0..5).map(|number| client.put(block(number)))).await {
        let Err(PutError::Unavailable(reason)) = outcome else { panic!("{outcome:?}") };
        assert!(reason.to_string().contains("a disk is full"), "{reason}");
    }
}
