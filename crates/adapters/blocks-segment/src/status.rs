//! Counters and sizes of a store.

/// Counters since the store was opened, and current sizes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Status {
    /// The number of blocks.
    pub blocks: u64,
    /// Bytes of live records.
    pub live_bytes: u64,
    /// Bytes of all other records: those that compaction can free sooner or later, and the padding of batches.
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
    /// Segments that a [rescue](crate::SegmentStore::rescue_segment) couldn't copy whole since the store was opened.
    pub segments_lost: u64,
    /// Blocks found damaged and not repaired since.
    pub damaged_blocks: u64,
    /// Segments that are not compacted, since a part can't be read. If the damage is in a known block, compaction
    /// resumes once the block is put again or deleted; otherwise, once the store is opened anew.
    pub segments_held: u64,
    /// The failed operation, if a write or sync failed. The store then refuses all writes.
    pub poisoned_by: Option<String>,
}
