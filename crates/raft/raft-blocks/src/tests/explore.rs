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
//!
//! The rules have an exception for each of the [`known_bugs`].

mod bounds;
mod configurations;
mod injected_bugs;
mod invariants;
mod known_bugs;
mod member;
mod model;
mod owner;
mod repair;
mod search;
mod steps;
mod store;
mod work;

use self::bounds::{Bounds, Budget};
use self::invariants::{Rule, Situation};
use self::known_bugs::KnownBug;
use self::search::explore;
use self::store::BlockSet;

#[test]
fn two_blocks_in_a_table_outlast_a_power_cut() {
    check(
        configurations::two_blocks_in_a_table(),
        &[Situation::FileTorn, Situation::FileDeleted, Situation::ListedDuringRemoval],
    );
}

#[test]
fn two_blocks_in_memory_outlast_a_power_cut() {
    check(configurations::two_blocks_in_memory(), &[Situation::FileTorn]);
}

#[test]
fn a_shared_file_stays_while_either_cid_is_listed() {
    check(configurations::shared_file(), &[Situation::FileKeptForAlias, Situation::FileTorn, Situation::FileDeleted]);
    check(configurations::adoption_of_a_shared_file(), &[Situation::FileKeptForAlias]);
}

#[test]
fn a_failed_write_or_flush_loses_no_block() {
    check(configurations::failing_store(), &[Situation::WriteFailed, Situation::FlushFailed]);
}

#[test]
fn blocks_that_wait_for_space_are_saved() {
    check(configurations::full_store(), &[Situation::PendingBlockLoaded]);
}

#[test]
fn only_a_lack_of_space_lets_a_delete_skip_its_save() {
    check(configurations::failing_saves(), &[Situation::FileDeletedWithoutSave]);
}

#[test]
fn a_damaged_file_is_repaired_across_restarts() {
    let situations = [Situation::CheckFoundAbsentFile, Situation::FetchPostponed, Situation::FileTorn];
    check(configurations::damage_and_restarts(), &situations);
    check(configurations::damaged_shared_file(), &situations);
}

#[test]
fn a_repair_undoes_no_delete() {
    check(configurations::damage_and_deletes(), &[Situation::DeletedDuringFetch]);
}

#[test]
fn a_block_is_lost_only_if_every_member_denies_it() {
    check(configurations::denials(), &[Situation::BlockDenied, Situation::BlockLost, Situation::DenialOutdated]);
    check(configurations::denials_without_the_volume(), &[Situation::DenialUnconfirmed]);
}

#[test]
fn an_earlier_delete_erases_no_adopted_file() {
    check(configurations::adoption_after_a_delete(), &[Situation::ListedDuringRemoval, Situation::ReadRepeated]);
}

#[test]
fn a_received_list_keeps_the_copies_of_the_replaced_log() {
    let situations = [Situation::PutSalvaged, Situation::InstallRepeated, Situation::FileTorn, Situation::FileDeleted];
    check(configurations::install_in_a_table(), &situations);
    check(configurations::install_in_memory(), &situations);
    check(configurations::install_with_a_shared_file(), &situations);
}

#[test]
fn a_full_snapshot_keeps_its_files() {
    check(configurations::full_snapshot(), &[Situation::FileKeptForSnapshot, Situation::FileDeleted]);
}

#[test]
fn an_untracked_file_is_deleted_only_with_consent() {
    let situations = [Situation::RemovalRefused, Situation::UntrackedFileDeleted];
    check(configurations::untracked_file(), &situations);
    check(configurations::unfinished_adoption(), &situations);
}

#[test]
fn a_joining_member_keeps_its_files() {
    check(configurations::joining(), &[Situation::FileKeptWhileJoining]);
}

#[test]
fn an_unmounted_volume_loses_no_put_and_misses_no_delete() {
    let situations = [Situation::MountPointClaimed, Situation::ReturnedVolumeClaimed];
    check(configurations::deletes_without_the_volume(), &situations);
    check(configurations::puts_without_the_volume(), &situations);
    check(configurations::puts_without_the_volume_beside_a_peer(), &situations);
}

#[test]
fn the_exploration_notices_a_store_that_ignores_flushes() {
    assert_breaks(Bounds { ignores_flushes: true, ..configurations::two_blocks_in_a_table() }, Rule::NoCopyIsGivenUp);
}

#[test]
fn each_known_bug_breaks_a_rule_without_its_exception() {
    let show = |bug, budget, bounds, rule| assert_breaks(Bounds { shown_bug: Some(bug), budget, ..bounds }, rule);

    let budget = Budget { puts: 1, reads: 1, ..Budget::NONE };
    show(KnownBug::OutdatedReadDenies, budget, Bounds::QUIET, Rule::DenialIsTrue);

    let budget = Budget { puts: 1, deletes: 1, saves: 1, installs: 1, restarts: 1, ..Budget::NONE };
    let bounds = Bounds { rewrites_files: false, ..Bounds::QUIET };
    show(KnownBug::ListRevivesTornFile, budget, bounds, Rule::CompleteMemberHasAllBlocks);

    let budget = Budget { puts: 1, adoptions: 1, saves: 1, ..Budget::NONE };
    let bounds = Bounds { blocks: BlockSet::BOTH, shares_file: true, ..Bounds::QUIET };
    show(KnownBug::UnloggedWriteReplacesCopy, budget, bounds, Rule::NoCopyIsGivenUp);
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
