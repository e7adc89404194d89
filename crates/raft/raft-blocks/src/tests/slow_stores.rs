//! A slow store slows puts down, and doesn't fail them.

use core::time::Duration;
use std::sync::Arc;

use blockraft_raft::RaftConfig;

use crate::backend::PAGE_KEYS;
use crate::calls::BlockNode;
use crate::cid_blocks::CidBlocks;
use crate::tests::group::{Group, TEST_TIMEOUT, soon};
use crate::tests::hanging_stores::HangingStore;
use crate::tests::store::{cid, data};
use crate::tracker::writes::StoreBacklog;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[expect(clippy::await_holding_lock, reason = "the lock is the fault")]
async fn puts_do_not_wait_for_the_end_of_a_write_when_a_backlog_begins() {
    let store = Arc::<HangingStore>::default();
    let mut group = Group::planned(1);
    group.config.request_timeout = TEST_TIMEOUT;
    group.directory = Some(tempfile::tempdir().unwrap());
    group.start_app(1, CidBlocks::durable(Arc::clone(&store))).await.unwrap();
    let put = async |numbers: core::ops::Range<u32>| {
        soon(group[1].put_many(numbers.map(|number| (cid(number), data(number))))).await.unwrap();
    };
    soon(group[1].wait_for(|blocks| blocks.missing_blocks())).await.unwrap();

    let hang = store.puts.write();
    put(0..8_192).await;
    put(8_192..8_193).await;
    put(8_193..8_194).await;
    let backlog = group[1].read(|blocks| blocks.0.view().status().backlog).await.unwrap();
    assert_eq!(backlog, Some(StoreBacklog::Long { steps: 0 }));

    drop(hang);
    soon(group[1].wait_for(|blocks| blocks.missing_blocks().filter(|missing| *missing == 0))).await.unwrap();
    group.shut_down(1).await;
}

#[test]
fn commands_slow_down_to_the_rate_of_the_store_in_short_waits() {
    for microseconds in [50, 500, 2_000, 10_000] {
        for commands in [1, 43, 128] {
            let longest = longest_wait(Duration::from_micros(microseconds), commands);
            assert!(longest < request_timeout() / 2, "{microseconds} µs, {commands} commands: {longest:?}");
        }
    }
}

#[test]
fn commands_stop_for_a_store_that_is_far_behind() {
    assert_eq!(longest_wait(Duration::from_secs(1), 128), Duration::MAX);
    assert_eq!(StoreBacklog::of(16, 16 << 20), None);
    assert_eq!(StoreBacklog::of(32, 32 << 20), Some(StoreBacklog::Long { steps: 0 }));
    assert_eq!(StoreBacklog::of(33, 33 << 20), Some(StoreBacklog::TooLong));
}

/// Simulates applies of `commands` puts each, on a store that needs `block_time` for each block of a write. Returns the
/// longest wait of an apply, or `Duration::MAX` if one waits without a limit.
fn longest_wait(block_time: Duration, commands: usize) -> Duration {
    let write_time = block_time * PAGE_KEYS as u32;
    let mut pending = 0;
    let mut now = Duration::ZERO;
    let mut write_ends = write_time;
    let mut longest = Duration::ZERO;
    for _ in 0..100_000 / commands {
        pending += commands;
        let Some(backlog) = StoreBacklog::of(pending, 0) else { continue };
        let Some(wait_max) = backlog.wait_max(commands, request_timeout()) else { return Duration::MAX };
        let began = now;
        while StoreBacklog::of(pending, 0).is_some() && now < began + wait_max {
            now = write_ends.min(began + wait_max);
            if now == write_ends {
                pending -= PAGE_KEYS;
                write_ends += write_time;
            }
        }
        longest = longest.max(now.saturating_sub(began));
    }
    longest
}

fn request_timeout() -> Duration {
    RaftConfig::default().request_timeout
}
