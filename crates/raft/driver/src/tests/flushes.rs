//! Flushes of the state machine while entries are applied.

use std::sync::mpsc;

use blockraft_log::Anchor;
use tokio::sync::oneshot;

use crate::state_machine::FlushError;
use crate::stop::StopReason;
use crate::tests::cluster::{birth, membership};
use crate::tests::shell::{body, config_with_long_timeouts};
use crate::tests::trio::{Handle, Threads, Trio, within};

/// Returns once the leader has begun `flush`, with the name of the flush's thread.
async fn flushing(
    threads: Threads,
    flush: impl FnOnce() -> Result<Anchor, FlushError> + Send + 'static,
) -> (Trio, Handle, String) {
    let mut config = config_with_long_timeouts();
    config.replica.compaction.ticks_max = 1;
    let trio = Trio::start_on(threads, config);
    let leader = trio.leader().await;
    let (begin, begun) = oneshot::channel();
    *trio.members[&leader].next_flush.lock() = Some(Box::new(move || {
        begin.send(std::thread::current().name().unwrap().to_owned()).unwrap();
        flush()
    }));
    let handle = trio.handle(leader);
    tokio::spawn(handle.propose(body("to be flushed")));
    (trio, handle, within(begun).await.unwrap())
}

#[tokio::test]
async fn proposals_get_responses_during_a_flush() {
    for threads in [Threads::Own, Threads::Apply] {
        let (end, ended) = mpsc::channel();
        let (trio, handle, thread) = flushing(threads, move || ended.recv().unwrap()).await;
        assert_eq!(thread, "flush");
        within(handle.propose(body("meanwhile"))).await.unwrap();
        let on_thread = &trio.members[&trio.leader().await].on_thread;
        assert!(on_thread.lock().contains(&body("meanwhile")), "no entry is quick during a flush");
        end.send(Ok(birth(&membership(3)))).unwrap();
        assert!(matches!(within(handle.shutdown()).await, StopReason::Shutdown));
    }
}

#[tokio::test]
async fn a_failed_flush_stops_the_member_on_any_thread() {
    for (threads, is_in_background) in [(Threads::Apply, true), (Threads::Shared, false), (Threads::None, false)] {
        let (_trio, handle, thread) = flushing(threads, || Err(FlushError { source: "no disk".into() })).await;
        assert_eq!(thread == "flush", is_in_background);
        assert!(matches!(within(handle.stopped()).await, StopReason::FlushFailed { .. }));
    }
}

#[tokio::test]
async fn a_flush_that_panics_stops_the_member() {
    let (_trio, handle, _) = flushing(Threads::Apply, || panic!("the test asks for a panic")).await;
    assert!(matches!(within(handle.stopped()).await, StopReason::Panicked { thread: "flush" }));
}
