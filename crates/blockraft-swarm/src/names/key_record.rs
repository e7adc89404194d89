//! The catalog's record of a key: the reference `blockraft/key/PEER_ID`, which holds nothing secret.

use std::collections::BTreeMap;

use blockraft_catalog::{Label, Reference, ReferenceChange, ReferenceTarget, ReservedReferenceKind};
use blockraft_node::swarm::SwarmError;
use blockraft_node::swarm::SwarmErrorKind::Failed;
use blockraft_node::{Consistency, Node, ReferenceError};
use libp2p::PeerId;
use serde::{Deserialize, Serialize};

use crate::names::binding::references_by_id;

/// The name and deletion state of an IPNS key. The field order is part of the stored format, which `node/swarm.rs` in
/// `blockraft-node` also reads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeyRecord {
    /// The key's name, or its last name before the deletion.
    pub(crate) name: String,
    pub(crate) is_deleted: bool,
}

/// A key record as read from the catalog, with its previous value and log index.
#[derive(Clone, Debug)]
pub(crate) struct StoredKeyRecord {
    pub(crate) record: KeyRecord,
    /// The key's record before its last change, if it had one.
    pub(crate) previous: Option<KeyRecord>,
    /// The log index at which the key's record last changed.
    pub(crate) index: u64,
}

impl KeyRecord {
    pub(crate) fn live(name: &str) -> Self {
        Self { name: name.to_owned(), is_deleted: false }
    }

    pub(crate) fn deleted(name: &str) -> Self {
        Self { name: name.to_owned(), is_deleted: true }
    }

    pub(crate) async fn read(node: &Node, id: PeerId, consistency: Consistency) -> Result<Option<Self>, SwarmError> {
        Ok(StoredKeyRecord::read(node, id, consistency).await?.map(|stored| stored.record))
    }

    pub(crate) async fn all(
        node: &Node,
        consistency: Consistency,
    ) -> Result<BTreeMap<PeerId, StoredKeyRecord>, SwarmError> {
        references_by_id(node, ReservedReferenceKind::IpnsKey.prefix(), consistency, StoredKeyRecord::of).await
    }

    /// Stores `self` as the record of the key `id`. On success, the local catalog has the new record.
    pub(crate) async fn set(&self, node: &Node, id: PeerId) -> Result<(), SwarmError> {
        for _ in 0..ATTEMPTS_MAX {
            let before = Self::read(node, id, Consistency::Linearizable).await?;
            if before.as_ref() == Some(self) {
                return Ok(());
            }
            Self::change(node, id, before.as_ref(), Some(self)).await?;
        }
        Err(Failed.because("this key is being changed concurrently: try again"))
    }

    /// Sets or removes a key's record by compare-and-swap. Does nothing if the current record isn't `expected`.
    pub(crate) async fn change(
        node: &Node,
        id: PeerId,
        expected: Option<&Self>,
        new: Option<&Self>,
    ) -> Result<(), SwarmError> {
        let target = |record: Option<&Self>| {
            record.map(ReferenceTarget::of_record).transpose().map_err(|error| Failed.from_error(&error))
        };
        let change = ReferenceChange { name: label(id), expected: target(expected)?, target: target(new)? };
        match node.change_reference(change).await {
            Ok(_) | Err(ReferenceError::Differs { .. }) => Ok(()),
            Err(error) => Err(Failed.from_error(&error)),
        }
    }
}

impl StoredKeyRecord {
    pub(crate) async fn read(node: &Node, id: PeerId, consistency: Consistency) -> Result<Option<Self>, SwarmError> {
        let found = node.reference(label(id), consistency).await.map_err(|error| Failed.from_error(&error))?;
        Ok(found.value.as_ref().and_then(Self::of))
    }

    fn of(reference: &Reference) -> Option<Self> {
        let previous = reference.history.first().and_then(|(target, _)| target.record().ok());
        Some(Self { record: reference.target.record().ok()?, previous, index: reference.set.index.0 })
    }
}

fn label(id: PeerId) -> Label {
    Label::new(format!("{}{id}", ReservedReferenceKind::IpnsKey.prefix()))
        .expect("a peer id is much shorter than a label may be")
}

const ATTEMPTS_MAX: usize = 8;

#[cfg(test)]
mod tests {
    use blockraft_blocks::Cid;
    use blockraft_catalog::ReferenceTarget;
    use blockraft_test_inputs::check_parser;

    use super::KeyRecord;

    const GOLDEN: &[u8] = b"\x01\x55\x00\x07\x01\x04site\x01";

    #[test]
    fn a_key_record_has_golden_bytes() {
        assert_eq!(ReferenceTarget::of_record(&KeyRecord::deleted("site")).unwrap().0.to_bytes(), GOLDEN);
    }

    #[test]
    fn mutated_key_records_are_read_or_rejected() {
        let is_read =
            |bytes: &[u8]| Cid::from_bytes(bytes).is_ok_and(|cid| ReferenceTarget(cid).record::<KeyRecord>().is_ok());
        check_parser(&[GOLDEN.to_vec()], is_read);
    }
}
