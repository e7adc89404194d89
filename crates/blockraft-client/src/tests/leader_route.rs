//! Small writes that go straight to the leader.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use blockraft_blocks::{Block, HashCode};
use blockraft_protocol::client::{
    Consistency, Operation, OperationResult, PutOutcome, Refusal, Request, Response, RetryLaterReason,
};
use blockraft_types::{NodeId, Term};
use futures::future::join_all;
use tokio::task::yield_now;
use tokio::time::{Instant, advance};

use crate::client::Client;
use crate::config::{ClientOptions, UnlistedMemberPolicy};
use crate::put::UnknownOutcomePolicy;
use crate::tests::scripted::{Cluster, Life, Reply, at, honest, status, success_reply};

/// Three nodes. Node 2 leads at first, and the client begins with node 1.
struct Setting {
    nodes: Cluster,
    client: Client,
    /// The leader that nodes 1 and 3 report, in the term of the same number.
    leader: Arc<AtomicU64>,
    /// Whether node 1 is cut off with node 2, and so reports the old leader.
    is_cut_off: Arc<AtomicBool>,
    next: u64,
}

impl Setting {
    /// `reply` gets the count of node 2's writes, and may replace that node's response.
    async fn new(others: UnlistedMemberPolicy, reply: fn(usize) -> Option<Reply>) -> Self {
        let leader = Arc::new(AtomicU64::new(2));
        let is_cut_off = Arc::new(AtomicBool::new(false));
        let script = |node: u64| {
            let is_cut_off = Arc::clone(&is_cut_off);
            let leader = Arc::clone(&leader);
            let mut rest = honest(1, &[]);
            let mut writes = 0;
            move |request: &Request| {
                writes += usize::from(is_write(request));
                match (&request.operation, status(1, &[1, 2, 3])) {
                    (Operation::Status, OperationResult::Status(mut status)) => {
                        let is_behind = node == 2 || node == 1 && is_cut_off.load(Ordering::Relaxed);
                        let leader = if is_behind { 2 } else { leader.load(Ordering::Relaxed) };
                        (status.groups[0].term, status.groups[0].leader) = (Term(leader), Some(NodeId(leader)));
                        success_reply(1, OperationResult::Status(status))
                    }
                    _ => reply(writes).filter(|_| node == 2).unwrap_or_else(|| rest(request)),
                }
            }
        };
        let nodes = Cluster::new([1, 2, 3].map(script));
        let client = nodes.client_of(&[1, 2, 3], ClientOptions { others, requests_max: 1, ..ClientOptions::default() });
        client.route_small_writes_to_leader(true);
        // The first response after this time makes the client ask who leads.
        advance(Duration::from_secs(3)).await;
        Self { nodes, client, leader, is_cut_off, next: 0 }
    }

    fn block(&mut self, bytes: usize) -> Block {
        self.next += 1;
        Block::hash(HashCode::Sha2_256, self.next.to_le_bytes().repeat(bytes / 8))
    }

    /// Puts a block, and returns the node that responded.
    async fn put(&mut self, bytes: usize) -> u64 {
        let block = self.block(bytes);
        self.client.put(block).await.unwrap();
        self.answerer().await
    }

    /// Puts so many small blocks, and returns the node that responded last.
    async fn puts(&mut self, count: usize) -> u64 {
        for _ in 1..count {
            self.put(8).await;
        }
        self.put(8).await
    }

    async fn read(&mut self) -> u64 {
        let name = *self.block(8).multihash();
        self.client.has(name, Consistency::Confirmed).await.unwrap();
        self.answerer().await
    }

    /// Also lets the client's background tasks run.
    async fn answerer(&self) -> u64 {
        for _ in 0..10 {
            yield_now().await;
        }
        self.client.last_response().unwrap().0.0
    }

    fn writes_at(&self, node: u64) -> Vec<Request> {
        self.nodes.requests(node).into_iter().filter(is_write).collect()
    }
}

const fn is_write(request: &Request) -> bool {
    matches!(request.operation, Operation::PutInSession { .. })
}

#[tokio::test(start_paused = true)]
async fn many_small_writes_go_to_the_leader_and_all_other_requests_stay() {
    let mut setting = Setting::new(UnlistedMemberPolicy::Learn, |_| None).await;
    assert_eq!(setting.puts(16).await, 1);
    assert_eq!(setting.puts(16).await, 2);
    assert_eq!(setting.read().await, 1);
    assert_eq!(setting.puts(16).await, 2);
    assert_eq!(setting.put(16_392).await, 1);
    assert_eq!(setting.put(16_384).await, 2);

    let block = setting.block(8);
    setting.client.delete(*block.multihash()).await.unwrap();
    assert_eq!(setting.answerer().await, 2);
    setting.client.put_with(block, UnknownOutcomePolicy::Surface).await.unwrap();
    assert_eq!(setting.answerer().await, 1);

    assert_eq!(setting.puts(32).await, 2);
    let long_batch = (0..17).map(|_| setting.block(4_096)).collect();
    assert!(setting.client.put_many(long_batch, UnknownOutcomePolicy::Resolve).await.iter().all(Result::is_ok));
    assert_eq!(setting.answerer().await, 1);
}

#[tokio::test(start_paused = true)]
async fn a_busy_client_keeps_blocks_of_more_than_4_kib_at_its_member() {
    // The leader holds the long puts for a second, so that they are under way together.
    let late_refusal = |writes| (16 < writes).then(|| Reply::After(Duration::from_secs(1), Response::Refused(FULL)));
    let mut setting = Setting::new(UnlistedMemberPolicy::Learn, late_refusal).await;
    setting.client = setting.nodes.client_of(&[1, 2, 3], ClientOptions::default());
    setting.client.route_small_writes_to_leader(true);
    advance(Duration::from_secs(3)).await;
    // Sixteen puts open the route, and one more begins the dial.
    setting.puts(33).await;
    assert_eq!(setting.writes_at(2).len(), 16);
    let blocks: Vec<Block> = (0..20).map(|_| setting.block(4_104)).collect();
    let outcomes = join_all(blocks.into_iter().map(|block| setting.client.put(block))).await;
    assert!(outcomes.iter().all(Result::is_ok), "{outcomes:?}");
    assert_eq!(setting.writes_at(2).len(), 16 + 8);
}

const FULL: Refusal = Refusal::RetryLater { reason: RetryLaterReason::DiskFull };

#[tokio::test(start_paused = true)]
async fn a_client_that_reads_between_its_writes_stays_with_its_member() {
    let mut setting = Setting::new(UnlistedMemberPolicy::Learn, |_| None).await;
    for _ in 0..20 {
        setting.puts(10).await;
        setting.read().await;
    }
    assert_eq!(setting.writes_at(1).len(), 200);
}

#[tokio::test(start_paused = true)]
async fn a_client_with_a_preference_or_without_learning_stays_with_its_member() {
    let mut preferring = Setting::new(UnlistedMemberPolicy::Learn, |_| None).await;
    preferring.client = preferring.nodes.client_of(&[1, 2, 3], ClientOptions::default());
    advance(Duration::from_secs(3)).await;
    let not_learning = Setting::new(UnlistedMemberPolicy::Never, |_| None).await;
    not_learning.client.status_all().await;
    for mut setting in [preferring, not_learning] {
        setting.puts(50).await;
        assert_eq!(setting.writes_at(1).len(), 50);
    }
}

#[tokio::test(start_paused = true)]
async fn no_write_waits_for_a_leader_that_the_client_cannot_reach() {
    for life in [Life::Stopped, Life::Killed] {
        let mut setting = Setting::new(UnlistedMemberPolicy::Learn, |_| None).await;
        setting.nodes.becomes(2, life);
        let begun = Instant::now();
        setting.puts(50).await;
        assert_eq!((setting.writes_at(1).len(), begun.elapsed()), (50, Duration::ZERO));
    }
}

#[tokio::test(start_paused = true)]
async fn a_write_that_fails_at_the_leader_is_repeated_and_closes_the_route_for_a_while() {
    let failures: [fn(usize) -> Option<Reply>; 2] =
        [|writes| (writes == 1).then_some(Reply::Lost), |writes| (writes == 1).then_some(Reply::Busy)];
    for failure in failures {
        let mut setting = Setting::new(UnlistedMemberPolicy::Learn, failure).await;
        assert_eq!(setting.puts(50).await, 1);
        let repeated = setting.writes_at(1);
        let failed = setting.writes_at(2);
        assert_eq!((repeated.len(), failed.len()), (50, 1));
        assert!(repeated.contains(&failed[0]));
        advance(Duration::from_secs(11)).await;
        assert_eq!(setting.puts(2).await, 2);
    }
}

/// Responds to the first ten writes at once, and to later writes after five seconds.
fn slow(writes: usize) -> Option<Reply> {
    let result = OperationResult::Put { outcomes: vec![PutOutcome::Created] };
    (writes > 10).then_some(Reply::After(Duration::from_secs(5), Response::Success { position: at(1), result }))
}

#[tokio::test(start_paused = true)]
async fn a_write_waits_for_a_slow_leader_but_not_for_a_replaced_one() {
    let mut setting = Setting::new(UnlistedMemberPolicy::Learn, slow).await;
    assert_eq!(setting.puts(30).await, 2);
    setting.leader.store(3, Ordering::Relaxed);
    let begun = Instant::now();
    assert_eq!(setting.put(8).await, 1);
    assert!(begun.elapsed() < Duration::from_millis(400), "{:?}", begun.elapsed());
    // The old leader still reports itself, in its earlier term.
    setting.client.status_all().await;
    advance(Duration::from_secs(11)).await;
    assert_eq!(setting.puts(2).await, 3);
}

#[tokio::test(start_paused = true)]
async fn a_client_whose_member_has_died_hears_of_a_new_leader_from_another() {
    let mut setting = Setting::new(UnlistedMemberPolicy::Learn, slow).await;
    assert_eq!(setting.puts(30).await, 2);
    setting.nodes.becomes(1, Life::Stopped);
    setting.leader.store(3, Ordering::Relaxed);
    let begun = Instant::now();
    assert_eq!(setting.put(8).await, 3);
    assert!(begun.elapsed() < Duration::from_secs(1), "{:?}", begun.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_client_whose_member_is_cut_off_with_the_leader_hears_of_the_new_leader() {
    let mut setting = Setting::new(UnlistedMemberPolicy::Learn, slow).await;
    assert_eq!(setting.puts(30).await, 2);
    setting.is_cut_off.store(true, Ordering::Relaxed);
    setting.leader.store(3, Ordering::Relaxed);
    let begun = Instant::now();
    assert_ne!(setting.put(8).await, 2);
    assert!(begun.elapsed() < Duration::from_secs(1), "{:?}", begun.elapsed());
}
