//! Sends this member's health reports to the leader, so that an unhealthy leader can transfer leadership to a healthy
//! voter.
//!
//! ```text
//! "bP" | 4 | group: u32 | applied: u64 | flags: u8 | priority: i32, if flagged | space for later fields
//! ```
//!
//! Numbers are little-endian. A report begins like a [part](crate::parts). Readers ignore unknown flags and fields.

use core::time::Duration;

use blockraft_driver::{AppendGate, MemberHealthReport, RoleStatus, StateMachine};
use blockraft_types::{GroupId, LogIndex, NodeId};
use bytes::{Buf, BufMut, Bytes};
use tokio::time::sleep;

use crate::requests::PeerRequests;

/// Sends this member's [`MemberHealthReport`] to the leader, twice a second and after each change. Never returns.
pub async fn report_condition<SM: StateMachine, G: AppendGate>(requests: PeerRequests<SM, G>) {
    report_condition_with(requests, || false).await;
}

/// As [`report_condition`], but while `declines_leadership` returns true, the leader doesn't transfer leadership to
/// this member on account of its priority.
pub async fn report_condition_with<SM: StateMachine, G: AppendGate>(
    requests: PeerRequests<SM, G>,
    declines_leadership: impl Fn() -> bool,
) {
    let shared = &requests.shared;
    let mut conditions = shared.driver.condition();
    let mut roles = shared.driver.roles();
    loop {
        let mut condition = *conditions.borrow_and_update();
        let RoleStatus { leader, term, .. } = *roles.borrow_and_update();
        if let Some(leader) = leader.filter(|leader| *leader != shared.own.node) {
            condition.declines_leadership = declines_leadership();
            condition.has_chosen_leader = shared.driver.chosen_leader() == Some((leader, term));
            let _repeated_if_lost = shared.transport.send(leader, encode(shared.group, condition));
        }
        tokio::select! {
            biased;
            _ = conditions.changed() => {}
            _ = roles.changed() => {}
            () = sleep(INTERVAL) => {}
        }
    }
}

/// Tells `to`, the target of an explicit leadership transfer, to keep the leadership regardless of priorities. Call it
/// before the transfer: a later message would be lost if this member stops right afterwards.
pub(crate) fn announce_choice<SM: StateMachine, G: AppendGate>(requests: &PeerRequests<SM, G>, to: NodeId) {
    let shared = &requests.shared;
    if shared.driver.priorities_differ() {
        let mut condition = *shared.driver.condition().borrow();
        condition.has_chosen_leader = true;
        let _later_reports_repeat_it = shared.transport.send(to, encode(shared.group, condition));
    }
}

fn encode(group: GroupId, condition: MemberHealthReport) -> Bytes {
    let mut frame = PREFIX.to_vec();
    frame.put_u32_le(group.0);
    frame.put_u64_le(condition.applied.0);
    let flags = [
        (condition.is_log_full, LOG_FULL),
        (condition.is_obstructed, OBSTRUCTED),
        (condition.declines_leadership, DECLINES),
        (condition.has_chosen_leader, CHOSEN),
        (condition.priority != 0, HAS_PRIORITY),
    ];
    frame.put_u8(flags.into_iter().map(|(is_set, flag)| u8::from(is_set) * flag).sum());
    if condition.priority != 0 {
        frame.put_i32_le(condition.priority);
    }
    frame.into()
}

/// Decodes a health report. Returns `None` unless `frame` is a report about `group`.
pub(crate) fn decode(group: GroupId, frame: &[u8]) -> Option<MemberHealthReport> {
    let mut frame = frame.strip_prefix(PREFIX)?;
    frame.try_get_u32_le().ok().filter(|found| *found == group.0)?;
    let mut condition = MemberHealthReport::default();
    let applied = frame.try_get_u64_le().ok()?;
    let flags = frame.try_get_u8().ok()?;
    condition.applied = LogIndex(applied);
    condition.is_log_full = flags & LOG_FULL != 0;
    condition.is_obstructed = flags & OBSTRUCTED != 0;
    condition.declines_leadership = flags & DECLINES != 0;
    condition.has_chosen_leader = flags & CHOSEN != 0;
    if flags & HAS_PRIORITY != 0 {
        condition.priority = frame.try_get_i32_le().ok()?;
    }
    Some(condition)
}

const PREFIX: &[u8] = b"bP\x04";
const LOG_FULL: u8 = 1;
const OBSTRUCTED: u8 = 2;
const DECLINES: u8 = 4;
const CHOSEN: u8 = 8;
const HAS_PRIORITY: u8 = 16;

const INTERVAL: Duration = Duration::from_millis(500);

#[cfg(test)]
mod tests {
    use super::{GroupId, LogIndex, MemberHealthReport, decode, encode};

    #[test]
    fn a_report_has_a_fixed_format_that_later_releases_can_extend() {
        let mut condition = MemberHealthReport::default();
        (condition.applied, condition.is_obstructed) = (LogIndex(258), true);
        let frame = encode(GroupId(7), condition);
        assert_eq!(&frame[..], b"bP\x04\x07\0\0\0\x02\x01\0\0\0\0\0\0\x02");
        assert_eq!(decode(GroupId(7), &[&frame[..], b"later"].concat()), Some(condition));
        assert_eq!(decode(GroupId(8), &frame), None);
        assert!((0..frame.len()).all(|end| decode(GroupId(7), &frame[..end]).is_none()));
    }

    #[test]
    fn a_priority_follows_the_fields_of_the_first_format() {
        for (declines, has_chosen, flags) in [(false, false, 0x10), (true, false, 0x14), (false, true, 0x18)] {
            let mut condition = MemberHealthReport::default();
            condition.priority = -2;
            condition.declines_leadership = declines;
            condition.has_chosen_leader = has_chosen;
            let frame = encode(GroupId(7), condition);
            assert_eq!(frame, [&b"bP\x04\x07\0\0\0\0\0\0\0\0\0\0\0"[..], &[flags], b"\xfe\xff\xff\xff"].concat());
            assert_eq!(decode(GroupId(7), &[&frame[..], b"later"].concat()), Some(condition));
            assert!((0..frame.len()).all(|end| decode(GroupId(7), &frame[..end]).is_none()));
        }
    }
}
