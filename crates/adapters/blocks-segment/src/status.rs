//! Counters and sizes of a store.

/// Counters since the store was opened, and current sizes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Status {
    /// The number of blocks.
    pub blocks: u64,
    /// Bytes of live records.
    pub live_bytes: u64,
    /// Bytes of all records that aren't live: those that compaction can eventually free, and page padding.
    pub dead_bytes: u64,
    /// The number of segment files.
    pub segments: u64,
    /// Bytes written to segment files since the store was opened.
    pub bytes_written: u64,
    /// Syncs of segment files since the store was opened.
    pub syncs: u64,
    /// Bytes copied by compaction since the store was opened, also counted in [`bytes_written`](Self::bytes_written).
    pub bytes_copied: u64,
    /// Segments removed by compaction since the store was opened.
    pub segments_removed: u64,
    /// Segments that a [rescue](crate::SegmentStore::rescue_segment) couldn't copy completely since the store was
    /// opened.
    pub segments_lost: u64,
    /// Blocks found damaged and not repaired since.
    pub damaged_blocks: u64,
    /// The number of segments excluded from compaction because part of them can't be read. If the damage is in a known
    /// block, compaction resumes once that block is put again or deleted; otherwise, once the store is reopened.
    pub segments_held: u64,
    /// The failed operation, if a write or sync failed. The store then refuses all writes.
    pub poisoned_by: Option<String>,
}
