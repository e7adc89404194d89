//! A member's settings for tiered storage.

use core::time::Duration;

use blockraft_catalog::CatalogState;

/// A member's settings for tiered storage. Except for `local_bytes`, the leader's settings apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TieringPolicy {
    /// The capacity for blocks on this member. Without a limit, which is the default, the member evicts nothing.
    pub local_bytes: Option<u64>,
    /// A pack is closed once its blocks have this many bytes; 40 MiB by default, which is also the maximum.
    pub pack_bytes: u64,
    /// How long queued blocks wait for a full pack before a smaller one is uploaded; a minute by default.
    pub pack_delay: Duration,
    /// The time between two checkpoints while the cluster receives writes; an hour by default.
    pub checkpoint_interval: Duration,
    /// The number of checkpoints that are kept, from 1 to 100; 2 by default.
    pub checkpoints_kept: usize,
    /// A catalog of at most this many bytes is stored in full in each checkpoint, not as an increment; 256 KiB by
    /// default.
    pub small_catalog_bytes: u64,
    /// The time between two restore points while the cluster receives writes, unless `pack_delay` is longer; a minute
    /// by default.
    pub point_interval: Duration,
    /// How far back the restore points reach; by default as far as `removal_delay`.
    pub restore_period: Option<Duration>,
    /// How long an unused pack stays in the bucket; a day by default.
    pub removal_delay: Duration,
    /// The time between two scrubs of the same pack; 30 days by default. `None` disables the scrub.
    pub scrub_interval: Option<Duration>,
    /// The maximum rate at which the scrub reads packs, in bytes per second; 4 MiB by default.
    pub scrub_bytes_per_second: u64,
    /// Whether the scrub may read faster than `scrub_bytes_per_second` as the total size of the packs grows, so that a
    /// pass takes at most half of `scrub_interval`; true by default. Has an effect only while `scrub_bytes_per_second`
    /// has its default value.
    pub scrub_follows_size: bool,
    /// The pause of an idle task, called a *beat*; 100 ms by default. All other pauses are multiples of it.
    pub beat: Duration,
}

impl Default for TieringPolicy {
    fn default() -> Self {
        Self {
            local_bytes: None,
            pack_bytes: PACK_BYTES_MAX,
            pack_delay: Duration::from_secs(60),
            checkpoint_interval: Duration::from_secs(60 * 60),
            checkpoints_kept: 2,
            small_catalog_bytes: 256 << 10,
            point_interval: Duration::from_secs(60),
            restore_period: None,
            removal_delay: Duration::from_secs(24 * 60 * 60),
            scrub_interval: Some(Duration::from_secs(30 * 24 * 60 * 60)),
            scrub_bytes_per_second: 4 << 20,
            scrub_follows_size: true,
            beat: Duration::from_millis(100),
        }
    }
}

impl TieringPolicy {
    /// Whether all blocks of a cluster fit into the local capacity, with space left for puts.
    #[must_use]
    pub fn has_space_for(&self, state: &CatalogState) -> bool {
        self.eighths(7)
            .is_none_or(|space| state.bytes.saturating_add(state.blocks.saturating_mul(disk_bytes_for(0))) <= space)
    }

    /// The size at which a pack is closed, chosen so that several packs fit into the local capacity.
    pub(crate) fn full_pack_bytes(&self) -> u64 {
        self.pack_bytes.min(self.local_bytes.unwrap_or(u64::MAX) / 8).clamp(1, PACK_BYTES_MAX)
    }

    /// The scrub rate in bytes per second, for packs with a total size of `pack_bytes`.
    pub(crate) fn scrub_rate(&self, pack_bytes: u64) -> u64 {
        let follows = self.scrub_follows_size && self.scrub_bytes_per_second == Self::default().scrub_bytes_per_second;
        let needed = self.scrub_interval.filter(|_| follows).and_then(|it| pack_bytes.checked_div(it.as_secs() / 2));
        self.scrub_bytes_per_second.max(needed.unwrap_or(0)).max(1)
    }

    /// Whether copies of this total size nearly use up the local capacity.
    pub(crate) fn is_crowded_by(&self, bytes: u64) -> bool {
        self.eighths(6).is_some_and(|mark| mark < bytes)
    }

    /// Returns the given number of eighths of `local_bytes`; `None` if local storage is unlimited.
    pub(crate) fn eighths(&self, eighths: u64) -> Option<u64> {
        self.local_bytes.map(|bytes| bytes / 8 * eighths)
    }
}

/// The disk space that the local copy of a block takes, including the block store's records for its put and its delete.
pub(crate) fn disk_bytes_for(length: u32) -> u64 {
    u64::from(length) + 256
}

/// The maximum pack size. Uploading a pack takes three requests, so a GiB takes about 80.
const PACK_BYTES_MAX: u64 = 40 << 20;

#[cfg(test)]
mod tests {
    use super::TieringPolicy;

    #[test]
    fn the_rate_of_the_scrub_follows_the_size_unless_it_is_set() {
        let policy = TieringPolicy::default();
        let large = 100 << 40;
        assert_eq!(policy.scrub_rate(1 << 40), 4 << 20);
        assert_eq!(large / policy.scrub_rate(large), 15 * 24 * 60 * 60);
        assert_eq!(TieringPolicy { scrub_bytes_per_second: 5, ..policy }.scrub_rate(large), 5);
        assert_eq!(TieringPolicy { scrub_follows_size: false, ..policy }.scrub_rate(large), 4 << 20);
    }
}
