//! The window of one member, with made-up measurements.

use core::time::Duration;

use blockraft_types::{Incarnation, LogIndex, Membership, NodeId};
use tokio::time::Instant;

use crate::admission::backlog::{BacklogReport, BacklogSample};
use crate::admission::cost::{ApplyCost, ApplySample};
use crate::admission::{PendingCommands, WriteAdmissionControl};

#[test]
pub(crate) fn batches_grow_whatever_the_fixed_cost_of_an_apply() {
    for milliseconds in [1, 30, 45, 60, 80, 200, 400, 600] {
        let mut admission = WriteAdmissionControl::new(TIMEOUT);
        let mut now = Instant::now();
        let time = Duration::from_millis(milliseconds);
        let mut commands = 1;
        for _ in 0..100 {
            now += time;
            admission.applied(ApplySample { time, commands, own_commands: commands, last: LogIndex(1) }, now);
            let window = admission.window(IDLE, now);
            commands = (1..5_000).find(|commands| !window.takes(*commands, *commands, 1)).unwrap_or(5_000);
        }
        assert_eq!(commands, 5_000, "{milliseconds} ms: {admission:?}");
    }
}

#[test]
pub(crate) fn only_a_majority_that_keeps_reporting_holds_the_window() {
    let (mut admission, now) = with_stuck_majority();
    admission.applied(apply(1_000, 1), now);
    assert!(!admission.window(IDLE, now).admits(1));
    assert_eq!(admission.backlog(), TIMEOUT);
    let later = now + TIMEOUT / 4;
    admission.take_report(NodeId(2), stuck(), later);
    assert!(admission.window(IDLE, later).admits(1));
    assert_eq!(admission.backlog(), Duration::ZERO);
}

#[test]
fn a_small_window_of_any_size_has_space_for_two_batches() {
    for milliseconds in 30..100 {
        let now = Instant::now();
        let mut admission = WriteAdmissionControl::new(TIMEOUT);
        admission.applied(ApplySample { time: Duration::from_millis(10 * milliseconds), ..apply(10, 1) }, now);
        let sent = admission.window(IDLE, now).batch;
        let window = admission.window(PendingCommands { batches: 1, sent, bytes: 0, queued: 100 }, now);
        assert!(window.admits(1), "{window:?}");
    }
}

#[test]
pub(crate) fn only_a_distant_member_starts_a_third_batch() {
    let admits_third = |latency: Duration| {
        let began = Instant::now();
        let mut admission = WriteAdmissionControl::new(TIMEOUT);
        admission.applied(apply(10, 1), began);
        (0..3).for_each(|round| admission.on_response(began + round * latency, began + (round + 1) * latency));
        admission.window(PendingCommands { batches: 2, sent: 2, bytes: 0, queued: 1 }, began + 3 * latency).admits(1)
    };
    assert!(admits_third(TIMEOUT / 4));
    assert!(!admits_third(TIMEOUT / 100));
}

#[test]
pub(crate) fn joined_commits_take_a_quarter_of_the_timeout() {
    let now = Instant::now();
    let mut admission = WriteAdmissionControl::new(TIMEOUT);
    assert_eq!(admission.joined_commands_max(now), 0);
    admission.applied(apply(900, 1), now);
    assert_eq!(admission.joined_commands_max(now), 250);
}

#[test]
pub(crate) fn one_slow_batch_of_a_single_writer_refuses_nothing() {
    assert!(time_needed_after_slow_batch(900) < Duration::from_millis(400));
}

#[test]
fn the_larger_of_two_writers_expects_a_slow_batch_again() {
    assert!(time_needed_after_slow_batch(540) > Duration::from_millis(500));
}

/// Two batches took 200 ms and the last 400 ms, at a member that sent `own_commands` of 900.
fn time_needed_after_slow_batch(own_commands: usize) -> Duration {
    let mut now = Instant::now();
    let mut admission = WriteAdmissionControl::new(TIMEOUT);
    admission.applied(ApplySample { own_commands, ..apply(900, 1) }, now);
    for milliseconds in [200, 200, 400] {
        let began = now;
        now += Duration::from_millis(milliseconds);
        admission.on_response(began, now);
    }
    admission.time_needed(&admission.window(IDLE, now), now)
}

#[test]
pub(crate) fn a_slower_member_stops_sending_at_a_younger_backlog() {
    assert!(admits_behind_backlog(1, stuck()));
    assert!(!admits_behind_backlog(3, stuck()));
}

#[test]
fn a_slower_member_keeps_sending_after_a_burst_that_the_majority_has_finished() {
    let finished = BacklogReport { applied: LogIndex(9), delay: Duration::ZERO, ..stuck() };
    assert!(admits_behind_backlog(3, finished));
}

/// Whether a member sends when the entries up to 9 have waited for a quarter of the timeout, and the others say `report`.
fn admits_behind_backlog(slowness: u32, report: BacklogReport) -> bool {
    let (mut admission, now) = with_stuck_majority();
    admission.applied(ApplySample { time: COMMAND * slowness, own_commands: 0, ..apply(1, 1) }, now);
    for at in [now, now + TIMEOUT / 4] {
        admission.take_report(NodeId(2), report, at);
        admission.take_report(NodeId(3), report, at);
        admission.sample(BacklogSample { committed: LogIndex(9), applied: LogIndex(1), membership: &trio() }, at);
    }
    admission.window(IDLE, now + TIMEOUT / 4).admits(1)
}

#[test]
pub(crate) fn the_windows_of_all_members_add_up_to_half_the_timeout() {
    let window = |own_commands| {
        let (mut admission, now) = with_stuck_majority();
        admission.applied(ApplySample { own_commands, ..apply(900, 1) }, now);
        admission.window(IDLE, now).commands
    };
    for shares in [[300, 300, 300], [900, 0, 0], [100, 200, 600]] {
        let total: usize = shares.into_iter().map(window).sum();
        assert!((500..=503).contains(&total), "{shares:?}: {total}");
    }
}

#[test]
pub(crate) fn a_long_batch_delays_the_next_until_a_sample() {
    for (commands, is_admitted) in [(10, true), (100, false)] {
        let (mut admission, now) = with_stuck_majority();
        admission.applied(apply(900, 0), now);
        admission.began(&admission.window(IDLE, now), commands, now);
        assert_eq!(admission.window(IDLE, now).admits(1), is_admitted, "{commands}");
        admission
            .sample(BacklogSample { committed: LogIndex::ZERO, applied: LogIndex::ZERO, membership: &trio() }, now);
        assert!(admission.window(IDLE, now).admits(1));
    }
}

/// Member 1 of three, whose peers report that they have applied nothing.
fn with_stuck_majority() -> (WriteAdmissionControl, Instant) {
    let mut admission = WriteAdmissionControl::new(TIMEOUT);
    let now = Instant::now();
    admission.sample(BacklogSample { committed: LogIndex::ZERO, applied: LogIndex::ZERO, membership: &trio() }, now);
    (2..=3).for_each(|id| admission.take_report(NodeId(id), stuck(), now));
    (admission, now)
}

fn trio() -> Membership {
    Membership {
        voters: (1..=3).map(|id| (NodeId(id), Incarnation::from_bytes([id as u8; 16]))).collect(),
        ..Membership::default()
    }
}

const fn stuck() -> BacklogReport {
    BacklogReport {
        applied: LogIndex::ZERO,
        delay: TIMEOUT,
        cost: ApplyCost { fixed: Duration::ZERO, per_command: COMMAND },
    }
}

fn apply(commands: usize, index: u64) -> ApplySample {
    ApplySample { time: COMMAND * commands as u32, commands, own_commands: commands, last: LogIndex(index) }
}

const TIMEOUT: Duration = Duration::from_secs(1);
const COMMAND: Duration = Duration::from_millis(1);
const IDLE: PendingCommands = PendingCommands { batches: 0, sent: 0, bytes: 0, queued: 1 };
