//! A log in memory that checks nothing, like the log of the other side.

use std::collections::VecDeque;
use std::sync::Arc;

use blockraft_log::{
    Anchor, CompactError, CreateGroupError, LoadError, LogReader, LogState, LogStore, LogWriteBatch, PersistError,
    ReadError, ResetError, WriteTotals,
};
use blockraft_types::{Entry, GroupId, HardState, LogIndex, PersistReceipt};
use parking_lot::Mutex;

/// The log of one group.
#[derive(Clone, Debug, Default)]
pub(crate) struct PlainLog(Arc<Mutex<Kept>>);

#[derive(Debug, Default)]
struct Kept {
    /// `None` before the group was created.
    anchor: Option<Anchor>,
    /// The entries after `anchor`.
    entries: VecDeque<Entry>,
}

impl Kept {
    fn offset_of(&self, index: LogIndex) -> usize {
        let before = self.anchor.map_or(LogIndex::ZERO, |anchor| anchor.position.index);
        (index.previous().since(before) as usize).min(self.entries.len())
    }
}

impl LogStore for PlainLog {
    fn groups(&self) -> Vec<GroupId> {
        vec![GroupId(0)]
    }

    fn create_group(&mut self, _group: GroupId, anchor: Anchor) -> Result<(), CreateGroupError> {
        self.0.lock().anchor = Some(anchor);
        Ok(())
    }

    fn load(&self, _group: GroupId) -> Result<Option<LogState>, LoadError> {
        Ok(self.0.lock().anchor.map(|anchor| LogState::empty(HardState::default(), anchor)))
    }

    fn persist(&mut self, batches: Vec<LogWriteBatch>) -> Result<Vec<PersistReceipt>, PersistError> {
        let mut kept = self.0.lock();
        let mut receipts = Vec::with_capacity(batches.len());
        for batch in batches {
            if let Some(from) = batch.truncate_from {
                let left = kept.offset_of(from);
                kept.entries.truncate(left);
            }
            kept.entries.extend(batch.entries);
            receipts.push(batch.ticket.redeem());
        }
        Ok(receipts)
    }

    fn compact(&mut self, _group: GroupId, through: LogIndex) -> Result<Anchor, CompactError> {
        let mut kept = self.0.lock();
        let dropped = kept.offset_of(through.next());
        let last = kept.entries.drain(..dropped).next_back();
        if let Some(Entry { head, .. }) = last {
            kept.anchor = Some(Anchor { position: head.position, chain: head.chain });
        }
        Ok(kept.anchor.expect("the group was created"))
    }

    fn reset(&mut self, _group: GroupId, anchor: Anchor) -> Result<(), ResetError> {
        *self.0.lock() = Kept { anchor: Some(anchor), entries: VecDeque::new() };
        Ok(())
    }

    fn reader(&self) -> Arc<dyn LogReader> {
        Arc::new(self.clone())
    }

    fn totals(&self) -> WriteTotals {
        WriteTotals::default()
    }
}

impl LogReader for PlainLog {
    fn entries(
        &self,
        _group: GroupId,
        first: LogIndex,
        last: LogIndex,
        _bytes_max: u64,
    ) -> Result<Vec<Entry>, ReadError> {
        let kept = self.0.lock();
        let first = kept.offset_of(first);
        let end = kept.offset_of(last.next());
        Ok(kept.entries.range(first..end.max(first)).cloned().collect())
    }
}
