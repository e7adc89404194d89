//! Mutations must make the tests of the crate fail. Part of `cargo xtask ci --only mutations`.

use std::panic::catch_unwind;

use super::{defaults, steps};
use crate::mutations;

const NOTICED: [(&str, fn()); 12] = [
    ("ReplacedProposalsHoldBlocks", steps::a_proposal_that_is_replaced_within_one_turn_ends_its_lease),
    (
        "KnownByLastEntry",
        steps::another_entry_below_an_unchanged_last_position_is_taken_or_refused_and_no_reason_to_panic,
    ),
    ("CompactedTakenForNew", steps::an_append_that_begins_below_the_compacted_end_brings_its_new_entries),
    ("AnswersPileUp", steps::responses_that_wait_for_a_disk_that_hangs_are_bounded_and_the_newest_stay),
    ("UnsendableProposed", defaults::a_body_beyond_a_frame_is_refused_and_the_largest_one_is_committed),
    ("MembersCompactedAway", defaults::a_restart_after_a_compaction_keeps_the_members),
    ("OtherIncarnationHeard", defaults::a_wiped_member_makes_no_quorum),
    ("LaggardLeftWithoutSnapshot", defaults::the_log_is_kept_until_an_absent_member_has_caught_up),
    ("CompactedAtOnce", defaults::a_compaction_drops_a_few_megabytes_at_a_time),
    ("CommonStallDeposes", steps::a_leader_outlasts_a_short_stall_of_all_disks),
    ("IrreplaceableLeaderResigns", steps::a_leader_with_a_stalled_disk_stays_if_the_other_voters_are_no_quorum),
    ("LagOfEarlierTermCounts", steps::a_leader_hands_over_to_a_faster_voter_after_three_seconds_each_time),
];

#[test]
fn every_mutation_that_skips_a_duty_is_noticed() {
    for (mutation, test) in NOTICED {
        mutations::choose(Some(mutation));
        let ran = catch_unwind(test);
        mutations::choose(None);
        assert!(ran.is_err(), "nothing notices {mutation}");
    }
}
