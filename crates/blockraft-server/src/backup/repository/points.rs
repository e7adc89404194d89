//! Lists the restore points in a cluster's bucket prefix. There can be many, so a manifest is read only when it is
//! needed.

use blockraft_node_core::packs::layout::{POINTS, PackFormatError, list, read};
use blockraft_node_core::packs::manifest::{self, BackupManifest};
use blockraft_objects::ObjectStore;

use crate::backup::repository::error::BackupError;

/// The ids of all restore points, oldest first.
pub(crate) async fn ids(store: &dyn ObjectStore) -> Result<Vec<String>, BackupError> {
    Ok(list(store, POINTS, manifest::parse_id).await?.into_keys().collect())
}

/// The id and the manifest of the newest restore point whose id satisfies `is_wanted`.
pub(crate) async fn find(
    store: &dyn ObjectStore,
    is_wanted: impl Fn(&str) -> bool,
) -> Result<Option<(String, Result<BackupManifest, BackupError>)>, BackupError> {
    let wanted = |name: &str| manifest::parse_id(name).filter(|name| is_wanted(name));
    let Some((id, length)) = list(store, POINTS, wanted).await?.pop_last() else { return Ok(None) };
    Ok(read_manifest(store, POINTS, &id, length).await?.map(|backup| (id, backup)))
}

/// Reads a listed manifest. `None` if the cluster has removed it since the listing.
pub(crate) async fn read_manifest(
    store: &dyn ObjectStore,
    directory: &str,
    id: &str,
    length: u64,
) -> Result<Option<Result<BackupManifest, BackupError>>, BackupError> {
    let key = format!("{directory}/{id}");
    let Some(bytes) = read(store, &key, 0..length).await? else { return Ok(None) };
    Ok(Some(BackupManifest::decode(id, &bytes).map_err(|error| match error {
        PackFormatError::Newer => BackupError::Newer { key },
        PackFormatError::Damaged => BackupError::Damaged { id: id.to_owned(), key },
    })))
}
