//! Visits every state of the real [`BlockTracker`](crate::tracker::BlockTracker) within small bounds, and checks the
//! [rules](invariants::Rule) of the crate documentation in each. A failure prints a shortest trace.
//!
//! The [`model`] is everything around the tracker: the list, a store with a write cache, the log, the saved state and one
//! peer. It calls the tracker as the real owner and its callers do. Writes, removals, flushes, saves, reads, checks,
//! repairs and installs have separate [`steps`] for their beginning and their end, and any other step may come between them.
//! A power cut keeps, loses or tears each unflushed file, and the restart replays the log since the saved state.
//!
//! # Bounds
//!
//! There are at most two blocks, or two CIDs with one file. Each of the [`configurations`] allows a few kinds of commands
//! and faults, each once or twice, in every order. The work that the tracker asks for has no limit, and a due job may
//! start after any delay. One save, one repair batch and one read for the peer run at a time.
//!
//! The model leaves out volatile and unlabelled stores, the restore of a full snapshot, a volume that is unmounted
//! under a running member, holds, void adoptions, sets of several pages, the size limits, and time.

mod bounds;
mod configurations;
mod injected_bugs;
mod invariants;
mod member;
mod model;
mod owner;
mod repair;
mod search;
mod steps;
mod store;
mod work;

use blockraft_test_inputs::sized;

use self::bounds::Bounds;
use self::configurations::Size;
use self::invariants::{Rule, Situation};
use self::search::explore;

#[test]
fn two_blocks_in_a_table_outlast_a_power_cut() {
    let size = sized(Size::Small, Size::Full);
    check(
        configurations::two_blocks_in_a_table(size),
        &[Situation::FileTorn, Situation::FileDeleted, Situation::ListedDuringRemoval],
    );
}

#[test]
fn two_blocks_in_memory_outlast_a_power_cut() {
    let size = sized(Size::Small, Size::Full);
    check(configurations::two_blocks_in_memory(size), &[Situation::FileTorn]);
}

#[test]
fn a_shared_file_stays_while_either_cid_is_listed() {
    let size = sized(Size::Small, Size::Full);
    check(
        configurations::shared_file(size),
        &[Situation::FileKeptForAlias, Situation::FileTorn, Situation::FileDeleted],
    );
    check(configurations::adoption_of_a_shared_file(size), &[Situation::FileKeptForAlias]);
}

#[test]
fn a_failed_write_or_flush_loses_no_block() {
    let size = sized(Size::Small, Size::Full);
    check(configurations::failing_store(size), &[Situation::WriteFailed, Situation::FlushFailed]);
}

#[test]
fn blocks_that_wait_for_space_are_saved() {
    let size = sized(Size::Small, Size::Full);
    check(configurations::full_store(size), &[Situation::PendingBlockLoaded]);
}

#[test]
fn only_a_lack_of_space_lets_a_delete_skip_its_save() {
    let size = sized(Size::Small, Size::Full);
    check(configurations::failing_saves(size), &[Situation::FileDeletedWithoutSave]);
}

#[test]
fn a_damaged_file_is_repaired_across_restarts() {
    let size = sized(Size::Small, Size::Full);
    let situations = [Situation::CheckFoundAbsentFile, Situation::FetchPostponed, Situation::FileTorn];
    check(configurations::damage_and_restarts(size), &situations);
    check(configurations::damaged_shared_file(size), &situations);
}

#[test]
fn a_repair_undoes_no_delete() {
    let size = sized(Size::Small, Size::Full);
    check(configurations::damage_and_deletes(size), &[Situation::DeletedDuringFetch]);
}

#[test]
fn a_block_is_lost_only_if_every_member_denies_it() {
    let size = sized(Size::Small, Size::Full);
    check(configurations::denials(size), &[Situation::BlockDenied, Situation::BlockLost, Situation::DenialOutdated]);
    check(configurations::denials_without_the_volume(size), &[Situation::DenialUnconfirmed]);
}

#[test]
fn an_earlier_delete_erases_no_adopted_file() {
    let size = sized(Size::Small, Size::Full);
    check(configurations::adoption_after_a_delete(size), &[Situation::ListedDuringRemoval, Situation::ReadRepeated]);
}

#[test]
fn a_received_list_keeps_the_copies_of_the_replaced_log() {
    let size = sized(Size::Small, Size::Full);
    let situations = [Situation::PutSalvaged, Situation::InstallRepeated, Situation::FileTorn, Situation::FileDeleted];
    check(configurations::install_in_a_table(size), &situations);
    check(configurations::install_in_memory(size), &situations);
    check(configurations::install_with_a_shared_file(size), &situations);
}

#[test]
fn a_full_snapshot_keeps_its_files() {
    let size = sized(Size::Small, Size::Full);
    check(configurations::full_snapshot(size), &[Situation::FileKeptForSnapshot, Situation::FileDeleted]);
}

#[test]
fn an_untracked_file_is_deleted_only_with_consent() {
    let situations = [Situation::RemovalRefused, Situation::UntrackedFileDeleted];
    check(configurations::untracked_file(), &situations);
    check(configurations::unfinished_adoption(), &situations);
}

#[test]
fn a_joining_member_keeps_its_files() {
    let size = sized(Size::Small, Size::Full);
    check(configurations::joining(size), &[Situation::FileKeptWhileJoining]);
}

#[test]
fn an_unmounted_volume_loses_no_put_and_misses_no_delete() {
    let size = sized(Size::Small, Size::Full);
    let situations = [Situation::MountPointClaimed, Situation::ReturnedVolumeClaimed];
    check(configurations::deletes_without_the_volume(size), &situations);
    check(configurations::puts_without_the_volume(size), &situations);
    check(configurations::puts_without_the_volume_beside_a_peer(size), &situations);
}

#[test]
fn the_exploration_notices_a_store_that_ignores_flushes() {
    assert_breaks(
        Bounds { ignores_flushes: true, ..configurations::two_blocks_in_a_table(Size::Small) },
        Rule::NoCopyIsGivenUp,
    );
}

#[test]
fn a_read_that_a_put_overtakes_denies_nothing() {
    check(configurations::put_during_a_read(), &[]);
}

#[test]
fn a_received_list_revives_no_torn_file() {
    check(configurations::install_after_a_delete(), &[Situation::FileTorn, Situation::InstallRepeated]);
    check(configurations::install_after_a_refused_save(), &[Situation::FileDeletedWithoutSave, Situation::FileTorn]);
}

#[test]
fn a_fetch_rewrites_no_file_that_another_cid_has_stored() {
    check(configurations::fetch_of_a_shared_file(), &[]);
}

#[track_caller]
fn check(bounds: Bounds, situations: &[Situation]) {
    let census = match explore(bounds) {
        Ok(census) => census,
        Err(counterexample) => panic!("{counterexample}"),
    };
    println!("{} states", census.states);
    let unreached = Vec::from_iter(situations.iter().filter(|situation| !census.has_reached(**situation)));
    assert!(unreached.is_empty(), "the bounds are too narrow to reach {unreached:?}");
}

#[track_caller]
fn assert_breaks(bounds: Bounds, rule: Rule) {
    let Err(counterexample) = explore(bounds) else { panic!("nothing breaks the rule {rule:?}") };
    println!("{counterexample}");
    assert_eq!(counterexample.rule, rule);
}
