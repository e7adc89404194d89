//! Rescues a segment whose file was deleted while the store was running.
//!
//! A deleted file stays readable while it is open, so compaction can still copy the records. They may be the only
//! copies.

use blockraft_blocks::WriteError;
use tracing::warn;

use crate::active::SpaceCheck;
use crate::compaction::CompactionThreshold;
use crate::failure::StoreFailure;
use crate::segments::{FileHandleAvailability, Segments};

impl Segments {
    /// Copies the readable records of a segment whose file was deleted to the active segment; unreadable records are
    /// lost. If there is no free space or file descriptor for the copies, the segment stays missing.
    pub(crate) fn rescue(&mut self, segment: u64) -> Result<(), WriteError> {
        self.guarded(|segments| segments.try_rescue(segment))
    }

    fn try_rescue(&mut self, segment: u64) -> Result<(), StoreFailure> {
        if !self.reader.files().is_missing(segment) {
            return Ok(());
        }
        if self.more_files == FileHandleAvailability::Refused {
            self.more_files = FileHandleAvailability::Doubtful;
        }
        self.space_to_compact = SpaceCheck::Expected;
        let is_active = segment == self.active.number();
        let file = if is_active { Some(self.active.file().clone()) } else { self.reader.files().open(segment).ok() };
        // If the active segment's file was deleted too, start a new segment to receive the copies.
        if self.reader.files().is_missing(self.active.number()) {
            self.roll()?;
            if self.more_files == FileHandleAvailability::Refused {
                return Ok(());
            }
        }
        if self.compaction.as_ref().is_none_or(|emptied| emptied.segment != segment) {
            // Compact the missing segment now. This interrupts any compaction of another segment, which resumes later,
            // as it would after a restart.
            self.compaction = file.map(|file| self.enumerate(segment, file)).transpose()?.flatten();
        }
        while self.compaction.is_some() {
            if !self.has_compaction_due(CompactionThreshold::Lazy) {
                return Ok(());
            }
            self.compact_step(CompactionThreshold::Lazy)?;
        }
        if self.reader.files().contains(segment) {
            warn!(segment, "segment_lost");
            self.reader.files().remove(segment);
            self.space.lose(segment);
            self.status.segments_lost += 1;
        } else {
            warn!(segment, "segment_rescued");
        }
        Ok(())
    }
}
