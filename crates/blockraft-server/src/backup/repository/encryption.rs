//! Detects whether a repository is encrypted, and checks the encryption key before any other request.
//!
//! A key is accepted if it decrypts the header of any of several objects, so the check depends on no single object. The
//! only unencrypted object is `cluster`, which has a fixed text. Releases without encryption mistake it for the marker
//! of a cluster's bucket, and so don't write to the repository.

use blockraft_node_core::packs::layout::{CATALOGS, CLUSTER_MARKER, INDEXES, MANIFESTS, PACKS, read};
use blockraft_objects::ObjectStore;
use blockraft_objects_age::{EncryptedObjects, EncryptionKey, SUFFIX};
use futures::TryStreamExt;

use crate::backup::repository::error::BackupError;
use crate::backup::repository::opened::Repository;
use crate::backup::repository::prune::is_own;

impl Repository {
    /// Makes the repository encrypt and decrypt all objects with `key`. With `None`, checks that the repository is
    /// unencrypted. An empty store accepts any key.
    ///
    /// # Errors
    /// [`BackupError::KeyMissing`], [`BackupError::WrongKey`], [`BackupError::NotEncrypted`] or [`BackupError::Store`].
    /// Nothing is written.
    pub async fn with_key(self, key: Option<EncryptionKey>) -> Result<Self, BackupError> {
        let raw = self.outage_retry().around(self.raw.clone());
        let is_marked = has_notice(&*raw).await?;
        let Some(key) = key else {
            let mut found = DirectoryContents::default();
            // No key was given, so check that the repository is unencrypted. The manifests show that; look at the pack
            // indexes only if there is no manifest.
            for directory in [MANIFESTS, INDEXES] {
                if !is_marked && !found.has_clear && found.encrypted.is_empty() {
                    found = DirectoryContents::within(&*raw, directory).await?;
                }
            }
            return if is_marked || !found.encrypted.is_empty() { Err(BackupError::KeyMissing) } else { Ok(self) };
        };
        let store = EncryptedObjects::new(raw.clone(), key.clone());
        let mut is_encrypted = is_marked;
        let mut has_clear = false;
        let mut has_other_key = false;
        // Accept the key as soon as it decrypts any object, so that a single damaged object can't lock the operator
        // out.
        for directory in [MANIFESTS, INDEXES, CATALOGS, PACKS] {
            let found = DirectoryContents::within(&*raw, directory).await?;
            for name in &found.encrypted {
                match store.key_matches(name).await? {
                    Some(true) => return Ok(self.encrypting(key)),
                    Some(false) => has_other_key = true,
                    None => {}
                }
            }
            is_encrypted |= !found.encrypted.is_empty();
            has_clear |= found.has_clear;
        }
        if has_other_key {
            Err(BackupError::WrongKey)
        } else if !is_encrypted && (has_clear || self.is_cluster_prefix().await?) {
            Err(BackupError::NotEncrypted)
        } else {
            Ok(self.encrypting(key))
        }
    }

    /// Writes a cluster marker into an encrypted repository. Releases without encryption don't write to a store with
    /// that marker, so they can't add unencrypted backups.
    pub(crate) async fn mark_if_encrypted(&self) -> Result<(), BackupError> {
        let raw = self.outage_retry().around(self.raw.clone());
        if self.is_encrypted() && !has_notice(&*raw).await? {
            raw.put(CLUSTER_MARKER, NOTICE.into()).await?;
        }
        Ok(())
    }
}

/// Whether one directory of the repository has encrypted or unencrypted backup objects.
#[derive(Default)]
struct DirectoryContents {
    has_clear: bool,
    /// The keys of up to `SAMPLES_MAX` encrypted objects, without the encryption suffix.
    encrypted: Vec<String>,
}

impl DirectoryContents {
    async fn within(raw: &dyn ObjectStore, directory: &str) -> Result<Self, BackupError> {
        let mut objects = raw.list(directory);
        let mut found = Self::default();
        while found.encrypted.len() < SAMPLES_MAX
            && let Some(object) = objects.try_next().await?
        {
            if is_own(&object.key) {
                match object.key.strip_suffix(SUFFIX) {
                    Some(name) => found.encrypted.push(name.to_owned()),
                    None => found.has_clear = true,
                }
            }
        }
        Ok(found)
    }
}

async fn has_notice(raw: &dyn ObjectStore) -> Result<bool, BackupError> {
    Ok(read(raw, CLUSTER_MARKER, 0..NOTICE.len() as u64).await?.is_some_and(|bytes| bytes == NOTICE))
}

/// The content of the marker object in an encrypted repository. It is part of the format: never change it.
const NOTICE: &str = "These blockraft backups are encrypted. This file keeps older releases from writing here.\n";

/// The maximum number of objects per directory that are sampled to test an encryption key.
const SAMPLES_MAX: usize = 8;
