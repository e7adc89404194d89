//! Defines the fast suite, which `cargo xtask test` runs by default.
//!
//! A new test belongs to it unless a list below says otherwise. With its build, the suite must take less CPU time than
//! the first `cargo xtask demo`.

use std::collections::BTreeSet;

use crate::test::runner::CompiledTest;

/// The arguments of its two runs, for `cargo test` or `cargo nextest run`: the libraries, and then the program.
pub(crate) fn selections() -> [Vec<String>; 2] {
    let mut libraries = packages();
    libraries.extend(["--tests", "--"].map(String::from));
    let mut program = ["--workspace", "--test=cli", "--"].map(String::from).to_vec();
    program.extend(PROGRAM_TESTS.iter().map(ToString::to_string));
    for selection in [&mut libraries, &mut program] {
        selection.extend(SLOW_TESTS.iter().flat_map(|name| ["--skip", name]).map(String::from));
    }
    [libraries, program]
}

/// Cargo's arguments for the packages of the first run.
pub(crate) fn packages() -> Vec<String> {
    let excluded = LEFT_OUT_PACKAGES.iter().chain([&PROGRAM]).map(|package| format!("--exclude={package}"));
    ["--workspace".to_owned()].into_iter().chain(excluded).collect()
}

/// Nextest filtersets that together match all other tests.
pub(crate) fn complement() -> Vec<String> {
    let any =
        |kind: &str, names: &[&str]| Vec::from_iter(names.iter().map(|name| format!("{kind}({name})"))).join(" | ");
    let program = format!("package({PROGRAM}) - (binary(cli) & ({}))", any("test", PROGRAM_TESTS));
    vec![any("package", LEFT_OUT_PACKAGES), program, any("test", SLOW_TESTS)]
}

/// The names in the lists that match none of `all`, because a test was renamed or removed.
pub(crate) fn unused_names(all: &BTreeSet<CompiledTest>) -> Vec<&'static str> {
    let names = PROGRAM_TESTS.iter().chain(SLOW_TESTS).copied();
    names.filter(|name| !all.iter().any(|test| test.name.contains(name))).collect()
}

/// The closing lines of a run.
pub(crate) fn left_out() -> String {
    let packages: Vec<_> = LEFT_OUT_PACKAGES.iter().map(|name| name.trim_start_matches("blockraft-")).collect();
    format!(
        "This was the fast suite. It skipped:\n  - the tests of {}\n  - most tests of the program's commands\n  \
         - the slow tests that {} lists\n  - the full size of random and crash tests\n  - doctests and examples\n\
         `cargo xtask test --full` runs all of these. The examples' acceptance tests run only in \
         `cargo xtask ci --only bazel --only ccache --only large-object --only restic`.",
        packages.join(", "),
        file!()
    )
}

/// The node's upper layers, whose code still runs in the tests of other packages, and the tools.
const LEFT_OUT_PACKAGES: &[&str] = &[
    "blockraft-node",
    "blockraft-server",
    "blockraft-swarm",
    "blockraft-client",
    "blockraft-files",
    "blockraft-objects-age",
    "blockraft-blockstore",
    "blockraft-testkit",
    "blockraft-groups",
    "blockraft-history",
    "blockraft-load",
    "blockraft-tests",
    "build-cache",
    "job-queue",
    "restic-server",
    "xtask",
    "xtask-e2e",
];

const PROGRAM: &str = "blockraft-cli";

/// Parts of the names of the command-line tests that run: the released data, and three processes that lose their leader.
const PROGRAM_TESTS: &[&str] = &[
    "released::",
    "released_volumes::",
    "the_tutorial_works_as_written",
    "an_upload_to_a_follower_succeeds_without_a_retry_while_the_leader_is_killed",
];

/// Parts of the names of tests that take over three CPU seconds, and would prove little at a smaller size.
const SLOW_TESTS: &[&str] = &[
    // Inputs at a size limit.
    "a_pin_of_a_wide_block_comes_with_a_snapshot",
    "a_put_waits_for_a_thousand_records_at_most",
    "twenty_times_the_bound_stream_through",
    "two_thousand_segments_live_in_a_process",
    // Variants of tests that the suite runs.
    "every_wrong_store_is_flagged",
    "old_and_new_views_show_what_the_unfiltered_table_shows",
    "restore_earlier_states",
    "the_redb_blockstore_conforms_without_a_flush",
    // Simulations that must meet certain situations.
    "a_catalog_and_the_model_agree_on_",
    "a_node_that_joins_and_loses_its_power",
    "a_seed_takes_the_same_way_each_time",
    "each_restore_point_has_the_state_at_its_position",
    "no_invariant_is_broken_in_any_state_of_the_small_spaces",
    "no_invariant_is_broken_in_runs_with_",
    "sixty_more_seeds_violate_no_invariant",
];
