//! Histories that the checker must accept, each beside one that it must reject.

use super::Kind::{MaybeUpdatedTo, Read, Refused, UpdatedTo};
use super::{Access, Kind, check};

/// The reference starts at 1, and each request returns before the next begins.
fn passes(requests: &[(u64, Kind)]) -> bool {
    let access = |(&(target, kind), time): (&(u64, Kind), u64)| Access {
        invoked: 2 * time,
        returned: 2 * time + 1,
        target,
        kind,
    };
    let history: Vec<Access> = [(0, UpdatedTo(1))].iter().chain(requests).zip(1..).map(access).collect();
    check(&history).is_ok()
}

#[test]
fn a_read_returns_the_last_update() {
    assert!(passes(&[(1, UpdatedTo(2)), (2, Read)]));
    assert!(!passes(&[(1, UpdatedTo(2)), (1, Read)]));
}

#[test]
fn of_the_updates_that_expect_one_target_exactly_the_first_succeeds() {
    assert!(passes(&[(1, UpdatedTo(2)), (1, Refused)]));
    assert!(!passes(&[(1, UpdatedTo(2)), (1, UpdatedTo(3))]));
    assert!(!passes(&[(1, Refused), (1, UpdatedTo(2))]));
}

#[test]
fn an_unknown_update_may_take_effect_late_and_a_refused_one_never() {
    assert!(passes(&[(1, MaybeUpdatedTo(2)), (1, Read), (2, Read)]));
    assert!(!passes(&[(1, MaybeUpdatedTo(2)), (2, Read), (1, Read)]));
    assert!(!passes(&[(1, UpdatedTo(2)), (1, Refused), (3, Read)]));
}

#[test]
fn an_unknown_update_takes_effect_only_if_it_finds_its_target() {
    assert!(passes(&[(1, UpdatedTo(2)), (1, MaybeUpdatedTo(3)), (2, Read)]));
    assert!(!passes(&[(1, UpdatedTo(2)), (1, MaybeUpdatedTo(3)), (3, Read)]));
}

#[test]
fn a_target_that_a_refusal_found_replaced_never_returns() {
    assert!(passes(&[(1, MaybeUpdatedTo(2)), (1, Refused), (2, Read)]));
    assert!(!passes(&[(1, MaybeUpdatedTo(2)), (1, Refused), (1, Read)]));
}
