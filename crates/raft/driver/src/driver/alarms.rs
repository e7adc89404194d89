//! Logs a replica's alarms as tracing events.

use tracing::{error, warn};

use crate::condition::MemberHealthReport;
use crate::effect::DriverAlarm;

pub(super) fn trace_alarm(alarm: &DriverAlarm, own: MemberHealthReport, strands_follower: bool) {
    match alarm {
        DriverAlarm::PersistStalled => warn!(target: TARGET, "stalled_persist"),
        DriverAlarm::ObstructedLeader { to } => {
            let reason = match own {
                _ if strands_follower => "the log has an unreadable entry that a follower needs",
                MemberHealthReport { is_log_full: true, .. } => "the log is full",
                MemberHealthReport { is_obstructed: true, .. } => "payloads or snapshots can't be stored",
                MemberHealthReport { .. } => "the state machine is behind",
            };
            warn!(target: TARGET, to = to.0, reason, "obstructed_leader_hands_over");
        }
        DriverAlarm::UnreadableRange { to, first, what } => {
            warn!(target: TARGET, peer = to.0, first = first.0, what, "unreadable_range");
        }
        DriverAlarm::UnreadableEntry { index, what } => {
            warn!(target: TARGET, index = index.0, what, "unreadable_entry");
        }
        DriverAlarm::ForeignBody { from, position } => error!(target: TARGET, peer = from.0, %position, "foreign_body"),
        DriverAlarm::UnstoredMembership { index } => {
            let remedy =
                "implement `StateMachine::stored_membership`, or the log can't be compacted safely from here on";
            warn!(target: TARGET, index = index.0, remedy, "unstored_membership");
        }
        DriverAlarm::LogKeptForMember { index } => {
            let remedy = "without snapshots the log grows until the lagging member returns or is removed";
            warn!(target: TARGET, index = index.0, remedy, "kept_log_for_member");
        }
        DriverAlarm::NoSnapshot => {
            let remedy = "this member can't catch up: remove it, or use a gate with snapshots";
            error!(target: TARGET, remedy, "lacked_snapshot");
        }
        DriverAlarm::LogFull { bytes, applied } => {
            let remedy = "speed up the state machine, fix its snapshots, free disk space, or raise the log's limit";
            warn!(target: TARGET, bytes, applied = applied.0, remedy, "log_full");
        }
        DriverAlarm::Core(alarm) => warn!(target: TARGET, ?alarm, "alarmed"),
    }
}

/// The tracing target of alarms. It is the same as for the loop's other events, because users' log filters refer to it.
const TARGET: &str = "blockraft_driver::driver";
