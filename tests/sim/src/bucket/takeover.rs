//! A cluster that takes over the prefix of the live group, without having heard from its members.
//!
//! The takeover runs production's code, at a single moment. The new cluster only needs its blocks, until the operator
//! gives the prefix back.

use core::time::Duration;
use std::collections::BTreeSet;
use std::error::Error;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_blocks::Multihash;
use blockraft_catalog::dump::DumpImporter;
use blockraft_catalog::tiering::{
    BackfillProgress, BucketTier, ClusterHistoryEpoch, CommandPosition, PackState, TieringChange, TieringCommand,
};
use blockraft_catalog::{
    AnyOutcome, BatchBuilder, BatchLimits, Catalog, DagCommand, DagOutcome, Label, MemoryTable, Names, Table,
};
use blockraft_node_core::packs::index::Index;
use blockraft_node_core::packs::layout::{CLUSTER_MARKER, HOLDERS, INDEXES, PACKS};
use blockraft_node_core::packs::manifest::{self, BackupManifest};
use blockraft_node_core::tiering::{
    BucketPrefix, BucketTakeoverWait, TieringCatalog, TieringError, TieringHost, TieringPolicy, checkpoint_id, inherit,
    pack_key,
};
use blockraft_objects::{MemoryObjectStore, ObjectStore};
use blockraft_types::{BodyDigest, Entry, EntryKind, EntryMetadata, Position};
use bytes::Bytes;
use futures::future::ready;
use futures::{FutureExt, TryStreamExt};
use parking_lot::Mutex;

use crate::bucket::audit::{Audit, packs};
use crate::bucket::objects::{Objects, is_pack};
use crate::call::Author;
use crate::invariant::{Invariant, Verdict, demand};
use crate::node_index::GROUP;

#[derive(Debug)]
pub(crate) struct TakeoverCluster {
    /// The layers of the restored catalog.
    pub(crate) layers: usize,
    prefix: String,
    blocks: Vec<Multihash>,
    /// The keys of the packs that the group hadn't condemned at the takeover.
    kept: BTreeSet<String>,
    /// The group's state at the takeover.
    since: CommandPosition,
    /// The keys that the takeover has deleted.
    removed: Vec<String>,
    /// The bytes of a marker.
    marker: Bytes,
}

impl TakeoverCluster {
    /// Takes over a copy of the objects, with any checkpoint or restore point. `None` without one.
    pub(crate) fn restore(audit: &Audit<'_>) -> Result<Option<Self>, (Invariant, String)> {
        let object = |key: &str| Some(audit.objects.get(&format!("{}/{key}", audit.prefix))?.bytes.clone());
        let backup = |id: String| BackupManifest::decode(&id, &object(&manifest::key(&id))?).ok();
        let all: Vec<_> = audit.tier.published().map(checkpoint_id).filter_map(backup).chain(audit.points()).collect();
        let Some(backup) = all.get(audit.objects.landings as usize % all.len().max(1)) else { return Ok(None) };
        let mut restoring = Box::pin(Self::take_over(audit, backup));
        // Nothing waits, but a stream may yield.
        let restored = core::iter::repeat_with(|| restoring.as_mut().now_or_never()).flatten().next();
        restored.transpose().map_err(|error| (Invariant::HistoriesKeepApart, format!("a takeover: {error}")))
    }

    /// Changes the markers as the takeover did.
    pub(crate) fn arrive(&self, objects: &mut Objects) -> Verdict {
        self.removed.iter().for_each(|key| drop(objects.delete(key)));
        objects.put(&holder_key(&self.prefix), (&self.marker, self.marker.clone()), Author::Fork)
    }

    /// Gives the prefix back.
    pub(crate) fn leave(self, objects: &mut Objects) -> Verdict {
        objects.delete(&holder_key(&self.prefix));
        objects.put(&format!("{}/{CLUSTER_MARKER}", self.prefix), (&self.marker, self.marker.clone()), Author::Group)
    }

    /// The group deletes only packs that it had given up before the takeover, and no last copy of the new cluster's
    /// blocks.
    pub(crate) fn check_delete(&self, key: &str, objects: &Objects, rows: &TieringCatalog) -> Verdict {
        let Some(name) = key.strip_prefix(&format!("{}/", self.prefix)).filter(|_| is_pack(key)) else { return Ok(()) };
        let is_later = packs(rows).iter().any(|pack| self.since < pack.id && pack_key(pack) == name);
        demand(!is_later && !self.kept.contains(name), Invariant::HistoriesKeepApart, || {
            format!("the group deletes {key}, which it gave up after a takeover")
        })?;
        let others = objects.below(&format!("{}/{PACKS}", self.prefix)).filter(|(other, _)| !key.ends_with(other));
        let left: BTreeSet<&Multihash> = others.flat_map(|(_, pack)| pack.blocks.keys()).collect();
        demand(self.blocks.iter().all(|block| left.contains(block)), Invariant::HistoriesKeepApart, || {
            format!("the group deletes {key}, which its heir needs")
        })
    }

    async fn take_over(audit: &Audit<'_>, backup: &BackupManifest) -> Result<Self, Box<dyn Error>> {
        let store = MemoryObjectStore::new();
        let mut removed = Vec::new();
        for (key, object) in audit.objects.below(&audit.prefix) {
            let key = format!("{}/{key}", audit.prefix);
            store.put(&key, object.bytes.clone()).await?;
            removed.push(key);
        }
        let table: Arc<dyn Table> = Arc::new(MemoryTable::new());
        let chain = audit.rows.state().chain;
        let mut catalog = Catalog::open(table, GROUP, chain)?;
        let mut importer = DumpImporter::new(catalog.importer());
        let mut blocks = Vec::new();
        for page in audit.dump(backup)? {
            blocks.extend(page.rows().iter().map(|row| row.multihash));
            importer.put(&page)?;
        }
        catalog.install(importer.seal(chain, &[])?.position, chain)?;

        let prefix = BucketPrefix::new(Arc::new(store.clone()), audit.prefix.clone(), Some(&Label::new(HOLDER)?));
        let hearing = BucketTakeoverWait { time: Duration::ZERO, sleep: |_| ready(()).boxed() };
        let change = prefix.take_over(&backup.id, ClusterHistoryEpoch(u32::MAX), hearing).await?;
        let host: &dyn TieringHost = &HeirHost { rows: catalog.reader(), catalog: Mutex::new(catalog), prefix };
        let tier = BucketTier::default();
        let since = host.change(&tier, TieringChange::Propose(Label::default())).await?;
        host.change(&tier, TieringChange::Attach(since)).await?;
        host.change(&tier, change).await?;
        inherit(host, &tier, CommandPosition::end_of(backup.position.index), &|_| true).await?;
        for names in blocks.chunks(NAMES_AT_ONCE) {
            host.change(&tier, TieringChange::Enqueue(Names::new(names.to_vec())?, BackfillProgress::Done)).await?;
        }
        let tier = host.rows().tier()?.value.ok_or("no bucket")?;
        let end = host.rows().state().position.index;
        if let Some(pack) = packs(host.rows()).iter().find(|pack| tier.owns(pack.epoch) || end <= pack.id.index()) {
            return Err(format!("the heir may delete or replace {}", pack_key(pack)).into());
        }
        // An index may have been stored wrongly, and the packs of a forced recovery may take the ids of the group's.
        let mut indexes = audit.objects.below(&format!("{}/{INDEXES}", audit.prefix));
        if tier.queued.blocks > 0 && tier.former.len() == 1 && indexes.all(|(_, it)| Index::decode(&it.bytes).is_ok()) {
            return Err(format!("the heir finds no pack for {} blocks of {}", tier.queued.blocks, backup.id).into());
        }
        if tier.checkpoint_time < backup.time {
            return Err("the heir's checkpoints may sort before those of the group".into());
        }

        let left: Vec<_> = store.list(&audit.prefix).try_collect().await?;
        removed.retain(|key| left.iter().all(|object| object.key != *key));
        let marker = left.iter().find(|object| object.key == holder_key(&audit.prefix)).ok_or("no marker")?;
        let marker = store.get(&marker.key, 0..marker.len).await?;
        let kept = packs(audit.rows).into_iter().filter(|pack| !matches!(pack.state, PackState::Condemned { .. }));
        let kept = kept.map(|it| pack_key(&it)).collect();
        let since = CommandPosition::end_of(audit.rows.state().position.index);
        Ok(Self { layers: backup.layers().len(), prefix: audit.prefix.clone(), blocks, kept, since, removed, marker })
    }
}

/// Applies each command at once, with a clock that stands in 1970.
struct HeirHost {
    catalog: Mutex<Catalog<Arc<dyn Table>>>,
    rows: TieringCatalog,
    prefix: BucketPrefix,
}

#[async_trait]
impl TieringHost for HeirHost {
    fn rows(&self) -> &TieringCatalog {
        &self.rows
    }

    fn policy(&self) -> TieringPolicy {
        TieringPolicy::default()
    }

    fn now(&self) -> Duration {
        Duration::ZERO
    }

    fn random(&self) -> u32 {
        0
    }

    async fn run_offloaded(&self, work: Box<dyn FnOnce() + Send>) {
        work();
    }

    async fn commit(&self, command: TieringCommand) -> Result<Option<CommandPosition>, TieringError> {
        let mut batch = BatchBuilder::new(BatchLimits::default());
        batch.push(DagCommand::Cold(command)).map_err(|error| TieringError::Local(error.to_string()))?;
        let body = batch.finish();
        let state = self.rows.state();
        let position = Position { index: state.position.index.next(), ..state.position };
        let digest = BodyDigest::of(&body);
        let head = EntryMetadata::chained(state.chain, position, EntryKind::Command, body.len() as u32, digest);
        let applied = self.catalog.lock().apply(&[Entry { head, body }], |_| None);
        let applied = applied.map_err(|error| TieringError::Local(error.to_string()))?;
        let outcome = applied.into_iter().flat_map(|entry| entry.outcomes).next();
        Ok(if let Some(AnyOutcome::Dag(DagOutcome::ColdDone { stamp })) = outcome { Some(stamp) } else { None })
    }

    async fn prefix(&self, _: &BucketTier) -> Result<BucketPrefix, TieringError> {
        Ok(self.prefix.clone())
    }
}

fn holder_key(prefix: &str) -> String {
    format!("{prefix}/{HOLDERS}/{HOLDER}")
}

const HOLDER: &str = "heir";

const NAMES_AT_ONCE: usize = 100;
