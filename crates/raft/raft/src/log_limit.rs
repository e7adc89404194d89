//! The byte limit of a member's log, which the driver enforces.
//!
//! A large state needs a longer log than `max_log_bytes`, since the log must keep all that is written while a snapshot
//! is stored or sent. So the limit rises by twice the size of the snapshot. A small volume lowers it.
//!
//! With a `Database` or a local snapshot, the full snapshot counts only during a transfer.
//!
//! A compaction keeps at most a quarter of the limit for lagging members. A follower that reaches the limit stores no
//! further commands, and catches up later.

use core::sync::atomic::{AtomicU64, Ordering};
use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_driver::DriverStatus;
use blockraft_types::{LogIndex, NodeId};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::storage::files::{FileStore, SNAPSHOT, with_files};

#[derive(Debug)]
pub(crate) struct LogSizeLimit {
    configured: u64,
    inputs: Mutex<LogSizeLimitInputs>,
    bytes: AtomicU64,
    /// The index of the newest log entry that couldn't be read.
    unreadable: Mutex<Option<LogIndex>>,
}

#[derive(Debug, Default)]
struct LogSizeLimitInputs {
    /// The size of the member's snapshot file, in bytes.
    stored: u64,
    /// The bytes written so far of each snapshot that is being exported to another member.
    exported: BTreeMap<NodeId, u64>,
    /// The bytes available to the log, if known: the volume's free space plus what the log already occupies.
    space: Option<u64>,
    log_bytes: u64,
}

impl LogSizeLimit {
    pub(crate) fn new(configured: u64) -> Self {
        Self { configured, inputs: Mutex::default(), bytes: AtomicU64::new(configured), unreadable: Mutex::default() }
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn note_unreadable(&self, index: LogIndex) {
        let mut newest = self.unreadable.lock();
        *newest = Some(index).max(*newest);
    }

    /// Whether the log has an unreadable entry at or after `index`, and so must be compacted past `index` regardless of
    /// its size.
    pub(crate) fn must_pass(&self, index: LogIndex) -> bool {
        self.unreadable.lock().is_some_and(|unreadable| unreadable >= index)
    }

    /// Records the size of the snapshot being exported to `peer`, and updates the limit. Pass `None` when the transfer
    /// ends.
    pub(crate) fn set_exported(&self, peer: NodeId, bytes: Option<u64>, log_bytes: u64) {
        self.change(|inputs| {
            inputs.log_bytes = log_bytes;
            inputs.exported.remove(&peer);
            inputs.exported.extend(bytes.map(|bytes| (peer, bytes)));
        });
    }

    /// Updates the limit from the current size of the snapshot file and the space on the volume. This call blocks.
    pub(crate) fn measure(&self, files: &dyn FileStore, log_bytes: u64) {
        let stored = files.length(SNAPSHOT).unwrap_or(0);
        let space = files.log_space();
        self.change(|inputs| {
            inputs.stored = stored;
            inputs.space = space;
            inputs.log_bytes = log_bytes;
        });
    }

    /// Updates the limit once a second, as long as the log's size changes or exceeds half the limit, or a small volume
    /// keeps the limit below the configured one.
    pub(crate) async fn maintain(self: Arc<Self>, files: Arc<dyn FileStore>, status: watch::Receiver<DriverStatus>) {
        loop {
            sleep(INTERVAL).await;
            let limit = Arc::clone(&self);
            let log_bytes = status.borrow().log_bytes;
            if log_bytes != self.inputs.lock().log_bytes || self.bytes() < self.configured.max(log_bytes * 2) {
                let measure = move |files: &dyn FileStore| {
                    limit.measure(files, log_bytes);
                    Ok(())
                };
                let _repeated_soon = with_files(&files, measure).await;
            }
        }
    }

    fn change(&self, change: impl FnOnce(&mut LogSizeLimitInputs)) {
        let mut inputs = self.inputs.lock();
        change(&mut inputs);
        let snapshot = inputs.exported.values().copied().fold(inputs.stored, u64::max);
        // The limit is raised during a snapshot transfer. Afterwards, lower it only as the log shrinks, so that writes
        // don't have to wait for the log to be compacted.
        let remaining = self.bytes().min(inputs.log_bytes.saturating_mul(2));
        let wanted = self.configured.saturating_add(snapshot.saturating_mul(2)).max(remaining);
        let fitting = inputs.space.map_or(u64::MAX, |space| (space / SPACE_SHARE).max(FITTING_BYTES_MIN));
        self.bytes.store(wanted.min(fitting), Ordering::Relaxed);
    }
}

/// The log's limit is at most the available space divided by this number. A log store takes up to twice the size of its
/// entries, and the next snapshot needs space too.
const SPACE_SHARE: u64 = 4;

/// The lowest limit that a small volume can impose. A shorter log would be compacted after every large command.
const FITTING_BYTES_MIN: u64 = 8 << 20;

const INTERVAL: Duration = Duration::from_secs(1);

#[cfg(test)]
pub(crate) mod tests {
    use super::{LogSizeLimit, NodeId};

    #[test]
    pub(crate) fn a_small_volume_lowers_the_limit_whatever_the_snapshots_need() {
        let limit = LogSizeLimit::new(512 << 20);
        limit.set_exported(NodeId(2), Some(100 << 20), 0);
        for (space, expected) in [(None, 712), (Some(10_000), 712), (Some(200), 50), (Some(0), 8)] {
            limit.change(|inputs| inputs.space = space.map(|space: u64| space << 20));
            assert_eq!(limit.bytes() >> 20, expected);
        }
    }

    #[test]
    fn after_a_transfer_the_limit_falls_together_with_the_log() {
        let limit = LogSizeLimit::new(512 << 20);
        limit.set_exported(NodeId(2), Some(1_000 << 20), 0);
        for (log, expected) in [(1_800, 2_512), (900, 1_800), (1_000, 1_800), (200, 512)] {
            limit.set_exported(NodeId(2), None, log << 20);
            assert_eq!(limit.bytes() >> 20, expected);
        }
    }
}
