//! The import of a snapshot: chunks of block records from one peer, payloads from all peers.
//!
//! Block records arrive in multihash order, at most two chunks ahead. A chunk is passed to the state machine only when
//! all its blocks are durable on this node, in a bucket, or lost on all members. Blocks that are already durable are
//! not fetched, whether they came from an earlier import, another snapshot or the log.
//!
//! The exporting peer may fail or close its export. The import then asks the current leader for a newer snapshot;
//! chunks of different snapshots are never mixed, and received payloads are kept. While payloads arrive, and afterwards
//! until the log has caught up, the exporting peer is regularly asked to keep its log.
//!
//! A node without enough free space first reads a snapshot's block records only to delete the local blocks that the
//! snapshot doesn't reference. A block that no peer delivers is skipped. An import that can't finish for either reason
//! begins again, with growing pauses.

use std::collections::{BTreeSet, VecDeque};

use blockraft_blocks::Multihash;
use blockraft_types::{LogIndex, NodeId, Position, RemoteRequestId};

use crate::payloads::config::PayloadExchangeConfig;
use crate::payloads::effect::ExchangeEffect;
use crate::payloads::fetch::{FetchPurpose, PayloadFetcher};
use crate::payloads::ledger::record::LeaseHolder;
use crate::payloads::ledger::{BlockLedger, LocalBlockPresence};
use crate::payloads::lost_blocks::LostBlocks;
use crate::payloads::manifest::{ChunkContinuation, SnapshotChunk, SnapshotManifest, SnapshotSealOutcome};
use crate::payloads::message::{
    ExchangeMessage, SnapshotChunkRequest, SnapshotExportKeepAlive, SnapshotExportRequest, SnapshotExportResponse,
};
use crate::payloads::payload::{BlockDescriptor, Payload};
use crate::payloads::reclamation::PayloadReclaimer;
use crate::payloads::snapshot_cleanup::{CleanupStep, SnapshotCleanup};
use crate::payloads::tickets::RequestIdAllocator;
use crate::payloads::view::ClusterView;

#[derive(Debug)]
pub(crate) struct SnapshotImport {
    /// The latest snapshot offer: the leader that made it, and the minimum log index that the snapshot must cover.
    offer: Option<(NodeId, LogIndex)>,
    stage: ImportStage,
    failures: SnapshotImportFailures,
    /// The highest position that the local log has contained since the process started.
    newest: Position,
    leftovers: LeftoverImportRows,
    /// The export of the snapshot that was last installed. The exporting peer retains the entries after that snapshot
    /// until the local log has caught up.
    followed: Option<RemoteSnapshotExport>,
    /// The number of snapshot block records imported since the process started.
    pub(crate) imported: u64,
    /// The number of non-empty blocks imported from the current snapshot.
    pub(crate) snapshot_blocks: u64,
}

/// What went wrong in the snapshot import attempts since the leader first offered a snapshot.
#[derive(Debug)]
struct SnapshotImportFailures {
    lost: LostBlocks,
    /// Whether the blocks that the snapshot doesn't reference have been deleted since an import last stopped for lack
    /// of space.
    has_shed: bool,
    /// The size in bytes of a snapshot that didn't fit even after the blocks that it doesn't reference were deleted.
    unfit_bytes: Option<u64>,
    pauses: u32,
    /// The number of import attempts that ended because a chunk request timed out.
    silences: u32,
}

impl SnapshotImportFailures {
    const NONE: Self = Self { lost: LostBlocks::new(), has_shed: false, unfit_bytes: None, pauses: 0, silences: 0 };

    /// The timeout of a chunk request, in ticks. One timeout may mean a dead peer; repeated timeouts suggest a slow
    /// link.
    fn chunk_timeout(&self, config: &PayloadExchangeConfig) -> u64 {
        let doubled = config.fetch_ticks_max.saturating_mul(1 << self.silences.saturating_sub(1).min(16));
        doubled.min(config.export_ticks_max / 2).max(config.fetch_ticks_max)
    }

    /// Returns the delay in ticks before the next import attempt. Each attempt reads the whole block list, so a large
    /// snapshot gets longer delays.
    fn pause(&self, manifest: &SnapshotManifest, config: &PayloadExchangeConfig) -> u64 {
        let doubled = config.fetch_ticks_max.saturating_mul(2 << self.pauses.min(16));
        doubled.min(config.export_ticks_max / 2).max((manifest.blocks / 1_000).saturating_mul(config.sweep_ticks))
    }
}

/// Whether the catalog's inactive slot may hold block records from an interrupted import. Such records protect their
/// payloads from reclamation, so that the next import needn't fetch them again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LeftoverImportRows {
    Possible,
    None,
}

#[derive(Debug)]
enum ImportStage {
    Idle,
    /// The manifest was requested.
    Asking {
        from: NodeId,
        counter: u64,
        asked_at: u64,
    },
    Pulling(Box<SnapshotDownload>),
    /// The import pauses before its next attempt, because some blocks may exist only on members that are down.
    Resting {
        until: u64,
    },
    /// The state machine is making the import durable.
    Sealing(SnapshotSource),
    /// The snapshot was handed to Raft, which decides whether to install it.
    Complete(SnapshotSource),
}

#[derive(Clone, Copy, Debug)]
struct RemoteSnapshotExport {
    from: NodeId,
    export: RemoteRequestId,
    /// The index of the last durable entry in the local log. `told` is the last such index reported to the exporting
    /// peer.
    durable: LogIndex,
    told: LogIndex,
    told_at: u64,
}

/// Where a snapshot comes from.
#[derive(Clone, Debug)]
struct SnapshotSource {
    from: NodeId,
    export: RemoteRequestId,
    manifest: SnapshotManifest,
}

#[derive(Debug)]
struct SnapshotDownload {
    source: SnapshotSource,
    /// The received chunks whose payloads are being fetched, in import order.
    chunks: VecDeque<IncompleteChunk>,
    /// The last multihash of the last received chunk.
    after: Option<Multihash>,
    names: ChunkRequestState,
    requests: u32,
    /// When the exporting peer was last told that the snapshot is needed.
    told_at: u64,
    /// The tick at which the import last made progress by finding a payload durable.
    moved_at: u64,
    /// Set if this attempt reads the snapshot's block list only to delete unreferenced blocks from a full store.
    snapshot_cleanup: Option<SnapshotCleanup>,
    /// Whether unavailable blocks were skipped, so that this snapshot can't be installed.
    has_gaps: bool,
}

/// Whether more chunks are expected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ChunkRequestState {
    /// The next chunk can be requested.
    Next,
    /// The next chunk was requested.
    Asked {
        at: u64,
    },
    All,
}

/// A chunk with payloads still being collected.
#[derive(Debug)]
struct IncompleteChunk {
    chunk: SnapshotChunk,
    /// The number of the chunk's blocks that have been leased and checked for a local copy so far.
    begun: usize,
    /// The chunk's blocks that have been checked so far and have no durable copy on this node.
    missing: BTreeSet<Multihash>,
    handed: SnapshotHandoverState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SnapshotHandoverState {
    NotYet,
    /// The chunk was handed to the state machine, which is writing it.
    Over,
}

/// The parts of the exchange that the snapshot import uses while it handles one event.
pub(crate) struct ImportContext<'a, P> {
    pub(crate) now: u64,
    pub(crate) config: &'a PayloadExchangeConfig,
    pub(crate) view: &'a ClusterView,
    pub(crate) applied: LogIndex,
    pub(crate) lacks_space: bool,
    pub(crate) is_left_out: fn(&[u8]) -> bool,
    pub(crate) is_dispensable: fn(&[u8]) -> bool,
    pub(crate) reclamation: &'a mut PayloadReclaimer,
    pub(crate) ledger: &'a mut BlockLedger<P>,
    pub(crate) fetches: &'a mut PayloadFetcher,
    pub(crate) tickets: &'a mut RequestIdAllocator,
    pub(crate) out: &'a mut Vec<ExchangeEffect<P>>,
}

impl SnapshotImport {
    pub(crate) const fn new() -> Self {
        Self {
            offer: None,
            stage: ImportStage::Idle,
            failures: SnapshotImportFailures::NONE,
            newest: Position::ZERO,
            leftovers: LeftoverImportRows::Possible,
            followed: None,
            imported: 0,
            snapshot_blocks: 0,
        }
    }

    /// Handles a snapshot offer, which the leader makes when it can't send the entries that this node lacks. A running
    /// import continues if its snapshot is recent enough, whatever its source.
    pub(crate) fn offered<P: Payload>(&mut self, from: NodeId, least: LogIndex, round: &mut ImportContext<'_, P>) {
        self.offer = Some((from, least));
        let covers = match &self.stage {
            ImportStage::Idle => false,
            ImportStage::Asking { from: asked, .. } => *asked == from,
            ImportStage::Pulling(pull) => pull.source.manifest.position.index >= least,
            // Don't restart at this stage: no other import may write to the catalog's inactive slot while the snapshot
            // is about to be installed. If it is too old, the leader will offer another.
            ImportStage::Resting { .. } | ImportStage::Sealing(_) | ImportStage::Complete(_) => true,
        };
        if !covers {
            self.ask(round);
        }
    }

    /// Cancels the snapshot import because an entry was appended: log replication is working without a snapshot.
    pub(crate) fn log_grows<P: Payload>(&mut self, round: &mut ImportContext<'_, P>) {
        self.offer = None;
        let is_under_way =
            matches!(self.stage, ImportStage::Asking { .. } | ImportStage::Pulling(_) | ImportStage::Resting { .. });
        if is_under_way {
            self.failures = SnapshotImportFailures::NONE;
            self.abandon(round);
        }
        if is_under_way || self.is_idle() && self.leftovers == LeftoverImportRows::Possible {
            self.clear(round);
        }
    }

    /// Records that this node's log reaches `position`, after an entry was appended or replayed.
    pub(crate) fn log_reaches(&mut self, position: Position) {
        self.newest = self.newest.max(position);
    }

    /// Ends the pause that follows an import attempt with unavailable blocks, since one of them may be available now.
    pub(crate) const fn end_rest(&mut self) {
        if let ImportStage::Resting { until } = &mut self.stage {
            *until = 0;
        }
    }

    /// Passes a page of the store's listing to the cleanup that is freeing space for the snapshot.
    pub(crate) fn listed<P: Payload>(
        &mut self,
        page: Vec<BlockDescriptor>,
        next: Option<Multihash>,
        round: &mut ImportContext<'_, P>,
    ) {
        if let ImportStage::Pulling(pull) = &mut self.stage
            && let Some(snapshot_cleanup) = &mut pull.snapshot_cleanup
        {
            snapshot_cleanup.listed(page, next);
            self.advance(round);
        }
    }

    /// Records the durable end of the log: the exporting peer needs to keep only later entries.
    pub(crate) fn log_is_durable(&mut self, through: LogIndex) {
        if let Some(followed) = &mut self.followed {
            followed.durable = followed.durable.max(through);
        }
    }

    /// Handles a peer's response to the snapshot request, and starts downloading the snapshot.
    pub(crate) fn opened<P: Payload>(
        &mut self,
        from: NodeId,
        opened: SnapshotExportResponse,
        round: &mut ImportContext<'_, P>,
    ) {
        let counter = round.tickets.own(opened.ticket);
        let ImportStage::Asking { from: asked, counter: expected, .. } = self.stage else { return };
        if asked != from || counter != Some(expected) {
            return;
        }
        if self.offer.is_some_and(|(_, least)| opened.manifest.position.index < least) {
            return self.ask(round);
        }
        // A full store may delete the blocks that the snapshot doesn't reference, but only if the snapshot is newer
        // than every local log entry. The leader's offer may be outdated, and a snapshot doesn't reference the blocks
        // of later entries.
        let position = opened.manifest.position;
        let supersedes = self.newest < position && round.applied < position.index;
        self.failures.lost.begin();
        self.stage = ImportStage::Pulling(Box::new(SnapshotDownload {
            source: SnapshotSource { from, export: opened.export, manifest: opened.manifest },
            chunks: VecDeque::new(),
            after: None,
            names: ChunkRequestState::Next,
            requests: 0,
            told_at: round.now,
            moved_at: round.now,
            snapshot_cleanup: (round.lacks_space && supersedes && !self.failures.has_shed).then(SnapshotCleanup::new),
            has_gaps: false,
        }));
        self.advance(round);
    }

    /// Handles a peer's report that its export is closed. Requests a new snapshot if chunks are still missing.
    pub(crate) fn gone<P: Payload>(&mut self, export: RemoteRequestId, round: &mut ImportContext<'_, P>) {
        self.followed.take_if(|followed| followed.export == export);
        if matches!(&self.stage, ImportStage::Pulling(pull) if pull.source.export == export && pull.names != ChunkRequestState::All)
        {
            self.ask(round);
        }
    }

    /// Accepts the next chunk. Unrequested chunks and chunks of other snapshots are dropped.
    pub(crate) fn arrived<P: Payload>(
        &mut self,
        export: RemoteRequestId,
        chunk: SnapshotChunk,
        round: &mut ImportContext<'_, P>,
    ) {
        let ImportStage::Pulling(pull) = &mut self.stage else { return };
        let is_next = pull.source.export == export && chunk.after == pull.after;
        if !is_next || !matches!(pull.names, ChunkRequestState::Asked { .. }) || !is_in_order(&chunk) {
            return;
        }
        pull.requests = 0;
        pull.after = chunk.rows.last().map(|row| row.named.name).or(pull.after);
        pull.names = match chunk.rest {
            ChunkContinuation::More => ChunkRequestState::Next,
            ChunkContinuation::Nothing => ChunkRequestState::All,
        };
        pull.chunks.push_back(IncompleteChunk {
            chunk,
            begun: 0,
            missing: BTreeSet::new(),
            handed: SnapshotHandoverState::NotYet,
        });
        self.advance(round);
    }

    /// Records that a payload is now durable, so that the import no longer waits for it or fetches it.
    pub(crate) fn durable<P: Payload>(&mut self, name: Multihash, round: &mut ImportContext<'_, P>) {
        if self.failures.lost.found(name) {
            self.end_rest();
        }
        let ImportStage::Pulling(pull) = &mut self.stage else { return };
        let mut found = false;
        for filling in &mut pull.chunks {
            if filling.missing.remove(&name) {
                round.fetches.remove_purpose(name, FetchPurpose::Snapshot);
                found = true;
            }
        }
        if found {
            pull.moved_at = round.now;
            let waited = round.now.saturating_sub(pull.told_at);
            if waited >= round.config.export_ticks_max / 4 {
                pull.told_at = round.now;
                let needed =
                    SnapshotExportKeepAlive { export: pull.source.export, after: pull.source.manifest.position.index };
                round.out.push(ExchangeEffect::Send {
                    to: pull.source.from,
                    message: ExchangeMessage::ExportNeeded(needed),
                });
            }
            self.advance(round);
        }
    }

    /// Handles the state machine's confirmation that it has written the oldest pending chunk. The imported records
    /// protect their blocks from now on.
    pub(crate) fn imported<P: Payload>(&mut self, round: &mut ImportContext<'_, P>) {
        let ImportStage::Pulling(pull) = &mut self.stage else { return };
        let Some(filling) = pull.chunks.pop_front_if(|filling| filling.handed == SnapshotHandoverState::Over) else {
            return;
        };
        self.imported += filling.chunk.rows.len() as u64;
        let blocks = filling.chunk.rows.iter().filter(|row| row.named.length > 0).count() as u64;
        self.snapshot_blocks = filling.chunk.after.map_or(0, |_| self.snapshot_blocks) + blocks;
        // Mark the blocks as being in the catalog. Otherwise the ledger would keep tracking every one of them until its
        // grace period ends.
        filling.chunk.rows.iter().for_each(|row| round.ledger.created(row.named.name));
        release(&filling, round.ledger);
        if filling.chunk.rest == ChunkContinuation::Nothing && pull.has_gaps {
            if self.failures.lost.first().is_none() {
                return self.ask(round);
            }
            let until = round.now.saturating_add(self.failures.pause(&pull.source.manifest, round.config));
            self.failures.pauses = self.failures.pauses.saturating_add(1);
            self.abandon(round);
            self.stage = ImportStage::Resting { until };
            return;
        }
        if filling.chunk.rest == ChunkContinuation::Nothing {
            let source = pull.source.clone();
            round.out.push(ExchangeEffect::SealImport { manifest: source.manifest.clone() });
            self.stage = ImportStage::Sealing(source);
            return;
        }
        self.advance(round);
    }

    /// Handles the end of sealing: the import is durable, or doesn't match its manifest.
    pub(crate) fn sealed<P: Payload>(&mut self, outcome: SnapshotSealOutcome, round: &mut ImportContext<'_, P>) {
        let ImportStage::Sealing(source) = &self.stage else { return };
        match outcome {
            SnapshotSealOutcome::Whole => {
                round.out.push(ExchangeEffect::SnapshotComplete { manifest: source.manifest.clone() });
                self.stage = ImportStage::Complete(source.clone());
            }
            SnapshotSealOutcome::Broken => self.ask(round),
        }
    }

    /// Finishes the import after Raft has installed the snapshot, and deletes the previous catalog state.
    pub(crate) fn installed<P: Payload>(&mut self, position: Position, round: &mut ImportContext<'_, P>) {
        if let ImportStage::Complete(source) = &self.stage
            && source.manifest.position == position
        {
            let from = source.from;
            let export = source.export;
            let last = position.index;
            self.followed = Some(RemoteSnapshotExport { from, export, durable: last, told: last, told_at: round.now });
            self.stage = ImportStage::Idle;
            round.out.extend(self.failures.lost.first().map(|name| ExchangeEffect::SnapshotStuck { name, position }));
            self.offer = None;
            self.failures = SnapshotImportFailures::NONE;
            self.clear(round);
        }
    }

    /// Discards the imported snapshot, because Raft no longer needs it.
    pub(crate) fn unneeded<P: Payload>(&mut self, position: Position, round: &mut ImportContext<'_, P>) {
        if matches!(&self.stage, ImportStage::Complete(source) if source.manifest.position == position) {
            self.abandon(round);
            self.offer = None;
            self.failures = SnapshotImportFailures::NONE;
            self.clear(round);
        }
    }

    /// Handles a block missing at all reachable peers, including the leader.
    ///
    /// The import continues without the block. Its record is imported only if the block is certainly lost: it was
    /// unavailable for an earlier snapshot too, and no member is down.
    pub(crate) fn nobody_has<P: Payload>(&mut self, name: Multihash, round: &mut ImportContext<'_, P>) {
        let ImportStage::Pulling(pull) = &mut self.stage else { return };
        let Some(filling) = pull.chunks.iter_mut().find(|filling| filling.missing.contains(&name)) else { return };
        let Some(row) = filling.chunk.rows.iter().find(|row| row.named.name == name) else { return };
        let is_again = self.failures.lost.missed(row);
        let SnapshotManifest { position, membership, .. } = &pull.source.manifest;
        if self.failures.lost.first() == Some(name) {
            round.out.push(ExchangeEffect::SnapshotStuck { name, position: *position });
        }
        filling.missing.remove(&name);
        round.fetches.remove_purpose(name, FetchPurpose::Snapshot);
        let is_away = |node| node != round.view.me() && !round.view.is_connected(node);
        if !is_again || membership.members().any(|(node, _)| is_away(node)) {
            filling.chunk.rows.retain(|row| row.named.name != name);
            filling.begun -= 1;
            round.ledger.release(name, LeaseHolder::Transfer);
            pull.has_gaps = true;
        }
        self.advance(round);
    }

    pub(crate) fn tick<P: Payload>(&mut self, round: &mut ImportContext<'_, P>) {
        if let Some(followed) = &mut self.followed
            && followed.told < followed.durable
            && followed.told_at.saturating_add(round.config.retry_ticks) <= round.now
        {
            followed.told = followed.durable;
            followed.told_at = round.now;
            let needed = SnapshotExportKeepAlive { export: followed.export, after: followed.durable };
            round.out.push(ExchangeEffect::Send { to: followed.from, message: ExchangeMessage::ExportNeeded(needed) });
        }
        let timeout = round.config.fetch_ticks_max;
        match &mut self.stage {
            ImportStage::Asking { asked_at, .. } if asked_at.saturating_add(timeout) <= round.now => self.ask(round),
            ImportStage::Resting { until } if *until <= round.now => self.ask(round),
            ImportStage::Pulling(pull) => {
                let timeout = self.failures.chunk_timeout(round.config);
                if matches!(pull.names, ChunkRequestState::Asked { at } if at.saturating_add(timeout) <= round.now) {
                    // Don't restart the import while payloads are outstanding: on a slow link the chunk may be queued
                    // behind a large block, which a restart would discard.
                    let awaits_blocks = pull.chunks.iter().any(|filling| !filling.missing.is_empty());
                    if pull.requests >= CHUNK_REQUESTS_MAX && !awaits_blocks {
                        self.failures.silences = self.failures.silences.saturating_add(1);
                        return self.ask(round);
                    }
                    pull.names = ChunkRequestState::Next;
                }
                self.advance(round);
                self.monitor_capacity(round);
            }
            ImportStage::Idle
            | ImportStage::Asking { .. }
            | ImportStage::Resting { .. }
            | ImportStage::Sealing(_)
            | ImportStage::Complete(_) => {}
        }
    }

    /// Restarts the import after a pause if the store has no space for its payloads: a newer snapshot may reference
    /// fewer blocks.
    fn monitor_capacity<P: Payload>(&mut self, round: &mut ImportContext<'_, P>) {
        let ImportStage::Pulling(pull) = &self.stage else { return };
        if !round.lacks_space || pull.chunks.iter().all(|chunk| chunk.missing.is_empty()) {
            return;
        }
        let SnapshotSource { from, export, manifest } = &pull.source;
        let waited = round.now.saturating_sub(pull.moved_at);
        let pause = self.failures.pause(manifest, round.config);
        if pause <= waited {
            if core::mem::take(&mut self.failures.has_shed) {
                self.failures.unfit_bytes = Some(manifest.bytes);
            }
            self.failures.pauses = self.failures.pauses.saturating_add(1);
            self.ask(round);
        } else if waited == pause / 2 && self.failures.unfit_bytes.is_some() {
            // The snapshot doesn't fit in the store, so close its export while waiting to retry: a peer serves only a
            // few exports at a time, and other members may need one.
            round.out.push(ExchangeEffect::Send { to: *from, message: ExchangeMessage::ExportClosed(*export) });
        }
    }

    pub(crate) const fn unfit_bytes(&self) -> Option<u64> {
        self.failures.unfit_bytes
    }

    pub(crate) const fn is_idle(&self) -> bool {
        matches!(self.stage, ImportStage::Idle)
    }

    fn clear<P: Payload>(&mut self, round: &mut ImportContext<'_, P>) {
        self.snapshot_blocks = 0;
        self.leftovers = LeftoverImportRows::None;
        round.out.push(ExchangeEffect::ClearImport);
    }

    /// Abandons any import in progress, and requests a new snapshot from the leader that last offered one.
    fn ask<P: Payload>(&mut self, round: &mut ImportContext<'_, P>) {
        self.abandon(round);
        let Some((from, least)) = self.offer else { return };
        let counter = round.tickets.draw();
        let wanted = SnapshotExportRequest { ticket: round.tickets.remote(counter), least };
        round.out.push(ExchangeEffect::Send { to: from, message: ExchangeMessage::SnapshotWanted(wanted) });
        self.leftovers = LeftoverImportRows::Possible;
        self.stage = ImportStage::Asking { from, counter, asked_at: round.now };
    }

    /// Gives up the import, with its leases and fetches, and closes the peer's export.
    fn abandon<P: Payload>(&mut self, round: &mut ImportContext<'_, P>) {
        let source = match core::mem::replace(&mut self.stage, ImportStage::Idle) {
            ImportStage::Idle | ImportStage::Asking { .. } | ImportStage::Resting { .. } => return,
            ImportStage::Sealing(source) | ImportStage::Complete(source) => source,
            ImportStage::Pulling(pull) => {
                let SnapshotDownload { source, chunks, .. } = *pull;
                for filling in &chunks {
                    release(filling, round.ledger);
                    filling.missing.iter().for_each(|name| round.fetches.remove_purpose(*name, FetchPurpose::Snapshot));
                }
                source
            }
        };
        round.out.push(ExchangeEffect::Send { to: source.from, message: ExchangeMessage::ExportClosed(source.export) });
    }

    /// Makes all possible progress: requests the next chunk, starts fetching missing payloads, and passes a complete
    /// chunk to the state machine.
    fn advance<P: Payload>(&mut self, round: &mut ImportContext<'_, P>) {
        let ImportStage::Pulling(pull) = &mut self.stage else { return };
        while let (Some(snapshot_cleanup), Some(filling)) = (&mut pull.snapshot_cleanup, pull.chunks.front()) {
            match snapshot_cleanup.compare(
                &filling.chunk,
                (round.config, round.is_dispensable),
                (round.ledger, round.reclamation, round.out),
            ) {
                CleanupStep::Store => break,
                CleanupStep::NextChunk => drop(pull.chunks.pop_front()),
                CleanupStep::Nothing => {
                    self.failures.has_shed = true;
                    return self.ask(round);
                }
            }
        }
        if pull.names == ChunkRequestState::Next && pull.chunks.len() < CHUNKS_AHEAD {
            pull.names = ChunkRequestState::Asked { at: round.now };
            pull.told_at = round.now;
            pull.requests = pull.requests.saturating_add(1);
            let wanted = SnapshotChunkRequest { export: pull.source.export, after: pull.after };
            round
                .out
                .push(ExchangeEffect::Send { to: pull.source.from, message: ExchangeMessage::ChunkWanted(wanted) });
        }
        if pull.snapshot_cleanup.is_some() {
            return;
        }
        let mut missing: usize = pull.chunks.iter().map(|filling| filling.missing.len()).sum();
        for filling in &mut pull.chunks {
            while missing < round.config.snapshot_names_max
                && let Some(row) = filling.chunk.rows.get(filling.begun)
            {
                filling.begun += 1;
                let name = row.named.name;
                round.ledger.lease(name, LeaseHolder::Transfer);
                if !(round.is_left_out)(&row.block_refs) && round.ledger.presence(name) != LocalBlockPresence::Durable {
                    filling.missing.insert(name);
                    missing += 1;
                    round.fetches.want(row.named, FetchPurpose::Snapshot);
                    round.ledger.stat(name, round.out);
                }
            }
        }
        if let Some(filling) = pull.chunks.front_mut()
            && filling.handed == SnapshotHandoverState::NotYet
            && filling.begun == filling.chunk.rows.len()
            && filling.missing.is_empty()
        {
            filling.handed = SnapshotHandoverState::Over;
            round.out.push(ExchangeEffect::ImportChunk { chunk: filling.chunk.clone() });
        }
    }
}

fn release<P: Payload>(filling: &IncompleteChunk, ledger: &mut BlockLedger<P>) {
    for row in filling.chunk.rows.iter().take(filling.begun) {
        ledger.release(row.named.name, LeaseHolder::Transfer);
    }
}

/// Whether the chunk's multihashes are strictly ascending and follow `chunk.after`. Only the last chunk may be empty.
fn is_in_order(chunk: &SnapshotChunk) -> bool {
    let names = || chunk.after.iter().chain(chunk.rows.iter().map(|row| &row.named.name));
    names().zip(names().skip(1)).all(|(name, next)| name < next)
        && (chunk.rest == ChunkContinuation::Nothing || !chunk.rows.is_empty())
}

/// The maximum number of snapshot chunks in memory: the one being completed, and the next.
const CHUNKS_AHEAD: usize = 2;

/// The number of unanswered requests for a chunk before the import asks for a new snapshot.
const CHUNK_REQUESTS_MAX: u32 = 4;
