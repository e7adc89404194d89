//! Each mutation of the rules for overload and slow members must make a test fail.

use std::panic::catch_unwind;

use crate::log_limit;
use crate::tests::{app_faults, overload};

const CAUGHT_BY: &[(&str, fn())] = &[
    ("SlowLeaderStays", app_faults::a_leader_that_applies_nothing_hands_over_to_a_voter_that_does),
    ("PauseDeposesLeader", app_faults::a_pause_of_the_leader_that_is_shorter_than_the_request_timeout_cancels_no_task),
    ("ReadDeposesLeader", app_faults::a_long_read_at_the_leader_holds_up_no_follower_and_keeps_the_leadership),
    ("ReadCountsAsLag", app_faults::a_long_read_at_the_leader_holds_up_no_follower_and_keeps_the_leadership),
    ("ForwardWaitsForApply", app_faults::a_long_read_at_the_leader_holds_up_no_follower_and_keeps_the_leadership),
    ("TransferToHangingMember", app_faults::no_member_transfers_the_leadership_to_one_that_hangs),
    ("TransferToUnfitMember", app_faults::no_member_transfers_the_leadership_to_one_whose_log_is_full),
    ("LogIgnoresVolume", log_limit::tests::a_small_volume_lowers_the_limit_whatever_the_snapshots_need),
    ("SnapshotOutlastsShutdown", app_faults::a_snapshot_that_a_shutdown_cancels_leaves_the_stored_one),
    ("FullLeaderStays", app_faults::a_leader_whose_snapshots_fail_hands_over_when_its_log_is_full),
    ("FullVoterTakesOver", app_faults::when_all_logs_are_full_writes_are_refused_and_leadership_stays),
    ("StuckVoterTakesOver", app_faults::a_stopping_leader_avoids_a_voter_that_applies_nothing),
    ("LeaderWithoutSnapshotsStays", app_faults::a_leader_that_writes_no_snapshot_for_a_new_member_hands_over),
    ("LeaderLogUnlimited", app_faults::the_log_of_a_stuck_member_keeps_its_limit_while_the_others_serve),
    ("FollowerLogUnlimited", app_faults::the_log_of_a_stuck_member_keeps_its_limit_while_the_others_serve),
    ("QuorumLogFilled", app_faults::a_stuck_voter_of_two_stops_the_writes_but_not_its_removal),
    ("LogSizeForgotten", app_faults::a_restart_remembers_the_size_of_the_log),
    ("NoLogSpaceForTransfer", app_faults::a_large_state_catches_up_although_more_than_the_limit_is_written_meanwhile),
    ("TransferHoldsFullLog", app_faults::a_transfer_that_never_ends_is_given_up_before_writes_wait),
    ("AbandonedBatchFreesItsPlace", overload::a_batch_keeps_its_slot_until_its_outcome_is_known),
];

#[test]
fn each_mutation_of_a_rule_under_strain_is_caught() {
    for &(mutation, test) in CAUGHT_BY {
        crate::mutations::choose(Some(mutation));
        blockraft_driver::mutations::choose(Some(mutation));
        assert!(catch_unwind(test).is_err(), "nothing catches {mutation}");
    }
}
