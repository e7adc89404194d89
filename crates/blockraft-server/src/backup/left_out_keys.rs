//! Records in the cluster that its last backup left out keys. The record is a reference that holds their number, and
//! exists only if keys were left out.

use blockraft_catalog::{ReferenceTarget, ReservedReferenceKind};
use blockraft_client::{Client, Consistency, DagError, ReferenceChange};

use crate::backup::repository::BackupManifest;

/// Whether the last backup left out IPNS or peer keys, as far as the responding member knows.
///
/// # Errors
/// The request failed.
pub async fn last_backup_lacks_keys(client: &Client) -> Result<bool, DagError> {
    Ok(client.reference(NAME, Consistency::Local).await?.is_some())
}

/// Updates the cluster's record of left-out keys to match `backup`. Writes nothing if it already matches.
pub(super) async fn record(client: &Client, backup: &BackupManifest) -> Result<(), DagError> {
    let expected = client.reference(NAME, Consistency::Linearizable).await?.map(|reference| reference.current.target);
    let target = target(backup.missing_keys.len()).map(|target| target.0);
    if expected == target {
        return Ok(());
    }
    match client.change_reference(ReferenceChange { name: NAME.into(), expected, target }).await {
        // Not an error: a concurrent backup has just finished and updated the record of left-out keys.
        Err(DagError::ReferenceDiffers) => Ok(()),
        changed => changed,
    }
}

/// Encodes the number of left-out keys as the target of the reference that records it.
pub(super) fn target(count: usize) -> Option<ReferenceTarget> {
    ReferenceTarget::of_record(&(count as u64)).ok().filter(|_| count > 0)
}

const NAME: &str = ReservedReferenceKind::BackupLacksKeys.prefix();

#[cfg(test)]
mod tests {
    use super::{NAME, target};

    #[test]
    fn the_record_has_golden_bytes() {
        assert_eq!(NAME, "blockraft/backup-lacks-keys");
        assert_eq!(target(3).unwrap().0.to_bytes(), b"\x01\x55\x00\x02\x01\x03");
        assert_eq!(target(0), None);
    }
}
