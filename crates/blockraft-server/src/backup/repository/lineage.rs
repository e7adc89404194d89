//! Links the backups of a restored cluster to those of its original.
//!
//! A restore or a takeover stores the original's id and the restored position in a reference, which later restores
//! keep. Each manifest copies these references from its dump, so the link survives when the backups in between are
//! pruned. The bootstrap id is restored too, so all related clusters share it.

use blockraft_catalog::ReservedReferenceKind;
use blockraft_catalog::dump::DumpPage;
use blockraft_node_core::packs::manifest::BackupManifest;
use blockraft_types::Position;

/// Returns the ancestor clusters recorded on a dump page: each one's id, and the log position that was restored from
/// it.
pub(crate) fn on_page(page: &DumpPage) -> impl Iterator<Item = (String, Position)> + use<> {
    page.references().unwrap_or_default().into_iter().filter_map(|(name, reference)| {
        Some((name.strip_prefix(ANCESTOR_REFERENCES)?.to_owned(), reference.target.record().ok()?))
    })
}

/// Whether the cluster that made backup `next` was restored from backup `one`, or from a later state of the same
/// cluster.
pub(crate) fn descends(one: &BackupManifest, next: &BackupManifest) -> bool {
    one.formation.is_some()
        && one.formation == next.formation
        && next.ancestors.get(&one.cluster).is_some_and(|restored| one.position <= *restored)
}

/// The prefix of the references that become [`BackupManifest::ancestors`]. The rest of the name is the ancestor's
/// cluster id, and the [record](blockraft_catalog::ReferenceTarget::record) is the restored log position.
pub(crate) const ANCESTOR_REFERENCES: &str = ReservedReferenceKind::Ancestor.prefix();
