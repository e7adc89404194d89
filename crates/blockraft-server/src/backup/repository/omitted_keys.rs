//! Lists the IPNS keys that a backup omits when it stores no keys. The catalog records each key's name, so no member
//! needs to be asked.

use blockraft_catalog::ReservedReferenceKind;
use blockraft_catalog::dump::DumpPage;

/// The names of the IPNS keys recorded on a dump page, except deleted ones.
pub(crate) fn on_page(page: &DumpPage) -> Vec<String> {
    let references = page.references().unwrap_or_default().into_iter();
    let records = references.filter(|(label, _)| label.starts_with(ReservedReferenceKind::IpnsKey.prefix()));
    // Decode each record as the key's name and whether the key is deleted. This tuple must match the layout of
    // `IssuedKeyRecord` in `blockraft-swarm`.
    let records = records.filter_map(|(_, reference)| reference.target.record::<(String, bool)>().ok());
    records.filter(|(_, is_deleted)| !is_deleted).map(|(name, _)| name).collect()
}

/// Builds an entry of [`missing_keys`](blockraft_node_core::packs::manifest::BackupManifest::missing_keys) for each key
/// name.
pub(crate) fn describe(names: &[String], reason: &str) -> Vec<String> {
    names.iter().map(|name| format!("the IPNS key {name:?}, because {reason}")).collect()
}

pub(crate) const NOT_ENCRYPTED: &str = "only encrypted backups include keys";

pub(crate) const NO_SWARM: &str = "no member has its swarm enabled";
