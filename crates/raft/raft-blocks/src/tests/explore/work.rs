//! Mirrors the writes, flushes and saves of [`crate::work`], [`crate::snapshot`] and [`crate::task`].

use std::collections::BTreeMap;
use std::io::ErrorKind;

use crate::tests::explore::invariants::{Rule, Situation};
use crate::tests::explore::model::{Model, Save, SavedState, Write, WriteKind};
use crate::tests::explore::owner::{block_of, blocks_of};
use crate::tests::explore::steps::Outcome;
use crate::tests::explore::store::{Block, BlockSet, Content};
use crate::tracker::effect::{Action, StoreWrite};
use crate::tracker::event::{Event, FlushResult, SaveResult, WriteRequest, WriteResult};
use crate::tracker::facts::StoreFault;
use crate::tracker::state::pending_writes::QueuePosition;
use crate::tracker::ticket::Ticket;

impl Model {
    pub(super) fn begin_store(&mut self) {
        self.begin_write(WriteRequest::Pending(QueuePosition::LAST));
    }

    pub(super) fn begin_removal(&mut self) {
        self.begin_write(WriteRequest::RemoveDeleted);
    }

    pub(super) fn delete_untracked(&mut self, block: Block) {
        if self.has_consent() {
            self.file_mut(block).is_protected = false;
        }
        self.begin_write(WriteRequest::RemoveUntracked(vec![self.key(block)]));
    }

    pub(super) fn begin_write(&mut self, request: WriteRequest<Block>) {
        let action = self.handle(Event::WriteRequested(request));
        self.note(matches!(action, Some(Action::PostponeFetched(_))), Situation::FetchPostponed);
        self.note(matches!(action, Some(Action::RefuseRemoval(_))), Situation::RemovalRefused);
        let Some(Action::Write(ticket, write)) = action else { return };
        let (kind, blocks) = match write {
            StoreWrite::PutPending(blocks) => (WriteKind::Pending, BlockSet::matching(|it| blocks.contains(&it))),
            StoreWrite::PutFetched { keys, .. } => (WriteKind::Fetched, blocks_of(&keys)),
            StoreWrite::DeleteFiles(_, keys) => (WriteKind::Removal, blocks_of(&keys)),
        };
        if kind == WriteKind::Removal {
            blocks.for_each(|block| self.check_removal(block));
        }
        self.running.write = Some(Write { ticket, kind, blocks });
    }

    pub(super) fn end_write(&mut self, outcome: Outcome) {
        let Write { ticket, kind, blocks } = self.running.write.take().unwrap();
        for block in blocks {
            if kind == WriteKind::Removal {
                self.note(self.rows.listed.has(block), Situation::ListedDuringRemoval);
                self.file_mut(block).delete();
            } else {
                self.put_file(block, kind, outcome);
            }
            // A power cut may tear the repair that a read error has started, as the crate documentation says.
            if kind == WriteKind::Fetched && self.running.repair.is_some_and(|repair| repair.unreadable.has(block)) {
                self.excuse_damage(block);
            }
        }
        let result = match outcome {
            Outcome::Done => WriteResult::Done { unreadable: BTreeMap::new() },
            Outcome::NoSpace => WriteResult::NoSpace(fault(ErrorKind::StorageFull)),
            Outcome::Failed => WriteResult::Failed,
        };
        self.handle(Event::WriteEnded(ticket, result));
        self.note(outcome == Outcome::Failed, Situation::WriteFailed);
        self.running.has_stopped = outcome == Outcome::Failed;
    }

    fn put_file(&mut self, block: Block, kind: WriteKind, outcome: Outcome) {
        // A put may write an intact file again, but `put_fetched` leaves it alone.
        let rewrites_files = kind == WriteKind::Pending;
        let file = self.file_mut(block);
        match (file.content, outcome) {
            (Content::Intact, Outcome::Done) if rewrites_files => file.write(Content::Intact),
            (Content::Intact, _) | (Content::Absent, Outcome::NoSpace) => {}
            (_, Outcome::Done) => file.write(Content::Intact),
            // A torn file is deleted before the put.
            (Content::Torn, Outcome::NoSpace) => file.delete(),
            (_, Outcome::Failed) => file.write(Content::Torn),
        }
    }

    pub(super) fn begin_save(&mut self) {
        let Some(Action::Save(ticket)) = self.handle(Event::SaveRequested) else { return };
        self.take_state(Some(ticket));
    }

    /// Seals the table's write buffer, or freezes the list in memory.
    pub(super) fn take_state(&mut self, ticket: Option<Ticket>) {
        if self.bounds().has_table {
            self.handle(Event::Sealed);
        }
        let rows = self.rows;
        let state =
            SavedState { listed: rows.listed, missing: rows.missing, deleted: rows.deleted, pending: BlockSet::NONE };
        let queue_end = self.tracker.status().queue_end;
        self.running.save = Some(Save { ticket, state, entries: self.applied, queue_end, is_flushing: false });
    }

    pub(super) fn fail_save(&mut self, result: SaveResult) {
        let save = self.running.save.take().unwrap();
        if result == SaveResult::NoSpace {
            self.truth.released.add(BlockSet::BOTH.without(save.state.listed));
        }
        self.handle(Event::SaveEnded(save.ticket.unwrap(), result));
    }

    pub(super) fn begin_flush(&mut self) {
        let mut action = self.handle(Event::FlushRequested { offered: QueuePosition::FIRST });
        if let Some(Action::StoreBeforeFlush(offered)) = action {
            action = self.handle(Event::FlushRequested { offered });
        }
        let Some(Action::Flush { ticket, pending }) = action else {
            return self.require(false, Rule::TrackerKeepsItsContract);
        };
        self.running.flush = Some(ticket);
        self.volumes[self.mounted].files.iter_mut().for_each(|file| file.begin_flush());
        let Some(mut save) = self.running.save else { return };
        if let Some(pending) = pending {
            save.is_flushing = true;
            save.state.pending = self.saved.pending;
            pending.changes.iter().for_each(|(key, block)| save.state.pending.set(block_of(key), block.is_some()));
        } else if !self.bounds().has_table && self.has_offered(save.queue_end) {
            save.is_flushing = true;
            let pending = self.tracker.pending_before(save.queue_end);
            save.state.pending = BlockSet::matching(|block| pending.contains(&block));
        }
        self.running.save = Some(save);
    }

    pub(super) fn end_flush(&mut self, outcome: Outcome) {
        let ticket = self.running.flush.take().unwrap();
        let is_flushed = outcome == Outcome::Done && !self.bounds().ignores_flushes;
        self.volumes[self.mounted].files.iter_mut().for_each(|file| file.end_flush(is_flushed));
        if outcome == Outcome::Failed {
            self.handle(Event::FlushEnded(ticket, FlushResult::Failed));
            self.note(true, Situation::FlushFailed);
            self.running.has_stopped = true;
            return;
        }
        self.handle(Event::FlushEnded(ticket, FlushResult::Flushed));
        let Some(save) = self.running.save.take_if(|save| save.is_flushing) else { return };
        self.saved = save.state;
        self.log.drain(..save.entries);
        self.applied -= save.entries;
        self.install = None;
        self.truth.released.remove(save.state.listed);
        if let Some(ticket) = save.ticket {
            self.handle(Event::SaveEnded(ticket, SaveResult::Saved));
        }
    }
}

pub(super) const fn fault(kind: ErrorKind) -> StoreFault {
    StoreFault { kind, text: String::new() }
}
