//! The report of what recovery found when the store was opened.

use blockraft_blocks::Multihash;

/// What recovery found when the store was opened.
///
/// `replayed_records` and `torn_bytes` are normal after a crash; the other fields report damage.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecoveryReport {
    /// The blocks whose records were found damaged. Recovery checks only the records that it has to read. Fetch these
    /// blocks from elsewhere and put them again.
    pub damaged: Vec<DamagedBlock>,
    /// The ranges in which acknowledged records may have been lost: those without readable record headers, and synced
    /// data that is missing from the end of a file.
    pub gaps: Vec<DamagedRange>,
    /// Segments without a readable header, and missing segments that the index points into.
    pub lost_segments: Vec<u64>,
    /// How many records were missing from the index, and were added to it.
    pub replayed_records: u64,
    /// The number of bytes of torn, unacknowledged writes that recovery truncated or replaced with filler records.
    pub torn_bytes: u64,
}

/// A block with a damaged record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DamagedBlock {
    /// The block's multihash.
    pub multihash: Multihash,
    /// The number of the segment.
    pub segment: u64,
}

/// A damaged byte range of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DamagedRange {
    /// The number of the segment.
    pub segment: u64,
    /// The offset at which the range starts.
    pub offset: u64,
    /// The length of the range.
    pub bytes: u64,
}
