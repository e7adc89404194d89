//! Snapshots in the simulation: offers, the shell's part in exports and imports, and the decision of consensus.

use std::collections::BTreeSet;

use blockraft_blocks::Multihash;
use blockraft_types::{ChainDigest, LogIndex, Membership, RemoteRequestId};
use bytes::Bytes;

use super::SimulatedCluster;
use super::event::{Event, What};
use super::log::{Command, Log, position};
use super::node::{Catalog, Rows};
use crate::payloads::ticket::SnapshotExportId;
use crate::payloads::{
    BlockDescriptor, ChunkContinuation, ExchangeInput, ManifestRow, SnapshotChunk, SnapshotManifest,
    SnapshotSealOutcome,
};

impl SimulatedCluster {
    /// Offers a snapshot from a leader without the entries needed by the follower.
    pub(super) fn offer_snapshot(&mut self, leader: usize, follower: usize) -> Result<(), String> {
        let Some(life) = &self.nodes[leader].life else { return Ok(()) };
        let from = self.nodes[leader].id;
        let least = LogIndex(life.log.base as u64);
        self.step(follower, ExchangeInput::SnapshotOffered { from, least })
    }

    /// The length of the committed prefix of a log.
    pub(super) fn committed_prefix(&self, log: &Log) -> usize {
        let matching =
            |index: &usize| log.entry(*index).is_some() && log.entry(*index) == self.committed.get(*index - 1);
        log.base + (log.base + 1..=log.end()).take_while(matching).count()
    }

    /// The rows after the first `applied` entries.
    fn model(&self, applied: usize) -> Rows {
        let mut rows = Rows::new();
        for entry in &self.committed[..applied] {
            rows.extend(entry.all_names().into_iter().map(|named| (named.name, named.length)));
            if let Command::Delete(name) = entry.command {
                rows.remove(&name);
            }
        }
        rows
    }

    pub(super) fn open_export(&mut self, node: usize, export: SnapshotExportId) -> Result<(), String> {
        let catalog = self.life(node).catalog.clone();
        let manifest = self.manifest(&catalog);
        self.life(node).exports.insert(export, catalog.rows);
        self.step(node, ExchangeInput::ExportReady { export, manifest })
    }

    fn manifest(&self, catalog: &Catalog) -> Option<SnapshotManifest> {
        let last = self.committed.get(catalog.applied.checked_sub(1)?)?;
        Some(SnapshotManifest {
            position: position(last.term, catalog.applied),
            chain: ChainDigest::from_bytes([catalog.applied as u8; 16]),
            blocks: catalog.rows.len() as u64,
            bytes: catalog.rows.values().map(|length| u64::from(*length)).sum(),
            membership: Membership::default(),
            membership_index: LogIndex::ZERO,
        })
    }

    pub(super) fn send_chunk(
        &mut self,
        node: usize,
        to: usize,
        (export, remote): (SnapshotExportId, RemoteRequestId),
        after: Option<Multihash>,
        rows_max: usize,
    ) -> Result<(), String> {
        if let Some(all) = self.life(node).exports.get(&export) {
            let behind = all.iter().filter(|(name, _)| after.is_none_or(|after| after < **name));
            let row = |(name, length): (&Multihash, &u32)| ManifestRow {
                named: BlockDescriptor { name: *name, length: *length },
                created: position(1, 1),
                block_refs: Bytes::new(),
            };
            let mut rows: Vec<ManifestRow> = behind.map(row).take(rows_max + 1).collect();
            let rest = if rows.len() > rows_max { ChunkContinuation::More } else { ChunkContinuation::Nothing };
            rows.truncate(rows_max);
            let chunk = SnapshotChunk { after, rows, rest, clients: Bytes::new() };
            self.send(node, to, |from, link| What::Chunk { from, link, export: remote, chunk });
        }
        self.step(node, ExchangeInput::ChunkSent { export })
    }

    pub(super) fn import(&mut self, node: usize, chunk: &SnapshotChunk) -> Result<(), String> {
        let store: BTreeSet<Multihash> = self.nodes[node].store.keys().copied().collect();
        if let Some(row) = chunk.rows.iter().find(|row| !store.contains(&row.named.name)) {
            return Err(format!("{} imports a row for {} without its payload", self.nodes[node].id, row.named.name));
        }
        let last = chunk.rows.last().map(|row| row.named.name);
        let is_before = |name: &Multihash| chunk.after.is_some_and(|after| *name <= after);
        let is_behind =
            |name: &Multihash| chunk.rest == ChunkContinuation::More && last.is_some_and(|last| last < *name);
        let beside = &mut self.life(node).catalog.beside;
        beside.retain(|name, _| is_before(name) || is_behind(name));
        beside.extend(chunk.rows.iter().map(|row| (row.named.name, row.named.length)));
        self.step(node, ExchangeInput::ChunkImported)
    }

    pub(super) fn seal(&mut self, node: usize, manifest: &SnapshotManifest) -> Result<(), String> {
        let catalog = self.life(node).catalog.clone();
        let is_whole = catalog.beside.len() as u64 == manifest.blocks;
        let outcome = if is_whole { SnapshotSealOutcome::Whole } else { SnapshotSealOutcome::Broken };
        self.nodes[node].catalog = catalog;
        self.step(node, ExchangeInput::ImportSealed { outcome })
    }

    /// Installs the snapshot if the log lacks its last entry: the catalog switches durably, then the log is reset, at
    /// once or a little later.
    pub(super) fn complete(&mut self, node: usize, manifest: &SnapshotManifest) -> Result<(), String> {
        let position = manifest.position;
        let index = manifest.position.index.0 as usize;
        let life = self.life(node);
        let leads = life.believes_leader;
        let log = life.log.clone();
        if leads || index <= self.committed_prefix(&log) {
            self.coverage.snapshots_unneeded += 1;
            return self.step(node, ExchangeInput::SnapshotUnneeded { position });
        }
        self.coverage.snapshots_installed += 1;
        self.drop_offered(node)?;
        self.step(node, ExchangeInput::Truncated { from: position.index.next() })?;
        let expected = self.model(index);
        let life = self.life(node);
        let catalog = &mut life.catalog;
        core::mem::swap(&mut catalog.rows, &mut catalog.beside);
        catalog.applied = index;
        if catalog.rows != expected {
            return Err(format!("node {node} installed rows at {index} that aren't the state there"));
        }
        life.log = Log { base: index, base_term: position.term.0, entries: Vec::new() };
        self.nodes[node].catalog = self.life(node).catalog.clone();
        // Pending log writes finished before the switch, or never will.
        self.pending.retain(|event| event.node != node || !matches!(event.what, What::Synced(_) | What::Compact(_)));
        let boot = self.nodes[node].boot;
        self.pending.push(Event { node, boot, what: What::Reset(index) });
        self.step(node, ExchangeInput::SnapshotInstalled { position })
    }

    /// Completes an installation interrupted by a power cut: resets a log that ends before the catalog's applied index.
    pub(super) fn reconcile(&mut self, node: usize) {
        let here = &self.nodes[node];
        let applied = here.catalog.applied;
        if here.log.base < applied && self.committed_prefix(&here.log) < applied {
            self.reset_log(node, applied);
        }
    }

    pub(super) fn reset_log(&mut self, node: usize, index: usize) {
        let base_term = self.committed[index - 1].term;
        self.nodes[node].log = Log { base: index, base_term, entries: Vec::new() };
    }
}
