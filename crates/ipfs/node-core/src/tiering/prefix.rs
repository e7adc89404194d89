//! A cluster's prefix in a bucket. The prefix has the layout of a backup repository.
//!
//! The prefix is `PREFIX/CLUSTER-RANDOM`. A pack's name consists of its epoch, the position of its `Reserve` command,
//! and a random number. The object `cluster` marks the prefix, or after a takeover an object in `holders/`. A member
//! that can't find its marker assumes that it has reached the wrong server, and uploads nothing.
//!
//! A move writes the new address to `notices/moved` in the old prefix, and `backup` commands print it in a warning.
//! Cancelling the move, or moving back, deletes the notice. It is ignored in a prefix that has a later saved state, so
//! copying it does no harm.

use core::ops::Range;
use std::sync::Arc;

use blockraft_catalog::Label;
use blockraft_catalog::tiering::{BucketTier, Checkpoint, ClusterHistoryEpoch, CommandPosition, PackRecord};
use blockraft_objects::{ErrorKind, ObjectError, ObjectStore};
use blockraft_types::{ClusterId, NodeId};
use bytes::Bytes;
use futures::TryFutureExt;

use crate::packs::layout::{self, CATALOGS, CLUSTER_MARKER, HOLDERS, INDEXES, MANIFESTS, PACKS, POINTS, PackId};
use crate::packs::{forks, manifest};
use crate::tiering::error::TieringError;

/// A handle to the objects in a cluster's bucket prefix. Keys are relative to the prefix.
#[derive(Clone, Debug)]
pub struct BucketPrefix {
    pub(crate) store: Arc<dyn ObjectStore>,
    pub(crate) name: String,
    /// The key of this cluster's marker object. The cluster may write and delete only while that object exists.
    pub(crate) marker: String,
}

impl BucketPrefix {
    /// The name of the prefix for the bucket attachment `id`.
    #[must_use]
    pub fn name(cluster: ClusterId, id: u64) -> String {
        format!("{cluster}-{id:016x}")
    }

    /// The name of the prefix that the cluster uses. It may have been inherited from another cluster or an earlier
    /// bucket attachment.
    #[must_use]
    pub fn name_of(cluster: ClusterId, tier: &BucketTier) -> String {
        tier.tenure.as_ref().map_or_else(|| Self::name(cluster, tier.id), |tenure| tenure.folder.to_string())
    }

    /// Creates the handle of a prefix, without any request to the bucket. `holder` [names the
    /// marker](BucketTier::holder) after a takeover.
    #[must_use]
    pub fn new(store: Arc<dyn ObjectStore>, name: String, holder: Option<&Label>) -> Self {
        let marker = holder.map_or_else(|| CLUSTER_MARKER.to_owned(), |holder| format!("{HOLDERS}/{holder}"));
        Self { store, name, marker }
    }

    /// Creates a prefix by writing its marker.
    ///
    /// # Errors
    /// The request failed.
    pub async fn create(store: Arc<dyn ObjectStore>, name: String) -> Result<Self, TieringError> {
        let bucket_prefix = Self::new(store, name, None);
        bucket_prefix.mark().await?;
        Ok(bucket_prefix)
    }

    /// Opens a prefix, and checks that it has the cluster's marker object. The marker proves that this member reaches
    /// the same server as the other members.
    ///
    /// # Errors
    /// The request failed, or the marker is missing.
    pub async fn open(store: Arc<dyn ObjectStore>, name: String) -> Result<Self, TieringError> {
        let bucket_prefix = Self::new(store, name, None);
        bucket_prefix.check_marker().await?;
        Ok(bucket_prefix)
    }

    /// As [`open`](Self::open), but recreates a deleted marker if the prefix contains one of the `live` packs, or if
    /// `live` is empty.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub async fn reopen(store: Arc<dyn ObjectStore>, name: String, live: &[PackRecord]) -> Result<Self, TieringError> {
        let bucket_prefix = Self::new(store, name, None);
        bucket_prefix.repair_marker(live).await?;
        Ok(bucket_prefix)
    }

    /// Replaces a deleted marker as [`reopen`](Self::reopen) does.
    ///
    /// # Errors
    /// As [`open`](Self::open). The marker of another cluster is never overruled.
    pub async fn repair_marker(&self, live: &[PackRecord]) -> Result<(), TieringError> {
        let unmarked = match self.check_marker().await {
            Err(error @ TieringError::Unmarked { .. }) => error,
            checked => return checked,
        };
        let mut is_found = live.is_empty();
        for pack in live {
            is_found = is_found || self.read(&pack_key(pack), 0..1).await?.is_some();
        }
        if !is_found {
            return Err(unmarked);
        }
        self.refuse_rival().await?;
        self.mark().await?;
        // Check again for another cluster's marker. If a takeover happened between the first check and the write of
        // this cluster's marker, delete that marker again.
        let alone = self.refuse_rival().await;
        if matches!(alone, Err(TieringError::TakenOver { .. })) {
            self.delete_unmarked(&self.marker).await?;
        }
        alone
    }

    /// Removes the marker object of a prefix that was never used. Errors are ignored, since a leftover marker does no
    /// harm.
    pub async fn abandon(self) {
        drop(self.delete_unmarked(&self.marker).await);
    }

    /// Reads a byte range of an object; `None` if the object is missing or too short.
    ///
    /// # Errors
    /// The request failed.
    pub async fn read(&self, key: &str, range: Range<u64>) -> Result<Option<Bytes>, ObjectError> {
        layout::read(&*self.store, &self.path(key), range).await
    }

    /// As [`read`](Self::read), for a range of a pack. Reports the bytes to `progress` as they arrive.
    ///
    /// # Errors
    /// The request failed.
    pub async fn read_pack(
        &self,
        pack: &PackRecord,
        range: Range<u64>,
        progress: &(dyn Fn(usize) + Send + Sync),
    ) -> Result<Option<Bytes>, ObjectError> {
        if range.is_empty() {
            return Ok(Some(Bytes::new()));
        }
        match self.store.get_watched(&self.path(&pack_key(pack)), range, progress).await {
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::OutOfRange) => Ok(None),
            read => read.map(Some),
        }
    }

    /// Whether the object of a pack exists and isn't cut short. Reads one byte.
    ///
    /// # Errors
    /// A request failed, or the marker is missing too, as in a directory that isn't mounted.
    pub async fn has(&self, pack: &PackRecord) -> Result<bool, TieringError> {
        let end = u64::from(pack.length);
        match self.read(&pack_key(pack), end.saturating_sub(1)..end).await? {
            Some(_) => Ok(true),
            None => self.check_marker().await.map(|()| false),
        }
    }

    /// Prepends the name of the cluster's prefix to `key`, which gives the key for the object store and for messages.
    pub(crate) fn path(&self, key: &str) -> String {
        format!("{}/{key}", self.name)
    }

    /// Checks that the prefix still exists, and belongs to this cluster: a disk may have been unmounted, or the prefix
    /// taken over.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub async fn check_marker(&self) -> Result<(), TieringError> {
        if self.read(&self.marker, 0..1).await?.is_some() {
            return Ok(());
        }
        match self.refuse_rival().await {
            Err(error @ TieringError::TakenOver { .. }) => Err(error),
            Ok(()) | Err(_) => Err(TieringError::Unmarked { key: self.path(&self.marker) }),
        }
    }

    /// Fails if the prefix has the marker of another cluster.
    pub(crate) async fn refuse_rival(&self) -> Result<(), TieringError> {
        self.rival().await?.map_or(Ok(()), |key| Err(TieringError::TakenOver { key: self.path(&key) }))
    }

    /// Looks for another cluster's marker, and returns its key. This includes the original cluster's marker, which
    /// copying the prefix can bring back after a takeover.
    pub(crate) async fn rival(&self) -> Result<Option<String>, TieringError> {
        let other = |name: &str| Some(format!("{HOLDERS}/{name}")).filter(|key| *key != self.marker);
        if let Some((key, _)) = self.list(HOLDERS, other).await?.pop_first() {
            return Ok(Some(key));
        }
        let is_back = self.marker != CLUSTER_MARKER && self.read(CLUSTER_MARKER, 0..1).await?.is_some();
        Ok(is_back.then(|| CLUSTER_MARKER.to_owned()))
    }

    /// Signals that this cluster is still running, by deleting the probe (the *call object*) that a
    /// [takeover](Self::take_over) or another epoch's adoption has written.
    pub(crate) async fn respond_to_takeover(&self, epoch: ClusterHistoryEpoch) -> Result<(), TieringError> {
        if self.read(&call_key(), 0..1).await?.is_some() && !self.has_call(call_prefix(epoch)).await? {
            self.delete_signal(&call_key()).await?;
        }
        Ok(())
    }

    /// Writes a probe (the *call object*) to detect running members of other epochs, which delete it within 300
    /// [beats](crate::tiering::TieringPolicy::beat).
    ///
    /// # Errors
    /// A request failed.
    pub async fn call_other_epochs(&self, epoch: ClusterHistoryEpoch, node: NodeId) -> Result<(), TieringError> {
        self.put(&call_key(), call_of(epoch, node).into()).await
    }

    /// Whether the probe that `node` wrote with `call_other_epochs` still exists, which means that no running member
    /// has responded.
    ///
    /// # Errors
    /// The request failed.
    pub async fn has_call_of(&self, epoch: ClusterHistoryEpoch, node: NodeId) -> Result<bool, TieringError> {
        self.has_call(call_of(epoch, node)).await
    }

    async fn has_call(&self, prefix: String) -> Result<bool, TieringError> {
        Ok(self.read(&call_key(), 0..prefix.len() as u64).await?.is_some_and(|found| found == prefix.as_bytes()))
    }

    /// Deletes the probe that `call_other_epochs` wrote.
    ///
    /// # Errors
    /// A request failed.
    pub async fn end_call(&self) -> Result<(), TieringError> {
        self.delete_signal(&call_key()).await
    }

    pub(crate) async fn mark(&self) -> Result<(), TieringError> {
        self.put_unmarked(&self.marker, Bytes::from_static(MARKER.as_bytes())).await
    }

    /// Tests access to the bucket by writing, reading, listing and deleting a probe object.
    pub(crate) async fn probe(&self, node: NodeId, nonce: u32) -> Result<(), TieringError> {
        let name = node.0.to_string();
        let bytes = Bytes::from(format!("{nonce:08x}\n"));
        let key = format!("{PROBES}/{name}");
        self.put(&key, bytes.clone()).await?;
        let is_stored = self.read(&key, 0..bytes.len() as u64).await? == Some(bytes);
        let is_listed = !self.list(PROBES, |other| (other == name).then_some(())).await?.is_empty();
        self.delete_unmarked(&key).await?;
        if is_stored && is_listed { Ok(()) } else { Err(TieringError::NotStored { key: self.path(&key) }) }
    }

    /// Checks the marker, and puts an object. Without that check, a put would recreate the directory of an unmounted
    /// disk.
    pub(crate) async fn put(&self, key: &str, bytes: Bytes) -> Result<(), TieringError> {
        self.check_marker().await?;
        self.put_unmarked(key, bytes).await
    }

    pub(crate) async fn put_unmarked(&self, key: &str, bytes: Bytes) -> Result<(), TieringError> {
        Ok(self.store.put(&self.path(key), bytes).await?)
    }

    /// Puts an object, and reads it back.
    pub(crate) async fn put_checked(&self, key: &str, bytes: Bytes) -> Result<(), TieringError> {
        self.put(key, bytes.clone()).await?;
        let is_stored = self.read(key, 0..bytes.len() as u64).await? == Some(bytes);
        if is_stored { Ok(()) } else { Err(TieringError::NotStored { key: self.path(key) }) }
    }

    /// Deletes a marker or a probe, provided that this cluster still has its own marker.
    pub(crate) async fn delete_signal(&self, key: &str) -> Result<(), TieringError> {
        self.check_marker().and_then(|()| self.delete_unmarked(key)).await
    }

    /// Deletes a marker, a probe or a notice. Objects with data need a `DeleteGuard`.
    pub(crate) async fn delete_unmarked(&self, key: &str) -> Result<(), TieringError> {
        if [PACKS, INDEXES, CATALOGS, MANIFESTS, POINTS].iter().any(|data| key.starts_with(data)) {
            return Err(TieringError::Local(format!("{key} may be deleted only with proof of ownership")));
        }
        unless_absent(self.store.delete(&self.path(key)).await)
    }

    /// Lists the objects under a sub-prefix, and returns their lengths by parsed name. Skips names that `parse`
    /// rejects.
    pub(crate) async fn list<N: Ord + Send>(
        &self,
        bucket_prefix: &str,
        parse: impl Fn(&str) -> Option<N> + Send + Sync,
    ) -> Result<std::collections::BTreeMap<N, u64>, ObjectError> {
        layout::list(&*self.store, &self.path(bucket_prefix), parse).await
    }
}

fn call_key() -> String {
    format!("{PROBES}/{CALL}")
}

/// The start of the content of a call object (a probe that running members delete to show that they are alive) from
/// `epoch`. That epoch's own members recognize it, and leave the object alone. A takeover's call object contains only a
/// line break, so members of every epoch delete it.
fn call_prefix(epoch: ClusterHistoryEpoch) -> String {
    format!("{:08x} ", epoch.0)
}

/// The content of the call object (a probe that running members delete) that `node` writes. It includes the node id, so
/// that if the object is deleted and another node writes a new one, `node` still notices the deletion.
fn call_of(epoch: ClusterHistoryEpoch, node: NodeId) -> String {
    format!("{}{}\n", call_prefix(epoch), node.0)
}

/// The key of a pack within the cluster's prefix.
#[must_use]
pub fn pack_key(pack: &PackRecord) -> String {
    object_of(pack).pack_key()
}

/// The id of a checkpoint among the backups in its prefix.
#[must_use]
pub fn checkpoint_id(checkpoint: &Checkpoint) -> String {
    manifest::id(checkpoint.time, checkpoint.epoch.0)
}

/// The name of a pack's objects in the bucket, which combines the pack's epoch, id and nonce.
pub(crate) fn object_of(pack: &PackRecord) -> PackId {
    PackId((pack.epoch.0 as u128) << 96 | (pack.id.0 as u128) << 32 | pack.nonce as u128)
}

/// Extracts the epoch and the pack id from the object name of a pack.
pub(crate) const fn origin_of(PackId(name): PackId) -> (ClusterHistoryEpoch, CommandPosition) {
    (ClusterHistoryEpoch((name >> 96) as u32), CommandPosition((name >> 32) as u64))
}

/// Extracts the epoch from the id of a checkpoint or restore point.
pub(crate) fn epoch_of(id: &str) -> Option<ClusterHistoryEpoch> {
    forks::epoch_of(id).map(ClusterHistoryEpoch)
}

/// Converts the result of a delete, treating an absent object as success.
pub(crate) fn unless_absent(deleted: Result<(), ObjectError>) -> Result<(), TieringError> {
    match deleted {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        deleted => Ok(deleted?),
    }
}

pub(crate) const PROBES: &str = "probes";

/// The name of the *call object*: a probe that a takeover or an adoption writes, and that running members delete.
pub(crate) const CALL: &str = "call";

const MARKER: &str = "A blockraft cluster keeps its blocks in this folder. Other copies of the blocks may not exist.\n";
