//! The state that a member's reads, writes and tiering tasks share.

use core::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::{Block, Multihash};
use blockraft_catalog::ReadRowError;
use blockraft_catalog::tiering::CommandPosition;
use blockraft_types::LogIndex;
use parking_lot::Mutex;

use crate::tiering::access_times::AccessTimes;
use crate::tiering::host::TieringCatalog;
use crate::tiering::ownership::KnownPrefixOwnership;
use crate::tiering::policy::{TieringPolicy, disk_bytes_for};
use crate::tiering::promotion_queue::PromotionQueue;

/// A member's in-memory tiering state, such as the size of its local copies and the current failures of its tasks.
#[derive(Debug, Default)]
pub struct TieringState {
    /// The size of the local copies at the last measurement, plus all bytes stored since that measurement began.
    local_bytes: AtomicU64,
    evicted_bytes: AtomicU64,
    /// When blocks were last packed or evicted, in milliseconds since 1970.
    moved_at: AtomicU64,
    has_failed: AtomicBool,
    pub(crate) lacking_bytes: Mutex<Option<u64>>,
    /// The number of snapshots that the catalog had installed when the count of `lacking_bytes` began. Set after that
    /// count.
    pub(crate) counted_snapshots: AtomicU64,
    pub(crate) oldest_check: Mutex<Option<u64>>,
    pub(crate) access_times: Mutex<AccessTimes>,
    pub(crate) promotion_queue: PromotionQueue,
    pub(crate) ownership: KnownPrefixOwnership,
    suspects: Mutex<BTreeSet<CommandPosition>>,
    failures: Mutex<BTreeMap<&'static str, String>>,
}

impl TieringState {
    /// How long writes wait for the first check of the bucket. A cluster that starts during a bucket outage must still
    /// accept writes.
    pub const FIRST_CHECK_TIMEOUT: Duration = Duration::from_secs(3);

    /// Notes that a client reads a block, while `applied` is the last applied entry. The block's local copy is then
    /// evicted later.
    pub fn note_read(&self, name: &Multihash, applied: LogIndex) {
        self.access_times.lock().note_read(name, applied);
    }

    /// Queues a block that was read from a pack for local caching, but only if it has a recent [noted
    /// read](Self::note_read).
    pub fn offer(&self, block: &Block) {
        if self.access_times.lock().is_recent(block.multihash()) {
            self.promotion_queue.add(block);
        }
    }

    /// Adds a newly stored copy of `length` bytes to the local disk usage.
    pub fn stored(&self, length: u32) {
        self.local_bytes.fetch_add(disk_bytes_for(length), Ordering::Relaxed);
    }

    /// The approximate disk space that the local copies take. Only a member with a limit on its local bytes measures
    /// them.
    #[must_use]
    pub fn local_bytes(&self) -> u64 {
        self.local_bytes.load(Ordering::Relaxed)
    }

    /// The bytes of all evicted copies.
    #[must_use]
    pub fn evicted_bytes(&self) -> u64 {
        self.evicted_bytes.load(Ordering::Relaxed)
    }

    /// The bytes of the packed blocks without a local copy, at the last count. Only a member without a limit on its
    /// local bytes counts them.
    #[must_use]
    pub fn lacking_bytes(&self) -> Option<u64> {
        *self.lacking_bytes.lock()
    }

    /// As [`lacking_bytes`](Self::lacking_bytes), but `None` if a snapshot was installed since the last count. Only a
    /// snapshot adds packed blocks to the catalog without their copies.
    #[must_use]
    pub fn current_lacking_bytes(&self, rows: &TieringCatalog) -> Option<u64> {
        let is_current = self.counted_snapshots.load(Ordering::SeqCst) == rows.installed_snapshots();
        self.lacking_bytes().filter(|_| is_current)
    }

    /// When the least recently scrubbed pack was last scrubbed, in seconds since 1970, as this member last saw it as
    /// the leader.
    #[must_use]
    pub fn oldest_check(&self) -> Option<u64> {
        *self.oldest_check.lock()
    }

    /// Whether the local capacity is nearly used up.
    #[must_use]
    pub fn is_nearly_full(&self, policy: &TieringPolicy) -> bool {
        policy.is_crowded_by(self.local_bytes())
    }

    /// Whether a put should wait a moment: the local capacity is nearly used up, but recent uploads or evictions
    /// suggest that space will be freed soon.
    #[must_use]
    pub fn should_delay_put(&self, policy: &TieringPolicy, now: Duration) -> bool {
        let since = now.abs_diff(Duration::from_millis(self.moved_at.load(Ordering::Relaxed)));
        self.is_nearly_full(policy) && since < policy.beat * MOVING_BEATS
    }

    /// Notes a pack that was found missing or corrupt. The reporting task then marks it as damaged in the catalog.
    pub fn suspect(&self, pack: CommandPosition) {
        let mut suspects = self.suspects.lock();
        if suspects.len() < SUSPECTS_MAX {
            suspects.insert(pack);
        }
    }

    /// Notes that a read or a probe of the bucket failed.
    pub fn failed(&self) {
        self.has_failed.store(true, Ordering::Relaxed);
    }

    /// Whether the bucket has [failed](Self::failed) since the last call.
    #[must_use]
    pub fn take_failure(&self) -> bool {
        self.has_failed.swap(false, Ordering::Relaxed)
    }

    /// The id of the bucket attachment in which this cluster was found to be replaced, by another cluster's takeover or
    /// by a newer history in the bucket. While that bucket stays attached, the member should refuse writes, because
    /// they can't be saved.
    #[must_use]
    pub fn replaced_in(&self) -> Option<u64> {
        self.ownership.replaced_in()
    }

    /// Returns a future that waits for the member's first attempt to find out whether the cluster was
    /// [replaced](Self::replaced_in); `None` once that attempt has ended.
    #[must_use]
    pub fn first_check(&self) -> Option<impl Future<Output = ()>> {
        (!self.ownership.has_started()).then(|| Box::pin(self.ownership.started()))
    }

    /// Returns a future that waits until [`replaced_in`](Self::replaced_in) is reliable: the member has caught up with
    /// what the cluster recorded, and has then checked the bucket or found it unreachable. Returns `None` once that has
    /// happened.
    #[must_use]
    pub fn first_result(&self) -> Option<impl Future<Output = ()>> {
        (!self.ownership.is_informed()).then(|| Box::pin(self.ownership.informed()))
    }

    /// Brings [`replaced_in`](Self::replaced_in) up to date with the catalog. The tasks do so every ten beats.
    ///
    /// # Errors
    /// The catalog can't be read.
    pub fn read_replacement(&self, rows: &TieringCatalog) -> Result<(), ReadRowError> {
        self.ownership.read_record(rows)
    }

    /// The error message of a task that has failed and not succeeded since, if there is one.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        self.failures.lock().first_key_value().map(|(task, failure)| format!("{task}: {failure}"))
    }

    /// Replaces the earlier estimate `counted` of the local disk usage with the measured `bytes`. This is one atomic
    /// step, so no reader sees the sum of both.
    pub(crate) fn measured(&self, counted: u64, bytes: u64) {
        self.local_bytes.fetch_add(bytes.wrapping_sub(counted), Ordering::Relaxed);
    }

    pub(crate) fn evicted(&self, length: u32) {
        self.local_bytes.fetch_sub(disk_bytes_for(length).min(self.local_bytes()), Ordering::Relaxed);
        self.evicted_bytes.fetch_add(length.into(), Ordering::Relaxed);
    }

    pub(crate) fn moved(&self, now: Duration) {
        self.moved_at.store(now.as_millis() as u64, Ordering::Relaxed);
    }

    pub(crate) fn take_suspects(&self) -> BTreeSet<CommandPosition> {
        core::mem::take(&mut self.suspects.lock())
    }

    /// Sets or clears the recorded failure of a task. Returns whether a failure was recorded for the task before.
    pub(crate) fn note(&self, task: &'static str, failure: Option<String>) -> bool {
        let mut failures = self.failures.lock();
        match failure {
            Some(failure) => failures.insert(task, failure).is_some(),
            None => failures.remove(task).is_some(),
        }
    }
}

/// For this many beats (100 ms by default) after the last pack upload or eviction, more local disk space is expected to
/// become free.
const MOVING_BEATS: u32 = 50;

/// The maximum number of possibly damaged packs that are remembered. Later reads, the sweep and the scrub find any
/// others.
const SUSPECTS_MAX: usize = 256;
