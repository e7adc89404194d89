//! Compares a node's key files with the catalog, without I/O. See [`replication`](crate::names::replication).

use std::collections::{BTreeMap, BTreeSet};

use blockraft_node::internal::{IpnsKeyReport, MissingKey};
use libp2p::PeerId;

use crate::address::ipns_name;
use crate::names::key_record::{KeyRecord, StoredKeyRecord};
use crate::names::keys::OWN;

#[derive(Debug)]
pub(crate) struct IpnsKeyView {
    /// The readable key files by name, `self` included.
    pub(crate) files: BTreeMap<String, PeerId>,
    pub(crate) records: BTreeMap<PeerId, StoredKeyRecord>,
    pub(crate) published: BTreeSet<PeerId>,
}

impl IpnsKeyView {
    pub(crate) fn record(&self, id: &PeerId) -> Option<&KeyRecord> {
        self.records.get(id).map(|stored| &stored.record)
    }

    /// Returns the local files of keys that the catalog marks as deleted. A published key never counts as deleted.
    pub(crate) fn deleted(&self) -> Vec<(String, PeerId)> {
        let is_deleted = |id| self.record(id).is_some_and(|record| record.is_deleted) && !self.published.contains(id);
        self.shared().filter(|(_, id)| is_deleted(*id)).map(|(name, id)| (name.clone(), *id)).collect()
    }

    /// Returns the key files that need renaming, because they have neither the name in the key's record nor its
    /// [`second_name`]. Each item is the file's name, the key's id, and the name in the record.
    pub(crate) fn misnamed(&self) -> Vec<(String, PeerId, String)> {
        let mut found = BTreeMap::new();
        let mut in_place = BTreeSet::new();
        for (name, id) in self.shared() {
            let Some(record) = self.record(id).filter(|record| !record.is_deleted) else { continue };
            if *name == record.name || *name == second_name(&record.name, *id) {
                in_place.insert(*id);
            } else {
                found.insert(*id, (name.clone(), *id, record.name.clone()));
            }
        }
        // Skip a key that also has a correctly named file: an operator may have copied it into two files.
        found.into_values().filter(|(_, id, _)| !in_place.contains(id)).collect()
    }

    /// Returns the live records to create for local keys: for those without any record, and for published keys that are
    /// marked as deleted.
    ///
    /// The key `self` needs a record only once it is published. It is recorded as `own_name`, unless another file also
    /// contains it.
    pub(crate) fn unrecorded(&self, own_name: &str) -> BTreeMap<PeerId, KeyRecord> {
        // `own_name` may already be taken by the peer key of a member that this node replaced; use the fallback name
        // then.
        let is_taken = self.records.values().any(|stored| stored.record == KeyRecord::live(own_name));
        let own = self.files.get(OWN).filter(|id| self.published.contains(id));
        let own_name = own.filter(|_| is_taken).map_or_else(|| own_name.to_owned(), |id| second_name(own_name, *id));
        let own = own.map(|id| (own_name.as_str(), id));
        let is_unrecorded = |id| self.record(id).is_none_or(|record| record.is_deleted && self.published.contains(id));
        // If several files hold the same key, the last one in this iterator gives the record its name. The order is
        // reversed so that a key in the files `site` and `site.bak` is recorded as `site`.
        let all = own.into_iter().chain(self.shared().rev().map(|(name, id)| (name.as_str(), id)));
        all.filter(|(_, id)| is_unrecorded(*id)).map(|(name, id)| (*id, KeyRecord::live(name))).collect()
    }

    /// Returns the published or live keys for which this node has no file, published ones first.
    pub(crate) fn lacking(&self) -> Vec<PeerId> {
        let held: BTreeSet<&PeerId> = self.files.values().collect();
        let unpublished = self.records.iter().filter(|(id, it)| !it.record.is_deleted && !self.published.contains(id));
        self.published.iter().chain(unpublished.map(|(id, _)| id)).filter(|id| !held.contains(id)).copied().collect()
    }

    /// Returns the key called `name`, if it is among those that this node is [`lacking`](Self::lacking).
    pub(crate) fn lacking_named(&self, name: &str) -> Option<PeerId> {
        self.lacking().into_iter().find(|id| self.record(id) == Some(&KeyRecord::live(name)))
    }

    /// Finds a [`lacking`](Self::lacking) key whose file exists in `file_names` but contains no usable key, and returns
    /// its IPNS name.
    pub(crate) fn damaged(&self, file_names: &BTreeSet<String>) -> Option<String> {
        let is_unusable = |name: &String| file_names.contains(name) && !self.files.contains_key(name);
        let is_damaged = |id: &PeerId| {
            self.record(id).is_some_and(|it| is_unusable(&it.name) || is_unusable(&second_name(&it.name, *id)))
        };
        self.lacking().into_iter().find(is_damaged).map(ipns_name)
    }

    pub(crate) fn report(&self) -> IpnsKeyReport {
        let lacking = self.lacking().into_iter().take(IpnsKeyReport::LACKING_MAX);
        IpnsKeyReport::Lacks(lacking.map(|id| MissingKey::new(ipns_name(id), self.published.contains(&id))).collect())
    }

    /// Returns a key name that is used by more than one live record, if any.
    pub(crate) fn conflict(&self) -> Option<String> {
        let mut names = BTreeSet::new();
        let mut live = self.records.values().map(|stored| &stored.record).filter(|record| !record.is_deleted);
        live.find(|record| !names.insert(record.name.as_str())).map(|record| record.name.clone())
    }

    /// Returns the records of deleted keys, newest first.
    pub(crate) fn tombstones(&self) -> Vec<(PeerId, &StoredKeyRecord)> {
        let mut all =
            Vec::from_iter(self.records.iter().filter(|(_, it)| it.record.is_deleted).map(|(id, it)| (*id, it)));
        all.sort_by_key(|(_, stored)| core::cmp::Reverse(stored.index));
        all
    }

    fn shared(&self) -> impl DoubleEndedIterator<Item = (&String, &PeerId)> {
        self.files.iter().filter(|(name, _)| *name != OWN)
    }
}

/// Returns the fallback file name for a key whose `name` is already used by another key on this member: `name` plus the
/// last characters of the key's IPNS name.
pub(crate) fn second_name(name: &str, id: PeerId) -> String {
    let id = ipns_name(id);
    let stem: String = name.char_indices().take_while(|(at, _)| *at < STEM_BYTES).map(|(_, letter)| letter).collect();
    format!("{stem}-{}", id.get(id.len().saturating_sub(SUFFIX_BYTES)..).unwrap_or_default())
}

/// Returns the temporary file name that a key has until its real name has been claimed, or has become free.
pub(crate) fn interim_name(id: PeerId) -> String {
    second_name("unnamed", id)
}

/// The length in bytes at which `second_name` truncates a name before adding the suffix. Even if the last character
/// takes four bytes, the result has at most 64 bytes.
const STEM_BYTES: usize = 50;

const SUFFIX_BYTES: usize = 8;
