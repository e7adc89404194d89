//! The prefixes of clusters in a bucket. Each prefix is a repository whose backups are checkpoints, and only its
//! cluster writes there.

use std::collections::BTreeMap;

use blockraft_node_core::packs::layout::{CLUSTER_MARKER, HOLDERS, MANIFESTS, MOVE_NOTICE, POINTS, list, read};
use blockraft_node_core::packs::manifest;
use blockraft_objects::ErrorKind;
use futures::StreamExt;

use crate::backup::repository::error::BackupError;
use crate::backup::repository::opened::Repository;

impl Repository {
    /// Whether the store is a cluster's bucket prefix.
    ///
    /// # Errors
    /// [`BackupError::Store`].
    pub async fn is_cluster_prefix(&self) -> Result<bool, BackupError> {
        // The cluster marker object may have been lost, so also look for other objects that only a cluster writes.
        Ok(read(&*self.store, CLUSTER_MARKER, 0..1).await?.is_some()
            || !list(&*self.store, HOLDERS, |_| Some(())).await?.is_empty()
            || self.list().await?.backups.iter().any(|backup| backup.is_checkpoint))
    }

    /// Returns the name of the only cluster prefix that has a checkpoint, by listing the whole store. If the store has
    /// backups of its own, returns `None` without that listing.
    ///
    /// # Errors
    /// [`BackupError::SeveralPrefixes`], or [`BackupError::Store`].
    pub async fn find_cluster_prefix(&self) -> Result<Option<String>, BackupError> {
        if !list(&*self.store, MANIFESTS, manifest::parse_id).await?.is_empty() {
            return Ok(None);
        }
        let mut prefixes = self.cluster_prefixes().await?;
        if prefixes.len() > 1 {
            return Err(BackupError::SeveralPrefixes { prefixes });
        }
        Ok(prefixes.pop().map(|(name, _)| name))
    }

    /// Returns the cluster prefixes that have a checkpoint or restore point, each with the id of its newest one, sorted
    /// by those ids. Lists the whole store.
    ///
    /// # Errors
    /// [`BackupError::Store`].
    pub async fn cluster_prefixes(&self) -> Result<Vec<(String, String)>, BackupError> {
        // List the underlying store without decryption: a cluster's own objects are never encrypted.
        let raw = self.outage_retry().around(self.raw.clone());
        let mut objects = raw.list("");
        let mut newest = BTreeMap::<String, String>::new();
        while let Some(object) = objects.next().await {
            let key = match object {
                // Skip directories that may not be listed, such as `lost+found`.
                Err(error) if error.kind() == ErrorKind::Refused => continue,
                object => object?.key,
            };
            if let Some((prefix, id)) = checkpoint_of(&key) {
                // Keep the greatest id for each prefix: ids sort by time, so it is the newest.
                let known = newest.entry(prefix.to_owned()).or_default();
                *known = id.max(std::mem::take(known));
            }
        }
        let mut prefixes = Vec::from_iter(newest);
        prefixes.sort_by(|(_, one), (_, other)| one.cmp(other));
        Ok(prefixes)
    }

    /// Returns the bucket address to which the cluster began to move this prefix. `None` if there was no move, or a
    /// checkpoint or restore point was saved here afterwards.
    ///
    /// # Errors
    /// [`BackupError::Store`].
    pub async fn moved_to(&self) -> Result<Option<String>, BackupError> {
        let (prefix, name) = MOVE_NOTICE.split_once('/').unwrap_or_default();
        let length = list(&*self.store, prefix, |other| (other == name).then_some(())).await?.remove(&());
        let notice = read(&*self.store, MOVE_NOTICE, 0..length.unwrap_or(0).min(NOTICE_BYTES_MAX)).await?;
        let notice = notice.as_deref().and_then(|bytes| str::from_utf8(bytes).ok());
        let Some((last, address)) = notice.and_then(|text| text.strip_suffix('\n')?.split_once('\n')) else {
            return Ok(None);
        };
        let histories = self.histories().await?;
        let is_later = |id: &String| last < id.as_str() && !histories.is_discarded(id);
        for prefix in [MANIFESTS, POINTS] {
            if list(&*self.store, prefix, manifest::parse_id).await?.keys().any(is_later) {
                return Ok(None);
            }
        }
        Ok(Some(address.to_owned()))
    }

    /// Fails if the store is a cluster's prefix. Other writers must stay out, because its packs hold live blocks.
    pub(crate) async fn refuse_bucket(&self) -> Result<(), BackupError> {
        if self.is_cluster_prefix().await? { Err(BackupError::BucketOfCluster) } else { Ok(()) }
    }
}

/// Extracts the prefix and the id from the manifest key of a checkpoint or restore point.
fn checkpoint_of(key: &str) -> Option<(&str, String)> {
    let (prefix, rest) = key.split_once('/')?;
    let id =
        manifest::parse_id(rest.strip_prefix(MANIFESTS).or_else(|| rest.strip_prefix(POINTS))?.strip_prefix('/')?)?;
    let (cluster, attachment) = prefix.rsplit_once('-')?;
    let is_hex = |text: &str| text.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-');
    (attachment.len() == 16 && !cluster.is_empty() && is_hex(prefix)).then_some((prefix, id))
}

const NOTICE_BYTES_MAX: u64 = 1_024;
