//! Bindings, which say which catalog reference is published under an IPNS name. Each binding is itself stored as the
//! reference `blockraft/name/PEER_ID`.

use core::time::Duration;
use std::collections::BTreeMap;
use std::time::UNIX_EPOCH;

use blockraft_catalog::{Label, Reference, ReferenceChange, ReferenceTarget, ReservedReferenceKind};
use blockraft_node::swarm::SwarmError;
use blockraft_node::swarm::SwarmErrorKind::{Absent, Failed};
use blockraft_node::{ClusterTime, Consistency, Node, ReferenceError};
use libp2p::PeerId;
use libp2p::identity::Keypair;
use serde::{Deserialize, Serialize};

use crate::names::record::{IpnsRecord, SignedRecord, validity};

/// Binds an IPNS name to the reference that it publishes.
///
/// `backup/names.rs` in `blockraft-server` depends on these fields and their order, because a restore raises `offset`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NameBinding {
    /// The name of the published reference, at most [`REFERENCE_BYTES_MAX`] bytes long.
    pub(crate) reference: String,
    /// Added to a log index to give the IPNS record's sequence number. It only increases while the name is published.
    pub(crate) offset: u64,
    pub(crate) lifetime_seconds: u32,
    pub(crate) ttl_seconds: u32,
    /// Whether the key is a member's `self` key, which the other members aren't expected to have.
    pub(crate) is_of_member: bool,
}

/// An IPNS name's binding, and the log index at which the binding last changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct IndexedNameBinding {
    pub(crate) binding: NameBinding,
    index: u64,
}

/// The path and sequence number that an IPNS name's record should currently have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CurrentNameValue {
    pub(crate) value: String,
    /// The IPNS sequence number. It increases with every change of the binding or its reference, and is the same on all
    /// members.
    pub(crate) sequence: u64,
}

impl IndexedNameBinding {
    pub(crate) async fn read(node: &Node, name: PeerId, consistency: Consistency) -> Result<Option<Self>, SwarmError> {
        let found = node.reference(label(name), consistency).await.map_err(|error| Failed.from_error(&error))?;
        Ok(found.value.as_ref().and_then(Self::of))
    }

    pub(crate) async fn all(node: &Node, consistency: Consistency) -> Result<BTreeMap<PeerId, Self>, SwarmError> {
        references_by_id(node, PREFIX, consistency, Self::of).await
    }

    /// Computes the name's current value from the bound reference. A local read suffices, since the local catalog is at
    /// least as new as the binding.
    pub(crate) async fn current(&self, node: &Node) -> Result<CurrentNameValue, SwarmError> {
        let Reference { target, set, .. } = self.binding.read_reference(node, Consistency::Local).await?;
        let sequence = self.index.max(set.index.0).saturating_add(self.binding.offset);
        Ok(CurrentNameValue { value: format!("/ipfs/{}", target.0), sequence })
    }

    fn of(reference: &Reference) -> Option<Self> {
        Some(Self { binding: reference.target.record().ok()?, index: reference.set.index.0 })
    }
}

impl NameBinding {
    /// Sets or removes the binding of an IPNS name by compare-and-swap. Returns `false` if the current binding isn't
    /// `expected`.
    pub(crate) async fn change(
        node: &Node,
        name: PeerId,
        expected: Option<&Self>,
        new: Option<&Self>,
    ) -> Result<bool, SwarmError> {
        let record = |binding: Option<&Self>| {
            binding.map(ReferenceTarget::of_record).transpose().map_err(|error| Failed.from_error(&error))
        };
        let change = ReferenceChange { name: label(name), expected: record(expected)?, target: record(new)? };
        match node.change_reference(change).await {
            Ok(_) => Ok(true),
            Err(ReferenceError::Differs { .. }) => Ok(false),
            Err(error) => Err(Failed.from_error(&error)),
        }
    }

    pub(crate) async fn read_reference(&self, node: &Node, consistency: Consistency) -> Result<Reference, SwarmError> {
        let name = Label::new(&self.reference).map_err(|error| Failed.from_error(&error))?;
        let found = node.reference(name, consistency).await.map_err(|error| Failed.from_error(&error))?.value;
        let absent = || Absent.because(format!("no reference is named {:?}: see `blockraft ref set`", self.reference));
        found.ok_or_else(absent)
    }

    /// Signs an IPNS record for `current`, whose lifetime begins at `time`.
    pub(crate) fn sign(
        &self,
        current: CurrentNameValue,
        time: ClusterTime,
        key: &Keypair,
    ) -> Result<SignedRecord, SwarmError> {
        let end = UNIX_EPOCH.checked_add(Duration::from_millis(time.expiry_after(self.lifetime())));
        let end = end.filter(|end| validity(*end).is_some());
        let end = end.ok_or_else(|| Failed.because("the record would expire after the year 9999: check the clocks"))?;
        let record = IpnsRecord { sequence: current.sequence, end, value: current.value, ttl: self.ttl() };
        let bytes = record.sign(key).ok_or_else(|| Failed.because("signing the IPNS record with the key failed"))?;
        Ok(SignedRecord { record, bytes })
    }

    pub(crate) fn lifetime(&self) -> Duration {
        Duration::from_secs(self.lifetime_seconds.into())
    }

    /// The TTL for caches, which never exceeds the record's lifetime.
    pub(crate) fn ttl(&self) -> Duration {
        Duration::from_secs(self.ttl_seconds.min(self.lifetime_seconds).into())
    }
}

/// Lists the references whose names are `prefix` followed by a peer id, decoded with `read`. Skips those that `read`
/// can't decode.
pub(crate) async fn references_by_id<T>(
    node: &Node,
    prefix: &str,
    consistency: Consistency,
    read: impl Fn(&Reference) -> Option<T>,
) -> Result<BTreeMap<PeerId, T>, SwarmError> {
    let mut all = BTreeMap::new();
    let mut after = None;
    loop {
        let page = node.references(prefix.to_owned(), after, PAGE, consistency).await;
        let page = page.map_err(|error| Failed.from_error(&error))?.value;
        all.extend(page.references.iter().filter_map(|(name, reference)| {
            Some((name.as_str().strip_prefix(prefix)?.parse::<PeerId>().ok()?, read(reference)?))
        }));
        after = page.next;
        if after.is_none() {
            return Ok(all);
        }
    }
}

fn label(name: PeerId) -> Label {
    Label::new(format!("{PREFIX}{name}")).expect("a peer id is much shorter than a label may be")
}

const PREFIX: &str = ReservedReferenceKind::IpnsName.prefix();

/// The maximum length in bytes of a published reference's name. The binding's numeric fields take the rest of the
/// catalog record.
pub(crate) const REFERENCE_BYTES_MAX: usize = 100;

const PAGE: usize = 1_000;

#[cfg(test)]
mod tests {
    use super::{ClusterTime, CurrentNameValue, Duration, Keypair, NameBinding, ReferenceTarget};

    #[test]
    fn a_binding_has_the_layout_that_a_restore_expects() {
        let target = ReferenceTarget::of_record(&("www", 7_u64, (60_u32, 5_u32, true))).unwrap();
        let NameBinding { reference, offset, .. } = target.record().unwrap();
        assert_eq!((reference.as_str(), offset), ("www", 7));
    }

    #[test]
    fn the_lifetime_of_a_record_counts_from_the_time_of_the_cluster() {
        let binding = NameBinding {
            reference: "site".to_owned(),
            offset: 0,
            lifetime_seconds: 60,
            ttl_seconds: 5,
            is_of_member: false,
        };
        let end = |seconds: u64| {
            let current = CurrentNameValue { value: "/ipfs/bafkqaaa".to_owned(), sequence: 1 };
            let key = Keypair::generate_ed25519();
            let signed = binding.sign(current, ClusterTime::of_clock(Duration::from_secs(seconds)), &key);
            signed.ok().map(|signed| signed.record.end.duration_since(std::time::UNIX_EPOCH).unwrap().as_secs())
        };
        assert_eq!([1_000, u64::MAX].map(end), [Some(1_060), None]);
    }
}
