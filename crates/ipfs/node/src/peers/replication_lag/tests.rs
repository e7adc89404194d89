use blockraft_node_core::payloads::QuorumSafetyMargin;
use blockraft_types::NodeId;

use super::{QuorumMarginChange, ReplicationLagReporter};

fn short() -> QuorumSafetyMargin {
    QuorumSafetyMargin::Short { far: [NodeId(3)].into() }
}

/// The reports after a number of equal looks.
fn said(
    report: &mut ReplicationLagReporter,
    seen: Option<&QuorumSafetyMargin>,
    looks: usize,
) -> Vec<QuorumMarginChange> {
    (0..looks).filter_map(|_| report.observe(seen)).collect()
}

#[test]
fn it_is_said_once_that_too_few_are_close_and_once_that_there_are_enough() {
    let mut report = ReplicationLagReporter::default();
    assert_eq!(said(&mut report, Some(&QuorumSafetyMargin::Enough), 10), [], "all is well, as expected");
    assert_eq!(said(&mut report, Some(&short()), 10), [QuorumMarginChange::Short]);
    assert_eq!(said(&mut report, Some(&QuorumSafetyMargin::Enough), 10), [QuorumMarginChange::Enough]);
    assert_eq!(said(&mut report, Some(&short()), 10), [QuorumMarginChange::Short]);
}

#[test]
fn nothing_is_said_of_what_does_not_last() {
    let mut report = ReplicationLagReporter::default();
    for _ in 0..10 {
        assert_eq!(said(&mut report, Some(&short()), 2), []);
        assert_eq!(said(&mut report, Some(&QuorumSafetyMargin::Enough), 1), []);
    }
}

#[test]
fn who_leads_no_more_says_nothing_and_begins_anew_when_it_leads_again() {
    let mut report = ReplicationLagReporter::default();
    assert_eq!(said(&mut report, Some(&short()), 3), [QuorumMarginChange::Short]);
    assert_eq!(said(&mut report, None, 10), []);
    assert_eq!(said(&mut report, Some(&QuorumSafetyMargin::Enough), 10), []);
    assert_eq!(said(&mut report, Some(&short()), 3), [QuorumMarginChange::Short]);
}

#[test]
fn groups_that_can_have_nobody_in_reserve_are_not_warned_of() {
    let mut report = ReplicationLagReporter::default();
    assert_eq!(said(&mut report, Some(&QuorumSafetyMargin::Impossible), 10), []);
}
