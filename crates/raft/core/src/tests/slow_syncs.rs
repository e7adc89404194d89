//! What a leader sends to followers whose disks are slow.

use std::collections::{BTreeMap, VecDeque};

use blockraft_test_inputs::sized;
use blockraft_types::{LogIndex, Message, NodeId};

use super::cluster::{Cluster, Envelope, voters};
use crate::Config;

/// A group with a sync time for each batch. Messages take one tick.
struct Slow {
    cluster: Cluster,
    /// When each node's batches become durable.
    due: BTreeMap<NodeId, VecDeque<u64>>,
    now: u64,
    /// How often each entry was sent to each follower.
    sent: BTreeMap<(NodeId, LogIndex), u32>,
}

impl Slow {
    fn new(seed: u64) -> Self {
        let cluster = Cluster::new(voters([1, 2, 3]), Config::default(), seed);
        Self { cluster, due: BTreeMap::new(), now: 0, sent: BTreeMap::new() }
    }

    /// A tick for all. The disk writes one batch after the other, each in `sync(batch)` ticks.
    fn tick(&mut self, sync: impl Fn(u64) -> u64) {
        self.now += 1;
        let now = self.now;
        for id in self.cluster.ids() {
            self.cluster.tick(id);
            let waiting = self.cluster.node(id).writes.len();
            let due = self.due.entry(id).or_default();
            while due.len() < waiting {
                let begins = due.back().copied().unwrap_or(now).max(now);
                due.push_back(begins + sync(begins));
            }
            let durable = due.iter().take_while(|due| **due <= now).count();
            due.drain(..durable);
            self.cluster.persist(id, durable);
        }
        for envelope in core::mem::take(&mut self.cluster.sent) {
            self.count(&envelope);
            self.cluster.deliver(envelope);
        }
    }

    fn count(&mut self, envelope: &Envelope) {
        if let Message::AppendEntries(append) = &envelope.message {
            for head in &append.heads {
                *self.sent.entry((envelope.to, head.position.index)).or_default() += 1;
            }
        }
    }

    /// How many entries were sent, and how many of them more than once.
    fn repeated(&self) -> (usize, usize) {
        (self.sent.len(), self.sent.values().filter(|times| **times > 1).count())
    }
}

fn run(seed: u64, sync: impl Fn(u64) -> u64 + Copy) -> (usize, usize) {
    let mut group = Slow::new(seed);
    (0..3_000).for_each(|_| group.tick(sync));
    let leader = group.cluster.leader().expect("three elect one");
    group.sent.clear();
    for turn in 0..6_000 {
        if turn % 7 == 0 {
            group.cluster.propose(leader, &[10]);
        }
        group.tick(sync);
    }
    assert_eq!(group.cluster.leader(), Some(leader), "it goes on");
    group.repeated()
}

/// Two heartbeats get responses within ten ticks, whatever the disk does.
#[test]
fn a_follower_whose_disk_is_slow_now_and_then_gets_each_entry_once() {
    for &ticks in sized(&[25][..], &[12, 15, 20, 25]) {
        for seed in 1..sized(2, 4) {
            let (sent, repeated) = run(seed, |at| if at % 5 == 0 { ticks } else { 2 });
            assert!(sent > 1_700 && repeated <= sent / 200, "{repeated} of {sent} twice with syncs of {ticks} ticks");
        }
    }
}

#[test]
fn a_follower_whose_disk_is_always_slow_gets_each_entry_once() {
    for &ticks in sized(&[2, 25][..], &[2, 8, 12, 15, 20, 25]) {
        for seed in 1..sized(2, 4) {
            let (sent, repeated) = run(seed, |_| ticks);
            assert!(sent > 1_700 && repeated == 0, "{repeated} of {sent} twice with syncs of {ticks} ticks");
        }
    }
}
