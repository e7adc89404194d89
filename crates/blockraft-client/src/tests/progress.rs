//! Puts whose blocks travel slowly between the nodes, and gets from a slow bucket.

use std::sync::atomic::Ordering;
use std::time::Duration;

use blockraft_blocks::{Block, HashCode};
use blockraft_files::BlockAccess;
use blockraft_protocol::client::{
    Consistency, GetResult, Operation, OperationResult, PutOutcome, Refusal, Request, Response,
};
use tokio::time::Instant;

use crate::access::ClientWithConsistency;
use crate::pins::DagError;
use crate::tests::scripted::{Cluster, Delivery, PACED, Reply, at};

#[derive(Debug)]
struct Ended {
    is_put: bool,
    seconds: u64,
    questions: u64,
}

/// Puts 512 KiB at a node that gives `replies` in order.
async fn put(delivery: Option<Delivery>, replies: Vec<Reply>) -> Ended {
    let mut replies = replies.into_iter();
    let mut nodes = Cluster::new([move |_: &Request| replies.next().unwrap()]);
    nodes.delivery = delivery;
    let begun = Instant::now();
    let is_put = nodes.client_that_sends_bytes().put(Block::hash(HashCode::Sha2_256, vec![7; 512 << 10])).await.is_ok();
    Ended { is_put, seconds: begun.elapsed().as_secs(), questions: nodes.progress_questions.load(Ordering::Relaxed) }
}

fn created_after(seconds: u64) -> Reply {
    let result = OperationResult::Put { outcomes: vec![PutOutcome::Created] };
    Reply::After(Duration::from_secs(seconds), Response::Success { position: at(1), result })
}

#[tokio::test(start_paused = true)]
async fn a_put_goes_on_while_bytes_reach_the_peers_of_its_node() {
    let reconnecting: Delivery = |second| Some((second % 45) * 20_000);
    for delivery in [STEADY, reconnecting] {
        let ended = put(Some(delivery), vec![created_after(100)]).await;
        assert!(ended.is_put, "{ended:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_get_goes_on_only_while_its_node_reads_from_the_bucket() {
    let block = Block::hash(HashCode::Sha2_256, "cold");
    let result = OperationResult::Get { blocks: vec![GetResult::Present(block.bytes().clone())] };
    let late = Reply::After(Duration::from_secs(200), Response::Success { position: at(1), result });
    let failing = Reply::After(Duration::from_secs(9), Response::Refused(Refusal::OutcomeUnknown));
    let stalling: Delivery = |second| Some(second.min(60) * 20_000);
    for (delivery, reply, seconds) in
        [(STEADY, late.clone(), 200..201), (stalling, late, 70..83), (STEADY, failing, 30..31)]
    {
        let mut nodes = Cluster::new([move |_: &Request| reply.clone()]);
        nodes.delivery = Some(delivery);
        let begun = Instant::now();
        let got = nodes.client().get(*block.multihash(), Consistency::Confirmed).await;
        assert!(seconds.contains(&begun.elapsed().as_secs()), "{:?}", begun.elapsed());
        assert_eq!(got.is_ok(), seconds.start == 200);
    }
}

#[tokio::test(start_paused = true)]
async fn a_put_goes_on_only_while_its_node_waits_for_uploads() {
    assert!(put(Some(|_| PACED), vec![created_after(900)]).await.is_put);
    let ended = put(Some(|second| PACED.filter(|_| second < 60)), vec![created_after(900)]).await;
    assert!(!ended.is_put && (70..83).contains(&ended.seconds), "{ended:?}");
}

#[tokio::test(start_paused = true)]
async fn a_reference_read_without_a_response_is_no_change_with_an_unknown_outcome() {
    let mut nodes = Cluster::new([|_: &Request| created_after(0)]);
    nodes.delivery = Some(|_| None);
    let read = nodes.client().reference("a", Consistency::Confirmed).await;
    assert!(matches!(read, Err(DagError::Unavailable(_))), "{read:?}");
}

#[tokio::test(start_paused = true)]
async fn announced_blocks_come_early_only_from_a_node_with_cold_reads() {
    let blocks = ["a", "b", "c"].map(|text| Block::hash(HashCode::Sha2_256, text));
    let names = blocks.each_ref().map(|block| *block.multihash());
    for (delivery, seconds) in [(Some(STEADY), 2), (None, 4)] {
        let stored = blocks.clone();
        let mut nodes = Cluster::new([move |request: &Request| {
            let Operation::Get { multihashes, .. } = &request.operation else { return created_after(0) };
            let asked = stored.iter().filter(|block| multihashes.contains(block.multihash()));
            let result =
                OperationResult::Get { blocks: asked.map(|block| GetResult::Present(block.bytes().clone())).collect() };
            Reply::After(Duration::from_secs(2), Response::Success { position: at(1), result })
        }]);
        nodes.delivery = delivery;
        let access =
            ClientWithConsistency { client: nodes.client(), consistency: Consistency::Confirmed }.reading_ahead();
        let begun = Instant::now();
        let _held = access.read_ahead(&names[1..2]);
        for block in &blocks[..2] {
            assert_eq!(access.get_blocks(&[*block.multihash()]).await.unwrap(), [Some(block.clone())]);
        }
        assert_eq!(begun.elapsed().as_secs(), seconds);
        assert_eq!(access.get_blocks(&names).await.unwrap(), blocks.clone().map(Some));
    }
}

#[tokio::test(start_paused = true)]
async fn a_put_without_useful_progress_ends_at_its_time() {
    let deliveries: [Delivery; 3] = [|_| None, |_| Some(1 << 30), |second| Some(second * 1_000)];
    for delivery in deliveries {
        let ended = put(Some(delivery), vec![created_after(100)]).await;
        assert_eq!((ended.is_put, ended.seconds), (false, 30));
    }
}

#[tokio::test(start_paused = true)]
async fn an_older_node_is_asked_once_and_gets_no_further_time() {
    let ended = put(None, vec![created_after(100)]).await;
    assert_eq!((ended.is_put, ended.seconds, ended.questions), (false, 30, 1));
}

#[tokio::test(start_paused = true)]
async fn a_put_ends_soon_after_its_progress() {
    let stalling: Delivery = |second| Some(second.min(60) * 20_000);
    let ended = put(Some(stalling), vec![created_after(1_000)]).await;
    assert!(!ended.is_put && (70..=82).contains(&ended.seconds), "{ended:?}");
}

#[tokio::test(start_paused = true)]
async fn endless_traffic_delays_a_put_no_longer_than_its_length_allows() {
    let ended = put(Some(STEADY), vec![created_after(1_000)]).await;
    assert_eq!((ended.is_put, ended.seconds), (false, 30 + 512 / 4));
}

#[tokio::test(start_paused = true)]
async fn a_put_that_fails_after_long_progress_is_tried_again() {
    let unknown = Reply::After(Duration::from_secs(60), Response::Refused(Refusal::OutcomeUnknown));
    let ended = put(Some(STEADY), vec![unknown, created_after(1)]).await;
    assert!(ended.is_put, "{ended:?}");
}

#[tokio::test(start_paused = true)]
async fn a_quick_put_asks_no_question() {
    let ended = put(Some(STEADY), vec![created_after(10)]).await;
    assert_eq!((ended.is_put, ended.questions), (true, 0));
}

const STEADY: Delivery = |second| Some(second * 20_000);
