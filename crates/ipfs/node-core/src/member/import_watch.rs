//! Detection of abandoned imports, which would prevent garbage collection for ever.

use core::time::Duration;
use std::collections::BTreeMap;

use blockraft_types::{ImportId, LogIndex};

/// The open imports, each with the entry that last renewed it and the time when that renewal was first seen.
#[derive(Debug, Default)]
pub struct ImportRenewalTracker {
    seen: BTreeMap<ImportId, (LogIndex, Duration)>,
    looked: Duration,
}

impl ImportRenewalTracker {
    /// Returns the open imports that were not renewed for `lease`.
    ///
    /// `open` lists all open imports, each with the last entry that renewed it. `now` is a monotonic clock of this
    /// process. The first call only starts the timers. After a gap of more than half a lease between two calls, all
    /// timers restart: the cause of the gap may also have prevented clients from renewing their imports.
    pub fn look(
        &mut self,
        now: Duration,
        lease: Duration,
        open: impl IntoIterator<Item = (ImportId, LogIndex)>,
    ) -> Vec<(ImportId, LogIndex)> {
        if lease / 2 < now.saturating_sub(self.looked) {
            self.seen.clear();
        }
        self.looked = now;
        let mut seen = BTreeMap::new();
        let mut due = Vec::new();
        for (import, last_kept) in open {
            let since = match self.seen.get(&import) {
                Some((before, since)) if *before == last_kept => *since,
                Some(_) | None => now,
            };
            if lease <= now.saturating_sub(since) {
                due.push((import, last_kept));
            }
            seen.insert(import, (last_kept, since));
        }
        self.seen = seen;
        due
    }

    /// The time since the last renewal of an import was first seen; `None` if the import hasn't been seen.
    #[must_use]
    pub fn idle_for(&self, import: ImportId, now: Duration) -> Option<Duration> {
        self.seen.get(&import).map(|(_, since)| now.saturating_sub(*since))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_is_kept_is_never_due_and_who_is_not_is_after_the_whole_lease() {
        let import = ImportId { opened: LogIndex(3), number: 0 };
        let lease = Duration::from_secs(10);
        let mut watch = ImportRenewalTracker::default();
        let mut look = |seconds, last_kept| watch.look(Duration::from_secs(seconds), lease, [(import, last_kept)]);
        for second in 100..109 {
            assert_eq!(look(second, LogIndex(3)), []);
        }
        for second in 109..119 {
            assert_eq!(look(second, LogIndex(5)), []);
        }
        assert_eq!(look(119, LogIndex(5)), [(import, LogIndex(5))]);
        assert_eq!(look(120, LogIndex(7)), []);
    }

    #[test]
    fn who_did_not_look_for_long_calls_nobody_abandoned() {
        let import = ImportId { opened: LogIndex(3), number: 0 };
        let lease = Duration::from_secs(10);
        let mut watch = ImportRenewalTracker::default();
        let mut look = |seconds| watch.look(Duration::from_secs(seconds), lease, [(import, LogIndex(3))]);
        assert_eq!((look(100), look(105), look(111)), (vec![], vec![], vec![]));
        assert_eq!((look(116), look(120)), (vec![], vec![]));
        assert_eq!(look(121), [(import, LogIndex(3))]);
    }

    #[test]
    fn who_is_gone_is_forgotten() {
        let mut watch = ImportRenewalTracker::default();
        watch.look(
            Duration::ZERO,
            Duration::from_secs(1),
            [(ImportId { opened: LogIndex(3), number: 0 }, LogIndex(3))],
        );
        assert_eq!(watch.look(Duration::from_secs(9), Duration::from_secs(1), []), []);
        assert!(watch.seen.is_empty());
    }
}
