//! The peer and IPNS keys of a backup, which only an encrypted repository stores.

use blockraft_node_core::packs::layout::{CATALOGS, read};
use blockraft_node_core::packs::manifest::{BackupManifest, digest};
use blockraft_objects::ObjectStore;
use blockraft_types::NodeId;

use crate::backup::repository::error::BackupError;
use crate::backup::repository::opened::Repository;
use crate::backup::repository::source::{BackupSource, SwarmKey};

/// The object store of an encrypted repository. Only this type asks a source for secret keys and serializes them, so
/// they are never stored unencrypted.
pub(crate) struct KeyStore<'a>(&'a dyn ObjectStore);

/// A key as it is stored: its name, the id of a member that had it, and its secret.
type StoredSwarmKey = (String, u64, Vec<u8>);

impl<'a> KeyStore<'a> {
    /// Returns the key store of `repository`, or `None` if the repository is unencrypted.
    pub(crate) fn of(repository: &'a Repository) -> Option<Self> {
        repository.is_encrypted().then(|| Self(&*repository.store))
    }

    /// Stores the peer and IPNS keys of `source`, and records them in the manifest `backup`. Returns the number of
    /// bytes written.
    pub(crate) async fn save(self, source: &dyn BackupSource, backup: &mut BackupManifest) -> Result<u64, BackupError> {
        let (keys, missing) = source.swarm_keys().await;
        backup.missing_keys = missing;
        if keys.is_empty() {
            return Ok(0);
        }
        let stored: Vec<StoredSwarmKey> =
            keys.iter().map(|key| (key.name.clone(), key.holder.0, key.expose().into())).collect();
        let bytes =
            postcard::to_vec(&(FORMAT, stored)).map_err(|error| BackupError::Source(error.to_string().into()))?;
        let length = bytes.len() as u64;
        backup.swarm_keys = Some((length, digest(&bytes)));
        self.0.put(&object_key(&backup.id), bytes.into()).await?;
        Ok(length)
    }
}

impl Repository {
    /// The peer and IPNS keys in a backup.
    ///
    /// # Errors
    /// See [`BackupError`].
    #[doc(hidden)]
    pub async fn swarm_keys(&self, backup: &BackupManifest) -> Result<Vec<SwarmKey>, BackupError> {
        let Some((length, expected)) = &backup.swarm_keys else { return Ok(Vec::new()) };
        let key = object_key(&backup.id);
        let Some(bytes) = read(&*self.store, &key, 0..*length).await?.filter(|bytes| digest(bytes) == *expected) else {
            return Err(BackupError::Damaged { id: backup.id.clone(), key });
        };
        let Ok((FORMAT, stored)) = postcard::from_bytes::<(u8, Vec<StoredSwarmKey>)>(&bytes) else {
            return Err(BackupError::Newer { key });
        };
        Ok(stored.into_iter().map(|(name, holder, secret)| SwarmKey::new(name, NodeId(holder), secret)).collect())
    }

    /// Finds the peer and IPNS keys that a cluster may still need, each with the newest backup that has it. `history`
    /// is newest first.
    ///
    /// The search through one cluster's backups stops at the newest one with no missing keys, since a key found only in
    /// older backups was deleted on purpose. It continues for the IPNS keys of the cluster's ancestors, which a restore
    /// may have left out. It skips damaged keys, so that they can be pruned.
    ///
    /// # Errors
    /// See [`BackupError`].
    #[doc(hidden)]
    pub async fn latest_keys<'a>(
        &self,
        history: &[&'a BackupManifest],
    ) -> Result<Vec<(&'a BackupManifest, SwarmKey)>, BackupError> {
        let mut latest: Vec<(&BackupManifest, SwarmKey)> = Vec::new();
        let mut finished: Option<&str> = None;
        for &backup in history {
            if finished == Some(backup.cluster.as_str()) {
                continue;
            }
            let keys = match self.swarm_keys(backup).await {
                Err(BackupError::Damaged { .. }) => continue,
                keys => keys?,
            };
            let is_complete = !keys.is_empty() && backup.missing_keys.is_empty();
            for key in keys {
                let is_wanted = finished.is_none() || key.name != PEER_KEY;
                if is_wanted && latest.iter().all(|(_, known)| known.expose() != key.expose()) {
                    latest.push((backup, key));
                }
            }
            if is_complete {
                finished = Some(backup.cluster.as_str());
            }
        }
        Ok(latest)
    }
}

fn object_key(id: &str) -> String {
    format!("{CATALOGS}/{id}.{SUFFIX}")
}

/// The suffix of the object that stores a backup's peer and IPNS keys. It takes the place of a catalog chunk's number,
/// so that the object is pruned with the catalog.
pub(crate) const SUFFIX: &str = "keys";

/// The name of a member's peer key.
const PEER_KEY: &str = "self";

const FORMAT: u8 = 1;
