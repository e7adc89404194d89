//! One group's load, beside other groups on the same connection.

use core::time::Duration;
use std::sync::Arc;

use blockraft_raft::RaftNode;
use blockraft_transport::{Bulk, BulkError, Incoming, Network, Transport};
use blockraft_types::NodeId;
use bytes::Bytes;
use tempfile::TempDir;
use tokio::time::{Instant, interval, timeout};

use crate::host::{Host, HostId};
use crate::tests::journal::{Journal, member};
use crate::tests::line::{LAN, Line, Speed, address, open, peer, start_host};

struct Pair {
    hosts: [(Host, Arc<Line>); 2],
    _directory: TempDir,
}

impl Pair {
    async fn start(speed: Speed) -> Self {
        let network = Network::new();
        let directory = TempDir::new().unwrap();
        let one = start_host(&network, directory.path(), HostId(1), speed, 1 << 32).await;
        let two = start_host(&network, directory.path(), HostId(2), speed, 2 << 32).await;
        Self { hosts: [one, two], _directory: directory }
    }

    async fn connect(&self, group: &str) -> [Arc<dyn Transport>; 2] {
        let one = open(&self.hosts[0].0, group, 1).await;
        let two = open(&self.hosts[1].0, group, 2).await;
        one.set_peer(NodeId(2), Some(address(HostId(2))));
        assert_eq!(one.receive().await, Some(Incoming::Connected(peer(2))));
        assert_eq!(two.receive().await, Some(Incoming::Connected(peer(1))));
        [one, two]
    }

    /// Two members, which both need the connection to keep their leader.
    async fn start_group(&self, group: &str) -> Vec<RaftNode<Journal>> {
        let mut nodes = Vec::new();
        for (id, (host, _)) in (1..).zip(&self.hosts) {
            nodes.push(host.group(group, NodeId(id)).await.unwrap().start(member(id, 2)).await.unwrap());
        }
        nodes[0].append_entry("first".to_owned()).await.unwrap();
        nodes
    }
}

/// Keeps a queue full of frames of 1 MiB.
async fn flood(send: impl Fn(Bytes) -> bool) {
    let frame = Bytes::from(vec![0xff; 1 << 20]);
    let mut ticks = interval(Duration::from_millis(10));
    loop {
        while send(frame.clone()) {}
        ticks.tick().await;
    }
}

/// The bytes per second that arrive within `time`.
async fn received(transport: &dyn Transport, time: Duration) -> u64 {
    let mut bytes = 0;
    let receiving = async {
        while let Some(Incoming::Message { frame, .. }) = transport.receive().await {
            bytes += frame.len() as u64;
        }
    };
    timeout(time, receiving).await.expect_err("the channel stays open");
    bytes / time.as_secs()
}

/// The longest time that a small frame takes, of one every 50 ms for five seconds.
async fn longest_delay([one, two]: &[Arc<dyn Transport>; 2]) -> Duration {
    let mut ticks = interval(Duration::from_millis(50));
    let mut longest = Duration::ZERO;
    for _ in 0..100 {
        ticks.tick().await;
        let sent = Instant::now();
        one.send(NodeId(2), "heartbeat".into()).unwrap();
        two.receive().await.unwrap();
        longest = longest.max(sent.elapsed());
    }
    longest
}

#[tokio::test(start_paused = true)]
async fn a_flood_gets_the_bandwidth_of_any_line_and_hardly_delays_another_group() {
    for (delay, megabits) in [(1, 10), (1, 100), (20, 20), (50, 100)] {
        let speed = Speed { delay: Duration::from_millis(delay), bytes_per_second: megabits * 125_000 };
        let pair = Pair::start(speed).await;
        let [sender, receiver] = pair.connect("busy").await;
        let quiet = pair.connect("quiet").await;
        let flooding = tokio::spawn(flood(move |frame| sender.send(NodeId(2), frame).is_ok()));
        let bandwidth = async {
            received(&*receiver, Duration::from_secs(2)).await;
            received(&*receiver, Duration::from_secs(6)).await
        };
        let (bandwidth, longest) = tokio::join!(bandwidth, longest_delay(&quiet));
        assert!(speed.bytes_per_second * 8 / 10 < bandwidth, "{bandwidth} bytes a second at {speed:?}");
        assert!(longest < speed.delay + Duration::from_millis(120), "{longest:?} at {speed:?}");
        flooding.abort();
    }
}

#[tokio::test(start_paused = true)]
async fn the_window_follows_a_line_that_becomes_longer_or_slower() {
    let fast = Speed { delay: Duration::from_millis(1), bytes_per_second: 10 << 20 };
    let pair = Pair::start(fast).await;
    let [sender, receiver] = pair.connect("busy").await;
    let quiet = pair.connect("quiet").await;
    tokio::spawn(flood(move |frame| sender.send(NodeId(2), frame).is_ok()));
    received(&*receiver, Duration::from_secs(1)).await;

    *pair.hosts[0].1.speed.lock() = Speed { delay: Duration::from_millis(60), ..fast };
    received(&*receiver, Duration::from_secs(15)).await;
    let bandwidth = received(&*receiver, Duration::from_secs(2)).await;
    assert!(fast.bytes_per_second * 7 / 10 < bandwidth, "{bandwidth} bytes a second");

    *pair.hosts[0].1.speed.lock() = Speed { bytes_per_second: 2 << 20, ..fast };
    received(&*receiver, Duration::from_secs(3)).await;
    let longest = longest_delay(&quiet).await;
    assert!(longest < Duration::from_millis(80), "{longest:?}");
}

/// Whether a group keeps its leader for five seconds, while `send` floods its line.
async fn keeps_leader(pair: &Pair, send: impl Fn(Bytes) -> bool) -> bool {
    let nodes = pair.start_group("quiet").await;
    let mut leadership = nodes[1].leadership();
    leadership.mark_unchanged();
    tokio::select! {
        () = flood(send) => unreachable!("a flood has no end"),
        changed = timeout(Duration::from_secs(5), leadership.changed()) => changed.is_err(),
    }
}

#[tokio::test(start_paused = true)]
async fn a_flood_in_one_group_causes_no_election_in_another() {
    let ten_megabits = Speed { bytes_per_second: 1_250_000, ..LAN };
    let pair = Pair::start(ten_megabits).await;
    let [one, two] = pair.connect("busy").await;
    let in_a_group = |frame: Bytes| one.send(NodeId(2), frame.clone()).is_ok() | two.send(NodeId(1), frame).is_ok();
    assert!(keeps_leader(&pair, in_a_group).await);

    let pair = Pair::start(ten_megabits).await;
    let [(_, one), (_, two)] = &pair.hosts;
    let past_the_window =
        |frame: Bytes| one.send(NodeId(2), frame.clone()).is_ok() | two.send(NodeId(1), frame).is_ok();
    assert!(!keeps_leader(&pair, past_the_window).await, "the test can't detect an election");
}

#[tokio::test(start_paused = true)]
async fn a_member_that_reads_nothing_holds_bounded_bytes_and_delays_no_other_group() {
    let pair = Pair::start(LAN).await;
    let [sender, stuck] = pair.connect("stuck").await;
    let quiet = pair.connect("quiet").await;
    let transfer = Bulk { header: "chunk".into(), body: vec![7; 1 << 20].into() };
    let mut taken = 0;
    while sender.bulk(NodeId(2), transfer.clone()).await != Err(BulkError::Refused { peer: NodeId(2) }) {
        taken += 1;
        assert!(taken <= 16, "the queue of transfers has no limit");
    }
    let flooding = flood(|frame| sender.send(NodeId(2), frame).is_ok());
    timeout(Duration::from_millis(500), flooding).await.unwrap_err();

    assert_eq!(quiet[0].bulk(NodeId(2), transfer.clone()).await, Ok(()));
    assert_eq!(quiet[1].receive_bulk().await, Some((peer(1), transfer)));
    assert!(longest_delay(&quiet).await < Duration::from_millis(20));
    assert!((1..=8 << 20).contains(&received(&*stuck, Duration::from_secs(1)).await));
}
