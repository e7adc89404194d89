//! Steady replication allocates nothing in the core if the caller gives buffers back.
//!
//! A binary of its own, since it replaces the allocator. Only allocations inside calls of the core are counted.

#![expect(clippy::unwrap_used, reason = "a test that can't go on fails")]

use std::hash::{DefaultHasher, Hash, Hasher};

use allocation_counter::measure;
use blockraft_core::{AppendRange, BodySizeAndDigest, Config, Input, ProposalTicket, Raft, Ready, RestoredState};
use blockraft_types::membership::MEMBERS_MAX;
use blockraft_types::{
    ChainDigest, ClusterId, EntryMetadata, GroupId, Incarnation, Membership, Message, NodeId, Position, Role,
};

#[test]
fn steady_replication_allocates_nothing_in_the_core() {
    // 250 entries take three appends to each follower.
    for (members, entries) in [(1, 1), (3, 1), (3, 64), (3, 250), (5, 7)] {
        assert_eq!(steady_allocations(members, entries, ALL), 0, "{members} members, {entries} entries at once");
    }
}

/// The negative control.
#[test]
fn each_kind_of_buffer_that_is_not_given_back_is_allocated_in_every_round() {
    use Buffer::{Heads, Ranges, Ready};
    for recycled in [&[][..], &[Heads, Ranges], &[Ready, Ranges], &[Ready, Heads]] {
        assert!(steady_allocations(3, 1, recycled) >= ROUNDS, "{recycled:?}");
    }
}

#[test]
fn spare_buffers_are_no_part_of_the_state() {
    let mut recycling = Group::elected(3, ALL);
    let mut plain = Group::elected(3, &[]);
    for entries in [1, 250, 3, 64, 1] {
        recycling.round(entries);
        plain.round(entries);
        for (one, other) in recycling.members.iter().zip(&plain.members) {
            assert_eq!((&one.raft, &one.log), (&other.raft, &other.log));
            assert_eq!(hash(&one.raft), hash(&other.raft));
            assert_eq!(format!("{:?}", one.raft), format!("{:?}", other.raft));
        }
    }
}

#[test]
fn the_content_of_buffers_that_are_given_back_is_dropped() {
    let mut group = Group::elected(3, &[]);
    let Member { raft, log, .. } = &mut group.members[0];
    propose(raft);
    let mut used = raft.take_ready();
    let ranges = used.appends.clone();
    ranges.iter().for_each(|range| raft.step(Input::Unreachable { peer: range.to }));
    let mut plain = raft.clone();
    raft.recycle_heads(log.clone());
    ranges.into_iter().for_each(|range| raft.recycle_range(range));
    propose(raft);
    propose(&mut plain);
    raft.recycle_heads(Vec::with_capacity(100));
    assert!(raft.refill_ready(&mut used));
    assert_eq!(used, plain.take_ready());
}

#[test]
fn spare_buffers_are_bounded() {
    let mut group = Group::elected(3, &[]);
    let raft = &mut group.members[0].raft;
    propose(raft);
    let range = raft.take_ready().appends.remove(0);
    propose(raft);
    let large = measure(|| {
        let mut ready = Ready { accepted: Vec::with_capacity(4_097), ..Ready::default() };
        assert!(raft.refill_ready(&mut ready));
        raft.recycle_heads(Vec::with_capacity(4_097));
        raft.recycle_range(AppendRange { terms: Vec::with_capacity(4_097), ..range.clone() });
    });
    assert!(large.bytes_current < 4_097, "{large:?}");
    let many = measure(|| (0..10 * MEMBERS_MAX).for_each(|_| raft.recycle_range(range.clone())));
    let bytes_max = MEMBERS_MAX * (size_of::<Position>() + 2 * size_of::<Vec<Position>>());
    assert!(many.bytes_current <= bytes_max as i64, "{many:?}");
}

/// The allocations of all cores in `ROUNDS` rounds, after their buffers have grown.
fn steady_allocations(members: u64, entries: u64, recycled: &'static [Buffer]) -> u64 {
    let mut group = Group::elected(members, recycled);
    (0..ROUNDS).for_each(|_| group.round(entries));
    group.members.iter_mut().for_each(|member| member.allocations = 0);
    (0..ROUNDS).for_each(|_| group.round(entries));
    group.members.iter().map(|member| member.allocations).sum()
}

fn propose(raft: &mut Raft) {
    raft.propose(ProposalTicket(0), &[BodySizeAndDigest::of(b"a command").unwrap()]);
}

fn hash(raft: &Raft) -> u64 {
    let mut hasher = DefaultHasher::new();
    raft.hash(&mut hasher);
    hasher.finish()
}

/// A kind of buffer that a caller can give back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Buffer {
    Ready,
    Heads,
    Ranges,
}

/// Members with a network that loses nothing and disks that are durable at once. The first member leads.
struct Group {
    members: Vec<Member>,
}

struct Member {
    id: NodeId,
    raft: Raft,
    ready: Ready,
    recycled: &'static [Buffer],
    genesis: ChainDigest,
    log: Vec<EntryMetadata>,
    allocations: u64,
}

impl Group {
    fn elected(members: u64, recycled: &'static [Buffer]) -> Self {
        let ids = (1..=members).map(NodeId);
        let membership = Membership::of_voters(ids.clone().map(|id| (id, Incarnation::from_bytes([id.0 as u8; 16]))));
        let member = |id: NodeId| {
            let restored = RestoredState::born(id, ClusterId::from_bytes([7; 16]), GroupId(0), membership.clone());
            let genesis = restored.anchor.chain;
            let raft = Raft::new(Config::default(), id.0, restored).unwrap();
            Member { id, raft, ready: Ready::default(), recycled, genesis, log: Vec::new(), allocations: 0 }
        };
        let mut group = Self { members: ids.map(member).collect() };
        for _ in 0..Config::default().options().election_ticks_max * 2 {
            group.members[0].raft.step(Input::Tick);
            group.settle();
        }
        assert_eq!(group.members[0].raft.role(), Role::Leader);
        group
    }

    /// A tick passes, and all members apply `entries` further entries.
    fn round(&mut self, entries: u64) {
        let last = self.members[0].raft.last().index.plus(entries);
        self.members.iter_mut().for_each(|member| member.step(Input::Tick));
        (0..entries).for_each(|_| self.members[0].count(propose));
        self.settle();
        assert!(self.members.iter().all(|member| member.raft.status().applied_index == last));
    }

    fn settle(&mut self) {
        loop {
            let mut sent = Vec::new();
            self.members.iter_mut().for_each(|member| member.perform(&mut sent));
            if sent.is_empty() {
                return;
            }
            for (from, to, message) in sent {
                self.members[to.0 as usize - 1].step(Input::Message { from, message });
            }
        }
    }
}

impl Member {
    fn perform(&mut self, sent: &mut Vec<(NodeId, NodeId, Message)>) {
        let mut ready = core::mem::take(&mut self.ready);
        while self.count(|raft| raft.refill_ready(&mut ready)) {
            sent.extend(ready.messages.drain(..).map(|out| (self.id, out.to, out.message)));
            if let Some(mut persist) = ready.persist.take() {
                self.log.append(&mut persist.heads);
                if self.recycled.contains(&Buffer::Heads) {
                    self.count(|raft| raft.recycle_heads(persist.heads));
                }
                let receipt = persist.ticket.redeem();
                let opened = ready.sealed.drain(..).map(|sealed| sealed.open(&receipt).unwrap());
                sent.extend(opened.map(|(to, message)| (self.id, to, message)));
                self.step(Input::Persisted(receipt));
            }
            for range in ready.appends.drain(..) {
                let prev = range.prev.index.0 as usize;
                let last = range.last.0 as usize;
                let chain = self.log[..prev].last().map_or(self.genesis, |head| head.chain);
                let heads = self.log[prev..last].to_vec();
                let (message, append) = self.count(|_| range.fill(chain, heads)).unwrap();
                sent.push((self.id, range.to, Message::AppendEntries(message)));
                self.step(Input::AppendSent(append));
                if self.recycled.contains(&Buffer::Ranges) {
                    self.count(|raft| raft.recycle_range(range));
                }
            }
            if let Some(committed) = ready.committed {
                self.step(Input::Applied { index: committed.last.index });
            }
            if !self.recycled.contains(&Buffer::Ready) {
                ready = Ready::default();
            }
        }
        self.ready = ready;
    }

    fn step(&mut self, input: Input) {
        self.count(|raft| raft.step(input));
    }

    /// Calls the core, and counts its allocations. Growing a buffer counts as one.
    fn count<T>(&mut self, call: impl FnOnce(&mut Raft) -> T) -> T {
        let mut result = None;
        self.allocations += measure(|| result = Some(call(&mut self.raft))).count_total;
        result.unwrap()
    }
}

const ALL: &[Buffer] = &[Buffer::Ready, Buffer::Heads, Buffer::Ranges];

/// Enough for many heartbeats, and for the measured times to fade.
const ROUNDS: u64 = 200;
