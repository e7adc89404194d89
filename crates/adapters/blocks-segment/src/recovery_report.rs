//! The report of opening a store.

use blockraft_blocks::Multihash;

/// What opening a store found.
///
/// Replayed records and torn bytes are normal; the rest is damage.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecoveryReport {
    /// Blocks with damaged records, among the records that had to be read. Fetch the blocks elsewhere and put them
    /// again.
    pub damaged: Vec<DamagedBlock>,
    /// Stretches without readable headers, and synced data beyond the end of a file, where acknowledged records may be lost.
    pub gaps: Vec<DamagedRange>,
    /// Segments without a readable header, and missing segments that the index points into.
    pub lost_segments: Vec<u64>,
    /// How many records the index had still to learn.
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

/// A damaged stretch of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DamagedRange {
    /// The number of the segment.
    pub segment: u64,
    /// Where the stretch begins.
    pub offset: u64,
    /// The length of the stretch.
    pub bytes: u64,
}
