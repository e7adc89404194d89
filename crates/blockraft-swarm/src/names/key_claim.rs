//! Keeps IPNS key names unique across the cluster, by recording the latest claim of a name in the reference
//! `blockraft/key/claim`.
//!
//! A compare-and-swap covers one reference, but a name must be unique among all [`KeyRecord`]s. So a member reads the
//! last claim, checks that no live record has the name, and replaces that claim with its own. This fails if any name
//! was claimed in between. Any member that reads a claim first copies it into the key's record, so a member that
//! crashes after its claim blocks nobody.

use blockraft_catalog::{Label, ReferenceChange, ReferenceTarget, ReservedReferenceKind};
use blockraft_node::swarm::SwarmError;
use blockraft_node::swarm::SwarmErrorKind::Failed;
use blockraft_node::{Consistency, Node, ReferenceError};
use libp2p::PeerId;
use serde::{Deserialize, Serialize};

use crate::names::key_record::{KeyRecord, StoredKeyRecord};
use crate::names::keys::name_taken;

/// A member's request to give a name to an IPNS key. The field order is part of the stored format.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct KeyClaim {
    /// The key's peer id, in binary form.
    pub(crate) id: Vec<u8>,
    pub(crate) name: String,
    /// The log index at which the key's record last changed, or 0 if it has no record. The claim expires when the
    /// record changes again.
    pub(crate) index: u64,
}

impl KeyClaim {
    /// Claims `name` for the key `id`, changing its record from `before` to a live record with that name. On success,
    /// the local catalog has the new record.
    ///
    /// An error of the kind `Invalid` means that another key has the name, and that the record is unchanged.
    pub(crate) async fn claim(
        node: &Node,
        id: PeerId,
        before: Option<&KeyRecord>,
        name: &str,
    ) -> Result<(), SwarmError> {
        let wanted = KeyRecord::live(name);
        for _ in 0..ATTEMPTS_MAX {
            let last = Self::apply_last(node).await?;
            let records = KeyRecord::all(node, Consistency::Linearizable).await?;
            let stored = records.get(&id);
            match stored.map(|stored| &stored.record) {
                Some(record) if *record == wanted => return Ok(()),
                record if record != before => break,
                _ if records.values().any(|other| other.record == wanted) => return Err(name_taken(name)),
                _ => {}
            }
            let claim = Self { id: id.to_bytes(), name: name.to_owned(), index: stored.map_or(0, |it| it.index) };
            claim.replace(node, last).await?;
        }
        Err(Failed.because("keys are being changed concurrently: see `blockraft key list`, and try again"))
    }

    /// Removes a key's record. First overwrites the cluster's latest name claim with one that can never apply: a claim
    /// made when the key had no record would otherwise apply again once the record is gone.
    pub(crate) async fn remove_record(node: &Node, id: PeerId, record: &KeyRecord) -> Result<(), SwarmError> {
        let last = Self::apply_last(node).await?;
        Self { id: id.to_bytes(), name: record.name.clone(), index: u64::MAX }.replace(node, last).await?;
        KeyRecord::change(node, id, Some(record), None).await?;
        KeyRecord::read(node, id, Consistency::Linearizable).await.map(drop)
    }

    /// Completes a claim that the claiming member left unfinished. Needs no quorum unless a read with `consistency`
    /// needs one, or finds such a claim.
    pub(crate) async fn finish(node: &Node, consistency: Consistency) -> Result<(), SwarmError> {
        if Self::pending(node, read(node, consistency).await?.as_ref()).await?.is_some() {
            Self::apply_last(node).await?;
        }
        Ok(())
    }

    /// Stores this claim by compare-and-swap. Does nothing if the stored claim is no longer `last`.
    pub(crate) async fn replace(&self, node: &Node, last: Option<ReferenceTarget>) -> Result<(), SwarmError> {
        let target = Some(ReferenceTarget::of_record(self).map_err(|error| Failed.from_error(&error))?);
        match node.change_reference(ReferenceChange { name: label(), expected: last, target }).await {
            Ok(_) | Err(ReferenceError::Differs { .. }) => Ok(()),
            Err(error) => Err(Failed.from_error(&error)),
        }
    }

    /// Applies the last claim to its key's record if it is still pending, and returns the claim, which has then
    /// expired.
    async fn apply_last(node: &Node) -> Result<Option<ReferenceTarget>, SwarmError> {
        let last = read(node, Consistency::Linearizable).await?;
        if let Some((id, before, after)) = Self::pending(node, last.as_ref()).await? {
            KeyRecord::change(node, id, before.as_ref(), Some(&after)).await?;
        }
        Ok(last)
    }

    /// If `claim` hasn't expired, returns its key's id, the key's current record, and the record that the claim asks
    /// for.
    async fn pending(
        node: &Node,
        claim: Option<&ReferenceTarget>,
    ) -> Result<Option<(PeerId, Option<KeyRecord>, KeyRecord)>, SwarmError> {
        let Some(Self { id, name, index }) = claim.and_then(|target| target.record().ok()) else { return Ok(None) };
        let Ok(id) = PeerId::from_bytes(&id) else { return Ok(None) };
        let stored = StoredKeyRecord::read(node, id, Consistency::Local).await?;
        let is_pending = stored.as_ref().map_or(0, |stored| stored.index) == index;
        Ok(is_pending.then(|| (id, stored.map(|stored| stored.record), KeyRecord::live(&name))))
    }
}

async fn read(node: &Node, consistency: Consistency) -> Result<Option<ReferenceTarget>, SwarmError> {
    let found = node.reference(label(), consistency).await.map_err(|error| Failed.from_error(&error))?;
    Ok(found.value.map(|reference| reference.target))
}

fn label() -> Label {
    Label::new(format!("{}claim", ReservedReferenceKind::IpnsKey.prefix()))
        .expect("the label is within the length limit")
}

/// The maximum number of attempts to claim a name. An attempt fails only if another member's claim succeeds.
const ATTEMPTS_MAX: usize = 32;

#[cfg(test)]
mod tests {
    use blockraft_blocks::Cid;
    use blockraft_catalog::ReferenceTarget;
    use blockraft_test_inputs::check_parser;

    use super::KeyClaim;

    const GOLDEN: &[u8] = b"\x01\x55\x00\x09\x01\x01\x08\x04site\x07";

    #[test]
    fn a_claim_has_golden_bytes_and_the_longest_fits() {
        let claim = KeyClaim { id: vec![8], name: "site".to_owned(), index: 7 };
        assert_eq!(ReferenceTarget::of_record(&claim).unwrap().0.to_bytes(), GOLDEN);
        ReferenceTarget::of_record(&KeyClaim { id: vec![0; 44], name: "n".repeat(64), index: u64::MAX }).unwrap();
    }

    #[test]
    fn mutated_claims_are_read_or_rejected() {
        let is_read =
            |bytes: &[u8]| Cid::from_bytes(bytes).is_ok_and(|cid| ReferenceTarget(cid).record::<KeyClaim>().is_ok());
        check_parser(&[GOLDEN.to_vec()], is_read);
    }
}
