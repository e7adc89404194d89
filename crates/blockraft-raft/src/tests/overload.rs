//! More commands than the application can apply.

use core::time::Duration;
use std::collections::HashMap;

use blockraft_driver::RaftConfig;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::error::ErrorKind;
use crate::storage::delays::Work;
use crate::tests::group::{Group, assert_error};
use crate::tests::list::Command;

/// Three members that need `fixed` for each call of the application, and `each` more for each command.
async fn group(fixed: Duration, each: Duration) -> Group {
    let mut group = Group::planned(3);
    group.config = RaftConfig::default();
    for id in 1..=3 {
        let time = move |work| if let Work::Apply(count) = work { fixed + each * count as u32 } else { fixed };
        group.storages.entry(id).or_default().delay_work(move |work| sleep(time(work)));
    }
    group.started().await
}

/// Offers twice the group's capacity for a minute. Returns each call's outcome and duration.
async fn offer(group: &Group, at: &[u64], caller_timeout: Duration) -> Vec<(Option<Result<(), ErrorKind>>, Duration)> {
    let (began, mut calls) = (Instant::now(), JoinSet::new());
    for (call, id) in (0..2 * CAPACITY).zip(at.iter().cycle()) {
        sleep_until(began + COST * call / 2).await;
        let node = group[*id].clone();
        calls.spawn(async move {
            let (began, outcome) = (Instant::now(), timeout(caller_timeout, node.append_entry(Command::Push(0))).await);
            (outcome.ok().map(|result| result.map(drop).map_err(|error| error.kind())), began.elapsed())
        });
    }
    calls.join_all().await
}

#[tokio::test(start_paused = true)]
pub(super) async fn the_excess_is_refused_early_and_the_rest_succeeds() {
    for pick in [&[0][..], &[1], &[0, 1, 2]] {
        let group = group(Duration::ZERO, COST).await;
        let (roles, term) = (group.roles(), group[1].current_term());
        let calls = offer(&group, &Vec::from_iter(pick.iter().map(|role| roles[*role])), Duration::MAX).await;
        let mut counts = HashMap::<_, u32>::new();
        calls.iter().for_each(|(outcome, _)| *counts.entry(outcome.unwrap()).or_default() += 1);
        let (succeeded, refused) = (counts[&Ok(())], counts[&Err(ErrorKind::Unavailable)]);
        assert!(CAPACITY <= succeeded && succeeded + refused == 2 * CAPACITY, "{pick:?}: {counts:?}");
        let at_once = calls.iter().filter(|(_, time)| time.is_zero()).count() as u32;
        assert!(refused * 8 / 10 < at_once, "{pick:?}: only {at_once} of {refused} refusals came at once");
        assert_eq!(group[1].read(|list| list.numbers.len()).await.unwrap(), 1 + succeeded as usize);
        assert_eq!(group[1].current_term(), term, "all members are equally slow");
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn the_work_of_callers_that_gave_up_keeps_its_place() {
    for role in [0, 1] {
        let group = group(Duration::ZERO, COST).await;
        offer(&group, &[group.roles()[role]], 10 * COST).await;
        let began = Instant::now();
        group[1].append_entry(Command::Push(0)).await.unwrap();
        assert!(began.elapsed() < Duration::from_secs(2), "a backlog of {:?} was left", began.elapsed());
    }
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
pub(super) async fn a_high_cost_per_batch_refuses_nothing() {
    let group = group(Duration::from_millis(500), Duration::ZERO).await;
    let calls = offer(&group, &[1], Duration::MAX).await;
    assert!(calls.iter().all(|(outcome, _)| *outcome == Some(Ok(()))));
}

const COST: Duration = Duration::from_millis(20);

/// Commands in a minute.
const CAPACITY: u32 = 3_000;
