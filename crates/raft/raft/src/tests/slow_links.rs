//! Bursts and large commands on links with a limited rate, with default settings.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_transport::internal::{HookedTransport, TransportHooks};
use blockraft_transport::{Binding, SendError, Transport, TransportOpener};
use blockraft_types::NodeId;
use bytes::Bytes;
use parking_lot::Mutex;
use rand::SeedableRng;
use rand::rngs::StdRng;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use crate::tests::group::{Group, pass, soon, until};
use crate::tests::list::Command;

#[tokio::test(start_paused = true)]
async fn a_burst_of_small_commands_causes_no_election() {
    for mbit in [20, 10] {
        check(Load { mbit, callers: 2_000, rounds: 5, bytes: 1_000 }).await;
    }
}

#[tokio::test(start_paused = true)]
async fn large_commands_cause_no_election() {
    check(LARGE).await;
}

#[tokio::test(start_paused = true)]
async fn a_command_that_outlasts_the_commit_stall_timeout_is_sent_once() {
    check(Load { mbit: 10, rounds: 2, ..LARGE }).await;
}

#[tokio::test(start_paused = true)]
async fn a_forward_that_delays_the_only_followers_replies_causes_no_election() {
    let group = start(10, Queue::CountingBytes).await;
    let [leader, follower, down] = group.roles();
    let before = term(&group);
    group.isolate(down);
    assert_eq!(Load { rounds: 1, ..LARGE }.run(&group, follower).await, 0);
    assert!(group[leader].is_leader() && term(&group) == before);
}

#[tokio::test(start_paused = true)]
async fn a_follower_serves_reads_while_the_link_stays_full() {
    let group = start(10, Queue::CountingBytes).await;
    let [leader, follower, _] = group.roles();
    let read = async {
        pass(100).await;
        group[follower].read(|_| ()).await.unwrap();
    };
    assert_eq!(tokio::join!(Load { callers: 2, bytes: 1_500_000, ..LARGE }.run(&group, leader), read).0, 0);
}

#[tokio::test(start_paused = true)]
async fn a_follower_catches_up_on_more_than_the_queue_holds_at_the_links_rate() {
    let load = Load { mbit: 10, callers: 1, rounds: 24, bytes: 1_000_000 };
    let group = start(load.mbit, Queue::CountingBytes).await;
    let [leader, behind, other] = group.roles();
    let before = term(&group);
    group.isolate(behind);
    assert_eq!(load.run(&group, leader).await, 0);
    let began = Instant::now();
    group.reconnect(behind);
    pass(200).await;
    group.isolate(other);
    until(|| group[behind].stats().log_size == group[leader].stats().log_size).await;
    assert!(began.elapsed() < load.ideal().mul_f64(1.2), "{:?}", began.elapsed());
    assert_eq!(term(&group), before);
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_fails_during_a_large_append_is_replaced_at_once() {
    let group = start(10, Queue::CountingBytes).await;
    let [leader, second, third] = group.roles();
    let failover = async {
        pass(1_000).await;
        group.isolate(leader);
        pass(1_000).await;
        assert!(!group[leader].is_leader() && (group[second].is_leader() || group[third].is_leader()));
    };
    tokio::join!(Load { rounds: 1, ..LARGE }.run(&group, leader), failover);
}

#[tokio::test(start_paused = true)]
async fn large_commands_pass_a_queue_that_holds_few_frames() {
    let group = start(LARGE.mbit, Queue::CountingFrames).await;
    assert_eq!(Load { rounds: 2, ..LARGE }.run(&group, group.roles()[1]).await, 0);
}

#[tokio::test(start_paused = true)]
async fn distant_members_serve_requests_over_a_transport_that_reports_no_round_trip() {
    for milliseconds in [200, 300, 400, 700] {
        let delay = Duration::from_millis(milliseconds);
        let mut group = Group::planned(5);
        group.traffic.lock().delay = delay;
        group.config = group
            .config
            .with_request_timeout(30 * delay)
            .with_heartbeat_interval(delay)
            .with_election_timeout_min(6 * delay)
            .with_election_timeout_max(12 * delay);
        for id in 1..=5 {
            group.start(id).await.unwrap();
        }
        for node in group.nodes.values() {
            soon(node.wait_for(|_| Some(()))).await.unwrap();
        }
        let follower = *group.nodes.iter().find(|(_, node)| !node.is_leader()).unwrap().0;
        group.write(follower, 1).await;
        group.add(follower, 6).await;
        group.check().await;
    }
}

#[cfg(mutations)]
#[test]
fn a_fixed_timeout_for_a_read_index_is_caught() {
    blockraft_peers::mutations::choose(Some("ReadIndexTimeoutFixed"));
    assert!(
        std::panic::catch_unwind(distant_members_serve_requests_over_a_transport_that_reports_no_round_trip).is_err()
    );
}

/// The negative control of the other tests.
#[tokio::test(start_paused = true)]
async fn large_frames_that_travel_whole_cause_elections() {
    let group = start(LARGE.mbit, Queue::JoiningParts).await;
    let before = term(&group);
    LARGE.run(&group, group.roles()[0]).await;
    assert!(before < term(&group));
}

/// Runs the load at the leader, and at a follower, whose commands cross two links.
async fn check(load: Load) {
    let group = start(load.mbit, Queue::CountingBytes).await;
    let ([leader, follower, _], before) = (group.roles(), term(&group));
    for (at, links) in [(leader, 1), (follower, 2)] {
        let began = Instant::now();
        let failed = load.run(&group, at).await;
        assert_eq!((failed, term(&group) - before), (0, 0), "failed commands and new terms: {load:?}, {links} links");
        assert!(began.elapsed() < links * load.ideal().mul_f64(1.1), "{:?}: {load:?}, {links} links", began.elapsed());
    }
}

#[derive(Clone, Copy, Debug)]
struct Load {
    mbit: usize,
    callers: usize,
    rounds: usize,
    bytes: usize,
}

impl Load {
    /// Returns the number of failed commands.
    async fn run(self, group: &Group, at: u64) -> usize {
        let callers = core::iter::repeat_n(group[at].clone(), self.callers).map(|node| async move {
            let mut failed = 0;
            for _ in 0..self.rounds {
                failed += usize::from(node.append_entry(Command::Ignore("x".repeat(self.bytes))).await.is_err());
            }
            failed
        });
        callers.collect::<JoinSet<_>>().join_all().await.into_iter().sum()
    }

    const fn ideal(self) -> Duration {
        transfer_time(self.callers * self.rounds * self.bytes, self.mbit)
    }
}

async fn start(mbit: usize, kind: Queue) -> Group {
    let mut group = Group::default();
    group.listed = vec![1, 2, 3];
    for id in 1..=3 {
        let network = group.network.clone();
        let open = move |binding: Binding| async move { Ok(Paced::new(network.open(binding).await?, mbit, kind)) };
        let builder = group.builder(id).transport(open);
        let node = builder.start_with(StdRng::seed_from_u64(id), |member| drop(tokio::spawn(member))).await.unwrap();
        group.nodes.insert(id, node);
    }
    group.check().await;
    group
}

fn term(group: &Group) -> u64 {
    group.nodes.values().map(|node| node.current_term().0).max().unwrap()
}

const fn transfer_time(bytes: usize, mbit: usize) -> Duration {
    Duration::from_micros((bytes * 8 / mbit) as u64)
}

/// Gives each directed link a rate, and a queue of 8 MiB.
#[derive(Debug)]
struct Paced {
    inner: Arc<dyn Transport>,
    kind: Queue,
    joined: Mutex<BTreeMap<NodeId, Vec<u8>>>,
    queues: BTreeMap<NodeId, (mpsc::UnboundedSender<Queued>, Arc<Semaphore>)>,
}

type Queued = (Instant, Bytes, OwnedSemaphorePermit);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Queue {
    CountingBytes,
    /// It holds 64 frames of any size.
    CountingFrames,
    /// It joins the parts of a frame again, so that nobody sees the frame progress.
    JoiningParts,
}

impl Paced {
    fn new(inner: Arc<dyn Transport>, mbit: usize, kind: Queue) -> Arc<HookedTransport<Self>> {
        let queues = [1, 2, 3].map(NodeId).map(|to| {
            let (queue, mut frames) = mpsc::unbounded_channel::<Queued>();
            let inner = Arc::clone(&inner);
            tokio::spawn(async move {
                let mut free = Instant::now();
                while let Some((sent, frame, _place)) = frames.recv().await {
                    free = free.max(sent) + transfer_time(frame.len(), mbit);
                    sleep_until(free).await;
                    let _lost = inner.send(to, frame);
                }
            });
            (to, (queue, Arc::new(Semaphore::new(8 << 20))))
        });
        Arc::new(HookedTransport(Self { inner, kind, queues: queues.into(), joined: Mutex::default() }))
    }

    /// The frame to queue; `None` while a frame that is being joined lacks parts.
    fn join_parts(&self, to: NodeId, frame: Bytes) -> Option<Bytes> {
        if self.kind != Queue::JoiningParts || !matches!(frame.as_ref(), [b'b', b'P', 1 | 2, ..]) {
            return Some(frame);
        }
        // The header of a part ends with the length of its frame.
        let (header, part) = frame.split_at(27);
        let length = u32::from_le_bytes(*header.last_chunk().unwrap()) as usize;
        let mut joined = self.joined.lock();
        let bytes = joined.entry(to).or_default();
        bytes.extend_from_slice(part);
        (bytes.len() == length).then(|| core::mem::take(bytes).into())
    }
}

impl TransportHooks for Paced {
    fn inner(&self) -> &dyn Transport {
        &*self.inner
    }

    fn send(&self, to: NodeId, frame: Bytes) -> Result<(), SendError> {
        let Some(frame) = self.join_parts(to, frame) else { return Ok(()) };
        let (queue, capacity) = &self.queues[&to];
        let cost = if self.kind == Queue::CountingFrames { (8 << 20) / 64 } else { frame.len() as u32 };
        let permit = Arc::clone(capacity).try_acquire_many_owned(cost);
        let permit = permit.map_err(|_| SendError::QueueFull { peer: to })?;
        queue.send((Instant::now(), frame, permit)).map_err(|_| SendError::Closed)
    }
}

const LARGE: Load = Load { mbit: 100, callers: 1, rounds: 5, bytes: 4_000_000 };
