//! Each mutation of the admission rule must make a test fail.

use std::panic::catch_unwind;

use crate::admission::{self, cost};
use crate::tests::{commands, overload, service};

const CAUGHT_BY: &[(&str, fn())] = &[
    ("OverloadRefusedLate", overload::the_excess_is_refused_early_and_the_rest_succeeds),
    ("CostlyKindAdmittedAsCheap", overload::a_burst_of_costly_commands_after_cheap_ones_causes_no_outage),
    ("KindsNotToldApart", overload::a_burst_of_costly_commands_after_cheap_ones_causes_no_outage),
    ("OversizedCommandCopied", commands::an_oversized_command_is_refused_without_a_copy),
    ("LateCommandSent", overload::a_burst_is_applied_in_batches_that_meet_the_deadline),
    ("BatchIgnoresApplyTime", overload::a_burst_is_applied_in_batches_that_meet_the_deadline),
    ("BatchesShrinkToOneCommand", admission::tests::batches_grow_whatever_the_fixed_cost_of_an_apply),
    ("FixedCostNeverProbed", admission::tests::batches_grow_whatever_the_fixed_cost_of_an_apply),
    ("WorkTakenForFixedCost", cost::tests::only_applies_of_different_sizes_reveal_a_fixed_cost),
    ("ReadTakenForWork", cost::tests::one_slow_apply_counts_little_and_a_second_in_full),
    ("MeasurementsNeverExpire", cost::tests::measurements_expire),
    ("WindowForEachMember", admission::tests::the_windows_of_all_members_add_up_to_half_the_timeout),
    ("WindowKeptForIdleMembers", service::a_distant_writer_can_use_the_whole_capacity),
    ("SlowMajorityIgnored", service::a_slower_majority_sets_the_pace),
    ("SilentVoterHoldsWindow", admission::tests::only_a_majority_that_keeps_reporting_holds_the_window),
    ("SlowMemberSends", service::a_slow_member_refuses_the_calls_that_it_would_serve_too_late),
    ("BacklogIgnoresSlowness", admission::tests::a_slower_member_stops_sending_at_a_younger_backlog),
    ("CommitsAppliedOneByOne", service::a_slower_member_shares_its_fixed_cost_among_commits),
    ("WholeBacklogJoined", admission::tests::joined_commits_take_a_quarter_of_the_timeout),
    ("TwoBatchesForNoDistance", service::a_nearby_writer_pays_a_high_fixed_cost_once_per_window),
    ("TransitCountsAsBacklog", service::a_distant_fast_writer_keeps_a_slower_majority_busy),
    ("FirstBatchFillsWindow", service::a_distant_fast_writer_keeps_a_slower_majority_busy),
    ("PauseTakenForLatency", admission::tests::one_slow_batch_of_a_single_writer_refuses_nothing),
    ("RefusedBatchFloodsLeader", overload::a_follower_backs_off_while_the_log_of_the_leader_is_full),
    ("BatchesStartTogether", admission::tests::a_long_batch_delays_the_next_until_a_sample),
    ("TwoBatchesForAnyDistance", admission::tests::only_a_distant_member_starts_a_third_batch),
];

#[test]
fn each_mutation_of_the_admission_rule_is_caught() {
    for &(mutation, test) in CAUGHT_BY {
        crate::mutations::choose(Some(mutation));
        assert!(catch_unwind(test).is_err(), "nothing catches {mutation}");
    }
}
