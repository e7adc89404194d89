//! Concurrent small writes.

use std::time::Duration;

use blockraft_blocks::{Block, HashCode};
use blockraft_protocol::client::{Operation, PutOutcome, Refusal, Request, Response, RetryLaterReason};
use futures::future::join_all;
use tokio::time::{Instant, timeout};

use crate::client::Client;
use crate::put::PutError;
use crate::tests::scripted::{Cluster, Reply, honest};

fn block(number: usize) -> Block {
    Block::hash(HashCode::Sha2_256, number.to_le_bytes().to_vec())
}

/// A node that delays its first responses by these times, and further responses not at all.
fn slow(
    times: impl IntoIterator<Item = Duration, IntoIter: Send + 'static>,
) -> impl FnMut(&Request) -> Reply + Send + 'static {
    let mut times = times.into_iter();
    move |request| {
        let Reply::Respond(response) = honest(1, &[])(request) else { unreachable!("it answers") };
        times.next().map_or(Reply::Respond(response.clone()), |time| Reply::After(time, response))
    }
}

/// How many blocks each write at node 1 contained.
fn writes(nodes: &Cluster) -> Vec<usize> {
    let blocks = |request: Request| match request.operation {
        Operation::PutInSession { blocks, .. } => blocks.len(),
        Operation::DeleteInSession { multihashes, .. } => multihashes.len(),
        other => panic!("{other:?} is no write of a session"),
    };
    nodes.requests(1).into_iter().map(blocks).collect()
}

/// A client with an open session.
async fn client(nodes: &Cluster) -> Client {
    let client = nodes.client();
    client.put(block(1_000_000)).await.unwrap();
    client
}

const MS: Duration = Duration::from_millis(1);

#[tokio::test(start_paused = true)]
async fn those_that_wait_share_a_request_and_each_has_its_outcome() {
    let nodes = Cluster::new([slow([Duration::ZERO, 5 * MS, 5 * MS])]);
    let client = client(&nodes).await;
    let outcomes = join_all((0..50).map(|number| client.put(block(number)))).await;
    assert!(outcomes.into_iter().all(|outcome| outcome.unwrap() == PutOutcome::Created));
    assert_eq!(writes(&nodes), [1, 1, 1, 48]);
    let deleted = join_all((0..5).map(|number| client.delete(*block(number).multihash()))).await;
    assert!(deleted.into_iter().all(|outcome| outcome.is_ok()));
    assert_eq!(writes(&nodes)[4..].iter().sum::<usize>(), 5);
}

#[tokio::test(start_paused = true)]
async fn long_blocks_go_alone() {
    let nodes = Cluster::new([slow([5 * MS; 20])]);
    let client = client(&nodes).await;
    let long = |number: u8| Block::hash(HashCode::Sha2_256, vec![number; 20_000]);
    join_all((0..10).map(|number| client.put(long(number)))).await;
    assert_eq!(writes(&nodes), [1; 11]);
}

#[tokio::test(start_paused = true)]
async fn a_write_that_is_dropped_while_it_waits_is_never_sent() {
    let nodes = Cluster::new([slow([Duration::ZERO, 20 * MS, 20 * MS])]);
    let client = client(&nodes).await;
    let busy = join_all((0..2).map(|number| client.put(block(number))));
    let dropped = timeout(5 * MS, client.put(block(2)));
    let (busy, dropped) = tokio::join!(busy, dropped);
    assert!(busy.iter().all(Result::is_ok) && dropped.is_err());
    client.put(block(3)).await.unwrap();
    assert_eq!(writes(&nodes), [1; 4]);
}

/// Otherwise a block that was put, abandoned and deleted could reappear.
#[tokio::test(start_paused = true)]
async fn a_write_begins_behind_those_that_were_abandoned_and_go_on_for_others() {
    let nodes = Cluster::new([slow([Duration::ZERO, 5 * MS, 5 * MS, 3_000 * MS])]);
    let client = client(&nodes).await;
    let begun = Instant::now();
    let kept = join_all((0..3).map(|number| client.put(block(number))));
    let abandoned = timeout(100 * MS, client.put(block(3)));
    let deleting = async {
        assert!(abandoned.await.is_err());
        client.delete(*block(3).multihash()).await.unwrap();
        begun.elapsed()
    };
    let (kept, deleted) = tokio::join!(kept, deleting);
    assert!(kept.iter().all(Result::is_ok));
    assert_eq!(writes(&nodes), [1, 1, 1, 2, 1]);
    assert!(deleted >= 3_000 * MS, "{deleted:?}");
}

/// The same when the abandoned write had a request of its own, and an older write of another block has no response yet.
#[tokio::test(start_paused = true)]
async fn a_write_begins_behind_older_ones_if_its_block_was_abandoned() {
    let nodes = Cluster::new([slow([Duration::ZERO, 3_000 * MS, 2_000 * MS])]);
    let client = client(&nodes).await;
    let begun = Instant::now();
    let long = client.put(Block::hash(HashCode::Sha2_256, vec![7; 100_000]));
    let abandoned = timeout(100 * MS, client.put(block(1)));
    let deleting = async {
        assert!(abandoned.await.is_err());
        client.put(block(2)).await.unwrap();
        let other = begun.elapsed();
        client.delete(*block(1).multihash()).await.unwrap();
        (other, begun.elapsed())
    };
    let (long, (other, deleted)) = tokio::join!(long, deleting);
    long.unwrap();
    assert!(other < 200 * MS, "another block had to wait: {other:?}");
    assert!(deleted >= 3_000 * MS, "{deleted:?}");
}

#[tokio::test(start_paused = true)]
async fn on_a_long_line_those_that_wait_share_one_request_more() {
    let nodes = Cluster::new([slow([Duration::ZERO].into_iter().chain([300 * MS; 20]))]);
    let client = client(&nodes).await;
    let begun = Instant::now();
    let outcomes = join_all((0..50).map(|number| client.put(block(number)))).await;
    assert!(outcomes.into_iter().all(|outcome| outcome.is_ok()));
    assert_eq!(writes(&nodes), [1, 1, 1, 48]);
    assert!(begun.elapsed() < 400 * MS, "{:?}", begun.elapsed());
}

#[tokio::test(start_paused = true)]
async fn requests_that_hang_hold_up_nobody_for_long() {
    let nodes = Cluster::new([slow([Duration::ZERO, 20_000 * MS, 20_000 * MS])]);
    let client = client(&nodes).await;
    let hanging = join_all((0..2).map(|number| client.put(block(number))));
    let begun = Instant::now();
    let third = async {
        client.put(block(2)).await.unwrap();
        begun.elapsed()
    };
    let (hanging, third) = tokio::join!(hanging, third);
    assert!(hanging.iter().all(Result::is_ok));
    assert!(third <= 60 * MS, "{third:?}");
}

#[tokio::test(start_paused = true)]
async fn tasks_that_put_again_and_again_settle_into_one_request() {
    let nodes = Cluster::new([slow([5 * MS; 99])]);
    let client = &client(&nodes).await;
    let task = async |task: usize| {
        for number in 0..5 {
            client.put(block(10 * task + number)).await.unwrap();
        }
    };
    join_all((0..4).map(task)).await;
    assert_eq!(writes(&nodes), [1, 1, 1, 4, 4, 4, 4, 2]);
}

#[tokio::test(start_paused = true)]
async fn full_requests_do_not_wait_for_each_other() {
    let nodes = Cluster::new([slow([20 * MS; 99])]);
    let client = client(&nodes).await;
    let begun = Instant::now();
    let outcomes = join_all((0..194).map(|number| client.put(block(number)))).await;
    assert!(outcomes.iter().all(Result::is_ok));
    assert_eq!(writes(&nodes), [1, 1, 1, 64, 64, 64]);
    assert!(begun.elapsed() < 40 * MS, "{:?}", begun.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_shared_request_that_hangs_does_not_delay_every_later_write() {
    let nodes = Cluster::new([slow([Duration::ZERO, MS, MS, 20_000 * MS])]);
    let client = client(&nodes).await;
    let mut hanging = join_all((0..4).map(|number| client.put(block(number))));
    assert!(timeout(10 * MS, &mut hanging).await.is_err());
    let begun = Instant::now();
    for number in 10..20 {
        client.put(block(number)).await.unwrap();
    }
    assert!(begun.elapsed() <= 60 * MS, "{:?}", begun.elapsed());
}

#[test]
fn a_runtime_ends_while_writes_wait() {
    let (ended, end) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        runtime.block_on(async {
            let nodes = Cluster::new([slow([Duration::ZERO, 20_000 * MS, 20_000 * MS])]);
            let client = client(&nodes).await;
            let puts = tokio::spawn(async move { join_all((0..3).map(|number| client.put(block(number)))).await });
            assert!(timeout(MS, puts).await.is_err());
        });
        drop(runtime);
        ended.send(()).unwrap();
    });
    end.recv_timeout(10_000 * MS).unwrap();
}

#[tokio::test(start_paused = true)]
async fn callers_of_a_shared_request_learn_that_nothing_was_written() {
    let refusal = Refusal::RetryLater { reason: RetryLaterReason::DiskFull };
    let nodes = Cluster::new([move |_: &Request| Reply::Respond(Response::Refused(refusal))]);
    let client = nodes.client();
    for outcome in join_all((0..5).map(|number| client.put(block(number)))).await {
        assert!(matches!(outcome, Err(PutError::Unavailable(_))), "{outcome:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_after_a_lack_of_space_the_last_attempt_waits_for_its_response() {
    for (reason, is_refused) in [(RetryLaterReason::DiskFull, true), (RetryLaterReason::NoLeader, false)] {
        let refusal = Response::Refused(Refusal::RetryLater { reason });
        // The fourth response comes after the deadline of 30 s.
        let nodes = Cluster::new([move |request: &Request| match request.operation {
            Operation::PutInSession { .. } => Reply::After(Duration::from_secs(8), refusal.clone()),
            _ => honest(1, &[])(request),
        }]);
        let client = nodes.client();
        for outcome in join_all((0..5).map(|number| client.put(block(number)))).await {
            assert_eq!(matches!(outcome, Err(PutError::Unavailable(_))), is_refused, "{outcome:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn writes_that_wait_until_their_deadline_do_not_call_the_cluster_unreachable() {
    let full = Response::Refused(Refusal::RetryLater { reason: RetryLaterReason::DiskFull });
    let nodes = Cluster::new([move |request: &Request| match request.operation {
        Operation::PutInSession { .. } => Reply::Respond(full.clone()),
        _ => honest(1, &[])(request),
    }]);
    let client = nodes.client();
    for outcome in join_all((0..2_000).map(|number| client.put(block(number)))).await {
        let Err(PutError::Unavailable(unavailable)) = outcome else { panic!("{outcome:?}") };
        assert!(!unavailable.is_unreachable(), "{unavailable:?}");
    }
}
