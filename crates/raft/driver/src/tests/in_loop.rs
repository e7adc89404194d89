//! Drivers whose loop also writes the log and applies entries.

use blockraft_log::{FailingWrite, PersistedWritePart};
use bytes::Bytes;

use crate::proposal::{ProposeError, Unknown};
use crate::stop::StopReason;
use crate::tests::shell::{body, config_with_long_timeouts};
use crate::tests::trio::{POISON, Threads, Trio, within};

#[tokio::test(flavor = "multi_thread")]
async fn proposals_are_applied_by_all_also_after_a_restart() {
    let mut trio = Trio::start_on(Threads::Shared, config_with_long_timeouts());
    let leader = trio.leader().await;
    let handle = trio.handle(leader);
    let mut waiting = tokio::task::JoinSet::new();
    for number in 0..2_000_u32 {
        waiting.spawn(handle.propose(number.to_le_bytes().to_vec().into()));
    }
    let committed = within(waiting.join_all()).await;
    let last = committed.into_iter().map(|committed| committed.unwrap().position.index).max().unwrap();
    for member in trio.members.values() {
        within(member.handle.wait_applied(last)).await.unwrap();
    }
    assert!(matches!(within(handle.shutdown()).await, StopReason::Shutdown));
    trio.boot(leader);
    within(trio.handle(leader).wait_applied(last)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_write_and_a_failed_entry_end_the_member() {
    let trio = Trio::start_on(Threads::Shared, config_with_long_timeouts());
    let leader = trio.leader().await;
    let handle = trio.handle(leader);
    within(handle.propose(body("shared"))).await.unwrap();
    let faults = &trio.members[&leader].faults;
    faults.fail(FailingWrite { nth: faults.writes() + 1, reached: PersistedWritePart::Nothing });
    let outcome = within(handle.propose(body("doomed"))).await;
    assert_eq!(outcome, Err(ProposeError::Unknown { reason: Unknown::Stopped }));
    assert!(matches!(within(handle.stopped()).await, StopReason::LogFailed { .. }));

    let trio = Trio::start_on(Threads::Shared, config_with_long_timeouts());
    let handle = trio.handle(trio.leader().await);
    let outcome = within(handle.propose(Bytes::from_static(POISON))).await;
    assert_eq!(outcome, Err(ProposeError::Unknown { reason: Unknown::Stopped }));
    assert!(matches!(within(handle.stopped()).await, StopReason::ApplyFailed { .. }));
}
