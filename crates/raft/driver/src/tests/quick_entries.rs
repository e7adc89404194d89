//! Drivers whose loop applies quick entries itself, beside the thread `apply`.

use core::time::Duration;

use bytes::Bytes;
use tokio::task::JoinSet;
use tokio::time::interval;

use crate::proposal::{ProposeError, Unknown};
use crate::stop::StopReason;
use crate::tests::shell::{body, config_with_long_timeouts};
use crate::tests::trio::{PANIC, POISON, SLOW, Threads, Trio, within};

#[tokio::test]
async fn only_a_loop_that_is_a_future_applies_quick_entries_itself() {
    for (threads, count) in [(Threads::Apply, 0), (Threads::Own, 10)] {
        let trio = Trio::start_on(threads, config_with_long_timeouts());
        let leader = trio.leader().await;
        for _ in 0..10 {
            within(trio.handle(leader).propose(body("quick"))).await.unwrap();
        }
        within(trio.handle(leader).propose(Bytes::from_static(SLOW))).await.unwrap();
        let on_thread = trio.members[&leader].on_thread.lock().clone();
        assert_eq!(on_thread.iter().filter(|applied| **applied == body("quick")).count(), count, "{threads:?}");
        assert_eq!(on_thread.last().unwrap(), SLOW);
    }
}

#[tokio::test]
async fn a_quick_entry_waits_behind_a_slow_one_while_the_loop_goes_on() {
    let trio = Trio::start_on(Threads::Apply, config_with_long_timeouts());
    let leader = trio.leader().await;
    let handle = trio.handle(leader);
    let first = within(handle.propose(body("first"))).await.unwrap().position.index;
    let applying = trio.members[&leader].applying.lock().await;
    let mut waiting = JoinSet::new();
    let mut last = first;
    for body in [Bytes::from_static(SLOW), body("quick")] {
        waiting.spawn(handle.propose(body));
        last = last.next();
        let mut looks = interval(Duration::from_millis(2));
        within(async {
            while handle.status().core.commit_index < last {
                looks.tick().await;
            }
        })
        .await;
    }
    assert_eq!(handle.applied_index(), first);
    drop(applying);
    assert!(within(waiting.join_all()).await.iter().all(Result::is_ok));
    assert!(matches!(within(handle.shutdown()).await, StopReason::Shutdown));
}

#[tokio::test]
async fn quick_and_slow_entries_keep_their_order() {
    let trio = Trio::start_on(Threads::Apply, config_with_long_timeouts());
    let handle = trio.handle(trio.leader().await);
    for number in 0..1_000 {
        let body = if number % 3 == 0 { Bytes::from_static(SLOW) } else { body("quick") };
        within(handle.propose(body)).await.unwrap();
    }
    for member in trio.members.values() {
        within(member.handle.wait_applied(handle.applied_index())).await.unwrap();
    }
}

#[tokio::test]
async fn a_quick_entry_that_fails_or_panics_ends_the_member() {
    for doomed in [POISON, PANIC] {
        let trio = Trio::start_on(Threads::Apply, config_with_long_timeouts());
        let handle = trio.handle(trio.leader().await);
        let outcome = within(handle.propose(Bytes::from_static(doomed))).await;
        assert_eq!(outcome, Err(ProposeError::Unknown { reason: Unknown::Stopped }));
        match within(handle.stopped()).await {
            StopReason::ApplyFailed { .. } => assert_eq!(doomed, POISON),
            reason => assert!(doomed == PANIC && matches!(reason, StopReason::Panicked { .. }), "{reason:?}"),
        }
    }
}
