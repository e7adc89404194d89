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
    /// The segment's file. It stays open during the whole compaction, so that reaching the open file limit can't
    /// prevent reading it.
    pub(crate) file: Arc<dyn DiskFile>,
    pub(crate) left: VecDeque<FooterEntry>,
}
