//! Reads and writes the stored values of cluster-wide settings, through a client.

use blockraft_blocks::Cid;
use blockraft_catalog::settings_records::{PART_BYTES, VALUE_BYTES_MAX};
use blockraft_client::{Client, Consistency, DagError, ListedReference, ReferenceChange};
use blockraft_node_core::member::settings_store::{self, SettingChange, SettingValue, SettingsError, SettingsStore};
use blockraft_types::LogIndex;
use thiserror::Error;

/// Why a setting of the cluster wasn't read or changed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ClusterSettingError {
    /// The key or the value is invalid. Nothing was changed.
    #[error("{0}")]
    Invalid(String),
    /// A concurrent change of the same setting came first.
    #[error("a concurrent change of {0} came first: check the value, and try again")]
    Overtaken(String),
    /// The stored value of this key can't be read.
    #[error("the cluster's {0} is damaged, or from a newer release: replace it with `blockraft config set`")]
    Foreign(String),
    /// A block of a large denylist couldn't be stored or read. Nothing was changed.
    #[error(
        "a block of the cluster's {key} is unavailable: {problem}; check `blockraft status`, and try again. Appending up to 32 KiB of rules needs no block"
    )]
    Block {
        /// The setting key of the denylist.
        key: String,
        /// Why the block couldn't be stored or read.
        problem: String,
    },
    /// A request to the cluster failed.
    #[error(transparent)]
    Cluster(#[from] DagError),
    /// A large denylist was stored, but some members haven't loaded it. They keep trying.
    #[error(
        "the cluster's {key} is stored, but not in force everywhere: {problem}; check `blockraft status`, and look for \
        `cluster_setting_unusable` in the log"
    )]
    NotInForce {
        /// The setting key of the denylist.
        key: String,
        /// The members that haven't loaded the list, with the reasons.
        problem: String,
    },
}

pub(super) fn text(found: &SettingValue, key: &str) -> Result<String, ClusterSettingError> {
    Ok(found.texts.as_ref().ok_or_else(|| ClusterSettingError::Foreign(key.to_owned()))?.concat())
}

pub(super) async fn read(client: &Client, key: &str) -> Result<SettingValue, ClusterSettingError> {
    settings_store::read(&SettingReferences(client, Consistency::Linearizable), key).await.map_err(failed)
}

/// Writes a setting's value. Fails if the stored value is no longer `found`.
pub(super) async fn write(
    client: &Client,
    key: &str,
    found: SettingValue,
    value: &str,
) -> Result<(), ClusterSettingError> {
    settings_store::write(&SettingReferences(client, Consistency::Linearizable), key, found, value)
        .await
        .map_err(failed)
}

/// Removes a value, and returns whether the key had one.
pub(super) async fn remove(client: &Client, key: &str) -> Result<bool, ClusterSettingError> {
    settings_store::unset(&SettingReferences(client, Consistency::Linearizable), key).await.map_err(failed)
}

pub(super) fn failed(failure: SettingsError<DagError>) -> ClusterSettingError {
    match failure {
        SettingsError::Overtaken(key) => ClusterSettingError::Overtaken(key),
        SettingsError::Store(error) => error.into(),
    }
}

pub(super) struct SettingReferences<'a>(pub(super) &'a Client, pub(super) Consistency);

impl SettingsStore for SettingReferences<'_> {
    type Error = DagError;

    async fn get(&self, name: String) -> Result<Option<(Cid, LogIndex)>, DagError> {
        let found = self.0.reference(&name, self.1).await?;
        Ok(found.map(|reference| (reference.current.target, reference.current.set.index)))
    }

    async fn list(&self, prefix: String) -> Result<Vec<(String, Cid)>, DagError> {
        self.list_others(prefix, &[]).await
    }

    async fn list_others(&self, prefix: String, unwanted: &[String]) -> Result<Vec<(String, Cid)>, DagError> {
        let all = listed_skipping(self.0, &prefix, unwanted, self.1).await?;
        Ok(all.into_iter().map(|listed| (listed.name, listed.current.target)).collect())
    }

    async fn change(&self, SettingChange { name, expected, target }: SettingChange) -> Result<bool, DagError> {
        match self.0.change_reference(ReferenceChange { name, expected, target }).await {
            Err(DagError::ReferenceDiffers) => Ok(false),
            changed => changed.map(|()| true),
        }
    }
}

/// Lists the references whose names start with `prefix`, stopping at about `LISTED_MAX`.
pub(super) async fn listed(
    client: &Client,
    prefix: &str,
    consistency: Consistency,
) -> Result<Vec<ListedReference>, DagError> {
    listed_skipping(client, prefix, &[], consistency).await
}

/// Lists the references whose names start with `prefix`. When a page ends among the names with one of the `unwanted`
/// prefixes, skips the rest of those names.
async fn listed_skipping(
    client: &Client,
    prefix: &str,
    unwanted: &[String],
    consistency: Consistency,
) -> Result<Vec<ListedReference>, DagError> {
    let mut all = Vec::new();
    let mut after = None::<String>;
    loop {
        let page = client.references(prefix, after.as_deref(), u32::MAX, consistency).await?;
        all.extend(page.references);
        after = page.next.map(|next| match unwanted.iter().find(|start| next.starts_with(*start)) {
            Some(start) => next.max(format!("{start}{}", char::MAX)),
            None => next,
        });
        if after.is_none() || all.len() >= LISTED_MAX {
            return Ok(all);
        }
    }
}

/// The number of references at which a listing stops: enough for the parts of several setting values of the maximum
/// size.
const LISTED_MAX: usize = 4 * VALUE_BYTES_MAX / PART_BYTES;
