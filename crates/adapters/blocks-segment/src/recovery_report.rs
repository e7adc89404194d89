//! The report of what recovery found when the store was opened.

use blockraft_blocks::Multihash;

/// What recovery found when the store was opened.
///
/// Replayed records and torn bytes are normal; everything else is damage.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecoveryReport {
    /// Blocks with damaged records, among the records that had to be read. Fetch the blocks elsewhere and put them
    /// again.
    pub damaged: Vec<DamagedBlock>,
    /// Ranges without readable headers, and synced data beyond the end of a file, where acknowledged records may be
    /// lost.
    pub gaps: Vec<DamagedRange>,
    /// Segments without a readable header, and missing segments that the index points into.
    pub lost_segments: Vec<u64>,
    /// How many records were missing from the index, and were added to it.
    pub replayed_records: u64,
    /// How many unacknowledged bytes were cut off or voided.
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
