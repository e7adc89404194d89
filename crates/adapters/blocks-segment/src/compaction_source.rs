//! The segment that a compaction empties: its live blocks are copied, and then its file is deleted.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::disk::DiskFile;
use crate::format::{FooterEntry, RecordMagic};

/// A segment under compaction, with the records still to examine.
#[derive(Debug)]
pub(crate) struct CompactionSource {
    pub(crate) segment: u64,
    pub(crate) mark: RecordMagic,
    /// Stays open until the segment is emptied, so that too many open files can't prevent the copying.
    pub(crate) file: Arc<dyn DiskFile>,
    pub(crate) left: VecDeque<FooterEntry>,
}
