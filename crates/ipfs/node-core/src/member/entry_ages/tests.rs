//! Entries are never called old too early.

use core::time::Duration;

use blockraft_types::LogIndex;

use super::EntryAges;
use crate::member::freshness::MonotonicTime;

const fn at(seconds: u64) -> MonotonicTime {
    MonotonicTime(Duration::from_secs(seconds))
}

#[test]
fn an_entry_is_old_a_little_too_late_and_never_too_early() {
    let mut ages = EntryAges::default();
    let age = Duration::from_secs(320);
    // One entry a second, from the start on.
    for second in 0..5_000 {
        ages.note(at(second), LogIndex(second), age);
        let first_young = ages.older_than(at(second), age).0;
        let exact = (second + 1).saturating_sub(320);
        assert!((exact.saturating_sub(10)..=exact).contains(&first_young), "{first_young} at {second}");
        assert!(ages.notes.len() <= 34, "{}", ages.notes.len());
    }
}

#[test]
fn without_notes_nothing_is_old() {
    assert_eq!(EntryAges::default().older_than(at(1_000), Duration::ZERO), LogIndex::ZERO);
    let mut ages = EntryAges::default();
    ages.note(at(1_000), LogIndex(7), Duration::from_secs(9));
    assert_eq!(ages.older_than(at(1_008), Duration::from_secs(9)), LogIndex::ZERO);
    assert_eq!(ages.older_than(at(1_009), Duration::from_secs(9)), LogIndex(8));
}
