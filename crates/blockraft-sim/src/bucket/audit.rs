//! The laws that compare the committed records with the objects in the bucket.

use std::collections::BTreeSet;

use blockraft_blocks::Multihash;
use blockraft_catalog::cold::{Pack, Stamp, Tier};
use blockraft_catalog::dump::DumpPage;
use blockraft_cold::{Rows, checkpoint_id, pack_key};
use blockraft_packs::chunk;
use blockraft_packs::layout::{CATALOGS, INDEXES, MANIFESTS, PACKS};
use blockraft_packs::manifest::{self, Backup};

use crate::bucket::objects::{Object, Objects};
use crate::call::Author;
use crate::law::{Law, Verdict, demand};
use crate::oracle::Oracle;

/// The committed state of a bucket in use, and its objects.
#[derive(Debug)]
pub(crate) struct Audit<'a> {
    pub(crate) rows: &'a Rows,
    pub(crate) tier: &'a Tier,
    pub(crate) folder: String,
    pub(crate) objects: &'a Objects,
}

impl Audit<'_> {
    /// Every block in a pack is at its place.
    pub(crate) fn judge_places(&self) -> Verdict {
        for pack in packs(self.rows).iter().filter(|pack| 0 < pack.live.blocks) {
            let key = pack_key(pack);
            let object = self.object(&key);
            for block in self.rows.contents(Some(pack.id), None).map(|page| page.value).unwrap_or_default() {
                let offset = object.and_then(|object| object.blocks.get(&block.name));
                demand(offset.is_some_and(|offset| u64::from(*offset) == block.at), Law::RowsHaveBytes, || {
                    format!("{} has its place in {key}, and the bucket lacks it there", block.name)
                })?;
            }
        }
        Ok(())
    }

    /// The published checkpoints and the newest manifest can be restored.
    pub(crate) fn judge_checkpoints(&self) -> Verdict {
        let is_readable = |(id, object): &(&str, &Object)| Backup::decode(id, &object.bytes).is_ok();
        let newest = self.own(MANIFESTS).filter(is_readable).last().map(|(id, _)| id.to_owned());
        let ids: BTreeSet<String> = self.tier.published().map(checkpoint_id).chain(newest).collect();
        let packed: BTreeSet<&Multihash> = self.own(PACKS).flat_map(|(_, pack)| pack.blocks.keys()).collect();
        ids.iter().try_for_each(|id| {
            let what = |lacking| (Law::CheckpointsAreComplete, format!("checkpoint {id} lacks {lacking}"));
            self.restore(id, &packed).map_err(what)
        })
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
        for subfolder in [PACKS, INDEXES, CATALOGS, MANIFESTS] {
            let unknown = self.own(subfolder).filter(|(name, _)| !recorded.iter().any(|id| id == stem(name)));
            orphans.extend(unknown.map(|(name, object)| (format!("{subfolder}/{name}"), object.landing)));
        }
        orphans
    }

    /// After a purge, the orphans from before its request are gone. No pack has a block that was deleted by then,
    /// except for a pack without a record that landed later than `landings`.
    pub(crate) fn judge_purge(&self, oracle: &Oracle, orphans: &[(String, u64)], landings: u64) -> Verdict {
        for (key, landing) in orphans {
            let stays = self.object(key).is_some_and(|object| object.landing == *landing && !object.is_lost());
            demand(!stays, Law::PurgeErases, || format!("{key} has no record, and stays after a sweep"))?;
        }
        let recorded: BTreeSet<String> = packs(self.rows).iter().map(pack_key).collect();
        for (name, pack) in self.own(PACKS).filter(|(_, pack)| !pack.is_lost()) {
            let is_due = pack.landing <= landings || recorded.contains(&format!("{PACKS}/{name}"));
            let dead = pack.blocks.keys().find(|block| !oracle.was_present_since(block, self.tier.purged.index()));
            if let Some(dead) = dead.filter(|_| is_due) {
                return Err((Law::PurgeErases, format!("{name} holds {dead}, which was deleted before the purge")));
            }
        }
        Ok(())
    }

    /// Fails with the first missing part.
    fn restore(&self, id: &str, packed: &BTreeSet<&Multihash>) -> Result<(), String> {
        let backup = self.object(&manifest::key(id)).and_then(|object| Backup::decode(id, &object.bytes).ok());
        let (backup, mut rows) = (backup.ok_or("its manifest")?, 0);
        for (number, (_, digest)) in backup.chunks.iter().enumerate() {
            let object = self.object(&chunk::key(id, number)).filter(|chunk| manifest::digest(&chunk.bytes) == *digest);
            let mut pages = object.ok_or_else(|| format!("chunk {number}"))?.bytes.clone();
            while let Some(page) = chunk::take_page(&mut pages) {
                let page = DumpPage::decode(&page).map_err(|error| format!("a page: {error}"))?;
                if let Some(row) = page.rows().iter().find(|row| !packed.contains(&row.multihash)) {
                    return Err(row.multihash.to_string());
                }
                rows += page.rows().len() as u64;
            }
        }
        if rows == backup.blocks { Ok(()) } else { Err("rows".to_owned()) }
    }

    fn object(&self, key: &str) -> Option<&Object> {
        self.objects.get(&format!("{}/{key}", self.folder))
    }

    /// The objects that the group has written into a subfolder.
    fn own(&self, subfolder: &str) -> impl Iterator<Item = (&str, &Object)> {
        self.objects.below(&format!("{}/{subfolder}", self.folder)).filter(|(_, object)| object.author == Author::Group)
    }
}

/// The records of all packs. A world has less than a page.
pub(crate) fn packs(rows: &Rows) -> Vec<Pack> {
    rows.packs(Stamp::ZERO, usize::MAX).unwrap_or_default()
}

/// The name of a pack or a checkpoint in a key.
fn stem(key: &str) -> &str {
    key.rsplit('/').next().and_then(|name| name.split('.').next()).unwrap_or_default()
}
