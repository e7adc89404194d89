//! Which backups a prune keeps.

use std::time::Duration;

use blockraft_types::{LogIndex, Position, Term};

use crate::{Backup, Listing, Retention};

/// A backup whose id is its log index.
fn backup(cluster: &str, time: u64, index: u64) -> Backup {
    let position = Position { term: Term(1), index: LogIndex(index) };
    let mut backup = Backup::new(index.to_string(), cluster.to_owned(), time, position, (0, 0));
    backup.formation = Some(1);
    backup
}

fn removed(rule: &Retention, backups: &[Backup]) -> Vec<String> {
    rule.split(Listing { backups: backups.to_vec(), unreadable: Vec::new() }, u64::MAX).unwrap().1
}

#[test]
fn a_clock_that_jumps_ahead_counts_as_one_scheduled_backup() {
    let cases: [(&[u64], u64, usize); 6] = [
        (&[0, 1, 2, 3, 4], 3, 2),
        (&[0, 1, 2, 3, 60], 3, 2),
        (&[0, 1, 2, 60, 61], 3, 2),
        (&[0, 0, 0, 0, 60], 3, 0),
        (&[0, 7, 14, 21, 28], 14, 3),
        (&[0, 7, 14, 21, 900], 14, 3),
    ];
    for (days, kept_days, expected) in cases {
        let backups = Vec::from_iter((0..).zip(days).map(|(index, day)| backup("a", day * 86_400, index)));
        let rule = Retention::default().keep_within(Duration::from_hours(24 * kept_days));
        assert_eq!(removed(&rule, &backups), ["0", "1", "2"][..expected], "{days:?}");
    }
}
