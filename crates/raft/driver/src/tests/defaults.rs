//! A program with `OpenGate` and `TransportOutbox` is safe. Whole drivers, on one thread and in virtual time.

use core::cell::Cell;
use core::future::{Future, pending};
use core::pin::{Pin, pin};
use core::task::{Context, Poll, Waker};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use blockraft_core::Status;
use blockraft_log::{Anchor, MemoryDisk};
use blockraft_transport::{Incoming, Network, Peer, Transport};
use blockraft_types::frames::raft;
use blockraft_types::{BootNonce, Entry, EntryKind, Incarnation, LogIndex, Membership, MembershipChange, NodeId, Role};
use parking_lot::Mutex;

use crate::config::{CompactionPolicy, DriverConfig};
use crate::driver::future::{ApplyMode, DriverFutureOptions};
use crate::driver::{Driver, DriverParts};
use crate::gate::OpenGate;
use crate::handle::DriverHandle;
use crate::log_thread::LogThread;
use crate::outbox::{Outbox, TransportOutbox};
use crate::proposal::{ProposalRejection, ProposeError};
use crate::state_machine::{ApplyError, FlushError, StateMachine};
use crate::tests::cluster::{GROUP, anchor_of, birth, membership};
use crate::tests::trio::new_disk;

#[test]
pub(super) fn a_body_beyond_a_frame_is_refused_and_the_largest_one_is_committed() {
    let mut group = Group::of(2, Stores::State);
    let largest = TransportOutbox::new(Arc::clone(&group.members[&1].transport)).body_bytes_max() as usize;
    assert!(largest >= 4 << 20);
    let refused = group.leader().unwrap().try_propose(vec![0; largest + 1].into()).err();
    assert!(matches!(refused, Some(ProposeError::NotProposed { reason: ProposalRejection::TooLarge { .. }, .. })));
    group.write(largest);
}

#[test]
pub(super) fn a_restart_after_a_compaction_keeps_the_members() {
    for stores in [Stores::State, Stores::StateAndMembers] {
        let mut group = Group::of(1, stores);
        group.config.replica.compaction.ticks_max = 300;
        group.boot(1, 1);
        group.boot(2, 2);
        group.run(100);
        let add = MembershipChange::AddLearner { node: NodeId(2), incarnation: incarnation(2), address: None };
        assert!(poll(group.leader().unwrap().change_membership(add)).is_pending());
        // The second round finds the configuration in the log instead of appending it.
        for _ in 0..2 {
            group.run(400);
            group.boot(1, 1);
            let Status { membership, membership_index, anchor, .. } = group.status(1);
            assert_eq!(membership.learners.len(), 1);
            assert!(anchor.index > LogIndex::ZERO);
            assert_eq!(membership_index <= anchor.index, stores == Stores::StateAndMembers);
        }
    }
}

#[test]
pub(super) fn a_wiped_member_makes_no_quorum() {
    for pump in [deliver as Pump, receive_from] {
        // The control: under its old incarnation the same node is counted.
        for (incarnation, is_counted) in [(99, false), (2, true)] {
            let mut group = Group { pump, ..Group::of(3, Stores::State) };
            group.members.clear();
            group.disks.remove(&2);
            group.boot(2, incarnation);
            group.boot(3, 3);
            group.run(300);
            assert_eq!(group.leader().is_some(), is_counted);
        }
    }
}

#[test]
pub(super) fn the_log_is_kept_until_an_absent_member_has_caught_up() {
    let mut group = Group::of(3, Stores::State);
    group.members.remove(&3);
    group.run(200);
    (0..20).for_each(|_| group.write(1));
    group.boot(3, 3);
    group.run(200);
    assert_eq!(group.status(3).applied_index, group.status(1).last.index);
    assert!(group.status(1).anchor.index > LogIndex(10));
}

#[test]
fn a_state_machine_that_confirms_nothing_is_rebuilt_from_the_log() {
    let mut group = Group::of(1, Stores::Nothing);
    (0..20).for_each(|_| group.write(1));
    group.disks[&1].1.state.lock().0 = birth(&group.first);
    group.boot(1, 1);
    group.run(100);
    assert!(group.status(1).applied_index > LogIndex(20));
}

/// An append waits for one step of a compaction at most, since the log writes all waiting batches before the next.
#[test]
pub(super) fn a_compaction_drops_a_few_megabytes_at_a_time() {
    let mut group = Group::of(1, Stores::State);
    group.config.replica.compaction = CompactionPolicy { bytes_max: 24 << 20, ..CompactionPolicy::default() };
    group.boot(1, 1);
    group.run(100);
    (0..24).for_each(|_| group.write(1 << 20));
    let _response = group.leader().unwrap().try_propose(vec![0; 1].into()).unwrap();
    let mut log_bytes = vec![24 << 20];
    for _ in 0..30 {
        group.run(1);
        log_bytes.push(group.leader().unwrap().status().log_bytes);
    }
    // The loop runs two iterations for each tick here.
    assert!(log_bytes.windows(2).all(|pair| pair[0].saturating_sub(pair[1]) <= 2 * (4 << 20)), "{log_bytes:?}");
    assert_eq!(log_bytes.last(), Some(&0));
}

#[test]
fn a_restart_measures_the_log() {
    let mut group = Group::of(1, Stores::State);
    (0..3).for_each(|_| group.write(1_000));
    group.boot(1, 1);
    assert_eq!(group.members[&1].handle.status().log_bytes, 3_000);
}

struct Group {
    network: Network,
    first: Membership,
    config: DriverConfig,
    stores: Stores,
    pump: Pump,
    disks: BTreeMap<u8, (MemoryDisk, Machine)>,
    members: BTreeMap<u8, Member>,
}

struct Member {
    handle: Handle,
    transport: Arc<dyn Transport>,
    turns: Pin<Box<dyn Future<Output = ()>>>,
}

impl Group {
    fn of(voters: u8, stores: Stores) -> Self {
        let mut config = DriverConfig::default();
        config.replica.compaction.entries_max = 8;
        config.replica.compaction.entries_kept = 4;
        let network = Network::new();
        let first = membership(voters.into());
        let mut group = Self { network, first, config, stores, pump: deliver, disks: [].into(), members: [].into() };
        (1..=voters).for_each(|id| group.boot(id, id));
        group.run(200);
        group
    }

    fn boot(&mut self, id: u8, incarnation_byte: u8) {
        self.members.remove(&id);
        let node = NodeId(id.into());
        let peer = Peer { node, incarnation: incarnation(incarnation_byte), boot: BootNonce(1) };
        let transport: Arc<dyn Transport> = Arc::new(self.network.endpoint(peer));
        for other in self.members.values() {
            transport.set_peer(other.handle.node(), Some(self.network.address()));
        }
        let (disk, machine) = self.disks.entry(id).or_insert_with(|| {
            let birth = birth(&self.first);
            let state = Arc::new(Mutex::new((birth, (LogIndex::ZERO, self.first.clone()))));
            (new_disk(GROUP, &self.first), Machine { stores: self.stores, birth, state })
        });
        let parts = DriverParts {
            node,
            group: GROUP,
            membership: self.first.clone(),
            membership_index: LogIndex::ZERO,
            log_sizes: Vec::new(),
            seed: node.0,
            log: LogThread::start_in_loop(Box::new(disk.open())).unwrap(),
            outbox: Arc::new(TransportOutbox::new(Arc::clone(&transport))),
            state_machine: machine.clone(),
            gate: OpenGate,
        };
        let options = DriverFutureOptions::new(ApplyMode::InLoop).with_clock(|| NOW.get());
        let started = Driver::start_as_future_with(self.config, parts, options, |_| pending::<()>());
        let (handle, turns) = started.unwrap();
        self.members.insert(id, Member { handle, transport, turns: Box::pin(turns) });
    }

    fn run(&mut self, ticks: u32) {
        for _ in 0..ticks {
            NOW.set(NOW.get() + self.config.tick);
            for member in self.members.values_mut() {
                while let Poll::Ready(Some(incoming)) = poll(member.transport.receive()) {
                    (self.pump)(&member.handle, incoming);
                }
                assert!(poll(&mut member.turns).is_pending());
            }
        }
    }

    fn write(&mut self, bytes: usize) {
        let response = self.leader().unwrap().try_propose(vec![0; bytes].into()).unwrap();
        self.run(10);
        assert!(matches!(poll(response), Poll::Ready(Ok(_))));
    }

    fn leader(&self) -> Option<&Handle> {
        self.members.values().map(|member| &member.handle).find(|handle| handle.status().core.role == Role::Leader)
    }

    fn status(&self, id: u8) -> Status {
        self.members[&id].handle.status().core
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stores {
    Nothing,
    State,
    StateAndMembers,
}

#[derive(Clone)]
struct Machine {
    stores: Stores,
    birth: Anchor,
    state: Arc<Mutex<(Anchor, (LogIndex, Membership))>>,
}

impl StateMachine for Machine {
    type Output = ();

    fn applied(&self) -> Anchor {
        self.state.lock().0
    }

    fn stored_membership(&self) -> Option<(LogIndex, Membership)> {
        (self.stores == Stores::StateAndMembers).then(|| self.state.lock().1.clone())
    }

    fn apply(&mut self, entries: &[Entry]) -> Result<Vec<()>, ApplyError> {
        let mut state = self.state.lock();
        for entry in entries {
            state.0 = anchor_of(entry);
            if let EntryKind::Membership(membership) = &entry.head.kind {
                state.1 = (entry.head.position.index, Membership::clone(membership));
            }
        }
        Ok(vec![(); entries.len()])
    }

    fn flush(&mut self) -> Result<Anchor, FlushError> {
        Ok(if self.stores == Stores::Nothing { self.birth } else { self.applied() })
    }
}

type Handle = DriverHandle<Machine, OpenGate>;
type Pump = fn(&Handle, Incoming);

fn deliver(handle: &Handle, incoming: Incoming) {
    handle.deliver(incoming);
}

fn receive_from(handle: &Handle, incoming: Incoming) {
    let Incoming::Message { from, frame } = incoming else { return };
    for message in raft::decode(frame).unwrap() {
        handle.receive_from(from, message.message, message.bodies);
    }
}

fn incarnation(byte: u8) -> Incarnation {
    Incarnation::from_bytes([byte; 16])
}

fn poll<F: Future>(future: F) -> Poll<F::Output> {
    pin!(future).poll(&mut Context::from_waker(Waker::noop()))
}

thread_local! {
    static NOW: Cell<Instant> = Cell::new(Instant::now());
}
