//! The invariants that compare the committed records with the objects in the bucket.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::Multihash;
use blockraft_catalog::dump::DumpPage;
use blockraft_catalog::tiering::{BucketTier, CommandPosition, DumpMergeStep, DumpMerger, PackRecord};
use blockraft_node_core::packs::chunk;
use blockraft_node_core::packs::layout::{CATALOGS, INDEXES, MANIFESTS, PACKS, POINTS};
use blockraft_node_core::packs::manifest::{self, BackupManifest, DumpLayer};
use blockraft_node_core::tiering::{TieringCatalog, checkpoint_id, pack_key};
use blockraft_types::LogIndex;

use crate::bucket::objects::{Object, Objects};
use crate::call::Author;
use crate::invariant::{Invariant, Verdict, demand};
use crate::oracle::Oracle;

/// The committed state of a bucket in use, and its objects.
#[derive(Debug)]
pub(crate) struct Audit<'a> {
    pub(crate) rows: &'a TieringCatalog,
    pub(crate) tier: &'a BucketTier,
    pub(crate) prefix: String,
    pub(crate) objects: &'a Objects,
    /// The [`content`] of the dump after each entry that changed it, while there are restore points.
    pub(crate) states: &'a BTreeMap<LogIndex, Vec<DumpPage>>,
    /// The times of all points that were ever published.
    pub(crate) published: &'a BTreeSet<u64>,
}

impl Audit<'_> {
    /// Every block in a pack is at its recorded location.
    pub(crate) fn check_locations(&self) -> Verdict {
        for pack in packs(self.rows).iter().filter(|pack| pack.live.blocks > 0) {
            let key = pack_key(pack);
            let object = self.object(&key);
            for block in self.rows.contents(Some(pack.id), None).map(|page| page.value).unwrap_or_default() {
                let offset = object.and_then(|object| object.blocks.get(&block.name));
                demand(offset.is_some_and(|offset| u64::from(*offset) == block.at), Invariant::RowsHaveBytes, || {
                    format!("{} has its place in {key}, and the bucket lacks it there", block.name)
                })?;
            }
        }
        Ok(())
    }

    /// The published checkpoints, the newest manifest and the restore points can be restored.
    pub(crate) fn check_checkpoints(&self) -> Verdict {
        let is_readable = |(id, object): &(&str, &Object)| BackupManifest::decode(id, &object.bytes).is_ok();
        let newest = self.own(MANIFESTS).filter(is_readable).last().map(|(id, _)| id.to_owned());
        let ids: BTreeSet<String> = self.tier.published().map(checkpoint_id).chain(newest).collect();
        let packed: BTreeSet<&Multihash> = self.own(PACKS).flat_map(|(_, pack)| pack.blocks.keys()).collect();
        let mut points = BTreeSet::new();
        if let Some(history) = self.tier.history.filter(|history| history.newest.time > 0) {
            let [oldest, newest] = [history.oldest, history.newest].map(|it| manifest::id(it.time, self.tier.epoch.0));
            let kept = self.own(POINTS).filter(|(id, _)| *oldest <= **id).filter(is_readable);
            points.extend(kept.map(|(id, _)| id.to_owned()).chain([newest]).chain(self.points().map(|it| it.id)));
        }
        let points = points.iter().map(|id| (id, manifest::point_key(id)));
        ids.iter().map(|id| (id, manifest::key(id))).chain(points).try_for_each(|(id, key)| {
            let backup = self.object(&key).and_then(|object| BackupManifest::decode(id, &object.bytes).ok());
            let restored = backup.ok_or_else(|| "its manifest".to_owned()).and_then(|it| self.restore(&it, &packed));
            restored.map_err(|lacking| (Invariant::CheckpointsAreComplete, format!("{key} lacks {lacking}")))
        })
    }

    /// The published points that still have a manifest.
    pub(crate) fn points(&self) -> impl Iterator<Item = BackupManifest> {
        let stored = self.own(POINTS).filter_map(|(id, object)| BackupManifest::decode(id, &object.bytes).ok());
        stored.filter(|point| self.published.contains(&point.time))
    }

    /// The merged layers. Fails with the first missing part.
    pub(crate) fn dump(&self, backup: &BackupManifest) -> Result<Vec<DumpPage>, String> {
        let layers = backup.layers().into_iter().map(|layer| self.pages(&layer).map(Vec::into_iter));
        let mut layers = layers.collect::<Result<Vec<_>, _>>()?;
        let mut merge = DumpMerger::new(layers.len());
        let mut pages = Vec::new();
        loop {
            match merge.step().map_err(|error| error.to_string())? {
                DumpMergeStep::Needs(layer) => merge.feed(layers[layer].next()).map_err(|error| error.to_string())?,
                DumpMergeStep::Page(page) => pages.push(page),
                DumpMergeStep::End => return Ok(pages),
            }
        }
    }

    /// Whether the pack with this whole key has a record.
    pub(crate) fn has_record(&self, key: &str) -> bool {
        packs(self.rows).iter().any(|pack| key.ends_with(&pack_key(pack)))
    }

    /// The objects without a record, each with its landing.
    pub(crate) fn orphans(&self) -> Vec<(String, u64)> {
        let mut recorded: Vec<String> = self.tier.checkpoints.iter().map(checkpoint_id).collect();
        recorded.extend(packs(self.rows).iter().map(|pack| stem(&pack_key(pack)).to_owned()));
        let mut orphans = Vec::new();
        for subprefix in [PACKS, INDEXES, CATALOGS, MANIFESTS] {
            let unknown = self.own(subprefix).filter(|(name, _)| !recorded.iter().any(|id| id == stem(name)));
            orphans.extend(unknown.map(|(name, object)| (format!("{subprefix}/{name}"), object.landing)));
        }
        orphans
    }

    /// After a purge, the orphans from before its request are gone. No pack has a block that was deleted by then,
    /// except for a pack without a record that landed later than `landings`.
    pub(crate) fn check_purge(&self, oracle: &Oracle, orphans: &[(String, u64)], landings: u64) -> Verdict {
        // Layers outlast the records of their checkpoints.
        for (key, landing) in
            orphans.iter().filter(|(key, _)| self.tier.history.is_none() || !key.starts_with(CATALOGS))
        {
            let stays = self.object(key).is_some_and(|object| object.landing == *landing && !object.is_lost());
            demand(!stays, Invariant::PurgeErases, || format!("{key} has no record, and stays after a sweep"))?;
        }
        let recorded: BTreeSet<String> = packs(self.rows).iter().map(pack_key).collect();
        for (name, pack) in self.own(PACKS).filter(|(_, pack)| !pack.is_lost()) {
            let is_due = pack.landing <= landings || recorded.contains(&format!("{PACKS}/{name}"));
            let dead = pack.blocks.keys().find(|block| !oracle.was_present_since(block, self.tier.purged.index()));
            if let Some(dead) = dead.filter(|_| is_due) {
                return Err((
                    Invariant::PurgeErases,
                    format!("{name} holds {dead}, which was deleted before the purge"),
                ));
            }
        }
        Ok(())
    }

    /// Fails with the first missing part.
    fn restore(&self, backup: &BackupManifest, packed: &BTreeSet<&Multihash>) -> Result<(), String> {
        let pages = self.dump(backup)?;
        let rows = || pages.iter().flat_map(DumpPage::rows);
        if let Some(row) = rows().find(|row| !packed.contains(&row.multihash)) {
            return Err(row.multihash.to_string());
        }
        if rows().count() as u64 != backup.blocks {
            return Err("rows".to_owned());
        }
        let state = self.states.range(..=backup.position.index).next_back();
        let found = content(pages);
        let differing = state.filter(|(_, state)| **state != found);
        differing.map_or(Ok(()), |(index, state)| Err(format!("its state at {index}: it has {found:?}, not {state:?}")))
    }

    fn pages(&self, DumpLayer { id, chunks, .. }: &DumpLayer) -> Result<Vec<DumpPage>, String> {
        let mut pages = Vec::new();
        for (number, (_, digest)) in chunks.iter().enumerate() {
            let key = chunk::key(id, number);
            let object = self.object(&key).filter(|chunk| manifest::digest(&chunk.bytes) == *digest);
            let mut rest = object.ok_or(key)?.bytes.clone();
            while let Some(page) = chunk::take_page(&mut rest) {
                pages.push(DumpPage::decode(&page).map_err(|error| format!("a page: {error}"))?);
            }
        }
        Ok(pages)
    }

    fn object(&self, key: &str) -> Option<&Object> {
        self.objects.get(&format!("{}/{key}", self.prefix))
    }

    /// The objects that the group has written into a subfolder.
    fn own(&self, subprefix: &str) -> impl Iterator<Item = (&str, &Object)> {
        self.objects.below(&format!("{}/{subprefix}", self.prefix)).filter(|(_, object)| object.author == Author::Group)
    }
}

/// The pages with the rows and the records of a dump. A run has less than a page of records.
pub(crate) fn content(mut pages: Vec<DumpPage>) -> Vec<DumpPage> {
    let records = pages.pop();
    pages.into_iter().filter(|page| !page.rows().is_empty()).chain(records).collect()
}

/// The records of all packs. A run has less than a page.
pub(crate) fn packs(rows: &TieringCatalog) -> Vec<PackRecord> {
    rows.packs(CommandPosition::ZERO, usize::MAX).unwrap_or_default()
}

/// The name of a pack or a checkpoint in a key.
fn stem(key: &str) -> &str {
    key.rsplit('/').next().and_then(|name| name.split('.').next()).unwrap_or_default()
}
