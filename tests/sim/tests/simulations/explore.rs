//! Explorations of small spaces.

use blockraft_sim::explore::{
    Bounds, Census, Disk, STATES_MAX, Size, Space, VoterCoverage, VoterSpace, explore, explore_voters,
};
use blockraft_test_inputs::sized;

fn closes(bounds: Bounds) -> Census {
    let census = explore(bounds, STATES_MAX, |config| config).unwrap_or_else(|example| panic!("{example}"));
    assert!(census.closed, "the limit of states came first within {bounds:?}");
    census
}

#[test]
fn no_invariant_is_broken_in_any_state_of_the_small_spaces() {
    for Space { name, bounds, .. } in Space::ALL.iter().filter(|space| space.size == Size::Small).step_by(sized(3, 1)) {
        let census = closes(*bounds);
        println!("{name}: {census:?}");
        assert!(census.states > 500, "that is too few to have gone through {name}");
    }
}

#[test]
fn changes_of_voters_break_no_invariant_and_reach_every_kind_of_demotion() {
    let mut coverages = Vec::new();
    for space in VoterSpace::ALL.iter().filter(|space| space.size == Size::Small) {
        let name = space.name;
        let (census, coverage) =
            explore_voters(space, STATES_MAX, |config| config).unwrap_or_else(|example| panic!("{name}: {example}"));
        println!("{name}: {census:?}, {coverage:?}");
        assert!(census.closed, "{name}: the limit of states came first");
        assert!(coverage.demoted_followers + coverage.demoted_leaders > 0, "{name}: no demotion was committed");
        assert!(coverage.outdated_requests > 0, "{name}: no stale request was refused");
        coverages.push(coverage);
    }
    let reached = |count: fn(&VoterCoverage) -> u64| coverages.iter().any(|coverage| count(coverage) > 0);
    assert!(reached(|coverage| coverage.demoted_followers));
    assert!(reached(|coverage| coverage.demoted_leaders));
    assert!(reached(|coverage| coverage.swaps));
    assert!(reached(|coverage| coverage.inherited_demotions));
}

#[test]
fn the_same_bounds_give_the_same_census() {
    let bounds = Bounds { timeouts: 1, crashes: 1, ..Bounds::SMALL };
    assert_eq!(closes(bounds), closes(bounds));
}

#[test]
fn where_the_limit_comes_first_the_census_says_so() {
    let census = explore(Bounds::SMALL, 100, |config| config).expect("no law is broken");
    assert_eq!((census.states, census.closed), (100, false));
}

/// A control: the invariants must notice members that trust a lying disk.
#[test]
fn a_disk_that_lies_is_found_out() {
    let bounds = Bounds { disk: Disk::Lies, ..Bounds::SMALL };
    let example = explore(bounds, 1_000_000, |config| config).expect_err("somebody believed the disk");
    assert_eq!(example.broken.invariant, "persist before reply");
    assert!(!example.steps.is_empty());
}
