//! Each bug of `tests/mistakes/raft-blocks.toml` fails a test that passes without it.

use std::collections::BTreeSet;
use std::panic::catch_unwind;

use crate::planted;
use crate::tests::{cids, costs, faults, repairs, restarts};

#[test]
fn each_injected_bug_of_a_replicated_block_store_fails_a_test() {
    let simulation: fn() = faults::no_fault_loses_an_acknowledged_put_or_leaves_a_store_incomplete;
    let cases: &[(&str, fn())] = &[
        ("LocalSnapshotWithoutFlush", restarts::a_power_cut_of_the_only_member_loses_no_put),
        ("LocalSnapshotWithoutFlush", simulation),
        ("TornPutKept", restarts::a_power_cut_of_the_only_member_loses_no_put),
        ("TornPutKept", simulation),
        ("FailedStoreFlushRetried", restarts::a_failed_flush_is_never_retried_and_the_log_is_kept),
        ("StoreUncheckedAtStart", repairs::an_emptied_or_rolled_back_store_is_refilled_without_a_read),
        ("StoreUncheckedAtStart", simulation),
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
    ];
    assert_eq!(BTreeSet::from_iter(cases.iter().map(|(bug, _)| bug)), BTreeSet::from_iter(planted::ALL));
    let is_missed = |(bug, test): &&(&str, fn())| {
        planted::choose(None);
        test();
        planted::choose(Some(bug));
        catch_unwind(test).is_ok()
    };
    assert_eq!(Vec::from_iter(cases.iter().filter(is_missed).map(|(bug, _)| *bug)), [""; 0]);
}
