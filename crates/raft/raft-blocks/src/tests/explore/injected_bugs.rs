//! The exploration finds the mutations of the tracker's rules.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use crate::tests::explore::bounds::Bounds;
use crate::tests::explore::configurations;
use crate::tests::explore::configurations::Size::Small;
use crate::tests::explore::invariants::Rule;

/// A mutation, a configuration that finds it, and the rule that it breaks there.
type Case = (&'static str, fn() -> Bounds, Rule);

const FOUND: &[Case] = &[
    ("FileDeletedBeforeSave", || configurations::adoption_after_a_delete(Small), Rule::NeededFileStays),
    ("FileDeletedBeforeCatchUp", || configurations::adoption_after_a_delete(Small), Rule::NeededFileStays),
    ("PostponedDeleteUndoesPut", || configurations::full_snapshot(Small), Rule::NeededFileStays),
    ("UnlistedFilesAreGarbage", configurations::untracked_file, Rule::UntrackedFileStays),
    ("SalvageErasesUntrackedFile", configurations::untracked_file, Rule::UntrackedFileStays),
    ("UntrackedDeletedDuringAdoption", configurations::unfinished_adoption, Rule::UntrackedFileStays),
    ("JoinErasesBroughtFiles", || configurations::joining(Small), Rule::UntrackedFileStays),
    ("HeldBlocksNotInTable", || configurations::full_store(Small), Rule::NoCopyIsGivenUp),
    ("HeldAliasDropped", || configurations::shared_file(Small), Rule::NoCopyIsGivenUp),
    ("SalvageIgnoresSharedCopy", || configurations::install_with_a_shared_file(Small), Rule::NoCopyIsGivenUp),
    ("UnrecognisedStoreTakesHeldBlocks", || configurations::puts_without_the_volume(Small), Rule::NoCopyIsGivenUp),
    ("StoreWithoutItsLabelRecognised", || configurations::puts_without_the_volume(Small), Rule::NoCopyIsGivenUp),
    ("StoreUncheckedAtStart", || configurations::damage_and_restarts(Small), Rule::CompleteMemberHasAllBlocks),
    ("RefillStartsUnsaved", || configurations::damage_and_restarts(Small), Rule::CompleteMemberHasAllBlocks),
    ("EarlyFetchStored", || configurations::damage_and_restarts(Small), Rule::CompleteMemberHasAllBlocks),
    ("RepairUnflushed", || configurations::damage_and_restarts(Small), Rule::CompleteMemberHasAllBlocks),
    ("FetchedBlockCountedUnflushed", || configurations::damage_and_restarts(Small), Rule::CompleteMemberHasAllBlocks),
    ("ReceivedListTrusted", || configurations::install_in_a_table(Small), Rule::CompleteMemberHasAllBlocks),
    (
        "UnrecognisedCopiesUnverified",
        || configurations::puts_without_the_volume_beside_a_peer(Small),
        Rule::CompleteMemberHasAllBlocks,
    ),
    ("UnrecognisedStoreDeniesBlocks", || configurations::denials_without_the_volume(Small), Rule::DenialIsTrue),
    ("OutdatedReadDenies", configurations::put_during_a_read, Rule::DenialIsTrue),
    ("RunningWriteCancelled", configurations::install_after_a_delete, Rule::CompleteMemberHasAllBlocks),
    ("RevivedBlockFetchedUnsaved", configurations::install_after_a_delete, Rule::CompleteMemberHasAllBlocks),
    ("RepairUndoesDelete", || configurations::damage_and_deletes(Small), Rule::WorkGetsDone),
    ("SalvageLeavesDeletedBlocks", || configurations::install_in_a_table(Small), Rule::WorkGetsDone),
    ("ReturningVolumeMissesDeletes", || configurations::deletes_without_the_volume(Small), Rule::WorkGetsDone),
];

/// The mutations that break no rule of the exploration, each with the reason.
const NOT_FOUND: &[(&str, &str)] =
    &[("StoreFlushedOnlyForSnapshots", "it removes a size limit, and only makes flushes slower")];

#[test]
fn each_mutation_of_the_tracker_is_explored_or_excepted() {
    let mut listed = BTreeSet::new();
    for file in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/mutations")).unwrap() {
        let text = fs::read_to_string(file.unwrap().path()).unwrap();
        let of_tracker = text.split("[[mutation]]").filter(|it| it.contains("\"crates/raft/raft-blocks/src/tracker"));
        let names = of_tracker.map(|it| it.lines().find_map(|line| line.strip_prefix("name = ")).unwrap());
        listed.extend(names.map(|name| name.trim_matches('"').to_owned()));
    }
    let named = FOUND.iter().map(|case| case.0).chain(NOT_FOUND.iter().map(|case| case.0));
    let named = BTreeSet::from_iter(named.map(str::to_owned));
    let differing = Vec::from_iter(listed.symmetric_difference(&named));
    assert!(differing.is_empty(), "`FOUND` and `NOT_FOUND` must name exactly the tracker's mutations: {differing:?}");
}

#[test]
#[cfg(mutations)]
fn the_exploration_finds_each_mutation_of_a_rule_of_the_tracker() {
    let mut missed = Vec::new();
    for (bug, bounds, rule) in FOUND {
        crate::mutations::choose(Some(bug));
        let counterexample = super::explore(bounds()).err();
        counterexample.iter().for_each(|counterexample| println!("with {bug}, {counterexample}"));
        let broken = counterexample.map(|counterexample| counterexample.rule);
        missed.extend((broken != Some(*rule)).then_some((bug, broken)));
    }
    crate::mutations::choose(None);
    assert_eq!(missed, []);
}
