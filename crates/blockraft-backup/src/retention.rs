//! Which backups a prune keeps.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use blockraft_packs::manifest::Backup;

use crate::error::BackupError;
use crate::repository::{Listing, ORDERS};

/// The rules of a prune. By default, all backups stay.
///
/// A backup stays if any rule matches. The newest backup of each cluster goes only [by name](Self::remove), and so does
/// the newest that has no [lost blocks](Backup::lost_blocks).
/// Each [formation](Backup::formation) counts as a cluster, and so do the backups without one.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct Retention {
    last: Option<usize>,
    within: Option<Duration>,
    removed: BTreeSet<String>,
}

impl Retention {
    /// Keeps the newest `count` backups of each cluster, both by time and by log position.
    pub fn keep_last(self, count: usize) -> Self {
        Self { last: Some(count), ..self }
    }

    /// Keeps the backups that are younger than `age`, counted from the newest backup or from now, whichever is earlier.
    ///
    /// A gap between two backups counts as at most the gap before it, or a day if that is longer. So a clock that jumps
    /// ahead removes no more than the next scheduled backup would.
    pub fn keep_within(self, age: Duration) -> Self {
        Self { within: Some(age), ..self }
    }

    /// Removes the backup `id`, sound or damaged, before the other rules apply.
    pub fn remove(mut self, id: impl Into<String>) -> Self {
        self.removed.insert(id.into());
        self
    }

    /// The backups that stay, and the ids of the others.
    pub(crate) fn split(&self, listing: Listing, now: u64) -> Result<(Vec<Backup>, Vec<String>), BackupError> {
        let Listing { mut backups, unreadable } = listing;
        let ids = backups.iter().map(|backup| &backup.id).chain(unreadable.iter().map(|(id, _)| id));
        let mut ids: BTreeSet<String> = ids.cloned().collect();
        if ids.is_empty() {
            return Err(BackupError::Empty);
        }
        if let Some(id) = self.removed.difference(&ids).next() {
            return Err(BackupError::Unknown { id: id.clone() });
        }
        // The blocks that an unreadable backup needs are unknown.
        if let Some((_, error)) = unreadable.into_iter().find(|(id, _)| !self.removed.contains(id)) {
            return Err(error);
        }
        backups.retain(|backup| !self.removed.contains(&backup.id));
        let expired = self.within.map_or(Some(u64::MAX), |age| last_expired(&backups, now, age));
        let last = self.last.unwrap_or(if self.within.is_some() { 1 } else { usize::MAX }).max(1);
        for order in ORDERS {
            backups.sort_by(order);
            let mut counts: BTreeMap<(&str, Option<u64>), usize> = BTreeMap::new();
            let mut with_whole = BTreeSet::new();
            for backup in backups.iter().rev() {
                let count = counts.entry((&backup.cluster, backup.formation)).or_default();
                *count += 1;
                let is_last_whole = backup.lost_blocks == 0 && with_whole.insert((&backup.cluster, backup.formation));
                if is_last_whole || *count <= last || expired.is_none_or(|time| time < backup.time.min(now)) {
                    ids.remove(&backup.id);
                }
            }
        }
        backups.retain(|backup| !ids.contains(&backup.id));
        Ok((backups, ids.into_iter().collect()))
    }
}

/// The time of the newest backup that has reached `limit`, by the rule of [`Retention::keep_within`].
fn last_expired(backups: &[Backup], now: u64, limit: Duration) -> Option<u64> {
    let times = BTreeSet::from_iter(backups.iter().map(|backup| backup.time.min(now)));
    let (mut times, mut age) = (Vec::from_iter(times), 0);
    while let Some(time) = times.pop() {
        if limit.as_secs() <= age {
            return Some(time);
        }
        age += match times[..] {
            [] => 0,
            [before] => (time - before).min(DAY_SECONDS),
            [.., earlier, before] => (time - before).min(DAY_SECONDS.max(before - earlier)),
        };
    }
    None
}

const DAY_SECONDS: u64 = 86_400;
