//! More commands than the application can apply.

use core::time::Duration;
use std::collections::HashMap;
use std::sync::Arc;

use blockraft_driver::RaftConfig;
use blockraft_transport::Peer;
use blockraft_types::{BootNonce, Incarnation, NodeId};
use parking_lot::Mutex;
use tokio::sync::oneshot::error::TryRecvError;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::batch::{BatchId, EncodedCallCommands};
use crate::error::{Error, ErrorKind};
use crate::node::RaftNode;
use crate::observer::MemberMeasurement;
use crate::storage::delays::StorageWorkKind;
use crate::tests::group::{Group, assert_error, pass};
use crate::tests::list::{Command, List};
use crate::writes::WriteQueue;

/// Three members that need `fixed` for each call of the application, and `each` more for each command.
async fn group(fixed: Duration, each: Duration) -> Group {
    let mut group = Group::planned(3);
    group.config = RaftConfig::default();
    for id in 1..=3 {
        let time =
            move |work| if let StorageWorkKind::Apply(count) = work { fixed + each * count as u32 } else { fixed };
        group.storages.entry(id).or_default().delay_work(move |work| sleep(time(work)));
    }
    group.started().await
}

/// Offers twice the group's capacity for a minute. Returns each call's outcome and duration.
async fn offer(group: &Group, at: &[u64], caller_timeout: Duration) -> Vec<(Option<Result<(), ErrorKind>>, Duration)> {
    let began = Instant::now();
    let mut calls = JoinSet::new();
    for (call, id) in (0..2 * CAPACITY).zip(at.iter().cycle()) {
        sleep_until(began + COST * call / 2).await;
        let node = group[*id].clone();
        calls.spawn(async move {
            let began = Instant::now();
            let outcome = timeout(caller_timeout, node.append_entry(Command::Push(0))).await;
            (outcome.ok().map(|result| result.map(drop).map_err(|error| error.kind())), began.elapsed())
        });
    }
    calls.join_all().await
}

#[tokio::test(start_paused = true)]
pub(super) async fn the_excess_is_refused_early_and_the_rest_succeeds() {
    for pick in [&[0][..], &[1], &[0, 1, 2]] {
        let group = group(Duration::ZERO, COST).await;
        let roles = group.roles();
        let term = group[1].current_term();
        let calls = offer(&group, &Vec::from_iter(pick.iter().map(|role| roles[*role])), Duration::MAX).await;
        let mut counts = HashMap::<_, u32>::new();
        calls.iter().for_each(|(outcome, _)| *counts.entry(outcome.unwrap()).or_default() += 1);
        let succeeded = counts[&Ok(())];
        let refused = counts[&Err(ErrorKind::Unavailable)];
        assert!(succeeded >= CAPACITY && succeeded + refused == 2 * CAPACITY, "{pick:?}: {counts:?}");
        let within = |limit| calls.iter().filter(|(outcome, time)| *outcome != Some(Ok(())) && *time <= limit).count();
        assert!(refused as usize * 9 / 10 < within(Duration::from_secs(6)), "{pick:?}: refusals came late");
        let at_once = within(Duration::ZERO);
        assert!(pick.len() > 1 || refused as usize / 2 < at_once, "{pick:?}: {at_once} of {refused} came at once");
        assert_eq!(group[1].read(|list| list.numbers.len()).await.unwrap(), 1 + succeeded as usize);
        assert_eq!(group[1].current_term(), term, "all members are equally slow");
    }
}

#[tokio::test(start_paused = true)]
async fn the_work_of_callers_that_gave_up_keeps_its_slot() {
    for role in [0, 1] {
        let group = group(Duration::ZERO, COST).await;
        offer(&group, &[group.roles()[role]], 10 * COST).await;
        let began = Instant::now();
        group[1].append_entry(Command::Push(0)).await.unwrap();
        assert!(began.elapsed() < Duration::from_secs(2), "a backlog of {:?} was left", began.elapsed());
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_batch_keeps_its_slot_until_its_outcome_is_known() {
    let own = Peer { node: NodeId(1), incarnation: Incarnation::from_bytes([1; 16]), boot: BootNonce(1) };
    let request_timeout = Duration::from_secs(10);
    let writes = WriteQueue::<()>::new(own, request_timeout);
    let deadline = Instant::now() + request_timeout;
    let mut call = Box::pin(writes.write(EncodedCallCommands::new(), deadline));
    assert!(timeout(COST, &mut call).await.is_err());
    let mut batch = writes.begin(Instant::now(), None).unwrap();

    drop(call);
    writes.expire(deadline);
    assert_eq!(batch.settled.try_recv(), Err(TryRecvError::Empty));
    writes.forget(batch.sequence);
    assert_eq!(batch.settled.try_recv(), Err(TryRecvError::Closed));
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_burst_is_applied_in_batches_that_meet_the_deadline() {
    let group = group(Duration::ZERO, COST).await;
    let calls = JoinSet::from_iter(
        (0..5_000).map(|_| group[1].clone()).map(|node| async move { node.append_entry(Command::Push(0)).await }),
    );
    let refusals = Vec::from_iter(calls.join_all().await.into_iter().filter_map(Result::err));
    assert!((4_500..4_650).contains(&refusals.len()), "{} refusals", refusals.len());
    refusals.iter().for_each(|error| assert_error(error, ErrorKind::Unavailable, "overloaded"));
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_burst_of_costly_commands_after_cheap_ones_causes_no_outage() {
    for (cheap_rounds, writers) in [(0, 1), (0, 3), (5, 1), (5, 3)] {
        let cost = Arc::new(Mutex::new(Duration::ZERO));
        let mut group = Group::planned(3);
        group.config = RaftConfig::default();
        for id in 1..=3 {
            let cost = Arc::clone(&cost);
            let time = move |work| {
                if let StorageWorkKind::Apply(count) = work { *cost.lock() * count as u32 } else { Duration::ZERO }
            };
            group.storages.entry(id).or_default().delay_work(move |work| sleep(time(work)));
        }
        let group = group.started().await;
        let burst = |calls, command: fn() -> Command| {
            let nodes = (0..calls).map(|call| group[1 + call % writers].clone());
            JoinSet::from_iter(nodes.map(|node| async move { node.append_entry(command()).await })).join_all()
        };
        for _ in 0..cheap_rounds {
            assert!(burst(1_000, || Command::Push(0)).await.iter().all(Result::is_ok));
        }
        *cost.lock() = Duration::from_millis(400);
        let began = Instant::now();
        let refusals =
            Vec::from_iter(burst(200, || Command::Ignore(String::new())).await.into_iter().filter_map(Result::err));
        let unknown = refusals.iter().filter(|error| error.kind() == ErrorKind::Unknown).count();
        assert!(refusals.len() <= 190 && unknown <= writers as usize, "{unknown} of {} are unknown", refusals.len());
        group[1].read(|_| ()).await.unwrap();
        assert!(began.elapsed() < Duration::from_secs(12), "a read waited until {:?}", began.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn a_high_cost_per_batch_refuses_nothing() {
    let group = group(Duration::from_millis(500), Duration::ZERO).await;
    let calls = offer(&group, &[1], Duration::MAX).await;
    assert!(calls.iter().all(|(outcome, _)| *outcome == Some(Ok(()))));
}

#[tokio::test(start_paused = true)]
async fn the_backlog_is_reported_and_an_idle_group_forgets_it() {
    let group = group(Duration::ZERO, COST).await;
    let backlogs = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&backlogs);
    let observer = move |measurement: MemberMeasurement<'_>| {
        if let MemberMeasurement::Status(status) = measurement {
            seen.lock().push(status.apply_backlog);
        }
    };
    group[1].observe(observer).unwrap();
    let burst = |calls, bytes| {
        let nodes = (0..calls).map(|_| group[1].clone());
        let call =
            move |node: RaftNode<List>| async move { node.append_entry(Command::Ignore("x".repeat(bytes))).await };
        JoinSet::from_iter(nodes.map(call)).join_all()
    };
    let refusal = burst(2_000, 1).await.into_iter().find_map(Result::err).unwrap();
    assert_error(&refusal, ErrorKind::Unavailable, "the backlog of `apply` is");
    pass(2_000).await;
    let longest = backlogs.lock().iter().copied().max().unwrap();
    assert!((2..5).contains(&longest.as_secs()), "{longest:?}");
    assert_eq!(backlogs.lock().last(), Some(&Duration::ZERO));
    assert!(burst(20, 200_000).await.iter().all(Result::is_ok));
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_follower_backs_off_while_the_log_of_the_leader_is_full() {
    let mut group = Group::planned(3);
    group.config = RaftConfig::default().with_max_log_bytes(256 << 10);
    (1..=3).for_each(|id| group.host(id).lock().has_broken_snapshots = true);
    let group = group.started().await;
    let write = || group[group.roles()[1]].append_entry(Command::Ignore("x".repeat(100_000)));
    while write().await.is_ok() {}
    let before = group.traffic.lock().bytes;
    assert_error(&write().await.unwrap_err(), ErrorKind::Unavailable, "max_log_bytes");
    let attempts = (group.traffic.lock().bytes - before) / 100_000;
    assert!((5..25).contains(&attempts), "{attempts} attempts in ten seconds");
}

#[tokio::test(start_paused = true)]
async fn one_pause_of_the_application_refuses_nothing_however_many_batches_it_delays() {
    for milliseconds in [3_000, 4_000, 4_500, 4_900] {
        let mut group = Group::planned(3);
        group.config = RaftConfig::default();
        let pause_begins = Instant::now() + Duration::from_secs(5);
        let pause = pause_begins..pause_begins + Duration::from_millis(milliseconds);
        for id in 1..=3 {
            let pause = pause.clone();
            let end = move || if pause.contains(&Instant::now()) { pause.end } else { Instant::now() + COST };
            group.storages.entry(id).or_default().delay_work(move |_| sleep_until(end()));
        }
        let group = group.started().await;
        let clients = (0..48).map(|client| {
            let node = group[1 + client % 3].clone();
            let end = pause.end + Duration::from_secs(1);
            async move {
                sleep_until(pause_begins - Duration::from_secs(1)).await;
                while Instant::now() < end {
                    pass(client).await;
                    node.append_entry(Command::Ignore(String::new())).await?;
                }
                Ok::<_, Error>(())
            }
        });
        let refusal = JoinSet::from_iter(clients).join_all().await.into_iter().find_map(Result::err);
        assert!(refusal.is_none(), "after a pause of {milliseconds} ms: {refusal:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_refusal_does_not_blame_the_application_for_slow_commits() {
    let own = Peer { node: NodeId(1), incarnation: Incarnation::from_bytes([1; 16]), boot: BootNonce(1) };
    let request_timeout = Duration::from_secs(10);
    let writes = WriteQueue::<()>::new(own, request_timeout);
    let call = || Box::pin(writes.write(EncodedCallCommands::new(), Instant::now() + request_timeout));
    for _ in 0..2 {
        let mut sent = call();
        assert!(timeout(Duration::ZERO, &mut sent).await.is_err());
        let sequence = writes.begin(Instant::now(), None).unwrap().sequence;
        pass(4_000).await;
        writes.executed(BatchId { node: own.node, boot: own.boot, sequence }, vec![()], Instant::now());
    }
    // The first batch takes only some of these calls.
    let mut calls = Vec::from_iter((0..100).map(|_| call()));
    for call in &mut calls {
        assert!(timeout(Duration::ZERO, call).await.is_err());
    }
    writes.begin(Instant::now(), None).unwrap();
    pass(5_000).await;
    assert!(writes.begin(Instant::now(), None).is_none());
    let refusal = calls.pop().unwrap().await.unwrap_err();
    assert_error(&refusal, ErrorKind::Unavailable, "recent commands took 4000 ms");
    assert_error(&refusal, ErrorKind::Unavailable, "slow disk or network");
}

const COST: Duration = Duration::from_millis(20);

/// Commands in a minute.
const CAPACITY: u32 = 3_000;
