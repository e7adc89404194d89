use blockraft_node_core::payloads::QuorumReserve;
use blockraft_types::NodeId;

use super::{LagReport, ReserveChange};

fn short() -> QuorumReserve {
    QuorumReserve::Short { far: [NodeId(3)].into() }
}

/// The reports after a number of equal looks.
fn said(report: &mut LagReport, seen: Option<&QuorumReserve>, looks: usize) -> Vec<ReserveChange> {
    (0..looks).filter_map(|_| report.observe(seen)).collect()
}

#[test]
fn it_is_said_once_that_too_few_are_close_and_once_that_there_are_enough() {
    let mut report = LagReport::default();
    assert_eq!(said(&mut report, Some(&QuorumReserve::Enough), 10), [], "all is well, as expected");
    assert_eq!(said(&mut report, Some(&short()), 10), [ReserveChange::Short]);
    assert_eq!(said(&mut report, Some(&QuorumReserve::Enough), 10), [ReserveChange::Enough]);
    assert_eq!(said(&mut report, Some(&short()), 10), [ReserveChange::Short]);
}

#[test]
fn nothing_is_said_of_what_does_not_last() {
    let mut report = LagReport::default();
    for _ in 0..10 {
        assert_eq!(said(&mut report, Some(&short()), 2), []);
        assert_eq!(said(&mut report, Some(&QuorumReserve::Enough), 1), []);
    }
}

#[test]
fn who_leads_no_more_says_nothing_and_begins_anew_when_it_leads_again() {
    let mut report = LagReport::default();
    assert_eq!(said(&mut report, Some(&short()), 3), [ReserveChange::Short]);
    assert_eq!(said(&mut report, None, 10), []);
    assert_eq!(said(&mut report, Some(&QuorumReserve::Enough), 10), []);
    assert_eq!(said(&mut report, Some(&short()), 3), [ReserveChange::Short]);
}

#[test]
fn groups_that_can_have_nobody_in_reserve_are_not_warned_of() {
    let mut report = LagReport::default();
    assert_eq!(said(&mut report, Some(&QuorumReserve::Impossible), 10), []);
}
