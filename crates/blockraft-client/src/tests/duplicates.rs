//! The bytes of blocks that are present already aren't sent again.

use std::collections::BTreeSet;
use std::time::Duration;

use blockraft_blocks::{Block, HashCode, Multihash};
use blockraft_protocol::client::{
    GiveUpReason, Operation, OperationResult, PutOutcome, Refusal, Request, UnverifiedBlock,
};
use tokio::time::Instant;

use crate::config::ClientOptions;
use crate::put::UnknownOutcomePolicy;
use crate::tests::scripted::{Cluster, Life, Reply, refused, success_reply};

/// A node that has some blocks. Responses to deletes are lost.
fn node(mut has: BTreeSet<Multihash>) -> impl FnMut(&Request) -> Reply + Send + 'static {
    move |request| {
        let (Operation::Put { blocks } | Operation::PutInSession { blocks, .. }) = &request.operation else {
            return Reply::Lost;
        };
        if blocks.iter().all(UnverifiedBlock::is_name) {
            return match blocks.iter().position(|block| !has.contains(&block.multihash)) {
                None => {
                    success_reply(1, OperationResult::Put { outcomes: vec![PutOutcome::AlreadyPresent; blocks.len()] })
                }
                Some(index) => {
                    let reason = GiveUpReason::HashMismatch { number: index as u32 };
                    refused(Refusal::GiveUp { reason })
                }
            };
        }
        let put = |block: &UnverifiedBlock| match has.insert(block.multihash) {
            true => PutOutcome::Created,
            false => PutOutcome::AlreadyPresent,
        };
        success_reply(1, OperationResult::Put { outcomes: blocks.iter().map(put).collect() })
    }
}

fn blocks(numbers: impl IntoIterator<Item = u8>) -> Vec<Block> {
    numbers.into_iter().map(|number| Block::hash(HashCode::Sha2_256, vec![number; 1_000])).collect()
}

/// How many bytes of blocks a node received.
fn bytes(nodes: &Cluster) -> usize {
    let of = |request: Request| match request.operation {
        Operation::Put { blocks } | Operation::PutInSession { blocks, .. } => {
            blocks.iter().map(|block| block.bytes.len()).sum()
        }
        _ => 0,
    };
    nodes.requests(1).into_iter().map(of).sum()
}

async fn put(nodes: &Cluster, client: &crate::Client, numbers: impl IntoIterator<Item = u8>) -> (usize, usize) {
    let before = bytes(nodes);
    let blocks = blocks(numbers);
    let outcomes = client.put_many(blocks, UnknownOutcomePolicy::Resolve).await;
    let present = outcomes.into_iter().filter(|outcome| *outcome.as_ref().unwrap() == PutOutcome::AlreadyPresent);
    (present.count(), bytes(nodes) - before)
}

#[tokio::test(start_paused = true)]
async fn after_a_put_of_present_blocks_only_absent_ones_are_sent() {
    let has = blocks(0..20).iter().map(|block| *block.multihash()).collect();
    let nodes = Cluster::new([node(has)]);
    let client = nodes.client();
    assert_eq!(put(&nodes, &client, 0..5).await, (5, 5_000));
    assert_eq!(put(&nodes, &client, 0..10).await, (10, 0));
    assert_eq!(put(&nodes, &client, (0..8).chain([30, 31])).await, (8, 2_000));
    // With more absent blocks than the client asks for, all blocks are sent, also those of the next put.
    assert_eq!(put(&nodes, &client, (0..2).chain(40..46)).await, (2, 8_000));
    let asked = nodes.requests(1).len();
    assert_eq!(put(&nodes, &client, 50..55).await, (0, 5_000));
    assert_eq!(nodes.requests(1).len(), asked + 1);
}

#[tokio::test(start_paused = true)]
async fn an_absent_first_block_does_not_end_the_first_question() {
    let has = blocks(0..20).iter().map(|block| *block.multihash()).collect();
    let nodes = Cluster::new([node(has)]);
    let client = nodes.client();
    assert_eq!(put(&nodes, &client, 0..5).await, (5, 5_000));
    assert_eq!(put(&nodes, &client, [30, 0, 1, 2, 3]).await, (4, 1_000));
}

/// The delete may still be under way. A put in the session rules that out; a question would not.
#[tokio::test(start_paused = true)]
async fn after_a_write_that_was_abandoned_the_next_one_goes_through_the_log() {
    let has = blocks(0..20).iter().map(|block| *block.multihash()).collect();
    let nodes = Cluster::new([node(has)]);
    let client = nodes.client();
    assert_eq!(put(&nodes, &client, 0..5).await, (5, 5_000));
    assert_eq!(put(&nodes, &client, 0..5).await, (5, 0));
    client.delete(blocks([1])[0].multihash()).await.unwrap_err();
    assert_eq!(put(&nodes, &client, 0..5).await, (5, 5_000));
    assert_eq!(put(&nodes, &client, 0..5).await, (5, 0));
}

#[tokio::test(start_paused = true)]
async fn a_question_takes_its_time_from_the_put() {
    let has = blocks(0..20).iter().map(|block| *block.multihash()).collect();
    let nodes = Cluster::new([node(has)]);
    let request_time_max = Duration::from_secs(4);
    let client = nodes.client_with(ClientOptions { request_time_max, ..ClientOptions::default() });
    assert_eq!(put(&nodes, &client, 0..5).await, (5, 5_000));
    nodes.becomes(1, Life::Stopped);
    let begun = Instant::now();
    client.put(blocks([1]).remove(0)).await.unwrap_err();
    assert!(begun.elapsed() <= request_time_max + Duration::from_millis(10), "it took {:?}", begun.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_new_client_asks_before_a_large_put_and_then_seldom() {
    let large = |number: u8| Block::hash(HashCode::Sha2_256, vec![number; 256 << 10]);
    let nodes = Cluster::new([node([*large(0).multihash()].into())]);
    assert_eq!(nodes.client().put(large(0)).await.unwrap(), PutOutcome::AlreadyPresent);
    assert_eq!(bytes(&nodes), 0);
    let client = nodes.client();
    for number in 1..=20 {
        assert_eq!(client.put(large(number)).await.unwrap(), PutOutcome::Created);
    }
    let is_question = |request: &Request| matches!(request.operation, Operation::Put { .. });
    assert_eq!(nodes.requests(1).into_iter().filter(is_question).count(), 2);
}
