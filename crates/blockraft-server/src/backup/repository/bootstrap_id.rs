//! Distinguishes clusters that were bootstrapped with the same cluster id.
//!
//! Members that all start on empty volumes bootstrap an empty cluster with the old id. A *bootstrap id* (`formation` in
//! the manifest) identifies each bootstrap, so that pruning doesn't discard real backups in favour of newer, empty
//! ones. Before a dump, the client stores it in the reference `blockraft/formation`, unless that exists. The manifest
//! takes the id from the dump, so it always matches the saved state.
//!
//! A fresh cluster gets a random number. A cluster with earlier backups gets the time of the last one, which lets a
//! restore treat old and new backups as one history. Pruning doesn't rely on that link: backups without a bootstrap id
//! may come from several bootstraps, and count as one separate bootstrap. Checkpoints need no bootstrap id, because
//! each attachment has its own prefix.

use blockraft_catalog::ReservedReferenceKind;
use blockraft_catalog::dump::DumpPage;
use blockraft_node_core::packs::manifest::BackupManifest;

use crate::backup::repository::lineage;

/// Returns the bootstrap id if this page of a catalog dump contains the reference that stores it.
pub(crate) fn on_page(page: &DumpPage) -> Option<u64> {
    let (_, reference) = page.references().ok()?.into_iter().find(|(name, _)| name == BOOTSTRAP_ID_REFERENCE)?;
    reference.target.record().ok()
}

/// Whether backup `next` continues the history of backup `one`. In the same cluster it does if both have the same
/// bootstrap id, or if `one` has none and `next`'s id is the time of a backup made since `one`, possibly in another
/// repository. A restored cluster also continues its original.
pub(crate) fn continues(one: &BackupManifest, next: &BackupManifest) -> bool {
    let is_named_since = next.formation.is_some_and(|time| (one.time..=next.time).contains(&time));
    let is_same_bootstrap_id = one.formation == next.formation || (one.formation.is_none() && is_named_since);
    (one.cluster == next.cluster && is_same_bootstrap_id) || lineage::descends(one, next)
}

/// The reference whose [record](blockraft_catalog::ReferenceTarget::record) becomes [`BackupManifest::formation`].
///
/// A [`BackupSource`](crate::backup::repository::BackupSource) sets it once, before a dump: to the time of the
/// cluster's last backup, or without one to a random number.
pub const BOOTSTRAP_ID_REFERENCE: &str = ReservedReferenceKind::Formation.prefix();
