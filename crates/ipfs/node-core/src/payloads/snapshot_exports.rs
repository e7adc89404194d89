//! Exports of snapshots to members that are far behind.
//!
//! An export is a consistent view of this node's state, read in chunks. An open export limits log compaction, so that
//! the entries the receiver needs next stay in the log, together with the bytes of blocks deleted since. After the
//! installation, the log is kept from the receiver's last durable entry on, until the receiver has caught up. Otherwise
//! a log compacted faster than the receiver reads would require one snapshot after another.
//!
//! An export is closed when the receiver is silent for too long (dead or stuck) or when the kept part of the log grows
//! too large. When space is short, an export is also closed if it keeps deleted blocks from being reclaimed, or if it
//! holds up an eviction after its receiver has disconnected. The receiver then asks for a newer snapshot and keeps the
//! payloads that it has already fetched.
//!
//! By default, a node closes an export after a minute without progress, or when it retains a million log entries, a
//! million deleted blocks, or 16 GiB of log and deleted blocks while as many bytes have been put.

use std::collections::BTreeMap;

use blockraft_blocks::Multihash;
use blockraft_types::{LogIndex, NodeId, RemoteRequestId};

use crate::payloads::config::PayloadExchangeConfig;
use crate::payloads::effect::ExchangeEffect;
use crate::payloads::ledger::{BlockLedger, LocalBlockPresence};
use crate::payloads::manifest::SnapshotManifest;
use crate::payloads::message::{
    ExchangeMessage, SnapshotChunkRequest, SnapshotExportKeepAlive, SnapshotExportRequest, SnapshotExportResponse,
};
use crate::payloads::payload::Payload;
use crate::payloads::retained_log::{RetainedLog, RetentionCost};
use crate::payloads::ticket::SnapshotExportId;
use crate::payloads::tickets::RequestIdAllocator;

#[derive(Debug, Default)]
pub(crate) struct SnapshotExports {
    open: BTreeMap<SnapshotExportId, SnapshotExportState>,
    /// Deleted blocks whose length the store hasn't reported yet, each with the index of the log entry that deleted it.
    unmeasured: BTreeMap<Multihash, LogIndex>,
}

#[derive(Debug)]
struct SnapshotExportState {
    to: NodeId,
    /// The id of the receiver's snapshot request.
    asked: RemoteRequestId,
    /// The index after which log entries must not be compacted while the export is open.
    pinned: LogIndex,
    kept: RetainedLog,
    /// The snapshot's manifest; `None` until the catalog view has been opened.
    manifest: Option<SnapshotManifest>,
    reading: SnapshotViewState,
    used_at: u64,
    /// The receiver has disconnected and not used the export since. It may have stopped, or restarted and forgotten it.
    is_interrupted: bool,
}

impl SnapshotExportState {
    const fn note_request(&mut self, now: u64) {
        self.used_at = now;
        self.is_interrupted = false;
    }
}

/// Whether the export's consistent view of the catalog is idle, being read or released.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SnapshotViewState {
    Idle,
    /// A chunk is being read from the catalog and sent.
    Chunk,
    /// The receiver has all chunks, and the catalog view has been released.
    Over,
}

impl SnapshotExports {
    /// Handles a request for a snapshot. A member has at most one export; a repeated request gets the same response.
    pub(crate) fn wanted<P>(
        &mut self,
        from: NodeId,
        wanted: SnapshotExportRequest,
        (now, applied, config): (u64, LogIndex, &PayloadExchangeConfig),
        (tickets, out): (&mut RequestIdAllocator, &mut Vec<ExchangeEffect<P>>),
    ) {
        let known = self.open.iter_mut().find(|(_, export)| export.to == from);
        if let Some((&ticket, export)) = known {
            if export.asked == wanted.ticket {
                export.note_request(now);
                let opened = export.manifest.clone();
                out.extend(opened.map(|manifest| told(from, wanted.ticket, tickets.remote(ticket.0), manifest)));
                return;
            }
            self.close(ticket, out);
        }
        if self.open.len() >= config.exports_max || applied < wanted.least {
            return;
        }
        let ticket = SnapshotExportId(tickets.draw());
        // Stop log compaction before the snapshot's view of the catalog opens, so that all entries after the snapshot
        // stay available to the receiver.
        let export = SnapshotExportState {
            to: from,
            asked: wanted.ticket,
            pinned: applied,
            kept: RetainedLog::default(),
            manifest: None,
            reading: SnapshotViewState::Idle,
            used_at: now,
            is_interrupted: false,
        };
        self.open.insert(ticket, export);
        out.push(ExchangeEffect::OpenExport { export: ticket });
    }

    /// Handles the result of opening an export's catalog view, and sends the manifest to the receiver. `manifest` is
    /// `None` if opening failed.
    pub(crate) fn opened<P>(
        &mut self,
        ticket: SnapshotExportId,
        manifest: Option<SnapshotManifest>,
        tickets: &RequestIdAllocator,
        out: &mut Vec<ExchangeEffect<P>>,
    ) {
        let Some(export) = self.open.get_mut(&ticket) else {
            out.push(ExchangeEffect::CloseExport { export: ticket });
            return;
        };
        let Some(manifest) = manifest else {
            self.open.remove(&ticket);
            return;
        };
        export.pinned = export.pinned.max(manifest.position.index);
        export.manifest = Some(manifest.clone());
        out.push(told(export.to, export.asked, tickets.remote(ticket.0), manifest));
    }

    /// Handles the receiver's request for the next chunk.
    pub(crate) fn chunk_wanted<P>(
        &mut self,
        from: NodeId,
        wanted: SnapshotChunkRequest,
        (now, config): (u64, &PayloadExchangeConfig),
        (tickets, out): (&RequestIdAllocator, &mut Vec<ExchangeEffect<P>>),
    ) {
        let ticket = tickets.own(wanted.export).map(SnapshotExportId);
        let export = ticket.and_then(|ticket| Some((ticket, self.open.get_mut(&ticket)?)));
        let is_readable =
            |export: &SnapshotExportState| export.manifest.is_some() && export.reading != SnapshotViewState::Over;
        let Some((ticket, export)) = export.filter(|(_, export)| export.to == from && is_readable(export)) else {
            out.push(ExchangeEffect::Send { to: from, message: ExchangeMessage::ExportGone(wanted.export) });
            return;
        };
        export.note_request(now);
        // Ignore the request if a chunk is already being sent, so that repeated requests cost nothing.
        if export.reading == SnapshotViewState::Idle {
            export.reading = SnapshotViewState::Chunk;
            let rows_max = config.chunk_rows_max;
            let payload_bytes_max = config.chunk_payload_bytes_max;
            let to = from;
            let remote = wanted.export;
            let after = wanted.after;
            out.push(ExchangeEffect::SendChunk { to, export: ticket, remote, after, rows_max, payload_bytes_max });
        }
    }

    /// Records that sending a chunk has finished, successfully or not, so that the next may be sent.
    pub(crate) fn chunk_sent(&mut self, ticket: SnapshotExportId, now: u64) {
        if let Some(export) = self.open.get_mut(&ticket) {
            if export.reading == SnapshotViewState::Chunk {
                export.reading = SnapshotViewState::Idle;
            }
            export.used_at = now;
        }
    }

    /// Handles the receiver's progress report, which asks to keep retaining the log. Ends the export once the receiver
    /// has caught up.
    pub(crate) fn needed<P>(
        &mut self,
        from: NodeId,
        needed: SnapshotExportKeepAlive,
        (now, applied): (u64, LogIndex),
        (tickets, out): (&RequestIdAllocator, &mut Vec<ExchangeEffect<P>>),
    ) {
        let ticket = tickets.own(needed.export).map(SnapshotExportId);
        let export = ticket.and_then(|ticket| Some((ticket, self.open.get_mut(&ticket)?)));
        let open = export.filter(|(_, export)| export.to == from);
        let gone = ExchangeEffect::Send { to: from, message: ExchangeMessage::ExportGone(needed.export) };
        let Some((ticket, export)) = open else { return out.push(gone) };
        let Some(covered) = export.manifest.as_ref().map(|manifest| manifest.position.index) else { return };
        export.note_request(now);
        if needed.after <= covered {
            return;
        }
        export.pinned = export.pinned.max(needed.after);
        let is_level = applied.since(export.pinned) <= CAUGHT_UP_ENTRIES_MAX;
        if core::mem::replace(&mut export.reading, SnapshotViewState::Over) != SnapshotViewState::Over {
            out.push(ExchangeEffect::CloseExport { export: ticket });
        }
        if is_level {
            self.open.remove(&ticket);
            out.push(gone);
        }
    }

    /// Closes an export at its receiver's request.
    pub(crate) fn closed<P>(&mut self, from: NodeId, ticket: SnapshotExportId, out: &mut Vec<ExchangeEffect<P>>) {
        if self.open.get(&ticket).is_some_and(|export| export.to == from) {
            self.close(ticket, out);
        }
    }

    pub(crate) fn disconnected(&mut self, peer: NodeId) {
        self.open.values_mut().filter(|export| export.to == peer).for_each(|export| export.is_interrupted = true);
    }

    /// Adds `cost` to the space that every open export attributes to retaining the applied entry at `index`.
    pub(crate) fn charge(&mut self, index: LogIndex, cost: RetentionCost) {
        self.open.values_mut().for_each(|export| export.kept.add(index, cost));
    }

    /// If an export keeps a deleted block from being reclaimed, adds the block to the retention cost of the delete
    /// entry at `index`. Queries the store for the block's length if necessary.
    pub(crate) fn deleted<P: Payload>(
        &mut self,
        name: Multihash,
        index: LogIndex,
        ledger: &mut BlockLedger<P>,
        out: &mut Vec<ExchangeEffect<P>>,
    ) {
        if self.open.values().any(|export| export.pinned < index) {
            self.unmeasured.insert(name, index);
            ledger.stat(name, out);
            self.measured(name, ledger);
        }
    }

    /// Adds a deleted block's length to the retention cost of its delete entry, once no store operation on the block is
    /// in progress.
    pub(crate) fn measured<P: Payload>(&mut self, name: Multihash, ledger: &BlockLedger<P>) {
        if let Some(&index) = self.unmeasured.get(&name)
            && ledger.presence(name) != LocalBlockPresence::Busy
        {
            self.unmeasured.remove(&name);
            self.charge(
                index,
                RetentionCost { bytes: ledger.durable_length(name).map_or(0, u64::from), deleted_blocks: 1 },
            );
        }
    }

    /// Closes exports that are idle for too long or keep too much of the log. `written` returns the payload bytes of
    /// applied entries after an index.
    pub(crate) fn tick<P>(
        &mut self,
        (now, applied, config): (u64, LogIndex, &PayloadExchangeConfig),
        written: impl Fn(LogIndex) -> u64,
        out: &mut Vec<ExchangeEffect<P>>,
    ) {
        let is_over = |export: &mut SnapshotExportState| {
            let kept = export.kept.keep_after(export.pinned);
            // Cap the export's retention cost at the bytes put since the snapshot: retaining deleted blocks doesn't
            // increase disk usage unless new blocks are written.
            let bytes = kept.bytes.min(written(export.pinned));
            export.used_at.saturating_add(config.export_ticks_max) <= now
                || applied.since(export.pinned).max(kept.deleted_blocks) > config.pinned_entries_max
                || bytes > config.pinned_payload_bytes_max
        };
        self.close_if(is_over, out);
        if self.open.is_empty() {
            self.unmeasured.clear();
        }
    }

    /// Closes the exports that keep the entry at `index` in the log.
    pub(crate) fn close_keeping<P>(&mut self, index: LogIndex, out: &mut Vec<ExchangeEffect<P>>) {
        self.close_if(|export| export.pinned < index, out);
    }

    /// As [`close_keeping`](Self::close_keeping), but only closes exports whose receiver has disconnected and not used
    /// them since.
    pub(crate) fn close_interrupted_keeping<P>(&mut self, index: LogIndex, out: &mut Vec<ExchangeEffect<P>>) {
        self.close_if(|export| export.is_interrupted && export.pinned < index, out);
    }

    /// The highest index the log may be compacted to.
    pub(crate) fn floor(&self) -> LogIndex {
        self.open.values().map(|export| export.pinned).min().unwrap_or(LogIndex(u64::MAX))
    }

    pub(crate) fn len(&self) -> usize {
        self.open.len()
    }

    fn close_if<P>(&mut self, is_chosen: impl Fn(&mut SnapshotExportState) -> bool, out: &mut Vec<ExchangeEffect<P>>) {
        let chosen: Vec<SnapshotExportId> =
            self.open.iter_mut().filter_map(|(ticket, export)| is_chosen(export).then_some(*ticket)).collect();
        chosen.into_iter().for_each(|ticket| self.close(ticket, out));
    }

    fn close<P>(&mut self, ticket: SnapshotExportId, out: &mut Vec<ExchangeEffect<P>>) {
        if self.open.remove(&ticket).is_some_and(|export| export.reading != SnapshotViewState::Over) {
            out.push(ExchangeEffect::CloseExport { export: ticket });
        }
    }
}

fn told<P>(
    to: NodeId,
    asked: RemoteRequestId,
    export: RemoteRequestId,
    manifest: SnapshotManifest,
) -> ExchangeEffect<P> {
    ExchangeEffect::Send {
        to,
        message: ExchangeMessage::ExportOpened(SnapshotExportResponse { ticket: asked, export, manifest }),
    }
}

/// A receiver that is at most this many entries behind counts as caught up.
const CAUGHT_UP_ENTRIES_MAX: u64 = 16;
