//! Which outages explain an unknown outcome.

use super::{Outage, Write, unexplained};

/// The nodes in `down` have a fault from 100 to 200, and complete their first write at 300.
fn is_explained(down: &[usize], node: Option<usize>, time: u64) -> bool {
    let outages: Vec<Outage> = down.iter().map(|node| Outage { node: *node, unix_ms: 100..=200 }).collect();
    let mut writes: Vec<Write> =
        down.iter().map(|node| Write { node: Some(*node), unix_ms: 290..=300, unknown: None }).collect();
    writes.push(Write { node, unix_ms: time..=time + 20, unknown: Some("timeout".to_owned()) });
    unexplained(&writes, &outages, 3).is_empty()
}

#[test]
fn an_unknown_outcome_needs_an_outage_of_its_node_or_of_a_quorum() {
    assert!(is_explained(&[1], Some(1), 150));
    assert!(is_explained(&[1, 2], Some(3), 150));
    assert!(is_explained(&[1, 2], None, 150));
    assert!(!is_explained(&[1], Some(3), 150));
    assert!(!is_explained(&[1], None, 150));
}

#[test]
fn an_outage_lasts_from_the_fault_until_the_first_completed_write() {
    assert_eq!([50, 90, 250, 310].map(|time| is_explained(&[1], Some(1), time)), [false, true, true, false]);
}
