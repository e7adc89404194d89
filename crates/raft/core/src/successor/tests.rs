use std::vec::Vec;

use blockraft_types::{Incarnation, LogIndex, Membership, NodeId};

use super::ranked;
use crate::status::{ProgressState, ProgressStatus};

const SILENCE_MAX: u32 = 15;

fn at(match_index: u64) -> ProgressStatus {
    ProgressStatus {
        state: ProgressState::Replicate,
        match_index: LogIndex(match_index),
        next_index: LogIndex(match_index + 1),
        inflight_messages: 0,
        inflight_bytes: 0,
        silent_ticks: 0,
        waiting_for: None,
    }
}

/// The successors among the members 2, 3 and so on, while member 5 is being removed.
fn order(followers: &[ProgressStatus], target: Option<u64>) -> Vec<u64> {
    let voters = |last| Membership::of_voters((1..=last).map(|id| (NodeId(id), Incarnation::from_bytes([1; 16]))));
    let membership = Membership { outgoing: voters(5).voters, ..voters(4) };
    let followers = (2..).map(NodeId).zip(followers.iter().copied());
    ranked(&membership, followers, target.map(NodeId), SILENCE_MAX).iter().map(|node| node.0).collect()
}

#[test]
pub(crate) fn a_live_voter_that_is_behind_is_preferred_to_a_silent_fenced_or_outgoing_one() {
    let silent = ProgressStatus { silent_ticks: SILENCE_MAX, ..at(9) };
    let fenced = ProgressStatus { state: ProgressState::Fenced, ..at(9) };
    assert_eq!(order(&[at(5), silent, fenced, at(9)], None), [2]);
}

#[test]
fn the_longest_log_comes_first_and_then_the_voter_that_is_ready_soonest() {
    assert_eq!(order(&[at(6), at(7), at(5)], Some(4)), [3, 2, 4]);
    let waiting = ProgressStatus { waiting_for: Some(LogIndex(6)), ..at(5) };
    let quiet = ProgressStatus { silent_ticks: SILENCE_MAX - 1, ..at(5) };
    assert_eq!(order(&[at(5), quiet, waiting], None), [2, 3, 4]);
    assert_eq!(order(&[at(5), quiet, waiting], Some(3)), [3, 2, 4]);
}
