//! Histories that the checker must accept, each beside one that it must reject.

use cid::Version::{V0, V1};

use super::Outcome::{BlockMissing, Cancelled, Done, NotPinned, Unknown};
use super::{Filter, Operation, Outcome, Pin, Request, check, may_end_with};

const PIN: Pin = Pin { version: V0, is_named: false };
const ADD: Request = Request::Add(PIN);
const UNPIN: Request = Request::Unpin(only(PIN));
const LIST: Request = Request::List(only(PIN));

const fn only(pin: Pin) -> Filter {
    Filter { version: Some(pin.version), is_named: Some(pin.is_named) }
}

/// Each request returns before the next begins.
fn sequence(requests: &[(Request, Outcome)]) -> Vec<Operation> {
    let operation = |(&(request, outcome), time): (&(Request, Outcome), u64)| {
        let returned = if outcome == Unknown { u64::MAX } else { 10 * time + 5 };
        Operation { request, invoked: 10 * time, returned, outcome }
    };
    requests.iter().zip(1..).map(operation).collect()
}

fn passes(requests: &[(Request, Outcome)]) -> bool {
    check(&sequence(requests)).is_ok()
}

#[test]
fn only_a_removal_of_the_same_version_and_name_explains_a_missing_pin() {
    assert!(passes(&[(ADD, Done), (UNPIN, Done), (LIST, NotPinned)]));
    assert!(!passes(&[(ADD, Done), (LIST, NotPinned)]));
    assert!(!passes(&[(ADD, Done), (UNPIN, NotPinned)]));
    for other in [Pin { version: V1, ..PIN }, Pin { is_named: true, ..PIN }] {
        assert!(!passes(&[(ADD, Done), (Request::Unpin(only(other)), Done), (LIST, NotPinned)]));
    }
}

#[test]
fn a_listed_pin_needs_a_request_since_the_last_removal() {
    assert!(passes(&[(UNPIN, NotPinned), (ADD, Done), (LIST, Done)]));
    assert!(!passes(&[(LIST, Done), (ADD, Done)]));
    assert!(!passes(&[(ADD, Done), (UNPIN, Done), (LIST, Done)]));
}

#[test]
fn a_request_with_an_unknown_outcome_may_take_effect_late() {
    assert!(passes(&[(ADD, Unknown), (UNPIN, NotPinned), (LIST, Done)]));
    assert!(passes(&[(UNPIN, Unknown), (ADD, Done), (LIST, NotPinned)]));
    assert!(!passes(&[(UNPIN, NotPinned), (ADD, Done), (LIST, NotPinned)]));
}

#[test]
fn a_removal_that_overlaps_a_pin_request_permits_both_states_and_a_cancellation() {
    for (added, listed) in [(Done, Done), (Done, NotPinned), (Cancelled, NotPinned)] {
        let mut history = sequence(&[(ADD, added), (UNPIN, Done), (LIST, listed)]);
        history[0].returned = history[1].invoked + 1;
        assert!(check(&history).is_ok(), "{history:?}");
    }
    assert!(!passes(&[(ADD, Cancelled), (UNPIN, Done)]));
}

#[test]
fn blocks_may_be_missing_only_without_a_pin_or_an_upload() {
    for request in [Request::Read, Request::Pin(Pin { version: V1, ..PIN })] {
        assert!(passes(&[(Request::Put, Done), (request, BlockMissing)]));
        assert!(!passes(&[(ADD, Done), (request, BlockMissing)]));
    }
    assert!(!passes(&[(ADD, BlockMissing)]));
}

#[test]
fn the_final_state_is_open_only_after_an_unknown_outcome() {
    let ends = |requests| [Done, NotPinned].map(|found| may_end_with(&sequence(requests), only(PIN), found));
    assert_eq!(ends(&[(ADD, Done)]), [true, false]);
    assert_eq!(ends(&[(ADD, Done), (UNPIN, Done)]), [false, true]);
    assert_eq!(ends(&[(ADD, Done), (UNPIN, Unknown)]), [true, true]);
    assert_eq!(ends(&[(ADD, Unknown), (UNPIN, Done)]), [true, true]);
}
