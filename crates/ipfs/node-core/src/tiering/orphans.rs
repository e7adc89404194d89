//! The removal delay for objects that have no record in the catalog.

use core::time::Duration;
use std::collections::BTreeMap;

use crate::packs::layout::{MANIFESTS, POINTS};

/// The orphans (objects without a catalog record) that the last sweep found. Listings have no timestamps, so the
/// removal delay runs from when this process first saw each orphan.
#[derive(Debug, Default)]
pub(crate) struct OrphanTracker {
    first_seen: BTreeMap<String, Duration>,
    /// The number of adopted epochs whose checkpoints and restore points are known to be deleted from the bucket.
    pub(crate) cleared_epochs: usize,
}

impl OrphanTracker {
    /// Records the keys of the objects that have no record in the catalog, and returns those that have been in that
    /// state for `delay`. Returns `None` while a manifest among them isn't due yet, because it may need any of the
    /// other objects.
    pub(crate) fn due(&mut self, mut keys: Vec<String>, now: Duration, delay: Duration) -> Option<Vec<String>> {
        let first_seen = |key: &String| (key.clone(), self.first_seen.get(key).map_or(now, |time| now.min(*time)));
        self.first_seen = keys.iter().map(first_seen).collect();
        let waits = |key: &String| self.first_seen.get(key).is_none_or(|time| now.saturating_sub(*time) < delay);
        if keys.iter().any(|key| is_manifest(key) && waits(key)) {
            return None;
        }
        keys.retain(|key| !waits(key));
        Some(keys)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.first_seen.is_empty()
    }
}

pub(crate) fn is_manifest(key: &str) -> bool {
    key.starts_with(MANIFESTS) || key.starts_with(POINTS)
}

#[cfg(test)]
mod tests {
    use super::{Duration, OrphanTracker};

    #[test]
    fn each_orphan_waits_for_the_delay_and_for_all_manifests() {
        let mut orphans = OrphanTracker::default();
        let mut due = |keys: &str, now| {
            let keys = keys.split(' ').map(str::to_owned).collect();
            orphans.due(keys, Duration::from_secs(now), Duration::from_secs(10)).map(|keys| keys.join(" "))
        };
        assert_eq!(due("packs/a", 100).unwrap(), "");
        assert_eq!(due("packs/a packs/b", 110).unwrap(), "packs/a");
        assert_eq!(due("packs/b points/c", 120), None);
        assert_eq!(due("packs/a packs/b points/c", 130).unwrap(), "packs/b points/c");
    }
}
