//! The promises to callers of a running driver.

use core::time::Duration;
use std::sync::Arc;

use blockraft_core::{Config, Options};
use blockraft_log::{FailingWrite, LogStore, MemoryDisk, MemoryLog, PersistedWritePart};
use blockraft_types::{GroupId, LogIndex, Message, NodeId, Role, Term};
use bytes::Bytes;
use tokio::time::timeout;

use crate::config::{DriverConfig, ReplicaOptions};
use crate::driver::{Driver, DriverParts, StartError};
use crate::gate::OpenGate;
use crate::log_thread::LogThread;
use crate::outbox::{Outbox, SendOutcome};
use crate::proposal::{ProposalRejection, ProposeError, Unknown};
use crate::read::{FollowerReadState, ReadError};
use crate::status::{DriverStatus, RoleStatus};
use crate::stop::{StopReason, Stopped};
use crate::tests::cluster::{GROUP, birth, membership};
use crate::tests::trio::{Echo, POISON, Threads, Trio, within, without_jitter};

pub(super) fn body(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

/// For real time: no timeout expires within hours, so the leader changes only by a handover.
pub(super) fn config_with_long_timeouts() -> DriverConfig {
    with_election_ticks(1_000_000)
}

/// For tests in which a timeout must expire. The test's clock must be paused.
pub(super) fn in_virtual_time() -> Trio {
    Trio::start_on(Threads::Virtual, with_election_ticks(ELECTION_TICKS))
}

fn with_election_ticks(ticks: u32) -> DriverConfig {
    let timing = Options {
        election_ticks_min: ticks,
        election_ticks_max: 2 * ticks,
        commit_stall_ticks: 5 * ticks,
        ..Options::default()
    };
    let replica = ReplicaOptions { core: Config::new(timing).unwrap(), ..ReplicaOptions::default() };
    DriverConfig { replica, unknown_after_ticks: u32::MAX, handover_ticks_max: 5 * ticks, ..DriverConfig::default() }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proposal_resolves_with_its_position_and_output_and_is_applied_by_all() {
    let trio = Trio::start(config_with_long_timeouts());
    let leader = trio.handle(trio.leader().await);
    let first = within(leader.propose(body("one"))).await.unwrap();
    let second = within(leader.propose(body("two"))).await.unwrap();
    assert_eq!((first.output, second.output), (body("one"), body("two")));
    assert!(first.position < second.position);
    for member in trio.members.values() {
        let applied = within(member.handle.wait_applied(second.position.index)).await.unwrap();
        assert!(second.position.index <= applied);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn many_proposals_at_once_all_resolve_each_with_its_own_output() {
    let trio = Trio::start(config_with_long_timeouts());
    let leader = trio.handle(trio.leader().await);
    let mut waiting = tokio::task::JoinSet::new();
    for number in 0..2_000_u32 {
        let body = Bytes::copy_from_slice(&number.to_le_bytes());
        let proposal = leader.propose(body.clone());
        waiting.spawn(async move { assert_eq!(proposal.await.unwrap().output, body) });
    }
    within(async {
        while let Some(done) = waiting.join_next().await {
            done.unwrap();
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_refuses_proposals_and_reads_and_names_the_leader() {
    let trio = Trio::start(config_with_long_timeouts());
    let leader = trio.leader().await;
    let follower = trio.handle(trio.others(leader)[0]);
    within(follower.roles().wait_for(|status| status.leader == Some(leader))).await.unwrap();
    let refused = ProposeError::NotProposed { reason: ProposalRejection::NotLeader, leader: Some(leader) };
    assert_eq!(within(follower.propose(body("no"))).await, Err(refused));
    assert_eq!(within(follower.read_index()).await, Err(ReadError::NotLeader { leader: Some(leader) }));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_read_index_covers_what_was_committed_before() {
    let trio = Trio::start(config_with_long_timeouts());
    let leader = trio.handle(trio.leader().await);
    for _ in 0..20 {
        let committed = within(leader.propose(body("x"))).await.unwrap();
        let (one, other) = tokio::join!(within(leader.read_index()), within(leader.read_index()));
        assert!(committed.position.index <= one.unwrap());
        assert!(committed.position.index <= other.unwrap());
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_without_a_quorum_confirms_no_read() {
    let trio = in_virtual_time();
    let leader = trio.leader().await;
    within(trio.handle(leader).propose(body("x"))).await.unwrap();
    trio.isolate(leader);
    let read = within(trio.handle(leader).read_index()).await;
    assert!(matches!(read, Err(ReadError::NotLeader { .. })), "{read:?}");
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_has_applied_the_commit_needs_no_round_for_its_read() {
    let trio = in_virtual_time();
    let id = trio.leader().await;
    let leader = trio.handle(id);
    let position = within(leader.propose(body("x"))).await.unwrap().position;
    let follower_read = FollowerReadState { node: trio.others(id)[0], term: position.term, applied: position.index };
    trio.isolate(id);
    assert_eq!(within(leader.read_index_for(Some(follower_read))).await, Ok(position.index));
    let behind = FollowerReadState { applied: position.index.previous(), ..follower_read };
    let read = within(leader.read_index_for(Some(behind))).await;
    assert!(matches!(read, Err(ReadError::NotLeader { .. })), "{read:?}");
}

#[tokio::test(start_paused = true)]
async fn what_another_leader_overwrote_was_not_proposed() {
    let trio = in_virtual_time();
    let old = trio.leader().await;
    within(trio.handle(old).propose(body("shared"))).await.unwrap();
    trio.isolate(old);
    let lost = trio.handle(old).propose(body("lost"));
    let lost = tokio::spawn(lost);
    let new = trio.leader_among(trio.others(old)).await;
    within(trio.handle(new).propose(body("kept"))).await.unwrap();
    trio.rejoin(old);
    let outcome = within(lost).await.unwrap();
    assert!(
        matches!(
            outcome,
            Err(ProposeError::NotProposed {
                reason: ProposalRejection::Overwritten | ProposalRejection::NotLeader,
                ..
            })
        ),
        "{outcome:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn an_outcome_that_stays_open_is_unknown_after_the_bound() {
    let trio = Trio::start_on(
        Threads::Virtual,
        DriverConfig { unknown_after_ticks: 5, ..with_election_ticks(ELECTION_TICKS) },
    );
    let old = trio.leader().await;
    within(trio.handle(old).propose(body("shared"))).await.unwrap();
    trio.isolate(old);
    let outcome = within(trio.handle(old).propose(body("open"))).await;
    assert_eq!(outcome, Err(ProposeError::Unknown { reason: Unknown::LeadershipLost }));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_that_fails_stops_its_driver_for_good() {
    fail_the_leaders_log(&Trio::start(config_with_long_timeouts())).await;
}

#[tokio::test(start_paused = true)]
async fn a_leader_whose_log_has_failed_is_replaced() {
    let trio = in_virtual_time();
    let old = fail_the_leaders_log(&trio).await;
    let new = trio.leader_among(trio.others(old)).await;
    within(trio.handle(new).propose(body("goes on"))).await.unwrap();
}

/// Returns the former leader, once it has stopped and refuses every call.
async fn fail_the_leaders_log(trio: &Trio) -> NodeId {
    let old = trio.leader().await;
    let handle = trio.handle(old);
    within(handle.propose(body("shared"))).await.unwrap();
    let faults = &trio.members[&old].faults;
    faults.fail(FailingWrite { nth: faults.writes() + 1, reached: PersistedWritePart::Nothing });
    let outcome = within(handle.propose(body("doomed"))).await;
    assert_eq!(outcome, Err(ProposeError::Unknown { reason: Unknown::Stopped }));
    assert!(matches!(within(handle.stopped()).await, StopReason::LogFailed { .. }));
    assert_eq!(within(handle.propose(body("late"))).await, Err(ProposeError::Stopped));
    assert_eq!(within(handle.read_index()).await, Err(ReadError::Stopped));
    assert_eq!(within(handle.wait_applied(LogIndex(1 << 40))).await, Err(Stopped));
    old
}

#[tokio::test(start_paused = true)]
async fn a_leader_whose_disk_stalls_loses_the_leadership_and_its_proposal_is_decided_later() {
    let trio = in_virtual_time();
    let old = trio.leader().await;
    within(trio.handle(old).propose(body("shared"))).await.unwrap();
    let stall = trio.members[&old].writing.lock().await;
    let stuck = tokio::spawn(trio.handle(old).propose(body("stuck")));
    let new = trio.leader_among(trio.others(old)).await;
    within(trio.handle(new).propose(body("goes on"))).await.unwrap();
    assert_ne!(trio.handle(old).status().core.role, Role::Leader);
    drop(stall);
    let decided = within(stuck).await.unwrap();
    let overwritten = matches!(decided, Err(ProposeError::NotProposed { reason: ProposalRejection::Overwritten, .. }));
    assert!(decided.is_ok() || overwritten, "{decided:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn beyond_the_queue_callers_wait_or_are_refused_and_a_dropped_call_gives_its_capacity_back() {
    let trio = Trio::start(DriverConfig { proposals_max: 2, ..config_with_long_timeouts() });
    let leader = trio.leader().await;
    let handle = trio.handle(leader);
    within(handle.propose(body("shared"))).await.unwrap();
    // No entry can be committed while two of three disks stand still.
    let stalls: Vec<_> = trio.others(leader).iter().map(|node| trio.members[node].faults.stall()).collect();
    let kept = handle.try_propose(body("kept")).unwrap();
    let dropped = handle.try_propose(body("dropped")).unwrap();
    let full = handle.try_propose(body("full")).err();
    assert!(matches!(full, Some(ProposeError::NotProposed { reason: ProposalRejection::Full, .. })), "{full:?}");
    drop(dropped);
    let mut waits = Box::pin(handle.propose(body("waits")));
    let polled = core::future::poll_fn(|context| core::task::Poll::Ready(waits.as_mut().poll(context).is_pending()));
    assert!(polled.await, "a proposal without room waits");
    drop(stalls);
    within(kept).await.unwrap();
    within(waits).await.unwrap();
    let large = Bytes::from(vec![0; (64 << 20) + 1]);
    let refused = within(handle.propose(large)).await;
    assert!(
        matches!(refused, Err(ProposeError::NotProposed { reason: ProposalRejection::TooLarge { .. }, .. })),
        "{refused:?}"
    );
}

/// Repeats the request until `to` leads, since `to` may not be ready at first.
async fn hand_over(trio: &Trio, from: NodeId, to: NodeId) -> Term {
    let mut roles = trio.handle(to).roles();
    let term = trio.handle(from).roles().borrow().term;
    // A former leader may not have heard of its successor yet.
    let has_succeeded = |status: RoleStatus| status.role == Role::Leader && term < status.term;
    within(async {
        while !has_succeeded(*roles.borrow_and_update()) {
            trio.handle(from).transfer_leadership(to).unwrap();
            drop(timeout(Duration::from_millis(100), roles.changed()).await);
        }
    })
    .await;
    roles.borrow().term
}

/// The leader of term 1 gets a proposal but has no capacity; leadership moves away and back, and then the leader has
/// capacity. The caller has seen the new terms, and may have repeated the command and undone it since.
#[tokio::test(flavor = "multi_thread")]
async fn what_waited_for_capacity_in_one_term_never_enters_the_log_in_another() {
    let trio = Trio::start(DriverConfig { proposals_max: 1, ..config_with_long_timeouts() });
    let leader = trio.leader().await;
    let handle = trio.handle(leader);
    let other = trio.others(leader)[0];
    within(handle.propose(body("shared"))).await.unwrap();
    let term = handle.roles().borrow().term;
    let applying = trio.members[&leader].applying.lock().await;
    let takes_the_capacity = handle.try_propose(body("takes the room")).unwrap();
    let mut late = Box::pin(handle.propose_in(term, body("late")));
    let polled = core::future::poll_fn(|context| core::task::Poll::Ready(late.as_mut().poll(context).is_pending()));
    assert!(polled.await, "it waits for room");
    hand_over(&trio, leader, other).await;
    let term = hand_over(&trio, other, leader).await;
    drop(applying);
    within(takes_the_capacity).await.unwrap();
    let refused = ProposeError::NotProposed { reason: ProposalRejection::OtherTerm { term }, leader: Some(leader) };
    assert_eq!(within(late).await, Err(refused));
    within(handle.propose_in(term, body("in time"))).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_shuts_down_hands_over_first() {
    let trio = Trio::start(config_with_long_timeouts());
    let old = trio.leader().await;
    let handle = trio.handle(old);
    within(handle.propose(body("shared"))).await.unwrap();
    let term = handle.roles().borrow().term;
    assert!(matches!(within(handle.shutdown()).await, StopReason::Shutdown));
    assert_ne!(handle.roles().borrow().role, Role::Leader, "it saw its successor");
    let new = trio.leader_among(trio.others(old)).await;
    assert!(term < trio.handle(new).roles().borrow().term);
    within(trio.handle(new).propose(body("goes on"))).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_shuts_down_passes_over_a_dead_voter_with_the_whole_log() {
    let trio = Trio::start_on(
        Threads::Virtual,
        DriverConfig { handover_ticks_max: 1_000, ..with_election_ticks(ELECTION_TICKS) },
    );
    let old = trio.leader().await;
    let handle = trio.handle(old);
    let others = trio.others(old);
    let live = others[0];
    let dead = others[1];
    let index = within(handle.propose(body("shared"))).await.unwrap().position.index;
    let mut status = handle.watch_status();
    let holds_all =
        |node, status: &DriverStatus| status.core.progress.get(&node).is_some_and(|of| index <= of.match_index);
    within(status.wait_for(|status| holds_all(live, status) && holds_all(dead, status))).await.unwrap();
    trio.isolate(dead);
    within(status.wait_for(|status| status.core.progress[&dead].silent_ticks >= 2 * ELECTION_TICKS)).await.unwrap();
    within(handle.shutdown()).await;
    assert_ne!(handle.roles().borrow().role, Role::Leader, "the live voter has campaigned");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_comes_back_from_its_disk_and_catches_up() {
    let mut trio = Trio::start(config_with_long_timeouts());
    let leader = trio.leader().await;
    let follower = trio.others(leader)[0];
    within(trio.handle(leader).propose(body("before"))).await.unwrap();
    within(trio.handle(follower).shutdown()).await;
    trio.members.remove(&follower);
    let committed = within(trio.handle(leader).propose(body("meanwhile"))).await.unwrap();
    trio.boot(follower);
    within(trio.handle(follower).wait_applied(committed.position.index)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_entry_that_cannot_be_applied_stops_the_member_and_is_named() {
    let trio = Trio::start(config_with_long_timeouts());
    let leader = trio.handle(trio.leader().await);
    let before = within(leader.propose(body("fine"))).await.unwrap();
    let outcome = within(leader.propose(Bytes::from_static(POISON))).await;
    assert_eq!(outcome, Err(ProposeError::Unknown { reason: Unknown::Stopped }));
    let StopReason::ApplyFailed { source } = within(leader.stopped()).await else { panic!("the state machine failed") };
    assert_eq!(source.index, before.position.index.next());
}

/// Sends no messages, for members that are alone.
#[derive(Debug)]
struct NoOutbox;

impl Outbox for NoOutbox {
    fn send(&self, _: NodeId, _: GroupId, _: Message, _: Vec<Bytes>) -> SendOutcome {
        SendOutcome::Dropped
    }
}

pub(super) fn alone(group: GroupId, log: &LogThread) -> DriverParts<Echo, OpenGate> {
    let membership = membership(1);
    let state_machine = Echo::at(birth(&membership));
    DriverParts {
        node: NodeId(1),
        group,
        membership,
        membership_index: LogIndex::ZERO,
        log_sizes: Vec::new(),
        seed: 1,
        log: log.clone(),
        outbox: Arc::new(NoOutbox),
        state_machine,
        gate: OpenGate,
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_handle_takes_the_driver_with_it_and_the_log_is_closed() {
    let disk = MemoryDisk::new();
    let log = LogThread::start(Box::new(disk_with(&disk, &[GROUP]))).unwrap();
    let handle = Driver::start(without_jitter(config_with_long_timeouts()), alone(GROUP, &log)).unwrap();
    within(handle.roles().wait_for(|status| status.role == Role::Leader)).await.unwrap();
    within(handle.propose(body("x"))).await.unwrap();
    let stopped = handle.stopped();
    drop(handle);
    assert!(matches!(within(stopped).await, StopReason::Shutdown));
    within(tokio::task::spawn_blocking(move || log.join())).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn groups_share_a_log_and_a_group_has_one_driver() {
    let disk = MemoryDisk::new();
    let log = LogThread::start(Box::new(disk_with(&disk, &[GroupId(1), GroupId(2)]))).unwrap();
    let config = without_jitter(config_with_long_timeouts());
    let members = [1, 2].map(|group| Driver::start(config, alone(GroupId(group), &log)).unwrap());
    for member in &members {
        within(member.roles().wait_for(|status| status.role == Role::Leader)).await.unwrap();
        within(member.propose(body("x"))).await.unwrap();
    }
    for group in [GroupId(1), GroupId(7)] {
        let refused = Driver::start(config_with_long_timeouts(), alone(group, &log)).err();
        assert!(matches!(refused, Some(StartError::NoLog { .. })), "{refused:?}");
    }
}

pub(super) fn disk_with(disk: &MemoryDisk, groups: &[GroupId]) -> MemoryLog {
    let mut store = disk.open();
    for &group in groups {
        store.create_group(group, birth(&membership(1))).unwrap();
    }
    store
}

const ELECTION_TICKS: u32 = 60;
