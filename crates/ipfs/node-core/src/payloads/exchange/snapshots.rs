//! Events and messages about snapshots.

use blockraft_types::{LostLogTail, NodeId, Position};

use crate::payloads::exchange::PayloadExchange;
use crate::payloads::input::ExchangeInput;
use crate::payloads::ledger::LogProtectionEnd;
use crate::payloads::message::ExchangeMessage;
use crate::payloads::payload::Payload;
use crate::payloads::snapshot_import::{ImportContext, SnapshotImport};
use crate::payloads::ticket::SnapshotExportId;

impl<P: Payload> PayloadExchange<P> {
    /// Delays the sweep for orphaned blocks until an entry or a snapshot has replaced the lost tail of the log, because
    /// the lost entries' blocks would look like orphans. Call this before the log is replayed.
    ///
    /// Even during the delay, a full store drops the blocks that an incoming snapshot doesn't reference.
    pub(crate) const fn await_lost_tail(&mut self, lost: LostLogTail) {
        self.reclamation.log_lost(lost);
    }

    pub(super) fn step_snapshot(&mut self, input: ExchangeInput<P>) {
        match input {
            ExchangeInput::SnapshotOffered { from, least } => {
                self.importing(|import, round| import.offered(from, least, round));
            }
            ExchangeInput::ExportReady { export, manifest } => {
                self.exports.opened(export, manifest, &self.tickets, &mut self.out);
            }
            ExchangeInput::ChunkSent { export } => self.exports.chunk_sent(export, self.now),
            ExchangeInput::ChunkArrived { from: _, export, chunk } => {
                self.importing(|import, round| import.arrived(export, chunk, round));
            }
            ExchangeInput::ChunkImported => self.importing(SnapshotImport::imported),
            ExchangeInput::ImportSealed { outcome } => self.importing(|import, round| import.sealed(outcome, round)),
            ExchangeInput::ImportCleared => self.reclamation.sweep_again(self.now),
            ExchangeInput::SnapshotInstalled { position } => {
                self.installed(position);
                self.importing(|import, round| import.installed(position, round));
            }
            ExchangeInput::SnapshotUnneeded { position } => {
                self.importing(|import, round| import.unneeded(position, round));
            }
            _ => {}
        }
    }

    pub(super) fn receive_snapshot(&mut self, from: NodeId, message: ExchangeMessage) {
        match message {
            // Don't export a snapshot to a removed peer, which may have asked before its removal. A peer that a forced
            // recovery removed may still be part of a running majority of the old cluster, whose log has diverged from
            // this node's.
            ExchangeMessage::SnapshotWanted(_) if self.view.is_removed(from) => {}
            ExchangeMessage::SnapshotWanted(wanted) => {
                let moment = (self.now, self.applied, &self.config);
                self.exports.wanted(from, wanted, moment, (&mut self.tickets, &mut self.out));
            }
            ExchangeMessage::ExportOpened(opened) => self.importing(|import, round| import.opened(from, opened, round)),
            ExchangeMessage::ChunkWanted(wanted) => {
                let components = (&self.tickets, &mut self.out);
                self.exports.chunk_wanted(from, wanted, (self.now, &self.config), components);
            }
            ExchangeMessage::ExportGone(export) => self.importing(|import, round| import.gone(export, round)),
            ExchangeMessage::ExportClosed(export) => {
                if let Some(counter) = self.tickets.own(export) {
                    self.exports.closed(from, SnapshotExportId(counter), &mut self.out);
                }
            }
            ExchangeMessage::ExportNeeded(needed) => {
                let components = (&self.tickets, &mut self.out);
                self.exports.needed(from, needed, (self.now, self.applied), components);
            }
            _ => {}
        }
    }

    pub(super) fn tick_snapshots(&mut self) {
        if self.ledger.is_short()
            && let Some((delete, _)) = self.ledger.held_back()
            && delete <= self.inlines.floor()
        {
            self.exports.close_keeping(delete, &mut self.out);
        }
        self.exports.close_interrupted_keeping(self.eviction.wanted(), &mut self.out);
        // When measuring how much log an export retains, count only applied entries. Unapplied ones stay in the log
        // anyway, and may be waiting for the member that is receiving the snapshot.
        let written = |pinned| self.log.bytes_between(pinned, self.applied);
        self.exports.tick((self.now, self.applied, &self.config), written, &mut self.out);
        self.importing(SnapshotImport::tick);
    }

    /// Handles the installation of a snapshot: any catalog record may have changed, and log entries up to `position` no
    /// longer protect their blocks. Later entries of the old log have earlier terms than the entries to come, so they
    /// count as truncated.
    fn installed(&mut self, position: Position) {
        self.applied = self.applied.max(position.index);
        for named in self.log.compact(position.index) {
            self.ledger.log_lost(named.name, LogProtectionEnd::Compacted);
        }
        while self.ledger.compacted(position.index) < position.index {}
        self.ledger.forget_rows();
        self.reclamation.log_reaches(position.term);
        // Sweep the store for orphans again: an abandoned earlier import may have left blocks that the installed
        // snapshot doesn't reference.
        self.reclamation.sweep_again(self.now);
    }

    pub(super) fn importing(&mut self, act: impl FnOnce(&mut SnapshotImport, &mut ImportContext<'_, P>)) {
        self.may_fetch = true;
        let mut round = ImportContext {
            now: self.now,
            config: &self.config,
            view: &self.view,
            applied: self.applied,
            lacks_space: self.capacity_monitor.has_shortage(),
            is_left_out: self.is_left_out,
            is_dispensable: self.is_dispensable,
            reclamation: &mut self.reclamation,
            ledger: &mut self.ledger,
            fetches: &mut self.fetches,
            tickets: &mut self.tickets,
            out: &mut self.out,
        };
        act(&mut self.import, &mut round);
    }
}
