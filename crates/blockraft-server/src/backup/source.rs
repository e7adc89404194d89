//! Reads a cluster for a backup, through a client.

use anyhow::Context;
use async_trait::async_trait;
use blockraft_blocks::{Block, Cid, Codec, Multihash};
use blockraft_catalog::ReferenceTarget;
use blockraft_catalog::dump::LAST_BACKUP;
use blockraft_client::status::furthest;
use blockraft_client::{Client, Consistency, DagError, ReferenceChange};
use blockraft_protocol::client::{DumpOperation, DumpResult};
use blockraft_types::{ClusterId, NodeId};
use bytes::Bytes;
use tokio::task::spawn_blocking;

use crate::backup::left_out_keys;
use crate::backup::repository::source::SwarmKey;
use crate::backup::repository::{BOOTSTRAP_ID_REFERENCE, BackupManifest, BackupSource, BackupSourcePage, ErrorSource};

/// A cluster as the [`BackupSource`] of backups.
#[derive(Debug)]
pub struct ClusterBackupSource {
    client: Client,
    cluster: ClusterId,
    dump: u64,
    /// The node that sent the dump's first page. A retried request may have opened the dump on other nodes too.
    node: Option<NodeId>,
}

impl ClusterBackupSource {
    /// Creates a source that reads `cluster` through `client`, which must have the `admin` credentials.
    #[must_use]
    pub fn new(client: Client, cluster: ClusterId) -> Self {
        Self { client, cluster, dump: rand::random(), node: None }
    }

    /// Closes the catalog dump, so that the node can reclaim the blocks that were deleted during the backup. Without
    /// this call, the node waits five minutes.
    ///
    /// Also records whether the backup omitted keys and, unless blocks were lost, the backup's time for the cluster's
    /// metrics.
    ///
    /// # Errors
    /// The time may not have been recorded. The backup is complete all the same.
    pub async fn finish(self, backup: &BackupManifest) -> Result<(), DagError> {
        self.client.dump(&DumpOperation::Close { dump: self.dump }).await?;
        left_out_keys::record(&self.client, backup).await?;
        if backup.lost_blocks > 0 {
            return Ok(());
        }
        let expected = self.client.reference(LAST_BACKUP, Consistency::Linearizable).await?;
        let expected = expected.map(|reference| reference.current.target);
        let target = ReferenceTarget::of_record(&backup.time).ok().map(|target| target.0);
        match self.client.change_reference(ReferenceChange { name: LAST_BACKUP.into(), expected, target }).await {
            // Not an error: a concurrent backup has just finished and recorded its own time as that of the last backup.
            Err(DagError::ReferenceDiffers) => Ok(()),
            changed => changed,
        }
    }

    /// Fetches the blocks that are still missing from any member that has a copy. Returns whether all members have
    /// reported that they lack the remaining blocks.
    async fn ask_each_member(
        &self,
        wanted: &[(Multihash, u32)],
        blocks: &mut [Option<Block>],
    ) -> Result<bool, ErrorSource> {
        let statuses = self.client.status_all().await;
        let group = furthest(&statuses).and_then(|status| status.groups.first());
        let Some(group) = group.filter(|group| group.leader.is_some()) else { return Ok(false) };
        if statuses.iter().any(|(_, status)| status.is_err()) {
            return Ok(false);
        }
        for member in &group.members {
            let (asked, gaps): (Vec<_>, Vec<_>) =
                wanted.iter().copied().zip(&mut *blocks).filter(|(_, block)| block.is_none()).unzip();
            if asked.is_empty() {
                break;
            }
            let operation = DumpOperation::Blocks { dump: self.dump, blocks: asked.clone() };
            let Some(DumpResult::Blocks(copies)) = self.client.dump_at(member.node, &operation).await else {
                return Ok(false);
            };
            for (gap, block) in gaps.into_iter().zip(verified(&asked, copies).await?) {
                *gap = block;
            }
        }
        Ok(true)
    }

    /// Sets [`BOOTSTRAP_ID_REFERENCE`] unless it exists.
    async fn ensure_bootstrap_id(&self) -> Result<(), DagError> {
        if self.client.reference(BOOTSTRAP_ID_REFERENCE, Consistency::Linearizable).await?.is_none() {
            let last = self.client.reference(LAST_BACKUP, Consistency::Linearizable).await?;
            // The bootstrap id is the time of the last backup or, if there is none, a random number. That number is
            // larger than any timestamp, and small enough for every JSON parser to read exactly.
            let drawn =
                ReferenceTarget::of_record(&rand::random_range(1_u64 << 52..1 << 53)).ok().map(|target| target.0);
            let target = last.map(|reference| reference.current.target).or(drawn);
            let change = ReferenceChange { name: BOOTSTRAP_ID_REFERENCE.into(), expected: None, target };
            // Ignore a failure to store the bootstrap id: another backup may set it first, and a cluster that accepts
            // no writes must still be backed up.
            let _seen_in_the_dump = self.client.change_reference(change).await;
        }
        Ok(())
    }
}

#[async_trait]
impl BackupSource for ClusterBackupSource {
    fn cluster(&self) -> ClusterId {
        self.cluster
    }

    async fn time(&self) -> Option<u64> {
        Some(self.client.cluster_time().await.now() / 1_000)
    }

    async fn swarm_keys(&self) -> (Vec<SwarmKey>, Vec<String>) {
        let (keys, missing) = self.client.export_keys().await;
        (
            keys.into_iter().map(|(name, holder, key)| SwarmKey::new(name, holder, key.expose().into())).collect(),
            missing,
        )
    }

    async fn page(&mut self, number: u64) -> Result<BackupSourcePage, ErrorSource> {
        if number == 0 {
            self.node = None;
            let dump = std::mem::replace(&mut self.dump, rand::random());
            self.client.dump(&DumpOperation::Close { dump }).await?;
            self.ensure_bootstrap_id().await?;
        }
        let (node, response) = self.client.dump(&DumpOperation::Page { dump: self.dump, number }).await?;
        Ok(match response {
            _ if *self.node.get_or_insert(node) != node => BackupSourcePage::Lost,
            DumpResult::Page(page) if page.is_empty() => BackupSourcePage::End,
            DumpResult::Page(page) => BackupSourcePage::Next(page),
            _ => BackupSourcePage::Lost,
        })
    }

    async fn blocks(&self, wanted: Vec<(Multihash, u32)>) -> Result<Vec<Option<Block>>, ErrorSource> {
        let names: Vec<Multihash> = wanted.iter().map(|(name, _)| *name).collect();
        let (_, response) =
            self.client.dump(&DumpOperation::Blocks { dump: self.dump, blocks: wanted.clone() }).await?;
        let DumpResult::Blocks(copies) = response else { return Err("the node's response contains no blocks".into()) };
        let mut blocks = verified(&wanted, copies).await?;
        if blocks.iter().all(Option::is_some) || self.ask_each_member(&wanted, &mut blocks).await? {
            return Ok(blocks);
        }
        // Fall back to an ordinary read of the remaining blocks, which repairs a bad copy, tries other nodes, or
        // confirms that the block was deleted.
        let (names, gaps): (Vec<Multihash>, Vec<_>) =
            names.into_iter().zip(&mut blocks).filter(|(_, block)| block.is_none()).unzip();
        let read = self.client.get_many(&names, Consistency::Confirmed).await;
        for ((name, gap), read) in names.into_iter().zip(gaps).zip(read) {
            *gap = read.with_context(|| format!("block {}", Cid::v1(Codec::RAW, name)))?;
        }
        Ok(blocks)
    }
}

async fn verified(wanted: &[(Multihash, u32)], copies: Vec<Option<Bytes>>) -> Result<Vec<Option<Block>>, ErrorSource> {
    let said = wanted.iter().zip(copies).map(|((name, _), copy)| (*name, copy.unwrap_or_default())).collect();
    Ok(spawn_blocking(move || Block::verify_many(said)).await?.into_iter().map(Result::ok).collect())
}
