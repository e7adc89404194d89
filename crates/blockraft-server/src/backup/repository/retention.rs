//! Which backups a prune keeps.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use blockraft_node_core::packs::manifest::BackupManifest;

use crate::backup::repository::error::BackupError;
use crate::backup::repository::lineage;
use crate::backup::repository::opened::{Listing, ORDERS};

/// The rules that decide which backups a prune keeps. By default, all are kept.
///
/// A backup is kept if any rule matches. The newest backup of each cluster is removed only [by name](Self::remove), and
/// so is the newest that has no [lost blocks](BackupManifest::lost_blocks). The newest backup that contains a given
/// peer or IPNS key is kept until a later backup includes keys, with none [missing](BackupManifest::missing_keys). Each
/// [bootstrap id](BackupManifest::formation) is treated as a separate cluster, and so are the backups without a
/// bootstrap id.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct RetentionPolicy {
    last: Option<usize>,
    within: Option<Duration>,
    removed: BTreeSet<String>,
    crosses_restores: bool,
}

impl RetentionPolicy {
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

    /// Counts a restored cluster and its [ancestors](BackupManifest::ancestors) as one cluster, so that their backups expire too.
    ///
    /// The clusters are still treated separately while their history has a fork: an original has a backup that is newer
    /// than the restored state, or two clusters that were restored from it have backups. An ancestor's last backup
    /// stays while it has an IPNS key that the restored cluster lacks.
    pub fn across_restores(self) -> Self {
        Self { crosses_restores: true, ..self }
    }

    /// Removes the backup `id`, intact or damaged, before the other rules apply.
    pub fn remove(mut self, id: impl Into<String>) -> Self {
        self.removed.insert(id.into());
        self
    }

    /// The backups that stay, and the ids of the others.
    pub(crate) fn split(&self, listing: Listing, now: u64) -> Result<(Vec<BackupManifest>, Vec<String>), BackupError> {
        let Listing { mut backups, unreadable } = listing;
        let ids = backups.iter().map(|backup| &backup.id).chain(unreadable.iter().map(|(id, _)| id));
        let mut ids: BTreeSet<String> = ids.cloned().collect();
        if ids.is_empty() {
            return Err(BackupError::Empty);
        }
        if let Some(id) = self.removed.difference(&ids).next() {
            return Err(BackupError::Unknown { id: id.clone() });
        }
        // Refuse to prune while an unreadable backup is retained, since it is unknown which blocks it needs.
        if let Some((_, error)) = unreadable.into_iter().find(|(id, _)| !self.removed.contains(id)) {
            return Err(error);
        }
        backups.retain(|backup| !self.removed.contains(&backup.id));
        let expired = self.within.map_or(Some(u64::MAX), |age| last_expired(&backups, now, age));
        let last = self.last.unwrap_or(if self.within.is_some() { 1 } else { usize::MAX }).max(1);
        for history in self.histories(&backups) {
            let last_whole = history.iter().position(|backup| backup.lost_blocks == 0);
            for (index, backup) in history.iter().enumerate() {
                if last_whole == Some(index) || index < last || expired.is_none_or(|time| time < backup.time.min(now)) {
                    ids.remove(&backup.id);
                }
            }
        }
        backups.retain(|backup| !ids.contains(&backup.id));
        Ok((backups, ids.into_iter().collect()))
    }

    /// Groups the backups by cluster, newest first. Each cluster gets one list for each of the [`ORDERS`]. Backups that
    /// are explicitly removed by id are left out.
    pub(crate) fn histories<'a>(&self, backups: &'a [BackupManifest]) -> Vec<Vec<&'a BackupManifest>> {
        let backups = Vec::from_iter(backups.iter().filter(|backup| !self.removed.contains(&backup.id)));
        let sorted = ORDERS.map(|order| {
            let mut sorted = backups.clone();
            sorted.sort_by(|one, other| order(one, other));
            sorted
        });
        let mut forked = BTreeSet::new();
        for backups in &sorted {
            let mut latest = BTreeMap::new();
            for &next in backups {
                let before = latest.insert(next.formation, next);
                if before.is_some_and(|one| one.cluster != next.cluster && !lineage::descends(one, next)) {
                    forked.insert(next.formation);
                }
            }
        }
        let mut histories = BTreeMap::<_, Vec<&BackupManifest>>::new();
        for (order, backups) in sorted.iter().enumerate() {
            for &backup in backups.iter().rev() {
                let is_separate = !self.crosses_restores || forked.contains(&backup.formation);
                histories
                    .entry((order, backup.formation, is_separate.then_some(&backup.cluster)))
                    .or_default()
                    .push(backup);
            }
        }
        histories.into_values().collect()
    }
}

/// The time of the newest backup whose age is at least `limit`, by the rule of [`RetentionPolicy::keep_within`].
fn last_expired(backups: &[BackupManifest], now: u64, limit: Duration) -> Option<u64> {
    let times = BTreeSet::from_iter(backups.iter().map(|backup| backup.time.min(now)));
    let mut times = Vec::from_iter(times);
    let mut age = 0;
    while let Some(time) = times.pop() {
        if age >= limit.as_secs() {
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
