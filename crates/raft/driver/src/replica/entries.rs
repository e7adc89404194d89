//! Combines the entry metadata from the core with the entry bodies, for writing to the log and for applying to the
//! state machine.

use blockraft_core::ready::CommittedRange;
use blockraft_core::{PersistBatch, PositionWithDigest, ProposalTicket};
use blockraft_log::{Anchor, LogWriteBatch};
use blockraft_types::{Entry, EntryKind, EntryMetadata, Position};
use bytes::Bytes;

use crate::effect::{ApplyRange, Effect};
use crate::gate::{AppendGate, LogEvent};
use crate::replica::Replica;

impl<G: AppendGate> Replica<G> {
    pub(super) fn persist(&mut self, persist: PersistBatch) {
        let PersistBatch { ticket, reset, hard_state, truncate_from, mut heads } = persist;
        self.persists.issue(ticket.number(), self.tick);
        if reset.is_some() || truncate_from.is_some() {
            self.verification.give_up();
        }
        if let Some(from) = truncate_from {
            self.compaction.truncated(from);
            self.damage.remove(|index| index >= from);
            self.gate.observe(LogEvent::Truncated { from });
        }
        let mut proposed = Vec::with_capacity(self.accepted.len().min(heads.len()));
        let entries: Vec<Entry> = heads.drain(..).map(|head| self.entry(head, &mut proposed)).collect();
        self.raft.recycle_heads(heads);
        self.effects.extend(self.retention.appended(truncate_from, &entries).map(Effect::Alarm));
        if let Some(last) = entries.last() {
            self.handed = last.head.position.index;
            for Entry { head, body } in &entries {
                self.compaction.appended(head.position.index, body.len() as u64);
            }
            self.gate.observe(LogEvent::Appended { entries: &entries });
        }
        for (ticket, position) in proposed {
            self.gate.observe(LogEvent::ProposalAccepted { ticket, position });
        }
        let reset = reset.map(|PositionWithDigest { position, chain }| Anchor { position, chain });
        self.writes.push(reset, LogWriteBatch { ticket, hard_state, truncate_from, entries }, &mut self.effects);
    }

    /// Builds the full entry for the metadata `head` from the core. The body is always available, because it is stored
    /// before its entry is passed to the core.
    fn entry(&mut self, head: EntryMetadata, proposed: &mut Vec<(ProposalTicket, Position)>) -> Entry {
        let position = head.position;
        if let Some(entry) = self.cache.get(position.index).filter(|entry| entry.head == head) {
            return entry.clone();
        }
        let body = match (&head.kind, self.accepted.remove(position.index)) {
            (EntryKind::Command, Some(body)) if body.digest == head.body_digest => {
                proposed.push((body.ticket, position));
                body.bytes
            }
            (EntryKind::Command, _) => unreachable!("the core refers to an unknown command body: {position}"),
            (EntryKind::Blank | EntryKind::Membership(_), _) => Bytes::new(),
        };
        let entry = Entry { head, body };
        self.cache.push(entry.clone());
        entry
    }

    pub(super) fn apply(&mut self, committed: CommittedRange) {
        let CommittedRange { first, last } = committed;
        let count = last.index.next().since(first) as usize;
        let run = if self.backlog.has_capacity() { self.cache.run(first, last.index, u64::MAX) } else { None };
        let entries: Option<Vec<Entry>> = run.filter(|run| run.len() == count).map(|run| run.cloned().collect());
        if let Some(entries) = &entries {
            self.backlog.give(last.index, entries);
        }
        self.effects.push(Effect::Apply(ApplyRange { first, last, entries }));
    }
}
