//! Each bug of `tests/mutations/raft-blocks.toml` fails a test that passes without it.

use std::panic::catch_unwind;

use crate::mutations;
use crate::tests::{
    adoptions, calls, catch_ups, cids, costs, decoding, faults, flushes, full_stores, hanging_stores, holders, lists,
    multihashes, own_state, ownership, read_errors, removals, repairs, restarts, returning_volumes, used_stores,
    wrappers,
};

#[test]
fn each_injected_bug_of_a_replicated_block_store_fails_a_test() {
    let cases: &[(&str, fn())] = &[
        ("GrowthAdmittedOnFullVolume", super::full_volumes::one_full_voter_stops_growth_everywhere_but_no_removal),
        ("FullVolumeOfPeerIgnored", super::full_volumes::one_full_voter_stops_growth_everywhere_but_no_removal),
        ("RemovalRefusedOnFullVolume", super::full_volumes::one_full_voter_stops_growth_everywhere_but_no_removal),
        ("LargeSaveInOneBatch", super::full_volumes::a_save_on_a_full_volume_takes_small_steps_and_survives_any_crash),
        (
            "JournalUnfinishedAtStart",
            super::full_volumes::a_save_on_a_full_volume_takes_small_steps_and_survives_any_crash,
        ),
        ("ClosedListReadsAsEmpty", super::scans::every_reader_of_a_closed_list_fails),
        ("ScanRereadsRemovedRows", super::scans::draining_queues_reads_a_few_rows_for_each_key),
        ("GapHidesInsertedRow", super::scans::scans_are_those_of_a_plain_map_whatever_was_removed),
        ("PageWithoutByteLimit", super::scans::a_page_of_large_values_is_short),
        ("LocalSnapshotWithoutFlush", restarts::a_power_cut_of_the_only_member_loses_no_put),
        ("RejectedBlockProposed", calls::a_block_that_the_store_rejects_is_neither_put_nor_adopted),
        ("RejectedBlockAdopted", calls::a_block_that_the_store_rejects_is_neither_put_nor_adopted),
        ("TornPutKept", restarts::a_power_cut_of_the_only_member_loses_no_put),
        ("FailedStoreFlushRetried", restarts::a_failed_flush_is_never_retried_and_the_log_is_kept),
        ("DeleteReleasesLogicHold", super::holds::neither_caller_deletes_the_block_of_the_other_under_any_cid),
        ("LogicReleasesBlockNodeHold", super::holds::neither_caller_deletes_the_block_of_the_other_under_any_cid),
        ("DeleteReleasesLogicHold", faults::no_fault_leaves_a_name_without_its_blocks),
        ("LogicReleasesBlockNodeHold", faults::no_fault_leaves_a_name_without_its_blocks),
        ("EarlierStateHoldsNothing", super::holds::both_callers_hold_the_blocks_of_an_earlier_state),
        ("HoldsNotInSnapshot", super::holds::holds_follow_a_model_through_snapshots_and_restarts),
        ("HoldsNotFrozen", super::holds::holds_follow_a_model_through_snapshots_and_restarts),
        ("HoldsNotLoaded", super::holds::holds_follow_a_model_through_snapshots_and_restarts),
        ("AdoptedOnlyAsRaw", super::adopted_cids::every_cid_finds_and_deletes_an_adopted_file),
        ("DeleteReleasesOtherCid", super::adopted_cids::a_delete_leaves_the_block_that_was_put_under_another_cid),
        ("AdoptionSkipsBlockOfLogic", super::adopted_cids::an_adopted_file_outlasts_the_hold_of_the_logic),
        ("StoreUncheckedAtStart", repairs::an_emptied_or_rolled_back_store_is_refilled_without_a_read),
        ("RepairUnverified", repairs::wrong_bytes_from_a_peer_are_dropped_and_the_repair_is_retried),
        ("RepairUnflushed", repairs::a_damaged_block_is_served_and_repaired_durably),
        ("StoreFlushedOnlyForSnapshots", costs::a_durable_store_is_flushed_after_every_8_mib),
        ("RepairUndoesDelete", repairs::a_repair_does_not_bring_back_a_block_that_was_deleted_meanwhile),
        ("CidBlockStoredUnverified", cids::wrong_bytes_are_never_proposed_or_stored),
        ("CidCommandEncodedUnverified", cids::wrong_bytes_are_never_proposed_or_stored),
        ("StoredBytesServedUnverified", cids::a_damaged_copy_is_never_served_and_a_put_replaces_it),
        ("TornPutKept", cids::a_damaged_copy_is_never_served_and_a_put_replaces_it),
        ("DurableMemberBecomesVolatile", restarts::a_volatile_member_can_become_durable_but_not_the_reverse),
        ("SnapshotHoldsNoBlocks", cids::a_snapshot_holds_deleted_blocks_until_it_is_written),
        ("PostponedDeleteUndoesPut", cids::a_snapshot_holds_deleted_blocks_until_it_is_written),
        ("IncompleteLearnerPromoted", holders::a_learner_votes_only_once_it_has_all_blocks),
        ("LastHolderDemoted", holders::no_call_takes_the_last_copy_out_of_the_voters),
        ("LastHolderRemoved", holders::no_call_takes_the_last_copy_out_of_the_voters),
        ("LearnerWithLastCopyRemoved", holders::a_learner_with_the_last_copy_is_not_removed),
        ("ReportOfEarlierProcessCounted", holders::a_report_from_before_a_restart_does_not_count),
        ("ReportForEarlierCallCounted", holders::a_report_for_an_earlier_call_does_not_count),
        ("VoterChangeNotTiedToCheck", holders::concurrent_removals_leave_a_copy),
        ("LogNotSalvaged", catch_ups::a_member_keeps_the_blocks_of_the_log_that_a_list_replaces),
        ("SalvageUnflushed", flushes::salvaged_blocks_survive_a_power_cut),
        ("SalvageLeavesDeletedBlocks", catch_ups::a_member_keeps_the_blocks_of_the_log_that_a_list_replaces),
        (
            "SalvageIgnoresSharedCopy",
            multihashes::a_replaced_log_repairs_the_shared_copy_that_the_put_of_a_deleted_cid_has_torn,
        ),
        ("EarlyFetchStored", flushes::a_block_is_not_stored_before_the_check_after_a_start_has_ended),
        ("ReceivedListTrusted", catch_ups::a_seeded_member_verifies_its_copy_and_fetches_the_rest),
        ("OwnCopyUnverified", catch_ups::a_seeded_member_verifies_its_copy_and_fetches_the_rest),
        ("MissingSetNotInSnapshot", flushes::a_restart_does_not_trust_the_copy_of_a_missing_block),
        ("MissingSetNotInTable", flushes::a_restart_does_not_trust_the_copy_of_a_missing_block),
        ("FetchedBlockCountedUnflushed", flushes::a_fetched_block_is_missing_until_it_is_flushed),
        ("FetchRewritesIntactFile", flushes::a_fetch_leaves_a_file_alone_that_has_become_intact),
        ("TableWrittenWithoutStoreFlush", lists::the_table_is_never_ahead_of_the_store),
        ("TableWrittenBeforeStoreFlush", flushes::the_table_is_not_written_if_the_flush_of_the_store_fails),
        ("FullStoreAdmitsPuts", full_stores::one_full_voter_stops_puts_at_all_members_until_it_has_space_or_is_down),
        ("ReadErrorDeniesBlock", holders::a_read_error_does_not_make_a_block_lost),
        ("ReadErrorDeletesCopy", read_errors::a_repair_deletes_no_copy_that_it_cannot_read),
        ("UnreadableCopyCounted", read_errors::a_copy_that_stays_unreadable_is_not_counted_as_repaired),
        ("LostWithoutAllDenials", holders::a_block_is_not_lost_while_a_member_that_may_have_it_is_down),
        ("SharedCopyDeleted", multihashes::the_copy_stays_until_its_last_cid_is_deleted_also_after_a_restart),
        ("AdoptionReturnsEarly", adoptions::an_adoption_returns_once_a_majority_has_the_blocks),
        (
            "LostBlockNeverRechecked",
            holders::a_block_that_was_lost_is_fetched_before_the_member_that_found_it_is_removed,
        ),
        ("RefillStartsUnsaved", holders::a_copy_that_a_power_cut_tears_during_a_refill_does_not_count),
        ("DecodedPutUnverified", decoding::commands_that_are_decoded_together_keep_their_order_and_have_no_wrong_block),
        ("FailedListReadServed", lists::a_failed_read_of_the_list_stops_the_member_instead_of_hiding_a_block),
        ("IncompleteBackupReplacesFile", catch_ups::a_lost_block_is_listed_and_stops_no_catch_up_comparison_or_backup),
        ("RepairerNotForwarded", wrappers::a_wrapper_that_forwards_only_the_repairer_is_repaired),
        ("FileDeletedBeforeSave", removals::a_file_stays_until_no_saved_state_lists_it),
        ("FileDeletedBeforeCatchUp", adoptions::a_restart_does_not_repeat_an_earlier_delete_of_an_adopted_block),
        ("HeldAliasDropped", multihashes::a_held_block_that_has_displaced_a_shared_copy_outlasts_the_delete_of_its_cid),
        ("HeldBlocksNotInSnapshot", full_stores::puts_that_wait_for_space_neither_fill_the_log_nor_stop_deletes),
        ("HeldBlocksNotInTable", full_stores::puts_that_wait_for_space_neither_fill_the_log_nor_stop_deletes),
        (
            "OldSnapshotDroppedAtInstall",
            full_stores::a_power_cut_during_an_install_spares_the_blocks_that_only_the_old_snapshot_has,
        ),
        ("QueuedPutsNotRefused", full_stores::puts_that_wait_for_space_neither_fill_the_log_nor_stop_deletes),
        ("StoreWithoutItsLabelRecognised", ownership::a_put_that_only_the_log_has_is_not_hidden_in_a_mount_point),
        (
            "StoreWithoutItsBlocksRecognised",
            ownership::an_empty_mount_point_is_noticed_although_the_saved_state_expects_no_file,
        ),
        (
            "UnrecognisedStoreDeniesBlocks",
            ownership::an_empty_mount_point_stops_puts_backups_and_membership_changes_until_the_volume_is_back,
        ),
        ("UnrecognisedStoreTakesHeldBlocks", ownership::a_put_that_only_the_log_has_is_not_hidden_in_a_mount_point),
        ("UnrecognisedCopiesUnverified", ownership::the_copies_in_the_store_of_another_member_are_verified),
        ("ReturningVolumeMissesDeletes", returning_volumes::a_returning_volume_gets_the_deletes_that_it_has_missed),
        ("ForeignLabelAccepted", ownership::a_member_refuses_its_store_after_another_group_has_taken_it_over),
        ("LabelNotReadBeforeDenial", ownership::a_volume_that_vanishes_under_a_running_member_loses_no_block),
        (
            "PutsAdmittedWithoutVolume",
            ownership::an_empty_mount_point_stops_puts_backups_and_membership_changes_until_the_volume_is_back,
        ),
        ("BootstrapBesideLabel", used_stores::empty_directories_bootstrap_no_group_beside_labelled_stores),
        ("JoinRecordedBeforeStoreCheck", used_stores::a_new_member_takes_a_copy_of_its_own_groups_store_but_no_other),
        ("ForgottenTakeOverRepeats", used_stores::a_forgotten_take_over_option_takes_no_store_again),
        ("UnlistedFilesAreGarbage", used_stores::files_from_before_the_first_start_stay_until_they_are_given_up),
        ("ConsentOutlastsStore", used_stores::the_files_of_a_replaced_store_stay_until_they_are_given_up),
        ("JoinErasesBroughtFiles", removals::a_join_erases_no_block_that_the_member_has_brought),
        ("AdoptionIgnoresDeletedFiles", removals::an_adoption_skips_the_files_of_deleted_blocks_and_of_other_cids),
        ("AdoptionIgnoresMark", removals::a_delete_since_its_mark_makes_an_adoption_void_also_behind_a_snapshot),
        ("UntrackedDeletedDuringAdoption", removals::untracked_blocks_stay_until_an_interrupted_adoption_is_finished),
        (
            "HangingReadWithoutDeadline",
            hanging_stores::a_read_that_the_store_does_not_serve_goes_to_a_peer_or_fails_in_time,
        ),
        ("FrozenViewSeesLaterEntries", own_state::the_entries_behave_like_a_sorted_map),
        ("RestoreKeepsOldEntries", own_state::the_entries_behave_like_a_sorted_map),
        ("AttachedBlocksOverlooked", own_state::a_member_keeps_the_attached_blocks_of_the_log_that_a_list_replaces),
        ("AttachedBlocksOverlooked", own_state::request_ids_backups_and_full_stores_work_with_a_state),
        ("DryRunReleasesOtherHold", crate::state::dry_run::tests::holds_and_deletes_reply_as_in_the_real_run),
        ("HoldsDependOnWrapper", wrappers::members_record_holds_whatever_their_wrappers_forward),
        (
            "SalvageErasesUntrackedFile",
            used_stores::an_uncommitted_put_in_a_replaced_log_erases_no_file_until_it_is_given_up,
        ),
        ("StatefulWrapperForwardsDatabase", wrappers::only_a_wrapper_without_state_may_forward_the_database),
    ];
    let is_missed = |(bug, test): &&(&str, fn())| {
        choose(None);
        test();
        choose(Some(bug));
        catch_unwind(test).is_ok()
    };
    assert_eq!(Vec::from_iter(cases.iter().filter(is_missed).map(|(bug, _)| *bug)), [""; 0]);
}

/// At least one bug for each rule in the crate documentation.
#[test]
fn the_simulation_catches_a_bug_against_each_rule_within_200_seeds() {
    let bugs = [
        // The six invariants, in their order.
        "AdoptionReturnsEarly",
        "LocalSnapshotWithoutFlush",
        "TornPutKept",
        "FailedStoreFlushRetried",
        "HeldBlocksNotInSnapshot",
        "OwnCopyUnverified",
        "IncompleteLearnerPromoted",
        "LastHolderRemoved",
        "UnrecognisedStoreDeniesBlocks",
        "AdoptionIgnoresDeletedFiles",
        // When a file is deleted.
        "FileDeletedBeforeSave",
        "SharedCopyDeleted",
        "ReadErrorDeletesCopy",
        "UntrackedDeletedDuringAdoption",
        // Which store is trusted.
        "StoreUncheckedAtStart",
        "StoreWithoutItsLabelRecognised",
        "StoreWithoutItsBlocksRecognised",
        "ForeignLabelAccepted",
        "UnrecognisedCopiesUnverified",
        // What a joining member keeps.
        "JoinErasesBroughtFiles",
        // How long a read may take.
        "HangingReadWithoutDeadline",
    ];
    assert_caught_within_200_seeds(&bugs, faults::run);
}

#[test]
fn the_simulation_with_a_logic_catches_lost_holds_and_wrong_refusals_within_200_seeds() {
    let bugs = ["HoldsNotInSnapshot", "HoldsNotLoaded", "GrowthAdmittedOnFullVolume", "RemovalRefusedOnFullVolume"];
    assert_caught_within_200_seeds(&bugs, faults::run_with_names::<true>);
}

fn assert_caught_within_200_seeds(bugs: &[&str], run: fn(u64)) {
    let fails = |seed: &u64| catch_unwind(|| run(*seed)).is_err();
    for bug in bugs {
        choose(Some(bug));
        let seed = (0..200).find(fails).unwrap_or_else(|| panic!("no seed catches {bug}"));
        choose(None);
        assert!(!fails(&seed), "seed {seed} also fails without {bug}");
        println!("seed {seed} is the first to catch {bug}");
    }
}

fn choose(bug: Option<&str>) {
    mutations::choose(bug);
    blockraft_raft::mutations::choose(bug);
}
