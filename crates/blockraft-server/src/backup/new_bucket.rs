//! The bucket of a restored cluster: attached and filled before the node first runs.
//!
//! Until the restore ends, a file names the new folder, so that the next attempt can tell the user. No attempt
//! removes such a folder: the directory may be a copy, whose original was completed and runs on the folder.

use std::path::Path;
use std::sync::Arc;
use std::{fs, io};

use anyhow::{Context, ensure};
use blockraft_backup::{Backup, Lack, OnLack, Repository};
use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_catalog::cold::{Backfill, ColdChange, ColdCommand, Tier};
use blockraft_catalog::{Label, Names, RequestCommand};
use blockraft_cold::{Folder, Host};
use blockraft_node::BucketOpener;
use blockraft_objects::ObjectStore;
use blockraft_types::ClusterId;
use serde::{Deserialize, Serialize};

use crate::backup::offline_host::{OfflineHost, RestoredCatalog};
use crate::backup::packer::Packer;
use crate::durable_file;

/// An opened bucket, and the attachment that the new cluster gets.
pub(super) struct NewBucket {
    store: Arc<dyn ObjectStore>,
    address: Label,
    id: u64,
}

#[derive(Serialize, Deserialize)]
struct Unfinished {
    folder: String,
}

impl NewBucket {
    /// Opens the store, and writes nothing.
    pub(super) async fn open(opener: &dyn BucketOpener, address: &str) -> Result<Self, anyhow::Error> {
        let label = Label::new(address).context("the address of a bucket has at most 255 bytes")?;
        let store = opener.open(address).await?;
        ensure!(
            !Repository::new(Arc::clone(&store)).is_cluster_folder().await?,
            "{address} is the folder of a cluster: name the bucket and the prefix without that folder"
        );
        Ok(Self { store, address: label, id: rand::random() })
    }

    /// The address of the cluster's folder.
    pub(super) fn folder_of(&self, cluster: ClusterId) -> String {
        format!("{}/{}", self.address.as_str().trim_end_matches('/'), Folder::name(cluster, self.id))
    }

    /// Attaches the bucket in `catalog`, and packs the blocks of `backup`. Blocks without a good copy stay queued.
    pub(super) async fn fill(
        &self,
        (dir, cluster): (&Path, ClusterId),
        catalog: RestoredCatalog,
        (repository, backup): (&Repository, &Backup),
        on_lack: OnLack,
    ) -> Result<Lack, anyhow::Error> {
        let folder = Folder::create(Arc::clone(&self.store), Folder::name(cluster, self.id)).await?;
        let unfinished = Unfinished { folder: self.folder_of(cluster) };
        durable_file::replace_toml(&dir.join(UNFINISHED_BUCKET), &unfinished)?;
        let host = Arc::new(OfflineHost::new(catalog, folder));
        let tier = self.attach(&host).await.context("attaching the bucket")?;
        let packer = Packer::new(host, tier);
        let packing = async {
            let lack = repository.restore_blocks(backup, &packer, on_lack).await?;
            packer.finish().await?;
            Ok(lack)
        };
        let packed = packing.await;
        packer.close().await;
        packed
    }

    /// Does what an attachment does on a running cluster, up to the end of the backfill.
    async fn attach(&self, offline: &OfflineHost) -> Result<Tier, anyhow::Error> {
        offline.apply(RequestCommand::Enable.into())?;
        let host: &dyn Host = offline;
        host.commit(ColdCommand { tier: self.id, change: ColdChange::Propose(self.address.clone()) }).await?;
        let tier = host.rows().tier()?.value.context("the catalog refuses the bucket")?;
        host.change(&tier, ColdChange::Attach(tier.since)).await?;
        let mut after = None;
        loop {
            let page = host.rows().list(after, LIST_LIMIT_MAX)?.value;
            let names = Names::new(page.rows.iter().map(|(name, _)| *name).collect())?;
            host.change(&tier, ColdChange::Enqueue(names, page.next.map_or(Backfill::Done, Backfill::Through))).await?;
            after = page.next;
            if after.is_none() {
                return Ok(tier);
            }
        }
    }
}

/// The address of the folder that an interrupted restore into `dir` has left in a bucket.
pub(super) fn abandoned_folder(dir: &Path) -> Result<Option<String>, anyhow::Error> {
    let file = dir.join(UNFINISHED_BUCKET);
    let attempt = || format!("reading {}", file.display());
    match fs::read_to_string(&file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        text => Ok(Some(toml::from_str::<Unfinished>(&text.with_context(attempt)?).with_context(attempt)?.folder)),
    }
}

pub(super) const UNFINISHED_BUCKET: &str = "restoring-bucket.toml";
