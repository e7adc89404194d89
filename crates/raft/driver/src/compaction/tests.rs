use blockraft_types::LogIndex;

use super::{CompactionLimits, LogCompactionTracker};
use crate::config::CompactionPolicy;

const POLICY: CompactionPolicy =
    CompactionPolicy { entries_max: 100, bytes_max: 10_000, entries_kept: 40, bytes_kept: 4_000, ticks_max: 1_000 };

/// A log of `entries`, each with `bytes` of body.
fn log(entries: u64, bytes: u64) -> LogCompactionTracker {
    let mut log = LogCompactionTracker::new(POLICY, LogIndex::ZERO);
    (1..=entries).for_each(|index| log.appended(LogIndex(index), bytes));
    log
}

const fn reach(limit: u64, held_by_all: u64) -> CompactionLimits {
    CompactionLimits { limit: LogIndex(limit), held_by_all: LogIndex(held_by_all) }
}

#[test]
fn a_member_that_stays_away_keeps_no_more_than_the_window() {
    let mut log = log(101, 10);
    assert!(log.wants_flush(1, reach(101, 0), None));
    assert_eq!(log.flushed(reach(101, 0)), Some(LogIndex(61)));
}

#[test]
fn what_every_member_holds_goes_even_within_the_window() {
    let mut log = log(101, 10);
    assert!(log.wants_flush(1, reach(101, 95), None));
    assert_eq!(log.flushed(reach(101, 95)), Some(LogIndex(95)));
}

#[test]
fn the_window_is_bounded_in_bytes_too() {
    let mut log = log(60, 200);
    assert!(log.wants_flush(1, reach(60, 0), None), "12,000 bytes are too many");
    let through = log.flushed(reach(60, 0)).expect("something goes");
    let kept = (60 - through.0) * 200;
    assert!((3_000..=4_000).contains(&kept), "{kept} bytes stay");
}

#[test]
fn nothing_beyond_the_limit_goes_whoever_holds_it() {
    let mut log = log(101, 10);
    assert!(!log.wants_flush(1, reach(0, 101), None), "nothing is applied");
    assert!(log.wants_flush(1, reach(101, 101), None));
    assert_eq!(log.flushed(reach(30, 101)), Some(LogIndex(30)), "a snapshot that began meanwhile keeps the rest");
}

#[test]
fn a_short_log_is_compacted_once_it_is_old() {
    let mut log = log(5, 10);
    assert!(!log.wants_flush(999, reach(5, 5), None));
    assert!(log.wants_flush(1_000, reach(5, 5), None));
    assert_eq!(log.flushed(reach(5, 5)), Some(LogIndex(5)));
    log.compacted(LogIndex(5));
    log.appended(LogIndex(6), 10);
    assert!(!log.wants_flush(1_999, reach(6, 6), None));
    assert!(log.wants_flush(2_000, reach(6, 6), None));
}

#[test]
fn nothing_is_kept_for_others_when_space_is_needed() {
    let mut log = log(20, 10);
    assert!(!log.wants_flush(1, reach(20, 0), None));
    assert!(log.wants_flush(1, reach(20, 0), Some(LogIndex(15))));
    assert_eq!(log.flushed(reach(20, 0)), Some(LogIndex(15)));
}

#[test]
fn a_log_that_a_restart_found_counts_in_full() {
    let mut log = LogCompactionTracker::new(POLICY, LogIndex::ZERO);
    log.appended(LogIndex(50), 0);
    assert!(!log.wants_flush(1, reach(50, 50), None));
    log.found(&[(LogIndex(20), 6_000), (LogIndex(50), 6_000)]);
    assert_eq!(log.bytes(), 12_000);
    assert!(log.wants_flush(1, reach(50, 50), None));
}

fn default_log(entries: u64, bytes: u64) -> LogCompactionTracker {
    let mut log = LogCompactionTracker::new(CompactionPolicy::default(), LogIndex::ZERO);
    (1..=entries).for_each(|index| log.appended(LogIndex(index), bytes));
    log
}

#[test]
fn a_long_log_is_compacted_early_as_far_as_all_members_and_the_gate_allow() {
    for (last, bytes) in [(20_000, 1), (100, 1 << 20)] {
        let mut log = default_log(last, bytes);
        let half = last / 2;
        assert_eq!(log.early(1_000, reach(last, 1)), None, "a member is down");
        assert_eq!(log.early(1_000, reach(1, last)), None, "the log has the only copy of a payload");
        let early = log.early(1_000, reach(last, half));
        assert!(log.wants_flush(1_000, reach(last, half), early));
        assert_eq!(log.flushed(reach(last, half)), Some(LogIndex(half)));
        log.compacted(LogIndex(half));
        assert_eq!(log.early(1_999, reach(last, last)), None, "too soon for another flush");
        assert_eq!(log.early(2_000, reach(last, last)), Some(LogIndex(last)));
    }
    assert_eq!(default_log(1_000, 1_000).early(1_000, reach(1_000, 1_000)), None, "a short log");
}

#[test]
fn a_suggested_compaction_waits_for_a_lagging_member_but_not_for_ever() {
    let mut log = default_log(100, 10);
    let overdue = 1_000 + CompactionPolicy::default().ticks_max;
    assert_eq!(log.suggested(1_000, reach(100, 5), Some(LogIndex(10))), None);
    assert_eq!(log.suggested(overdue - 1, reach(100, 5), Some(LogIndex(60))), None);
    assert_eq!(log.suggested(overdue, reach(9, 5), Some(LogIndex(60))), None, "the gate needs the entries");
    let suggested = log.suggested(overdue, reach(100, 5), Some(LogIndex(60)));
    assert!(log.wants_flush(overdue, reach(100, 5), suggested));
    assert_eq!(log.flushed(reach(100, 5)), Some(LogIndex(60)));
    log.compacted(LogIndex(60));

    assert_eq!(log.suggested(overdue + 999, reach(100, 80), Some(LogIndex(70))), None, "too soon for another flush");
    assert_eq!(log.suggested(overdue + 1_000, reach(100, 80), Some(LogIndex(90))), Some(LogIndex(80)));
}

#[test]
fn without_a_limit_only_unapplied_entries_fill_the_log() {
    let log = default_log(600, 1 << 20);
    assert!(log.is_nearly_full(LogIndex(100)) && !log.is_nearly_full(LogIndex(200)));
    assert!(log.is_full(LogIndex(80), LogIndex(600)) && !log.is_full(LogIndex(100), LogIndex(600)));
}

#[test]
fn uncommitted_entries_never_make_a_follower_hold_back_appends() {
    let mut log = log(60, 200);
    log.set_limit(Some(10_000));
    assert!(log.is_full(LogIndex(50), LogIndex(50)) && !log.is_full(LogIndex(49), LogIndex(49)));
}

#[test]
fn a_full_log_can_always_be_compacted_below_its_limit() {
    let truncated = |mut log: LogCompactionTracker| {
        log.truncated(LogIndex(2));
        log
    };
    let mut one_mark = log(0, 0);
    one_mark.appended(LogIndex(3), 50_000);
    for mut log in [log(1, 50_000), log(90, 0), log(60, 200), truncated(one_mark)] {
        log.set_limit(Some(10_000));
        let all = reach(log.entries(), 0);
        assert!(log.is_nearly_full(all.limit) && log.wants_flush(1, all, None) && log.flushed(all).is_some());
        while let Some(through) = log.next_step(all.limit) {
            log.compacted(through);
        }
        assert!(!log.is_nearly_full(all.limit));
    }
}

#[test]
fn a_step_is_as_small_as_the_load_allows() {
    for appended in [0, 1, 16] {
        let mut log = default_log(300, 1 << 20);
        let mut last = 300;
        let mut anchor = 0;
        assert!(log.wants_flush(1, reach(300, 300), None) && log.flushed(reach(300, 300)).is_some());
        while let Some(through) = log.next_step(LogIndex(300)) {
            assert!(through.0 - anchor <= 4 + 2 * appended);
            log.compacted(through);
            (1..=appended).for_each(|count| log.appended(LogIndex(last + count), 1 << 20));
            (last, anchor) = (last + appended, through.0);
        }
        assert!(anchor == 300 && log.bytes() < 180 << 20, "{} bytes are left", log.bytes());
    }
}
