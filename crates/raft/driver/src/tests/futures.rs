//! Drivers whose loop is a future. All members and callers of a test share one thread.

use blockraft_types::NodeId;
use bytes::Bytes;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::proposal::{ProposeError, Unknown};
use crate::stop::StopReason;
use crate::tests::shell::{body, config_with_long_timeouts, in_virtual_time};
use crate::tests::trio::{PANIC, Threads, Trio, within};

#[tokio::test]
async fn proposals_are_applied_and_a_late_member_catches_up_from_the_log() {
    let mut config = config_with_long_timeouts();
    config.replica.recent_entries_max = 4;
    let trio = Trio::start_on(Threads::None, config);
    let leader = trio.leader().await;
    let handle = trio.handle(leader);
    let late = trio.others(leader)[0];
    trio.isolate(late);
    let waiting: JoinSet<_> = (0..500).map(|_| handle.propose(body("many"))).collect();
    assert!(within(waiting.join_all()).await.iter().all(Result::is_ok));
    trio.rejoin(late);
    within(trio.handle(late).wait_applied(handle.applied_index())).await.unwrap();
    assert!(matches!(within(handle.shutdown()).await, StopReason::Shutdown));
    assert!(trio.members[&leader].task.as_ref().unwrap().is_finished());
}

#[tokio::test(start_paused = true)]
async fn a_proposal_wakes_the_loop_and_waits_for_no_tick() {
    let trio = in_virtual_time();
    let handle = trio.handle(trio.leader().await);
    let began = Instant::now();
    for _ in 0..1_000 {
        within(handle.propose(body("single"))).await.unwrap();
    }
    assert_eq!(Instant::now(), began);
}

#[tokio::test]
async fn a_dropped_future_responds_to_all_callers() {
    let trio = Trio::start_on(Threads::None, config_with_long_timeouts());
    let leader = trio.leader().await;
    let handle = trio.handle(leader);
    let shared = within(handle.propose(body("shared"))).await.unwrap().position;
    trio.isolate(leader);
    let accepted = handle.try_propose(body("accepted")).unwrap();
    within(handle.watch_status().wait_for(|status| shared < status.core.last)).await.unwrap();
    let queued = handle.try_propose(body("queued")).unwrap();
    trio.members[&leader].task.as_ref().unwrap().abort();
    assert_eq!(within(accepted).await, Err(ProposeError::Unknown { reason: Unknown::Stopped }));
    assert_eq!(within(queued).await, Err(ProposeError::Stopped));
    assert!(matches!(within(handle.stopped()).await, StopReason::Cancelled));
}

#[tokio::test]
async fn a_future_that_is_dropped_before_its_first_poll_stops_the_member() {
    let trio = Trio::start_on(Threads::None, config_with_long_timeouts());
    trio.members[&NodeId(1)].task.as_ref().unwrap().abort();
    assert!(matches!(within(trio.handle(NodeId(1)).stopped()).await, StopReason::Cancelled));
}

#[tokio::test]
async fn a_panic_of_the_state_machine_stops_the_member() {
    let trio = Trio::start_on(Threads::None, config_with_long_timeouts());
    let handle = trio.handle(trio.leader().await);
    let outcome = within(handle.propose(Bytes::from_static(PANIC))).await;
    assert_eq!(outcome, Err(ProposeError::Unknown { reason: Unknown::Stopped }));
    assert!(matches!(within(handle.stopped()).await, StopReason::Panicked { .. }));
}
