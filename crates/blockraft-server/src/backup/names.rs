//! Prepares the IPNS names of a restored node: their key files, and their sequence numbers.

use std::collections::BTreeMap;
use std::fs::{DirBuilder, File};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, ensure};
use blockraft_catalog::{Catalog, ReferenceChange, ReferenceTarget, ReservedReferenceKind, Table};
use blockraft_client::SELF_KEY;
use blockraft_log::Anchor;
use blockraft_transport_quic::pki::files::write_secret;

use crate::backup::repository::source::SwarmKey;
use crate::data_dir::SWARM_DIR;
use crate::expiry_pause::reference_entry;

/// Writes the key files into a data directory that has none.
pub(super) fn write_keys(data_dir: &Path, keys: &[SwarmKey]) -> Result<(), anyhow::Error> {
    let swarm = data_dir.join(SWARM_DIR);
    let directory = swarm.join("keys");
    DirBuilder::new().recursive(true).mode(0o700).create(&directory)?;
    for (name, key) in by_file_name(keys) {
        ensure!(!name.contains('/') && !name.starts_with('.'), "{name:?} can't be the name of a key");
        write_secret(&directory.join(&name), key.expose()).with_context(|| format!("writing the key {name:?}"))?;
    }
    Ok(File::open(swarm)?.sync_all()?)
}

/// Assigns a file name to each distinct key of the backed-up members. The peer key of the member with the lowest id
/// keeps the name `self`; the other peer keys become `former-node-ID`.
fn by_file_name(keys: &[SwarmKey]) -> BTreeMap<String, &SwarmKey> {
    let (mut peers, named): (Vec<&SwarmKey>, Vec<&SwarmKey>) = keys.iter().partition(|key| key.name == SELF_KEY);
    peers.sort_by_key(|key| key.holder);
    let mut peers = peers.into_iter();
    let mut files = BTreeMap::<String, &SwarmKey>::new();
    let own = peers.next();
    for key in named.into_iter().chain(peers) {
        if files.values().any(|known| known.expose() == key.expose()) {
            continue;
        }
        let mut name = if key.name == SELF_KEY { format!("former-node-{}", key.holder) } else { key.name.clone() };
        // Add a numeric suffix if the name is taken: members may have had different keys with the same name.
        let stem = name.chars().take(STEM_LETTERS_MAX).collect::<String>();
        let mut number = 1_u32;
        while files.contains_key(&name) || (name != key.name && keys.iter().any(|other| other.name == name)) {
            number += 1;
            name = format!("{stem}-{number}");
        }
        files.insert(name, key);
    }
    files.extend(own.map(|key| (SELF_KEY.to_owned(), key)));
    files
}

/// Raises the IPNS sequence numbers, so that the new cluster's records supersede those that the old cluster published
/// after `backup_time`.
///
/// A publisher that finds such a record would use a higher sequence number anyway, but routers and caches may have
/// records that it can't find.
pub(super) fn raise_sequences(catalog: &mut Catalog<Arc<dyn Table>>, backup_time: u64) -> Result<(), anyhow::Error> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let mut after = None;
    loop {
        let page = catalog.reader().references(ReservedReferenceKind::IpnsName.prefix(), after.as_ref(), PAGE)?.value;
        let mut changes = Vec::new();
        for (name, reference) in page.references {
            if let Some(target) = raised(&reference.target, Duration::from_secs(backup_time), now) {
                changes.push(ReferenceChange { name, expected: Some(reference.target), target: Some(target) });
            }
        }
        if !changes.is_empty() {
            let state = catalog.state();
            let entry = reference_entry(Anchor { position: state.position, chain: state.chain }, changes)?;
            catalog.apply(&[entry], |_| None)?;
        }
        after = page.next;
        if after.is_none() {
            return Ok(());
        }
    }
}

/// The reference, the sequence offset and the other fields of `NameBinding` in `blockraft-swarm`.
type NameBinding = (String, u64, (u32, u32, bool));

/// Returns the IPNS name binding with its sequence offset raised above any sequence number that the old cluster can
/// have used between `then` and `now`. A sequence number grows with the log, by less than one per microsecond, and
/// `name publish` raises it to the time in microseconds.
fn raised(binding: &ReferenceTarget, then: Duration, now: Duration) -> Option<ReferenceTarget> {
    let (reference, offset, rest) = binding.record::<NameBinding>().ok()?;
    let micros = |time: Duration| u64::try_from(time.as_micros()).ok();
    let offset = offset.checked_add(micros(now.saturating_sub(then))?)?.max(micros(now)?);
    ReferenceTarget::of_record(&(reference, offset, rest)).ok()
}

/// The maximum number of characters kept from a key's name before a numeric suffix. Even at four bytes per character,
/// the result fits into a key name.
const STEM_LETTERS_MAX: usize = 14;

const PAGE: usize = 100;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use blockraft_catalog::ReferenceTarget;
    use blockraft_types::NodeId;

    use super::{by_file_name, raised};
    use crate::backup::repository::source::SwarmKey;

    #[test]
    fn every_key_gets_one_file_and_the_first_member_keeps_its_peer_id() {
        let keys = [("a", 1, 7), ("a", 2, 8), ("a-2", 2, 9), ("b", 3, 7), ("self", 3, 3), ("self", 2, 2)];
        let keys = keys.map(|(name, holder, secret)| SwarmKey::new(name.to_owned(), NodeId(holder), vec![secret]));
        let files: Vec<_> =
            by_file_name(&keys).iter().map(|(name, key)| format!("{name}={:?}", key.expose())).collect();
        assert_eq!(files, ["a=[7]", "a-2=[9]", "a-3=[8]", "former-node-3=[3]", "self=[2]"]);
    }

    #[test]
    fn an_offset_rises_to_the_time_and_by_the_age_of_the_backup() {
        let binding = |offset: u64| ReferenceTarget::of_record(&("www", offset, (60_u32, 5_u32, false))).unwrap();
        for (before, after) in [(5, 12_000_000), (50_000_000, 52_000_000)] {
            assert_eq!(
                raised(&binding(before), Duration::from_secs(10), Duration::from_secs(12)),
                Some(binding(after))
            );
        }
    }
}
