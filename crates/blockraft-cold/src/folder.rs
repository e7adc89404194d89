//! The folder of a cluster in a bucket. The folder has the layout of a repository of backups.

use core::ops::Range;
use std::sync::Arc;

use blockraft_catalog::cold::{Checkpoint, Epoch, Pack, Stamp};
use blockraft_objects::{ErrorKind, ObjectError, ObjectStore};
use blockraft_packs::layout::{self, CLUSTER_MARKER, PackId};
use blockraft_packs::manifest;
use blockraft_types::{ClusterId, NodeId};
use bytes::Bytes;

use crate::error::ColdError;

/// The objects of one attachment. Keys are relative to the folder.
#[derive(Clone, Debug)]
pub struct Folder {
    store: Arc<dyn ObjectStore>,
    name: String,
}

impl Folder {
    /// The name of the folder for the attachment `id`.
    #[must_use]
    pub fn name(cluster: ClusterId, id: u64) -> String {
        format!("{cluster}-{id:016x}")
    }

    /// Marks a new folder.
    ///
    /// # Errors
    /// The request failed.
    pub async fn create(store: Arc<dyn ObjectStore>, name: String) -> Result<Self, ColdError> {
        let folder = Self { store, name };
        folder.store.put(&folder.path(CLUSTER_MARKER), Bytes::from_static(MARKER.as_bytes())).await?;
        Ok(folder)
    }

    /// Opens a marked folder. The marker proves that the member reaches the same server as the others.
    ///
    /// # Errors
    /// The request failed, or the marker is missing.
    pub async fn open(store: Arc<dyn ObjectStore>, name: String) -> Result<Self, ColdError> {
        let folder = Self { store, name };
        folder.check_marker().await?;
        Ok(folder)
    }

    /// As [`open`](Self::open), but replaces a deleted marker if one of the `live` packs is there, or if there are none.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub async fn reopen(store: Arc<dyn ObjectStore>, name: String, live: &[Pack]) -> Result<Self, ColdError> {
        let folder = Self { store, name };
        let unmarked = match folder.check_marker().await {
            Err(error @ ColdError::Unmarked { .. }) => error,
            checked => return checked.map(|()| folder),
        };
        let mut is_found = live.is_empty();
        for pack in live {
            is_found = is_found || folder.read(&pack_key(pack), 0..1).await?.is_some();
        }
        if is_found { Self::create(folder.store, folder.name).await } else { Err(unmarked) }
    }

    /// Removes the marker of a folder that was never used. A marker that stays does no harm.
    pub async fn abandon(self) {
        drop(self.delete(CLUSTER_MARKER).await);
    }

    /// The bytes of a range; `None` if the object is missing or too short.
    ///
    /// # Errors
    /// The request failed.
    pub async fn read(&self, key: &str, range: Range<u64>) -> Result<Option<Bytes>, ObjectError> {
        layout::read(&*self.store, &self.path(key), range).await
    }

    /// Whether the object of a pack exists and isn't cut short. Reads one byte.
    ///
    /// # Errors
    /// A request failed, or the marker is missing too, as in a folder that isn't mounted.
    pub async fn has(&self, pack: &Pack) -> Result<bool, ColdError> {
        let end = u64::from(pack.length);
        match self.read(&pack_key(pack), end.saturating_sub(1)..end).await? {
            Some(_) => Ok(true),
            None => self.check_marker().await.map(|()| false),
        }
    }

    /// The key below the bucket's prefix, for messages.
    pub(crate) fn path(&self, key: &str) -> String {
        format!("{}/{key}", self.name)
    }

    /// Checks that the folder is still there: a disk may have been unmounted.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub async fn check_marker(&self) -> Result<(), ColdError> {
        let marker = self.read(CLUSTER_MARKER, 0..1).await?;
        marker.map(drop).ok_or_else(|| ColdError::Unmarked { key: self.path(CLUSTER_MARKER) })
    }

    /// Tries each kind of request.
    pub(crate) async fn probe(&self, node: NodeId, nonce: u32) -> Result<(), ColdError> {
        let (name, bytes) = (node.0.to_string(), Bytes::from(format!("{nonce:08x}\n")));
        let key = format!("{PROBES}/{name}");
        self.put(&key, bytes.clone()).await?;
        let is_stored = self.read(&key, 0..bytes.len() as u64).await? == Some(bytes);
        let is_listed = !self.list(PROBES, |other| (other == name).then_some(())).await?.is_empty();
        self.delete(&key).await?;
        if is_stored && is_listed { Ok(()) } else { Err(ColdError::NotStored { key: self.path(&key) }) }
    }

    /// Puts an object beside the marker. Without that check, a put would make the folder of an unmounted disk anew.
    pub(crate) async fn put(&self, key: &str, bytes: Bytes) -> Result<(), ColdError> {
        self.check_marker().await?;
        Ok(self.store.put(&self.path(key), bytes).await?)
    }

    /// Puts an object, and reads it back.
    pub(crate) async fn put_checked(&self, key: &str, bytes: Bytes) -> Result<(), ColdError> {
        self.put(key, bytes.clone()).await?;
        let is_stored = self.read(key, 0..bytes.len() as u64).await? == Some(bytes);
        if is_stored { Ok(()) } else { Err(ColdError::NotStored { key: self.path(key) }) }
    }

    pub(crate) async fn delete(&self, key: &str) -> Result<(), ObjectError> {
        match self.store.delete(&self.path(key)).await {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            deleted => deleted,
        }
    }

    /// The lengths of the objects in a subfolder, by their parsed names.
    pub(crate) async fn list<N: Ord + Send>(
        &self,
        folder: &str,
        parse: impl Fn(&str) -> Option<N> + Send + Sync,
    ) -> Result<std::collections::BTreeMap<N, u64>, ObjectError> {
        layout::list(&*self.store, &self.path(folder), parse).await
    }
}

/// The key of a pack in its folder.
#[must_use]
pub fn pack_key(pack: &Pack) -> String {
    object_of(pack).pack_key()
}

/// The id of a checkpoint among the backups of its folder.
#[must_use]
pub fn checkpoint_id(checkpoint: &Checkpoint) -> String {
    manifest::id(checkpoint.time, checkpoint.epoch.0)
}

/// The name of a pack's objects: the epoch, the id and the nonce.
pub(crate) fn object_of(pack: &Pack) -> PackId {
    PackId((pack.epoch.0 as u128) << 96 | (pack.id.0 as u128) << 32 | pack.nonce as u128)
}

/// The epoch and the id in the name of a pack.
pub(crate) const fn origin_of(PackId(name): PackId) -> (Epoch, Stamp) {
    (Epoch((name >> 96) as u32), Stamp((name >> 32) as u64))
}

const PROBES: &str = "probes";

const MARKER: &str = "A blockraft cluster keeps its blocks in this folder. Other copies of the blocks may not exist.\n";
