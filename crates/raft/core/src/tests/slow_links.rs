//! Reports of large messages in transit postpone timeouts, and do nothing else.

use blockraft_types::{LogIndex, Message, Role, Term};

use super::solo::{OTHER, PEER, Solo, heartbeat, heartbeat_reply};
use crate::{ConsensusAlarm, MessageTransitProgress};

#[test]
fn only_an_append_of_the_current_term_keeps_a_follower_from_campaigning() {
    for (term, transit, role) in [
        (2, MessageTransitProgress::AppendArriving, Role::Follower),
        (1, MessageTransitProgress::AppendArriving, Role::PreCandidate),
        (2, MessageTransitProgress::RequestArriving, Role::PreCandidate),
        (2, MessageTransitProgress::Confirmed, Role::PreCandidate),
    ] {
        let mut solo = Solo::new(2, &[]);
        solo.hear(PEER, heartbeat(2, 1, 0));
        for _ in 0..100 {
            solo.raft.in_transit(PEER, Term(term), transit);
            solo.tick(1);
        }
        assert_eq!(solo.raft.role(), role, "{transit:?} in term {term}");
    }
}

#[test]
fn a_leader_waits_for_a_slow_append_and_does_not_repeat_it_when_queued_heartbeats_get_responses() {
    let mut solo = leader_after_slow_append();
    (1..=ROUNDS).for_each(|round| solo.hear(PEER, heartbeat_reply(2, round, 0)));
    assert_eq!((solo.raft.role(), solo.raft.commit_index()), (Role::Leader, LogIndex::ZERO));
    assert_eq!(solo.alarms, []);
    assert!(!solo.take_said().iter().any(|(_, message)| matches!(message, Message::AppendEntries(_))));
}

#[test]
fn a_commit_stall_is_still_detected_after_a_slow_append() {
    for replying in [PEER, OTHER] {
        let mut solo = leader_after_slow_append();
        for round in ROUNDS..4 * ROUNDS {
            solo.hear(replying, heartbeat_reply(2, round, 0));
            solo.tick(5);
        }
        assert!(solo.alarms.iter().any(|alarm| matches!(alarm, ConsensusAlarm::CommitStalled { .. })), "{replying}");
    }
}

fn leader_after_slow_append() -> Solo {
    let mut solo = Solo::new(1, &[]);
    solo.lead();
    for _ in 0..ROUNDS {
        solo.raft.in_transit(PEER, Term(2), MessageTransitProgress::Confirmed);
        solo.tick(5);
    }
    solo
}

/// Heartbeat rounds that together take longer than the commit stall timeout.
const ROUNDS: u64 = 100;
